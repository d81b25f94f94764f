//! Workaround: `push_down_filter` takes exponential time in a chain of projections.
//!
//! DataFusion 55 replaces every use of a computed column in a predicate by its definition. If each
//! definition uses the previous one twice, as layered cleaning views do, the predicate doubles at
//! each step. A predicate that would repeat too much stays above the projection.

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{Expr, LogicalPlan, Projection};
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};
use swath_plan::builders::filter;
use swath_plan::expr_properties::{can_fail, node_count};

use super::filter_below_global_aggregate;

/// A predicate as it is written may use a column this often, whatever its definition.
const FREE_USES_MAX: usize = 4;
/// The nodes that further copies of definitions may add to a predicate.
const REPEATED_NODES_MAX: usize = 64;

/// Applies the rule, with its other guard, to the predicates that stay small.
pub(crate) fn rewrite(
    rule: &dyn OptimizerRule,
    plan: LogicalPlan,
    config: &dyn OptimizerConfig,
) -> Result<Transformed<LogicalPlan>> {
    // The rule first merges adjacent filters.
    let (mut conditions, mut input) = (Vec::new(), &plan);
    while let LogicalPlan::Filter(filter_node) = input {
        conditions.splice(..0, split_conjunction(&filter_node.predicate));
        input = &filter_node.input;
    }
    let projection = match input {
        LogicalPlan::Projection(it) if conditions.iter().any(|condition| grows(condition, it)) => {
            it
        }
        _ => return filter_below_global_aggregate::rewrite(rule, plan, config),
    };
    crate::trace::record_rule("filter_growth");
    // A condition that can fail must not see the rows that another one rejects.
    let stays =
        |condition: &Expr| grows(condition, projection) || can_fail(condition, &projection.schema);
    let (kept, pushed): (Vec<Expr>, Vec<Expr>) = conditions.into_iter().cloned().partition(stays);
    if pushed.is_empty() {
        return Ok(Transformed::no(plan));
    }
    let below = rule.rewrite(filter(input.clone(), pushed)?, config)?;
    match below.transformed {
        true => filter(below.data, kept).map(Transformed::yes),
        false => Ok(Transformed::no(plan)),
    }
}

fn grows(condition: &Expr, projection: &Projection) -> bool {
    let uses = condition.column_refs_counts();
    let repeated = uses.into_iter().filter(|(_, count)| *count > FREE_USES_MAX).filter_map(
        |(column, count)| {
            let definition = &projection.expr[projection.schema.maybe_index_of_column(column)?];
            let alias_count = usize::from(matches!(definition, Expr::Alias(_)));
            Some((count - 1) * (node_count(definition) - alias_count - 1))
        },
    );
    repeated.sum::<usize>() > REPEATED_NODES_MAX
}
