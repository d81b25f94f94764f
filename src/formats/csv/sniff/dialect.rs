//! CSV dialect detection: the newline, comment character, delimiter, quote and escape.
//!
//! Each candidate is scored by how consistently it splits the sampled records into the same number
//! of fields. Options that the user specified are fixed in every candidate. When two delimiters
//! score about the same, [`super::rival`] compares them.

use swath_common::notes::{FileNote, NoteKind};
use swath_common::units;

use super::comments::sniff_comment;
use super::delimiter::{Usual, detect_padding, report_aligned_rows};
use super::directives::Directives;
use super::header::begins_with_names;
use super::header_search::PREAMBLE_RECORDS_MAX;
use super::rival::{fits_as_well, has_punctuating_commas_only, report_rival};
use super::sample::{is_text_value, read_records, skip_lines, walk_records};
use super::{lines, row_names};
use crate::csv::dialect::{CsvOptions, Dialect, Padding};
use crate::csv::shape::footer::strip_likely_footer;
use crate::csv::table_words::is_sentence;
use crate::csv::tokenizer::Field;

/// The last is what Hive writes.
pub(super) const DELIMITERS: [u8; 6] = [b',', b'\t', b';', b'|', b'^', 1];
/// How many records a dialect is scored on.
const SCORED_RECORDS_MAX: usize = 1000;

/// How well a dialect splits the sample.
#[derive(Debug, Clone, Copy, PartialEq, PartialOrd)]
pub(super) struct Score {
    /// The share of the records after the preamble that have the usual width.
    pub(super) even: f64,
    pub(super) width: usize,
    pub(super) preamble: usize,
    /// Whether the quote is ever used.
    pub(super) quoted: bool,
}

/// Also returns how many of the first records are narrower than the table, unless the file is of a
/// kind that has no titles.
pub(super) fn sniff_dialect(
    body: &[u8],
    truncated: bool,
    directives: &Directives,
    notes: &mut Vec<FileNote>,
    file_name: &str,
) -> (Dialect, Option<usize>) {
    let options = &directives.options;
    let newline = options.newline.unwrap_or_else(|| sniff_newline(body));
    let body =
        if truncated { body } else { strip_likely_footer(body, newline, options.skip_footer) };
    let (comment, comment_lines) = match options.comment {
        Some(comment) => (comment, 0),
        None => sniff_comment(&body[skip_lines(body, directives.line_count, newline)..], newline),
    };
    let usual = Dialect::default();
    let base = Dialect {
        newline,
        comment,
        delimiter: options.delimiter.or(usual.delimiter),
        delimiter_rest: options.delimiter_rest.clone(),
        padding: options.padding,
        quote: options.quote.unwrap_or(usual.quote),
        escape: options.escape.unwrap_or(usual.escape),
        skip_lines: options.skip_lines.unwrap_or(directives.line_count + comment_lines),
        strict: !options.lenient,
        ..usual
    };
    if options.reads_lines {
        let dialect = lines::find_dialect(base, body, truncated, options);
        report_dialect(&dialect, None, directives, notes, file_name);
        return (dialect, None);
    }
    let start = skip_lines(body, base.skip_lines, newline);
    if options.delimiter.is_none() && is_log(&body[start..]) {
        notes.push(FileNote::new(
            NoteKind::Dialect,
            format!("{file_name}: detected a log file; read as one column"),
        ));
        return (Dialect { delimiter: None, quote: options.quote.flatten(), ..base }, None);
    }
    if let Some(dialect) = row_names::find_dialect(&base, &body[start..], truncated, options) {
        return (dialect, None);
    }
    let choice = choose_dialect(body, start, truncated, &base, options);
    let usual = Usual {
        dialect: choice.as_ref().map_or(&base, |choice| &choice.dialect),
        score: choice.as_ref().map(|choice| choice.score),
        body: &body[start..],
        truncated,
    };
    let unusual = match options.delimiter {
        None => usual
            .find_fixed_widths()
            .or_else(|| usual.find_rare_delimiter())
            .or_else(|| usual.find_space_delimiter(file_name)),
        Some(_) => usual.find_space_runs(),
    };
    let is_unusual = unusual.is_some();
    let unusual = unusual.and_then(|dialect| {
        Some(Choice {
            score: score(&dialect, &body[start..], truncated, false)?,
            dialect,
            rival: None,
        })
    });
    let Some(Choice { mut dialect, mut score, rival }) = unusual.or(choice) else {
        return (base, None);
    };
    if options.delimiter.is_none() && is_decimal_column(&dialect, score, &body[start..]) {
        score = Score { width: 1, preamble: 0, ..score };
    }
    if score.width > 1 && score.even > 0.6 && dialect.delimiter.is_some() {
        dialect.padding = choose_padding(&dialect, &body[start..], truncated, directives);
    }
    if is_unusual && options.delimiter.is_none() {
        notes.push(report_unusual_delimiter(&dialect, file_name));
    }
    report_dialect(&dialect, rival.as_ref(), directives, notes, file_name);
    if score.width == 1 && options.delimiter.is_none() && !is_unusual {
        single_column(&mut dialect, &body[start..], truncated, notes, file_name);
        notes.extend(report_aligned_rows(&dialect, &body[start..], truncated, file_name));
    }
    (dialect, Some(score.preamble))
}

