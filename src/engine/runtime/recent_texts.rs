//! An LRU cache of parsed statements that have parameters, keyed by their SQL text.
//!
//! Parsing depends only on the SQL text, so an entry never has to be invalidated.

use std::sync::Arc;

use parking_lot::Mutex;
use swath_sql::parser::with_stack_for;
use swath_sql::statement::Statement;

const COUNT_MAX: usize = 32;
const TOKENS_MAX: usize = 256;
const TEXT_LEN_MAX_BYTES: usize = 4096;

/// The SQL text of one statement, and its syntax tree.
#[derive(Clone)]
pub(crate) struct ParsedText {
    pub(crate) text: Arc<str>,
    pub(crate) parsed: Statement,
    pub(crate) token_count: usize,
}

/// The most recently used entry is the last.
#[derive(Default)]
pub(crate) struct RecentTexts(Mutex<Vec<ParsedText>>);

impl RecentTexts {
    pub(crate) fn find(&self, sql: &str) -> Option<ParsedText> {
        let mut entries = self.0.lock();
        let position = entries.iter().rposition(|entry| *entry.text == *sql)?;
        entries[position..].rotate_left(1);
        entries.last().map(|entry| with_stack_for(entry.token_count, || entry.clone()))
    }

    /// Keeps a statement if it is a short query or change.
    pub(crate) fn offer(&self, text: &Arc<str>, parsed: &Statement, token_count: usize) {
        let is_short = token_count <= TOKENS_MAX && text.len() <= TEXT_LEN_MAX_BYTES;
        if !is_short || !matches!(parsed, Statement::Query(_) | Statement::Change(_)) {
            return;
        }
        let parsed = with_stack_for(token_count, || parsed.clone());
        let mut entries = self.0.lock();
        if entries.len() == COUNT_MAX {
            let oldest = entries.remove(0);
            with_stack_for(oldest.token_count, || drop(oldest));
        }
        entries.push(ParsedText { text: Arc::clone(text), parsed, token_count });
    }
}
