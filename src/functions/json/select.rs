//! Path evaluation without a tree: one pass validates a document and finds the text of each match.
//!
//! As in [`super::scan`], `None` leaves the document to the general parser.

use super::path::{self, Step};
use super::scan::{self, LEVELS_MAX};
use super::value::RawJson;

/// A parsed path, which is kept while consecutive rows have the same one.
#[derive(Default)]
pub(super) struct Selector<'a> {
    path: &'a str,
    steps: Vec<Step<'a>>,
}

impl<'a> Selector<'a> {
    /// Fails if the path is invalid.
    pub(super) fn set_path(&mut self, path: &'a str, allows_wildcards: bool) -> Option<()> {
        if path != self.path {
            let steps = if allows_wildcards { path::parse(path) } else { path::parse_single(path) };
            *self = Selector { path, steps: steps.ok()? };
        }
        Some(())
    }

    /// Appends the matches in document order. Also fails if the path itself is a key on the way,
    /// because some callers prefer that key.
    pub(super) fn select<'t>(&self, text: &'t str, found: &mut Vec<RawJson<'t>>) -> Option<()> {
        let bytes = text.as_bytes();
        let end = self.descend(text, scan::skip_spaces(bytes, 0), 0, found)?;
        (scan::skip_spaces(bytes, end) == bytes.len()).then_some(())
    }

    /// Returns the end of the value at `at`, which the first `depth` steps have matched.
    fn descend<'t>(
        &self,
        text: &'t str,
        at: usize,
        depth: usize,
        found: &mut Vec<RawJson<'t>>,
    ) -> Option<usize> {
        let (bytes, levels) = (text.as_bytes(), LEVELS_MAX.checked_sub(depth)?);
        let Some(step) = self.steps.get(depth) else {
            let end = scan::skip_value(bytes, at, levels)?;
            found.push(RawJson(text.get(at..end)?));
            return Some(end);
        };
        match *bytes.get(at)? {
            b'{' => {
                let mut wanted = step.key();
                scan::visit_members(text, at, |key, start| {
                    if key == self.path && step.key() != Some(key) {
                        return None;
                    }
                    // Only the first of repeated keys matches.
                    let is_match = wanted.take_if(|name| **name == *key).is_some();
                    if is_match || matches!(step, Step::AnyKey) {
                        self.descend(text, start, depth + 1, found)
                    } else {
                        scan::skip_value(bytes, start, levels)
                    }
                })
            }
            b'[' => {
                let wanted = step.index(match step {
                    Step::FromEnd(_) => scan::count_elements(bytes, at)?,
                    _ => usize::MAX,
                });
                scan::visit_elements(bytes, at, |index, start| {
                    if wanted == Some(index) || matches!(step, Step::AnyIndex) {
                        self.descend(text, start, depth + 1, found)
                    } else {
                        scan::skip_value(bytes, start, levels)
                    }
                })
            }
            _ => scan::skip_value(bytes, at, levels),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::value::Json;
    use super::*;

    #[test]
    fn agrees_with_the_tree() {
        let paths =
            ["$", "a", "$.d", "$.*", "$.*.c[*]", "$.b.c[#-1].a", "/b/c/1", "/b/c/-", "$[#]"];
        let mut selector = Selector::default();
        for path in paths {
            selector.set_path(path, true).expect("a path");
            for text in scan::sample_documents() {
                let mut found = Vec::new();
                let json = Json::parse(&text);
                assert_eq!(selector.select(&text, &mut found).is_some(), json.is_ok(), "{text}");
                let Ok(json) = json else { continue };
                let expected = path::select(&json, &selector.steps);
                assert_eq!(found.len(), expected.len(), "{path} in {text}");
                for (raw, value) in found.into_iter().zip(expected) {
                    assert_eq!(raw.type_name(), value.type_name());
                    assert_eq!(raw.minify().expect("valid"), value.to_string());
                    let unquoted = raw.unquote().expect("valid");
                    assert_eq!(unquoted.as_deref(), value.to_unquoted().as_deref());
                }
            }
        }
    }
}
