//! What the names of a series share and where they vary, as a name for its table, a template for
//! `path_keys`, and globs.

use std::collections::HashSet;
use std::ops::{Range, RangeInclusive};

use super::names::{CALENDAR, FileName, NUMBER, SLASH, shape_of};
use super::series::Series;
use crate::partitions::path_keys::PathTemplate;

pub(super) struct Pattern<'a> {
    names: Vec<&'a FileName>,
    /// The words of the first name that all have, without numbers.
    pub shared_words: Vec<String>,
    varying: Vec<Varying<'a>>,
}

/// A part of the names that is not the same in all.
struct Varying<'a> {
    /// In the first name.
    range: Range<usize>,
    /// One for each file.
    values: Vec<&'a str>,
    /// Whether it is worth a column.
    is_key: bool,
    is_word: bool,
}

/// A value for the option `path_keys`.
pub(super) struct Template {
    pub text: String,
    pub first_key: String,
}

impl<'a> Pattern<'a> {
    pub(super) fn new(series: &Series, all_names: &'a [FileName]) -> Self {
        let names = Vec::from_iter(series.files.iter().map(|file| &all_names[*file]));
        let parts = Vec::from_iter(names.iter().map(|name| split(name, series.fixed_words)));
        let mut shared_words = Vec::new();
        let mut varying: Vec<Varying<'a>> = Vec::new();
        for (position, range) in parts[0].iter().enumerate() {
            let texts =
                names.iter().zip(&parts).map(|(name, all)| &name.path[all[position].clone()]);
            let texts = Vec::from_iter(texts);
            let is_word = series.fixed_words.is_some_and(|(before, _)| before == position);
            let shape = shape_of(texts[0]);
            let is_fixed = texts.iter().all(|text| text.eq_ignore_ascii_case(texts[0]));
            // `week` of `week12` belongs to the name.
            let letters = shape.split_once(NUMBER).map_or("", |(letters, _)| letters);
            let has_letters = !is_word && texts.iter().all(|text| text.starts_with(letters));
            let letters = if has_letters { letters } else { "" };
            if is_fixed && ![NUMBER, SLASH].contains(&shape.as_str()) {
                shared_words.push(texts[0].to_lowercase());
            } else if !is_fixed && letters.len() > 1 {
                shared_words.push(letters.to_string());
            }
            if texts.iter().any(|text| *text != texts[0]) {
                let values = Vec::from_iter(texts.iter().map(|text| &text[letters.len()..]));
                let is_key = !is_fixed && varying.iter().all(|other| other.values != values);
                let range = range.start + letters.len()..range.end;
                varying.push(Varying { range, values, is_key, is_word });
            }
        }
        // `a.csv` and `b.csv` say nothing about their rows.
        if let [only] = &mut varying[..] {
            only.is_key &= only.values[0].len() > 1 || !names.iter().all(|name| name.is_letter());
        }
        Pattern { names, shared_words, varying }
    }

    /// A template that gives each file the values in its name. Its keys differ from all `columns`.
    pub(super) fn find_template(&self, columns: &HashSet<&str>) -> Option<Template> {
        // A value of several words could be split in the wrong place, and then gets no key.
        [true, false].into_iter().find_map(|has_word_key| {
            let is_key = |part: &Varying<'_>| part.is_key && (has_word_key || !part.is_word);
            let keyed = Vec::from_iter(self.varying.iter().filter(|part| is_key(part)));
            let keys = name_keys(&keyed, columns);
            let mut unused = keys.iter();
            let stem = self.replace_varying(|part| match is_key(part).then(|| unused.next()) {
                Some(Some(key)) => format!("{{{key}}}"),
                _ => "*".to_string(),
            });
            // The directories before the first varying part are left to the location.
            let start = stem[..self.varying.first()?.range.start].rfind('/').map_or(0, |at| at + 1);
            let depth = if stem[start..].contains('/') { "**/" } else { "" };
            let extension = self.shared(FileName::format_extension).unwrap_or("*");
            let text = format!("{depth}{}.{extension}", &stem[start..]);
            let template = PathTemplate::parse(&text).ok()?;
            let is_right = self.names.iter().enumerate().all(|(file, name)| {
                let expected = keyed.iter().map(|part| part.values[file]);
                template.read_end(&name.path).is_some_and(|values| values.into_iter().eq(expected))
            });
            is_right.then(|| Template { text, first_key: keys[0].clone() })
        })
    }

