//! Completion: what may stand at the cursor, read from the files that the statement names.
//!
//! ```text
//! .ti<Tab>                                  dot-commands
//! FROM 'data/sa<Tab>                        paths
//! FROM sa<Tab>                              tables, views, CTEs, reading functions
//! SELECT re<Tab> FROM 'data/sales'          columns of that location, functions, keywords
//! SELECT s.<Tab> FROM 'data/sales' s        columns of that alias
//! WHERE year = <Tab>                        values of that partition key
//! date_trunc('mo<Tab>                       parts of dates
//! SET exe<Tab>                              settings
//! COPY t TO 'folder' (par<Tab>              options of COPY, and the words that they take
//! ```

use std::cell::RefCell;
use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use datafusion::arrow::array::Array;
use datafusion::arrow::util::display::{ArrayFormatter, FormatOptions};
use rustyline::completion::Pair;

use super::command;
use super::lexer::{Kind, Piece, pieces};
use crate::common::units::quote_literal;
use crate::dataset::options::OPTIONS;
use crate::engine::Session;
use crate::engine::statements::copy;
use crate::functions::registry::{Property, has_property};
use crate::output::{Compression, OutputFormat};
use crate::sql::binder::tables::TABLE_FUNCTIONS;
use crate::sql::parser::{Following, following, is_plain_name};
use crate::storage::object_store::{self, Objects};

/// What was looked up is looked up again after this time.
const FRESH: Duration = Duration::from_secs(10);
/// More values of a key than this are no help.
const VALUES_MAX: usize = 200;

/// What statements are made of. Where several words follow each other, Tab gives all of them.
const KEYWORDS: [&str; 104] = [
    "ALL",
    "ANALYZE",
    "AND",
    "ANTI JOIN",
    "AS",
    "ASC",
    "ASOF JOIN",
    "BETWEEN",
    "BY",
    "CASE",
    "CAST",
    "COPY",
    "CREATE",
    "CREATE MACRO",
    "CREATE OR REPLACE",
    "CREATE TABLE",
    "CREATE VIEW",
    "CROSS JOIN",
    "CURRENT ROW",
    "DATE",
    "DESC",
    "DESCRIBE",
    "DISTINCT",
    "DISTINCT ON",
    "DROP TABLE",
    "DROP VIEW",
    "ELSE",
    "END",
    "ESCAPE",
    "EXCEPT",
    "EXCLUDE",
    "EXISTS",
    "EXPLAIN",
    "EXPLAIN ANALYZE",
    "EXPLAIN STAGES",
    "FALSE",
    "FETCH FIRST",
    "FILTER",
    "FOLLOWING",
    "FROM",
    "FULL JOIN",
    "GROUP BY",
    "GROUP BY ALL",
    "GROUPING SETS",
    "HAVING",
    "ILIKE",
    "IN",
    "INNER JOIN",
    "INSERT INTO",
    "INTERSECT",
    "INTERVAL",
    "INTO",
    "IS NOT NULL",
    "IS NULL",
    "JOIN",
    "LEFT JOIN",
    "LIKE",
    "LIMIT",
    "NATURAL JOIN",
    "NOT",
    "NULL",
    "NULLS FIRST",
    "NULLS LAST",
    "OFFSET",
    "ON",
    "OR",
    "ORDER BY",
    "ORDER BY ALL",
    "OUTER",
    "OVER",
    "PARTITION BY",
    "PIVOT",
    "POSITIONAL JOIN",
    "PRECEDING",
    "QUALIFY",
    "RANGE",
    "RECURSIVE",
    "RENAME",
    "REPLACE",
    "RIGHT JOIN",
    "ROWS BETWEEN",
    "SELECT",
    "SEMI JOIN",
    "SET",
    "SHOW TABLES",
    "SUMMARIZE",
    "TABLESAMPLE",
    "THEN",
    "TIMESTAMP",
    "TO",
    "TRUE",
    "TRY_CAST",
    "UNBOUNDED",
    "UNION",
    "UNION ALL",
    "UNPIVOT",
    "USING",
    "USING SAMPLE",
    "VALUES",
    "WHEN",
    "WHERE",
    "WINDOW",
    "WITH",
    "WITHIN GROUP",
];
/// Those that are values, or begin one, although the parser also takes them for names.
const VALUES: [&str; 11] = [
    "CASE",
    "CAST",
    "DATE",
    "EXISTS",
    "FALSE",
    "INTERVAL",
    "NOT",
    "NULL",
    "TIMESTAMP",
    "TRUE",
    "TRY_CAST",
];

