//! Eager aggregation (Yan and Larson, VLDB 1995): rows are aggregated by their join keys before
//! they are joined with the tables that supply the group keys.
//!
//! ```text
//! SELECT name, address, sum(price) FROM sales JOIN customers USING (id) GROUP BY name, address
//!   becomes
//! SELECT name, address, sum_merge(state)
//! FROM (SELECT id, sum_state(price) AS state FROM sales GROUP BY id) JOIN customers USING (id)
//! GROUP BY name, address
//! ```
//!
//! Every row is then grouped by its join key, and only one row for each group is joined and grouped
//! by strings. No key needs to be unique: a state that is joined twice is merged twice. The first
//! aggregate also sees rows that the join drops, so its arguments must not be able to fail.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, DFSchema, Result};
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::{
    Aggregate, Expr, ExprSchemable, Join, JoinType, LogicalPlan, Projection, cast,
};
use swath_common::traverse::TraverseSubqueries;
use swath_functions::aggregate::partial_state::Decomposed;
use swath_plan::expr_properties::can_fail;

use crate::cardinality::estimate;
use crate::thresholds::Threshold;

/// Fewer rows are aggregated in less time than another aggregate takes to start.
const ROWS_MIN: Threshold = Threshold::new(100_000);
/// The two aggregates must cost less than this share of the original one.
const COST_SHARE_MAX: f64 = 0.75;
/// The cost of a string key for each row, where a number or an aggregate function costs 1.
const STRING_COST: f64 = 4.0;
/// A hash table with more groups than this does not fit in the CPU cache.
const CACHED_GROUPS_MAX: Threshold = Threshold::new(50_000);
/// Each row costs this many times more in such a table.
const CACHE_MISS_FACTOR: f64 = 3.0;

/// Splits the aggregates over inner joins for which that is estimated to pay.
///
/// # Errors
/// When the plan cannot be rebuilt.
pub(crate) fn aggregate_before_joins(plan: LogicalPlan) -> Result<LogicalPlan> {
    plan.transform_up_deep(|node| {
        let LogicalPlan::Aggregate(aggregate) = &node else { return Ok(Transformed::no(node)) };
        let Some(placement) = choose_placement(aggregate) else { return Ok(Transformed::no(node)) };
        Ok(split(aggregate, &placement)?.map_or(Transformed::no(node), Transformed::yes))
    })
    .data()
}

/// Where the first aggregate goes.
struct Placement {
    /// For each join from the top, whether it lies in the left input.
    path: Vec<bool>,
    keys: Vec<Column>,
}

