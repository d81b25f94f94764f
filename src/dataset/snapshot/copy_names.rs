//! The names that browsers, file managers and publishers give to a copy of a file.

use crate::listing::strip_extensions;

/// The word for a copy in the file managers of Windows, macOS, GNOME and Google Drive.
const COPY_WORDS: &str = "copy kopie copie copia cópia còpia kopia kopi kopio kopija kópia kopya \
    másolat másolata salinan копия копія αντίγραφο コピー 副本 拷贝 拷貝 複製 복사본 사본";
/// What follows that word before the name of the original, as in `Copy of march.csv`.
const PREPOSITIONS: &str = "of von de di van av af z";
/// Words that stand for the newest file of a series.
const ALIAS_WORDS: &str = "latest newest current";
const SEPARATORS: [char; 6] = [' ', '-', '–', '—', '_', '.'];

/// Whether `name` looks like a copy of `original`: `march (1).csv` of `march.csv`, or
/// `sales-latest.csv` of `sales-03.csv`. Both may be paths, whose directories can show it too. It
/// holds for at most one order of two names.
pub fn is_named_as_copy(name: &str, original: &str) -> bool {
    let name = name.to_lowercase();
    let original = original.to_lowercase();
    let own = components(&name);
    let other = components(&original);
    let shared_count = own.iter().zip(&other).take_while(|(one, two)| one == two).count();
    let own = &own[shared_count..];
    let other = &other[shared_count..];
    let has_alias = |parts: &[&str]| parts.iter().any(|part| is_alias(part));
    if has_alias(own) != has_alias(other) {
        return has_alias(own);
    }
    let has_same_base = |(one, two): (&&str, &&str)| strip_marks(one) == strip_marks(two);
    own.len() == other.len()
        && own.iter().zip(other).all(has_same_base)
        && (own.concat().len(), own) > (other.concat().len(), other)
}

/// What a path shares with those of its numbered or marked copies.
pub(super) fn base_name(path: &str) -> String {
    let path = path.to_lowercase();
    Vec::from_iter(components(&path).into_iter().map(strip_marks)).join("/")
}

/// How many components of a path have a word such as `latest`.
pub(super) fn count_aliases(path: &str) -> usize {
    path.to_lowercase().split('/').filter(|name| is_alias(name)).count()
}

/// Whether a browser or a file manager has marked a file as a copy. Fast for most names.
pub(super) fn has_copy_mark(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or(path);
    if !name.bytes().any(|byte| matches!(byte, b' ' | b'(')) {
        return false;
    }
    let stem = strip_extensions(name).to_lowercase();
    strip_marks(&stem) != stem
}

/// The directories of a path, and the name of its file without extensions.
fn components(path: &str) -> Vec<&str> {
    strip_extensions(path).split('/').collect()
}

fn is_in(words: &str, word: &str) -> bool {
    words.split(' ').any(|known| known == word)
}

fn is_alias(name: &str) -> bool {
    !name.contains('=') && name.split(SEPARATORS).any(|word| is_in(ALIAS_WORDS, word))
}

/// A name without the marks of a copy, of which it can have several.
fn strip_marks(mut name: &str) -> &str {
    while let Some(rest) = strip_suffix_mark(name).or_else(|| strip_prefix_mark(name)) {
        name = rest;
    }
    name
}

/// Removes `(1)`, `(another copy)`, `- copy` or `copy 2`.
fn strip_suffix_mark(name: &str) -> Option<&str> {
    if let Some((rest, mark)) = name.strip_suffix(')').and_then(|it| it.rsplit_once('(')) {
        // A longer number is a year or an ID.
        let is_counter = mark.len() <= 3 && mark.parse::<u16>().is_ok();
        let is_mark = is_counter || mark.split(' ').any(|word| is_in(COPY_WORDS, word));
        return is_mark.then(|| rest.trim_end_matches(SEPARATORS));
    }
    let name = name.trim_end_matches(|it: char| it.is_ascii_digit()).trim_end_matches(SEPARATORS);
    COPY_WORDS.split(' ').find_map(|word| {
        let rest = name.strip_suffix(word)?;
        // Chinese and Japanese have no spaces between words.
        let is_word = rest.ends_with(SEPARATORS) || !word.starts_with(|it: char| it.is_ascii());
        is_word.then(|| rest.trim_end_matches(['の', '的']).trim_end_matches(SEPARATORS))
    })
}

/// Removes `copy of`, `copy (2) of` or `копия`.
fn strip_prefix_mark(name: &str) -> Option<&str> {
    let (word, mut rest) = name.split_once([' ', '_'])?;
    if !is_in(COPY_WORDS, word) {
        return None;
    }
    while let Some((word, after)) = rest.split_once([' ', '_'])
        && (is_in(PREPOSITIONS, word) || word.starts_with('('))
    {
        rest = after;
    }
    Some(rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_are_recognized_in_one_order() {
        for (name, original) in [
            ("t/march (1).csv", "t/march.csv"),
            ("t/march(1).csv", "t/march.csv"),
            ("t/march (10).csv", "t/march (9).csv"),
            ("t/march - Copy (2).csv", "t/march.csv"),
            ("t/march copy 2.csv", "t/march.csv"),
            ("t/march (another copy).csv", "t/march.csv"),
            ("t/Copy of march.csv", "t/march.csv"),
            ("t/Kopie (2) von march.csv", "t/march.csv"),
            ("t/2024-03 — копия.csv", "t/2024-03.csv"),
            ("t/marchのコピー.csv", "t/march.csv"),
            ("t/2024 - Copy/march.csv", "t/2024/march.csv"),
            ("t/sales-latest.csv", "t/sales-20240305.csv"),
            ("latest/t/latest.csv", "latest/t/5.csv"),
        ] {
            assert!(is_named_as_copy(name, original), "{name}");
            assert!(!is_named_as_copy(original, name), "{original}");
        }
    }

    #[test]
    fn other_names_are_not_copies() {
        for (name, original) in [
            ("t/march.csv", "t/march.csv"),
            ("t/march.csv.gz", "t/march.csv"),
            ("t/day-2.csv", "t/day-1.csv"),
            ("t/sales (2024).csv", "t/sales (2023).csv"),
            ("t/april (1).csv", "t/march.csv"),
            ("t/photocopy.csv", "t/photo.csv"),
            ("t/v=latest/a.csv", "t/v=1/a.csv"),
        ] {
            assert!(!is_named_as_copy(name, original), "{name}");
        }
    }
}
