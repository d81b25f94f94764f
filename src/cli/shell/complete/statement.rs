//! Completion inside a SQL statement: one function for each kind of cursor position.
//!
//! The positions are tried from the most specific to the most general, and the first that applies
//! supplies all candidates.

use rustyline::completion::Pair;
use swath_common::units::quote_literal;
use swath_functions::registry::{Property, has_property};
use swath_sql::locations::sources::TABLE_FUNCTIONS;
use swath_sql::parser::{Following, following};

use super::Completion;
use super::context::{
    Source, compared_column, copy_options, ctes, find_sources, reader_options, takes_column,
    takes_type,
};
use super::paths::{escape_path, list_paths};
use super::ranking::{match_case, matching, matching_names, rank, to_pairs};
use super::words::{PARTS, TYPES, VALUES, keyword_continuations, valid_keywords};
use crate::shell::lexer::{Kind, Lexeme, tokenize};

/// The keywords that a table name follows.
const BEFORE_TABLE: [&str; 7] = ["from", "join", "into", "table", "view", "describe", "summarize"];

/// The word at the cursor and what surrounds it.
struct Cursor<'a> {
    /// The whole statement.
    text: &'a str,
    /// The tokens before the word, without whitespace.
    head: Vec<Lexeme>,
    /// The byte offset of the word.
    start: usize,
    /// The part of the word before the cursor; may be empty.
    word: &'a str,
    /// The tables that the statement reads.
    sources: Vec<Source>,
}

impl<'a> Cursor<'a> {
    fn new(text: &'a str, cursor: usize) -> Self {
        let mut head = tokenize(&text[..cursor]);
        head.retain(|token| token.kind != Kind::Whitespace);
        let is_word = |token: &mut Lexeme| {
            matches!(
                token.kind,
                Kind::Name | Kind::Keyword | Kind::Function | Kind::Number | Kind::Unclosed
            ) && token.range.end == cursor
        };
        let start = head.pop_if(is_word).map_or(cursor, |token| token.range.start);
        let word = &text[start..cursor];
        // The open quote of a name would hide the FROM clause after it.
        let sources = match word.starts_with('"') && text.matches('"').count() % 2 == 1 {
            true => find_sources(&format!("{}{}", &text[..start], &text[cursor..])),
            false => find_sources(text),
        };
        Cursor { text, head, start, word, sources }
    }

    /// The names before the word in `a.b.word`, in lower case and without quotes.
    fn qualifiers(&self) -> Vec<String> {
        let pairs = self.head.rchunks_exact(2).take_while(|pair| self.text_of(&pair[1]) == ".");
        let mut names: Vec<String> =
            pairs.map(|pair| self.text_of(&pair[0]).trim_matches('"').to_lowercase()).collect();
        names.reverse();
        names
    }

    /// Whether a name with this many qualifiers stands where a table does.
    fn follows_table_keyword(&self, qualifier_count: usize) -> bool {
        let before = self.head.iter().rev().nth(2 * qualifier_count);
        before.is_some_and(|it| BEFORE_TABLE.contains(&self.text_of(it).to_lowercase().as_str()))
    }

    fn text_of(&self, token: &Lexeme) -> &'a str {
        &self.text[token.range.clone()]
    }

    /// The token before the word, as it was typed.
    fn previous(&self) -> &'a str {
        self.head.last().map_or("", |token| self.text_of(token))
    }
}

impl Completion {
    /// Returns the offset at which the replacement starts, and the candidates.
    pub(super) fn complete_statement(&self, text: &str, cursor: usize) -> (usize, Vec<Pair>) {
        // Setting names and unquoted paths span several tokens.
        let before = &text[..cursor];
        if let Some(found) =
            self.complete_setting(before).or_else(|| self.complete_unquoted_path(before))
        {
            return found;
        }
        let at = Cursor::new(text, cursor);
        if let Some(typed) = at.word.strip_prefix('\'') {
            return (at.start + 1, self.complete_string(&at, typed));
        }
        let found = self
            .complete_object_name(&at)
            .or_else(|| complete_fixed_word(&at))
            .or_else(|| self.complete_partition_value(&at))
            .or_else(|| complete_reader_option(&at))
            .unwrap_or_else(|| self.complete_expression(&at));
        (at.start, found)
    }

