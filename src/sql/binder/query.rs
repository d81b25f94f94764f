//! Queries: WITH, the body, ORDER BY, and LIMIT in its several forms.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::expr::WindowFunction;
use datafusion::logical_expr::{Aggregate, Expr, ExprSchemable, LogicalPlan, cast, lit};
use datafusion::sql::sqlparser::ast;
use swath_common::error::{Error, ErrorCode};
use swath_plan::repeatable::is_repeatable;

use super::plans::{
    HelperNames, contains, filter_rows, is_subquery, last_column, limit_rows, sort_rows,
};
use super::relation::Relation;
use super::scope::Outer;
use super::set_operation::keys_by_position;
use super::windows::add_window;
use super::{Binder, Result, recurse};
use crate::ast::build;
use crate::ast::inspect::args_of_call;
use crate::parser::dialect::percentage_in;
use crate::types::assignment::TargetColumn;
use crate::types::implicit_casts::string_literal;

/// The clauses after the body of a query that can refer to the input of its SELECT.
#[derive(Clone, Copy, Default)]
pub(super) struct Modifiers<'q> {
    pub(super) order_by: Option<&'q ast::OrderByKind>,
    /// The count and the keys of `LIMIT n BY keys`.
    pub(super) limit_by: Option<(&'q ast::Expr, &'q [ast::Expr])>,
}

impl Binder<'_> {
    pub(super) fn bind_query(&mut self, query: &ast::Query, outer: Outer<'_>) -> Result<Relation> {
        self.bind_query_for(query, &[], outer)
    }

    /// Binds a query. If its rows are assigned to `targets`, its VALUES take their types.
    pub(super) fn bind_query_for(
        &mut self,
        query: &ast::Query,
        targets: &[TargetColumn],
        outer: Outer<'_>,
    ) -> Result<Relation> {
        self.bind_around_body(query, outer, &mut |binder, modifiers| match query.body.as_ref() {
            ast::SetExpr::Select(select) => binder.bind_select(select, modifiers, outer),
            body => {
                let rows = binder.bind_body(body, targets, outer)?;
                let order_by = modifiers.order_by.map(|keys| keys_by_position(keys, body, &rows));
                binder.apply_modifiers(
                    rows,
                    Modifiers { order_by: order_by.as_ref(), ..modifiers },
                    outer,
                )
            }
        })
    }

    /// Binds the clauses before and after the body of a query.
    pub(super) fn bind_around_body(
        &mut self,
        query: &ast::Query,
        outer: Outer<'_>,
        bind_body: &mut dyn FnMut(&mut Self, Modifiers<'_>) -> Result<Relation>,
    ) -> Result<Relation> {
        let (cte_count, alias_uses) = (self.ctes.len(), std::mem::take(&mut self.alias_uses));
        self.query_depth += 1;
        recurse(|| self.bind_with(query, outer))?;
        let one = build::number(1);
        let (mut count, offset, keys) = limit_parts(query, &one)?;
        let limit_by = count.take_if(|_| !keys.is_empty()).map(|count| (count, keys));
        let order_by = query.order_by.as_ref().map(|order| &order.kind);
        let rows = recurse(|| bind_body(self, Modifiers { order_by, limit_by }))?;
        let rows = self.bind_limit(rows, count, offset, outer)?;
        let rows = self.bind_pipe(rows, &query.pipe_operators, outer)?;
        self.query_depth -= 1;
        self.ctes.truncate(cte_count);
        self.alias_uses = alias_uses;
        Ok(rows)
    }

    pub(super) fn bind_body(
        &mut self,
        body: &ast::SetExpr,
        targets: &[TargetColumn],
        outer: Outer<'_>,
    ) -> Result<Relation> {
        recurse(|| match body {
            ast::SetExpr::Select(select) => self.bind_select(select, Modifiers::default(), outer),
            ast::SetExpr::Query(query) => self.bind_query_for(query, targets, outer),
            ast::SetExpr::Values(values) => self.bind_values(values, targets, outer),
            ast::SetExpr::SetOperation { left, op, set_quantifier, right } => {
                let (left, right) =
                    (self.bind_body(left, targets, outer)?, self.bind_body(right, targets, outer)?);
                self.bind_set_operation(left, *op, *set_quantifier, right, outer)
            }
            other => Err(Error::unsupported(format!("`{other}` as a query")).into()),
        })
    }

    /// Orders the result of a body that is not a SELECT.
    pub(super) fn apply_modifiers(
        &mut self,
        rows: Relation,
        modifiers: Modifiers<'_>,
        outer: Outer<'_>,
    ) -> Result<Relation> {
        if modifiers.order_by.is_none() && modifiers.limit_by.is_none() {
            return Ok(rows);
        }
        self.bind_select_over(
            &build::select([build::wildcard()], []),
            &rows.into_input(outer)?,
            modifiers,
            outer,
        )
    }

    pub(super) fn bind_limit(
        &mut self,
        rows: Relation,
        count: Option<&ast::Expr>,
        offset: Option<&ast::Expr>,
        outer: Outer<'_>,
    ) -> Result<Relation> {
        let skip = offset.map(|offset| self.bind_row_count(offset, outer)).transpose()?;
        let fetch = match count {
            None if skip.is_none() => return Ok(rows),
            Some(count) if let Some(percent) = limit_percentage(count)? => {
                if !is_repeatable(&rows.plan) {
                    return self.filter_percent(rows, percent, skip);
                }
                Some(self.count_percent(&rows, percent)?)
            }
            count => count.map(|count| self.bind_row_count(count, outer)).transpose()?,
        };
        let rows = rows.sorted();
        Ok(Relation { plan: limit_rows(rows.plan, skip, fetch), ..rows })
    }

    /// The argument of LIMIT or OFFSET.
    pub(super) fn bind_row_count(&mut self, syntax: &ast::Expr, outer: Outer<'_>) -> Result<Expr> {
        let count = match self.bind_constant(syntax, outer)? {
            Expr::ScalarSubquery(query) => {
                match &self.values_of(Arc::unwrap_or_clone(query.subquery), "LIMIT")?[..] {
                    [count] => lit(count.clone()),
                    found => {
                        return Err(Error::sql(format!(
                            "LIMIT {syntax}: the subquery must return one row, got {}",
                            found.len()
                        ))
                        .with_code(ErrorCode::CardinalityViolation)
                        .hint("use an aggregate: (SELECT max(n) FROM ...)")
                        .into());
                    }
                }
            }
            count if contains(&count, is_subquery) => lit(self.value_of(count, "LIMIT")?),
            count => count,
        };
        let data_type = count.get_type(&DFSchema::empty())?;
        let needs_cast =
            data_type.is_decimal() || data_type.is_floating() || string_literal(&count).is_some();
        Ok(if needs_cast { cast(count, DataType::Int64) } else { count })
    }

    /// The number of rows that `LIMIT n %` keeps. Counting them first spares buffering all rows.
    fn count_percent(&mut self, rows: &Relation, percent: f64) -> Result<Expr> {
        let counted =
            Aggregate::try_new(Arc::new(rows.plan.clone()), Vec::new(), vec![self.count_rows()?])?;
        Ok(match self.values_of(LogicalPlan::Aggregate(counted), "a query with LIMIT %")?[..] {
            [ScalarValue::Int64(Some(count))] => lit((count as f64 * percent / 100.0) as i64),
            _ => lit(0_i64),
        })
    }

    /// `LIMIT n %` of a plan that is not repeatable, whose rows are counted as they are read.
    fn filter_percent(&self, rows: Relation, percent: f64, skip: Option<Expr>) -> Result<Relation> {
        let (keys, mut names) = (rows.sort_keys(), HelperNames::new(&rows.plan, "limit"));
        let count = WindowFunction::new(self.state.udaf("count")?, vec![lit(1_i64)]);
        let mut plan = add_window(rows.plan, count.into(), &names.take())?;
        let kept = cast(last_column(&plan), DataType::Float64) * lit(percent) / lit(100.0);
        if skip.is_some() {
            plan = limit_rows(sort_rows(plan, keys.clone()), skip, None);
        }
        let plan = self.number_rows(plan, Vec::new(), keys, &names.take())?;
        let is_kept = cast(last_column(&plan), DataType::Float64).lt_eq(kept);
        Ok(Relation { plan: filter_rows(plan, Some(is_kept))?, is_sorted: false, ..rows }.sorted())
    }
}

