//! Compiled regular expressions. Each thread keeps its most recent ones, so that a constant pattern
//! is not compiled, and its lazy DFA not rebuilt, for every batch.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::collections::hash_map::{Entry, HashMap};
use std::rc::Rc;

use datafusion::common::hash_utils::RandomState;
use regex::Regex;
use swath_common::error::{Error, Result};

use crate::errors::quote_value;

/// A compiled pattern can take megabytes.
const RECENT_MAX: usize = 8;

thread_local! {
    static RECENT: RefCell<VecDeque<Rc<Regex>>> = const { RefCell::new(VecDeque::new()) };
}

/// The patterns of one batch.
pub(super) struct Patterns<'a> {
    function: &'a str,
    compiled: HashMap<&'a str, Rc<Regex>, RandomState>,
}

impl<'a> Patterns<'a> {
    /// `function` is named in errors.
    pub(super) fn new(function: &'a str) -> Self {
        Patterns { function, compiled: HashMap::default() }
    }

    pub(super) fn get(&mut self, pattern: &'a str) -> Result<&Rc<Regex>> {
        Ok(match self.compiled.entry(pattern) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(compile(self.function, pattern)?),
        })
    }
}

pub(crate) fn compile(function: &str, pattern: &str) -> Result<Rc<Regex>> {
    RECENT.with_borrow_mut(|recent| {
        if let Some(known) = recent.iter().find(|regex| regex.as_str() == pattern) {
            return Ok(Rc::clone(known));
        }
        let regex = Rc::new(Regex::new(pattern).map_err(|error| {
            let pattern = quote_value(pattern);
            Error::sql(format!("invalid regular expression {pattern} in `{function}`: {error}"))
                .hint("to match a special character, escape it with a backslash: '\\('")
        })?);
        recent.push_front(Rc::clone(&regex));
        recent.truncate(RECENT_MAX);
        Ok(regex)
    })
}
