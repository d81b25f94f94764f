//! Desugaring: replaces syntax that is shorthand for other syntax, before the binder runs.
//!
//! These rewrites know neither columns nor types; whatever depends on those belongs in the binder.
//! They build nodes with `ast::build`, so they cannot fail to parse, and source spans survive.
//!
//! ```text
//! a ^ b, TRY(CAST(..))            power(a, b), TRY_CAST(..)
//! = ANY (..), <> ALL (..)         IN (..), NOT IN (..)
//! > ALL (..), <> ANY (..)         comparisons with the greatest or least
//! a COLLATE NOCASE = b, a GLOB p  lower(a) = lower(b), regexp_like(a, ..)
//! j -> 'a', j ->> '$.a.b'         json_get_json(j, 'a'), json_as_text(j, 'a', 'b')
//! OVER (w ORDER BY x)             OVER (PARTITION BY .. ORDER BY x)
//! SIMILAR TO, AT TIME ZONE        regexp_like, at_time_zone
//! (a, b) IN ((1, 2))              a = 1 AND b = 2
//! ```

mod collation;
pub mod derived_tables;
mod expr;
mod item_names;
pub(super) mod json_operators;
mod literals;
mod named_windows;
mod row_values;
mod series;
mod subqueries;
pub(super) mod to_char;

use std::ops::ControlFlow;

use datafusion::execution::SessionState;
use datafusion::logical_expr::Volatility;
use datafusion::sql::sqlparser::ast;
use swath_common::error::{Error, ErrorKind, Result};
use swath_functions::registry::{Property, has_property};

pub use self::item_names::{name_described, name_parts};
pub(crate) use self::literals::double;
pub use self::literals::literal;
pub(crate) use self::row_values::{BY_ROW_SHAPE, COMPARED_ROWS, ROW_COMPARISON, ROW_SEARCH};
pub(crate) use self::series::series_function;
use super::statement::Statement;
use super::statement::change::ChangeKind;
use crate::ast::call_sites::{assign_call_sites, is_nullary};
use crate::ast::inspect;
use crate::ast::visit::{flow, has, result, walk_mut};
use crate::binder::has_packed_operands;

/// `swath_by_type(value, 'list', a, b)` stands for `a` if the value is a list, and otherwise for
/// `b`. It leaves an overload of a rewrite or a built-in macro to the binder. The other kinds of
/// types are 'string', 'interval', 'timestamptz' and 'datetime'.
pub(crate) const BY_TYPE: &str = "swath_by_type";

/// `swath_tried_division(a % b)` marks a `%` or `//` that may return NULL instead of failing,
/// because it is within TRY. The binder knows for which types a zero divisor is an error.
pub(crate) const TRIED_DIVISION: &str = "swath_tried_division";

/// Some rewrites repeat an operand, so nested ones grow exponentially. A rewritten expression may
/// have this many nodes, plus [`EXPR_GROWTH_MAX`] for each node of the original statement.
const EXPR_SIZE_BASE: usize = 100_000;
const EXPR_GROWTH_MAX: usize = 32;

/// The functions of a session, by lower-case name.
#[derive(Clone, Copy)]
struct Functions<'a>(&'a SessionState);

impl Functions<'_> {
    fn is_aggregate(self, name: &str) -> bool {
        self.0.aggregate_functions().contains_key(name)
    }

    fn is_scalar(self, name: &str) -> bool {
        self.0.scalar_functions().contains_key(name)
            && !self.is_aggregate(name)
            && !self.0.window_functions().contains_key(name)
    }

    fn is_aggregate_call(self, expr: &ast::Expr) -> bool {
        matches!(expr, ast::Expr::Function(call) if call.over.is_none() && self.is_aggregate(&call.name.to_string().to_lowercase()))
    }

    fn is_volatile_call(self, expr: &ast::Expr) -> bool {
        let ast::Expr::Function(call) = expr else { return false };
        let name = call.name.to_string().to_lowercase();
        self.0
            .scalar_functions()
            .get(&name)
            .is_some_and(|function| function.signature().volatility == Volatility::Volatile)
            && !has_property(&name, Property::ScanMetadata)
    }

    /// Whether a node calls a volatile function, so that a rewrite must not repeat it.
    fn has_volatile_call(self, node: &impl ast::Visit) -> bool {
        has(node, |expr| self.is_volatile_call(expr))
    }

    /// Whether copies of a node agree, if the same SELECT evaluates them for the same row. Volatile
    /// calls without arguments are shared. Others may fail, and so cannot be moved out of a CASE.
    fn is_repeatable(self, node: &impl ast::Visit) -> bool {
        !has(node, |expr| match expr {
            ast::Expr::Function(call) => !is_nullary(call) && self.is_volatile_call(expr),
            other => {
                (matches!(other, ast::Expr::Lambda(_)) || inspect::is_subquery(other))
                    && self.has_volatile_call(other)
            }
        })
    }
}

