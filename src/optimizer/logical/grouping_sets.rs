//! Grouping sets from the finest groups: the rows are aggregated once, by all keys, and each set
//! merges the states of those groups.
//!
//! ```text
//! GROUP BY ROLLUP (a, b): sum(x)
//!   becomes, with finest = GROUP BY a, b: sum_state(x) AS s
//! SELECT a, b, sum_final(s) FROM finest
//! UNION ALL SELECT a, NULL, sum_merge(s) FROM finest GROUP BY a
//! UNION ALL SELECT NULL, NULL, sum_merge(s) FROM finest
//! ```
//!
//! DataFusion hashes every row once for each set. The finest set is not hashed again here, so
//! little is lost even if its groups are single rows. The planner must compute `finest` once, as a
//! shared subplan.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{Column, Result, ScalarValue};
use datafusion::logical_expr::{Aggregate, Expr, GroupingSet, LogicalPlan, Projection, Union, lit};
use swath_common::traverse::Traverse;
use swath_functions::aggregate::partial_state::Decomposed;

use super::common_subplan::can_merge;
use crate::cardinality::estimate;
use crate::thresholds::Threshold;

/// Each set is a branch of the plan, so more of them take too long to plan.
pub(crate) const SETS_MAX: usize = 64;
/// Fewer rows are aggregated in less time than the additional operators take to start.
const ROWS_MIN: Threshold = Threshold::new(20_000);
/// If no set has all keys, the finest groups must be known to have this many rows on average.
const GROUP_ROWS_MIN: f64 = 4.0;

/// Rewrites the outermost aggregates with grouping sets. Also returns their finest aggregates.
///
/// # Errors
/// When the plan cannot be rebuilt.
pub(crate) fn derive_from_finest(plan: LogicalPlan) -> Result<(LogicalPlan, Vec<LogicalPlan>)> {
    let mut shared = Vec::new();
    let plan = plan.transform_down(|node| {
        let derived = match &node {
            LogicalPlan::Aggregate(aggregate) => derive(aggregate)?,
            // Each iteration reads other rows.
            LogicalPlan::RecursiveQuery(_) => {
                return Ok(Transformed::new(node, false, TreeNodeRecursion::Jump));
            }
            _ => None,
        };
        let Some((derived, finest)) = derived else { return Ok(Transformed::no(node)) };
        if !shared.contains(&finest) {
            shared.push(finest);
        }
        Ok(Transformed::new(derived, true, TreeNodeRecursion::Jump))
    })?;
    Ok((plan.data, shared))
}

/// The replacement of an aggregate, and the finest aggregate within it.
fn derive(aggregate: &Aggregate) -> Result<Option<(LogicalPlan, LogicalPlan)>> {
    let [Expr::GroupingSet(all @ GroupingSet::GroupingSets(sets))] = &aggregate.group_expr[..]
    else {
        return Ok(None);
    };
    let keys = all.distinct_expr();
    let fields = aggregate.schema.fields();
    // A union would drop the metadata of a field, such as its extension type.
    let has_metadata = fields.iter().any(|field| !field.metadata().is_empty());
    if !(2..=SETS_MAX).contains(&sets.len()) || !(1..=32).contains(&keys.len()) || has_metadata {
        return Ok(None);
    }
    let sets: Vec<Vec<bool>> =
        sets.iter().map(|set| keys.iter().map(|key| set.contains(key)).collect()).collect();
    if !is_worthwhile(&aggregate.input, &keys, &sets) {
        return Ok(None);
    }
    let (mut functions, mut states) = (Vec::new(), Vec::new());
    for (idx, call) in aggregate.aggr_expr.iter().enumerate() {
        let Expr::AggregateFunction(call) = call.clone().unalias() else { return Ok(None) };
        let Some(function) = Decomposed::new(&call, aggregate.input.schema())? else {
            return Ok(None);
        };
        states.push(function.state(&call).alias(state_name(idx)));
        functions.push(function);
    }
    let named = keys.iter().enumerate();
    let named = named.map(|(idx, key)| Expr::clone(key).unalias().alias(key_name(idx)));
    let finest = Aggregate::try_new(Arc::clone(&aggregate.input), named.collect(), states)?;
    let finest = Arc::new(LogicalPlan::Aggregate(finest));
    if !can_merge(&finest)? {
        return Ok(None);
    }
    let mut branches = Vec::new();
    for (idx, set) in sets.iter().enumerate() {
        if functions.is_empty() && !set.contains(&true) {
            return Ok(None);
        }
        let id = grouping_id(&sets, idx);
        branches.push(Arc::new(branch(aggregate, &finest, &functions, set, id)?));
    }
    let union = LogicalPlan::Union(Union::try_new(branches)?);
    let outputs = union.schema().columns().into_iter().zip(aggregate.schema.iter());
    let outputs = outputs.map(|(column, (relation, field))| {
        Expr::Column(column).alias_qualified(relation.cloned(), field.name().as_str())
    });
    let derived = Projection::try_new(outputs.collect(), Arc::new(union))?;
    let is_equivalent = derived.schema.has_equivalent_names_and_types(&aggregate.schema).is_ok();
    Ok(is_equivalent.then(|| (LogicalPlan::Projection(derived), Arc::unwrap_or_clone(finest))))
}

