//! Workaround: the physical planner identifies computed join keys by their display names.
//!
//! DataFusion 55 computes such keys in a projection below the join, and then finds them by name.
//! Names omit casts and some functions, so two keys, or a key and a column, can have the same one.
//! The name also changes in that projection if a column of the key lacks its qualifier.
//!
//! In the filter of a join, it takes a column with and without its qualifier for two columns.

use std::collections::HashSet;

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, Result};
use datafusion::logical_expr::{Expr, Join, LogicalPlan};
use swath_common::traverse::{Traverse, TraverseSubqueries};
use swath_common::units::HIDDEN;

use crate::is_cast;

/// Gives each computed join key a unique alias, and qualifies the columns of join filters. It must
/// be the last step before physical planning, because rebuilding a join removes these aliases.
pub(crate) fn name_keys(plan: LogicalPlan) -> Result<LogicalPlan> {
    let is_computed = |key: &Expr| key.try_as_col().is_none();
    plan.transform_up_deep(|node| {
        let LogicalPlan::Join(mut join) = node else { return Ok(Transformed::no(node)) };
        let is_qualified = qualify_filter(&mut join)?;
        if !join.on.iter().any(|(left, right)| is_computed(left) || is_computed(right)) {
            return Ok(Transformed::new_transformed(LogicalPlan::Join(join), is_qualified));
        }
        let columns = [&join.left, &join.right].map(|input| input.schema().columns());
        let mut names: HashSet<String> = columns
            .into_iter()
            .flatten()
            .flat_map(|column| [column.flat_name(), column.name])
            .collect();
        let keys = join.on.iter_mut().flat_map(|(left, right)| [left, right]);
        for key in keys.filter(|key| is_computed(key)) {
            let mut name =
                if is_cast(key) { key.to_string() } else { key.schema_name().to_string() };
            // EXPLAIN omits this prefix.
            while !names.insert(name.clone()) {
                name.insert_str(0, HIDDEN);
            }
            *key = std::mem::take(key).unalias().alias(name);
        }
        Ok(Transformed::yes(LogicalPlan::Join(join)))
    })
    .data()
}

/// Returns whether a column of the filter lacked its qualifier.
fn qualify_filter(join: &mut Join) -> Result<bool> {
    let Some(filter) = join.filter.take() else { return Ok(false) };
    let qualified = filter.transform_up(|part| {
        let Expr::Column(Column { relation: None, name, .. }) = &part else {
            return Ok(Transformed::no(part));
        };
        let sides = [&join.left, &join.right]
            .map(|input| input.schema().columns_with_unqualified_name(name));
        Ok(match &sides.concat()[..] {
            [only] if only.relation.is_some() => Transformed::yes(Expr::Column(only.clone())),
            _ => Transformed::no(part),
        })
    })?;
    join.filter = Some(qualified.data);
    Ok(qualified.transformed)
}
