//! Outer aggregates: an aggregate in a subquery that names only columns of an enclosing query is
//! computed by that query, as the SQL standard requires.
//!
//! ```text
//! SELECT (SELECT count(*) FROM u WHERE u.k = min(t.k)) FROM t GROUP BY g
//!   SELECT binding((SELECT count(*) FROM u WHERE u.k = use(1)), 1, min(t.k)) FROM t GROUP BY g
//! ```
//!
//! The planner sees the aggregate in the outer query, and `decorrelate/outer_aggregates.rs` turns
//! each use into an outer reference. If the columns belong to a query further out, the aggregate in
//! the binding moves on in the same way.

use std::cell::LazyCell;

use datafusion::sql::sqlparser::ast::{Expr, Ident, Select, SelectItem, TableFactor};

use super::joins::{self, HIDDEN};
use super::subqueries::LIST_OF_ROWS;
use super::syntax::{aliased, annotated, factors, is_aggregate, is_subquery};
use super::{Rewriter, row_values};
use crate::common::error::{Error, ErrorCode, Result};
use crate::functions::annotation::{AGGREGATE_BINDING, AGGREGATE_USE};
use crate::sql::ast::build;
use crate::sql::ast::visit::{change_own, has_own};

/// The aggregates that the enclosing subqueries have handed to their outer queries.
#[derive(Default)]
pub(super) struct OuterAggregates {
    /// For each enclosing subquery, from the outside in: its outer aggregates and their ids.
    pending: Vec<Vec<(usize, Expr)>>,
    count: usize,
}

impl OuterAggregates {
    /// Called before a subquery expression or a LATERAL subquery is visited.
    pub(super) fn enter(&mut self) {
        self.pending.push(Vec::new());
    }

    /// Binds the outer aggregates of a subquery expression that has been visited.
    pub(super) fn leave_subquery(&mut self, subquery: &mut Expr) {
        for (id, aggregate) in self.pending.pop().unwrap_or_default() {
            let value = std::mem::replace(subquery, build::null());
            *subquery = annotated(value, AGGREGATE_BINDING, id, Some(aggregate));
        }
    }

    /// Rejects outer aggregates of a LATERAL subquery: FROM is evaluated before groups exist.
    pub(super) fn leave_lateral(&mut self) -> Result<()> {
        let Some((_, aggregate)) = self.pending.pop().unwrap_or_default().pop() else {
            return Ok(());
        };
        Err(Error::sql(format!(
            "a LATERAL subquery cannot contain {aggregate}, which aggregates only outer columns"
        ))
        .with_code(ErrorCode::GroupingError)
        .hint("move the aggregate to the select list of the outer query"))
    }
}

impl Rewriter<'_> {
    /// Hands the aggregates of a SELECT that name none of its own columns to the outer query.
    pub(super) fn extract_outer_aggregates(&mut self, select: &mut Select) {
        let is_aggregate = |expr: &Expr| is_aggregate(expr, self.lookups.is_aggregate);
        // `ARRAY(SELECT t.x FROM u)` collects the rows of `u`, whatever it names.
        let is_list = aliased(&select.projection, LIST_OF_ROWS).is_some();
        if self.outer_aggregates.pending.is_empty() || is_list {
            return;
        }
        let mut found: Vec<Expr> = Vec::new();
        {
            let columns = LazyCell::new(|| self.columns_of(select).ok());
            let is_column = |name: &Ident| {
                let is_it = |column: &String| column.to_lowercase() == name.value.to_lowercase();
                // An invalid FROM clause is for the planner to report.
                (*columns).as_ref().is_none_or(|columns| columns.iter().any(is_it))
            };
            has_own(&*select, |expr| {
                if is_aggregate(expr) && names_only_outer_columns(expr, select, &is_column) {
                    found.push(expr.clone());
                }
                false
            });
        }
        let OuterAggregates { pending, count } = &mut self.outer_aggregates;
        let (Some(pending), false) = (pending.last_mut(), found.is_empty()) else { return };
        let _ = change_own(select, |expr| {
            if let Some(index) = found.iter().position(|aggregate| aggregate == expr) {
                let typed = build::select([SelectItem::UnnamedExpr(expr.clone())], []);
                let typed = Expr::Subquery(Box::new(build::select_query(typed)));
                *expr = annotated(typed, AGGREGATE_USE, *count + index, None);
            }
            Ok::<(), ()>(())
        });
        let first = *count;
        *count += found.len();
        pending.extend((first..).zip(found));
    }
}

/// Whether an aggregate names a column, and no name in it can belong to the given SELECT.
fn names_only_outer_columns(
    aggregate: &Expr,
    select: &Select,
    is_column: &dyn Fn(&Ident) -> bool,
) -> bool {
    let is_table = |name: &Ident| {
        factors(&select.from).any(|table| {
            let own = match table {
                TableFactor::UNNEST { alias, .. } => alias.as_ref().map(|alias| alias.name.clone()),
                table => joins::name_of(table),
            };
            own.is_none_or(|own| own.value.eq_ignore_ascii_case(&name.value))
                || row_values::series_of(table)
                    .is_some_and(|(function, _)| function.eq_ignore_ascii_case(&name.value))
        })
    };
    let is_alias = |name: &Ident| {
        aliased(&select.projection, &name.value)
            .is_some_and(|value| !has_own(value, |part| part == aggregate))
    };
    let mut has_column = false;
    let is_local = has_own(aggregate, |part| {
        let names = match part {
            Expr::Identifier(name) => std::slice::from_ref(name),
            Expr::CompoundIdentifier(names) => names,
            other => return is_subquery(other) || matches!(other, Expr::Lambda(_)),
        };
        has_column = true;
        let Some(first) = names.first() else { return true };
        let qualifiers = &names[..(names.len() - 1).max(1)];
        first.value.starts_with(HIDDEN)
            || qualifiers.iter().any(is_table)
            || is_alias(first)
            || is_column(first)
    });
    has_column && !is_local
}
