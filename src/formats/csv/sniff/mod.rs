//! CSV sniffer: detects the encoding, dialect, header and column types of a file from a sample.
//!
//! ```text
//! start of the file -> encoding -> directives -> dialect (newline, delimiter, quote)
//!                   -> header -> shape (units, totals, footer) -> type evidence for each column
//!                   -> notes about suspicious values
//! ```
//!
//! In a dataset, most files are only verified against a [`template`], and those with weak evidence
//! follow the [`consensus`] of their siblings.
//!
//! Invariant: an option that the user specified is never overridden.

pub(super) mod comments;
pub mod consensus;
pub mod declared;
mod delimiter;
mod dialect;
pub(super) mod directives;
pub mod findings;
pub(super) mod grid;
mod header;
mod header_notes;
mod header_rows;
mod header_search;
mod lines;
mod normalize;
mod notes;
mod rival;
mod row_names;
pub(super) mod sample;
mod skipped_total;
pub mod template;
pub(super) mod votes;

use std::borrow::Borrow;

use datafusion::arrow::datatypes::DataType;
use swath_common::error::{Error, ErrorCode, Place, Result, Suits};
use swath_common::notes::{Doubt, Doubted, FileNote, NoteKind, NoteTag, RowsNote};
use swath_common::units::format_counted;

use self::declared::is_declared_row;
use self::dialect::sniff_dialect;
use self::directives::read_directives;
use self::findings::{Clues, Findings, Heading, OpenHeader, hash_line};
pub use self::header::may_be_value;
use self::header::{begins_with_names, has_header, has_only_quoted_names, has_quoted_name};
use self::header_notes::{remark_on_first, report_doubt, report_unconfirmed_header, unique_names};
use self::header_rows::{may_have_two_rows, merge_header_rows};
use self::header_search::{TableStart, find_table_start, find_wider_rows};
pub(super) use self::notes::report_encoding;
use self::notes::{report_prose, report_repeated_header, report_values, share_number_hints};
use self::sample::{Record, gather_evidence, read_records, skip_lines, values_of, walk_records};
pub(crate) use self::sample::{sniff_inner_sample, sniff_records};
use self::skipped_total::observe_skipped_total;
use self::votes::has_typed_value;
use super::dialect::{CsvOptions, Dialect, Padding, Ragged};
use super::reader::{quote_hint, too_wide};
use super::shape::body::{Body, Sample};
use super::shape::other_tables::{Stack, report_skipped_table};
use super::shape::totals::Totals;
use super::shape::{Excerpt, Shape};
use super::tokenizer::Malformed;
use crate::text::encoding::{self, Detected};
use crate::text::type_inference::Evidence;

/// What was detected from the sample of one file.
#[derive(Debug, Clone)]
pub struct Sniffed {
    /// The delimiter, quoting and encoding.
    pub dialect: Dialect,
    /// The columns' names in file order.
    pub names: Vec<String>,
    /// The type evidence of each column.
    pub evidence: Vec<Evidence>,
    /// The number of records in the sample, including the header.
    pub record_count: usize,
    /// The number of data rows among them.
    pub row_count: usize,
    /// Where the first data record begins, in decoded bytes (a byte order mark counts).
    pub data_start: u64,
    /// Whether the names come from a `#Fields:` line or from two header rows.
    pub has_derived_names: bool,
    /// The lines from `data_start` on that are not rows.
    pub(crate) shape: Shape,
    /// Whether the sample has totals, so that all rows must be compared with them.
    pub(crate) needs_totals: bool,
    /// Notes about what was inferred.
    pub notes: Vec<FileNote>,
    pub(crate) findings: Findings,
}

/// Finds the encoding of the head of a file.
pub fn detect_encoding(head: &[u8], truncated: bool, options: &CsvOptions) -> Detected {
    let detected = encoding::detect(head, truncated);
    match options.encoding {
        Some(encoding) => Detected { encoding, guessed: false, ..detected },
        None => detected,
    }
}

