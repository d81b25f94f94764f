//! What the inspection of a file has found besides its layout: how strong its evidence is, and the
//! lines by which its siblings are recognized.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use swath_common::notes::{FileNote, NoteKind, NoteTag};

use super::dialect::score;
use super::header::{is_proven, may_be_value};
use super::header_search::PREAMBLE_RECORDS_MAX;
use super::sample::Record;
use crate::csv::dialect::{CsvOptions, Dialect};
use crate::csv::shape::trim_line_ending;
use crate::csv::table_words::is_missing;

/// Fewer distinct bytes that are not ASCII fit many encodings.
const TELLING_BYTES_MIN: u32 = 8;

/// What only the comparison of files needs. Reading a file does not depend on it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Findings {
    pub clues: Clues,
    /// The number of rows in the first sample.
    pub row_count: usize,
    /// Set by a full search, if other files can be verified against this one.
    pub(super) heading: Option<Box<Heading>>,
}

/// The evidence that siblings may outweigh. Most files of one writer have the same.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Clues {
    /// Set unless the types of the columns prove whether the first record is a header.
    pub(super) open_header: Option<OpenHeader>,
    /// The hash of the header line.
    pub(super) header_hash: Option<u64>,
    /// The sample has a backslash, or the file continues after it.
    pub(super) may_have_escapes: bool,
    /// A quote is doubled, or follows a backslash that is no escape.
    pub(super) rules_out_escapes: bool,
    /// If a field starts with `'`: whether the records are even with either quote character.
    pub(super) fits_both_quotes: Option<bool>,
    pub(super) guess: Option<EncodingGuess>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct OpenHeader {
    /// The columns in which the first record has a word.
    pub(super) words: Vec<bool>,
    /// The hashes of the first lines, one of which may be the header of a sibling.
    pub(super) line_hashes: Vec<u64>,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct EncodingGuess {
    pub(super) is_weak: bool,
    /// Whether whole words are not ASCII, as in scripts other than Latin.
    pub(super) has_runs: bool,
}

/// The start of a file up to its header.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Heading {
    /// For each line above the table, see [`outline`].
    pub(super) titles: Vec<(usize, bool)>,
    /// The header without its line ending; empty if there is none.
    pub(super) line: Vec<u8>,
    /// The notes on these lines, without the name of the file.
    pub(super) notes: Vec<FileNote>,
    pub(super) has_comments: bool,
    pub(super) is_header_like_rows: bool,
    /// The bytes from which the encoding was guessed: see [`high_bytes`].
    pub(super) high_bytes: u128,
}

impl Findings {
    /// Records the evidence for an encoding that was guessed from these bytes.
    pub(in crate::csv) fn add_guess(&mut self, raw: &[u8]) {
        let bytes = high_bytes(raw);
        self.clues.guess = Some(EncodingGuess {
            is_weak: bytes.count_ones() < TELLING_BYTES_MIN,
            has_runs: has_runs(raw),
        });
        if let Some(heading) = &mut self.heading {
            heading.high_bytes = bytes;
        }
    }
}

impl OpenHeader {
    /// `None` if nothing could change how the first of the records of `text` is read.
    pub(super) fn find(
        records: &[Record<'_>],
        dialect: &Dialect,
        text: &[u8],
        options: &CsvOptions,
    ) -> Option<Self> {
        let first = records.first()?;
        let is_word = |cell: &str| !may_be_value(cell) && !is_missing(cell);
        let words: Vec<bool> =
            (0..first.values.len()).map(|idx| is_word(first.cell(idx))).collect();
        // A title, and names that are like their rows, may have been taken for data.
        let is_settled =
            is_proven(records, dialect.header) && (dialect.header || words.contains(&false));
        let lines = text.split(|byte| *byte == dialect.newline).take(PREAMBLE_RECORDS_MAX);
        (!is_settled && options.header != Some(false))
            .then(|| OpenHeader { words, line_hashes: lines.map(hash_line).collect() })
    }
}

impl Heading {
    /// The heading of a text whose header is `line`. `None` if a note so far depends on the rows.
    pub(super) fn new(
        text: &[u8],
        line: Range<usize>,
        dialect: &Dialect,
        notes: &[FileNote],
        file_name: &str,
    ) -> Option<Self> {
        let mut shared = Vec::new();
        for note in notes {
            match (note.kind, &note.tag) {
                (NoteKind::Encoding, _) => {}
                (NoteKind::Renamed, _)
                | (_, Some(NoteTag::Rows(_) | NoteTag::OtherDelimiter(_))) => {
                    shared.push(note.clone());
                }
                (_, Some(NoteTag::Routine)) if dialect.header => shared.push(note.clone()),
                _ => return None,
            }
        }
        shared.iter_mut().for_each(|note| note.detach(file_name));
        let titles = text[..line.start].split_inclusive(|byte| *byte == dialect.newline);
        Some(Heading {
            titles: titles.map(|title| outline(title, dialect)).collect(),
            line: trim_line_ending(&text[line]).to_vec(),
            notes: shared,
            ..Heading::default()
        })
    }
}

impl Clues {
    /// The clues about quotes and escapes in the records of a sample.
    pub(super) fn from_quotes(dialect: &Dialect, text: &[u8], truncated: bool) -> Self {
        let starts_field = |at: usize| {
            at == 0 || text[at - 1] == dialect.newline || Some(text[at - 1]) == dialect.delimiter
        };
        let is_even = |quote: &u8| {
            let dialect = Dialect { quote: Some(*quote), ..dialect.clone() };
            score(&dialect, text, truncated, false).is_some_and(|found| found.even >= 1.0)
        };
        let has_apostrophes = memchr::memchr_iter(b'\'', text).any(starts_field);
        Clues {
            may_have_escapes: truncated || memchr::memchr(b'\\', text).is_some(),
            rules_out_escapes: dialect.escape.is_none()
                && memchr::memchr(b'"', text).is_some()
                && (has_escaped_quote(text)
                    || memchr::memmem::find_iter(text, b"\"\"").any(|at| !starts_field(at))),
            fits_both_quotes: has_apostrophes.then(|| b"'\"".iter().all(is_even)),
            ..Clues::default()
        }
    }
}

pub(in crate::csv) fn has_escaped_quote(text: &[u8]) -> bool {
    memchr::memchr_iter(b'\\', text).any(|at| text.get(at + 1) == Some(&b'"'))
}

/// The set of the bytes that are not ASCII.
pub(super) fn high_bytes(raw: &[u8]) -> u128 {
    let chunks = raw.chunks(32).filter(|chunk| !chunk.is_ascii());
    chunks.flatten().filter(|byte| !byte.is_ascii()).fold(0, |set, byte| set | (1 << (byte & 0x7f)))
}

/// See [`EncodingGuess::has_runs`].
pub(super) fn has_runs(raw: &[u8]) -> bool {
    !raw.windows(3).fold(0_u8, |found, run| found | (run[0] & run[1] & run[2])).is_ascii()
}

/// What a title keeps from file to file: its number of values, and whether it is a comment.
pub(super) fn outline(line: &[u8], dialect: &Dialect) -> (usize, bool) {
    let cells = line.split(|byte| Some(*byte) == dialect.delimiter);
    (cells.filter(|cell| !cell.trim_ascii().is_empty()).count(), line.starts_with(b"#"))
}

pub(super) fn hash_line(line: &[u8]) -> u64 {
    twox_hash::XxHash64::oneshot(0, trim_line_ending(line))
}
