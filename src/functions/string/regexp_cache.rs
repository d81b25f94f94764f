//! Compiled regular expressions. Each thread keeps its most recent ones, so that a constant pattern
//! is not compiled, and its lazy DFA not rebuilt, for every batch.
//!
//! Classes follow Unicode, so `\w{255}` already exceeds the default size limit of the `regex` crate.
//! Arrow and DataFusion always use that limit, so they get only patterns that are [`is_small`].

use std::cell::RefCell;
use std::collections::{HashMap, VecDeque};
use std::rc::Rc;

use datafusion::common::ScalarValue;
use datafusion::common::hash_utils::RandomState;
use parking_lot::Mutex;
use regex::{Regex, RegexBuilder};
use regex_syntax::hir::{Class, Hir, HirKind};
use swath_common::error::{Error, ErrorKind, Result};

use crate::errors::quote_value;

/// A compiled pattern can take megabytes.
const RECENT_MAX: usize = 8;
/// Fits `\w{1000}`, which has the largest count that RE2 accepts.
/// Limit (Functions): Size of a compiled regular expression, in MiB
const SIZE_MAX_MIB: usize = 64;
/// A fifth of the default limit, because sizes are estimated.
const SMALL_MAX_BYTES: usize = 2 << 20;

type Compiled = Result<Regex, regex::Error>;

thread_local! {
    static RECENT: RefCell<VecDeque<Rc<Regex>>> = const { RefCell::new(VecDeque::new()) };
}

/// The recent patterns above the default limit. They take long to compile or to fail, so all
/// threads share them.
static LARGE: Mutex<VecDeque<(String, Compiled)>> = Mutex::new(VecDeque::new());

/// The patterns of one batch.
pub(super) struct Patterns<'a> {
    function: &'a str,
    error_kind: ErrorKind,
    compiled: HashMap<&'a str, Rc<Regex>, RandomState>,
}

impl<'a> Patterns<'a> {
    /// `function` is named in errors.
    pub(super) fn new(function: &'a str) -> Self {
        Patterns { function, error_kind: ErrorKind::Sql, compiled: HashMap::default() }
    }

    pub(super) fn with_error_kind(self, error_kind: ErrorKind) -> Self {
        Patterns { error_kind, ..self }
    }

    pub(super) fn get(&mut self, pattern: &'a str) -> Result<Rc<Regex>> {
        if let Some(known) = self.compiled.get(pattern) {
            return Ok(Rc::clone(known));
        }
        let regex = find_or_compile(pattern)
            .map_err(|error| invalid_pattern(self.error_kind, self.function, pattern, &error))?;
        // A batch of different large patterns would not fit in memory.
        if self.compiled.len() < RECENT_MAX || find_large(&LARGE.lock(), pattern).is_none() {
            self.compiled.insert(pattern, Rc::clone(&regex));
        }
        Ok(regex)
    }
}

/// # Errors
/// When the pattern is invalid or too large. The message names `function`.
pub fn compile(function: &str, pattern: &str) -> Result<Rc<Regex>> {
    Patterns::new(function).get(pattern)
}

fn find_or_compile(pattern: &str) -> Result<Rc<Regex>, regex::Error> {
    RECENT.with_borrow_mut(|recent| {
        if let Some(known) = recent.iter().find(|regex| regex.as_str() == pattern) {
            return Ok(Rc::clone(known));
        }
        // A small pattern does not wait for a thread that compiles a large one.
        let known = LARGE.try_lock().and_then(|large| find_large(&large, pattern).cloned());
        let regex = Rc::new(known.unwrap_or_else(|| match Regex::new(pattern) {
            Err(regex::Error::CompiledTooBig(_)) => compile_large(pattern),
            compiled => compiled,
        })?);
        recent.push_front(Rc::clone(&regex));
        recent.truncate(RECENT_MAX);
        Ok(regex)
    })
}

fn find_large<'a>(large: &'a VecDeque<(String, Compiled)>, pattern: &str) -> Option<&'a Compiled> {
    large.iter().find(|(known, _)| known == pattern).map(|(_, compiled)| compiled)
}

fn compile_large(pattern: &str) -> Compiled {
    let mut large = LARGE.lock();
    if let Some(known) = find_large(&large, pattern) {
        return known.clone();
    }
    // The lazy DFA is not used if its limit is small for the size of the pattern.
    let size_max = SIZE_MAX_MIB << 20;
    let compiled = RegexBuilder::new(pattern).size_limit(size_max).dfa_size_limit(size_max).build();
    large.push_front((pattern.to_string(), compiled.clone()));
    large.truncate(RECENT_MAX);
    compiled
}

fn invalid_pattern(kind: ErrorKind, function: &str, pattern: &str, error: &regex::Error) -> Error {
    let subject = format!("regular expression {} in `{function}`", quote_value(pattern));
    if let regex::Error::CompiledTooBig(_) = error {
        let message =
            format!("the {subject} compiles to more than the limit of {SIZE_MAX_MIB} MiB");
        return Error::new(kind, message)
            .hint(r"use smaller counts, or ASCII classes: [[:word:]] for \w, and [0-9] for \d");
    }
    Error::new(kind, format!("invalid {subject}: {error}"))
        .hint("to match a special character, escape it with a backslash: '\\('")
}

/// Whether a constant pattern cannot exceed the default size limit, whether or not it ignores case.
pub(super) fn is_small(pattern: &ScalarValue) -> bool {
    let parsed = pattern.try_as_str().flatten().and_then(|text| regex_syntax::parse(text).ok());
    parsed.is_none_or(|parsed| estimate_bytes(&parsed) <= SMALL_MAX_BYTES)
}

fn estimate_bytes(part: &Hir) -> usize {
    const STATE_BYTES: usize = 100;
    let kind = part.kind();
    let inner = kind.subs().iter().map(estimate_bytes).fold(STATE_BYTES, usize::saturating_add);
    match kind {
        HirKind::Literal(text) => text.0.len() * STATE_BYTES,
        HirKind::Class(Class::Unicode(class)) => (class.ranges().len() + 10) * STATE_BYTES,
        HirKind::Repetition(repeated) => {
            inner.saturating_mul(repeated.max.unwrap_or(repeated.min).max(1) as usize)
        }
        _ => inner,
    }
}
