//! Path templates such as `{model}/{day}.csv`: their syntax, and how one name is matched.
//!
//! Matching does not backtrack. Each key of a name takes as few characters as it can, and the last
//! `*`, or else the last key, takes the rest.

use std::borrow::Cow;

use swath_common::error::{Error, ErrorCode, Result};
use swath_common::units::quote_literal;
use swath_formats::compression::Compression;

/// The value of the option `path_keys`.
#[derive(Debug)]
pub struct PathTemplate {
    pub(super) text: String,
    /// In order of first appearance.
    pub(super) keys: Vec<String>,
    /// One for each directory, then one for the file unless the template ends with `**`.
    pub(super) names: Vec<NamePattern>,
    pub(super) anchor: Anchor,
}

/// Which part of a path a template describes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Anchor {
    /// Its end, including everything below the location.
    Whole,
    /// Its end, at any depth: `**/{day}/*` and `{day}.csv`.
    End,
    /// The first directories below the location: `{year}/**`.
    Start,
}

/// The pattern for the name of a directory or file.
#[derive(Debug)]
pub(super) struct NamePattern {
    /// The text before each wildcard, and that after the last.
    literals: Vec<Literal>,
    /// The position of a key, or `None` for `*`.
    wildcards: Vec<Option<usize>>,
}

/// Text that must match exactly.
#[derive(Debug, Default)]
struct Literal {
    text: String,
    /// The keys of earlier names that it repeats, each with its offset in `text`.
    repeated: Vec<(usize, usize)>,
}

impl PathTemplate {
    /// # Errors
    /// When the text is not a valid template.
    pub(crate) fn parse(text: &str) -> Result<Self> {
        let invalid = |reason: &str| {
            Error::sql(format!("invalid `path_keys` template {}: {reason}", quote_literal(text)))
                .with_code(ErrorCode::InvalidParameterValue)
                .hint("for files such as 2024/01/a.csv: path_keys => '{year}/{month}/*'")
        };
        let (anchor, names) = match (text.strip_prefix("**/"), text.strip_suffix("/**")) {
            (Some(names), _) => (Anchor::End, names),
            (_, Some(names)) => (Anchor::Start, names),
            _ => (if text.contains('/') { Anchor::Whole } else { Anchor::End }, text),
        };
        let mut keys = Vec::new();
        let names = names.split('/').map(|name| NamePattern::parse(name, &mut keys));
        let names = names.collect::<Result<Vec<_>, _>>().map_err(invalid)?;
        if keys.is_empty() {
            return Err(invalid("it has no key in braces"));
        }
        Ok(PathTemplate { text: text.to_string(), keys, names, anchor })
    }

    /// The patterns of directories, and that of the file if there is one.
    pub(super) fn split_names(&self) -> (&[NamePattern], Option<&NamePattern>) {
        match self.names.split_last().filter(|_| self.anchor != Anchor::Start) {
            Some((file, directories)) => (directories, Some(file)),
            None => (&self.names, None),
        }
    }

    /// The values of the keys, if the last names of the path of a file match.
    pub(crate) fn read_end<'a>(&self, path: &'a str) -> Option<Vec<&'a str>> {
        let names = Vec::from_iter(Compression::strip_extension(path).split('/'));
        let names = &names[names.len().checked_sub(self.names.len())?..];
        let mut values = vec![""; self.keys.len()];
        let mut pairs = self.names.iter().zip(names);
        pairs.all(|(pattern, name)| pattern.matches(name, &mut values)).then_some(values)
    }

    /// The keys that the path of a directory can have, whatever is below it.
    pub(crate) fn directory_keys(&self) -> impl Iterator<Item = &str> {
        let directories = self.split_names().0.iter().filter(|_| self.anchor != Anchor::End);
        directories.flat_map(NamePattern::keys).map(|key| self.keys[key].as_str())
    }
}

