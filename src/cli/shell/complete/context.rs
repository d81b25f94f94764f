//! Cursor context: what the tokens around the cursor expect, and which tables are in scope.
//!
//! The statement is usually incomplete, so this works on tokens instead of a syntax tree.

use swath_dataset::options::OPTIONS;
use swath_engine::write;
use swath_output::{Compression, OutputFormat};
use swath_sql::locations::sources::TABLE_FUNCTIONS;

use crate::shell::lexer::{Kind, Lexeme, tokenize};

/// A table, location or subquery that a statement reads.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Source {
    /// A query that selects all its columns.
    pub(super) query: String,
    /// Its name and alias, in lower case.
    pub(super) names: Vec<String>,
}

/// Whether a type follows: `x::`, `CAST(x AS`.
pub(super) fn takes_type(head: &[Lexeme], text: &str) -> bool {
    let text_of = |token: &Lexeme| text[token.range.clone()].to_lowercase();
    let Some((last, before)) = head.split_last() else { return false };
    if text_of(last) == "::"
        || text_of(last) == ":" && before.last().is_some_and(|token| text_of(token) == ":")
    {
        return true;
    }
    let call =
        open_bracket(before).and_then(|open| Some(text_of(before.get(open.checked_sub(1)?)?)));
    text_of(last) == "as" && call.is_some_and(|call| call == "cast" || call == "try_cast")
}

/// The index of the innermost bracket that is still open at the end of `tokens`.
fn open_bracket(tokens: &[Lexeme]) -> Option<usize> {
    let mut depth = 0;
    tokens.iter().rposition(|token| {
        depth += match token.kind {
            Kind::Close => 1,
            Kind::Open => -1,
            _ => 0,
        };
        depth < 0
    })
}

/// Whether only a column name can follow: `UPDATE t SET`, `USING (`, `INSERT INTO t (`.
pub(super) fn takes_column(head: &[Lexeme], text: &str) -> bool {
    let words: Vec<String> =
        head.iter().map(|token| text[token.range.clone()].to_lowercase()).collect();
    let (Some(verb), Some(last)) = (words.first(), words.last()) else { return false };
    let is_next = |word: &str| last == word || last == "," && words.iter().any(|one| one == word);
    let open = words.iter().rposition(|word| word == "(" || word == ")");
    let opens_after = |word: &str, distance: usize| {
        let at =
            open.filter(|open| words[*open] == "(").and_then(|open| open.checked_sub(distance));
        at.is_some_and(|at| words[at] == word)
    };
    match verb.as_str() {
        "update" if is_next("set") => true,
        "pivot" | "unpivot" if is_next("on") => true,
        _ => {
            ["using", "partition_by"].iter().any(|word| opens_after(word, 1))
                || opens_after("into", 2)
        }
    }
}

/// The options of `read_csv` and the other readers, if one is allowed at the cursor.
pub(super) fn reader_options(head: &[Lexeme], text: &str) -> Option<Vec<String>> {
    let text_of = |token: &Lexeme| text[token.range.clone()].to_lowercase();
    let function = text_of(head.get(open_bracket(head)?.checked_sub(1)?)?);
    let is_next = head.last().is_some_and(|token| text_of(token) == ",");
    let reads = function.starts_with("read_") && TABLE_FUNCTIONS.contains(&function.as_str());
    (reads && is_next)
        .then(|| OPTIONS.iter().map(|option| format!("{} => ", option.name)).collect())
}

/// The candidates inside `COPY .. TO 'path' (`: option names, or the values of an option.
pub(super) fn copy_options(head: &[Lexeme], text: &str) -> Option<Vec<&'static str>> {
    let text_of = |token: &Lexeme| text[token.range.clone()].to_lowercase();
    let target = open_bracket(head)?.checked_sub(1)?;
    let is_copy = text_of(head.first()?) == "copy" && head[target].kind == Kind::Text;
    match text_of(head.last().filter(|_| is_copy)?).as_str() {
        "(" | "," => Some(write::OPTION_DOCS.map(|(name, ..)| name).to_vec()),
        "format" => Some(OutputFormat::ALL.map(|(name, _)| name).to_vec()),
        "compression" => Some(Compression::NAMES.to_vec()),
        _ => None,
    }
}