/// Sniffs decoded text. `truncated` is true if the file continues after it.
///
/// # Errors
/// When the options contradict the file, for example if `names` has too many entries.
pub fn sniff(
    file_name: &str,
    text: &[u8],
    truncated: bool,
    encoding: Detected,
    options: &CsvOptions,
) -> Result<Sniffed> {
    sniff_with(file_name, text, truncated, encoding, options, None)
}

/// Like [`sniff`], with the totals of the whole file if they are known.
pub(super) fn sniff_with(
    file_name: &str,
    text: &[u8],
    truncated: bool,
    encoding: Detected,
    options: &CsvOptions,
    totals: Option<&Totals>,
) -> Result<Sniffed> {
    let mut notes = Vec::from_iter(report_encoding(encoding, file_name));
    let body =
        &text[if encoding.encoding == encoding_rs::UTF_8 { encoding.mark_len_bytes } else { 0 }..];
    let mark_len_bytes = text.len() - body.len();
    let directives = read_directives(body, truncated, options);
    let has_specified_names = options.names.is_some();
    let options = &directives.options;
    let (mut dialect, short_count) =
        sniff_dialect(body, truncated, &directives, &mut notes, file_name);
    dialect.encoding = encoding.encoding;
    let short_count = short_count.filter(|_| options.skip_lines.is_none());
    let (mut header, start) =
        read_table(&mut dialect, body, truncated, short_count, options, file_name);
    let skipped = skip_lines(body, dialect.skip_lines, dialect.newline);
    let excerpt = Excerpt {
        file_name,
        text: &body[skipped..],
        newline: dialect.newline,
        offset: (mark_len_bytes + skipped) as u64,
        first_line: Some(dialect.skip_lines as u64 + 1),
    };
    if start.title_lines > 0 {
        let lines = format_counted(start.title_lines as u64, "line");
        let message = format!("skipped {lines} before the header");
        notes.push(excerpt.rows_note(RowsNote::SkippedTitle, &message));
        notes.extend(start.other_table.clone());
    }
    let record_count = header.len();
    if header.is_empty() {
        check_first_record(file_name, &dialect, body, skipped, truncated)?;
    }
    if options.header != Some(false) && row_names::has_row_names(&dialect, &header, excerpt.text) {
        header[0].values.insert(0, "".into());
    }
    let wider_rows = find_wider_rows(&header).filter(|_| options.header != Some(false));
    let wider_row = wider_rows.map(|idx| &header[idx]);
    let wider_rows = wider_row.and_then(|row| excerpt.line_number(row.start));
    let doubted_header = start.later_header.filter(|_| start.is_in_doubt);
    // These options would hide the error that names the line.
    let hides_errors = options.lenient || options.ragged == Ragged::Reject;
    if let Some((row, line)) = wider_row.zip(wider_rows)
        && hides_errors
        && doubted_header.is_none()
        && options.skip_lines.is_none()
        && row.filled().count() > header[0].values.len()
        && (!has_typed_value(row) || header[0].filled().count() == 1)
    {
        let doubt = doubt_header_line(line - 1, dialect.skip_lines);
        notes.push(excerpt.doubt(row.start, "most rows are wider than the first", doubt));
    }
    let merged_names = read_header(&header, &mut dialect, options, &excerpt, &mut notes);
    let is_header_like_rows = has_only_quoted_names(&header) && !has_header(&header);
    let has_quoted_values = is_header_like_rows && has_quoted_name(&header);
    let width = count_columns(&header, dialect.header);
    // With a header, `columns` may give the type of a partition key or of another file's column.
    if width > 1 && !dialect.header && lines::expects_one_column(options) {
        let options = CsvOptions { reads_lines: true, header: Some(false), ..options.clone() };
        return sniff_with(file_name, text, truncated, encoding, &options, totals);
    }
    let mut clues = Clues::from_quotes(&dialect, excerpt.text, truncated);
    clues.open_header = OpenHeader::find(&header, &dialect, body, options);
    let header_len = usize::from(dialect.header) + usize::from(merged_names.is_some());
    let records = header.split_off(header_len.min(record_count));
    let first = header.last();
    let has_derived_names = directives.fields_line.is_some()
        || merged_names.as_ref().zip(first).is_some_and(|(names, row)| *names != row.values);
    let mut header_names = merged_names.or_else(|| {
        first.map(|record| record.values.iter().map(|value| value.trim().to_string()).collect())
    });
    for name in header_names.iter_mut().flatten().filter(|_| options.normalizes_names) {
        *name = normalize::normalize_name(name);
    }
    let raw_names = choose_names(header_names, width, options, file_name)?;
    let names = unique_names(
        raw_names,
        (dialect.header, options.has_duckdb_names),
        &records,
        file_name,
        &mut notes,
    );
    let has_comments = options.comment.is_none()
        && (dialect.comment.is_some() || dialect.skip_lines > 0 && body.starts_with(b"#"));
    clues.header_hash = first.map(|record| hash_line(&excerpt.text[record.start..record.end]));
    let is_usual = !has_derived_names
        && header_len <= 1
        && start.other_table.is_none()
        && start.later_header.is_none()
        && records.first().is_some_and(|row| row.values.len() == names.len());
    let lines = first.map_or(skipped..skipped, |it| skipped + it.start..skipped + it.end);
    let heading = Heading::new(body, lines, &dialect, &notes, file_name).filter(|_| is_usual);
    let heading = heading.map(|it| Box::new(Heading { has_comments, is_header_like_rows, ..it }));
    let sample = Sample {
        excerpt: &excerpt,
        truncated,
        dialect: &dialect,
        header: &header,
        names: &names,
        is_header_like_rows,
        has_comments,
        later_header: doubted_header,
        totals,
    };
    let later_header = start.later_header.and_then(|at| excerpt.line_number(at));
    let Body { rows, start, mut shape, needs_totals } =
        sample.find_body(records, options, &mut notes);
    shape.later_header = later_header.map(|line| line as usize - 1);
    shape.wider_rows = wider_rows.map(|line| line as usize - 1);
    let data = &rows[..];
    let stack = Stack {
        excerpt: &excerpt,
        dialect: &dialect,
        truncated,
        header: first,
        rows: data,
        later_header: doubted_header,
    };
    if let Some(note) = stack.report(options) {
        // The options for each table are a better hint than the header of one.
        if doubted_header.is_some() {
            notes.retain(|other| other.tag != Some(NoteTag::OtherRange));
        }
        notes.push(note);
    }
    let mut evidence = gather_evidence(data, names.len(), options);
    if let Some((line_number, list)) = &directives.fields_line {
        shape.field_list = Some(list.clone());
        if !has_specified_names {
            let message = format!(
                "{file_name}: took the column names from line {line_number}; to ignore it: header \
                 => false"
            );
            notes.push(FileNote::tagged(NoteKind::Dialect, NoteTag::Routine, message));
        }
    }
    if let (None, None, Some(first)) = (options.header, &options.names, first)
        && (!truncated || !data.is_empty())
    {
        let line_number = excerpt.line_number(first.start).unwrap_or(1);
        // A file without a header may have quotes in its first row alone.
        let report_quotes = || remark_on_first(first, true, &excerpt);
        let unconfirmed = report_unconfirmed_header(first, data, &evidence, line_number, file_name);
        notes.extend(
            unconfirmed.or_else(|| (is_header_like_rows && !has_quoted_values).then(report_quotes)),
        );
    }
    let declared: Vec<String> = options.declared_columns.iter().map(|it| it.name.clone()).collect();
    let given = options.names.as_ref().or(Some(&declared).filter(|names| !names.is_empty()));
    if let (Some(given), Some(header)) = (given, first)
        && dialect.header
        && options.header.is_none()
        && shares_no_name(&header.values, given)
        && evidence.iter().all(|column| column.decide().data_type == DataType::Utf8View)
    {
        let note = excerpt.note(&format!("treated `{}` as the header", header.values.join(", ")));
        notes.push(note.with_options("to read it as data", "header => false"));
    }
    if !truncated {
        observe_skipped_total(&mut evidence, data, &dialect, excerpt.text);
    }
    share_number_hints(&mut evidence, dialect.delimiter, &mut notes);
    if options.delimiter.is_none() && dialect.delimiter == Some(b',') && width == 2 {
        const LINES_MAX: usize = 100;
        let as_written = Dialect { padding: Padding::None, ..dialect.clone() };
        let records = read_records(&as_written, excerpt.text, truncated, LINES_MAX);
        report_prose(&records, &evidence, file_name, &mut notes);
    }
    for (idx, (name, column)) in names.iter().zip(&evidence).enumerate() {
        notes.extend(report_values(|| values_of(data, idx), name, column, options, file_name));
    }
    if dialect.header
        && let Some(header) = first
        && header.values.len() > 1
        // Above numbers, another note already reports the repeated name.
        && evidence.iter().all(|column| column.words_among_others().is_empty())
    {
        report_repeated_header(header, data, file_name, &mut notes);
    }
    // A file whose lines or delimiter are in doubt is no template for its siblings.
    let is_open = |note: &FileNote| {
        note.doubt.is_some()
            && matches!(note.tag, Some(NoteTag::OtherRange | NoteTag::OtherDelimiter(_)))
    };
    let heading = heading.filter(|_| !notes.iter().any(is_open));
    Ok(Sniffed {
        dialect,
        names,
        evidence,
        record_count,
        row_count: data.len(),
        data_start: excerpt.offset + start as u64,
        has_derived_names,
        shape,
        needs_totals,
        notes,
        findings: Findings { clues, row_count: data.len(), heading },
    })
}

