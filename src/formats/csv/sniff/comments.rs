//! Comment detection: lines that start with `#` in a file whose first line does.
//!
//! A line that is split like the records is not a comment: it may name the columns (`#id,name`) or
//! hold data (`#AA0000,brick`).

use super::dialect::DELIMITERS;
use super::header::begins_with_names;
use super::sample::read_records;
use crate::csv::dialect::Dialect;
use crate::csv::shape::trim_line_ending;

/// The number of records that show whether a header follows the comments.
const RECORDS_MAX: usize = 10;

/// Returns the comment character if comments also follow the header, and else the number of
/// comments before it.
pub(super) fn sniff_comment(body: &[u8], newline: u8) -> (Option<u8>, usize) {
    if !body.starts_with(b"#") {
        return (None, 0);
    }
    let lines = || body.split(|byte| *byte == newline);
    let leading: Vec<&[u8]> = lines().take_while(|line| line.starts_with(b"#")).collect();
    let mut below = lines().skip(leading.len()).map(trim_line_ending).peekable();
    let is_apart = below.peek().is_some_and(|line| line.is_empty());
    let Some(record) = below.find(|line| !line.is_empty() && !line.starts_with(b"#")) else {
        return (None, 0);
    };
    let delimiters = DELIMITERS.into_iter().filter(|it| count_delimiters(record, *it) > 0);
    let delimiters: Vec<u8> = delimiters.collect();
    // In a single column of equally long values, such as a grid, `##.#` is a value too.
    let is_like_record =
        |line: &&[u8]| trim_line_ending(line).len() == record.len() && !line.contains(&b' ');
    if delimiters.is_empty()
        && record.len() > 1
        && leading.iter().all(is_like_record)
        && below.next().is_none_or(|line| is_like_record(&line))
    {
        return (None, 0);
    }
    let is_spaced =
        |line: &[u8]| matches!(trim_line_ending(line), [_] | [_, b' ' | b'\t' | b'#', ..]);
    let is_row = |line: &[u8]| match &delimiters[..] {
        [] => !is_spaced(line) && !record.contains(&b' '),
        _ => {
            delimiters.iter().any(|it| count_delimiters(line, *it) == count_delimiters(record, *it))
        }
    };
    let precedes_header = || {
        let dialect =
            Dialect { delimiter: delimiters.first().copied(), newline, ..Dialect::default() };
        let start: usize = leading.iter().map(|line| line.len() + 1).sum();
        begins_with_names(&read_records(&dialect, &body[start..], true, RECORDS_MAX))
    };
    // The last line may be a header such as `# a,b`.
    let is_comment = |(idx, line): (usize, &&[u8])| match idx + 1 == leading.len() {
        _ if !is_row(line) => true,
        true => is_apart || line.get(1).is_some_and(u8::is_ascii_digit) && precedes_header(),
        false => is_spaced(line) || precedes_header(),
    };
    let count = leading.iter().enumerate().rposition(is_comment).map_or(0, |idx| idx + 1);
    let mut later = lines().skip(leading.len()).filter(|line| line.starts_with(b"#")).peekable();
    let has_more = count == leading.len() && later.peek().is_some() && !later.any(is_row);
    if has_more { (Some(b'#'), 0) } else { (None, count) }
}

/// Counts a delimiter outside quotes.
pub(in crate::csv) fn count_delimiters(line: &[u8], delimiter: u8) -> usize {
    let outside = line.split(|byte| *byte == b'"').step_by(2);
    outside.map(|part| memchr::memchr_iter(delimiter, part).count()).sum()
}
