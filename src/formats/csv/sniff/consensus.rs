//! Lets a CSV file with weak evidence follow its siblings in its header, quote, escape and encoding.
//!
//! Invariant: a file keeps whatever its own content proves, and whatever the user specified.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};

use encoding_rs::Encoding;
use swath_common::notes::{FileNote, NoteKind, NoteTag};

use super::findings::{Clues, OpenHeader, hash_line};
use super::notes::report_encoding;
use crate::csv::dialect::{CsvOptions, Dialect};
use crate::text::encoding::Detected;
use crate::{FileColumn, FileLayout, Found};

/// Files are compared with this many different siblings, which are those with the most rows.
const LEADERS_MAX: usize = 64;

/// What some files take from their siblings.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Advice {
    /// The dialect of a sibling whose header line they have.
    header: Option<Dialect>,
    is_headerless: bool,
    names: Option<Vec<String>>,
    quote: Option<Option<u8>>,
    escape: Option<u8>,
    encoding: Option<&'static Encoding>,
}

impl Advice {
    /// Adds the options with which the files are inspected again.
    pub fn apply(&self, options: &mut CsvOptions) {
        if let Some(dialect) = &self.header {
            (options.header, options.skip_lines) = (Some(true), Some(dialect.skip_lines));
            (options.delimiter, options.padding) = (dialect.delimiter, dialect.padding);
            options.delimiter_rest.clone_from(&dialect.delimiter_rest);
        }
        if self.is_headerless || self.names.is_some() {
            options.header = Some(false);
        }
        options.names = options.names.take().or_else(|| self.names.clone());
        options.quote = options.quote.or(self.quote);
        options.escape = options.escape.or(self.escape.map(Some));
        options.encoding = options.encoding.or(self.encoding);
    }

    /// The notes on what a file has taken over.
    pub fn report(&self) -> Vec<FileNote> {
        let file_name = "";
        let message = match self.names {
            Some(_) => Some("has no header; took the column names from the first file"),
            None => self.is_headerless.then_some("read the first line as data, as in other files"),
        };
        let remark = message.map(|message| {
            FileNote::tagged(NoteKind::Dialect, NoteTag::Routine, format!("{file_name}: {message}"))
        });
        let guess = self.encoding.and_then(|encoding| {
            report_encoding(Detected { encoding, mark_len_bytes: 0, guessed: true }, file_name)
        });
        let mut notes = Vec::from_iter(guess.into_iter().chain(remark));
        notes.iter_mut().for_each(|note| note.detach(file_name));
        notes
    }
}

/// Files that have the same layout and clues.
struct Group<'a> {
    columns: &'a [FileColumn],
    dialect: &'a Dialect,
    clues: &'a Clues,
    row_count: usize,
    file_count: usize,
}

impl Group<'_> {
    fn names(&self) -> impl Iterator<Item = &String> {
        self.columns.iter().map(|column| &column.name)
    }

    /// For each column that has values, whether they are other than strings.
    fn typed(&self) -> impl Iterator<Item = Option<bool>> {
        self.columns.iter().map(|column| match &column.found {
            Found::Sniffed(seen) if !seen.is_empty() => Some(!seen.is_text()),
            _ => None,
        })
    }

    fn has_typed_column(&self) -> bool {
        self.typed().any(|is_typed| is_typed == Some(true))
    }

    fn is_split_like(&self, other: &Group<'_>) -> bool {
        self.columns.len() == other.columns.len()
            && self.dialect.delimiter == other.dialect.delimiter
    }

    /// Whether the rows of both may be those of one table, of which `self` has no header.
    fn continues(&self, other: &Group<'_>) -> bool {
        let mut words = self.clues.open_header.iter().flat_map(|open| &open.words);
        self.is_split_like(other)
            && self.typed().zip(other.typed()).all(|(own, other)| {
                let has_word = words.next() == Some(&true);
                other != Some(true) || !has_word && own != Some(false)
            })
    }

    /// The hash of the first record, unless that is proven to be a row.
    fn first_hash(&self) -> Option<u64> {
        let open = self.clues.open_header.as_ref();
        self.clues.header_hash.or_else(|| open?.line_hashes.get(self.dialect.skip_lines).copied())
    }

    fn has_header_of(&self, other: &Group<'_>) -> bool {
        let lines = self.clues.open_header.iter().flat_map(|open| &open.line_hashes);
        // The skipped lines do not include the empty ones above the header.
        let blank = hash_line(b"");
        let line = lines.skip(other.dialect.skip_lines).find(|hash| **hash != blank);
        other.clues.header_hash.is_some()
            && [line.copied(), self.clues.header_hash].contains(&other.clues.header_hash)
    }
}

