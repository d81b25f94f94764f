//! Workaround: the functional dependencies of an aggregate over a join are wrong.
//!
//! DataFusion 55 believes that the key of one side of the join determines all other columns:
//!
//! ```text
//! SELECT k, d FROM w, (SELECT DISTINCT k FROM l) GROUP BY k, d    has many rows for each k
//! ```
//!
//! It then drops keys of a GROUP BY above, a DISTINCT, or the second match of a join. Also, where
//! it believes that one column determines another, its planner groups by both although the
//! statement names one. [`RecomputeDependencies`] fixes the first defect and [`DropDeclaredKeys`]
//! the second.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::common::{
    Column, DFSchema, Dependency, FunctionalDependence, FunctionalDependencies, Result,
    get_target_functional_dependencies,
};
use datafusion::logical_expr::{Aggregate, Distinct, Expr, LogicalPlan};
use datafusion::optimizer::{AnalyzerRule, OptimizerConfig, OptimizerRule};

use crate::optimizer::any_node;

/// Before a rule that relies on keys: leaves the groups of an aggregate as the only key of it.
#[derive(Debug)]
pub(crate) struct RecomputeDependencies;

impl OptimizerRule for RecomputeDependencies {
    fn name(&self) -> &str {
        "functional_dependencies"
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        _: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        let is_unsound = |node: &LogicalPlan| {
            let LogicalPlan::Aggregate(aggregate) = node else { return Ok(false) };
            let key_count = aggregate.group_expr_len()?;
            let mut known = aggregate.schema.functional_dependencies().iter();
            Ok(known.any(|known| known.source_indices.len() < key_count))
        };
        match any_node(&plan, is_unsound)? {
            true => with_own_keys(plan),
            false => Ok(Transformed::no(plan)),
        }
    }
}

/// Rewrites by the rule that leaves out a DISTINCT of what is distinct already: it makes aggregates itself, from below.
pub(crate) fn distinct(
    rule: &dyn OptimizerRule,
    plan: LogicalPlan,
    config: &dyn OptimizerConfig,
) -> Result<Transformed<LogicalPlan>> {
    match plan {
        LogicalPlan::Distinct(Distinct::All(input))
            if !input.schema().functional_dependencies().is_empty() =>
        {
            let input = with_own_keys(Arc::unwrap_or_clone(input))?.data;
            rule.rewrite(LogicalPlan::Distinct(Distinct::All(Arc::new(input))), config)
        }
        plan => rule.rewrite(plan, config),
    }
}

fn with_own_keys(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    plan.transform_up_with_subqueries(|node| {
        Ok(Transformed::yes(match node.recompute_schema()? {
            LogicalPlan::Aggregate(mut aggregate) => {
                aggregate.schema = Arc::new(with_own_key(&aggregate)?);
                LogicalPlan::Aggregate(aggregate)
            }
            other => other,
        }))
    })
}

fn with_own_key(aggregate: &Aggregate) -> Result<DFSchema> {
    let fields = aggregate.schema.fields();
    let is_plain = !aggregate.group_expr.iter().any(|key| matches!(key, Expr::GroupingSet(_)));
    let keys: Vec<usize> = (0..aggregate.group_expr.len()).collect();
    let is_nullable = keys.iter().any(|key| fields[*key].is_nullable());
    let own = (is_plain && !keys.is_empty()).then(|| {
        FunctionalDependence::new(keys, (0..fields.len()).collect(), is_nullable)
            .with_mode(Dependency::Single)
    });
    let dependencies = FunctionalDependencies::new(own.into_iter().collect());
    aggregate.schema.as_ref().clone().with_functional_dependencies(dependencies)
}

/// First of all: takes out of groups what the planner has added and nothing reads. Such columns come last and from no place in the
/// statement.
#[derive(Debug)]
pub(crate) struct DropDeclaredKeys;

impl AnalyzerRule for DropDeclaredKeys {
    fn name(&self) -> &str {
        "functional_dependencies_group_keys"
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        let is_added = |node: &LogicalPlan| {
            Ok(matches!(node, LogicalPlan::Aggregate(aggregate)
                if written_count(aggregate) < aggregate.group_expr.len()))
        };
        match any_node(&plan, is_added)? {
            true => with_written_keys(plan, None),
            false => Ok(plan),
        }
    }
}

/// How many keys there are before those that the planner has added.
fn written_count(aggregate: &Aggregate) -> usize {
    let (keys, schema) = (&aggregate.group_expr, aggregate.input.schema());
    let is_placeless =
        |key: &&Expr| matches!(key, Expr::Column(column) if column.spans.first().is_none());
    let count = keys.len() - keys.iter().rev().take_while(is_placeless).count();
    let names: Vec<String> =
        keys[..count].iter().map(|key| key.schema_name().to_string()).collect();
    let decided = get_target_functional_dependencies(schema, &names).unwrap_or_default();
    let is_decided = |key: &Expr| {
        let column = key.try_as_col();
        column
            .and_then(|column| schema.maybe_index_of_column(column))
            .is_some_and(|at| decided.contains(&at))
    };
    // Nothing is added to no keys.
    if count > 0 && keys[count..].iter().all(is_decided) { count } else { keys.len() }
}

/// `read` are the columns that the nodes above name, up to the next projection; None if they may read all.
fn with_written_keys(plan: LogicalPlan, read: Option<&HashSet<Column>>) -> Result<LogicalPlan> {
    let plan =
        plan.map_subqueries(|plan| with_written_keys(plan, None).map(Transformed::yes))?.data;
    let plan = match (plan, read) {
        (LogicalPlan::Aggregate(aggregate), Some(read)) => {
            let (written, columns) = (written_count(&aggregate), aggregate.schema.columns());
            let keys = aggregate.group_expr.into_iter().enumerate();
            let keys =
                keys.filter(|(place, _)| *place < written || read.contains(&columns[*place]));
            let keys = keys.map(|(_, key)| key).collect();
            let aggregate = Aggregate::try_new(aggregate.input, keys, aggregate.aggr_expr)?;
            LogicalPlan::Aggregate(aggregate)
        }
        (plan, _) => plan,
    };
    let mut named = HashSet::new();
    plan.apply_expressions(|expr| {
        named.extend(expr.column_refs().into_iter().cloned());
        Ok(TreeNodeRecursion::Continue)
    })?;
    let read = match &plan {
        LogicalPlan::Projection(_) => Some(named),
        LogicalPlan::Filter(_) | LogicalPlan::Sort(_) | LogicalPlan::Window(_) => {
            read.map(|read| read.union(&named).cloned().collect())
        }
        _ => None,
    };
    let plan =
        plan.map_children(|plan| with_written_keys(plan, read.as_ref()).map(Transformed::yes));
    plan?.data.recompute_schema()
}