/// Spaces next to a delimiter that the user specified are data, unless the option includes them.
fn choose_padding(
    dialect: &Dialect,
    body: &[u8],
    truncated: bool,
    directives: &Directives,
) -> Padding {
    let detect =
        || detect_padding(&Dialect { padding: Padding::None, ..dialect.clone() }, body, truncated);
    match dialect.padding {
        _ if dialect.delimiter == Some(b' ') => dialect.padding,
        Padding::None if !directives.is_delimiter_specified => detect(),
        Padding::Around if detect() == Padding::Bordered => Padding::Bordered,
        padding => padding,
    }
}

fn report_unusual_delimiter(dialect: &Dialect, file_name: &str) -> FileNote {
    let note =
        |found: &str| FileNote::new(NoteKind::Dialect, format!("{file_name}: detected {found}"));
    let found = match dialect.delimiter_option() {
        Some(option) => format!("the delimiter {}", units::quote_literal(&option)),
        None if !dialect.column_starts.is_empty() => "columns of a fixed width".to_string(),
        None => {
            return note("a log file; read as one column")
                .with_options("to split it", "delim => ' '");
        }
    };
    note(&found).with_options("to read each line as one value", "delim => '\\t'")
}

/// The candidate with the best score.
struct Choice {
    dialect: Dialect,
    score: Score,
    /// A candidate with another delimiter that fits as well.
    rival: Option<Dialect>,
}

/// Scores each candidate on the records from `start` on; `None` if no candidate can read them.
fn choose_dialect(
    body: &[u8],
    start: usize,
    truncated: bool,
    base: &Dialect,
    options: &CsvOptions,
) -> Option<Choice> {
    let mut best: Option<(f64, Score, Dialect)> = None;
    let mut rival: Option<(f64, Dialect)> = None;
    for (handicap, dialect) in candidates(body, base, options) {
        let is_guess = options.quote.is_none();
        let Some(score) = score(&dialect, &body[start..], truncated, is_guess) else { continue };
        if dialect.quote != Some(b'"') && options.quote.is_none() && !score.quoted {
            continue;
        }
        let value = if score.width > 1 { 1.0 + score.even } else { 0.5 }
            - handicap
            - 0.01 * score.preamble as f64
            + 0.0005 * score.width.min(20) as f64;
        match &best {
            Some((best_value, best_score, best_dialect)) if value <= *best_value => {
                let close = *best_value - value < 0.02 && best_score.width > 1;
                if close && score.width > 1 && best_dialect.delimiter != dialect.delimiter {
                    rival.get_or_insert((value, dialect));
                }
            }
            _ => {
                rival = best
                    .take()
                    .filter(|(old, old_score, old_dialect)| {
                        value - old < 0.02
                            && old_score.width > 1
                            && old_dialect.delimiter != dialect.delimiter
                    })
                    .map(|(old, _, old_dialect)| (old, old_dialect));
                best = Some((value, score, dialect));
            }
        }
    }
    let (_, best_score, dialect) = best?;
    let rival = rival.map(|(_, other)| other);
    let text = &body[start..];
    let is_comma = |it: &Dialect| it.delimiter == Some(b',');
    let is_equal =
        |other: &Dialect| fits_as_well([&dialect, other], text, truncated, best_score.preamble);
    // With `Ulm;12,50` or `Ulm;Doe, Jane` in each line, the comma is no delimiter.
    if let Some(other) = &rival
        && is_comma(&dialect)
        && (has_decimal_commas_only(text) || has_punctuating_commas_only(text) && is_equal(other))
        && let Some(score) = score(other, text, truncated, options.quote.is_none())
    {
        return Some(Choice { dialect: other.clone(), score, rival: None });
    }
    let is_punctuation = |other: &Dialect| is_comma(other) && has_punctuating_commas_only(text);
    let rival = rival.filter(|other| !is_punctuation(other) && is_equal(other));
    Some(Choice { dialect, score: best_score, rival })
}

