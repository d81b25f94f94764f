//! Tab completion, based on the grammar and on the files that the statement reads.
//!
//! ```text
//! .ti<Tab>                                  dot-commands
//! FROM 'data/sa<Tab>                        paths
//! FROM sa<Tab>                              tables, views, CTEs, reading functions
//! SELECT re<Tab> FROM 'data/sales'          columns of that location, functions, keywords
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

use self::paths::{escape_path, list_paths};
use self::ranking::{matching, to_pairs};
pub(super) use self::words::is_keyword;
use super::command;
use super::lexer::{Lexeme, tokenize};
use crate::engine::Session;
use crate::output::OutputFormat;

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

#[cfg(test)]
mod tests {
    use super::words::KEYWORDS;
    use super::*;
    use crate::engine::Engine;
    use crate::storage::object_store::in_memory;

    /// The candidates for a cursor at `|`.
    fn offered(line: &str) -> Vec<String> {
        let engine = Engine::open().expect("opens");
        let session = engine.default_session();
        session.register("zeros", "testdata/traps/zeros.csv").expect("a view");
        let keys = ["sales/year=2023/a.csv", "sales/year=2024/a.csv", "salt.csv"];
        let bucket = in_memory(&keys.map(|key| (key, b"id\n1\n".as_slice())));
        session.objects().register("s3://b", bucket);
        let completion = Completion::new(session.clone());
        let cursor = line.find('|').expect("a cursor");
        let (_, pairs) = completion.candidates(&line.replace('|', ""), cursor);
        pairs.into_iter().map(|pair| pair.replacement).collect()
    }

    #[test]
    fn object_store_paths_are_completed() {
        assert_eq!(offered("FROM 's3://b/sal|"), ["s3://b/sales/", "s3://b/salt.csv'"]);
        assert_eq!(offered("FROM 's3://b/sales/year=2024/|"), ["s3://b/sales/year=2024/a.csv'"]);
        assert_eq!(offered("FROM 's3://b/sales' WHERE year = |"), ["2023", "2024"]);
        assert!(offered("FROM 's3://|").is_empty());
    }

    #[test]
    fn candidates_depend_on_the_cursor_position() {
        assert_eq!(offered(".ti|"), [".timer"]);
        assert_eq!(offered(r"\ti|"), [r"\timer"]);
        assert_eq!(offered(".mode js|"), ["json", "jsonl"]);
        assert_eq!(offered("SELECT 1 FROM testdata/traps/zer|"), ["'testdata/traps/zeros.csv'"]);
        assert_eq!(offered("SELECT 1 FROM zeros a, zeros b WHERE b.n|"), ["n"]);
        assert_eq!(offered(r"\mode js|"), ["json", "jsonl"]);
        assert_eq!(offered(".read testdata/traps/zer|"), ["testdata/traps/zeros.csv"]);
        assert_eq!(offered("SELECT * FROM 'testdata/traps/zer|"), ["testdata/traps/zeros.csv'"]);
        assert_eq!(offered("SELECT * FROM 'testdata/tra|"), ["testdata/traps/"]);
        assert_eq!(offered("SELECT * FROM ze|"), ["zeros"]);
        assert_eq!(offered("SELECT * FROM read_c|"), ["read_csv('"]);
        assert_eq!(offered("SELECT l_sh| FROM 'testdata/tpch/lineitem.csv'").len(), 3);
        // Functions are not offered when a column matches.
        assert_eq!(offered("SELECT * FROM 'testdata/sales' WHERE re|"), ["region"]);
        let functions = offered("SELECT * FROM 'testdata/sales' WHERE rege|");
        assert!(functions.contains(&"regexp_like(".to_string()), "{functions:?}");
        assert!(offered("SELECT n_d_s|").is_empty());
        assert_eq!(offered("FROM read_csv('testdata/traps/zeros.csv', deli|"), ["delim => "]);
        assert_eq!(offered("SELECT 1 from zeros wh|"), ["where"]);
        assert_eq!(offered("SELECT 1 FROM zeros WHER|"), ["WHERE"]);
        assert_eq!(offered("SELECT CAST(n AS dec|"), ["decimal"]);
        assert_eq!(offered("SELECT n::VARC| FROM zeros"), ["VARCHAR"]);
        assert_eq!(offered("SELECT 1 FROM zeros ORDER |"), ["BY", "BY ALL"]);
        assert_eq!(offered("SELECT 1 FROM zeros LEFT j|"), ["JOIN"]);
        assert!(offered("|").is_empty());
        assert!(offered("SELECT x FROM 'no/such' WHERE zzz|").is_empty());
        assert_eq!(offered("SELECT 1; SELECT * FROM ze|; SELECT 2"), ["zeros"]);
        assert_eq!(offered("UPDATE 'testdata/sales' SET re|"), ["region"]);
        assert_eq!(
            offered("INSERT INTO zeros (|"),
            offered("SELECT * FROM zeros a JOIN zeros b USING (|")
        );
        assert_eq!(offered("PIVOT 'testdata/sales' ON re|"), ["region"]);
        assert_eq!(offered("SELECT count(*) AS films FROM zeros ORDER BY fil|"), ["films"]);
        assert_eq!(offered("SELECT date_trunc('mo|"), ["month'"]);
        assert_eq!(offered("COPY zeros TO 'a/' (PART|"), ["PARTITION_BY"]);
        assert_eq!(offered("COPY 'testdata/sales' TO 'a/' (partition_by (re|"), ["region"]);
        let copied = "COPY (FROM zeros) TO 'a/' (PARTITION_BY (n), append, format |";
        assert!(offered(copied).contains(&"parquet".to_string()), "{:?}", offered(copied));
        assert_eq!(offered("COPY zeros TO 'a.csv' (compression gz|"), ["gzip"]);
    }

