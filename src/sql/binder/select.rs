//! SELECT. All clauses are bound over the FROM clause. Each later step computes some of their
//! parts, such as the aggregates, and replaces these by its columns:
//!
//! ```text
//! FROM -> WHERE -> GROUP BY -> HAVING -> windows -> QUALIFY -> unnest -> select list -> DISTINCT
//! ```

use std::collections::HashMap;

use datafusion::logical_expr::{Expr, SortExpr};
use datafusion::sql::sqlparser::ast;
use swath_common::error::{Error, ErrorCode};

use super::expr::{AliasUses, volatile_alias_error};
use super::grouping::Grouping;
use super::plans::{
    contains, filter_rows, find_parts, is_aggregate, is_unnest, is_window, replace_parts,
};
use super::query::Modifiers;
use super::relation::Relation;
use super::scope::{Input, Key, Outer, Scope};
use super::select_list::Item;
use super::unnest::plan_unnests;
use super::windows::plan_windows;
use super::{Binder, Result};
use crate::ast::build;
use crate::desugar::{Functions, rewrite_in_as_exists};
use crate::parser::markers::sample_of_tables;

/// The bound expressions of the clauses that are evaluated after grouping.
#[derive(Default)]
pub(super) struct Clauses {
    pub(super) items: Vec<Expr>,
    pub(super) having: Option<Expr>,
    pub(super) qualify: Option<Expr>,
    pub(super) order: Vec<SortExpr>,
    pub(super) distinct_on: Vec<Expr>,
    pub(super) limit_by: Vec<Expr>,
}

impl Clauses {
    pub(super) fn exprs(&mut self) -> impl Iterator<Item = &mut Expr> {
        let Clauses { items, having, qualify, order, distinct_on, limit_by } = self;
        let order = order.iter_mut().map(|key| &mut key.expr);
        items
            .iter_mut()
            .chain(having)
            .chain(qualify)
            .chain(order)
            .chain(distinct_on)
            .chain(limit_by)
    }

    pub(super) fn find(&mut self, is_wanted: fn(&Expr) -> bool) -> Vec<Expr> {
        find_parts(self.exprs().map(|expr| &*expr), is_wanted)
    }

    /// Replaces expressions by the columns that hold their values.
    pub(super) fn replace(&mut self, computed: &HashMap<Expr, Expr>) -> Result<()> {
        self.exprs().try_for_each(|expr| replace_parts(expr, &|part| computed.get(part).cloned()))
    }
}