/// Adds a note for each detected setting that is unusual or ambiguous.
fn report_dialect(
    dialect: &Dialect,
    rival: Option<&Dialect>,
    directives: &Directives,
    notes: &mut Vec<FileNote>,
    file_name: &str,
) {
    let options = &directives.options;
    let unpadded = Dialect { padding: Padding::None, ..dialect.clone() };
    if dialect.padding != Padding::None
        && dialect.delimiter != Some(b' ')
        && !directives.is_delimiter_specified
        && let Some(option) = unpadded.delimiter_option()
    {
        let side = if dialect.padding == Padding::After { "after" } else { "around" };
        let message = format!("{file_name}: ignored spaces {side} each delimiter");
        let option = format!("delim => {}", units::quote_literal(&option));
        notes.push(FileNote::new(NoteKind::Dialect, message).with_options("to keep them", option));
    }
    if dialect.quote == Some(b'\'') && options.quote.is_none() {
        notes.push(FileNote::new(
            NoteKind::Dialect,
            format!("{file_name}: detected the single quote as the quote character"),
        ));
    }
    if dialect.comment.is_some() && options.comment.is_none() {
        let message = format!("{file_name}: skipped all lines that start with #");
        notes.push(
            FileNote::new(NoteKind::Dialect, message).with_options("to keep them", "comment => ''"),
        );
    }
    notes.extend(rival.map(|other| report_rival(dialect, other, file_name)));
}

/// Whether the sample is one name above numbers such as `1,5`, not a title above two columns.
fn is_decimal_column(dialect: &Dialect, score: Score, body: &[u8]) -> bool {
    let values = &body[skip_lines(body, 1, dialect.newline)..];
    dialect.delimiter == Some(b',')
        && (score.width, score.preamble) == (2, 1)
        && values.iter().all(|byte| byte.is_ascii_digit() || b",-\r\n".contains(byte))
        && has_decimal_commas_only(values)
}

/// Whether each comma has a digit on both sides.
fn has_decimal_commas_only(body: &[u8]) -> bool {
    let is_digit = |at: Option<usize>| {
        at.and_then(|at| body.get(at)).is_some_and(|byte: &u8| byte.is_ascii_digit())
    };
    memchr::memchr_iter(b',', body).all(|at| is_digit(at.checked_sub(1)) && is_digit(Some(at + 1)))
}

/// Whether lines start with `2024-01-01 10:00:00,123 `, as in Python's logging. That comma is not a
/// delimiter.
fn is_log(body: &[u8]) -> bool {
    const LINES_MAX: usize = 100;
    const START: &[u8] = b"0000-00-00 00:00:00,000 ";
    let is_digit_or = |(byte, known): (&u8, &u8)| match known {
        b'0' => byte.is_ascii_digit(),
        known => byte == known,
    };
    let begins =
        |line: &&[u8]| line.len() >= START.len() && line.iter().zip(START).all(is_digit_or);
    let lines = body.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
    if !lines.clone().next().is_some_and(|line| begins(&line)) {
        return false;
    }
    let lines: Vec<&[u8]> = lines.take(LINES_MAX).collect();
    let cuts = |line: &[u8], delimiter: u8| memchr::memchr_iter(delimiter, line).count();
    // Another delimiter may still separate the fields of each line.
    let is_cut = |delimiter: &u8| {
        let first = lines.first().map_or(0, |line| cuts(line, *delimiter));
        first > 0 && lines.iter().all(|line| cuts(line, *delimiter) == first)
    };
    if DELIMITERS.iter().any(|delimiter| *delimiter != b',' && is_cut(delimiter)) {
        return false;
    }
    // Messages may continue after their first line.
    lines.iter().filter(|line| begins(line)).count() * 2 > lines.len()
}

