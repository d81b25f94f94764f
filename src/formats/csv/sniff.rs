//! Sniffing: the dialect, the header and the types of a CSV file, out of a sample.
//!
//! ```text
//! head of the file -> encoding -> dialect (newline, comment, delimiter, quote, preamble)
//!                  -> header -> evidence for each column's type
//! ```
//!
//! A dialect is scored by how evenly it cuts the lines of the sample into fields. What the user
//! gave is never second-guessed; where two dialects do equally well, a note says so.

use datafusion::arrow::datatypes::DataType;

use super::dialect::{CsvOptions, Dialect};
use super::reader::too_wide;
use super::tokenizer::{Field, Malformed, Tokenizer};
use crate::common::error::{Error, Place, Result};
use crate::common::notes::FileNote;
use crate::common::notes::NoteKind;
use crate::common::notes::NoteTag;
use crate::common::units;
use crate::formats::text::encoding::{self, Detected};
use crate::formats::text::parse::{DateOrder, Notation};
use crate::formats::text::type_inference::Evidence;

/// The last is what Hive writes.
const DELIMITERS: [u8; 6] = [b',', b'\t', b';', b'|', b'^', 1];
/// How many records a dialect is scored on.
const SCORED_RECORDS_MAX: usize = 1000;
/// Preambles longer than this are not looked for.
const PREAMBLE_RECORDS_MAX: usize = 50;
/// So many records say whether names stand behind a title.
const TITLED_RECORDS_MAX: usize = 10;
/// Survey questions serve as names; longer text is prose.
const NAME_LEN_MAX_BYTES: usize = 1000;

/// What a sample of one file says.
#[derive(Debug, Clone)]
pub struct Sniffed {
    /// How the file is written.
    pub dialect: Dialect,
    /// The columns' names in file order.
    pub names: Vec<String>,
    /// What the sampled values allow, one for each column.
    pub evidence: Vec<Evidence>,
    /// Records of the sample, with the header.
    pub record_count: usize,
    /// Where the first data record begins, in decoded bytes (a byte order mark counts).
    pub data_start: u64,
    /// What was guessed.
    pub notes: Vec<FileNote>,
}

/// Finds the encoding of the head of a file.
pub fn encoding_of(head: &[u8], cut: bool, options: &CsvOptions) -> Detected {
    let detected = encoding::detect(head, cut);
    match options.encoding {
        Some(encoding) => Detected { encoding, guessed: false, ..detected },
        None => detected,
    }
}

/// Sniffs decoded text; `cut` if the file goes on behind it.
///
/// # Errors
/// When the options contradict the file: `names` of another count than its columns, for one.
pub fn sniff(
    file_name: &str,
    text: &[u8],
    cut: bool,
    encoding: Detected,
    options: &CsvOptions,
) -> Result<Sniffed> {
    let mut notes = Vec::new();
    if encoding.guessed {
        let name = encoding.encoding.name();
        notes.push(FileNote::new(
            NoteKind::Encoding,
            format!("{file_name}: read as {name}, a guess"),
        ));
    }
    let body =
        &text[if encoding.encoding == encoding_rs::UTF_8 { encoding.mark_len_bytes } else { 0 }..];
    let mark_len_bytes = text.len() - body.len();
    let declared = declared_delimiter(body, options);
    let options = declared.as_ref().unwrap_or(options);
    let mut dialect = sniff_dialect(body, cut, options, &mut notes, file_name);
    dialect.encoding = encoding.encoding;
    let skipped = skip_lines(body, dialect.skip_lines, dialect.newline);
    let records = read_records(&dialect, &body[skipped..], cut, usize::MAX);
    let first = records.first();
    if first.is_none() {
        check_first_record(file_name, &dialect, body, skipped, cut)?;
    }
    dialect.header = options.header.unwrap_or_else(|| has_header(&records));
    let width = first.map_or(0, |record| record.values.len());
    let names_nothing = |names: &[String]| {
        let is_own = |own: &String| names.iter().any(|name| own.trim().eq_ignore_ascii_case(name));
        first.is_some_and(|record| !record.values.iter().any(is_own))
    };
    if let Some(names) = &options.names_without_header
        && options.header.is_none()
        && names.len() == width
        && names_nothing(names)
        && !begins_with_names(&records)
    {
        // Texts over texts that are named otherwise are a row.
        dialect.header = false;
    }
    let data_start = match first {
        Some(record) if dialect.header => skipped + record.end,
        _ => skipped,
    };
    let names = match &options.names_without_header {
        // Other names than those of the header replace them, where they are as many.
        Some(names)
            if options.names.is_none()
                && (!dialect.header || names.len() == width && names_nothing(names)) =>
        {
            &Some(names.clone())
        }
        _ => &options.names,
    };
    let raw_names: Vec<String> = match (names, first) {
        (Some(names), _) if width == 0 || names.len() == width || options.takes_any_width() => {
            names.clone()
        }
        (Some(names), _) => {
            return Err(Error::sql(format!(
                "{} columns are named, but the file has {width}",
                names.len()
            ))
            .at(Place::file(file_name))
            .hint("rename some with AS, or with SELECT * RENAME (a AS b)"));
        }
        (None, Some(record)) if dialect.header => {
            record.values.iter().map(|value| value.trim().to_string()).collect()
        }
        _ => vec![String::new(); width],
    };
    let names = unique_names(raw_names, dialect.header, file_name, &mut notes);
    let data = if dialect.header { records.get(1..).unwrap_or_default() } else { &records[..] };
    let mut evidence = gather_evidence(data, names.len(), options);
    if let (Some(given), Some(header)) = (&options.names, first)
        && dialect.header
        && options.header.is_none()
        && names_nothing(given)
        && evidence.iter().all(|column| column.decide().data_type == DataType::Utf8View)
    {
        notes.push(FileNote::new(
            NoteKind::Dialect,
            format!(
                "{file_name}: `{}` is taken for the header and left out; if it is a row: header => false",
                header.values.join(", ")
            ),
        ));
    }
    if options.notation == Notation::default() {
        let is_split_by_commas = dialect.delimiter == Some(b',');
        keep_commas(data, &names, &mut evidence, is_split_by_commas, file_name, &mut notes);
    } else if options.notation.decimal == b',' {
        notes.retain(|note| note.tag != Some(NoteTag::OtherDelimiter(Some(b','))));
    }
    if options.notation == Notation::default() && dialect.delimiter == Some(b';') {
        report_points(data, &names, &evidence, file_name, &mut notes);
    }
    if options.delimiter.is_none() && dialect.delimiter == Some(b',') {
        report_prose(&records, &evidence, file_name, &mut notes);
    }
    report_offsets(data, &names, &evidence, file_name, &mut notes);
    if options.notation.date_format.is_none() {
        report_short_years(data, &names, &evidence, file_name, &mut notes);
    }
    if dialect.header
        && let Some(header) = first
        && header.values.len() > 1
        // Over numbers it is a word that is named anyway.
        && evidence.iter().all(|column| column.words_among_others().is_empty())
    {
        report_header_again(header, data, &names, file_name, &mut notes);
    }
    Ok(Sniffed {
        dialect,
        names,
        evidence,
        record_count: records.len(),
        data_start: (mark_len_bytes + data_start) as u64,
        notes,
    })
}

