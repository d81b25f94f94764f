//! Single evaluation of volatile calls: each call without arguments, such as `random()`, becomes a
//! column of a projection below the node that uses it.
//!
//! Later rules copy operands (BETWEEN, IN, `coalesce`, comparisons with `floor`) and move filters
//! below joins and aggregates. That is safe for a column, but not for the call. Calls that
//! the binder has annotated with the same id share a column, also between WHERE,
//! QUALIFY and the select list. A call in a lambda runs once per element, and one in a join
//! condition once per pair of rows ([`parameters`]). One in a correlated subquery runs again for
//! each outer row ([`outer_rows`]). `nextval` is hoisted only where it would be copied
//! ([`sequences`]).

mod outer_rows;
mod parameters;
mod sequences;

use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{Column, Result};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::utils::{
    conjunction, find_valid_equijoin_key_pair, split_conjunction_owned,
};
use datafusion::logical_expr::{Expr, Join, JoinType, LogicalPlan, Operator};
use datafusion::optimizer::AnalyzerRule;
use swath_common::traverse::{Traverse, TraverseSubqueries};
use swath_common::units::HIDDEN;
use swath_functions::annotation::{self, CALL_SITE};
use swath_functions::list::higher_order::GIVEN;
use swath_functions::registry::{Property, has_property};
use swath_plan::builders::{column, columns_of, filter, projected};
use swath_plan::inspect::{any_expr, any_node};
use swath_plan::outer_refs::lateral_of;

use self::outer_rows::is_per_outer_row;
pub(crate) use self::parameters::join_subquery_error;
use crate::tree::{rewrite_exprs, with_expressions};

/// Starts the name of a hoisted call, after [`HIDDEN`].
const CALL: &str = "volatile";

/// The rule. It runs before any rule that copies expressions.
#[derive(Debug)]
pub(crate) struct VolatileCalls;

impl AnalyzerRule for VolatileCalls {
    fn name(&self) -> &str {
        "volatile_calls"
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        if !any_node(&plan, has_calls)? {
            return Ok(plan);
        }
        let (plan, mut count) = (sequences::keep_in_place(plan)?, 0);
        let plan = plan.transform_down_deep(|node| hoist(node, &mut count))?.data;
        let plan = plan.transform_up_deep(|node| parameters::bind_calls(node, &mut count))?.data;
        let plan = plan.transform_up_deep(|node| outer_rows::correlate_calls(node, &mut count));
        let is_annotated = |expr: &Expr| annotation::parts(expr, CALL_SITE).is_some();
        rewrite_exprs(plan.data()?, is_annotated, |expr, _| {
            Ok(match annotation::parts(&expr, CALL_SITE) {
                Some((_, args)) if !is_per_outer_row(&expr) => Transformed::yes(args[0].clone()),
                _ => Transformed::no(expr),
            })
        })
    }
}

/// A call that becomes a column or a lambda parameter.
struct Hoisted {
    site: Option<i64>,
    call: Expr,
    name: String,
}

fn is_call(expr: &Expr) -> bool {
    is_nullary_call(expr) || sequences::sequence_call(expr).is_some()
}

fn is_nullary_call(expr: &Expr) -> bool {
    matches!(expr, Expr::ScalarFunction(call) if call.args.is_empty()
        && expr.is_volatile_node()
        && !has_property(call.name(), Property::ScanMetadata))
}

/// Whether an expression has a volatile call without arguments, other than in its subqueries.
pub(crate) fn contains_call(expr: &Expr) -> bool {
    expr.exists(|part| Ok(is_call(part))).unwrap_or(true)
}

/// Whether an item of a projection is a call that needs no other column.
fn is_hoisted_item(item: &Expr) -> bool {
    let Expr::Alias(alias) = item else { return is_nullary_call(item) };
    is_nullary_call(&alias.expr)
        || alias.name.strip_prefix(HIDDEN).is_some_and(|name| name.starts_with(CALL))
}

fn has_calls(node: &LogicalPlan) -> Result<bool> {
    any_expr(node, |expr| Ok(is_call(expr)))
}

/// Moves the calls of one node below it. The schema stays the same.
fn hoist(node: LogicalPlan, column_count: &mut usize) -> Result<Transformed<LogicalPlan>> {
    if !has_calls(&node)? {
        return Ok(Transformed::no(node));
    }
    let schema = Arc::clone(node.schema());
    let node = match node {
        LogicalPlan::Join(join) if join.join_type == JoinType::Inner => {
            filter_above(join, Expr::is_volatile)?
        }
        LogicalPlan::Join(join) => return hoist_join_keys(join, column_count),
        LogicalPlan::Projection(_)
        | LogicalPlan::Filter(_)
        | LogicalPlan::Aggregate(_)
        | LogicalPlan::Window(_) => node,
        other => return Ok(Transformed::no(other)),
    };
    let is_projection = matches!(node, LogicalPlan::Projection(_));
    let names = NamePreserver::new(&node);
    let mut calls = Vec::new();
    let node = node.map_expressions(|expr| {
        if is_projection && is_hoisted_item(&expr) {
            return Ok(Transformed::no(expr));
        }
        let name = names.save(&expr);
        let replaced = expr.transform_down(|part| Ok(replace(part, &mut calls, column_count)))?;
        Ok(replaced.update_data(|expr| name.restore(expr)))
    })?;
    if calls.is_empty() {
        return Ok(Transformed::yes(node.data));
    }
    let node = with_columns_below(node.data, &calls)?;
    Ok(Transformed::yes(match node.schema().fields().len() == schema.fields().len() {
        true => node,
        false => projected(node, columns_of(&schema))?,
    }))
}