/// The candidate dialects, each with a score penalty that favors the most common one.
fn candidates(body: &[u8], base: &Dialect, options: &CsvOptions) -> Vec<(f64, Dialect)> {
    let delimiters: Vec<u8> = match options.delimiter {
        Some(delimiter) => vec![delimiter],
        None => {
            // Only delimiters that occur are tried, and most files contain one or two.
            let mut found = DELIMITERS.to_vec();
            found.retain(|delimiter| memchr::memchr(*delimiter, body).is_some());
            if found.is_empty() { vec![b','] } else { found }
        }
    };
    let quotes: Vec<Option<u8>> = match options.quote {
        Some(quote) => vec![quote],
        // Quoting is never turned off, because an unclosed quote would then pass as text.
        None if memchr::memchr(b'\'', body).is_none() => vec![Some(b'"')],
        None => vec![Some(b'"'), Some(b'\'')],
    };
    let escapes: Vec<Option<u8>> = match options.escape {
        Some(escape) => vec![escape],
        None if contains_bytes(body, b"\\\"") => vec![None, Some(b'\\')],
        None => vec![None],
    };
    let mut dialects = Vec::new();
    for &quote in &quotes {
        for &escape in &escapes {
            for &delimiter in &delimiters {
                let rank = DELIMITERS.iter().position(|known| *known == delimiter).unwrap_or(0);
                let paddings: &[Padding] = match options.delimiter {
                    // Padding is tried only if it changes the meaning of a quote.
                    None if has_space_before_quote(body, delimiter, quote) => {
                        &[Padding::None, Padding::After]
                    }
                    _ => std::slice::from_ref(&options.padding),
                };
                let handicap = 0.001 * rank as f64
                    // A quote that opens fields and is always paired is not a coincidence.
                    + if quote == Some(b'"') { 0.0 } else { -0.02 }
                    + if escape.is_none() { 0.0 } else { 0.001 };
                for &padding in paddings {
                    let dialect = Dialect {
                        delimiter: Some(delimiter),
                        padding,
                        quote,
                        escape,
                        ..base.clone()
                    };
                    let padding_handicap = if padding == Padding::None { 0.0 } else { 0.001 };
                    dialects.push((handicap + padding_handicap, dialect));
                }
            }
        }
    }
    dialects
}

/// Whether a delimiter, a space and a quote follow each other, as in `a, "b, c"`.
fn has_space_before_quote(body: &[u8], delimiter: u8, quote: Option<u8>) -> bool {
    quote.is_some_and(|quote| contains_bytes(body, &[delimiter, b' ', quote]))
}

/// Searches for a sequence that ends with a quote. Many files have no quotes, and searching for one
/// byte needs no set-up.
fn contains_bytes(body: &[u8], bytes: &[u8]) -> bool {
    bytes.last().is_some_and(|last| memchr::memchr(*last, body).is_some())
        && memchr::memmem::find(body, bytes).is_some()
}

/// Detects the line ending. It is `\r` alone (old Macintosh files) if that is much more frequent
/// than `\n` outside quotes, not counting the end of the last line.
fn sniff_newline(body: &[u8]) -> u8 {
    if memchr::memchr(b'\r', body).is_none() {
        return b'\n';
    }
    let body = body.trim_ascii_end();
    let (mut line_feeds, mut returns, mut is_quoted, mut closed_at) = (0, 0, false, None);
    // Inside a field a quote is literal, as in `size 5"`. A doubled quote continues the field.
    let is_first = |at: usize| match at.checked_sub(1).map(|before| body[before]) {
        None | Some(b'\n' | b'\r' | b' ') => true,
        Some(before) => DELIMITERS.contains(&before),
    };
    for at in memchr::memchr3_iter(b'"', b'\n', b'\r', body) {
        match body[at] {
            b'"' if is_quoted => (is_quoted, closed_at) = (false, Some(at + 1)),
            b'"' => is_quoted = is_first(at) || closed_at == Some(at),
            _ if is_quoted => {}
            b'\n' => line_feeds += 1,
            _ => returns += usize::from(body.get(at + 1) != Some(&b'\n')),
        }
    }
    if returns > line_feeds * 10 { b'\r' } else { b'\n' }
}