/// What the files of a dataset say together.
struct Consensus<'a> {
    leaders: Vec<&'a Group<'a>>,
    /// The leaders whose header is proven, or is in every file.
    headers: Vec<&'a Group<'a>>,
    /// The leaders that clearly have no header.
    headerless: Vec<&'a Group<'a>>,
    /// Whether the first file and half of all have no header.
    are_headerless: bool,
    /// The first file, if it has the only header of a table that was cut into parts.
    first_part: Option<&'a Group<'a>>,
    /// How many files start with each line that may be a header.
    line_counts: HashMap<Option<u64>, usize>,
    file_count: usize,
}

/// The advice for each of the layouts, which come in path order with their numbers of files.
/// `shares_names` allows a file without a header to take the names of the first file.
pub fn advise(
    layouts: &[(&FileLayout, usize)],
    options: &CsvOptions,
    shares_names: bool,
) -> Vec<Option<Advice>> {
    let groups = layouts.iter().map(|&(layout, file_count)| {
        let csv = layout.csv().filter(|_| !layout.columns.is_empty())?;
        let (clues, row_count) = (&csv.findings.clues, csv.findings.row_count);
        Some(Group {
            columns: &layout.columns,
            dialect: &csv.dialect,
            clues,
            row_count,
            file_count,
        })
    });
    let groups: Vec<Option<Group<'_>>> = groups.collect();
    let mut consensus = Consensus::new(&Vec::from_iter(groups.iter().flatten()));
    let has_names = options.names.is_some() || options.names_without_header.is_some();
    consensus.first_part.take_if(|_| !shares_names || has_names);
    let advice = groups.iter().map(|group| Some(consensus.advise(group.as_ref()?, options)));
    advice.map(|advice| advice.filter(|advice| *advice != Advice::default())).collect()
}

