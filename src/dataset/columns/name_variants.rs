//! Column names that differ only in spaces and punctuation, such as `Country/Region` and
//! `Country_Region`. They are one column, unless a file has both.

use std::collections::{BTreeMap, HashMap, HashSet};

use swath_formats::FileLayout;

use crate::options::ReadOptions;
use crate::schema_merge::names::have_same_names;

/// Other marks have a meaning, as in `rate %`, `price $` and `C++`.
const IGNORED_MARKS: &str = "_-./\\()[]:,'\"?";

/// What all variants of a name have in common.
pub(crate) fn comparable_name(name: &str) -> String {
    let mut comparable = String::with_capacity(name.len());
    let is_ignored = |letter: char| letter.is_whitespace() || IGNORED_MARKS.contains(letter);
    let is_digit = |letter: char| letter.is_ascii_digit();
    for word in name.split(is_ignored).filter(|word| !word.is_empty()) {
        // `1/22` is not `12/2`.
        if comparable.ends_with(is_digit) && word.starts_with(is_digit) {
            comparable.push('_');
        }
        comparable += &word.to_lowercase();
    }
    if comparable.is_empty() { name.to_lowercase() } else { comparable }
}

/// Whether one layout has two variants of a name.
pub(crate) fn has_variants(layout: &FileLayout) -> bool {
    let names = layout.columns.iter().map(|column| column.name.as_str());
    let comparable: HashSet<String> = names.clone().map(comparable_name).collect();
    comparable.len() < HashSet::<String>::from_iter(names.map(str::to_lowercase)).len()
}

/// The variants of one name.
#[derive(Default)]
struct Variants<'a> {
    /// By their lower-case forms.
    spellings: BTreeMap<String, &'a str>,
    /// The last header that has one, and which it has.
    last: Option<(usize, String)>,
    have_met: bool,
}

/// A name that gives way to another.
pub(super) struct Variant {
    pub written: String,
    pub kept: String,
}

/// The variants by their lower-case forms. `mentioned` are the lower-case names in the statement.
pub(super) fn find_variants(
    files: &[(&str, &FileLayout)],
    options: &ReadOptions,
    mentioned: &HashSet<String>,
) -> BTreeMap<String, Variant> {
    let is_alike = |one: &FileLayout, other: &FileLayout| {
        std::ptr::eq(one, other) || have_same_names(one, other)
    };
    let mut seen = HashSet::new();
    let layouts = files.chunk_by(|one, other| is_alike(one.1, other.1)).map(|run| run[0].1);
    let layouts = layouts.filter(|layout| seen.insert(std::ptr::from_ref(*layout)));
    let earlier = options.earlier_loads.as_ref();
    let layouts = Vec::from_iter(layouts);
    if layouts.len() < 2 && earlier.is_none() {
        return BTreeMap::new();
    }
    let headers = layouts.into_iter().map(|layout| {
        let names = layout.columns.iter().map(|column| &column.name);
        Vec::from_iter(names.map(|name| options.renames.get(&name.to_lowercase()).unwrap_or(name)))
    });
    let recorded = earlier.map(|it| Vec::from_iter(it.columns().iter().map(|it| &it.name)));
    let mut groups: HashMap<String, Variants<'_>> = HashMap::new();
    for (position, names) in recorded.into_iter().chain(headers).enumerate() {
        for name in names {
            let group = groups.entry(comparable_name(name)).or_default();
            let lower = name.to_lowercase();
            let last = group.last.replace((position, lower.clone()));
            group.have_met |= last.is_some_and(|last| last.0 == position && last.1 != lower);
            group.spellings.entry(lower).or_insert(name);
        }
    }
    let is_named = |lower: &String| {
        mentioned.contains(lower)
            || options.types.contains_key(lower)
            || options.renames.values().any(|new| new.to_lowercase() == *lower)
    };
    let mut renames = BTreeMap::new();
    for Variants { spellings, have_met, .. } in groups.into_values() {
        // A statement that names two of them means two columns.
        if have_met || spellings.keys().filter(|lower| is_named(lower)).count() > 1 {
            continue;
        }
        let preference = |(lower, _): &(&String, &&str)| {
            let is_recorded = earlier.is_some_and(|it| it.column(lower).is_some());
            let needs_no_quotes = lower.chars().all(|it| it.is_alphanumeric() || it == '_');
            (is_named(lower), is_recorded, needs_no_quotes, !lower.ends_with('_'))
        };
        let Some((kept, name)) = spellings.iter().max_by_key(preference) else { continue };
        for (lower, written) in spellings.iter().filter(|(lower, _)| *lower != kept) {
            let variant = Variant { written: written.to_string(), kept: name.to_string() };
            renames.insert(lower.clone(), variant);
        }
    }
    renames
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_marks_without_a_meaning_are_ignored() {
        let kinds = [
            "Country/Region|country_region|Country Region|CountryRegion| country-region ",
            "Long_|long|Long.",
            "price ($)|price $",
            "price (€)",
            "price",
            "1/22/20|1-22-20",
            "12/2/20",
            "C",
            "C++",
            "C#",
            "-",
            "_",
        ];
        let comparable =
            kinds.map(|kind| HashSet::<_>::from_iter(kind.split('|').map(comparable_name)));
        assert!(comparable.iter().all(|names| names.len() == 1), "{comparable:?}");
        assert_eq!(HashSet::<_>::from_iter(comparable.iter().flatten()).len(), kinds.len());
    }
}