/// A file of one column: each line is a value, unless its lines hold quoted commas.
fn single_column(
    dialect: &mut Dialect,
    body: &[u8],
    truncated: bool,
    notes: &mut Vec<FileNote>,
    file_name: &str,
) {
    *dialect =
        Dialect { delimiter: Some(b','), quote: Some(b'"'), escape: None, ..dialect.clone() };
    let records = read_records(dialect, body, truncated, SCORED_RECORDS_MAX);
    let splits = records.iter().filter(|record| record.values.len() > 1).count();
    if splits > 0 {
        dialect.delimiter = None;
        notes.push(FileNote::new(
            NoteKind::Dialect,
            format!(
                "{file_name}: read as one column, because a comma splits only {splits} of {} \
                 sampled lines",
                records.len()
            ),
        ));
    }
}

/// Scores how well a dialect splits a sample. Returns `None` if its guessed quote is implausible.
pub(super) fn score(
    dialect: &Dialect,
    body: &[u8],
    truncated: bool,
    guesses_quote: bool,
) -> Option<Score> {
    let (mut widths, mut empties, mut quoted) =
        (Vec::<usize>::with_capacity(32), Vec::with_capacity(32), false);
    // For each column, the numbers of quoted and unquoted strings.
    let mut strings: Vec<(usize, usize)> = Vec::new();
    let is_apostrophe = guesses_quote && dialect.quote == Some(b'\'');
    let mut is_over_lines = false;
    let malformed =
        walk_records(dialect, body, truncated, SCORED_RECORDS_MAX, |fields, _, bytes| {
            if is_apostrophe && !widths.is_empty() {
                strings.resize(strings.len().max(fields.len()), (0, 0));
                for (field, counts) in fields.iter().zip(&mut strings) {
                    // Two foot marks with no text between them.
                    let text = &bytes[field.start..field.end];
                    is_over_lines |=
                        field.quoted && memchr::memchr(dialect.newline, text).is_some();
                    let is_word =
                        bytes.get(field.start).is_some_and(|byte| !matches!(byte, 0..=b'@'));
                    counts.0 += usize::from(field.quoted);
                    counts.1 += usize::from(!field.quoted && field.end > field.start && is_word);
                }
            }
            // The rule that psql draws below the header does not contain the delimiter.
            let is_rule = |field: &Field| {
                let text = &bytes[field.start..field.end];
                text.len() > 2 && text.iter().all(|byte| matches!(byte, b'-' | b'+' | b'='))
            };
            let rule_width =
                widths.last().copied().filter(|_| fields.len() == 1 && is_rule(&fields[0]));
            widths.push(rule_width.unwrap_or(fields.len()));
            empties.push(fields.iter().all(|field| field.start == field.end));
            quoted |= fields.iter().any(|field| field.quoted);
        });
    let first_width = *widths.first()?;
    let preamble = find_separated_preamble(dialect, body, &widths, &empties)
        .or_else(|| find_short_table(dialect, body, &widths));
    if let Some(preamble) = preamble {
        return Some(Score { even: 1.0, width: widths[preamble], preamble, quoted });
    }
    // A writer that quotes with `'` quotes all strings of a column. Otherwise it is an apostrophe.
    if is_over_lines || strings.iter().any(|(quoted, bare)| *quoted > 0 && *bare > 0) {
        return None;
    }
    // The width of most records; ties go to the width of the first one, which is the header.
    let mut counts = std::collections::BTreeMap::new();
    for run in widths.chunk_by(|one, other| one == other) {
        *counts.entry(run[0]).or_insert(0_usize) += run.len();
    }
    let share = |width: usize| counts.get(&width).copied().unwrap_or(0);
    let width = counts
        .keys()
        .copied()
        .max_by_key(|&width| (share(width), width == first_width, width))
        .unwrap_or(1);
    // A header that splits, over ragged rows, is still a header.
    let width = if first_width > 1 && (width == 1 || share(width) * 10 < widths.len() * 6) {
        first_width
    } else {
        width
    };
    let preamble =
        widths.iter().take(PREAMBLE_RECORDS_MAX).position(|&found| found == width).unwrap_or(0);
    // A preamble is short lines before wide ones; wider lines are ragged rows.
    let is_short = width > 1
        && preamble * 2 < widths.len()
        && widths[..preamble].iter().all(|&found| {
            found < width
                && (found == 1
                    || found * 2 <= width
                    || is_followed_by_blank_line(dialect, body, preamble))
        });
    let preamble = if is_short { preamble } else { 0 };
    let body = &widths[preamble..];
    let mut even = body.iter().filter(|&&found| found == width).count() as f64 / body.len() as f64;
    if malformed.is_some() {
        // Unpaired quotes count against the dialect, but do not rule it out.
        even *= 0.5;
    }
    Some(Score { even, width, preamble, quoted })
}