/// Moves the volatile conditions of an inner join into a filter, which sees each pair of rows.
fn filter_above(mut join: Join, is_volatile: fn(&Expr) -> bool) -> Result<LogicalPlan> {
    let conditions = join.filter.take().map(split_conjunction_owned).unwrap_or_default();
    let (volatile, stable): (Vec<_>, Vec<_>) = conditions.into_iter().partition(is_volatile);
    join.filter = conjunction(stable);
    filter(LogicalPlan::Join(join), volatile)
}

/// Moves the calls in the keys of a join into its inputs, so that each row has one key.
fn hoist_join_keys(mut join: Join, column_count: &mut usize) -> Result<Transformed<LogicalPlan>> {
    if lateral_of(&join.right).is_some() {
        return Ok(Transformed::no(LogicalPlan::Join(join)));
    }
    let (mut left_calls, mut right_calls) = (Vec::new(), Vec::new());
    let mut parts = join.filter.clone().map(split_conjunction_owned).unwrap_or_default();
    let (left, right) = (join.left.schema(), join.right.schema());
    for part in &mut parts {
        let keys = match &*part {
            Expr::BinaryExpr(both) if both.op == Operator::Eq => {
                find_valid_equijoin_key_pair(&both.left, &both.right, left, right)?
            }
            _ => None,
        };
        let Some((one, other)) = keys else { continue };
        let one = one.transform_down(|it| Ok(replace(it, &mut left_calls, column_count)))?;
        let other = other.transform_down(|it| Ok(replace(it, &mut right_calls, column_count)))?;
        *part = one.data.eq(other.data);
    }
    if left_calls.is_empty() && right_calls.is_empty() {
        return Ok(Transformed::no(LogicalPlan::Join(join)));
    }
    let output = columns_of(&join.schema);
    join.filter = conjunction(parts);
    join.left = Arc::new(with_columns(Arc::unwrap_or_clone(join.left), &left_calls)?);
    join.right = Arc::new(with_columns(Arc::unwrap_or_clone(join.right), &right_calls)?);
    let join = use_shared_columns(LogicalPlan::Join(join), &left_calls)?;
    let join = use_shared_columns(join, &right_calls)?;
    projected(join.recompute_schema()?, output).map(Transformed::yes)
}

/// Replaces an expression by a column if it is a call, and records the call.
fn replace(expr: Expr, calls: &mut Vec<Hoisted>, column_count: &mut usize) -> Transformed<Expr> {
    if let Some(name) = shared_column(&expr, calls) {
        return Transformed::yes(column(name));
    }
    let site = match annotation::parts(&expr, CALL_SITE) {
        Some((id, _)) => Some(id),
        None if is_call(&expr) => None,
        None if runs_per_element(&expr) => {
            return Transformed::new(expr, false, TreeNodeRecursion::Jump);
        }
        None => return Transformed::no(expr),
    };
    *column_count += 1;
    let name = format!("{HIDDEN}{CALL}{column_count}");
    let replacement = column(&name);
    calls.push(Hoisted { site, call: expr, name });
    Transformed::yes(replacement)
}

/// The lambda of `try(..)` runs per row, but again for rows that failed together with others.
fn runs_per_element(expr: &Expr) -> bool {
    matches!(expr, Expr::Lambda(lambda) if !lambda.params.iter().any(|name| name.starts_with(GIVEN)))
}

/// The column of an annotated call whose site has one.
fn shared_column<'a>(expr: &Expr, calls: &'a [Hoisted]) -> Option<&'a str> {
    let (id, _) = annotation::parts(expr, CALL_SITE)?;
    calls.iter().find(|call| call.site == Some(id)).map(|call| call.name.as_str())
}

/// Whether the filters and windows directly above the tables of a SELECT use one of the calls.
fn shares_calls(node: &LogicalPlan, calls: &[Hoisted]) -> Result<bool> {
    let input = match node {
        LogicalPlan::Filter(filter) => &filter.input,
        LogicalPlan::Window(window) => &window.input,
        _ => return Ok(false),
    };
    Ok(any_expr(node, |expr| Ok(shared_column(expr, calls).is_some()))?
        || shares_calls(input, calls)?)
}

fn use_shared_columns(node: LogicalPlan, calls: &[Hoisted]) -> Result<LogicalPlan> {
    with_expressions(node, |expr| {
        Ok(match shared_column(&expr, calls) {
            Some(name) => Transformed::yes(column(name)),
            None => Transformed::no(expr),
        })
    })
    .data()
}

fn with_columns(input: LogicalPlan, calls: &[Hoisted]) -> Result<LogicalPlan> {
    let mut items = columns_of(input.schema());
    items.extend(calls.iter().map(|hoisted| hoisted.call.clone().alias(&hoisted.name)));
    projected(input, items)
}

/// Computes the calls below a node and below all of its inputs that share them.
fn with_columns_below(node: LogicalPlan, calls: &[Hoisted]) -> Result<LogicalPlan> {
    let node = use_shared_columns(node, calls)?;
    let input = node.inputs()[0].clone();
    if shares_calls(&input, calls)? {
        return node.with_new_exprs(node.expressions(), vec![with_columns_below(input, calls)?]);
    }
    let LogicalPlan::Filter(filter_node) = node else {
        return node.with_new_exprs(node.expressions(), vec![with_columns(input, calls)?]);
    };
    // The other conditions stay next to the tables, where they may become join keys.
    let is_hoisted = |used: &Column| calls.iter().any(|call| call.name == used.name);
    let (above, below): (Vec<_>, Vec<_>) = split_conjunction_owned(filter_node.predicate)
        .into_iter()
        .partition(|part| part.is_volatile() || part.column_refs().into_iter().any(is_hoisted));
    filter(with_columns(filter(input, below)?, calls)?, above)
}
