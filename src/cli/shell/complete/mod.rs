//! Tab completion, based on the grammar and on the files that the statement reads.
//!
//! ```text
//! .ti<Tab>                                  dot-commands
//! FROM 'data/sa<Tab>                        paths
//! FROM sa<Tab>                              tables, views, CTEs, reading functions
//! SELECT re<Tab> FROM 'data/sales'          columns of that location, functions, keywords
//! SELECT re<Tab>                            columns of all known tables, functions, keywords
//! SELECT s.<Tab> FROM 'data/sales' s        columns of that alias
//! SELECT http.st<Tab> FROM 'logs'           fields of that struct
//! WHERE year = <Tab>                        values of that partition key
//! date_trunc('mo<Tab>                       parts of dates
//! SET exe<Tab>                              settings
//! COPY t TO 'out' (par<Tab>                 options of COPY, and their values
//! ```

mod catalog;
mod context;
mod paths;
mod ranking;
mod statement;
mod words;

use std::cell::RefCell;
use std::collections::HashMap;
use std::path::PathBuf;
use std::time::Instant;

use rustyline::completion::Pair;
use swath_engine::Session;
use swath_output::OutputFormat;

use self::paths::{escape_path, list_paths};
use self::ranking::{matching, to_pairs};
pub use self::words::KEYWORDS;
pub(super) use self::words::is_keyword;
use super::command;
use super::lexer::{Lexeme, tokenize};

/// Finds the completion candidates at the cursor.
pub(super) struct Completion {
    session: Session,
    home: Option<PathBuf>,
    /// The results of catalog lookups, with the time of each.
    cache: RefCell<HashMap<String, (Instant, Vec<String>)>>,
}

impl Completion {
    pub(super) fn new(session: Session) -> Self {
        let home = session.home();
        Completion { session, home, cache: RefCell::default() }
    }

    /// The start of the word at the cursor, and its candidates, best first.
    pub(super) fn candidates(&self, line: &str, cursor: usize) -> (usize, Vec<Pair>) {
        if let Some(found) = self.complete_command(line, cursor) {
            return found;
        }
        // Consider only the statement that contains the cursor.
        let all = tokenize(line);
        let is_end = |token: &&Lexeme| &line[token.range.clone()] == ";";
        let start = all.iter().filter(is_end).map(|token| token.range.end);
        let start = start.filter(|end| *end <= cursor).max().unwrap_or(0);
        let end = all.iter().filter(is_end).map(|token| token.range.start);
        let end = end.filter(|at| *at >= cursor).min().unwrap_or(line.len());
        let (at, found) = self.complete_statement(&line[start..end], cursor - start);
        (at + start, found)
    }

    /// Completes a dot-command or its argument. Returns `None` if the cursor is in SQL.
    fn complete_command(&self, line: &str, cursor: usize) -> Option<(usize, Vec<Pair>)> {
        let before = &line[..cursor];
        let dotted = before.trim_start();
        if !command::is_command(dotted) {
            return None;
        }
        let Some((name, argument)) = dotted.split_once(char::is_whitespace) else {
            let mark = &dotted[..1];
            let names: Vec<String> =
                command::names().into_iter().map(|name| name.replacen('.', mark, 1)).collect();
            let names = names.iter().map(String::as_str);
            return Some((cursor - dotted.len(), matching(names, dotted)));
        };
        let name = command::canonical_name(name);
        let word = argument.trim_start().rsplit(char::is_whitespace).next().unwrap_or_default();
        let at = cursor - word.len();
        let words: &[&str] = match name.as_str() {
            ".explain" | ".watch" => return None,
            ".set" => return Some((at, self.settings(word))),
            ".help" => &command::names(),
            ".mode" => &OutputFormat::ALL.map(|(name, _)| name),
            ".timer" | ".pager" => &["on", "off"],
            ".keys" => &["emacs", "vi"],
            ".colors" => &["dark", "light", "off"],
            ".chart" => &["bar", "histogram", "line", "scatter"],
            _ => {
                let typed = word.trim_start_matches(['\'', '|']);
                let close = if word.starts_with('\'') { "'" } else { "" };
                let written = typed.replace("''", "'");
                let mut found =
                    list_paths(&written, self.home.as_deref(), self.session.objects(), close);
                if !close.is_empty() {
                    found = found.iter().map(|path| escape_path(path)).collect();
                }
                let mut found = to_pairs(found);
                if name == ".schema" && !word.starts_with('\'') {
                    let tables = self.session.table_names();
                    found.extend(matching(tables.iter().map(String::as_str), word));
                }
                return Some((cursor - typed.len(), found));
            }
        };
        Some((at, matching(words.iter().copied(), word)))
    }
}

/// The text of the candidates at the cursor, best first.
pub fn completions(session: &Session, line: &str, cursor: usize) -> Vec<String> {
    let (_, pairs) = Completion::new(session.clone()).candidates(line, cursor);
    pairs.into_iter().map(|pair| pair.replacement).collect()
}