/// What the first line says that spreadsheets write for each other: `sep=;`.
fn declared_delimiter(body: &[u8], options: &CsvOptions) -> Option<CsvOptions> {
    let line = body.split(|byte| *byte == b'\n').next()?;
    let line = line.strip_suffix(b"\r").unwrap_or(line);
    let [delimiter] = line.strip_prefix(b"sep=")? else { return None };
    let is_open = options.delimiter.is_none() && options.skip_lines.is_none();
    is_open.then(|| CsvOptions {
        delimiter: Some(*delimiter),
        skip_lines: Some(1),
        ..options.clone()
    })
}

/// Nothing can be known of a file whose first record cannot be read.
fn check_first_record(
    file_name: &str,
    dialect: &Dialect,
    body: &[u8],
    start: usize,
    cut: bool,
) -> Result<()> {
    let Some(malformed) = walk_records(dialect, &body[start..], cut, 1, |_, _, _| {}) else {
        return Ok(());
    };
    let line = memchr::memchr_iter(dialect.newline, &body[..start]).count() as u64 + 1;
    let error = match malformed {
        Malformed::TooWide => too_wide(file_name),
        _ => Error::data("the first record cannot be read: its quotes do not pair")
            .hint(format!("if quotes are plain text here: read_csv('{file_name}', quote => '')")),
    };
    Err(error.at(Place::File { path: file_name.to_string(), line: Some(line), column: Some(1) }))
}

/// Evidence from a piece in the middle or at the end of a file.
///
/// `text` begins with a record, as far as can be told. Records of another width than `width` say nothing.
pub(crate) fn sniff_piece(
    dialect: &Dialect,
    text: &[u8],
    cut: bool,
    width: usize,
    options: &CsvOptions,
) -> Vec<Evidence> {
    let piece = look_at_piece(dialect, text, cut, width, options);
    // Inside quotes the fields are nonsense: take the piece only if it looks like the file.
    if piece.fitting_count * 10 < piece.record_count * 9 {
        return vec![Evidence::default(); width];
    }
    piece.evidence
}

/// Evidence from text that begins with a record, and how much of it whole records make up.
pub(crate) fn sniff_records(
    dialect: &Dialect,
    text: &[u8],
    cut: bool,
    width: usize,
    options: &CsvOptions,
) -> (Vec<Evidence>, usize) {
    let piece = look_at_piece(dialect, text, cut, width, options);
    (piece.evidence, if cut { piece.end } else { text.len() })
}

/// What a piece of a file shows.
#[derive(Default)]
struct Piece {
    /// Of the records that have the file's width.
    evidence: Vec<Evidence>,
    fitting_count: usize,
    record_count: usize,
    /// Offset behind the last record.
    end: usize,
}

fn look_at_piece(
    dialect: &Dialect,
    text: &[u8],
    cut: bool,
    width: usize,
    options: &CsvOptions,
) -> Piece {
    let tokenizer = Tokenizer::new(dialect);
    let mut piece = Piece { evidence: gather_evidence(&[], width, options), ..Piece::default() };
    walk_records(dialect, text, cut, usize::MAX, |fields, end, bytes| {
        (piece.record_count, piece.end) = (piece.record_count + 1, end);
        if fields.len() != width {
            return;
        }
        piece.fitting_count += 1;
        for (column, field) in piece.evidence.iter_mut().zip(fields) {
            observe(column, &String::from_utf8_lossy(&tokenizer.value(bytes, *field)), options);
        }
    });
    piece
}

struct Record {
    values: Vec<String>,
    /// Offset behind the record.
    end: usize,
}

/// Reads the complete records of a sample, without blank and comment lines.
fn read_records(dialect: &Dialect, text: &[u8], cut: bool, count_max: usize) -> Vec<Record> {
    let tokenizer = Tokenizer::new(dialect);
    let mut records = Vec::new();
    walk_records(dialect, text, cut, count_max, |fields, end, bytes| {
        let values = fields
            .iter()
            .map(|&field| String::from_utf8_lossy(&tokenizer.value(bytes, field)).into_owned())
            .collect();
        records.push(Record { values, end });
    });
    records
}

/// Shows the complete records of a sample one by one, without blank and comment lines: the fields,
/// where the record ends in the sample, and the bytes in which the fields stand. Returns what keeps
/// the rest of the sample from being cut into records, if anything does.
fn walk_records(
    dialect: &Dialect,
    text: &[u8],
    cut: bool,
    count_max: usize,
    mut visit: impl FnMut(&[Field], usize, &[u8]),
) -> Option<Malformed> {
    let mut tokenizer = Tokenizer::new(dialect);
    let mut fields: Vec<Field> = Vec::new();
    let (mut position, mut count) = (0, 0);
    while position < text.len() && count < count_max {
        let rest = &text[position..];
        if dialect.comment.is_some() && rest.first().copied() == dialect.comment {
            position += memchr::memchr(dialect.newline, rest).map_or(rest.len(), |at| at + 1);
            continue;
        }
        let used = match tokenizer.record(rest, !cut, &mut fields) {
            Ok(Some(used)) => used,
            // The sample ends inside a record.
            Ok(None) => break,
            Err(malformed) => return Some(malformed),
        };
        position += used;
        let is_blank =
            matches!(fields[..], [Field { start, end, quoted: false, .. }] if start == end);
        if !is_blank {
            if count == 0 {
                tokenizer = Tokenizer::for_width(dialect, fields.len());
            }
            visit(&fields, position, rest);
            count += 1;
        }
    }
    None
}

/// Whether a text only looks like a number with an exponent: programs write 1.2E+05 and 1e20, but `12E4` is
/// the code of something.
fn is_code(text: &str) -> bool {
    let len = text.bytes().take_while(u8::is_ascii_digit).count();
    let [b'E', exponent @ ..] = &text.as_bytes()[len..] else { return false };
    len > 0 && !exponent.is_empty() && exponent.iter().all(u8::is_ascii_digit)
}

fn observe(column: &mut Evidence, value: &str, options: &CsvOptions) {
    let is_null =
        options.null_words.as_ref().is_some_and(|words| words.iter().any(|word| word == value));
    if is_code(value) {
        column.force_text();
    } else if !is_null {
        column.observe(value, &options.notation);
    }
}

fn gather_evidence(records: &[Record], width: usize, options: &CsvOptions) -> Vec<Evidence> {
    let mut evidence = vec![Evidence::default(); width];
    for record in records {
        for (column, value) in evidence.iter_mut().zip(&record.values) {
            observe(column, value, options);
        }
    }
    if options.all_varchar {
        evidence.iter_mut().for_each(Evidence::force_text);
    }
    evidence
}

/// The values of a column that are not blank, without blanks around them.
fn values_of(records: &[Record], idx: usize) -> impl Iterator<Item = &str> {
    let values = records.iter().filter_map(move |record| record.values.get(idx));
    values.map(|value| value.trim()).filter(|value| !value.is_empty())
}