impl<'a> Consensus<'a> {
    fn new(groups: &[&'a Group<'a>]) -> Self {
        let (mut leaders, mut kinds) = (groups.to_vec(), HashSet::new());
        leaders.sort_by_key(|it| (it.clues.open_header.is_some(), Reverse(it.row_count)));
        leaders.retain(|Group { clues, dialect, columns, .. }| {
            let quotes = (dialect.escape, clues.rules_out_escapes, clues.fits_both_quotes);
            let table = (clues.header_hash, dialect.skip_lines, dialect.delimiter, columns.len());
            kinds.len() < LEADERS_MAX && kinds.insert((table, quotes, dialect.encoding))
        });
        let mut counts = HashMap::<Option<u64>, usize>::new();
        groups.iter().for_each(|it| *counts.entry(it.first_hash()).or_default() += it.file_count);
        let file_count: usize = counts.values().sum();
        let are_headerless = groups.first().is_some_and(|first| !first.dialect.header)
            && groups.iter().filter(|it| it.dialect.header).map(|it| it.file_count).sum::<usize>()
                * 2
                <= file_count;
        let is_proven = |it: &Group<'_>| it.clues.open_header.is_none();
        let (mut headers, mut headerless): (Vec<&Group<'_>>, Vec<&Group<'_>>) =
            leaders.iter().copied().partition(|it| it.dialect.header);
        headers.retain(|it| is_proven(it) || groups.iter().all(|other| other.has_header_of(it)));
        headerless.retain(|it| is_proven(it) || are_headerless && !it.has_typed_column());
        let first_part = groups.first().copied().filter(|first| {
            let is_part = |it: &&Group<'_>| {
                it.has_header_of(first)
                    || !(it.dialect.header && is_proven(it)) && it.continues(first)
            };
            first.dialect.header
                && is_proven(first)
                && first.has_typed_column()
                && groups.iter().all(is_part)
        });
        Consensus {
            leaders,
            headers,
            headerless,
            are_headerless,
            first_part,
            line_counts: counts,
            file_count,
        }
    }

    fn advise(&self, group: &Group<'_>, options: &CsvOptions) -> Advice {
        let mut advice = Advice {
            quote: self.choose_quote(group).filter(|_| options.quote.is_none()),
            escape: self.choose_escape(group).filter(|_| options.escape.is_none()),
            encoding: self.choose_encoding(group),
            ..Advice::default()
        };
        let is_open = group.clues.open_header.is_some();
        if let Some(leader) = self.headers.iter().find(|leader| group.has_header_of(leader)) {
            let is_misread = group.clues.header_hash != leader.clues.header_hash
                || !group.is_split_like(leader)
                    && group.dialect.skip_lines == leader.dialect.skip_lines;
            advice.header = (is_open && is_misread).then(|| leader.dialect.clone());
        } else if options.header.is_none() && !(is_open && self.has_common_line(group)) {
            advice.names = self.first_part.map(|first| first.names().cloned().collect());
            // A doubt about a row is settled only by a sibling that has none.
            let settles = |it: &&Group<'_>| group.dialect.header || it.clues.open_header.is_none();
            // A line of only words fits any table of strings, so it takes more siblings.
            let may_be_row = |open: &OpenHeader| open.words.contains(&false) || self.are_headerless;
            advice.is_headerless = group.clues.open_header.as_ref().is_some_and(may_be_row)
                && self.headerless.iter().any(|it| settles(it) && group.continues(it));
        }
        advice
    }

    /// Whether so many files start with the first line of a group that it is hardly a row. Two are
    /// enough to keep the warning on a line that is read as data.
    fn has_common_line(&self, group: &Group<'_>) -> bool {
        let count = self.line_counts.get(&group.first_hash()).copied().unwrap_or(0);
        count > 1 && (!group.dialect.header || count * 2 > self.file_count)
    }

    /// The leaders that have the columns of a group.
    fn siblings(&self, group: &Group<'_>) -> Vec<&'a Group<'a>> {
        let is_sibling = |it: &&Group<'_>| it.is_split_like(group) && it.names().eq(group.names());
        self.leaders.iter().copied().filter(is_sibling).collect()
    }

    /// `'a'` may be a quoted letter or three characters.
    fn choose_quote(&self, group: &Group<'_>) -> Option<Option<u8>> {
        group.clues.fits_both_quotes.filter(|fits_both| *fits_both)?;
        let siblings = self.siblings(group).into_iter();
        let telling = siblings.filter(|it| it.clues.fits_both_quotes.is_some());
        let quote = telling.min_by_key(|it| it.clues.fits_both_quotes)?.dialect.quote;
        (quote != group.dialect.quote).then_some(quote)
    }

    /// `"a\\b"` has one backslash or two.
    fn choose_escape(&self, group: &Group<'_>) -> Option<u8> {
        let Clues { may_have_escapes, rules_out_escapes, .. } = *group.clues;
        if !may_have_escapes || rules_out_escapes || group.dialect.escape.is_some() {
            return None;
        }
        let siblings = self.siblings(group);
        let escape = siblings.iter().find_map(|it| it.dialect.escape);
        escape.filter(|_| siblings.iter().all(|it| !it.clues.rules_out_escapes))
    }

    fn choose_encoding(&self, group: &Group<'_>) -> Option<&'static Encoding> {
        let guess_of =
            |it: &Group<'_>| it.clues.guess.filter(|_| it.dialect.encoding.is_ascii_compatible());
        let own = guess_of(group).filter(|guess| guess.is_weak)?;
        let guesses = self.leaders.iter().filter_map(|it| Some((it, guess_of(it)?)));
        let similar =
            guesses.filter(|(it, guess)| it.is_split_like(group) && guess.has_runs == own.has_runs);
        let encoding = similar.min_by_key(|(_, guess)| guess.is_weak)?.0.dialect.encoding;
        (encoding != group.dialect.encoding && (own.has_runs || encoding.is_single_byte()))
            .then_some(encoding)
    }
}