/// Types, by the names that people use most.
const TYPES: [&str; 20] = [
    "BIGINT",
    "BLOB",
    "BOOLEAN",
    "DATE",
    "DECIMAL",
    "DOUBLE",
    "FLOAT",
    "HUGEINT",
    "INTEGER",
    "INTERVAL",
    "JSON",
    "REAL",
    "SMALLINT",
    "TEXT",
    "TIME",
    "TIMESTAMP",
    "TIMESTAMPTZ",
    "TINYINT",
    "UUID",
    "VARCHAR",
];

/// Parts of dates and times, for functions that take one first.
const PARTS: [&str; 13] = [
    "century",
    "day",
    "decade",
    "epoch",
    "hour",
    "microsecond",
    "millisecond",
    "minute",
    "month",
    "quarter",
    "second",
    "week",
    "year",
];

/// What follows a word that says nothing by itself: BY behind ORDER, JOIN behind LEFT.
fn continued(last: &str) -> Vec<&'static str> {
    let last = last.to_uppercase();
    if last != "CREATE" && KEYWORDS.contains(&last.as_str()) {
        return Vec::new();
    }
    KEYWORDS
        .iter()
        .filter_map(|phrase| phrase.strip_prefix(last.as_str())?.strip_prefix(' '))
        .collect()
}

/// Whether a type follows: `x::`, `CAST(x AS`.
fn takes_type(head: &[Piece], text: &str) -> bool {
    let shown = |piece: &Piece| text[piece.range.clone()].to_lowercase();
    let Some((last, before)) = head.split_last() else { return false };
    if shown(last) == "::"
        || shown(last) == ":" && before.last().is_some_and(|piece| shown(piece) == ":")
    {
        return true;
    }
    let call = open_bracket(before).and_then(|open| Some(shown(before.get(open.checked_sub(1)?)?)));
    shown(last) == "as" && call.is_some_and(|call| call == "cast" || call == "try_cast")
}

/// The bracket that the end of some pieces stands in.
fn open_bracket(pieces: &[Piece]) -> Option<usize> {
    let mut depth = 0;
    pieces.iter().rposition(|piece| {
        depth += match piece.kind {
            Kind::Close => 1,
            Kind::Open => -1,
            _ => 0,
        };
        depth < 0
    })
}

/// Whether the name of a column follows where no other value may stand: `UPDATE t SET`, `USING (`, `INSERT INTO t (`.
fn takes_column(head: &[Piece], text: &str) -> bool {
    let words: Vec<String> =
        head.iter().map(|piece| text[piece.range.clone()].to_lowercase()).collect();
    let (Some(verb), Some(last)) = (words.first(), words.last()) else { return false };
    let is_next = |word: &str| last == word || last == "," && words.iter().any(|one| one == word);
    let open = words.iter().rposition(|word| word == "(" || word == ")");
    let behind = |word: &str, distance: usize| {
        let at =
            open.filter(|open| words[*open] == "(").and_then(|open| open.checked_sub(distance));
        at.is_some_and(|at| words[at] == word)
    };
    match verb.as_str() {
        "update" if is_next("set") => true,
        "pivot" | "unpivot" if is_next("on") => true,
        _ => ["using", "partition_by"].iter().any(|word| behind(word, 1)) || behind("into", 2),
    }
}

/// Whether a word is one of SQL's, for colours.
pub(super) fn is_keyword(word: &str) -> bool {
    static WORDS: LazyLock<HashSet<&str>> =
        LazyLock::new(|| KEYWORDS.into_iter().flat_map(|phrase| phrase.split(' ')).collect());
    WORDS.contains(word.to_uppercase().as_str())
}

/// Finds what may stand at the cursor.
pub(super) struct Completion {
    session: Session,
    home: Option<PathBuf>,
    /// First columns of answers by the query, and when they were looked up.
    known: RefCell<HashMap<String, (Instant, Vec<String>)>>,
}

