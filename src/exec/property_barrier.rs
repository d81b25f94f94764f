//! Plan property barrier: stops constants and orderings from propagating out of an input of a join,
//! union or aggregate.
//!
//! If a filter makes a column constant below an outer join, a union or ROLLUP, DataFusion (55)
//! assumes that it is constant above too. It then removes sorts on that column, and emits groups as
//! soon as its value changes. This operator passes rows through and reports neither constants nor
//! an ordering.
//!
//! It has two other modes. Above an OFFSET it requires the ordering by which rows were skipped, so
//! that a sort higher up cannot replace that one. Above a filter whose predicate is opaque to
//! DataFusion, it reports which columns are constant.

use std::fmt;
use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Result, Statistics, internal_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::{
    EquivalenceProperties, LexOrdering, OrderingRequirements, PhysicalExpr,
};
use datafusion::physical_plan::execution_plan::CardinalityEffect;
use datafusion::physical_plan::filter_pushdown::{
    ChildPushdownResult, FilterDescription, FilterPushdownPhase, FilterPushdownPropagation,
};
use datafusion::physical_plan::statistics::{ChildStats, StatisticsArgs};
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, PlanProperties,
};

/// The operator.
#[derive(Debug)]
pub struct PropertyBarrierExec {
    input: Arc<dyn ExecutionPlan>,
    properties: Arc<PlanProperties>,
    reported: Reported,
}

/// The properties that the barrier reports.
#[derive(Debug, Clone)]
enum Reported {
    Nothing,
    Order(LexOrdering),
    All(Arc<PlanProperties>),
}

impl PropertyBarrierExec {
    /// A barrier that reports neither constants nor an ordering.
    pub fn new(input: Arc<dyn ExecutionPlan>) -> Self {
        let properties = PlanProperties::new(
            EquivalenceProperties::new(input.schema()),
            input.output_partitioning().clone(),
            input.pipeline_behavior(),
            input.boundedness(),
        );
        PropertyBarrierExec { input, properties: Arc::new(properties), reported: Reported::Nothing }
    }

    /// A barrier that requires and preserves the order of its input.
    pub fn in_order(input: Arc<dyn ExecutionPlan>, order: LexOrdering) -> Self {
        PropertyBarrierExec {
            properties: Arc::clone(input.properties()),
            input,
            reported: Reported::Order(order),
        }
    }

    /// A barrier that reports the properties of another plan, which has the same rows as `input`.
    pub fn like(input: Arc<dyn ExecutionPlan>, other: &Arc<PlanProperties>) -> Self {
        PropertyBarrierExec {
            input,
            properties: Arc::clone(other),
            reported: Reported::All(Arc::clone(other)),
        }
    }
}

impl DisplayAs for PropertyBarrierExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.reported {
            Reported::All(_) => "Property barrier: keeps constants",
            Reported::Nothing | Reported::Order(_) => "Property barrier: hides constants",
        })
    }
}

impl ExecutionPlan for PropertyBarrierExec {
    fn name(&self) -> &'static str {
        "PropertyBarrierExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.input]
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(
        self: Arc<Self>,
        children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        match <[_; 1]>::try_from(children) {
            Ok([input]) => Ok(Arc::new(match &self.reported {
                Reported::Nothing => PropertyBarrierExec::new(input),
                Reported::Order(order) => PropertyBarrierExec::in_order(input, order.clone()),
                Reported::All(properties)
                    if properties.partitioning.partition_count()
                        == input.output_partitioning().partition_count() =>
                {
                    PropertyBarrierExec::like(input, properties)
                }
                Reported::All(properties) => {
                    // An exchange below has been removed.
                    let partitioning = input.output_partitioning().clone();
                    let properties = properties.as_ref().clone().with_partitioning(partitioning);
                    PropertyBarrierExec::like(input, &Arc::new(properties))
                }
            })),
            Err(_) => internal_err!("PropertyBarrierExec requires one input"),
        }
    }

    fn required_input_ordering(&self) -> Vec<Option<OrderingRequirements>> {
        let Reported::Order(order) = &self.reported else { return vec![None] };
        vec![Some(OrderingRequirements::from(order.clone()))]
    }

    fn maintains_input_order(&self) -> Vec<bool> {
        vec![!matches!(self.reported, Reported::Nothing)]
    }

    fn benefits_from_input_partitioning(&self) -> Vec<bool> {
        vec![false]
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        self.input.execute(partition, context)
    }

    fn child_stats_requests(&self, partition: Option<usize>) -> Vec<ChildStats> {
        vec![ChildStats::At(partition)]
    }

    fn statistics_from_inputs(
        &self,
        inputs: &[Arc<Statistics>],
        _: &StatisticsArgs,
    ) -> Result<Arc<Statistics>> {
        match inputs {
            [input] => Ok(Arc::clone(input)),
            _ => internal_err!("PropertyBarrierExec requires one input"),
        }
    }

    fn supports_limit_pushdown(&self) -> bool {
        true
    }

    fn cardinality_effect(&self) -> CardinalityEffect {
        CardinalityEffect::Equal
    }

    fn gather_filters_for_pushdown(
        &self,
        _phase: FilterPushdownPhase,
        parent_filters: Vec<Arc<dyn PhysicalExpr>>,
        _config: &ConfigOptions,
    ) -> Result<FilterDescription> {
        FilterDescription::from_children(parent_filters, &self.children())
    }

    fn handle_child_pushdown_result(
        &self,
        _phase: FilterPushdownPhase,
        child_pushdown_result: ChildPushdownResult,
        _config: &ConfigOptions,
    ) -> Result<FilterPushdownPropagation<Arc<dyn ExecutionPlan>>> {
        Ok(FilterPushdownPropagation::if_all(child_pushdown_result))
    }
}
