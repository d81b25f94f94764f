//! Workaround: the physical planner identifies computed join keys by their display names.
//!
//! DataFusion 55 computes such keys in a projection below the join, and then finds them by name.
//! Names omit casts and some functions, so two keys, or a key and a column, can have the same one.
//! The name also changes in that projection if a column of the key lacks its qualifier.

use std::collections::HashSet;

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::logical_expr::{Expr, LogicalPlan};

use crate::common::traverse::TraverseSubqueries;
use crate::common::units::HIDDEN;
use crate::optimizer::is_cast;

/// Gives each computed join key a unique alias. It must be the last step before physical planning,
/// because rebuilding a join removes these aliases.
pub(crate) fn name_keys(plan: LogicalPlan) -> Result<LogicalPlan> {
    let is_computed = |key: &Expr| key.try_as_col().is_none();
    plan.transform_up_deep(|node| {
        let LogicalPlan::Join(mut join) = node else { return Ok(Transformed::no(node)) };
        if !join.on.iter().any(|(left, right)| is_computed(left) || is_computed(right)) {
            return Ok(Transformed::no(LogicalPlan::Join(join)));
        }
        let columns = [&join.left, &join.right].map(|input| input.schema().columns());
        let mut names: HashSet<String> =
            columns.into_iter().flatten().flat_map(|own| [own.flat_name(), own.name]).collect();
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