impl Binder<'_> {
    pub(super) fn bind_select(
        &mut self,
        select: &ast::Select,
        modifiers: Modifiers<'_>,
        outer: Outer<'_>,
    ) -> Result<Relation> {
        let mut input = self.bind_from(&select.from, outer)?;
        if let Some(sample) = sample_of_tables::find(select) {
            input = self.bind_sample(input, &sample)?;
        }
        if !self.take_outer_aggregates(&Scope::new(&input, outer)).is_empty() {
            return Err(Error::sql(
                "a LATERAL subquery cannot contain an aggregate of only outer columns",
            )
            .with_code(ErrorCode::GroupingError)
            .hint("move the aggregate to the select list of the outer query")
            .into());
        }
        self.bind_select_over(select, &input, modifiers, outer)
    }

    /// `SELECT *`
    pub(super) fn select_all(&mut self, input: &Input, outer: Outer<'_>) -> Result<Relation> {
        self.bind_select_over(
            &build::select([build::wildcard()], []),
            input,
            Modifiers::default(),
            outer,
        )
    }

    /// Binds a SELECT whose FROM clause is `input`.
    pub(super) fn bind_select_over(
        &mut self,
        select: &ast::Select,
        input: &Input,
        modifiers: Modifiers<'_>,
        outer: Outer<'_>,
    ) -> Result<Relation> {
        let select = self.expand_columns(select, input)?;
        self.alias_uses = AliasUses::default();
        let items = self.bind_select_list(&select, &Scope::new(input, outer))?;
        let scope = Scope { items: &items, ..Scope::new(input, outer) };
        let mut of_subqueries = self.take_outer_aggregates(&scope);
        let condition = select.selection.as_ref().map(|written| {
            let plain = rewrite_in_as_exists(written, Functions(self.state));
            self.bind_row_condition(plain.as_ref().unwrap_or(written), "WHERE", &scope)
        });
        let mut plan = filter_rows(input.plan.clone(), condition.transpose()?)?;
        let volatile_alias = self.alias_uses.volatile.take();

        let mut grouping = self.bind_group_by(&select, &scope)?;
        let mut clauses = self.bind_later_clauses(&select, modifiers, grouping.as_ref(), &scope)?;
        of_subqueries.extend(self.take_outer_aggregates(&scope));
        if !of_subqueries.is_empty() || clauses.exprs().any(|expr| contains(expr, is_aggregate)) {
            grouping.get_or_insert_default();
        }
        // Groups and `unnest` make new rows, which cannot share a value with those before them.
        if let Some(alias) =
            volatile_alias.filter(|_| grouping.is_some() || !clauses.find(is_unnest).is_empty())
        {
            return Err(volatile_alias_error(&alias).into());
        }

        let is_distinct = select.distinct == Some(ast::Distinct::Distinct);
        let input_order = if grouping.is_some() { &[][..] } else { &input.order[..] };
        if modifiers.order_by.is_none() && !is_distinct && !input_order.is_empty() {
            let first = clauses.distinct_on.iter().map(|key| key.clone().sort(true, false));
            clauses.order = first.chain(input_order.iter().cloned()).collect();
        }
        if let Some(grouping) = grouping {
            plan = self.plan_grouping(plan, grouping, of_subqueries, &mut clauses, input)?;
        }
        plan = filter_rows(plan, clauses.having.take())?;
        plan = plan_windows(plan, &mut clauses, input_order)?;
        plan = filter_rows(plan, clauses.qualify.take())?;
        plan =
            plan_unnests(plan, clauses.find(is_unnest), &mut clauses.exprs().collect::<Vec<_>>())?;
        let count =
            modifiers.limit_by.map(|(count, _)| self.bind_row_count(count, outer)).transpose()?;
        self.plan_result(plan, clauses, is_distinct, count, &scope)
    }

    /// Binds the condition of WHERE or ON, which sees one row at a time.
    pub(super) fn bind_row_condition(
        &mut self,
        syntax: &ast::Expr,
        clause: &str,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let condition = self.bind_condition(syntax, scope)?;
        self.take_outer_aggregates(scope)
            .iter()
            .chain([&condition])
            .try_for_each(|expr| check_scalar(expr, clause))?;
        Ok(condition)
    }

    fn bind_later_clauses(
        &mut self,
        select: &ast::Select,
        modifiers: Modifiers<'_>,
        grouping: Option<&Grouping<'_>>,
        scope: &Scope<'_>,
    ) -> Result<Clauses> {
        let mut scope =
            Scope { aliases_hide_all_but: grouping.map(|grouping| &grouping.keys[..]), ..*scope };
        let mut clauses = Clauses {
            items: scope.items.iter().map(|item| item.expr.clone()).collect(),
            ..Clauses::default()
        };
        if let Some(having) = &select.having {
            check_no_window(clauses.having.insert(self.bind_condition(having, &scope)?), "HAVING")?;
        }
        if let Some(qualify) = &select.qualify {
            clauses.qualify = Some(self.bind_condition(qualify, &scope)?);
            if clauses.find(is_window).is_empty() {
                return Err(Error::sql(
                    "QUALIFY requires a window function in its condition or in the select list",
                )
                .hint("to filter rows, use WHERE")
                .into());
            }
        }
        // After DISTINCT, the select items take the place of grouping keys.
        let distinct_items: Vec<Key<'_>>;
        match &select.distinct {
            Some(ast::Distinct::On(keys)) => {
                clauses.distinct_on = self.bind_result_keys(keys, &scope)?
            }
            Some(ast::Distinct::Distinct) => {
                distinct_items = scope.items.iter().map(Item::as_key).collect();
                scope.aliases_hide_all_but = Some(&distinct_items);
            }
            Some(ast::Distinct::All) | None => {}
        }
        if let Some(order_by) = modifiers.order_by {
            clauses.order = self.bind_order_by(order_by, &scope)?;
        }
        if let Some((_, keys)) = modifiers.limit_by {
            clauses.limit_by = self.bind_result_keys(keys, &scope)?;
        }
        Ok(clauses)
    }
}

/// Rejects aggregates, window functions and `unnest` in a clause that sees one row at a time.
pub(super) fn check_scalar(expr: &Expr, clause: &str) -> Result<()> {
    check_no_aggregate(expr, clause)?;
    if contains(expr, is_unnest) {
        return Err(Error::unsupported(format!("unnest in `{clause}`"))
            .hint("move it to FROM: FROM t, unnest(t.list) AS u(x)")
            .into());
    }
    Ok(())
}

pub(super) fn check_no_aggregate(expr: &Expr, clause: &str) -> Result<()> {
    check_no_window(expr, clause)?;
    if contains(expr, is_aggregate) {
        let error = Error::sql(format!("aggregate functions are not allowed in `{clause}`"))
            .with_code(ErrorCode::GroupingError);
        return Err(if clause == "WHERE" {
            error.hint("to filter groups, use HAVING sum(x) > 5")
        } else {
            error
        }
        .into());
    }
    Ok(())
}

fn check_no_window(expr: &Expr, clause: &str) -> Result<()> {
    if contains(expr, is_window) {
        return Err(Error::sql(format!("window functions are not allowed in `{clause}`"))
            .hint("use QUALIFY, which also accepts aliases: QUALIFY row_number() OVER (...) <= 2")
            .into());
    }
    Ok(())
}