/// Says which columns are numbers with commas, and keeps `1.000` beside decimal commas from being 1.
fn keep_commas(
    records: &[Record],
    names: &[String],
    evidence: &mut [Evidence],
    is_split_by_commas: bool,
    file_name: &str,
    notes: &mut Vec<FileNote>,
) {
    let european = Notation { decimal: b',', thousands: Some(b'.'), ..Notation::default() };
    let american = Notation { thousands: Some(b','), ..Notation::default() };
    let values = |idx: usize| values_of(records, idx);
    let is_number = |value: &str, notation: &Notation| {
        let plain = notation.ungrouped(value.as_bytes());
        plain.is_some_and(|plain| {
            crate::formats::text::parse::number_shape(&plain, notation.decimal).is_some()
        })
    };
    let are_numbers = |idx, notation| values(idx).all(|value| is_number(value, notation));
    let has_commas = |idx: &usize| {
        evidence[*idx].decide().data_type == DataType::Utf8View
            && values(*idx).any(|value| value.contains(','))
            && (are_numbers(*idx, &european) || are_numbers(*idx, &american))
    };
    let columns: Vec<usize> = (0..names.len()).filter(has_commas).collect();
    let Some(first) = columns.first() else { return };
    let all_are = |notation| columns.iter().all(|idx| are_numbers(*idx, notation));
    let (are_decimal, are_groups) = (all_are(&european), all_are(&american));
    if are_decimal && !(are_groups && is_split_by_commas) {
        for (idx, evidence) in evidence.iter_mut().enumerate() {
            let is_grouped = |value: &str| value.contains('.') && is_number(value, &european);
            if values(idx).any(is_grouped) && are_numbers(idx, &european) {
                evidence.force_text();
            }
        }
    }
    // What commas are is known now.
    notes.retain(|note| note.tag != Some(NoteTag::OtherDelimiter(Some(b','))));
    let call = |options: &str| format!("read_csv('{file_name}', {options})");
    // Points are named only where they part thousands: elsewhere they may be decimal ones, or part an address.
    let has_points = columns.iter().any(|idx| values(*idx).any(|value| value.contains('.')));
    let decimal =
        call(if has_points { "decimal => ',', thousands => '.'" } else { "decimal => ','" });
    let groups = call("thousands => ','");
    let (what, cure) = match (are_decimal, are_groups) {
        (true, false) => ("decimal commas", decimal),
        (false, true) => ("commas between thousands", groups),
        _ => ("commas", format!("{groups} if 1,234 is more than 1000, else {decimal}")),
    };
    notes.push(FileNote::tagged(
        NoteKind::Dialect,
        NoteTag::ReadAsString,
        format!(
            "{file_name}: `{}` has {what} and is read as text; for numbers: {cure}",
            names[*first]
        ),
    ));
}

/// Says of numbers with three digits behind each point that the points may part thousands: in files with semicolons
/// they often do.
fn report_points(
    records: &[Record],
    names: &[String],
    evidence: &[Evidence],
    file_name: &str,
    notes: &mut Vec<FileNote>,
) {
    let is_grouped = |value: &str| {
        let (whole, rest) = value.split_once('.').unwrap_or((value, ""));
        let digits = whole.trim_start_matches('-');
        (1..=3).contains(&digits.len()) && !digits.starts_with('0') && rest.len() == 3
    };
    for (idx, (name, column)) in names.iter().zip(evidence).enumerate() {
        let values = || values_of(records, idx);
        if column.decide().data_type == DataType::Float64
            && values().count() > 1
            && values().all(is_grouped)
            && let Some(first) = values().next()
        {
            let note = format!(
                "{file_name}: `{name}` has three digits behind each point, and {first} is a fraction; if points part \
                 thousands: read_csv('{file_name}', decimal => ',', thousands => '.')"
            );
            notes.push(FileNote::new(NoteKind::Dialect, note));
        }
    }
}

/// Says of lines such as `Smith, John` that they may be one column.
fn report_prose(
    records: &[Record],
    evidence: &[Evidence],
    file_name: &str,
    notes: &mut Vec<FileNote>,
) {
    let is_prose =
        |record: &Record| matches!(&record.values[..], [_, second] if second.starts_with(' '));
    if records.len() > 1 && records.iter().all(is_prose) && evidence.iter().all(is_text) {
        let note = format!(
            "{file_name}: `{}` is cut at its comma; if each line is one value: delim => '\\t', header => false",
            records[0].values.join(",")
        );
        notes.push(FileNote::new(NoteKind::Dialect, note));
    }
}

/// Says of times with an offset from UTC that they are cut into days there.
fn report_offsets(
    records: &[Record],
    names: &[String],
    evidence: &[Evidence],
    file_name: &str,
    notes: &mut Vec<FileNote>,
) {
    let is_zoned = |evidence: &Evidence| {
        matches!(evidence.decide().data_type, DataType::Timestamp(_, Some(_)))
    };
    for (idx, name) in names.iter().enumerate().filter(|(idx, _)| is_zoned(&evidence[*idx])) {
        let offset = records.iter().filter_map(|record| {
            let value = record.values.get(idx)?.trim();
            let at = value.rfind(['+', '-']).filter(|at| *at > "2024-01-01".len())?;
            value[at + 1..].bytes().any(|byte| matches!(byte, b'1'..=b'9')).then_some(&value[at..])
        });
        if let Some(offset) = offset.into_iter().next() {
            let note =
                format!("{file_name}: `{name}` has the offset {offset}: its times are UTC here");
            notes.push(FileNote::new(NoteKind::Dialect, note));
        }
    }
}

/// Says of a header that comes again, as where files were put together, that it is a row there.
fn report_header_again(
    header: &Record,
    data: &[Record],
    names: &[String],
    file_name: &str,
    notes: &mut Vec<FileNote>,
) {
    let is_again = |record: &&Record| {
        let pairs = record.values.iter().zip(&header.values);
        // Files with a byte order mark keep it where they are put together.
        record.values.len() == header.values.len()
            && pairs.into_iter().all(|(value, name)| value.trim_start_matches(units::BOM) == name)
    };
    if let Some(again) = data.iter().find(is_again) {
        let (name, value) = (&names[0], &header.values[0]);
        let condition = match again.values[0] == *value {
            true => format!("<> {}", units::quote_literal(value)),
            false => format!("NOT LIKE {}", units::quote_literal(&format!("%{value}"))),
        };
        let note = format!(
            "{file_name}: the header comes again and is a row there; WHERE \"{name}\" {condition} leaves it out"
        );
        notes.push(FileNote::new(NoteKind::Dialect, note));
    }
}

