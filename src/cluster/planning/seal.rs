//! Seals hide our operators from Ballista, which recognizes by their types what it may rewrite.
//!
//! These are all places where Ballista changes a physical plan. Seals switch off the first kind:
//!
//! - `maybe_promote_to_broadcast` changes the mode and the sides of a hash join.
//! - `plan_query_stages` drops the gather of a build side, with its limit.
//! - `EnsureRequirements` moves, adds and drops exchanges, sorts and limits. A seal requires
//!   nothing but whole inputs, which a gather already gives.
//! - `JoinSelection` swaps the sides of a join when its inputs are ready.
//! - `AggregateStatistics` answers an aggregate from the size of a shuffle.
//!
//! `distribute` sends no plan that the second kind could harm:
//!
//! - `plan_query_stages` drops an exchange that does not hash.
//! - `make_empty_exec_serde_safe` adds an exchange above an empty input with several partitions.
//! - `restrict_plan_to_partitions` drops the limit and the order of a table in memory.
//! - A shuffle reader forgets the order of its rows.
//!
//! Adaptive planning needs a logical plan, and `DefaultExecutionEngine` sees a task as one leaf
//! (`stage_boundary`). What remains is Ballista's job: it ends a stage at an exchange or at a
//! branch of a union, and gives each task its part of the sources.
//!
//! Invariant: Ballista sees only sources, unions, hash exchanges and plain gathers. [`unseal`] fails
//! for a stage that differs from what was sealed.

use std::fmt;
use std::sync::Arc;

use ballista_core::execution_plans::{ShuffleReaderExec, UnresolvedShuffleExec};
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Result, internal_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::expressions::{CastExpr, Column};
use datafusion::physical_expr::{Distribution, Partitioning, PhysicalExpr};
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::projection::{ProjectionExec, ProjectionExpr};
use datafusion::physical_plan::proto::ExecutionPlanEncodeCtx;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::union::UnionExec;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties,
    InputDistributionRequirements, PlanProperties, replace_children_if_necessary,
};
use datafusion_proto::protobuf::PhysicalPlanNode;
use serde::{Deserialize, Serialize};

use super::outline::{Outline, is_gather};
use crate::codec;

type Plan = Arc<dyn ExecutionPlan>;

/// What the client has planned for one operator.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Seal {
    /// Unique within its job.
    number: usize,
    outline: Outline,
    inputs: Vec<Input>,
}

/// Where an operator gets rows from.
#[derive(Debug, Clone, Serialize, Deserialize)]
enum Input {
    /// The operator with this number.
    Operator(usize),
    Source {
        limit: Option<usize>,
    },
    Union(Vec<Input>),
    /// An earlier stage, which has partitioned its rows by this many keys.
    Shuffle {
        key_count: usize,
    },
    /// All partitions of an earlier stage.
    Gather,
}

/// Seals the operators of a plan without scalar subqueries.
pub(crate) fn seal(plan: &Plan) -> Result<Plan> {
    Ok(seal_node(plan, &mut 0)?.0)
}

fn seal_node(node: &Plan, sealed_count: &mut usize) -> Result<(Plan, Input)> {
    let mut children = Vec::new();
    let mut inputs = Vec::new();
    for child in node.children() {
        let (child, input) = seal_node(child, sealed_count)?;
        if is_gather(node) {
            // Ballista ends a stage at this gather, and the sealed one keeps its limit and order.
            children.push(Arc::new(CoalescePartitionsExec::new(child)) as Plan);
            inputs.push(Input::Gather);
        } else {
            children.push(child);
            inputs.push(input);
        }
    }
    if children.is_empty() {
        return Ok((Arc::clone(node), Input::Source { limit: node.fetch() }));
    }
    let operator = replace_children_if_necessary(Arc::clone(node), children)?;
    if node.is::<UnionExec>() {
        return Ok((operator, Input::Union(inputs)));
    }
    if node.is::<RepartitionExec>() {
        let Some(key_count) = count_hash_keys(node) else {
            return internal_err!("only a hash exchange can end a stage");
        };
        return Ok((operator, Input::Shuffle { key_count }));
    }
    *sealed_count += 1;
    let seal = Seal { number: *sealed_count, outline: Outline::new(node), inputs };
    Ok((SealedExec::new_plan(seal, operator), Input::Operator(*sealed_count)))
}

