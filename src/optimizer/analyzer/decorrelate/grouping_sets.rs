//! Grouping sets in a correlated subquery, as a union with one aggregate for each set.
//!
//! The domain cannot simply join the keys: the empty set has a row even for values without input.

use std::sync::Arc;

use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::utils::enumerate_grouping_sets;
use datafusion::logical_expr::{Aggregate, Expr, GroupingSet, LogicalPlan, Union, lit};
use swath_plan::builders::{column, columns_of, count_star, projected};
use swath_plan::repeatable::make_repeatable;

use super::unsupported_in_subquery;
use crate::logical::grouping_sets::{SETS_MAX, grouping_id};

/// A plan with the same rows and columns as an aggregate with grouping sets.
pub(super) fn as_union(aggregate: &Aggregate, last_marker_id: &mut usize) -> Result<LogicalPlan> {
    let group_exprs = enumerate_grouping_sets(aggregate.group_expr.clone())?;
    let [Expr::GroupingSet(all @ GroupingSet::GroupingSets(sets))] = &group_exprs[..] else {
        return Err(unsupported_in_subquery("this form of GROUPING SETS"));
    };
    if sets.len() > SETS_MAX {
        return Err(unsupported_in_subquery(&format!("more than {SETS_MAX} grouping sets")));
    }
    let mut aggregate = aggregate.clone();
    aggregate.input = Arc::new(make_repeatable(aggregate.input.as_ref().clone(), last_marker_id)?);
    let keys = all.distinct_expr();
    let sets: Vec<Vec<bool>> =
        sets.iter().map(|set| keys.iter().map(|key| set.contains(key)).collect()).collect();
    let branch =
        |idx: usize| one_set(&aggregate, &keys, &sets[idx], grouping_id(&sets, idx)).map(Arc::new);
    let mut branches = (0..sets.len()).map(branch).collect::<Result<Vec<_>>>()?;
    let rows = match branches.len() {
        1 => Arc::unwrap_or_clone(branches.remove(0)),
        _ => LogicalPlan::Union(Union::try_new(branches)?),
    };
    let items = columns_of(rows.schema()).into_iter().zip(aggregate.schema.iter());
    let items =
        items.map(|(item, (table, field))| item.alias_qualified(table.cloned(), field.name()));
    projected(rows, items.collect())
}

/// The rows of one set. `set` specifies for each key whether it is grouped by.
fn one_set(aggregate: &Aggregate, keys: &[&Expr], set: &[bool], id: u64) -> Result<LogicalPlan> {
    let name = |idx: usize| format!("output {idx}");
    let type_of = |idx: usize| aggregate.schema.field(idx).data_type();
    let (mut groups, mut calls, mut items) =
        (Vec::new(), vec![count_star().alias("rows")], Vec::new());
    for (idx, (key, is_in_set)) in keys.iter().zip(set).enumerate() {
        if *is_in_set {
            groups.push(Expr::clone(key).unalias().alias(name(idx)));
            items.push(column(&name(idx)));
        } else {
            items.push(lit(ScalarValue::try_from(type_of(idx))?).alias(name(idx)));
        }
    }
    items.push(lit(ScalarValue::from(id).cast_to(type_of(keys.len()))?).alias(name(keys.len())));
    for call in &aggregate.aggr_expr {
        calls.push(call.clone().unalias().alias(name(items.len())));
        items.push(column(&name(items.len())));
    }
    let grouped = Aggregate::try_new(Arc::clone(&aggregate.input), groups, calls)?;
    projected(LogicalPlan::Aggregate(grouped), items)
}
