//! List limit pushdown: an ordered `array_agg` of which only the first items are read keeps only
//! that many rows of each group.
//!
//! ```text
//! array_agg(x ORDER BY y)[1:3]   becomes   swath_list_head(x, 3 ORDER BY y)[1:3]
//! ```
//!
//! `max(x, n)`, `arg_max(x, y, n)` and their counterparts are macros of that form.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{Column, DFSchema, Result, ScalarValue};
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::{Aggregate, Expr, ExprSchemable, LogicalPlan, Projection, lit};
use datafusion::optimizer::optimizer::ApplyOrder;
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};
use swath_common::traverse::Traverse;
use swath_functions::aggregate::grouped::list_head;

/// The rule.
#[derive(Debug)]
pub(crate) struct ListLimitPushdown;

impl OptimizerRule for ListLimitPushdown {
    fn name(&self) -> &str {
        "list_limit_pushdown"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        _: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        Ok(match with_limits(&plan)? {
            Some(limited) => Transformed::yes(limited),
            None => Transformed::no(plan),
        })
    }
}

fn with_limits(plan: &LogicalPlan) -> Result<Option<LogicalPlan>> {
    let LogicalPlan::Projection(projection) = plan else { return Ok(None) };
    let LogicalPlan::Aggregate(aggregate) = projection.input.as_ref() else { return Ok(None) };
    let first_call = aggregate.schema.fields().len() - aggregate.aggr_expr.len();
    let mut limited = Vec::new();
    for (at, expr) in aggregate.aggr_expr.iter().enumerate() {
        let Some(call) = ordered_list(expr, aggregate.input.schema()) else { continue };
        let column = Column::from(aggregate.schema.qualified_field(first_call + at));
        let Some(limit) = items_read(&projection.expr, &column)? else { continue };
        let mut call = AggregateFunction { func: list_head::function(), ..call.clone() };
        call.params.args.push(lit(limit));
        let call = Expr::AggregateFunction(call).alias_qualified(column.relation, column.name);
        limited.push((at, call));
    }
    // A correlated subquery may read the whole list.
    if limited.is_empty()
        || plan.apply_subqueries(|_| Ok(TreeNodeRecursion::Stop))? == TreeNodeRecursion::Stop
    {
        return Ok(None);
    }
    let mut calls = aggregate.aggr_expr.clone();
    for (at, call) in limited {
        calls[at] = call;
    }
    let (input, keys) = (Arc::clone(&aggregate.input), aggregate.group_expr.clone());
    let aggregate = Arc::new(LogicalPlan::Aggregate(Aggregate::try_new(input, keys, calls)?));
    let (exprs, schema) = (projection.expr.clone(), Arc::clone(&projection.schema));
    Ok(Some(LogicalPlan::Projection(Projection::try_new_with_schema(exprs, aggregate, schema)?)))
}

/// The call of an `array_agg` with ORDER BY that `swath_list_head` can replace.
fn ordered_list<'a>(expr: &'a Expr, input: &DFSchema) -> Option<&'a AggregateFunction> {
    let call = match expr {
        Expr::Alias(alias) => return ordered_list(&alias.expr, input),
        Expr::AggregateFunction(call) if call.func.name() == "array_agg" => call,
        _ => return None,
    };
    let params = &call.params;
    let mut columns = params.args.iter().chain(params.order_by.iter().map(|key| &key.expr));
    let is_supported = !params.distinct
        && !params.order_by.is_empty()
        && columns.all(|column| column.get_type(input).is_ok_and(|of| list_head::supports(&of)));
    is_supported.then_some(call)
}

/// How many items at the start of a list the expressions read; `None` if they may read others.
fn items_read(exprs: &[Expr], list: &Column) -> Result<Option<i64>> {
    let (mut last, mut reads_all) = (None, false);
    for expr in exprs {
        expr.apply(|part| {
            if let Some(position) = last_position(part, list) {
                last = last.max(Some(position));
                return Ok(TreeNodeRecursion::Jump);
            }
            reads_all |= is_column(part, list);
            Ok(TreeNodeRecursion::Continue)
        })?;
    }
    Ok(last.filter(|_| !reads_all))
}

/// The last position of `list[n]` or `list[m:n]`, if all positions count from the start.
fn last_position(expr: &Expr, list: &Column) -> Option<i64> {
    let Expr::ScalarFunction(call) = expr else { return None };
    let positive = |expr: &Expr| match expr.as_literal()? {
        ScalarValue::Int64(number) => number.filter(|number| *number > 0),
        _ => None,
    };
    let last = match (call.name(), &call.args[..]) {
        ("array_element", [_, position]) => positive(position),
        ("array_slice", [_, from, to]) => positive(from).and(positive(to)),
        ("array_slice", [_, from, to, step]) => {
            positive(from).and(positive(step)).and(positive(to))
        }
        _ => None,
    };
    last.filter(|_| is_column(&call.args[0], list))
}

fn is_column(expr: &Expr, column: &Column) -> bool {
    matches!(expr, Expr::Column(other) if other.name == column.name)
}
