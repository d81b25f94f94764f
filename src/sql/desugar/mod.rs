//! Desugaring: syntax that is shorthand for other syntax.
//!
//! The binder asks for the plain form of each expression that it meets ([`rewrite_expr`]), so it
//! knows what the user wrote. These rewrites know neither columns nor types. They build nodes with
//! `ast::build`, so they cannot fail to parse, and source spans survive.
//!
//! ```text
//! a ^ b, TRY(CAST(..))            power(a, b), TRY_CAST(..)
//! = ANY (..), <> ALL (..)         IN (..), NOT IN (..)
//! a COLLATE NOCASE = b, a GLOB p  lower(a) = lower(b), regexp_like(a, ..)
//! j -> 'a', j ->> '$.a.b'         json_get_json(j, 'a'), json_as_text(j, 'a', 'b')
//! OVER (w ORDER BY x)             OVER (PARTITION BY .. ORDER BY x)
//! SIMILAR TO, AT TIME ZONE        regexp_like, at_time_zone
//! (a, b) IN ((1, 2))              a = 1 AND b = 2
//! ```
//!
//! Literals and the clauses of queries are rewritten earlier ([`Clauses`]), while tables are
//! resolved.

mod clauses;
mod collation;
pub mod derived_tables;
mod expr;
pub(crate) mod item_names;
pub(super) mod json_operators;
mod literals;
mod named_windows;
mod row_values;
mod series;
mod subqueries;
pub(super) mod to_char;

use datafusion::execution::SessionState;
use datafusion::logical_expr::Volatility;
use datafusion::sql::sqlparser::ast;
use swath_common::error::{Error, ErrorKind, Result};
use swath_functions::registry::{Property, has_property};

pub(crate) use self::clauses::Clauses;
pub(crate) use self::expr::substring_start;
pub use self::item_names::{name_described, name_parts};
pub(crate) use self::literals::double;
pub use self::literals::literal;
pub(crate) use self::named_windows::undefined_window;
pub(crate) use self::row_values::{
    BY_ROW_SHAPE, COMPARED_ROWS, ROW_COMPARISON, ROW_SEARCH, rewrite_in_as_exists,
};
pub(crate) use self::series::series_function;
use super::statement::change::ChangeKind;
use crate::ast::call_sites::is_nullary;
use crate::ast::inspect;
use crate::ast::visit::has;
use crate::binder::has_packed_operands;
use crate::built_in::{self, list_called};
use crate::error_span::locate_call;
use crate::survey::Surveyed;

/// `swath_by_type(value, 'list', a, b)` stands for `a` if the value is a list, and otherwise for
/// `b`. It leaves an overload of a rewrite or a built-in function to the binder. The other kinds of
/// types are 'string', 'interval', 'timestamptz' and 'datetime'.
pub(crate) const BY_TYPE: &str = "swath_by_type";

/// `swath_tried_division(a % b)` marks a `%` or `//` that may return NULL instead of failing,
/// because it is within TRY. The binder knows for which types a zero divisor is an error.
pub(crate) const TRIED_DIVISION: &str = "swath_tried_division";

/// The functions of a session, by lower-case name.
#[derive(Clone, Copy)]
pub(crate) struct Functions<'a>(pub(crate) &'a SessionState);

