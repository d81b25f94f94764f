//! The grammar: recursive descent for statements, and for every construct that contains a query, a
//! table, a type or a window. sqlparser parses the operators between them, and calls back through
//! the dialect.
//!
//! A statement becomes swath's own node. A query becomes sqlparser's: a shorthand gives the nodes
//! of its long form, and syntax without a node gives a [marker](super::markers). Lookahead decides
//! between alternatives, so a syntax error is reported where it is.

mod alter;
mod attach;
mod call;
mod copy;
mod create;
mod create_table;
mod create_view;
mod dml;
mod explain;
mod expr;
mod external_table;
mod from;
mod inspect;
mod join;
mod maintain;
mod merge;
mod other_statements;
mod pipe;
mod pivot;
mod query;
mod sample;
mod secret;
mod select;
mod statement;
mod transaction;
mod types;
mod window;

use std::cell::Cell;

pub(crate) use copy::parse_exported_copy;
pub use create::split_overloads;
use datafusion::error::DataFusionError;
use datafusion::sql::sqlparser::parser::{Parser, ParserError};
use datafusion::sql::sqlparser::tokenizer::Location;
pub(crate) use expr::omitted_bound;
pub(super) use expr::{parse_infix, parse_prefix};
pub(super) use query::is_query_in_parens;
pub(crate) use query::parse_query;
pub(crate) use select::parse_items;
pub(super) use statement::parse_statement;
use swath_common::error::{Error, Result};

use crate::complexity_limits::DEPTH_MAX;

/// The result of a production that can fail with a syntax error or with a refusal.
type Checked<T> = Result<T, DataFusionError>;

/// A refusal of the syntax that starts at a position.
fn refuse<T>(error: Error, start: Location) -> Checked<T> {
    Err(error.at(super::errors::place_of(start)).into())
}

/// Where the next token starts.
fn position(parser: &Parser<'_>) -> Location {
    parser.peek_token_ref().span.start
}

/// Runs a production that can contain itself, with a bounded depth and enough stack.
///
/// sqlparser counts only its own recursion, and its parser has no room for other state.
fn nest<T, E: From<ParserError>>(production: impl FnOnce() -> Result<T, E>) -> Result<T, E> {
    thread_local!(static DEPTH: Cell<usize> = const { Cell::new(0) });
    struct Restore(usize);
    impl Drop for Restore {
        fn drop(&mut self) {
            DEPTH.set(self.0);
        }
    }
    let outer = Restore(DEPTH.replace(DEPTH.get() + 1));
    if outer.0 >= DEPTH_MAX {
        return Err(ParserError::RecursionLimitExceeded.into());
    }
    stacker::maybe_grow(512 << 10, 4 << 20, production)
}