/// Something that a statement reads.
#[derive(Debug, PartialEq, Eq)]
struct Source {
    /// A query of all its columns.
    query: String,
    /// The location, if it is one.
    location: Option<String>,
    /// The names that it goes by, in lower case.
    names: Vec<String>,
}

impl Completion {
    pub(super) fn new(session: Session) -> Self {
        let home = session.home();
        Completion { session, home, known: RefCell::default() }
    }

    /// Where the word at the cursor begins, and what it may become, best first.
    pub(super) fn candidates(&self, line: &str, cursor: usize) -> (usize, Vec<Pair>) {
        if let Some(found) = self.of_command(line, cursor) {
            return found;
        }
        // Only the statement that the cursor is in.
        let all = pieces(line);
        let is_end = |piece: &&Piece| &line[piece.range.clone()] == ";";
        let start = all.iter().filter(is_end).map(|piece| piece.range.end);
        let start = start.filter(|end| *end <= cursor).max().unwrap_or(0);
        let end = all.iter().filter(is_end).map(|piece| piece.range.start);
        let end = end.filter(|at| *at >= cursor).min().unwrap_or(line.len());
        let (at, found) = self.of_statement(&line[start..end], cursor - start);
        (at + start, found)
    }

    /// What may follow in a dot-command; None where SQL follows.
    fn of_command(&self, line: &str, cursor: usize) -> Option<(usize, Vec<Pair>)> {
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
        let name = command::own_name(name);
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
                    paths(&written, self.home.as_deref(), self.session.objects(), close);
                if !close.is_empty() {
                    found = found.iter().map(|path| in_literal(path)).collect();
                }
                let mut found = plain(found);
                if name == ".schema" && !word.starts_with('\'') {
                    let tables = self.session.table_names();
                    found.extend(matching(tables.iter().map(String::as_str), word));
                }
                return Some((cursor - typed.len(), found));
            }
        };
        Some((at, matching(words.iter().copied(), word)))
    }

    fn of_statement(&self, text: &str, cursor: usize) -> (usize, Vec<Pair>) {
        // The names of settings have dots.
        let typed = text[..cursor].trim_start();
        if let Some((verb, setting)) = typed.split_once(char::is_whitespace)
            && ["set", "show", "reset"].contains(&verb.to_lowercase().as_str())
            && !setting.trim_start().contains([' ', '='])
        {
            let setting = setting.trim_start();
            let mut found = self.settings(setting);
            let words: &[&str] = match verb.to_lowercase().as_str() {
                "show" => &["ALL", "COLUMNS FROM", "FUNCTIONS", "PARTITIONS", "TABLES"],
                "set" => &["VARIABLE"],
                _ => &[],
            };
            found.extend(matching(words.iter().copied(), setting));
            return (cursor - setting.len(), found);
        }
        // A path without quotes gets them.
        let path = text[..cursor].rsplit(char::is_whitespace).next().unwrap_or_default();
        let verb = text[..cursor - path.len()].trim_end().rsplit(char::is_whitespace).next();
        let verb = verb.unwrap_or_default().to_lowercase();
        let is_path = path.contains('/') && !path.contains(['\'', '"', '(']);
        if is_path && ["from", "join", "describe", "summarize"].contains(&verb.as_str()) {
            let found = paths(path, self.home.as_deref(), self.session.objects(), "'");
            let quoted = found.into_iter().map(|path| format!("'{}", in_literal(&path))).collect();
            return (cursor - path.len(), plain(quoted));
        }
        let before: Vec<Piece> =
            pieces(&text[..cursor]).into_iter().filter(|piece| piece.kind != Kind::Blank).collect();
        let shown = |piece: &Piece| &text[piece.range.clone()];
        let is_word = |piece: &&Piece| {
            matches!(
                piece.kind,
                Kind::Name | Kind::Keyword | Kind::Function | Kind::Number | Kind::Endless
            ) && piece.range.end == cursor
        };
        let (head, start) = match before.last().filter(is_word) {
            Some(piece) => (&before[..before.len() - 1], piece.range.start),
            None => (&before[..], cursor),
        };
        let word = &text[start..cursor];
        let sources = sources(text);
        let key = compared_name(head, text);
        if let Some(typed) = word.strip_prefix('\'') {
            if let Some(key) = key {
                let values = self.partition_values(&sources, &key, typed);
                if !values.is_empty() {
                    let values: Vec<String> = values
                        .into_iter()
                        .map(|value| format!("{}'", value.replace('\'', "''")))
                        .collect();
                    return (start + 1, matching(values.iter().map(String::as_str), typed));
                }
            }
            if let [.., function, open] = head
                && shown(open) == "("
                && has_property(shown(function).to_lowercase().as_str(), Property::TakesDatePart)
            {
                let parts = PARTS.map(|part| format!("{part}'"));
                return (start + 1, matching(parts.iter().map(String::as_str), typed));
            }
            let objects = self.session.objects();
            let found = paths(&typed.replace("''", "'"), self.home.as_deref(), objects, "'");
            return (start + 1, plain(found.iter().map(|path| in_literal(path)).collect()));
        }
        let last = head.last().map(shown).unwrap_or_default().to_lowercase();
        if last == "." && head.len() > 1 {
            let alias = shown(&head[head.len() - 2]).trim_matches('"').to_lowercase();
            let of_alias = sources.iter().filter(|source| source.names.contains(&alias));
            let columns: Vec<String> = of_alias.flat_map(|source| self.columns(source)).collect();
            return (start, names_like(&columns, word));
        }
        if ["from", "join", "into", "table", "view", "describe", "summarize"]
            .contains(&last.as_str())
        {
            let mut tables = self.session.table_names();
            tables.extend(ctes(text).into_iter().map(|(name, _)| name));
            let mut found = names_like(&tables, word);
            // All but one take a path first.
            let functions = TABLE_FUNCTIONS.map(|name| match name {
                "generate_series" => format!("{name}("),
                _ => format!("{name}('"),
            });
            found.extend(matching(functions.iter().map(String::as_str), word));
            return (start, best(found, word));
        }
        let in_case = |mut pairs: Vec<Pair>, typed: &str| {
            if !typed.contains(char::is_uppercase) {
                for pair in &mut pairs {
                    pair.replacement = pair.replacement.to_lowercase();
                    pair.display.clone_from(&pair.replacement);
                }
            }
            pairs
        };
        if ["execute", "deallocate"].contains(&last.as_str()) {
            return (start, names_like(&self.session.prepared_names(), word));
        }
        if let Some(words) = words_of_copy(head, text) {
            return (start, in_case(matching(words.into_iter(), word), word));
        }
        if takes_type(head, text) {
            let typed =
                if word.is_empty() { head.last().map(shown).unwrap_or_default() } else { word };
            return (start, in_case(matching(TYPES.into_iter(), word), typed));
        }
        let rest = matching(continued(&last).into_iter(), word);
        if !rest.is_empty() {
            let verb = head.last().map(shown).unwrap_or_default();
            return (start, in_case(rest, verb));
        }
        if let Some(key) = &key {
            let values = self.partition_values(&sources, key, word);
            let literals: Vec<String> = values
                .into_iter()
                .map(
                    |value| {
                        if value.parse::<f64>().is_ok() { value } else { quote_literal(&value) }
                    },
                )
                .collect();
            if !literals.is_empty() {
                return (start, matching(literals.iter().map(String::as_str), word));
            }
        }
        if word.is_empty() && head.is_empty() {
            return (start, Vec::new());
        }
        if let Some(options) = options_of_call(head, text) {
            return (start, matching(options.iter().map(String::as_str), word));
        }
        let takes_column = takes_column(head, text);
        if word.is_empty() && !takes_column && following(&text[..start]) == Following::Other {
            let keywords = matching(fitting(&text[..start]), word);
            if !keywords.is_empty() {
                return (start, keywords);
            }
        }
        // Behind a value or a table stands no other one.
        let takes_value = takes_column || following(&text[..start]) != Following::Other;
        let mut columns: Vec<String> = sources
            .iter()
            .filter(|_| takes_value)
            .flat_map(|source| self.columns(source))
            .collect();
        // `SELECT count(*) AS films .. ORDER BY fil`
        let named = head.windows(2).filter(|pair| {
            takes_value && pair[1].kind == Kind::Name && shown(&pair[0]).eq_ignore_ascii_case("as")
        });
        columns.extend(named.map(|pair| shown(&pair[1]).trim_matches('"').to_string()));
        let mut found = names_like(&columns, word);
        if !word.is_empty() {
            let lower = word.to_lowercase();
            let is_column =
                found.iter().any(|pair| pair.replacement.to_lowercase().starts_with(&lower));
            if takes_value {
                // What is being typed may look like an alias.
                let names =
                    sources.iter().flat_map(|source| source.names.iter().map(String::as_str));
                found.extend(matching(names.filter(|name| !name.eq_ignore_ascii_case(word)), word));
                // There are hundreds: of use where no column of the files begins so.
                if !is_column {
                    found.extend(self.functions(&lower));
                }
            }
            let is_of_use = |keyword: &&str| !is_column || VALUES.contains(keyword);
            let keywords = matching(fitting(&text[..start]).filter(is_of_use), word);
            found.extend(in_case(keywords, word));
        }
        (start, best(found, word))
    }

    /// Functions with their arguments.
    fn functions(&self, lower: &str) -> Vec<Pair> {
        let signatures = self.session.function_signatures().into_iter();
        signatures
            .filter(|(name, _)| name.to_lowercase().starts_with(lower))
            .map(|(name, display)| Pair { display, replacement: format!("{name}(") })
            .collect()
    }

    fn settings(&self, word: &str) -> Vec<Pair> {
        let names = self.first_column("SELECT name FROM information_schema.df_settings ORDER BY 1");
        // Of DataFusion's own there are too many to look through.
        let is_asked_for = |name: &&str| !name.starts_with("datafusion.") || word.starts_with("da");
        matching(names.iter().map(String::as_str).filter(is_asked_for), word)
    }

    fn columns(&self, source: &Source) -> Vec<String> {
        self.remembered(&format!("columns of {}", source.query), || {
            self.session.column_names(&source.query)
        })
    }

    /// The values of a partition key in what a statement reads that begin with a word.
    fn partition_values(&self, sources: &[Source], key: &str, word: &str) -> Vec<String> {
        let key = key.replace('"', "\"\"");
        let word = quote_literal(&word.to_lowercase());
        let of_source = |location: &String| {
            let sql = format!(
                "SELECT DISTINCT \"{key}\" FROM partitions({location}) \
                 WHERE starts_with(lower(CAST(\"{key}\" AS VARCHAR)), {word}) ORDER BY 1 LIMIT {VALUES_MAX}"
            );
            self.first_column(&sql)
        };
        sources.iter().filter_map(|source| source.location.as_ref()).flat_map(of_source).collect()
    }

    /// The first column of an answer as texts; nothing if there is none.
    fn first_column(&self, sql: &str) -> Vec<String> {
        self.remembered(sql, || {
            let Ok(answer) = self.session.query(sql) else { return Vec::new() };
            let options = FormatOptions::default();
            let mut values = Vec::new();
            for batch in answer.batches() {
                let Ok(format) = ArrayFormatter::try_new(batch.column(0), &options) else {
                    continue;
                };
                values.extend((0..batch.column(0).len()).map(|row| format.value(row).to_string()));
            }
            values
        })
    }

    fn remembered(&self, key: &str, look: impl FnOnce() -> Vec<String>) -> Vec<String> {
        if let Some((when, found)) = self.known.borrow().get(key)
            && when.elapsed() < FRESH
        {
            return found.clone();
        }
        let found = look();
        if found.is_empty() {
            // It may be made in a moment.
            return found;
        }
        self.known.borrow_mut().insert(key.to_string(), (Instant::now(), found.clone()));
        found
    }
}

