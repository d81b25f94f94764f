//! Glob patterns, and matching them against whole paths.
//!
//! Object stores and archives have a flat list of paths instead of directories. Matching such a
//! path gives the same result as walking directories would.

use std::sync::Arc;

use globset::GlobMatcher;
use swath_common::error::{Error, Result};

use super::Listing;
use super::skip::{SkipReason, is_hidden, is_skipped_directory};

/// One component of a pattern.
#[derive(Debug, Clone)]
pub(super) enum Step {
    Literal(String),
    Glob(Arc<Glob>),
    AnyDepth,
}

impl Step {
    /// Whether it matches every directory of a typical dataset, as `*` and `year=*` do.
    pub(super) fn is_wildcard(&self) -> bool {
        match self {
            Step::Literal(_) => false,
            Step::Glob(glob) => glob.text == "*" || glob.text.ends_with("=*"),
            Step::AnyDepth => true,
        }
    }
}

/// A component with wildcards.
#[derive(Debug)]
pub(super) struct Glob {
    pub text: String,
    matcher: GlobMatcher,
}

impl Glob {
    /// The case of the extensions is ignored, so `*.csv.gz` matches `A.CSV.GZ`.
    pub(super) fn matches(&self, name: &str) -> bool {
        // A file may really be called `a[1].csv`.
        self.matcher.is_match(name) || name == self.text || self.matches_other_case(name)
    }

    fn matches_other_case(&self, name: &str) -> bool {
        let literal = self.text.rsplit(['*', '?', ']']).next().unwrap_or_default();
        let Some(wanted) = literal.find('.').map(|start| &literal[start..]) else { return false };
        let stem_len = name.len().saturating_sub(wanted.len());
        let Some((stem, extensions)) = name.split_at_checked(stem_len) else { return false };
        extensions != wanted
            && extensions.eq_ignore_ascii_case(wanted)
            && self.matcher.is_match(format!("{stem}{wanted}"))
    }

    /// Whether a matching name is skipped. `_*.csv` asks for hidden names, but `*.csv` does not.
    pub(super) fn skips(&self, name: &str, is_directory: impl FnOnce() -> bool) -> bool {
        match is_hidden(name) {
            true => !self.text.starts_with(['.', '_']),
            false => {
                is_skipped_directory(name) && !is_skipped_directory(&self.text) && is_directory()
            }
        }
    }
}

/// How the name of an entry was selected. The skip rules depend on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Named<'a> {
    /// The user wrote the name.
    Explicitly,
    /// It matches this component of a pattern.
    ByGlob(&'a str),
    /// It was found in a directory.
    ByDirectory,
}

pub(super) fn has_glob(text: &str) -> bool {
    text.contains(['*', '?', '['])
}

/// Compiles a part of `pattern` that consists of whole components.
pub(super) fn compile(part: &str, pattern: &str, listing: &mut Listing) -> Result<Vec<Step>> {
    let step = |component: &str| {
        if component == "**" {
            return Ok(Step::AnyDepth);
        }
        if !has_glob(component) {
            return Ok(Step::Literal(component.to_string()));
        }
        let matcher = listing.glob(component).map_err(|error| {
            Error::sql(format!("invalid glob pattern {pattern:?}: {}", error.kind()))
        })?;
        Ok(Step::Glob(Arc::new(Glob { text: component.to_string(), matcher })))
    };
    part.split('/').filter(|component| !component.is_empty()).map(step).collect()
}

/// One way in which a path matches the start of a pattern.
#[derive(Debug, Clone, Copy)]
pub(super) struct Match<'a> {
    /// The steps that remain. Only the members of an archive can match them.
    pub rest: &'a [Step],
    pub named: Named<'a>,
    /// Why the path is not selected although it is close to the pattern.
    pub skip: Option<SkipReason>,
}

/// All ways in which the relative path of a file matches the start of a pattern.
pub(super) fn match_path<'a>(path: &str, steps: &'a [Step]) -> Vec<Match<'a>> {
    match_names(path, true, steps)
}

/// The same for a directory. Nothing below it can match if there is no way.
pub(super) fn match_directory<'a>(path: &str, steps: &'a [Step]) -> Vec<Match<'a>> {
    match_names(path, false, steps)
}

fn match_names<'a>(path: &str, ends_in_file: bool, steps: &'a [Step]) -> Vec<Match<'a>> {
    let mut matches = vec![Match { rest: steps, named: Named::Explicitly, skip: None }];
    let mut names = path.split('/').filter(|name| ends_in_file || !name.is_empty()).peekable();
    while let Some(name) = names.next() {
        let is_file = ends_in_file && names.peek().is_none();
        for before in std::mem::take(&mut matches) {
            advance(before, name, is_file, &mut matches);
        }
    }
    matches
}

/// Adds the matches that follow from one more component of the path.
fn advance<'a>(before: Match<'a>, name: &str, is_file: bool, matches: &mut Vec<Match<'a>>) {
    let is_skipped = if is_file { is_hidden(name) } else { is_skipped_directory(name) };
    let hidden = before.skip.or(is_skipped.then_some(SkipReason::Hidden));
    let (rest, named, skip): (&[Step], _, _) = match before.rest {
        [] | [Step::AnyDepth] => (&[], Named::ByDirectory, hidden),
        [Step::AnyDepth, rest @ ..] => {
            advance(Match { rest, ..before }, name, is_file, matches);
            (before.rest, Named::ByDirectory, hidden)
        }
        [Step::Literal(literal), rest @ ..] if literal == name => {
            (rest, Named::Explicitly, before.skip)
        }
        [Step::Glob(glob), rest @ ..] if glob.matches(name) => {
            let is_skipped = glob.skips(name, || !is_file);
            (rest, Named::ByGlob(&glob.text), if is_skipped { hidden } else { before.skip })
        }
        _ => return,
    };
    if !matches.iter().any(|known| known.rest.len() == rest.len() && known.skip == skip) {
        matches.push(Match { rest, named, skip });
    }
}