/// Says of dates such as `12/31/45` that they stay text: their century would be a guess.
fn report_short_years(
    records: &[Record],
    names: &[String],
    evidence: &[Evidence],
    file_name: &str,
    notes: &mut Vec<FileNote>,
) {
    const DATES: [&str; 7] =
        ["%m/%d/%y", "%d/%m/%y", "%d.%m.%y", "%m-%d-%y", "%d-%m-%y", "%y-%m-%d", "%d-%b-%y"];
    const TIMES: [&str; 5] = ["", " %H:%M", " %H:%M:%S", " %I:%M %p", " %I:%M:%S %p"];
    let fits = |value: &str, format: &str| match format.contains(' ') {
        true => chrono::NaiveDateTime::parse_from_str(value, format).is_ok(),
        false => chrono::NaiveDate::parse_from_str(value, format).is_ok(),
    };
    for (idx, (name, column)) in names.iter().zip(evidence).enumerate() {
        let decision = column.decide();
        if decision.data_type != DataType::Utf8View || decision.ambiguous_order {
            continue;
        }
        let values: Vec<&str> = values_of(records, idx).collect();
        let may_be_one = |value: &&str| {
            value.len() <= "31-Dec-99 12:00:00 PM".len()
                && value.starts_with(|c: char| c.is_ascii_digit())
        };
        if values.is_empty() || !values.iter().all(may_be_one) {
            continue;
        }
        let formats = TIMES.iter().flat_map(|time| DATES.map(|date| format!("{date}{time}")));
        let formats = formats.filter(|format| values.iter().all(|value| fits(value, format)));
        let formats: Vec<String> = formats.map(|format| format!("'{format}'")).collect();
        let has_times = formats.iter().any(|format| format.contains(' '));
        let option = if has_times { "timestampformat" } else { "dateformat" };
        if !formats.is_empty() {
            notes.push(FileNote::tagged(
                NoteKind::DateOrder,
                NoteTag::ReadAsString,
                format!(
                    "{file_name}: `{name}` has years of two digits and is read as text; for dates \
                     from 1969 to 2068: {option} => {}",
                    formats.join(" or ")
                ),
            ));
        }
    }
}

/// How well a dialect cuts the sample.
#[derive(Debug, Clone, Copy, PartialEq, PartialOrd)]
struct Score {
    /// Share of the records behind the preamble that have the usual width.
    even: f64,
    width: usize,
    preamble: usize,
    /// Whether the quote is ever used.
    quoted: bool,
}

fn sniff_dialect(
    body: &[u8],
    cut: bool,
    options: &CsvOptions,
    notes: &mut Vec<FileNote>,
    file_name: &str,
) -> Dialect {
    let newline = sniff_newline(body);
    let (comment, comment_lines) = match options.comment {
        Some(comment) => (comment, 0),
        None => sniff_comment(body, newline),
    };
    let usual = Dialect::default();
    let base = Dialect {
        newline,
        comment,
        delimiter: options.delimiter.or(usual.delimiter),
        quote: options.quote.unwrap_or(usual.quote),
        escape: options.escape.unwrap_or(usual.escape),
        skip_lines: options.skip_lines.unwrap_or(comment_lines),
        strict: !options.lenient,
        ..usual
    };
    let start = skip_lines(body, base.skip_lines, newline);
    if options.delimiter.is_none() && is_log(&body[start..]) {
        notes.push(FileNote::new(
            NoteKind::Dialect,
            format!("{file_name}: lines of a log, read as one column"),
        ));
        return Dialect { delimiter: None, quote: options.quote.flatten(), ..base };
    }
    let mut best: Option<(f64, Score, Dialect)> = None;
    let mut rival: Option<(f64, Dialect)> = None;
    for (handicap, dialect) in candidates(body, &base, options) {
        let is_guess = options.quote.is_none();
        let Some(score) = score(&dialect, &body[start..], cut, is_guess) else { continue };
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
    if let (Some((_, _, dialect)), Some((_, other))) = (&best, &rival)
        && dialect.delimiter == Some(b',')
        && has_decimal_commas_only(&body[start..])
        && let Some(other_score) = score(other, &body[start..], cut, options.quote.is_none())
    {
        // `Ulm;12,50` in each line: a comma that always stands between digits parts no fields.
        let comma = dialect.clone();
        best = Some((0.0, other_score, other.clone()));
        rival = Some((0.0, comma));
    }
    let Some((_, score, mut dialect)) = best else { return base };
    if dialect.blank_after_delimiter && options.delimiter.is_none() {
        let delimiter = show_byte(dialect.delimiter);
        notes.push(FileNote::new(
            NoteKind::Dialect,
            format!("{file_name}: blanks behind {delimiter} are read as part of the delimiter"),
        ));
    }
    if dialect.quote == Some(b'\'') && options.quote.is_none() {
        notes.push(FileNote::new(
            NoteKind::Dialect,
            format!("{file_name}: apostrophes are read as quotes"),
        ));
    }
    if dialect.comment.is_some() && options.comment.is_none() {
        notes.push(FileNote::new(
            NoteKind::Dialect,
            format!(
                "{file_name}: all lines that begin with # are left out; to keep them: comment => ''"
            ),
        ));
    }
    if let Some((_, other)) = rival {
        notes.push(FileNote::tagged(
            NoteKind::Dialect,
            NoteTag::OtherDelimiter(other.delimiter),
            format!(
                "{file_name}: delimiter read as {}, {} would fit too",
                show_byte(dialect.delimiter),
                show_byte(other.delimiter)
            ),
        ));
    }
    if score.width == 1 && options.delimiter.is_none() {
        single_column(&mut dialect, &body[start..], cut, notes, file_name);
    }
    let preamble_len = match score.preamble {
        _ if options.skip_lines.is_some() => 0,
        0 => title_rows(&dialect, &body[start..], cut),
        found => found,
    };
    if preamble_len > 0 {
        let preamble = read_records(&dialect, &body[start..], cut, preamble_len);
        let end = preamble.last().map_or(0, |record| record.end);
        let title_lines = memchr::memchr_iter(newline, &body[start..start + end]).count();
        dialect.skip_lines += title_lines;
        notes.push(FileNote::new(
            NoteKind::Dialect,
            format!(
                "{file_name}: {} before the header skipped",
                units::format_counted(title_lines as u64, "line")
            ),
        ));
    }
    dialect
}

/// Whether each comma has a digit on both sides.
fn has_decimal_commas_only(body: &[u8]) -> bool {
    let is_digit = |at: Option<usize>| {
        at.and_then(|at| body.get(at)).is_some_and(|byte: &u8| byte.is_ascii_digit())
    };
    memchr::memchr_iter(b',', body).all(|at| is_digit(at.checked_sub(1)) && is_digit(Some(at + 1)))
}

/// Whether lines begin with `2024-01-01 10:00:00,123 `, as Python's logging has them: the comma parts no fields.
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
    let lines: Vec<&[u8]> = lines.take(LINES_MAX).collect();
    let cuts = |line: &[u8], delimiter: u8| memchr::memchr_iter(delimiter, line).count();
    // Another delimiter may part the fields of each line.
    let is_cut = |delimiter: &u8| {
        let first = lines.first().map_or(0, |line| cuts(line, *delimiter));
        first > 0 && lines.iter().all(|line| cuts(line, *delimiter) == first)
    };
    if DELIMITERS.iter().any(|delimiter| *delimiter != b',' && is_cut(delimiter)) {
        return false;
    }
    // Messages may go on behind their first line.
    lines.first().is_some_and(begins)
        && lines.iter().filter(|line| begins(line)).count() * 2 > lines.len()
}