/// The keywords that may follow a text, as the parser sees it; all where the text itself is wrong.
fn fitting(before: &str) -> impl Iterator<Item = &'static str> {
    let before = before.trim_end().to_string();
    let here = following(&before);
    let goes_on = {
        let before = before.clone();
        move |text: &str| following(&format!("{before} {text}")) != Following::Nothing
    };
    // Where a name may stand, the parser takes many a keyword for one; a comma tells which.
    let takes_names = goes_on("a_name");
    // One row needs no FETCH FIRST, and FROM begins with the same letter.
    let reads = pieces(&before)
        .iter()
        .any(|piece| before[piece.range.clone()].eq_ignore_ascii_case("from"));
    let keywords = KEYWORDS.into_iter().filter(move |keyword| reads || *keyword != "FETCH FIRST");
    keywords.filter(move |keyword| {
        let is_value = here == Following::Value && VALUES.contains(keyword);
        let first = keyword.split(' ').next().unwrap_or_default();
        let is_name = || takes_names && goes_on(&format!("{first}, a_name"));
        // The parser sees this one respelled.
        let is_own = *keyword == "POSITIONAL JOIN" && here == Following::Other;
        // Without a number it is nothing yet.
        let written = keyword.replace("SAMPLE", "SAMPLE 10");
        here == Following::Nothing || goes_on(&written) && (is_value || is_own || !is_name())
    })
}