/// The column that the value at the cursor is compared with: `year = `, `year IN (1, `.
pub(super) fn compared_column(head: &[Lexeme], text: &str) -> Option<String> {
    let text_of = |token: &Lexeme| &text[token.range.clone()];
    let mut rest = head;
    // Skip backwards over an IN list.
    if let Some(open) = rest.iter().rposition(|token| token.kind == Kind::Open)
        && open > 0
        && text_of(&rest[open - 1]).eq_ignore_ascii_case("in")
        && rest[open + 1..]
            .iter()
            .all(|token| matches!(token.kind, Kind::Number | Kind::Text) || text_of(token) == ",")
    {
        rest = &rest[..open - 1];
    } else {
        let (operator, before) = rest.split_last()?;
        const COMPARING: [&str; 10] =
            ["=", "<>", "!=", "<", ">", "<=", ">=", "like", "ilike", "between"];
        if !COMPARING.contains(&text_of(operator).to_lowercase().as_str()) {
            return None;
        }
        rest = before;
    }
    let name = rest.last().filter(|token| matches!(token.kind, Kind::Name | Kind::Function))?;
    Some(text_of(name).trim_matches('"').to_string())
}

/// The names of CTEs, and the text from WITH up to the end of each.
pub(super) fn ctes(text: &str) -> Vec<(String, String)> {
    let all: Vec<Lexeme> =
        tokenize(text).into_iter().filter(|token| token.kind != Kind::Whitespace).collect();
    let text_of = |token: &Lexeme| &text[token.range.clone()];
    let is = |idx: usize, word: &str| {
        all.get(idx).is_some_and(|token: &Lexeme| text_of(token).eq_ignore_ascii_case(word))
    };
    let Some(with) = (0..all.len()).find(|idx| is(*idx, "with")) else { return Vec::new() };
    let mut found = Vec::new();
    for idx in with + 1..all.len() {
        if all[idx].kind != Kind::Name || !is(idx + 1, "as") || !is(idx + 2, "(") {
            continue;
        }
        let Some(close) = closing_bracket(&all, idx + 2) else { continue };
        let prefix = &text[all[with].range.start..all[close].range.end];
        found.push((text_of(&all[idx]).trim_matches('"').to_string(), prefix.to_string()));
    }
    found
}

/// The index of the bracket that matches the one at `open`.
fn closing_bracket(tokens: &[Lexeme], open: usize) -> Option<usize> {
    let mut depth = 0_usize;
    for (idx, token) in tokens.iter().enumerate().skip(open) {
        match token.kind {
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

/// The sources of a statement: what follows FROM, JOIN, INTO and similar keywords.
pub(super) fn find_sources(text: &str) -> Vec<Source> {
    let all: Vec<Lexeme> =
        tokenize(text).into_iter().filter(|token| token.kind != Kind::Whitespace).collect();
    let text_of = |token: &Lexeme| &text[token.range.clone()];
    let ctes = ctes(text);
    let mut found = Vec::new();
    // The index after the previous source. A comma there begins another one.
    let mut after_source = usize::MAX;
    for (idx, token) in all.iter().enumerate() {
        let word = text_of(token).to_lowercase();
        let is_from = ["from", "join", "into", "pivot", "unpivot", "update", "copy"]
            .contains(&word.as_str())
            || idx == after_source && word == ",";
        let Some(source) = all.get(idx + 1).filter(|_| is_from) else { continue };
        let end = match source.kind {
            Kind::Text | Kind::Name => idx + 1,
            // The columns of `INSERT INTO t (` look like arguments.
            Kind::Function if word == "into" => idx + 1,
            Kind::Function => match closing_bracket(&all, idx + 2) {
                Some(close) => close,
                None => continue,
            },
            // `FROM (SELECT ..) AS q`
            Kind::Open => match closing_bracket(&all, idx + 1) {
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
        if all.get(next).is_some_and(|token| text_of(token).eq_ignore_ascii_case("as")) {
            next += 1;
        }
        if let Some(alias) = all.get(next).filter(|token| token.kind == Kind::Name) {
            names.push(text_of(alias).trim_matches('"').to_lowercase());
            next += 1;
        }
        after_source = next;
        let cte = ctes.iter().find(|(name, _)| name.eq_ignore_ascii_case(written));
        let query = match cte {
            Some((name, prefix)) => format!("{prefix} SELECT * FROM {name}"),
            None => format!("SELECT * FROM {written}"),
        };
        found.push(Source { query, names });
    }
    found
}