    /// Globs that may match just these files, the most general one first.
    pub(super) fn globs(&self) -> Vec<String> {
        let any = |_: &Varying<'_>| "*".to_string();
        let digits = |part: &Varying<'_>| {
            let is_number = |value: &&str| value.starts_with(|it: char| it.is_ascii_digit());
            if part.values.iter().all(is_number) { "[0-9]*" } else { "*" }.to_string()
        };
        let widths = |part: &Varying<'_>| {
            let len = part.values[0].len();
            let is_even = part.values.iter().all(|value| value.len() == len);
            if is_even { "?".repeat(len) } else { digits(part) }
        };
        let end = match self.shared(FileName::extensions) {
            Some(extensions) => extensions.to_string(),
            None => format!(".{}*", self.names[0].format_extension()),
        };
        let stems =
            [self.replace_varying(any), self.replace_varying(digits), self.replace_varying(widths)];
        stems.map(|stem| stem + &end).into()
    }

    fn shared(&self, part_of: fn(&FileName) -> &str) -> Option<&str> {
        let first = part_of(self.names[0]);
        self.names.iter().all(|name| part_of(name) == first).then_some(first)
    }

    /// The first name without its extensions, and with other text for each varying part.
    fn replace_varying(&self, mut replacement: impl FnMut(&Varying<'_>) -> String) -> String {
        let stem = self.names[0].stem();
        let mut text = String::new();
        let mut start = 0;
        for part in &self.varying {
            text += &stem[start..part.range.start];
            text += &replacement(part);
            start = part.range.end;
        }
        text + &stem[start..]
    }
}

/// The words of a name, of which those between the fixed ones are one part.
fn split(name: &FileName, fixed_words: Option<(usize, usize)>) -> Vec<Range<usize>> {
    let mut parts = name.words.clone();
    if let Some((before, after)) = fixed_words {
        let last = parts.len() - after - 1;
        parts[before].end = parts[last].end;
        parts.drain(before + 1..=last);
    }
    parts
}

fn name_keys(parts: &[&Varying<'_>], columns: &HashSet<&str>) -> Vec<String> {
    let mut keys: Vec<String> = Vec::new();
    let mut previous = "";
    for part in parts {
        previous = name_key(&part.values, previous);
        let base =
            if columns.contains(previous) { format!("file_{previous}") } else { previous.into() };
        let is_free = |key: &str| {
            !keys.iter().any(|it| it == key) && !columns.contains(&*key.replace('_', ""))
        };
        keys.push(super::free_name([base], is_free));
    }
    keys
}

/// What the values of a key are. `previous` is the answer for the key before it.
fn name_key(values: &[&str], previous: &str) -> &'static str {
    let is_in =
        |text: &str, range: RangeInclusive<u32>| text.parse().is_ok_and(|it| range.contains(&it));
    let is_year = |text: &str| text.len() == 4 && is_in(text, 1800..=2199);
    let all = |test: &dyn Fn(&[&str]) -> bool| values.iter().all(|value| test(&date_fields(value)));
    if all(&|fields| matches!(fields, [year] if is_year(year))) {
        "year"
    } else if all(
        &|fields| matches!(fields, [year, month] if is_year(year) && is_in(month, 1..=12)),
    ) || previous == "year" && values.iter().all(|value| is_in(value, 1..=12))
    {
        "month"
    } else if all(&|fields| matches!(fields, [first, _, last] if is_year(first) || is_year(last)))
        || previous == "month" && values.iter().all(|value| is_in(value, 1..=31))
    {
        "day"
    } else if all(&|fields| matches!(fields, [year, _, _, _, ..] if is_year(year))) {
        "time"
    } else if values.iter().all(|value| shape_of(value) == CALENDAR) {
        "period"
    } else if values.iter().all(|value| value.bytes().all(|byte| byte.is_ascii_digit())) {
        "number"
    } else {
        "part"
    }
}

/// `2024`, `01` and `31` of both `2024-01-31` and `20240131`.
fn date_fields(value: &str) -> Vec<&str> {
    let is_compact = value.bytes().all(|byte| byte.is_ascii_digit());
    match value.len() {
        6 if is_compact => vec![&value[..4], &value[4..]],
        8 if is_compact => vec![&value[..4], &value[4..6], &value[6..]],
        _ => value.split(['-', '_', '.', ':', ' ', 'T']).collect(),
    }
}