/// The value of [`Aggregate::INTERNAL_GROUPING_ID`] for one of the sets, which specify for each key
/// whether it is grouped by.
pub(crate) fn grouping_id(sets: &[Vec<bool>], idx: usize) -> u64 {
    let repetition = sets[..idx].iter().filter(|earlier| **earlier == sets[idx]).count() as u64;
    sets[idx].iter().fold(repetition, |id, has_key| (id << 1) | u64::from(!has_key))
}

fn is_worthwhile(input: &LogicalPlan, keys: &[&Expr], sets: &[Vec<bool>]) -> bool {
    let has_finest = sets.iter().any(|set| !set.contains(&false));
    let Some(input) = estimate(input) else { return has_finest };
    let distinct =
        |key: &&Expr| key.try_as_col().map_or(f64::INFINITY, |column| input.distinct_max(column));
    let groups: f64 = keys.iter().map(distinct).product();
    input.unfiltered >= ROWS_MIN.get() && (has_finest || groups * GROUP_ROWS_MIN <= input.row_count)
}

/// The rows of one set, which specifies for each key whether it is grouped by.
fn branch(
    original: &Aggregate,
    finest: &Arc<LogicalPlan>,
    functions: &[Decomposed],
    set: &[bool],
    id: u64,
) -> Result<LogicalPlan> {
    let type_of = |idx: usize| original.schema.field(idx).data_type();
    let (mut keys, mut outputs) = (Vec::new(), Vec::new());
    for (idx, has_key) in set.iter().enumerate() {
        if *has_key {
            keys.push(column(key_name(idx)));
            outputs.push(column(key_name(idx)));
        } else {
            outputs.push(lit(ScalarValue::try_from(type_of(idx))?));
        }
    }
    outputs.push(lit(ScalarValue::from(id).cast_to(type_of(set.len()))?));
    let functions = functions.iter().enumerate();
    let input = if keys.len() == set.len() {
        outputs.extend(functions.map(|(idx, function)| function.finalize(column(state_name(idx)))));
        Arc::clone(finest)
    } else {
        let mut merges = Vec::new();
        for (idx, function) in functions {
            let name = format!("result {idx}");
            merges.push(function.merge(column(state_name(idx))).alias(&name));
            outputs.push(column(name));
        }
        Arc::new(LogicalPlan::Aggregate(Aggregate::try_new(Arc::clone(finest), keys, merges)?))
    };
    let outputs = outputs.into_iter().enumerate();
    let outputs = outputs.map(|(idx, output)| output.alias(format!("output {idx}")));
    Ok(LogicalPlan::Projection(Projection::try_new(outputs.collect(), input)?))
}

fn column(name: String) -> Expr {
    Expr::Column(Column::from_name(name))
}

fn key_name(idx: usize) -> String {
    format!("key {idx}")
}

fn state_name(idx: usize) -> String {
    format!("state {idx}")
}