/// The operators of a stage that Ballista has made of a sealed plan.
///
/// # Errors
/// When their limits, their order, their partitioning or their inputs are not as planned.
pub(crate) fn unseal(node: &Plan) -> Result<Plan> {
    let mut children = Vec::new();
    let Some(SealedExec { seal, operator }) = node.downcast_ref() else {
        if !node.is::<UnionExec>() && !node.children().is_empty() && !is_relabeling(node) {
            return changed(format_args!("it has an additional {}", node.name()));
        }
        for child in node.children() {
            children.push(unseal(child)?);
        }
        return replace_children_if_necessary(Arc::clone(node), children);
    };
    let outline = Outline::new(operator);
    if outline != seal.outline {
        return changed(format_args!("{:?} has become {outline:?}", seal.outline));
    }
    for (child, input) in operator.children().into_iter().zip(&seal.inputs) {
        let child = match child.downcast_ref::<CoalescePartitionsExec>() {
            Some(gather) if matches!(input, Input::Gather) && gather.fetch().is_none() => {
                gather.input()
            }
            _ => child,
        };
        if !is_as_planned(child, input) {
            return changed(format_args!("{} does not read {input:?}", operator.name()));
        }
        children.push(unseal(child)?);
    }
    replace_children_if_necessary(Arc::clone(operator), children)
}

fn is_as_planned(node: &Plan, input: &Input) -> bool {
    let node = skip_relabeling(node);
    match input {
        Input::Operator(number) => {
            node.downcast_ref::<SealedExec>().is_some_and(|it| it.seal.number == *number)
        }
        Input::Source { limit } => {
            node.children().is_empty() && !is_reader(node) && node.fetch() == *limit
        }
        Input::Union(branches) => {
            let children = node.children();
            let mut pairs = children.iter().zip(branches);
            node.is::<UnionExec>()
                && children.len() == branches.len()
                && pairs.all(|(child, branch)| {
                    is_reader(skip_relabeling(child)) || is_as_planned(child, branch)
                })
        }
        Input::Shuffle { key_count } => {
            is_reader(node) && count_hash_keys(node) == Some(*key_count)
        }
        Input::Gather => is_reader(node),
    }
}

/// Whether an operator only changes the names of its columns, or whether they may be NULL.
/// DataFusion adds one to a branch of a union whenever it builds that again.
fn is_relabeling(node: &Plan) -> bool {
    let Some(projection) = node.downcast_ref::<ProjectionExec>() else { return false };
    let input = projection.input().schema();
    let keeps_column = |(position, column): (usize, &ProjectionExpr)| {
        let value = column.expr.downcast_ref::<CastExpr>().map_or(&column.expr, CastExpr::expr);
        value.downcast_ref::<Column>().is_some_and(|it| it.index() == position)
            && node.schema().field(position).data_type() == input.field(position).data_type()
    };
    projection.expr().len() == input.fields().len()
        && projection.expr().iter().enumerate().all(keeps_column)
}

fn skip_relabeling(mut node: &Plan) -> &Plan {
    while is_relabeling(node) {
        node = node.children()[0];
    }
    node
}

fn is_reader(node: &Plan) -> bool {
    node.is::<ShuffleReaderExec>() || node.is::<UnresolvedShuffleExec>()
}

fn count_hash_keys(node: &Plan) -> Option<usize> {
    match node.output_partitioning() {
        Partitioning::Hash(keys, _) => Some(keys.len()),
        _ => None,
    }
}

fn changed(difference: fmt::Arguments<'_>) -> Result<Plan> {
    internal_err!("a stage is not as the client has planned it: {difference}")
}

/// An operator whose type is hidden. Its inputs stay visible.
#[derive(Debug)]
pub(crate) struct SealedExec {
    seal: Seal,
    operator: Plan,
}

impl SealedExec {
    pub(crate) fn new_plan(seal: Seal, operator: Plan) -> Plan {
        Arc::new(SealedExec { seal, operator })
    }
}

impl DisplayAs for SealedExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Sealed {}", self.operator.name())
    }
}

impl ExecutionPlan for SealedExec {
    fn name(&self) -> &'static str {
        "SealedExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.operator.properties()
    }

    fn children(&self) -> Vec<&Plan> {
        self.operator.children()
    }

    /// Ballista gives each task all of an input that must be a single partition.
    fn input_distribution_requirements(&self) -> InputDistributionRequirements {
        let require = |is_whole: &bool| {
            if *is_whole {
                Distribution::SinglePartition
            } else {
                Distribution::UnspecifiedDistribution
            }
        };
        let required = self.seal.outline.whole_inputs.iter().map(require);
        InputDistributionRequirements::new(required.collect())
    }

    fn benefits_from_input_partitioning(&self) -> Vec<bool> {
        vec![false; self.seal.inputs.len()]
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(self: Arc<Self>, children: Vec<Plan>) -> Result<Plan> {
        let operator = replace_children_if_necessary(Arc::clone(&self.operator), children)?;
        Ok(SealedExec::new_plan(self.seal.clone(), operator))
    }

    fn try_to_proto(
        &self,
        context: &ExecutionPlanEncodeCtx<'_>,
    ) -> Result<Option<PhysicalPlanNode>> {
        codec::encode_sealed(&self.seal, &self.operator, context).map(Some)
    }

    fn execute(&self, _: usize, _: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        internal_err!("a sealed operator cannot run")
    }
}

#[cfg(test)]
mod tests;
