use ballista_core::JobId;
use ballista_scheduler::physical_optimizer::join_selection::JoinSelection;
use ballista_scheduler::planner::{DefaultDistributedPlanner, DistributedPlanner};
use datafusion::arrow::array::{ArrayRef, Int64Array, RecordBatch};
use datafusion::common::config::ConfigOptions;
use datafusion::common::{JoinType, NullEquality};
use datafusion::datasource::memory::MemorySourceConfig;
use datafusion::functions_aggregate::count::count_udaf;
use datafusion::physical_expr::PhysicalSortExpr;
use datafusion::physical_expr::aggregate::AggregateExprBuilder;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::aggregate_statistics::AggregateStatistics;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode, PhysicalGroupBy};
use datafusion::physical_plan::displayable;
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use datafusion::physical_plan::limit::LocalLimitExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use swath_common::traverse::Traverse;

use super::*;

fn key() -> Arc<dyn PhysicalExpr> {
    Arc::new(Column::new("k", 0))
}

/// Two partitions, each with this many rows.
fn table(row_count: i64) -> Plan {
    let column: ArrayRef = Arc::new(Int64Array::from_iter_values(0..row_count));
    let batch = RecordBatch::try_from_iter([("k", column)]).expect("a batch");
    let partitions = vec![vec![batch.clone()]; 2];
    MemorySourceConfig::try_new_exec(&partitions, batch.schema(), None).expect("a table")
}

fn gather(input: Plan, limit: Option<usize>) -> Plan {
    Arc::new(CoalescePartitionsExec::new(input).with_fetch(limit))
}

fn shuffle(input: Plan) -> Plan {
    let partitioning = Partitioning::Hash(vec![key()], 2);
    Arc::new(RepartitionExec::try_new(input, partitioning).expect("an exchange"))
}

fn join(left: Plan, right: Plan, join_type: JoinType, mode: PartitionMode) -> Plan {
    let on = vec![(key(), key())];
    let nulls = NullEquality::NullEqualsNothing;
    let join = HashJoinExec::try_new(left, right, on, None, &join_type, None, mode, nulls, false);
    Arc::new(join.expect("a join"))
}

fn sort(input: Plan) -> Plan {
    let order = [PhysicalSortExpr::new_default(key())];
    Arc::new(SortExec::new(order.into(), input).with_preserve_partitioning(true))
}

fn top(input: Plan, limit: usize) -> Plan {
    let order = [PhysicalSortExpr::new_default(key())];
    Arc::new(SortPreservingMergeExec::new(order.into(), sort(input)).with_fetch(Some(limit)))
}

fn count(input: Plan) -> Plan {
    let schema = input.schema();
    let call = AggregateExprBuilder::new(count_udaf(), vec![key()]).schema(Arc::clone(&schema));
    let calls = vec![Arc::new(call.alias("n").build().expect("a call"))];
    let phase = |mode, input| -> Plan {
        let groups = PhysicalGroupBy::default();
        let schema = Arc::clone(&schema);
        let phase = AggregateExec::try_new(mode, groups, calls.clone(), vec![None], input, schema);
        Arc::new(phase.expect("an aggregate"))
    };
    phase(AggregateMode::Final, phase(AggregateMode::Partial, input))
}

/// The stages as the scheduler would give them to tasks.
fn schedule(plan: Plan) -> Vec<Plan> {
    let options = crate::job_options(&ConfigOptions::default(), &plan);
    let job = JobId::new("test".to_string());
    let writers = DefaultDistributedPlanner::new().plan_query_stages(&job, plan, &options);
    let resolve = |stage: Plan| {
        let stage = JoinSelection::new().optimize(stage, &options).expect("a plan");
        AggregateStatistics::new().optimize(stage, &options).expect("a plan")
    };
    writers.expect("stages").iter().map(|it| resolve(Arc::clone(it.children()[0]))).collect()
}

/// A line for each operator but the shuffles, in alphabetical order.
fn list_operators(plans: &[Plan]) -> Vec<String> {
    let mut lines = Vec::new();
    let mut add = |node: &Plan| {
        if !is_reader(node) && !node.is::<RepartitionExec>() {
            lines.push(displayable(node.as_ref()).one_line().to_string());
        }
        Ok(TreeNodeRecursion::Continue)
    };
    for plan in plans {
        plan.apply(&mut add).expect("visited");
    }
    lines.sort();
    lines
}

#[test]
fn ballista_rewrites_only_what_is_not_sealed() {
    use JoinType::{Inner, Left};
    use PartitionMode::{CollectLeft, Partitioned};
    for (name, plan) in [
        ("a limit on a build side", join(gather(table(9), Some(5)), table(99), Inner, CollectLeft)),
        ("a collected left side", join(gather(table(9), None), table(99), Left, CollectLeft)),
        ("small inputs", join(shuffle(table(9)), shuffle(table(99)), Inner, Partitioned)),
        ("a larger left side", join(table(99), sort(table(9)), Left, Partitioned)),
        ("a merge whose order is not needed", shuffle(top(table(9), 3))),
        ("a count", count(table(9))),
    ] {
        let planned = list_operators(std::slice::from_ref(&plan));
        assert_ne!(list_operators(&schedule(Arc::clone(&plan))), planned, "{name}");
        let stages = schedule(seal(&plan).expect(name));
        let unsealed = Vec::from_iter(stages.iter().map(|stage| unseal(stage).expect(name)));
        assert_eq!(list_operators(&unsealed), planned, "{name}");
    }
}

#[test]
fn a_stage_that_was_changed_fails() {
    let limit = |input, limit| -> Plan { Arc::new(LocalLimitExec::new(input, limit)) };
    let plan =
        join(limit(table(9), 5), sort(table(9)), JoinType::Inner, PartitionMode::Partitioned);
    let stage = seal(&plan).expect("sealed");
    assert!(unseal(&stage).is_ok());
    let [left, right] = [0, 1].map(|side| Arc::clone(stage.children()[side]));
    let with_operator = |sealed: &Plan, operator: Plan| {
        let sealed = sealed.downcast_ref::<SealedExec>().expect("a seal");
        SealedExec::new_plan(sealed.seal.clone(), operator)
    };
    let descending = [PhysicalSortExpr::new_default(key()).desc()];
    let descending = SortExec::new(descending.into(), table(9)).with_preserve_partitioning(true);
    for (name, inputs) in [
        ("other sides", [Arc::clone(&right), Arc::clone(&left)]),
        ("no limit", [table(9), Arc::clone(&right)]),
        ("another limit", [with_operator(&left, limit(table(9), 6)), Arc::clone(&right)]),
        ("another order", [Arc::clone(&left), with_operator(&right, Arc::new(descending))]),
        ("an exchange", [shuffle(Arc::clone(&left)), Arc::clone(&right)]),
    ] {
        let changed = replace_children_if_necessary(Arc::clone(&stage), inputs.into()).expect(name);
        let error = unseal(&changed).expect_err(name).to_string();
        assert!(error.contains("not as the client has planned it"), "{name}: {error}");
    }
}