impl NamePattern {
    /// Adds its new keys to `keys`.
    fn parse(text: &str, keys: &mut Vec<String>) -> Result<Self, &'static str> {
        if text.is_empty() {
            return Err("a name is empty");
        }
        if text.contains("**") {
            return Err("`**` can only be the first or the last name");
        }
        let (mut literals, mut wildcards) = (Vec::new(), Vec::new());
        let (mut literal, mut rest, earlier_count) = (Literal::default(), text, keys.len());
        while let Some(at) = rest.find(['{', '}', '*']) {
            literal.text.push_str(&rest[..at]);
            let mark = &rest[at..=at];
            rest = &rest[at + 1..];
            let mut wildcard = None;
            if mark != "*" {
                let key;
                (key, rest) =
                    rest.split_once('}').filter(|_| mark == "{").ok_or("a brace is unmatched")?;
                if key.is_empty() || !key.chars().all(|c| c.is_alphanumeric() || c == '_') {
                    return Err("the name of a key must consist of letters, digits and `_`");
                }
                match keys.iter().position(|known| known.to_lowercase() == key.to_lowercase()) {
                    Some(known) if known < earlier_count => {
                        literal.repeated.push((known, literal.text.len()));
                        continue;
                    }
                    Some(_) => return Err("a key appears twice in one name"),
                    None => wildcard = Some(keys.len()),
                }
                keys.push(key.to_string());
            }
            if literal.text.is_empty() && !wildcards.is_empty() {
                return Err("keys and `*` must be separated by other characters");
            }
            literals.push(std::mem::take(&mut literal));
            wildcards.push(wildcard);
        }
        literal.text.push_str(rest);
        literals.push(literal);
        Ok(NamePattern { literals, wildcards })
    }

    /// The positions of the keys that first appear in it.
    pub(super) fn keys(&self) -> impl Iterator<Item = usize> {
        self.wildcards.iter().flatten().copied()
    }

    /// Sets the values of its keys if a name matches, and clears them if not. `values` has one
    /// string for each key of the template.
    pub(super) fn matches<'a>(&self, name: &'a str, values: &mut [&'a str]) -> bool {
        let matches =
            self.split(name, values).is_some() && self.keys().all(|key| !values[key].is_empty());
        self.keys().filter(|_| !matches).for_each(|key| values[key] = "");
        matches
    }

    fn split<'a>(&self, name: &'a str, values: &mut [&'a str]) -> Option<()> {
        let count = self.wildcards.len();
        let mut rest = name.strip_prefix(&*self.literals[0].resolve(values))?;
        if count == 0 {
            return rest.is_empty().then_some(());
        }
        rest = rest.strip_suffix(&*self.literals[count].resolve(values))?;
        let longest = self.wildcards.iter().rposition(Option::is_none).unwrap_or(count - 1);
        for idx in (0..longest).chain((longest..count).rev()) {
            let mut value = rest;
            if idx < longest {
                (value, rest) = rest.split_once(&*self.literals[idx + 1].resolve(values))?;
            } else if idx > longest {
                (rest, value) = rest.rsplit_once(&*self.literals[idx].resolve(values))?;
            }
            if let Some(key) = self.wildcards[idx] {
                values[key] = value;
            }
        }
        Some(())
    }

    /// A key whose value has a part that could also belong to the key before it.
    pub(super) fn find_ambiguous_key(&self, values: &[&str]) -> Option<usize> {
        let [.., Some(_), Some(last)] = self.wildcards[..] else { return None };
        let separator = self.literals[self.wildcards.len() - 1].resolve(values);
        values[last].contains(&*separator).then_some(last)
    }
}

impl Literal {
    fn resolve(&self, values: &[&str]) -> Cow<'_, str> {
        let mut text = Cow::Borrowed(self.text.as_str());
        for (key, offset) in self.repeated.iter().rev() {
            text.to_mut().insert_str(*offset, values[*key]);
        }
        text
    }
}