/// The dialects to try, each with its handicap: all but the most usual must earn their place.
fn candidates(body: &[u8], base: &Dialect, options: &CsvOptions) -> Vec<(f64, Dialect)> {
    let delimiters: Vec<u8> = match options.delimiter {
        Some(delimiter) => vec![delimiter],
        None => {
            // What does not occur cuts nothing: a file mostly holds one or two of them.
            let mut found = DELIMITERS.to_vec();
            found.retain(|delimiter| memchr::memchr(*delimiter, body).is_some());
            if found.is_empty() { vec![b','] } else { found }
        }
    };
    let quotes: Vec<Option<u8>> = match options.quote {
        Some(quote) => vec![quote],
        // Never no quote at all: then a quote that is not closed would pass as text.
        None if memchr::memchr(b'\'', body).is_none() => vec![Some(b'"')],
        None => vec![Some(b'"'), Some(b'\'')],
    };
    let escapes: Vec<Option<u8>> = match options.escape {
        Some(escape) => vec![escape],
        None if memchr::memmem::find(body, b"\\\"").is_some() => vec![None, Some(b'\\')],
        None => vec![None],
    };
    let mut dialects = Vec::new();
    for &quote in &quotes {
        for &escape in &escapes {
            for &delimiter in &delimiters {
                let rank = DELIMITERS.iter().position(|known| *known == delimiter).unwrap_or(0);
                let blanks: &[bool] = match options.delimiter {
                    Some(_) if options.blank_after_delimiter => &[true],
                    // Only where it decides what a quote means.
                    None if has_blank_before_quote(body, delimiter, quote) => &[false, true],
                    _ => &[false],
                };
                let handicap = 0.001 * rank as f64
                    // A quote that opens fields and pairs everywhere is no accident.
                    + if quote == Some(b'"') { 0.0 } else { -0.02 }
                    + if escape.is_none() { 0.0 } else { 0.001 };
                for &blank_after_delimiter in blanks {
                    let dialect = Dialect {
                        delimiter: Some(delimiter),
                        blank_after_delimiter,
                        quote,
                        escape,
                        ..base.clone()
                    };
                    let blank_handicap = if blank_after_delimiter { 0.001 } else { 0.0 };
                    dialects.push((handicap + blank_handicap, dialect));
                }
            }
        }
    }
    dialects
}

/// Whether a delimiter, a blank and a quote follow each other, as in `a, "b, c"`.
fn has_blank_before_quote(body: &[u8], delimiter: u8, quote: Option<u8>) -> bool {
    quote.is_some_and(|quote| memchr::memmem::find(body, &[delimiter, b' ', quote]).is_some())
}

/// How many records before the header hold a title or nothing, as spreadsheets write them: `Sales,,,`.
fn title_rows(dialect: &Dialect, body: &[u8], cut: bool) -> usize {
    let filled = |record: &Record| record.values.iter().filter(|value| !value.is_empty()).count();
    // Nearly every file: its first record is no title.
    if read_records(dialect, body, cut, 1).first().is_none_or(|record| filled(record) > 1) {
        // `Sales, 2024`, a blank line, and the names behind it.
        let is_title = is_apart(dialect, body, 1)
            && read_records(dialect, body, cut, TITLED_RECORDS_MAX)
                .get(1..)
                .is_some_and(begins_with_names);
        return usize::from(is_title);
    }
    let records = read_records(dialect, body, cut, PREAMBLE_RECORDS_MAX + 1);
    let width = records.first().map_or(0, |record| record.values.len());
    let count = records.iter().take_while(|record| filled(record) <= 1).count();
    let is_header = |record: &Record| record.values.len() == width && filled(record) == width;
    // Two columns say too little: `name,` over `a,1` may well be a header.
    if width > 2 && records.get(count).is_some_and(is_header) { count } else { 0 }
}

/// `\r` alone ends records where it is much more frequent than `\n` (old Macintosh files): outside
/// quotes, and not counting how the last line ends.
fn sniff_newline(body: &[u8]) -> u8 {
    let body = body.trim_ascii_end();
    let (mut line_feeds, mut returns, mut is_quoted, mut closed_at) = (0, 0, false, None);
    // Within a field a quote is text: `size 5"`. A doubled one goes on.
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
    cut: bool,
    notes: &mut Vec<FileNote>,
    file_name: &str,
) {
    *dialect =
        Dialect { delimiter: Some(b','), quote: Some(b'"'), escape: None, ..dialect.clone() };
    let records = read_records(dialect, body, cut, SCORED_RECORDS_MAX);
    let splits = records.iter().filter(|record| record.values.len() > 1).count();
    if splits > 0 {
        dialect.delimiter = None;
        notes.push(FileNote::new(
            NoteKind::Dialect,
            format!(
                "{file_name}: read as one column; a comma splits {splits} of {} sampled lines",
                records.len()
            ),
        ));
    }
}

/// Whether a blank line stands behind the first records.
fn is_apart(dialect: &Dialect, body: &[u8], count: usize) -> bool {
    let end = read_records(dialect, body, true, count).last().map_or(0, |record| record.end);
    matches!(body.get(end..), Some([b'\r', b'\n', ..] | [b'\n', ..]))
}

/// How well a dialect cuts a sample; `None` if its quote is a guess that cannot be.
fn score(dialect: &Dialect, body: &[u8], cut: bool, guesses_quote: bool) -> Option<Score> {
    let (mut widths, mut empties, mut quoted) = (Vec::new(), Vec::new(), false);
    // For each column: texts with quotes, and without.
    let mut texts: Vec<(usize, usize)> = Vec::new();
    let is_apostrophe = guesses_quote && dialect.quote == Some(b'\'');
    let mut is_over_lines = false;
    let malformed = walk_records(dialect, body, cut, SCORED_RECORDS_MAX, |fields, _, bytes| {
        if is_apostrophe && !widths.is_empty() {
            texts.resize(texts.len().max(fields.len()), (0, 0));
            for (field, counts) in fields.iter().zip(&mut texts) {
                // Two marks of feet, and no text between them.
                let text = &bytes[field.start..field.end];
                is_over_lines |= field.quoted && memchr::memchr(dialect.newline, text).is_some();
                let is_word = bytes.get(field.start).is_some_and(|byte| !matches!(byte, 0..=b'@'));
                counts.0 += usize::from(field.quoted);
                counts.1 += usize::from(!field.quoted && field.end > field.start && is_word);
            }
        }
        widths.push(fields.len());
        empties.push(fields.iter().all(|field| field.start == field.end));
        quoted |= fields.iter().any(|field| field.quoted);
    });
    let first_width = *widths.first()?;
    if let Some(preamble) = parted(dialect, body, &widths, &empties) {
        return Some(Score { even: 1.0, width: widths[preamble], preamble, quoted });
    }
    // Who quotes with apostrophes quotes all texts of a column; else they are apostrophes: 'cause.
    if is_over_lines || texts.iter().any(|(quoted, bare)| *quoted > 0 && *bare > 0) {
        return None;
    }
    // The width of most records; ties go to the width of the first one, which is the header.
    let mut counts = std::collections::BTreeMap::new();
    for &width in &widths {
        *counts.entry(width).or_insert(0_usize) += 1;
    }
    let share = |width: usize| counts.get(&width).copied().unwrap_or(0);
    let width = widths
        .iter()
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
    let is_preamble = width > 1
        && preamble * 2 < widths.len()
        && widths[..preamble].iter().all(|&found| {
            found < width && (found == 1 || found * 2 <= width || is_apart(dialect, body, preamble))
        });
    let preamble = if is_preamble { preamble } else { 0 };
    let body = &widths[preamble..];
    let mut even = body.iter().filter(|&&found| found == width).count() as f64 / body.len() as f64;
    if malformed.is_some() {
        // Quotes that do not pair are a sign against the dialect, not proof.
        even *= 0.5;
    }
    Some(Score { even, width, preamble, quoted })
}

