//! The path of a file as words, and its shape: what it shares with the other files of a series.
//!
//! ```text
//! 2019/Sales-Q1_jan.csv.gz   words 2019, /, Sales, Q1, jan   shape #, /, sales, q#, @
//! ```

use std::ops::Range;
use std::sync::LazyLock;

use regex::Regex;
use swath_formats::compression::Compression;

use crate::snapshot::series::is_calendar_word;

/// Stands in a shape for a number, a date or an ID.
pub(super) const NUMBER: &str = "#";
/// Stands for a month or a weekday.
pub(super) const CALENDAR: &str = "@";
pub(super) const SLASH: &str = "/";
/// Shorter hexadecimal words may be words of a language.
const ID_LEN_MIN: usize = 8;

/// A date and a UUID are one word, although they have punctuation.
static WORD: LazyLock<Regex> = LazyLock::new(|| {
    let uuid = "[0-9a-fA-F]{8}(?:-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}";
    let time = "[T_ -][0-9]{2}(?:[-_:.][0-9]{2}){1,2}";
    let dates = [
        &format!("[0-9]{{4}}(?:[-_.][0-9]{{2}}){{2}}(?:{time})?"),
        "(?:[0-9]{1,2}[-_.]){2}[0-9]{4}",
        "[0-9]{4}[-_][0-9]{2}",
    ];
    let dates = dates.join("|");
    let letter = r"A-Za-z[^\x00-\x7f]";
    let pattern = format!("/|{uuid}|[{letter}]*(?:{dates})[0-9{letter}]*|[0-9{letter}]+");
    Regex::new(&pattern).expect("a valid pattern")
});

pub(super) struct FileName {
    /// Below the directory that is searched.
    pub path: String,
    pub words: Vec<Range<usize>>,
    stem_len: usize,
}

impl FileName {
    pub(super) fn new(path: &str) -> Self {
        let uncompressed = Compression::strip_extension(path);
        let stem = uncompressed.rsplit_once('.').map_or(uncompressed, |(stem, _)| stem);
        let words = WORD.find_iter(stem).map(|word| word.range()).collect();
        FileName { path: path.to_string(), words, stem_len: stem.len() }
    }

    pub(super) fn stem(&self) -> &str {
        &self.path[..self.stem_len]
    }

    /// Those of its format and its compression, each after a period.
    pub(super) fn extensions(&self) -> &str {
        &self.path[self.stem_len..]
    }

    /// That of its format, as it is written.
    pub(super) fn format_extension(&self) -> &str {
        Compression::strip_extension(self.extensions()).trim_start_matches('.')
    }

    pub(super) fn directory(&self) -> &str {
        directories_of(&self.path).last().unwrap_or_default()
    }

    /// Whether it is called `a.csv`, `b.csv` or the like.
    pub(super) fn is_letter(&self) -> bool {
        let name = &self.stem().as_bytes()[self.directory().len()..];
        matches!(name, [only] if only.is_ascii_alphabetic())
    }

    pub(super) fn shape(&self) -> Vec<String> {
        self.words.iter().map(|word| shape_of(&self.path[word.clone()])).collect()
    }
}

pub(super) fn shape_of(word: &str) -> String {
    let lower = word.to_lowercase();
    let is_digit = |letter: char| letter.is_ascii_digit();
    let Some((first, last)) = lower.find(is_digit).zip(lower.rfind(is_digit)) else {
        return if is_calendar_word(&lower) { CALENDAR.to_string() } else { lower };
    };
    let is_id =
        lower.len() >= ID_LEN_MIN && lower.bytes().all(|it| it.is_ascii_hexdigit() || it == b'-');
    if is_id {
        return NUMBER.to_string();
    }
    format!("{}{NUMBER}{}", &lower[..first], &lower[last + 1..])
}

/// The directories that contain a path, each with a slash at its end, and the empty one.
pub(super) fn directories_of(path: &str) -> impl Iterator<Item = &str> {
    std::iter::once("").chain(path.match_indices('/').map(|(at, _)| &path[..=at]))
}
