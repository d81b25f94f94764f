//! Workaround: the functional dependencies of an aggregate over a join, and of UNNEST, are wrong.
//!
//! DataFusion 55 believes that the key of one side of the join determines all other columns:
//!
//! ```text
//! SELECT k, d FROM w, (SELECT DISTINCT k FROM l) GROUP BY k, d    has many rows for each k
//! ```
//!
//! It also keeps the keys of the input of an UNNEST, which repeats rows. It then drops keys of a
//! GROUP BY or ORDER BY above, a DISTINCT, or the second match of a join.
//!
//! It finds group keys among the columns by their display names, which omit casts. So if `x` is
//! unique, it takes `x::INTEGER` for unique too.

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{
    DFSchema, Dependency, FunctionalDependence, FunctionalDependencies, Result,
    get_required_group_by_exprs_indices,
};
use datafusion::logical_expr::{Aggregate, Expr, LogicalPlan};
use swath_common::traverse::TraverseSubqueries;
use swath_common::units::HIDDEN;

use super::builders::{column, columns_of, projected};
use super::inspect::any_node;

/// Whether DataFusion may have derived wrong dependencies for a node.
pub fn may_be_wrong(node: &LogicalPlan) -> Result<bool> {
    if let LogicalPlan::Unnest(unnest) = node {
        return Ok(!unnest.input.schema().functional_dependencies().is_empty());
    }
    let LogicalPlan::Aggregate(aggregate) = node else { return Ok(false) };
    let key_count = aggregate.group_expr_len()?;
    let mut known = aggregate.schema.functional_dependencies().iter();
    Ok(known.any(|known| known.source_indices.len() < key_count)
        || aggregate.group_expr.iter().any(|key| is_mistaken(key, aggregate.input.schema())))
}

/// Recomputes the dependencies of a plan if any of them may be wrong.
pub fn recompute(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    match any_node(&plan, may_be_wrong)? {
        true => with_own_keys(plan),
        false => Ok(Transformed::no(plan)),
    }
}

pub fn with_own_keys(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    plan.transform_up_deep(|node| {
        Ok(Transformed::yes(match node.recompute_schema()? {
            LogicalPlan::Aggregate(aggregate) => correct_aggregate(aggregate)?,
            LogicalPlan::Unnest(mut unnest) => {
                let schema = Arc::unwrap_or_clone(unnest.schema);
                unnest.schema =
                    Arc::new(schema.with_functional_dependencies(FunctionalDependencies::empty())?);
                LogicalPlan::Unnest(unnest)
            }
            other => other,
        }))
    })
}

/// Whether a computed group key has the name of a column that takes part in a dependency.
fn is_mistaken(key: &Expr, input: &DFSchema) -> bool {
    let is_column = |key: &Expr| match key {
        Expr::Alias(alias) => {
            alias.expr.try_as_col().is_some_and(|column| column.name == alias.name)
        }
        other => matches!(other, Expr::Column(_)),
    };
    !input.functional_dependencies().is_empty()
        && !is_column(key)
        && input.field_names().contains(&key.schema_name().to_string())
}

/// Renames the mistaken keys of an aggregate, and leaves it only its own dependency.
fn correct_aggregate(mut aggregate: Aggregate) -> Result<LogicalPlan> {
    let mut restored: Option<Vec<Expr>> = None;
    for (position, key) in aggregate.group_expr.iter_mut().enumerate() {
        if is_mistaken(key, aggregate.input.schema()) {
            let (table, name) = key.qualified_name();
            let hidden = format!("{HIDDEN}{key}");
            *key = std::mem::take(key).unalias().alias(&hidden);
            let outputs = restored.get_or_insert_with(|| columns_of(&aggregate.schema));
            outputs[position] = column(&hidden).alias_qualified(table, name);
        }
    }
    if restored.is_some() {
        aggregate = Aggregate::try_new(aggregate.input, aggregate.group_expr, aggregate.aggr_expr)?;
    }
    aggregate.schema = Arc::new(with_own_key(&aggregate)?);
    match restored {
        Some(outputs) => projected(LogicalPlan::Aggregate(aggregate), outputs),
        None => Ok(LogicalPlan::Aggregate(aggregate)),
    }
}

fn with_own_key(aggregate: &Aggregate) -> Result<DFSchema> {
    let fields = aggregate.schema.fields();
    let is_plain = !aggregate.group_expr.iter().any(|key| matches!(key, Expr::GroupingSet(_)));
    let names: Vec<String> =
        aggregate.group_expr.iter().map(|key| key.schema_name().to_string()).collect();
    let keys = get_required_group_by_exprs_indices(aggregate.input.schema(), &names)
        .unwrap_or_else(|| (0..names.len()).collect());
    let is_nullable = keys.iter().any(|key| fields[*key].is_nullable());
    let key_dependency = (is_plain && !keys.is_empty()).then(|| {
        FunctionalDependence::new(keys, (0..fields.len()).collect(), is_nullable)
            .with_mode(Dependency::Single)
    });
    let dependencies = FunctionalDependencies::new(key_dependency.into_iter().collect());
    aggregate.schema.as_ref().clone().with_functional_dependencies(dependencies)
}