/// How many records stand before a table of names over wider records, parted from it by a line without values: bank
/// statements begin like that.
fn parted(dialect: &Dialect, body: &[u8], widths: &[usize], empties: &[bool]) -> Option<usize> {
    let width = *widths.last()?;
    let start = widths.iter().rposition(|found| *found != width)? + 1;
    let is_table = width > 2
        && start <= PREAMBLE_RECORDS_MAX
        && widths.len() - start >= 2
        && widths[..start].iter().all(|found| *found < width);
    if !is_table || !(empties[start - 1] || is_apart(dialect, body, start)) {
        return None;
    }
    // Not a few lines about the table, but another one, with more rows.
    let before = read_records(dialect, body, true, start);
    let is_other =
        widths[0] > 1 && widths[..start].iter().all(|found| *found == widths[0] || *found == 1);
    if is_other && start > widths.len() - start && begins_with_names(&before) {
        return None;
    }
    let names = read_records(dialect, body, true, start + 1).pop()?;
    let is_name = |value: &String| value.is_empty() || is_text(&kind_of(value));
    (names.values.len() == width && names.values.iter().all(is_name)).then_some(start)
}

/// Lines that start with `#` before the header are comments: how many there are, and the byte if there
/// are more of them further down. A line that is cut as the records are is none: it may name the columns
/// (`#id,name`), or hold data (`#N/A,1`).
fn sniff_comment(body: &[u8], newline: u8) -> (Option<u8>, usize) {
    let mut lines = body.split(|byte| *byte == newline);
    let ahead: Vec<&[u8]> = lines.by_ref().take_while(|line| line.starts_with(b"#")).collect();
    // The line that ended the walk.
    let Some(record) = body.split(|byte| *byte == newline).nth(ahead.len()) else {
        return (None, 0);
    };
    let Some(last) = ahead.last().filter(|_| !record.is_empty() || lines.next().is_some()) else {
        return (None, 0);
    };
    // Within quotes a delimiter is text.
    let cuts = |line: &[u8], delimiter: u8| {
        let outside = line.split(|byte| *byte == b'"').step_by(2);
        outside.map(|part| memchr::memchr_iter(delimiter, part).count()).sum::<usize>()
    };
    let is_cut_alike = |line: &[u8]| {
        let mut cutting = DELIMITERS.iter().filter(|delimiter| cuts(record, **delimiter) > 0);
        cutting.any(|delimiter| cuts(line, *delimiter) == cuts(record, *delimiter))
    };
    let is_number = last.get(1).is_some_and(u8::is_ascii_digit);
    let comment_lines = ahead.len() - usize::from(is_cut_alike(last) && !is_number);
    let mut below = body.split(|byte| *byte == newline).skip(ahead.len() + 1);
    let has_more = below.clone().any(|line| line.starts_with(b"#"))
        && !below.any(|line| line.starts_with(b"#") && is_cut_alike(line));
    if has_more && comment_lines == ahead.len() { (Some(b'#'), 0) } else { (None, comment_lines) }
}

fn skip_lines(body: &[u8], count: usize, newline: u8) -> usize {
    if count == 0 {
        return 0;
    }
    memchr::memchr_iter(newline, body).nth(count - 1).map_or(body.len(), |at| at + 1)
}

/// What one value alone allows.
fn kind_of(value: &str) -> Evidence {
    let mut evidence = Evidence::default();
    evidence.observe(value, &Notation::default());
    evidence
}

fn is_text(evidence: &Evidence) -> bool {
    let is_text = || {
        let decision = evidence.decide();
        decision.data_type == DataType::Utf8View && !decision.ambiguous_order
    };
    evidence.is_empty() || is_text()
}

/// Whether a text stands over a column of something else.
fn is_over_values((name, column): (&Evidence, &Evidence)) -> bool {
    is_text(name) && !name.is_empty() && !column.is_empty() && !is_text(column)
}

/// Whether records begin with names, over at least one column that holds no texts.
fn begins_with_names(records: &[Record]) -> bool {
    let Some((first, below)) = records.split_first() else { return false };
    let kinds: Vec<Evidence> = first.values.iter().map(|value| kind_of(value)).collect();
    let below = gather_evidence(below, first.values.len(), &CsvOptions::default());
    kinds.iter().all(|kind| is_text(kind) && !kind.is_empty())
        && kinds.iter().zip(&below).any(is_over_values)
}

/// Whether the first record names the columns.
///
/// Its values must all be text; that is a header if a typed column stands below one of them, or if
/// all columns are text and the names are distinct. Years as names over numbers count as text.
fn has_header(records: &[Record]) -> bool {
    let Some(first) = records.first() else { return true };
    let first_kinds: Vec<Evidence> = first.values.iter().map(|value| kind_of(value)).collect();
    let text_count = first_kinds.iter().filter(|evidence| is_text(evidence)).count();
    let has_names = first.values.iter().any(|value| !value.trim().is_empty());
    if !has_names || first.values.iter().any(|value| is_no_name(value)) || is_alike(records) {
        return false;
    }
    if records.len() == 1 {
        return text_count == first.values.len();
    }
    let below = gather_evidence(&records[1..], first.values.len(), &CsvOptions::default());
    let contrast = first_kinds.iter().zip(&below).any(is_over_values);
    // `state,2018` over `Alabama,R+27`: a number over a column that holds none.
    let holds_others =
        |idx: usize| values_of(&records[1..], idx).any(|value| !is_text(&kind_of(value)));
    let number_over_text =
        first_kinds.iter().zip(&below).enumerate().any(|(idx, (name, column))| {
            !is_text(name) && !column.is_empty() && is_text(column) && !holds_others(idx)
        });
    if number_over_text && text_count > 0 {
        return true;
    }
    if text_count == first.values.len() {
        let distinct: std::collections::BTreeSet<_> =
            first.values.iter().map(|value| value.as_str()).collect();
        let short = first.values.iter().all(|value| value.len() <= NAME_LEN_MAX_BYTES);
        // Names that come again as values in their own columns are none; one of many may be (`from,to`
        // over `Rome,to`), and a whole header that comes again (files put together) is still one.
        let width = first.values.len();
        let is_header_again = |record: &&Record| {
            let pairs = first.values.iter().zip(&record.values);
            pairs.filter(|(name, value)| name == value).count() * 2 > width.max(2)
        };
        let rows: Vec<&Record> =
            records[1..].iter().filter(|record| !is_header_again(record)).collect();
        let comes_again = |(idx, name): &(usize, &String)| {
            !name.is_empty() && rows.iter().any(|row| row.values.get(*idx) == Some(name))
        };
        // A long list of different words has the name among them by chance.
        let is_list = width == 1 && rows.len() >= 100 && {
            let values = rows.iter().filter_map(|row| row.values.first());
            values.collect::<std::collections::HashSet<_>>().len() == rows.len()
        };
        let again_count = first.values.iter().enumerate().filter(comes_again).count();
        let repeats = again_count * 2 > width && !is_list;
        return contrast || (short && !repeats && (distinct.len() > 1 || first.values.len() == 1));
    }
    // `Country,2024-01-01` over `Italy,3`: a date over numbers.
    let is_date = |evidence: &Evidence| {
        matches!(evidence.decide().data_type, DataType::Date32 | DataType::Timestamp(..))
    };
    let mut typed = first_kinds.iter().zip(&below).filter(|(name, _)| !is_text(name)).peekable();
    if typed.peek().is_some()
        && typed.all(|(name, column)| {
            let is_other = !is_date(column) && (text_count > 0 || !is_text(column));
            is_date(name) && !column.is_empty() && is_other
        })
    {
        return true;
    }
    // Some values are no text: only years that are no values of their column are still names.
    let is_year =
        |text: &str| text.trim().parse::<u32>().is_ok_and(|year| (1500..=2200).contains(&year));
    let mut years = Vec::new();
    for (idx, (name, kind)) in first.values.iter().zip(&first_kinds).enumerate() {
        if is_text(kind) {
            continue;
        }
        let below = || records[1..].iter().filter_map(|record| record.values.get(idx));
        // One value in five may look like a year by chance.
        let alike = below().filter(|value| is_year(value)).count();
        if !is_year(name) || alike * 5 > below().count() {
            return false;
        }
        years.push(name.as_str());
    }
    let distinct: std::collections::BTreeSet<_> = years.iter().collect();
    // `2023,2024` alone must be years that follow each other.
    let is_row = |pair: &[&str]| {
        let year = |text: &str| text.trim().parse::<u32>().unwrap_or(0);
        year(pair[0]).abs_diff(year(pair[1])) == 1
    };
    distinct.len() == years.len()
        && (text_count > 0 || years.len() > 1 && years.windows(2).all(is_row))
}