/// What precedes the rows of a sample.
#[derive(Default)]
struct Preamble {
    /// The number of lines that the header search has skipped.
    title_lines: usize,
    /// The doubt if they hold a table of their own.
    other_table: Option<FileNote>,
    /// The offset, from the first record on, of a later line that may be the real header.
    later_header: Option<usize>,
    /// See [`TableStart::is_in_doubt`].
    is_in_doubt: bool,
}

/// Reads the records from the start of the table on, and makes the dialect skip the lines before
/// it. There is no search without `short_count`.
fn read_table<'a>(
    dialect: &mut Dialect,
    body: &'a [u8],
    truncated: bool,
    short_count: Option<usize>,
    options: &CsvOptions,
    file_name: &str,
) -> (Vec<Record<'a>>, Preamble) {
    let text = &body[skip_lines(body, dialect.skip_lines, dialect.newline)..];
    let records = read_records(dialect, text, truncated, usize::MAX);
    let Some(short_count) = short_count else { return (records, Preamble::default()) };
    let TableStart { preamble_len, later_header, is_in_doubt } =
        find_table_start(&records, short_count, options);
    let end = records[..preamble_len].last().map_or(0, |record| record.end);
    let title_lines = memchr::memchr_iter(dialect.newline, &text[..end]).count();
    let first_line = Some(dialect.skip_lines as u64 + 1);
    let excerpt = Excerpt { file_name, text, newline: dialect.newline, offset: 0, first_line };
    // The outline of a sheet quotes all strings, and other tables in it have their own note.
    let other_table = report_skipped_table(&records[..preamble_len], &excerpt, end, truncated)
        .filter(|_| !options.quotes_all_strings);
    let later_header = later_header.map(|it| records[it].start - end);
    let preamble = Preamble { title_lines, other_table, later_header, is_in_doubt };
    dialect.skip_lines += title_lines;
    let records =
        if end == 0 { records } else { read_records(dialect, &text[end..], truncated, usize::MAX) };
    (records, preamble)
}

