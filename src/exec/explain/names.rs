//! Prints the names of columns and functions, and tells a user's names from generated ones.

use datafusion::sql::sqlparser::keywords::{
    ALL_KEYWORDS, ALL_KEYWORDS_INDEX, Keyword, RESERVED_FOR_COLUMN_ALIAS,
};
use swath_common::row_edits::ROW_ID;
use swath_common::terminal::escape_control;
use swath_common::units::HIDDEN;

use super::expr::Sql;

/// What the columns start with that swath or DataFusion adds to a plan.
const GENERATED_PREFIX: &str = "__";

/// Whether the user may have written this alias. If not, its expression is shown instead, which is
/// never wrong.
pub(super) fn is_written(alias: &str) -> bool {
    let is_word = |word: &str| !word.is_empty() && word.chars().all(is_word_character);
    // DataFusion names an expression by its text, such as `x IS NULL`, and our rules number theirs.
    let is_generated = |word: &str| {
        word.chars().all(|c| c.is_ascii_digit())
            || word.chars().all(|c| c.is_ascii_uppercase()) && needs_quotes(word)
    };
    !alias.starts_with(GENERATED_PREFIX)
        && alias.split(' ').all(|word| is_word(word) && !is_generated(word))
}

/// A column by the name that it has in its source.
pub(super) fn stored(name: &str) -> Sql {
    if name == ROW_ID {
        return Sql::atom("rowid");
    }
    if let Some(column) = name.strip_prefix("__swath_text_") {
        return Sql::atom(format!("{}::VARCHAR", identifier(column)));
    }
    let added = [HIDDEN, "__swath_", GENERATED_PREFIX].map(|prefix| name.strip_prefix(prefix));
    identifier(added.into_iter().flatten().next().unwrap_or(name))
}

pub(super) fn identifier(name: &str) -> Sql {
    if needs_quotes(name) {
        Sql::atom(format!("\"{}\"", escape_control(name, &[]).replace('"', "\"\"")))
    } else {
        Sql::atom(name)
    }
}

/// The name of a function without the prefixes of our internal ones.
pub(super) fn function(mut name: &str) -> &str {
    let prefixes = ["swath_keyed_", "swath_window_", "swath_filtered_", "swath_"];
    while let Some(rest) = prefixes.iter().find_map(|prefix| name.strip_prefix(prefix)) {
        name = rest;
    }
    name
}

fn is_word_character(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

fn needs_quotes(name: &str) -> bool {
    use Keyword::{AND, AS, CASE, FALSE, IN, IS, LIKE, NOT, NULL, ON, OR, TRUE};
    let position = ALL_KEYWORDS.binary_search(&name.to_ascii_uppercase().as_str());
    let is_reserved = position.is_ok_and(|position| {
        let keyword = ALL_KEYWORDS_INDEX[position];
        RESERVED_FOR_COLUMN_ALIAS.contains(&keyword)
            || [AND, AS, CASE, FALSE, IN, IS, LIKE, NOT, NULL, ON, OR, TRUE].contains(&keyword)
    });
    is_reserved
        || !name.starts_with(|c: char| c.is_alphabetic() || c == '_')
        || !name.chars().all(is_word_character)
}
