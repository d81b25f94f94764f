//! Command history with fuzzy search (Ctrl-R).

use std::path::Path;

use rustyline::Result;
use rustyline::history::{FileHistory, History, SearchDirection, SearchResult};

/// Wraps rustyline's file history, and replaces its search.
pub(super) struct FuzzyHistory(pub(super) FileHistory);

/// The ways to match an entry, strictest first. The first one that matches any entry is used.
const MATCHERS: [fn(&str, &str) -> bool; 3] = [
    |entry, term| entry.contains(term),
    |entry, term| term.split_whitespace().all(|word| entry.contains(word)),
    |entry, term| term.split_whitespace().all(|word| is_subsequence(entry, word)),
];

/// Whether `word` is a subsequence of `text`.
fn is_subsequence(text: &str, word: &str) -> bool {
    let mut letters = text.chars();
    word.chars().all(|wanted| letters.any(|letter| letter == wanted))
}

/// Delegates methods to the inner history.
macro_rules! delegate {
    ($(fn $name:ident(&mut self $(, $arg:ident: $type:ty)?) -> $result:ty;)*) => {
        $(fn $name(&mut self $(, $arg: $type)?) -> $result {
            self.0.$name($($arg)?)
        })*
    };
}

impl History for FuzzyHistory {
    /// Wraps around, because an entry that a stricter matcher has skipped may match a longer term.
    fn search(
        &self,
        term: &str,
        start: usize,
        dir: SearchDirection,
    ) -> Result<Option<SearchResult<'_>>> {
        let (term, len) = (term.to_lowercase(), self.len());
        let entries: Vec<String> = self.0.iter().map(|entry| entry.to_lowercase()).collect();
        let order = (0..len).map(|step| match dir {
            SearchDirection::Forward => (start + step) % len,
            SearchDirection::Reverse => (start + len - step) % len,
        });
        let found = MATCHERS
            .iter()
            .find_map(|is_match| order.clone().find(|idx| is_match(&entries[*idx], &term)));
        Ok(found.map(|idx| {
            let entry = self.0[idx].as_str();
            let pos = entry.to_ascii_lowercase().find(&term).unwrap_or(entry.len());
            SearchResult { entry: entry.into(), idx, pos }
        }))
    }

    fn starts_with(
        &self,
        term: &str,
        start: usize,
        dir: SearchDirection,
    ) -> Result<Option<SearchResult<'_>>> {
        self.0.starts_with(term, start, dir)
    }

    fn get(&self, index: usize, dir: SearchDirection) -> Result<Option<SearchResult<'_>>> {
        self.0.get(index, dir)
    }

    fn len(&self) -> usize {
        self.0.len()
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    delegate! {
        fn add(&mut self, line: &str) -> Result<bool>;
        fn add_owned(&mut self, line: String) -> Result<bool>;
        fn set_max_len(&mut self, len: usize) -> Result<()>;
        fn ignore_dups(&mut self, yes: bool) -> Result<()>;
        fn ignore_space(&mut self, yes: bool) -> ();
        fn save(&mut self, path: &Path) -> Result<()>;
        fn append(&mut self, path: &Path) -> Result<()>;
        fn load(&mut self, path: &Path) -> Result<()>;
        fn clear(&mut self) -> Result<()>;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn substrings_match_before_words_and_words_before_subsequences() {
        let mut history = FuzzyHistory(FileHistory::new());
        for line in ["FROM sales;", "SELECT sales FROM İstanbul;", "FROM samples;"] {
            history.add(line).expect("added");
        }
        let found = |term, start| {
            history
                .search(term, start, SearchDirection::Reverse)
                .expect("searched")
                .map(|found| found.idx)
        };
        assert_eq!(found("from sales", 2), Some(0));
        assert_eq!(found("bul sales", 0), Some(1));
        assert_eq!([found("sls", 2), found("sls", 1)], [Some(2), Some(1)]);
        assert_eq!(found("salez", 2), None);
    }
}
