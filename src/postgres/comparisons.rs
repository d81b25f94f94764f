//! Keeps a statement from comparing the text of values that PostgreSQL compares by other rules.
//!
//! ```text
//!                          ordered   joined    grouped    equal to a literal
//! char(n)                  yes       yes       yes        unless it ends in a space
//! one text for each value  no        yes       yes        if it is written as the server does
//! several, as in citext    no        no        if the rows of the table agree with the server's
//! ```
//!
//! The checks that need the server run before the first scan.

use std::sync::Arc;

use swath_common::error::{Error, ErrorCode, Result};
use swath_common::units::quote_literal;
use tokio_postgres::types::Type;

use super::connection::{quote_name, quote_text};
use super::snapshot::Precondition;
use super::table::{Column, PostgresTable};
use super::types::{Comparison, Conversion};

/// How a statement compares the values of a column.
#[derive(Debug, Clone, Copy)]
pub enum Use<'a> {
    /// By their order.
    Order,
    /// For equality with other values, as a join does.
    Join,
    /// For equality with each other.
    Group,
    /// For equality with this string.
    Literal(&'a str),
    /// With a LIKE pattern.
    Pattern,
}

impl PostgresTable {
    /// Whether [`PostgresTable::check_use`] can fail.
    pub fn has_own_comparisons(&self) -> bool {
        self.columns.iter().any(|column| column.kind.comparison != Comparison::Alike)
    }

    /// # Errors
    /// When the result could differ from PostgreSQL's. The scan can also fail for that reason.
    pub fn check_use(&self, position: usize, usage: Use<'_>) -> Result<()> {
        let column = &self.columns[position];
        // The server must not evaluate a view or a query a second time.
        let can_ask = !self.origin.is_computed && !column.kind.is_array;
        match (column.kind.comparison, usage) {
            (Comparison::Padded, Use::Literal(text)) if text.ends_with(' ') => {
                Err(misspelled(column, text, text.trim_end_matches(' ')))
            }
            (Comparison::Alike | Comparison::Padded, _) => Ok(()),
            (_, Use::Order) => Err(refusal(column, "order").hint(format!(
                "to order it on the server: postgres_query('database', \
                     'SELECT *, rank() OVER (ORDER BY {}) AS position FROM ...')",
                quote_name(&column.name).replace('\'', "''")
            ))),
            // The server would take the text of a whole array for that of an item.
            (_, Use::Literal(text)) if column.kind.is_array && text.starts_with(['{', '[']) => {
                Err(refusal(column, "compare"))
            }
            (Comparison::OneText, Use::Literal(text)) => {
                self.require_usual_spelling(column, text);
                Ok(())
            }
            (Comparison::OneText, _) => Ok(()),
            (_, Use::Pattern) if !column.kind.ignores_case() => Ok(()),
            (_, Use::Literal(text)) if column.kind.scalar == Type::JSONB && is_json_word(text) => {
                Ok(())
            }
            (_, Use::Literal(text)) if can_ask => {
                self.require_only_spelling(column, text);
                Ok(())
            }
            (_, Use::Group) if can_ask => {
                self.require_one_spelling_each(column);
                Ok(())
            }
            _ => Err(refusal(column, "compare")),
        }
    }

    /// A literal must be the text that the server prints for its value.
    fn require_usual_spelling(&self, column: &Column, text: &str) {
        let printed = Conversion::Text.apply(&cast_literal(column, text));
        let sql = format!("SELECT {printed} WHERE {printed} <> {}", quote_text(text));
        let text = text.to_string();
        self.require_no_row(column, sql, move |column, found| misspelled(column, &text, &found[0]));
    }

    /// No row may be equal to a literal and have another text.
    fn require_only_spelling(&self, column: &Column, text: &str) {
        let printed = exact_text(column);
        let sql = format!(
            "SELECT {}, {printed} FROM {} WHERE {} = {} AND {printed} <> {0} LIMIT 1",
            quote_text(text),
            self.aliased_relation(),
            column.alias,
            cast_literal(column, text),
        );
        self.require_no_row(column, sql, equal_spellings);
    }

    /// No two rows may be equal and have different text.
    fn require_one_spelling_each(&self, column: &Column) {
        let printed = exact_text(column);
        let sql = format!(
            "SELECT min({printed}), max({printed}) FROM {} GROUP BY {} \
             HAVING min({printed}) <> max({printed}) LIMIT 1",
            self.aliased_relation(),
            column.alias,
        );
        self.require_no_row(column, sql, equal_spellings);
    }

    fn require_no_row(
        &self,
        column: &Column,
        sql: String,
        explain_row: impl Fn(&Column, &[String]) -> Error + Send + Sync + 'static,
    ) {
        let action = format!("compare `{}` of {} in", column.name, self.origin.shown);
        let column = column.clone();
        let violation = move |found: Result<Vec<String>>| match found {
            Ok(row) => explain_row(&column, &row),
            // The type has no equality, or the literal is none of its values.
            Err(error) if error.code() != ErrorCode::ConnectionFailure => {
                with_hints(error, &column, "compare")
            }
            Err(error) => error,
        };
        self.snapshot.require(Precondition { sql, action, violation: Some(Arc::new(violation)) });
    }
}

/// Whether a string stands for a JSON value that has one spelling, unlike a number or a document.
fn is_json_word(text: &str) -> bool {
    !text.trim_start().starts_with(|first: char| first.is_ascii_digit() || "-[{".contains(first))
}

fn exact_text(column: &Column) -> String {
    format!("({}) COLLATE \"C\"", Conversion::Text.apply(&column.alias))
}

fn cast_literal(column: &Column, text: &str) -> String {
    let scalar = &column.kind.scalar;
    format!("{}::{}.{}", quote_text(text), quote_name(scalar.schema()), quote_name(scalar.name()))
}

fn refusal(column: &Column, verb: &str) -> Error {
    let message = format!(
        "cannot {verb} `{}` as PostgreSQL does: its type {} is read as text",
        column.name,
        column.kind.scalar.name()
    );
    with_hints(Error::sql(message), column, verb)
}

fn equal_spellings(column: &Column, found: &[String]) -> Error {
    let message = format!(
        "cannot compare `{}` as PostgreSQL does: {} and {} are equal there, but are read as text",
        column.name,
        quote_literal(&found[0]),
        quote_literal(&found[1]),
    );
    with_hints(Error::data(message), column, "compare")
}

fn with_hints(mut error: Error, column: &Column, verb: &str) -> Error {
    let name = quote_name(&column.name);
    if column.kind.ignores_case() && !column.kind.is_array {
        error = error.hint(format!("to ignore case, as citext does: lower({name})"));
    }
    let brackets = if column.kind.is_array { "[]" } else { "" };
    error
        .with_code(ErrorCode::AmbiguousInput)
        .hint(format!("to {verb} the text as it is written: {name}::VARCHAR{brackets}"))
}

fn misspelled(column: &Column, written: &str, usual: &str) -> Error {
    let message = format!(
        "cannot compare `{}` with {}: its values are read as text, in which that one is {}",
        column.name,
        quote_literal(written),
        quote_literal(usual),
    );
    Error::sql(message)
        .with_code(ErrorCode::AmbiguousInput)
        .hint(format!("write {}", quote_literal(usual)))
}