/// Follows the joins towards the columns that are aggregated, and returns the cheapest placement.
fn choose_placement(aggregate: &Aggregate) -> Option<Placement> {
    let schema = aggregate.input.schema();
    let is_plain = |key: &Expr| !matches!(key, Expr::GroupingSet(_)) && !key.is_volatile();
    if !aggregate.group_expr.iter().all(is_plain) {
        return None;
    }
    let calls: Vec<&AggregateFunction> =
        aggregate.aggr_expr.iter().map(call_of).collect::<Option<_>>()?;
    let arguments = calls.iter().flat_map(|call| &call.params.args);
    let arguments: BTreeSet<&Column> = arguments.flat_map(Expr::column_refs).collect();
    let mut needed: BTreeSet<&Column> =
        aggregate.group_expr.iter().flat_map(Expr::column_refs).collect();
    let group_keys = needed.clone();
    // FILTER clauses are evaluated by the second aggregate.
    let filters: Vec<&Expr> =
        calls.iter().filter_map(|call| call.params.filter.as_deref()).collect();
    needed.extend(filters.iter().flat_map(|filter| filter.column_refs()));
    let is_string = |key: &&&Column| {
        Expr::Column(Column::clone(key)).get_type(schema).is_ok_and(|found| !found.is_primitive())
    };
    let string_count = group_keys.iter().filter(is_string).count() as f64;
    let call_count = calls.len() as f64;
    let state_count = calls
        .iter()
        .map(|call| (call.func.name(), &call.params.args))
        .collect::<HashSet<_>>()
        .len() as f64;
    let width = call_count + group_keys.len() as f64 + string_count * (STRING_COST - 1.0);
    let mut join =
        inner_join(&aggregate.input).filter(|_| string_count > 0.0 || !filters.is_empty())?;
    let joined_rows = estimate(&aggregate.input)?.row_count;
    let row_cost = |width: f64, groups: f64| {
        width * if groups > CACHED_GROUPS_MAX.get() { CACHE_MISS_FACTOR } else { 1.0 }
    };
    // The groups by the keys that come from the other inputs of the joins so far.
    let mut joined_groups = 1.0;
    let (mut path, mut best, mut least) = (Vec::new(), None, COST_SHARE_MAX);
    loop {
        let has_arguments =
            |input: &LogicalPlan| arguments.iter().all(|column| input.schema().has_column(column));
        let (left, right) = (estimate(&join.left)?, estimate(&join.right)?);
        let is_left = match (has_arguments(&join.left), has_arguments(&join.right)) {
            (false, false) => return best,
            (true, true) => left.row_count >= right.row_count,
            (is_left, _) => is_left,
        };
        let (input, input_estimate, other) =
            if is_left { (&join.left, left, right) } else { (&join.right, right, left) };
        path.push(is_left);
        let supplied =
            |key: &&Column| join.schema.has_column(key) && !input.schema().has_column(key);
        joined_groups *= other.group_count(group_keys.iter().copied().filter(supplied));
        let conditions = join.on.iter().flat_map(|(left, right)| [left, right]).chain(&join.filter);
        needed.extend(conditions.flat_map(Expr::column_refs));
        needed.retain(|column| input.schema().has_column(column));
        let is_groupable = |key: &&Column| {
            Expr::Column(Column::clone(key)).get_type(input.schema()).is_ok_and(|it| is_key(&it))
        };
        if input_estimate.row_count >= ROWS_MIN.get()
            && !needed.is_empty()
            && needed.iter().all(is_groupable)
        {
            let groups = input_estimate.group_count(needed.iter().copied());
            let input_keys = group_keys.iter().copied().filter(|key| needed.contains(key));
            let original = joined_rows
                * row_cost(width, joined_groups * input_estimate.group_count(input_keys));
            let first =
                input_estimate.row_count * row_cost(state_count + needed.len() as f64, groups);
            let share = first / original + groups / input_estimate.row_count;
            if share < least {
                let keys = needed.iter().copied().cloned().collect();
                (best, least) = (Some(Placement { path: path.clone(), keys }), share);
            }
        }
        let Some(next) = inner_join(input) else { return best };
        join = next;
    }
}

/// Whether the first aggregate may group by a type. Its equal values must have equal bits.
///
/// A string costs no more than a number here: the join would have looked it up instead.
fn is_key(data_type: &DataType) -> bool {
    data_type.is_integer()
        || data_type.is_string()
        || matches!(data_type, DataType::Boolean | DataType::Date32 | DataType::Timestamp(..))
}

/// The inner join that a plan is, or of which it selects columns.
fn inner_join(plan: &LogicalPlan) -> Option<&Join> {
    match plan {
        LogicalPlan::Projection(projection)
            if projection.expr.iter().all(|expr| expr.try_as_col().is_some()) =>
        {
            inner_join(&projection.input)
        }
        LogicalPlan::Join(join) if join.join_type == JoinType::Inner => {
            let keys = join.on.iter().flat_map(|(left, right)| [left, right]);
            (!keys.chain(&join.filter).any(Expr::is_volatile)).then_some(join)
        }
        _ => None,
    }
}

fn call_of(expr: &Expr) -> Option<&AggregateFunction> {
    match expr {
        Expr::Alias(alias) => call_of(&alias.expr),
        Expr::AggregateFunction(call) => Some(call),
        _ => None,
    }
}