/// The options of `read_csv` and its kin, where one of them may stand.
fn options_of_call(head: &[Piece], text: &str) -> Option<Vec<String>> {
    let shown = |piece: &Piece| text[piece.range.clone()].to_lowercase();
    let function = shown(head.get(open_bracket(head)?.checked_sub(1)?)?);
    let is_next = head.last().is_some_and(|piece| shown(piece) == ",");
    let reads = function.starts_with("read_") && TABLE_FUNCTIONS.contains(&function.as_str());
    (reads && is_next)
        .then(|| OPTIONS.iter().map(|option| format!("{} => ", option.name)).collect())
}

/// What may stand in the brackets of `COPY .. TO 'path' (`: options, and the words that one takes.
fn words_of_copy(head: &[Piece], text: &str) -> Option<Vec<&'static str>> {
    let shown = |piece: &Piece| text[piece.range.clone()].to_lowercase();
    let target = open_bracket(head)?.checked_sub(1)?;
    let is_copy = shown(head.first()?) == "copy" && head[target].kind == Kind::Text;
    match shown(head.last().filter(|_| is_copy)?).as_str() {
        "(" | "," => Some(copy::OPTIONS.to_vec()),
        "format" => Some(OutputFormat::ALL.map(|(name, _)| name).to_vec()),
        "compression" => Some(Compression::NAMES.to_vec()),
        _ => None,
    }
}

