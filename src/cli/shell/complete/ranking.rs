//! Candidate ranking: prefix matches first, and fuzzy (subsequence) matches if there are none.

use std::collections::HashSet;

use rustyline::completion::Pair;
use swath_sql::parser::is_plain_name;

pub(super) fn to_pairs(strings: Vec<String>) -> Vec<Pair> {
    strings.into_iter().map(|text| Pair { display: text.clone(), replacement: text }).collect()
}

/// Keeps only the prefix matches if there are any, and removes duplicates.
pub(super) fn rank(mut found: Vec<Pair>, word: &str) -> Vec<Pair> {
    let lower = word.trim_start_matches('"').to_lowercase();
    let begins = |pair: &Pair| pair.display.to_lowercase().starts_with(&lower);
    if found.iter().any(begins) {
        found.retain(begins);
    }
    let mut seen = HashSet::new();
    found.retain(|pair| seen.insert(pair.replacement.clone()));
    found
}

/// The column or table names that match a word, quoted where necessary.
pub(super) fn matching_names(names: &[String], word: &str) -> Vec<Pair> {
    let typed = word.strip_prefix('"');
    let mut found = matching(names.iter().map(String::as_str), typed.unwrap_or(word));
    for pair in &mut found {
        if typed.is_some() || !is_plain_name(&pair.replacement) {
            pair.replacement = format!("\"{}\"", pair.replacement.replace('"', "\"\""));
        }
    }
    found
}

/// The case-insensitive prefix matches of a word, or its fuzzy matches if there are none.
pub(super) fn matching<'a>(all: impl Iterator<Item = &'a str>, word: &str) -> Vec<Pair> {
    let lower = word.to_lowercase();
    let (best, rest): (Vec<&str>, Vec<&str>) = all
        .filter(|one| is_fuzzy_match(one, &lower))
        .partition(|one| one.to_lowercase().starts_with(&lower));
    let chosen = if best.is_empty() { rest } else { best };
    to_pairs(chosen.into_iter().map(str::to_string).collect())
}

/// Whether `lower` is a subsequence of `text` and has the same first letter.
fn is_fuzzy_match(text: &str, lower: &str) -> bool {
    let mut letters = text.chars().flat_map(char::to_lowercase);
    let mut wanted = lower.chars();
    let Some(first) = wanted.next() else { return true };
    letters.next() == Some(first) && wanted.all(|letter| letters.any(|found| found == letter))
}

/// Converts keywords to lower case unless `typed` contains an upper-case letter.
pub(super) fn match_case(mut pairs: Vec<Pair>, typed: &str) -> Vec<Pair> {
    if !typed.contains(char::is_uppercase) {
        for pair in &mut pairs {
            pair.replacement = pair.replacement.to_lowercase();
            pair.display.clone_from(&pair.replacement);
        }
    }
    pairs
}