impl Functions<'_> {
    fn is_aggregate(self, name: &str) -> bool {
        self.0.aggregate_functions().contains_key(name)
    }

    fn is_aggregate_or_window(self, name: &str) -> bool {
        self.is_aggregate(name) || self.0.window_functions().contains_key(name)
    }

    fn is_scalar(self, name: &str) -> bool {
        self.0.scalar_functions().contains_key(name) && !self.is_aggregate_or_window(name)
    }

    fn is_volatile(self, name: &str) -> bool {
        let function = self.0.scalar_functions().get(name);
        function.is_some_and(|function| function.signature().volatility == Volatility::Volatile)
            && !has_property(name, Property::ScanMetadata)
    }

    pub(crate) fn is_aggregate_call(self, expr: &ast::Expr) -> bool {
        let ast::Expr::Function(call) = expr else { return false };
        call.over.is_none() && list_called(call).iter().any(|name| self.is_aggregate(name))
    }

    fn is_volatile_call(self, expr: &ast::Expr) -> bool {
        let ast::Expr::Function(call) = expr else { return false };
        list_called(call).iter().any(|name| self.is_volatile(name))
    }

    /// Whether a node calls a volatile function, so that a rewrite must not repeat it.
    fn has_volatile_call(self, node: &impl ast::Visit) -> bool {
        has(node, |expr| self.is_volatile_call(expr))
    }

    /// Whether copies of a node agree, if the same SELECT evaluates them for the same row. Volatile
    /// calls without arguments are shared. Others may fail, and so cannot be moved out of a CASE.
    pub(crate) fn is_repeatable(self, node: &impl ast::Visit) -> bool {
        !has(node, |expr| match expr {
            ast::Expr::Function(call) => !is_nullary(call) && self.is_volatile_call(expr),
            other => {
                (matches!(other, ast::Expr::Lambda(_)) || inspect::is_subquery(other))
                    && self.has_volatile_call(other)
            }
        })
    }
}

/// What an expression stands for, if it is shorthand or calls a function that is composed of
/// others. The result may need this again, and so may its operands.
///
/// # Errors
/// When the expression is invalid whatever its types are.
pub(crate) fn rewrite_expr(
    expr: &ast::Expr,
    functions: Functions<'_>,
) -> Result<Option<ast::Expr>> {
    if has_packed_operands(expr) {
        return Ok(None);
    }
    if let ast::Expr::Function(call) = expr {
        let expanded = built_in::expand_call(call, &|name| functions.is_aggregate_or_window(name));
        if let Some(definition) = expanded.map_err(|error| locate_call(error, &call.name))? {
            return Ok(Some(definition));
        }
        expr::check_clauses(call, functions)?;
        if expr::is_general_window(call, functions)? {
            return Ok(None);
        }
    }
    match json_operators::rewrite_extraction(expr)? {
        Some(extraction) => Ok(Some(extraction)),
        None => expr::rewrite_expr(expr, functions),
    }
}

/// Counts the nodes that one expression is rewritten to. Some rewrites repeat an operand, so nested
/// ones grow exponentially.
#[derive(Clone, Copy)]
pub(crate) struct Budget(usize);

impl Budget {
    /// For an expression of at most this many nodes.
    pub(crate) fn new(written_count: usize) -> Self {
        const BASE: usize = 100_000;
        const GROWTH_MAX: usize = 32;
        Budget(BASE + GROWTH_MAX * written_count)
    }

    pub(crate) fn count_node(&mut self) -> Result<()> {
        self.0 = self.0.checked_sub(1).ok_or_else(|| {
            Error::new(ErrorKind::Limit, "expression is too large after rewriting")
                .hint("compute its inner parts in a subquery: WITH a AS (SELECT ...) SELECT ...")
        })?;
        Ok(())
    }
}

/// Rewrites the series and the collations of a statement, which depend on its other parts.
///
/// # Errors
/// When a collation is unknown or cannot apply.
pub fn rewrite_whole(statement: &mut Surveyed) -> Result<()> {
    if statement.survey().has_table_functions {
        statement.change(|statement| {
            // The name of a series in a source does not depend on the clauses after it.
            match statement.change_kind_mut() {
                Some(ChangeKind::Insert(insert)) if insert.values().is_none() => {
                    series::name_series(&mut insert.source)
                }
                Some(ChangeKind::Merge(merge)) => series::name_series(&mut merge.source),
                _ => {}
            }
            series::name_series(statement);
        });
    }
    if statement.survey().has_collations {
        statement.change(collation::rewrite_collations)?;
    }
    Ok(())
}