    /// Completes the word after SET, SHOW or RESET.
    fn complete_setting(&self, before: &str) -> Option<(usize, Vec<Pair>)> {
        let (verb, setting) = before.trim_start().split_once(char::is_whitespace)?;
        let words: &[&str] = match verb.to_lowercase().as_str() {
            "show" => &["ALL", "COLUMNS FROM", "FUNCTIONS", "PARTITIONS", "TABLES"],
            "set" => &["VARIABLE"],
            "reset" => &[],
            _ => return None,
        };
        let setting = setting.trim_start();
        if setting.contains([' ', '=']) {
            return None;
        }
        let mut found = self.settings(setting);
        found.extend(matching(words.iter().copied(), setting));
        Some((before.len() - setting.len(), found))
    }

    /// Completes a path that was typed without quotes, and adds them.
    fn complete_unquoted_path(&self, before: &str) -> Option<(usize, Vec<Pair>)> {
        let path = before.rsplit(char::is_whitespace).next()?;
        let start = before.len() - path.len();
        let verb = before[..start].trim_end().rsplit(char::is_whitespace).next()?.to_lowercase();
        let is_path = path.contains(std::path::is_separator) && !path.contains(['\'', '"', '(']);
        if !is_path || !["from", "join", "describe", "summarize"].contains(&verb.as_str()) {
            return None;
        }
        let found = list_paths(path, self.home.as_deref(), self.session.objects(), "'");
        let quoted = found.iter().map(|path| format!("'{}", escape_path(path))).collect();
        Some((start, to_pairs(quoted)))
    }

    /// Completes an open string literal: a partition value, a date part or a path.
    fn complete_string(&self, at: &Cursor<'_>, typed: &str) -> Vec<Pair> {
        if let Some(key) = compared_column(&at.head, at.text) {
            let values = self.partition_values(&at.sources, &key, typed);
            if !values.is_empty() {
                let values: Vec<String> =
                    values.iter().map(|value| format!("{}'", value.replace('\'', "''"))).collect();
                return matching(values.iter().map(String::as_str), typed);
            }
        }
        if let [.., function, open] = at.head.as_slice()
            && at.text_of(open) == "("
            && has_property(&at.text_of(function).to_lowercase(), Property::TakesDatePart)
        {
            let parts = PARTS.map(|part| format!("{part}'"));
            return matching(parts.iter().map(String::as_str), typed);
        }
        let objects = self.session.objects();
        let found = list_paths(&typed.replace("''", "'"), self.home.as_deref(), objects, "'");
        to_pairs(found.iter().map(|path| escape_path(path)).collect())
    }

    /// Completes a qualified column, a struct field, a table or a prepared statement.
    fn complete_object_name(&self, at: &Cursor<'_>) -> Option<Vec<Pair>> {
        let previous = at.previous().to_lowercase();
        let qualifiers = at.qualifiers();
        if let Some((first, rest)) = qualifiers.split_first() {
            let attached = self.attached_names(&qualifiers);
            if !attached.is_empty() && at.follows_table_keyword(qualifiers.len()) {
                return Some(rank(matching_names(&attached, at.word), at.word));
            }
            // A table alias hides a struct column of the same name.
            let aliased = at.sources.iter().find(|source| source.names.contains(first));
            let names = match aliased {
                Some(source) => self.fields(source, rest),
                None => {
                    at.sources.iter().flat_map(|source| self.fields(source, &qualifiers)).collect()
                }
            };
            return Some(rank(matching_names(&names, at.word), at.word));
        }
        if BEFORE_TABLE.contains(&previous.as_str()) {
            let mut tables = self.session.table_names();
            tables.extend(ctes(at.text).into_iter().map(|(name, _)| name));
            tables.extend(self.attached_names(&[]));
            let mut found = matching_names(&tables, at.word);
            // All but one take a path as their first argument.
            let functions = TABLE_FUNCTIONS.iter().copied().map(|name| match name {
                "generate_series" => format!("{name}("),
                _ => format!("{name}('"),
            });
            let functions: Vec<String> = functions.collect();
            let mut registered = self.session.registered_table_functions();
            registered.iter_mut().for_each(|name| name.push('('));
            let functions = functions.iter().chain(&registered);
            found.extend(matching(functions.map(String::as_str), at.word));
            return Some(rank(found, at.word));
        }
        ["execute", "deallocate"]
            .contains(&previous.as_str())
            .then(|| matching_names(&self.session.prepared_names(), at.word))
    }