/// The doubt whether the table starts after `later_count` lines, or after `current_count`.
fn doubt_header_line(later_count: u64, current_count: usize) -> Doubt {
    let purpose = format!("if the table starts in line {}", later_count + 1);
    let current = current_count.to_string();
    Doubt::new(Doubted::Contents)
        .with_options(purpose, &[("skip", &later_count.to_string())], Suits::OneFile)
        .with_options("to keep the current header", &[("skip", &current)], Suits::OneFile)
}

/// The width of the header. Without one, a short first row does not decide it.
fn count_columns(records: &[Record<'_>], has_header: bool) -> usize {
    const RECORDS_MAX: usize = 100;
    let width = records.first().map_or(0, |record| record.values.len());
    if has_header {
        return width;
    }
    let used_width = |row: &Record<'_>| row.filled().last().map_or(0, |(idx, _)| idx + 1);
    let mut widths: Vec<usize> = records.iter().take(RECORDS_MAX).map(used_width).collect();
    widths.sort_unstable();
    widths.get(widths.len() / 2).map_or(width, |median| width.max(*median))
}

/// Decides whether the records start with a header, and returns the names if it has two rows.
fn read_header(
    records: &[Record<'_>],
    dialect: &mut Dialect,
    options: &CsvOptions,
    excerpt: &Excerpt<'_>,
    notes: &mut Vec<FileNote>,
) -> Option<Vec<String>> {
    if options.header.is_none()
        && records.first().is_some_and(|first| is_declared_row(first, &options.declared_columns))
    {
        dialect.header = false;
        return None;
    }
    let is_open = options.skip_lines.is_none() && options.header != Some(false);
    if is_open && let Some(names) = merge_header_rows(records) {
        let line = excerpt.describe_line(records[0].start);
        let note = excerpt.note(&format!("treated {line} as group labels above the header"));
        notes.push(
            note.with_options("to use it as the header", format!("skip => {}", dialect.skip_lines)),
        );
        let labels = &excerpt.text[..records[1].start];
        dialect.skip_lines += memchr::memchr_iter(dialect.newline, labels).count();
        dialect.header = true;
        return Some(names);
    }
    // Strings over strings are a row if `columns` names them differently.
    let is_renamed = |names: &Vec<String>| {
        let is_other = |first: &Record<'_>| {
            first.values.len() == names.len() && shares_no_name(&first.values, names)
        };
        records.first().is_some_and(is_other) && !begins_with_names(records)
    };
    let is_quoted = has_quoted_name(records);
    dialect.header = options.header.unwrap_or_else(|| {
        is_quoted
            || (has_header(records) || has_only_quoted_names(records))
                && !options.names_without_header.as_ref().is_some_and(is_renamed)
    });
    if options.header.is_none() && !is_quoted {
        notes.extend(report_doubt(records, dialect.header, excerpt));
    }
    if is_open && dialect.header && may_have_two_rows(records) {
        let start = records[1].start;
        let message = format!("{} may be a second header row", excerpt.describe_line(start));
        let count = excerpt.line_number(start).unwrap_or(1) - 1;
        notes.push(excerpt.doubt(start, &message, doubt_header_line(count, dialect.skip_lines)));
    }
    None
}

fn shares_no_name(header_names: &[impl Borrow<str>], names: &[String]) -> bool {
    !header_names
        .iter()
        .any(|found| names.iter().any(|name| found.borrow().trim().eq_ignore_ascii_case(name)))
}

/// Chooses between the names in the header, if there is one, and those that the user specified.
fn choose_names(
    header_names: Option<Vec<String>>,
    width: usize,
    options: &CsvOptions,
    file_name: &str,
) -> Result<Vec<String>> {
    // The names of `columns` replace a header only if they are as many and all different from it.
    let replaces_header = |names: &&Vec<String>| {
        header_names
            .as_ref()
            .is_none_or(|header_names| names.len() == width && shares_no_name(header_names, names))
    };
    match options.names.as_ref().or(options.names_without_header.as_ref().filter(replaces_header)) {
        Some(names) if width == 0 || names.len() == width || options.takes_any_width() => {
            Ok(names.clone())
        }
        Some(names) if options.names.is_some() && names.len() < width => {
            let others = header_names.unwrap_or_else(|| vec![String::new(); width]).into_iter();
            Ok(names.iter().cloned().chain(others.skip(names.len())).collect())
        }
        Some(names) => Err(Error::sql(format!(
            "the number of column names ({}) does not match the number of columns in the file \
             ({width})",
            names.len()
        ))
        .with_code(ErrorCode::InvalidParameterValue)
        .at(Place::file(file_name))
        .hint("to rename only some columns, use AS or SELECT * RENAME (a AS b)")),
        None => Ok(header_names.unwrap_or_else(|| vec![String::new(); width])),
    }
}

/// Fails if the first record is malformed, because then nothing can be inferred.
fn check_first_record(
    file_name: &str,
    dialect: &Dialect,
    body: &[u8],
    start: usize,
    truncated: bool,
) -> Result<()> {
    let Some(malformed) = walk_records(dialect, &body[start..], truncated, 1, |_, _, _| {}) else {
        return Ok(());
    };
    let line = memchr::memchr_iter(dialect.newline, &body[..start]).count() as u64 + 1;
    let error = match malformed {
        Malformed::TooWide => too_wide(file_name),
        _ => Error::data("cannot read the first record: unmatched quote")
            .with_code(ErrorCode::BadFileFormat)
            .read_hint(quote_hint(file_name)),
    };
    Err(error.at(Place::File { path: file_name.to_string(), line: Some(line), column: Some(1) }))
}

#[cfg(test)]
mod tests {
    use super::dialect::show_byte;
    use super::*;

    fn check(text: &str, expected: &str) {
        let options = CsvOptions::default();
        let encoding = detect_encoding(text.as_bytes(), false, &options);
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
        check("a;b\n1,5;2,5\n3,5;4\n", "`;` header=true skip=0: a Float64, b Float64");
        check("a\tb\n1\tx,y\n", "tab header=true skip=0: a Int64, b Utf8View");
        check("a,b,c\n1,2\n1,2,3\n1,2,3,4\n", "`,` header=true skip=0: a Int64, b Int64, c Int64");
        check("'a,1','b'\n'c,2','d'\n", "`,` header=true skip=0: a,1 Utf8View, b Utf8View");
        check(
            "n,word,m\n1,'n,a\n2,dog,b\n3,n',c\n",
            "`,` header=true skip=0: n Int64, word Utf8View, m Utf8View",
        );
        check("a;b\n1.000;2,50\n2.500;3\n", "`;` header=true skip=0: a Int64, b Float64");
        check("code\n12E4\n", "`,` header=true skip=0: code Utf8View");
        check("v\n9.5\n1e20\n", "`,` header=true skip=0: v Float64");
        check("word\nhello\nworld\n", "`,` header=true skip=0: word Utf8View");
        check("text\nHello, world\nfoo\nbar\n", "none header=true skip=0: text Utf8View");
        check("len,unit\n5,'\n6,'\n", "`,` header=true skip=0: len Int64, unit Utf8View");
        check(
            "Ulm\t12,50\nBonn\t13,70\nRom\t1,00\n",
            "tab header=false skip=0: column1 Utf8View, column2 Float64",
        );
    }

    #[test]
    fn specified_options_are_never_overridden() {
        let text = "id;name\n1;'a;b'\n2;X\n";
        let options =
            CsvOptions { delimiter: Some(b';'), quote: Some(Some(b'\'')), ..CsvOptions::default() };
        let encoding = detect_encoding(text.as_bytes(), false, &options);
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
    fn spaces_after_delimiters_and_title_rows() {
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
        check(
            "2018,2019,2021,2022,2023\n5,6,7,8,9\n",
            "`,` header=true skip=0: 2018 Int64, 2019 Int64, 2021 Int64, 2022 Int64, 2023 Int64",
        );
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