/// Whether all records are written alike, digits among their letters: `line 1` over `line 2` is no name.
fn is_alike(records: &[Record]) -> bool {
    const RECORDS_MIN: usize = 4;
    let shape = |record: &Record| -> Vec<String> {
        let kind = |c: char| {
            if c.is_ascii_digit() {
                '0'
            } else if c.is_alphabetic() {
                'a'
            } else {
                c
            }
        };
        let shape = |value: &String| {
            let mut kinds: Vec<char> = value.chars().map(kind).collect();
            kinds.dedup();
            kinds.into_iter().collect()
        };
        record.values.iter().map(shape).collect()
    };
    let first = shape(&records[0]);
    records.len() >= RECORDS_MIN
        && first.iter().any(|shape| shape.contains('0'))
        && records[1..].iter().all(|record| shape(record) == first)
}

/// Whether a text is a value wherever it stands: an address, or a line that begins with a time.
fn is_no_name(text: &str) -> bool {
    let text = text.trim_start_matches(['[', ' ']);
    let first = text.split(' ').next().unwrap_or_default();
    let begins_with_date = text.get(..10).is_some_and(|date| {
        text.len() > 10
            && crate::formats::text::parse::parse_date(date.as_bytes(), DateOrder::Iso).is_some()
    });
    // `12,50`
    let is_number = text.contains(',')
        && text.bytes().all(|byte| byte.is_ascii_digit() || matches!(byte, b',' | b'.'));
    begins_with_date
        || is_number
        || ["http://", "https://", "ftp://", "s3://"].iter().any(|start| text.starts_with(start))
        || first.parse::<std::net::IpAddr>().is_ok()
        || first.split_once('@').is_some_and(|(name, host)| !name.is_empty() && host.contains('.'))
}

/// Names for all columns, none twice, also not when case is ignored.
fn unique_names(
    names: Vec<String>,
    header: bool,
    file_name: &str,
    notes: &mut Vec<FileNote>,
) -> Vec<String> {
    let wanted = names.iter().enumerate().map(|(idx, name)| match name.is_empty() {
        true => format!("column{}", idx + 1),
        false => name.clone(),
    });
    let unique = units::unique_names(wanted);
    let renamed = names.iter().zip(&unique).enumerate();
    let renamed = renamed.filter(|(_, (name, candidate))| header && candidate != name);
    let (nameless, doubled): (Vec<_>, Vec<_>) = renamed.partition(|(_, (name, _))| name.is_empty());
    let mut note =
        |text: String| notes.push(FileNote::new(NoteKind::Renamed, format!("{file_name}: {text}")));
    match &nameless[..] {
        [] => {}
        [(idx, (_, candidate))] => {
            note(format!("column {} is without a name, read as `{candidate}`", idx + 1));
        }
        [(_, (_, first)), .., (_, (_, last))] => note(format!(
            "{} columns are without a name, read as `{first}` to `{last}`",
            nameless.len()
        )),
    }
    for (idx, (name, candidate)) in doubled {
        note(format!("column {} is a second `{name}`, read as `{candidate}`", idx + 1));
    }
    unique
}