/// The calls of the first and the second aggregate, where `state` is the result of the first.
fn split_call(
    call: &AggregateFunction,
    state: Expr,
    schema: &DFSchema,
) -> Result<Option<(Expr, Expr)>> {
    let is_safe = call.params.args.iter().all(|argument| !can_fail(argument, schema));
    let Some(function) = Decomposed::new(call, schema)?.filter(|_| is_safe) else {
        return Ok(None);
    };
    let Some(filter) = &call.params.filter else {
        return Ok(Some((function.state(call), function.merge(state))));
    };
    // A merge takes no FILTER, but the subtotals of short decimals are exact and can be summed.
    let is_exact = call.func.name() == "sum"
        && matches!(call.params.args[0].get_type(schema)?, DataType::Decimal128(..=18, _));
    let (mut first, mut second) = (call.clone(), call.clone());
    first.params.filter = None;
    second.params.args = vec![state];
    let calls = (Expr::AggregateFunction(first), Expr::AggregateFunction(second));
    Ok((is_exact && !filter.is_volatile()).then_some(calls))
}

/// The two aggregates; `None` if a function cannot be split.
fn split(aggregate: &Aggregate, placement: &Placement) -> Result<Option<LogicalPlan>> {
    let (mut states, mut merges) = (Vec::new(), Vec::new());
    // Calls that differ only in their FILTER share a state.
    let mut known = Vec::new();
    for (idx, call) in aggregate.aggr_expr.iter().enumerate() {
        let Some(call) = call_of(call) else { return Ok(None) };
        let id = (&call.func, &call.params.args, call.params.filter.is_some());
        let position = known.iter().position(|other| *other == id).unwrap_or(known.len());
        let name = format!("eager state {position}");
        let state = Expr::Column(Column::from_name(&name));
        let Some((first, second)) = split_call(call, state, aggregate.input.schema())? else {
            return Ok(None);
        };
        if position == known.len() {
            known.push(id);
            states.push(first.alias(name));
        }
        merges.push(second.alias(format!("eager result {idx}")));
    }
    let input = insert(&aggregate.input, &placement.path, &placement.keys, &states)?;
    let merged = Aggregate::try_new(input, aggregate.group_expr.clone(), merges)?;
    let outputs = merged.schema.iter().zip(aggregate.schema.iter());
    let outputs = outputs.map(|(found, (relation, field))| {
        let mut output = Expr::Column(Column::from(found));
        if found.1.data_type() != field.data_type() {
            output = cast(output, field.data_type().clone());
        }
        output.alias_qualified(relation.cloned(), field.name().as_str())
    });
    let split = Projection::try_new(outputs.collect(), Arc::new(LogicalPlan::Aggregate(merged)))?;
    let is_equivalent = split.schema.has_equivalent_names_and_types(&aggregate.schema).is_ok();
    Ok(is_equivalent.then_some(LogicalPlan::Projection(split)))
}

/// Puts the first aggregate at the end of `path`, and passes its states up.
fn insert(
    plan: &Arc<LogicalPlan>,
    path: &[bool],
    keys: &[Column],
    states: &[Expr],
) -> Result<Arc<LogicalPlan>> {
    Ok(Arc::new(match (plan.as_ref(), path) {
        (LogicalPlan::Projection(projection), [_, ..]) => {
            let input = insert(&projection.input, path, keys, states)?;
            let is_kept = |column: &Column| {
                projection.schema.has_column(column)
                    || !projection.input.schema().has_column(column)
            };
            let columns = input.schema().columns().into_iter().filter(is_kept).map(Expr::Column);
            LogicalPlan::Projection(Projection::try_new(columns.collect(), input)?)
        }
        (LogicalPlan::Join(join), [is_left, rest @ ..]) => {
            let (mut left, mut right) = (Arc::clone(&join.left), Arc::clone(&join.right));
            let input = if *is_left { &mut left } else { &mut right };
            *input = insert(input, rest, keys, states)?;
            LogicalPlan::Join(Join::try_new(
                left,
                right,
                join.on.clone(),
                join.filter.clone(),
                JoinType::Inner,
                join.join_constraint,
                join.null_equality,
                false,
            )?)
        }
        _ => {
            let keys = keys.iter().cloned().map(Expr::Column).collect();
            LogicalPlan::Aggregate(Aggregate::try_new(Arc::clone(plan), keys, states.to_vec())?)
        }
    }))
}

#[cfg(test)]
mod tests;