/// The column that what is typed is compared with: `year = `, `year IN (1, `.
fn compared_name(head: &[Piece], text: &str) -> Option<String> {
    let shown = |piece: &Piece| &text[piece.range.clone()];
    let mut rest = head;
    // Back over the list of an IN.
    if let Some(open) = rest.iter().rposition(|piece| piece.kind == Kind::Open)
        && open > 0
        && shown(&rest[open - 1]).eq_ignore_ascii_case("in")
        && rest[open + 1..]
            .iter()
            .all(|piece| matches!(piece.kind, Kind::Number | Kind::Text) || shown(piece) == ",")
    {
        rest = &rest[..open - 1];
    } else {
        let (operator, before) = rest.split_last()?;
        const COMPARING: [&str; 10] =
            ["=", "<>", "!=", "<", ">", "<=", ">=", "like", "ilike", "between"];
        if !COMPARING.contains(&shown(operator).to_lowercase().as_str()) {
            return None;
        }
        rest = before;
    }
    let name = rest.last().filter(|piece| matches!(piece.kind, Kind::Name | Kind::Function))?;
    Some(shown(name).trim_matches('"').to_string())
}

/// The names of CTEs, and the text from WITH up to the end of each.
fn ctes(text: &str) -> Vec<(String, String)> {
    let all: Vec<Piece> =
        pieces(text).into_iter().filter(|piece| piece.kind != Kind::Blank).collect();
    let shown = |piece: &Piece| &text[piece.range.clone()];
    let is = |idx: usize, word: &str| {
        all.get(idx).is_some_and(|piece: &Piece| shown(piece).eq_ignore_ascii_case(word))
    };
    let Some(with) = (0..all.len()).find(|idx| is(*idx, "with")) else { return Vec::new() };
    let mut found = Vec::new();
    for idx in with + 1..all.len() {
        if all[idx].kind != Kind::Name || !is(idx + 1, "as") || !is(idx + 2, "(") {
            continue;
        }
        let Some(close) = closing(&all, idx + 2) else { continue };
        let prefix = &text[all[with].range.start..all[close].range.end];
        found.push((shown(&all[idx]).trim_matches('"').to_string(), prefix.to_string()));
    }
    found
}

