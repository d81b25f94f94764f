//! What the names of two files say about why their content is equal.

use swath_formats::part_names::is_generated_name;

use super::copy_names::{has_copy_mark, is_named_as_copy};
use super::duplicates::is_same_series;
use crate::listing::strip_extensions;

const CALENDAR_WORDS: &str = "january february march april may june july august september \
    october november december monday tuesday wednesday thursday friday saturday sunday";
/// The length of the shortest abbreviation of those words.
const ABBREVIATION_LEN: usize = 3;

/// How the names of two files are related.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kinship {
    /// They are days or parts of one table.
    Series,
    /// One is made from the other, as `march_old.csv` is from `march.csv`.
    Derived,
    Unrelated,
}

pub(super) fn find_kinship(one: &str, other: &str) -> Kinship {
    if is_named_as_copy(one, other) || is_named_as_copy(other, one) {
        return Kinship::Derived;
    }
    let (directory, name) = one.rsplit_once('/').unwrap_or(("", one));
    let (other_directory, other_name) = other.rsplit_once('/').unwrap_or(("", other));
    // Each append to a directory adds such a file, whatever rows the others have.
    let is_part = |name: &str| directory == other_directory && is_generated_name(name);
    if is_part(name) && is_part(other_name) {
        Kinship::Series
    } else if has_added_suffix(one, other) {
        Kinship::Derived
    } else if is_part(name)
        || is_part(other_name)
        || is_same_series(one, other)
        || fixed_words(one) == fixed_words(other)
    {
        Kinship::Series
    } else {
        Kinship::Unrelated
    }
}

/// A fast test that holds for most names of one series, and for no others.
pub(super) fn is_plain_series(one: &str, other: &str) -> bool {
    is_same_series(one, other) && !has_added_suffix(one, other) && !has_copy_mark(other)
}

/// Whether one name is the other with a further word or number before its extension.
fn has_added_suffix(one: &str, other: &str) -> bool {
    if one.len() == other.len() {
        return false;
    }
    let mut stems = [one, other].map(strip_extensions);
    stems.sort_by_key(|stem| stem.len());
    let [short, long] = stems;
    let next = long.strip_prefix(short).and_then(|suffix| suffix.chars().next());
    let Some((last, next)) = short.chars().next_back().zip(next) else { return false };
    let continues_word = last.is_alphabetic() && next.is_alphabetic();
    let continues_number = last.is_numeric() && next.is_numeric();
    !continues_word && !continues_number && !long[short.len()..].contains('/')
}

/// Whether a lower-case word is a month or a weekday, or the start of one.
pub(crate) fn is_calendar_word(word: &str) -> bool {
    word.len() >= ABBREVIATION_LEN && CALENDAR_WORDS.split(' ').any(|name| name.starts_with(word))
}

/// The words of a path. Single letters, months and weekdays are empty.
fn fixed_words(path: &str) -> Vec<String> {
    let is_counter = |word: &str| word.len() == 1 || is_calendar_word(word);
    let stem = strip_extensions(path).to_lowercase();
    let words = stem.split(|it: char| !it.is_alphabetic()).filter(|word| !word.is_empty());
    words.map(|word| if is_counter(word) { String::new() } else { word.to_string() }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_show_how_files_are_related() {
        for (one, other, expected) in [
            ("t/2024-01-01.csv", "t/2024-01-02.csv", Kinship::Series),
            ("t/p1.csv", "t/p10.csv", Kinship::Series),
            ("t/a.csv", "t/b.csv", Kinship::Series),
            ("t/sales_Jan.csv", "t/sales_February.csv", Kinship::Series),
            ("t/sales.csv", "t/part-00000.csv", Kinship::Series),
            ("t/march.csv", "t/march2.csv", Kinship::Derived),
            ("t/march.csv", "t/march_old.csv", Kinship::Derived),
            ("t/march (1).csv", "t/march (2).csv", Kinship::Derived),
            ("t/march.csv", "t/old/march.csv", Kinship::Unrelated),
            ("t/sales.csv", "t/export.csv", Kinship::Unrelated),
        ] {
            assert_eq!(find_kinship(one, other), expected, "{other}");
            assert!(expected == Kinship::Series || !is_plain_series(one, other), "{other}");
        }
    }
}
