//! A second delimiter that splits a sample as evenly as the one with the best score.
//!
//! The widths, the types and the punctuation usually decide between them. Otherwise the whole file
//! is in doubt.

use swath_common::error::Suits;
use swath_common::notes::{Doubt, Doubted, FileNote, NoteKind, NoteTag};
use swath_common::units::quote_literal;

use super::dialect::show_byte;
use super::sample::{Record, read_records};
use crate::csv::dialect::Dialect;
use crate::csv::shape::is_typed_value;

/// How many records the two dialects are compared on.
const RECORDS_MAX: usize = 200;

/// Whether the rival splits every record after the preamble, into a comparable number of fields,
/// and finds as many numbers and dates.
pub(super) fn fits_as_well(
    [chosen, rival]: [&Dialect; 2],
    body: &[u8],
    truncated: bool,
    preamble: usize,
) -> bool {
    let own = read_records(chosen, body, truncated, RECORDS_MAX);
    let others = read_records(rival, body, truncated, RECORDS_MAX);
    let (Some(own @ [first, ..]), Some(others @ [other_first, ..])) =
        (own.get(preamble..), others.get(preamble..))
    else {
        return false;
    };
    let count_typed = |rows: &[Record<'_>]| {
        rows.iter().flat_map(|row| row.filled()).filter(|(_, cell)| is_typed_value(cell)).count()
    };
    let width = other_first.values.len();
    width > 1
        && width * 2 >= first.values.len()
        && others.len() == own.len()
        && others.iter().all(|row| row.values.len() == width)
        && count_typed(others) >= count_typed(own)
}

/// Whether each comma comes before a space or between digits, as in `Price, EUR` and `1,50`.
pub(super) fn has_punctuating_commas_only(body: &[u8]) -> bool {
    memchr::memchr_iter(b',', body).all(|at| match body.get(at + 1) {
        Some(b' ') => true,
        Some(b'0'..=b'9') => body[..at].last().is_some_and(u8::is_ascii_digit),
        _ => false,
    })
}

/// The doubt between two delimiters.
pub(super) fn report_rival(chosen: &Dialect, rival: &Dialect, file_name: &str) -> FileNote {
    let mut doubt = Doubt::new(Doubted::Contents);
    for dialect in [chosen, rival] {
        let purpose = format!("to split at {}", show_byte(dialect.delimiter));
        let option = quote_literal(&dialect.delimiter_option().unwrap_or_default());
        doubt = doubt.with_options(purpose, &[("delim", &option)], Suits::OneFile);
    }
    let message = format!(
        "{file_name}: the delimiters {} and {} fit equally well",
        show_byte(chosen.delimiter),
        show_byte(rival.delimiter)
    );
    FileNote {
        tag: Some(NoteTag::OtherDelimiter(rival.delimiter)),
        ..FileNote::doubting(NoteKind::Dialect, doubt, message)
    }
}