/// The bracket that closes one.
fn closing(pieces: &[Piece], open: usize) -> Option<usize> {
    let mut depth = 0_usize;
    for (idx, piece) in pieces.iter().enumerate().skip(open) {
        match piece.kind {
            Kind::Open => depth += 1,
            Kind::Close => {
                depth = depth.saturating_sub(1);
                if depth == 0 {
                    return Some(idx);
                }
            }
            _ => {}
        }
    }
    None
}

/// What stands behind FROM and JOIN.
fn sources(text: &str) -> Vec<Source> {
    let all: Vec<Piece> =
        pieces(text).into_iter().filter(|piece| piece.kind != Kind::Blank).collect();
    let shown = |piece: &Piece| &text[piece.range.clone()];
    let ctes = ctes(text);
    let mut found = Vec::new();
    // Behind the last table: a comma there begins another one.
    let mut behind = usize::MAX;
    for (idx, piece) in all.iter().enumerate() {
        let word = shown(piece).to_lowercase();
        let is_from = ["from", "join", "into", "pivot", "unpivot", "update", "copy"]
            .contains(&word.as_str())
            || idx == behind && word == ",";
        let Some(source) = all.get(idx + 1).filter(|_| is_from) else { continue };
        let end = match source.kind {
            Kind::Text | Kind::Name => idx + 1,
            // The columns of `INSERT INTO t (` look like arguments.
            Kind::Function if word == "into" => idx + 1,
            Kind::Function => match closing(&all, idx + 2) {
                Some(close) => close,
                None => continue,
            },
            // `FROM (SELECT ..) AS q`
            Kind::Open => match closing(&all, idx + 1) {
                Some(close) => close,
                None => continue,
            },
            _ => continue,
        };
        let written = &text[source.range.start..all[end].range.end];
        let mut names = Vec::new();
        if source.kind == Kind::Name || word == "into" {
            names.push(written.trim_matches('"').to_lowercase());
        }
        let mut next = end + 1;
        if all.get(next).is_some_and(|piece| shown(piece).eq_ignore_ascii_case("as")) {
            next += 1;
        }
        if let Some(alias) = all.get(next).filter(|piece| piece.kind == Kind::Name) {
            names.push(shown(alias).trim_matches('"').to_lowercase());
            next += 1;
        }
        behind = next;
        let cte = ctes.iter().find(|(name, _)| name.eq_ignore_ascii_case(written));
        let query = match cte {
            Some((name, prefix)) => format!("{prefix} SELECT * FROM {name}"),
            None => format!("SELECT * FROM {written}"),
        };
        let location = (source.kind == Kind::Text).then(|| written.to_string());
        found.push(Source { query, location, names });
    }
    found
}

/// Entries of the folder that is typed, as far as it is typed; a file ends with `close`.
fn paths(typed: &str, home: Option<&Path>, objects: &Objects, close: &str) -> Vec<String> {
    let (folder, name) =
        typed.rsplit_once('/').map_or(("", typed), |(folder, name)| (folder, name));
    let shown = if typed.contains('/') { format!("{folder}/") } else { String::new() };
    let wanted =
        |own: &str| own.starts_with(name) && (!own.starts_with('.') || name.starts_with('.'));
    let mut found: Vec<String> = entries(&shown, home, objects)
        .into_iter()
        .filter(|(own, _)| wanted(own))
        .map(|(own, is_folder)| format!("{shown}{own}{}", if is_folder { "/" } else { close }))
        .collect();
    found.sort();
    found
}

/// The names in a folder, and which of them are folders.
fn entries(folder: &str, home: Option<&Path>, objects: &Objects) -> Vec<(String, bool)> {
    if object_store::is_url(folder) {
        let found = objects.look_into(folder).unwrap_or_default();
        let folders = found.folders.into_iter().map(|name| (name, true));
        return folders.chain(found.objects.into_iter().map(|name| (name, false))).collect();
    }
    let place = match (folder.strip_prefix('~'), home) {
        (Some(rest), Some(home)) => home.join(rest.trim_start_matches('/')),
        _ if folder.is_empty() => PathBuf::from("."),
        _ => PathBuf::from(folder),
    };
    let Ok(listing) = std::fs::read_dir(place) else { return Vec::new() };
    let named = |entry: std::fs::DirEntry| {
        Some((entry.file_name().into_string().ok()?, entry.path().is_dir()))
    };
    listing.flatten().filter_map(named).collect()
}