/// The number of records before a table with a header and wider records, if a line without values
/// separates them. Bank statements start like that.
fn find_separated_preamble(
    dialect: &Dialect,
    body: &[u8],
    widths: &[usize],
    empties: &[bool],
) -> Option<usize> {
    let width = *widths.last()?;
    let start = widths.iter().rposition(|found| *found != width)? + 1;
    let is_table = width > 2
        && start <= PREAMBLE_RECORDS_MAX
        && widths.len() - start >= 2
        && widths[..start].iter().all(|found| *found < width);
    if !is_table || !(empties[start - 1] || is_followed_by_blank_line(dialect, body, start)) {
        return None;
    }
    // These lines are not a preamble but another table, with more rows.
    let before = read_records(dialect, body, true, start);
    let is_other =
        widths[0] > 1 && widths[..start].iter().all(|found| *found == widths[0] || *found == 1);
    if is_other && start > widths.len() - start && begins_with_names(&before) {
        return None;
    }
    let names = read_records(dialect, body, true, start + 1).pop()?;
    let are_names = names.values.iter().all(|value| is_text_value(value));
    (names.values.len() == width && are_names).then_some(start)
}

/// The number of titles above a table that has no more records than they are, so that the width of
/// most records is not that of the table.
fn find_short_table(dialect: &Dialect, body: &[u8], widths: &[usize]) -> Option<usize> {
    let width = *widths.last()?;
    let start = widths.iter().rposition(|found| *found != width)? + 1;
    let single_count = widths[..start].iter().filter(|found| **found == 1).count();
    if start > PREAMBLE_RECORDS_MAX
        || !(2..=start).contains(&(widths.len() - start))
        || single_count * 2 <= start
    {
        return None;
    }
    let records = read_records(dialect, body, false, widths.len());
    let (titles, table) = records.split_at_checked(start)?;
    let names = &table.first()?.values;
    // A list may end with lines such as `Smith, John`.
    let is_prose = width == 2 && names.iter().any(|name| name.starts_with(' '));
    let has_words_below_sentence = || {
        names.iter().all(|name| name.starts_with(char::is_alphabetic))
            && titles.iter().any(|title| is_sentence(title.cell(0)))
    };
    (!is_prose && (begins_with_names(table) || has_words_below_sentence())).then_some(start)
}

/// Whether a blank line follows the first `count` records.
fn is_followed_by_blank_line(dialect: &Dialect, body: &[u8], count: usize) -> bool {
    let end = read_records(dialect, body, true, count).last().map_or(0, |record| record.end);
    matches!(body.get(end..), Some([b'\r', b'\n', ..] | [b'\n', ..]))
}

pub(super) fn show_byte(byte: Option<u8>) -> String {
    match byte {
        Some(b'\t') => "tab".to_string(),
        Some(byte) => format!("`{}`", char::from(byte)),
        None => "none".to_string(),
    }
}