/// Rewrites a statement whose macros are expanded.
///
/// # Errors
/// When an expression cannot be rewritten.
pub fn rewrite(statement: &mut Statement, state: &SessionState) -> Result<()> {
    assign_call_sites(statement);
    // The name of a series in a source does not depend on the clauses after it.
    match statement.change_kind_mut() {
        Some(ChangeKind::Insert(insert)) if insert.values().is_none() => {
            series::name_series(&mut insert.source)
        }
        Some(ChangeKind::Merge(merge)) => series::name_series(&mut merge.source),
        _ => {}
    }
    series::name_series(statement);
    item_names::name_expanded(statement);
    expr::quantify_list_searches(statement);
    collation::rewrite_collations(statement)?;
    let size_max = EXPR_SIZE_BASE + EXPR_GROWTH_MAX * count_expressions(statement);
    let mut rewriter = Rewriter { functions: Functions(state), size_max };
    if let Some(ChangeKind::Filtered(change)) = statement.change_kind_mut() {
        rewriter.rewrite_filter(&mut change.selection);
    }
    result(walk_mut(statement, &mut rewriter))
}

/// Whether copies of an expression agree, if the same SELECT evaluates them for the same row.
pub(crate) fn is_repeatable(expr: &ast::Expr, state: &SessionState) -> bool {
    Functions(state).is_repeatable(expr)
}

/// Rewrites an expression whose operands the binder has unpacked from `*COLUMNS(..)`.
pub(crate) fn rewrite_unpacked(expr: &mut ast::Expr, state: &SessionState) {
    if let Some(rewritten) = expr::rewrite_expr(expr, Functions(state)) {
        *expr = rewritten;
    }
}

struct Rewriter<'a> {
    functions: Functions<'a>,
    /// The most nodes that a rewritten expression may have.
    size_max: usize,
}

impl ast::VisitorMut for Rewriter<'_> {
    type Break = Error;

    fn pre_visit_query(&mut self, query: &mut ast::Query) -> ControlFlow<Error> {
        match (query.body.as_mut(), &mut query.order_by) {
            (ast::SetExpr::Select(select), order_by @ Some(_)) => {
                flow(named_windows::inline_named_windows(select, order_by))
            }
            _ => ControlFlow::Continue(()),
        }
    }

    fn pre_visit_select(&mut self, select: &mut ast::Select) -> ControlFlow<Error> {
        series::rewrite_unnested_series(select);
        self.rewrite_filter(&mut select.selection);
        flow(named_windows::inline_named_windows(select, &mut None))
    }

    fn pre_visit_expr(&mut self, expr: &mut ast::Expr) -> ControlFlow<Error> {
        if let Some(comparison) = subqueries::quantified_value_as_comparison(expr, self.functions) {
            *expr = comparison;
        }
        expr::negate_base(expr);
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut ast::Expr) -> ControlFlow<Error> {
        flow(self.rewrite_expr(expr))
    }
}

impl Rewriter<'_> {
    /// The WHERE clause of a SELECT, an UPDATE or a DELETE.
    fn rewrite_filter(&self, condition: &mut Option<ast::Expr>) {
        condition.iter_mut().for_each(|it| row_values::rewrite_in_as_exists(it, self.functions));
    }

    fn rewrite_expr(&self, expr: &mut ast::Expr) -> Result<()> {
        literals::rewrite_exponent(expr)?;
        expr::check_clauses(expr, self.functions)?;
        if expr::is_general_window(expr, self.functions)? || has_packed_operands(expr) {
            return Ok(());
        }
        if let Some(rewritten) = json_operators::rewrite_extraction(expr)?
            .or_else(|| expr::rewrite_expr(expr, self.functions))
        {
            *expr = rewritten;
            if count_expressions(expr) > self.size_max {
                return Err(Error::new(
                    ErrorKind::Limit,
                    "expression is too large after rewriting",
                )
                .hint("compute its inner parts in a subquery: WITH a AS (SELECT ...) SELECT ..."));
            }
        }
        Ok(())
    }
}

fn count_expressions(node: &impl ast::Visit) -> usize {
    let mut count = 0;
    has(node, |_| {
        count += 1;
        false
    });
    count
}