/// The number in `LIMIT n %`. A view in a catalog may spell that as `LIMIT percent_of_rows(n)`.
fn limit_percentage(count: &ast::Expr) -> Result<Option<f64>> {
    let text = match (args_of_call(count, "percent_of_rows").as_deref(), percentage_in(count)) {
        (Some([percent]), _) => percent.to_string(),
        (_, Some(percent)) => percent.to_string(),
        _ => return Ok(None),
    };
    let percent = text.parse().ok().filter(|percent| (0.0..=100.0).contains(percent));
    let error = || Error::sql(format!("LIMIT {text} %: the percentage must be between 0 and 100"));
    Ok(Some(percent.ok_or_else(|| error().with_code(ErrorCode::InvalidParameterValue))?))
}

/// The count, the offset and the BY keys of LIMIT or FETCH. `one` is the count of
/// `FETCH FIRST ROW`.
fn limit_parts<'q>(
    query: &'q ast::Query,
    one: &'q ast::Expr,
) -> Result<(Option<&'q ast::Expr>, Option<&'q ast::Expr>, &'q [ast::Expr])> {
    let (count, offset, keys) = match &query.limit_clause {
        None => (None, None, &[][..]),
        Some(ast::LimitClause::OffsetCommaLimit { offset, limit }) => {
            (Some(limit), Some(offset), &[][..])
        }
        Some(ast::LimitClause::LimitOffset { limit, offset, limit_by }) => {
            (limit.as_ref(), offset.as_ref().map(|offset| &offset.value), &limit_by[..])
        }
    };
    let error = match &query.fetch {
        _ if !keys.is_empty() && offset.is_some() => Error::unsupported("LIMIT ... BY with OFFSET")
            .hint("use a subquery: SELECT * FROM (SELECT .. LIMIT 2 BY x) OFFSET 5"),
        Some(_) if count.is_some() => Error::sql("LIMIT and FETCH cannot be used together")
            .with_code(ErrorCode::SyntaxError)
            .hint("remove one of them"),
        Some(fetch) if fetch.with_ties || fetch.percent => {
            Error::unsupported(fetch.to_string()).hint("use LIMIT")
        }
        Some(fetch) => return Ok((Some(fetch.quantity.as_ref().unwrap_or(one)), offset, keys)),
        None => return Ok((count, offset, keys)),
    };
    Err(error.into())
}