    #[test]
    fn keywords_are_those_that_may_follow() {
        for (line, keywords) in [
            ("SEL|", "SELECT"),
            ("SELECT 1 F|", "FROM"),
            ("SELECT no|", "NOT"),
            ("SELECT a, nul|", "NULL"),
            ("SELECT 1 AS a FROM zeros g|", "GROUP BY,GROUP BY ALL"),
            ("SELECT 1 FROM zeros WHERE n b|", "BETWEEN"),
            ("SELECT 1 FROM zeros WHERE n BETWEEN 1 a|", "AND"),
            ("SELECT 1 FROM zeros WHERE n i|", "ILIKE,IN,INTERSECT,IS NOT NULL,IS NULL"),
            ("SELECT 1 FROM zeros ORDER BY n d|", "DESC"),
            ("SELECT 1 FROM zeros ORDER BY n DESC n|", "NULLS FIRST,NULLS LAST"),
            (
                "SELECT 1 FROM zeros LEFT JOIN zeros b u|",
                "UNION,UNION ALL,UNPIVOT,USING,USING SAMPLE",
            ),
            ("SELECT sum(1) OVER (p|", "PARTITION BY"),
            ("SELECT sum(1) OVER (ORDER BY n d|", "DESC"),
            ("FROM (SELECT 1 FROM zeros wh|", "WHERE"),
            ("SELECT * ex|", "EXCEPT,EXCLUDE"),
            ("SELECT 1 FROM zeros as|", "AS,ASOF JOIN"),
            ("SELECT 1 FROM zeros pos|", "POSITIONAL JOIN"),
            ("SELECT 1 FROM zeros us|", "USING SAMPLE"),
            ("SELECT 1 FROM zeros fet|", "FETCH FIRST"),
            ("EXPLAIN s|", "SELECT,SET,SHOW TABLES"),
            (
                "SELECT 1 FROM zeros ORDER BY n DESC NULLS FIRST |",
                "FETCH FIRST,LIMIT,OFFSET,USING SAMPLE",
            ),
            // The parser backtracks over a whole CASE, so all keywords are offered inside one.
            ("SELECT CASE WHEN true THEN 1 el|", "ELSE"),
        ] {
            let mut found = offered(line);
            found.retain(|word| {
                !word.contains('(') && KEYWORDS.contains(&word.to_uppercase().as_str())
            });
            let found: Vec<String> = found.iter().map(|word| word.to_uppercase()).collect();
            assert_eq!(found.join(","), keywords, "{line}");
        }
    }

    #[test]
    fn names_defined_by_the_statement_are_offered() {
        assert_eq!(
            offered("SELECT s.re| FROM 'testdata/sales' AS s, 'testdata/tpch/region.csv'"),
            ["region"]
        );
        assert_eq!(
            offered("WITH totals AS (SELECT 1 AS amount) SELECT am| FROM totals"),
            ["amount"]
        );
        assert_eq!(offered("WITH totals AS (SELECT 1 AS amount) SELECT * FROM to|"), ["totals"]);
        assert_eq!(
            offered("SELECT l_ordk| FROM read_csv('testdata/tpch/lineitem.csv', header => true) l"),
            ["l_orderkey"]
        );
    }

    #[test]
    fn struct_fields_and_names_that_need_quotes_are_offered() {
        let from =
            r#"FROM (SELECT {'status': 1, 'peer': {'ip v4': 2}} AS http, 3 AS "Car Make") t"#;
        for (typed, expected) in [
            ("http.st", "status"),
            ("t.HTTP.p", "peer"),
            ("http.peer.", r#""ip v4""#),
            ("Car", r#""Car Make""#),
            (r#""Car M"#, r#""Car Make""#),
        ] {
            assert_eq!(offered(&format!("SELECT {typed}| {from}")), [expected], "{typed}");
        }
        assert!(offered(&format!("SELECT http.status.| {from}")).is_empty());
    }

    #[test]
    fn partition_values_are_offered() {
        let years = offered("SELECT * FROM 'testdata/sales' WHERE year = |");
        assert!(
            years.len() > 1 && years.iter().all(|year| year.parse::<u32>().is_ok()),
            "{years:?}"
        );
        assert_eq!(offered("SELECT * FROM 'testdata/sales' WHERE year IN (2023, |"), years);
        assert_ne!(offered("SELECT * FROM 'testdata/sales' WHERE amount = |"), years);
    }

    #[test]
    fn fuzzy_matches_are_offered_without_prefix_matches() {
        assert_eq!(offered("SELECT l_rtf| FROM 'testdata/tpch/lineitem.csv'"), ["l_returnflag"]);
        assert!(offered("SET swath.re|").contains(&"swath.reuse".to_string()));
    }
}