    /// What can follow the start of the name of an attached table: a database, a schema or a table.
    /// The tables of a default schema also follow their database.
    fn attached_names(&self, qualifiers: &[String]) -> Vec<String> {
        let mut names = std::collections::BTreeSet::new();
        for parts in self.session.attached_tables() {
            if !parts.iter().zip(qualifiers).all(|(part, typed)| part.to_lowercase() == *typed) {
                continue;
            }
            if qualifiers.len() == 1 && ["main", "public"].contains(&parts[1].as_str()) {
                names.insert(parts[2].clone());
            }
            names.extend(parts.into_iter().nth(qualifiers.len()));
        }
        names.into_iter().collect()
    }

    /// Completes the literal that a partition key is compared with.
    fn complete_partition_value(&self, at: &Cursor<'_>) -> Option<Vec<Pair>> {
        let key = compared_column(&at.head, at.text)?;
        let to_literal = |value: String| {
            if value.parse::<f64>().is_ok() { value } else { quote_literal(&value) }
        };
        let values = self.partition_values(&at.sources, &key, at.word);
        let literals: Vec<String> = values.into_iter().map(to_literal).collect();
        (!literals.is_empty()).then(|| matching(literals.iter().map(String::as_str), at.word))
    }

    /// Completes columns, aliases, functions and keywords.
    fn complete_expression(&self, at: &Cursor<'_>) -> Vec<Pair> {
        let (word, before) = (at.word, &at.text[..at.start]);
        if word.is_empty() && at.head.is_empty() {
            return Vec::new();
        }
        // A value or a table is never directly followed by another one.
        let takes_value = takes_column(&at.head, at.text) || following(before) != Following::Other;
        if word.is_empty() && !takes_value {
            return matching(valid_keywords(before), word);
        }
        let columns = if takes_value { self.columns_in_scope(at) } else { Vec::new() };
        let mut found = matching_names(&columns, word);
        if word.is_empty() {
            return rank(found, word);
        }
        let lower = word.to_lowercase();
        let is_column = found.iter().any(|pair| pair.display.to_lowercase().starts_with(&lower));
        if takes_value {
            // The unfinished word may itself have been taken for a table alias.
            let names =
                at.sources.iter().flat_map(|source| source.names.iter().map(String::as_str));
            found.extend(matching(names.filter(|name| !name.eq_ignore_ascii_case(word)), word));
            // There are hundreds of functions, which would hide a matching column.
            if !is_column {
                found.extend(self.functions(&lower));
            }
        }
        let is_useful = |keyword: &&str| !is_column || VALUES.contains(keyword);
        found.extend(match_case(matching(valid_keywords(before).filter(is_useful), word), word));
        rank(found, word)
    }

    /// The columns of all sources, and the aliases defined so far: `count(*) AS films`. Until there
    /// is a source, any known table may become one.
    fn columns_in_scope(&self, at: &Cursor<'_>) -> Vec<String> {
        let aliases = at.head.windows(2).filter(|pair| {
            pair[1].kind == Kind::Name && at.text_of(&pair[0]).eq_ignore_ascii_case("as")
        });
        let aliases = aliases.map(|pair| at.text_of(&pair[1]).trim_matches('"').to_string());
        let is_open = at.sources.is_empty() && !at.word.is_empty();
        let known = if is_open { self.known_sources() } else { Vec::new() };
        let sources = at.sources.iter().chain(&known);
        sources.flat_map(|source| self.fields(source, &[])).chain(aliases).collect()
    }
}

/// Completes a COPY option, a type name, or the rest of a keyword such as ORDER BY.
fn complete_fixed_word(at: &Cursor<'_>) -> Option<Vec<Pair>> {
    let (word, previous) = (at.word, at.previous());
    if let Some(words) = copy_options(&at.head, at.text) {
        return Some(match_case(matching(words.into_iter(), word), word));
    }
    if takes_type(&at.head, at.text) {
        let typed = if word.is_empty() { previous } else { word };
        return Some(match_case(matching(TYPES.into_iter(), word), typed));
    }
    let rest = matching(keyword_continuations(previous).into_iter(), word);
    (!rest.is_empty()).then(|| match_case(rest, previous))
}

/// Completes a named option of `read_csv` and the other reader functions.
fn complete_reader_option(at: &Cursor<'_>) -> Option<Vec<Pair>> {
    let options = reader_options(&at.head, at.text)?;
    Some(matching(options.iter().map(String::as_str), at.word))
}
