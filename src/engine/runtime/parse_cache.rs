//! An LRU cache of parsed statements that have parameters, keyed by their SQL text.
//!
//! Parsing depends only on the SQL text, so an entry never has to be invalidated.

use std::sync::Arc;

use parking_lot::Mutex;
use swath_common::lru_list::LruList;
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

#[derive(Default)]
pub(crate) struct ParseCache(Mutex<LruList<ParsedText, COUNT_MAX>>);

impl ParseCache {
    pub(crate) fn find(&self, sql: &str) -> Option<ParsedText> {
        let mut entries = self.0.lock();
        let entry = entries.find(|entry| *entry.text == *sql)?;
        Some(with_stack_for(entry.token_count, || entry.clone()))
    }

    /// Keeps a statement if it is a short query or change.
    pub(crate) fn offer(&self, text: &Arc<str>, parsed: &Statement, token_count: usize) {
        let is_short = token_count <= TOKENS_MAX && text.len() <= TEXT_LEN_MAX_BYTES;
        if !is_short || !matches!(parsed, Statement::Query(_) | Statement::Change(_)) {
            return;
        }
        let parsed = with_stack_for(token_count, || parsed.clone());
        let entry = ParsedText { text: Arc::clone(text), parsed, token_count };
        if let Some(oldest) = self.0.lock().push(entry) {
            with_stack_for(oldest.token_count, || drop(oldest));
        }
    }
}

#[cfg(test)]
mod tests {
    use swath_sql::parser::parse_counted;

    use super::*;

    #[test]
    fn only_short_queries_and_changes_are_kept() {
        let long = format!("SELECT ?{}", ", 1".repeat(TOKENS_MAX));
        let cache = ParseCache::default();
        for (sql, is_kept) in [
            ("SELECT ?", true),
            ("DELETE FROM t WHERE a = $a", true),
            ("CREATE VIEW v AS SELECT '?'", false),
            (&long, false),
        ] {
            let (parsed, token_count) = parse_counted(sql).expect("it is valid").remove(0);
            cache.offer(&sql.into(), &parsed, token_count);
            assert_eq!(
                cache.find(sql).map(|found| found.token_count),
                is_kept.then_some(token_count)
            );
        }
    }
}