fn plain(texts: Vec<String>) -> Vec<Pair> {
    texts.into_iter().map(|text| Pair { display: text.clone(), replacement: text }).collect()
}

/// What begins with a word, or else all that has its letters; each once.
fn best(mut found: Vec<Pair>, word: &str) -> Vec<Pair> {
    let lower = word.trim_start_matches('"').to_lowercase();
    let begins = |pair: &Pair| pair.display.to_lowercase().starts_with(&lower);
    if found.iter().any(begins) {
        found.retain(begins);
    }
    let mut seen = HashSet::new();
    found.retain(|pair| seen.insert(pair.replacement.clone()));
    found
}

/// The columns and tables that fit a word, in quotes where they would be no names without.
fn names_like(names: &[String], word: &str) -> Vec<Pair> {
    let typed = word.strip_prefix('"');
    let mut found = matching(names.iter().map(String::as_str), typed.unwrap_or(word));
    for pair in &mut found {
        if typed.is_some() || !is_plain_name(&pair.replacement) {
            pair.replacement = format!("\"{}\"", pair.replacement.replace('"', "\"\""));
        }
    }
    found
}

/// A path, which may end with the quote that closes it, within a literal of SQL.
fn in_literal(path: &str) -> String {
    match path.strip_suffix('\'') {
        Some(inner) => format!("{}'", inner.replace('\'', "''")),
        None => path.replace('\'', "''"),
    }
}

/// Those that begin with a word, without regard to case; else those that have its letters in order.
fn matching<'a>(all: impl Iterator<Item = &'a str>, word: &str) -> Vec<Pair> {
    let lower = word.to_lowercase();
    let (best, rest): (Vec<&str>, Vec<&str>) = all
        .filter(|one| is_like(one, &lower))
        .partition(|one| one.to_lowercase().starts_with(&lower));
    let chosen = if best.is_empty() { rest } else { best };
    plain(chosen.into_iter().map(str::to_string).collect())
}

/// Whether the letters of a word occur in a text in their order, the first of them at its start.
fn is_like(text: &str, lower: &str) -> bool {
    let mut letters = text.chars().flat_map(char::to_lowercase);
    let mut wanted = lower.chars();
    let Some(first) = wanted.next() else { return true };
    letters.next() == Some(first) && wanted.all(|letter| letters.any(|found| found == letter))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::Engine;
    use crate::storage::object_store::in_memory;

    /// What is offered at `|`.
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
    fn what_lies_in_a_bucket_is_known() {
        assert_eq!(offered("FROM 's3://b/sal|"), ["s3://b/sales/", "s3://b/salt.csv'"]);
        assert_eq!(offered("FROM 's3://b/sales/year=2024/|"), ["s3://b/sales/year=2024/a.csv'"]);
        assert_eq!(offered("FROM 's3://b/sales' WHERE year = |"), ["2023", "2024"]);
        assert!(offered("FROM 's3://|").is_empty());
    }

    #[test]
    fn what_fits_at_the_cursor_is_offered() {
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
        // Where a column begins so, no function is in its way.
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
            // Where the parser gives up all of a CASE, nobody knows, and all are offered.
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
    fn names_that_the_statement_makes_are_known() {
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
    fn values_of_partition_keys_are_known() {
        let years = offered("SELECT * FROM 'testdata/sales' WHERE year = |");
        assert!(
            years.len() > 1 && years.iter().all(|year| year.parse::<u32>().is_ok()),
            "{years:?}"
        );
        assert_eq!(offered("SELECT * FROM 'testdata/sales' WHERE year IN (2023, |"), years);
        assert_ne!(offered("SELECT * FROM 'testdata/sales' WHERE amount = |"), years);
    }

    #[test]
    fn letters_in_order_find_what_no_beginning_finds() {
        assert_eq!(offered("SELECT l_rtf| FROM 'testdata/tpch/lineitem.csv'"), ["l_returnflag"]);
        assert!(offered("SET swath.re|").contains(&"swath.reuse".to_string()));
    }
}