fn show_byte(byte: Option<u8>) -> String {
    match byte {
        Some(b'\t') => "tab".to_string(),
        Some(byte) => format!("`{}`", char::from(byte)),
        None => "none".to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, expected: &str) {
        let options = CsvOptions::default();
        let encoding = encoding_of(text.as_bytes(), false, &options);
        let sniffed = sniff("f", text.as_bytes(), false, encoding, &options).expect("sniffs");
        let types: Vec<_> = sniffed
            .names
            .iter()
            .zip(&sniffed.evidence)
            .map(|(name, evidence)| format!("{name} {}", evidence.decide().data_type))
            .collect();
        let found = format!(
            "{} header={} skip={}: {}",
            show_byte(sniffed.dialect.delimiter),
            sniffed.dialect.header,
            sniffed.dialect.skip_lines,
            types.join(", ")
        );
        assert_eq!(found, expected, "{text:?}");
    }

    #[test]
    fn dialects() {
        check("a|b\n1|2\n", "`|` header=true skip=0: a Int64, b Int64");
        check("a;b\n1,5;2,5\n3,5;4\n", "`;` header=true skip=0: a Utf8View, b Utf8View");
        check("a\tb\n1\tx,y\n", "tab header=true skip=0: a Int64, b Utf8View");
        check("a,b,c\n1,2\n1,2,3\n1,2,3,4\n", "`,` header=true skip=0: a Int64, b Int64, c Int64");
        check("'a,1','b'\n'c,2','d'\n", "`,` header=true skip=0: a,1 Utf8View, b Utf8View");
        check(
            "n,word,m\n1,'n,a\n2,dog,b\n3,n',c\n",
            "`,` header=true skip=0: n Int64, word Utf8View, m Utf8View",
        );
        check("a;b\n1.000;2,50\n2.500;3\n", "`;` header=true skip=0: a Utf8View, b Utf8View");
        check("code\n12E4\n", "`,` header=true skip=0: code Utf8View");
        check("v\n9.5\n1e20\n", "`,` header=true skip=0: v Float64");
        check("word\nhello\nworld\n", "`,` header=true skip=0: word Utf8View");
        check("text\nHello, world\nfoo\nbar\n", "none header=true skip=0: text Utf8View");
        check("len,unit\n5,'\n6,'\n", "`,` header=true skip=0: len Int64, unit Utf8View");
        check(
            "Ulm\t12,50\nBonn\t13,70\nRom\t1,00\n",
            "tab header=false skip=0: column1 Utf8View, column2 Utf8View",
        );
    }

    #[test]
    fn what_is_given_is_never_second_guessed() {
        let text = "id;name\n1;'a;b'\n2;X\n";
        let options =
            CsvOptions { delimiter: Some(b';'), quote: Some(Some(b'\'')), ..CsvOptions::default() };
        let encoding = encoding_of(text.as_bytes(), false, &options);
        let sniffed = sniff("f", text.as_bytes(), false, encoding, &options).expect("sniffs");
        let dialect = (sniffed.dialect.delimiter, sniffed.dialect.quote);
        assert_eq!(dialect, (Some(b';'), Some(b'\'')));
    }

    #[test]
    fn old_macintosh_files() {
        let expected = "`,` header=true skip=0: a Int64, b Int64";
        for text in ["a,b\r1,5\r2,7\r", "a,b\r1,5\r2,7\r\n", "a,b\r1,5\r2,7\n"] {
            check(text, expected);
        }
        let returns = "x\r".repeat(40);
        check(&format!("a,b\n1,\"{returns}\"\n"), "`,` header=true skip=0: a Int64, b Utf8View");
    }

    #[test]
    fn preambles_and_comments() {
        check(
            "Report of today\n\nfrom here on\na,b,c\n1,2,3\n4,5,6\n7,8,9\n",
            "`,` header=true skip=3: a Int64, b Int64, c Int64",
        );
        check("# made by x\na,b\n1,2\n", "`,` header=true skip=1: a Int64, b Int64");
        check("# x\na,b\n1,2\n# y\n3,4\n", "`,` header=true skip=0: a Int64, b Int64");
        check("# x\na,b\n1,2\n#fff,4\n", "`,` header=true skip=1: a Utf8View, b Int64");
        check("#,b\n1,2\n", "`,` header=true skip=0: # Int64, b Int64");
        check(
            "#who,city\n\"Smith, John\",Ulm\n\"Doe, Jane\",Rom\n",
            "`,` header=true skip=0: #who Utf8View, city Utf8View",
        );
        check("## x\n#id,b\n1,2\n", "`,` header=true skip=1: #id Int64, b Int64");
        check("sep=\t\na\tb\n1\t2\n", "tab header=true skip=1: a Int64, b Int64");
        check("sep=;\r\na;b\r\n1;2\r\n", "`;` header=true skip=1: a Int64, b Int64");
        check("Sales, 2024\n\nid,v\n1,2\n3,4\n", "`,` header=true skip=1: id Int64, v Int64");
        check("id,v\n\na,2\nb,4\n", "`,` header=true skip=0: id Utf8View, v Int64");
        check(
            "\"Konto:\";\"DE12\"\n\n\"Tag\";\"Betrag\";\"Text\"\n\"01.02.2024\";\"5\";\"x\"\n\
             \"13.02.2024\";\"6\";\"y\"\n",
            "`;` header=true skip=1: Tag Date32, Betrag Int64, Text Utf8View",
        );
    }

    #[test]
    fn statements_of_banks_and_logs() {
        check(
            "\"Konto:\";\"DE12\";\n\n\"Von:\";\"01.01.2024\";\n\n\"Tag\";\"Wert\";\"Text\";\"Name\"\n\
             \"02.01.2024\";\"7\";\"A\";\"x\"\n\"13.01.2024\";\"8\";\"B\";\"y\"\n",
            "`;` header=true skip=3: Tag Date32, Wert Int64, Text Utf8View, Name Utf8View",
        );
        check(
            "\"Girokonto\";\"DE12\"\n\"Stand:\";\"1,5 EUR\"\n\"\"\n\"Tag\";\"Art\";\"Betrag\"\n\
             \"31.01.24\";\"X\";\"7\"\n\"30.01.24\";\"Y\";\"8\"\n",
            "`;` header=true skip=3: Tag Utf8View, Art Utf8View, Betrag Int64",
        );
        check(
            "2024-01-01 10:00:00,123 | INFO | start\n2024-01-01 10:00:01,456 | WARN | x, y\n",
            "`|` header=false skip=0: column1 Utf8View, column2 Utf8View, column3 Utf8View",
        );
        check("name\nAnn\n\nMiller, Carl\nSmith, Dora\n", "none header=true skip=0: name Utf8View");
        check(
            "2024-01-01 10:00:00,123 INFO start\n2024-01-01 10:00:01,456 WARN x, y\n",
            "none header=false skip=0: column1 Utf8View",
        );
    }

    #[test]
    fn blanks_behind_delimiters_and_title_rows() {
        check("a, b\n1, \"x, y\"\n2, \"z\"\n", "`,` header=true skip=0: a Int64, b Utf8View");
        check("Sales,,\n,,\na,b,c\n1,2,3\n", "`,` header=true skip=2: a Int64, b Int64, c Int64");
        check("a,,\n1,2,\n", "`,` header=true skip=0: a Int64, column2 Int64, column3 Utf8View");
    }

    #[test]
    fn headers() {
        check("1,2\n3,4\n", "`,` header=false skip=0: column1 Int64, column2 Int64");
        check("a,b\n", "`,` header=true skip=0: a Utf8View, b Utf8View");
        check(
            "1,ulm,5\n2,bonn,n/k\n3,rom,7\n",
            "`,` header=false skip=0: column1 Int64, column2 Utf8View, column3 Utf8View",
        );
        check("a,a,\n1,2,3\n", "`,` header=true skip=0: a Int64, a_1 Int64, column3 Int64");
        check(
            "land,1990,1991\nx,1.5,2\n",
            "`,` header=true skip=0: land Utf8View, 1990 Float64, 1991 Int64",
        );
        check(
            "from,to\nBerlin,Rome\nRome,to\n",
            "`,` header=true skip=0: from Utf8View, to Utf8View",
        );
        check(
            "red,apple\nblue,apple\nred,pear\n",
            "`,` header=false skip=0: column1 Utf8View, column2 Utf8View",
        );
        check(
            "land,2024-01-01,2024-02-01\nx,0,3\n",
            "`,` header=true skip=0: land Utf8View, 2024-01-01 Int64, 2024-02-01 Int64",
        );
        check(
            "2024-01-01,2024-02-01\n5,6\n",
            "`,` header=true skip=0: 2024-01-01 Int64, 2024-02-01 Int64",
        );
        let words: String = (0..200).map(|word| format!("w{word}\n")).collect();
        check(&format!("word\n{words}word\n"), "`,` header=true skip=0: word Utf8View");
        check("2023,2024\n5,6\n", "`,` header=true skip=0: 2023 Int64, 2024 Int64");
        check(
            "2024-01-01 10:00:00 INFO start\n2024-01-01 10:00:01 WARN stop\n",
            "`,` header=false skip=0: column1 Utf8View",
        );
        check(
            "10.0.0.1,x\n10.0.0.2,y\n",
            "`,` header=false skip=0: column1 Utf8View, column2 Utf8View",
        );
        check(
            "x,2020-01-01\ny,2020-01-02\n",
            "`,` header=false skip=0: column1 Utf8View, column2 Date32",
        );
    }
}
