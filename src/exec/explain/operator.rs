//! Descriptions of physical operators, which all forms of EXPLAIN share.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::common::{JoinType, NullEquality};
use datafusion::datasource::memory::MemorySourceConfig;
use datafusion::datasource::physical_plan::ParquetSource;
use datafusion::datasource::source::DataSourceExec;
use datafusion::physical_expr::expressions::Literal;
use datafusion::physical_expr::projection::ProjectionExpr;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::coop::CooperativeExec;
use datafusion::physical_plan::display::DisplayableExecutionPlan;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::joins::utils::JoinFilter;
use datafusion::physical_plan::joins::{JoinOnRef, NestedLoopJoinExec};
use datafusion::physical_plan::limit::{GlobalLimitExec, LocalLimitExec};
use datafusion::physical_plan::memory::LazyMemoryExec;
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::sorts::partial_sort::PartialSortExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties, Partitioning};
use swath_common::units::{format_count, format_counted};
use swath_plan::work_table::WorkTableScanExec;

use super::columns::{
    ColumnNames, as_aggregate, as_file_scan, is_unnest, window_calls, written_alias,
};
use super::expr::{Precedence, Sql, conjunction, list, order, print, print_all};
use super::{call, scan};
use crate::aggregate_cache::AggregateCacheExec;
use crate::byte_coalesce::ByteCoalesceExec;
use crate::external_sort::{ExternalSortExec, SortedMergeExec};
use crate::hash_aggregate::HashAggregateExec;
use crate::hash_join::SharedHashJoinExec;
use crate::loop_join::LoopJoinExec;
use crate::ordered_coalesce::MorselExec;
use crate::parquet_scan::count_fallback_files;
use crate::partitioned_top_n::PartitionedTopNExec;
use crate::property_barrier::PropertyBarrierExec;
use crate::range_join::RangeJoinExec;
use crate::recursive_cte::RecursiveCteExec;
use crate::shared_subplan::SharedSubplanExec;
use crate::window::HashWindowExec;

type Plan = Arc<dyn ExecutionPlan>;

/// What an operator does. It displays as one line.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Description {
    pub heading: String,
    /// Further facts, which a list of stages shows below the heading.
    pub details: Vec<String>,
}

impl Description {
    pub(super) fn new(title: &str, subject: &str) -> Self {
        let heading = if subject.is_empty() { title.into() } else { format!("{title}: {subject}") };
        Description { heading, details: Vec::new() }
    }
}

impl fmt::Display for Description {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.heading)?;
        self.details.iter().try_for_each(|detail| write!(f, "; {detail}"))
    }
}

pub(super) fn describe(plan: &Plan, names: &ColumnNames) -> Description {
    if let Some(config) = as_file_scan(plan) {
        return scan::describe(config);
    }
    let memory = plan.downcast_ref::<DataSourceExec>();
    if let Some(table) = memory.and_then(|it| it.data_source().downcast_ref::<MemorySourceConfig>())
    {
        let row_count = table.partitions().iter().flatten().map(RecordBatch::num_rows).sum();
        let mut description = Description::new("Scan memory", &show_rows(row_count));
        description.details.push(scan::describe_columns(&names.of(plan)));
        return description;
    }
    let (title, subject) = describe_join(plan, names)
        .or_else(|| describe_computation(plan, names))
        .or_else(|| describe_flow(plan, names))
        .unwrap_or_else(|| describe_other(plan, names));
    Description::new(&title, &subject)
}

/// The title and the subject of an operator that evaluates expressions over one input.
fn describe_computation(plan: &Plan, names: &ColumnNames) -> Option<(String, String)> {
    let input = names.of_input(plan);
    let top = || plan.fetch().map(|count| format!(", top {count}")).unwrap_or_default();
    Some(if let Some(aggregate) = as_aggregate(plan) {
        describe_aggregate(plan, aggregate, names)
    } else if let Some(cache) = plan.downcast_ref::<AggregateCacheExec>() {
        ("Aggregate cache".into(), describe_aggregate_cache(cache, names))
    } else if let Some(filter) = plan.downcast_ref::<FilterExec>() {
        let limit = filter.fetch().map(|count| format!(", limit {count}")).unwrap_or_default();
        ("Filter".into(), format!("{}{limit}", print(filter.predicate(), &input)))
    } else if let Some(projection) = plan.downcast_ref::<ProjectionExec>() {
        ("Project".into(), list(projection.expr().iter().map(|item| describe_item(item, &input))))
    } else if let Some(sort) = plan.downcast_ref::<SortExec>() {
        ("Sort".into(), order(sort.expr(), &input) + &top())
    } else if let Some(sort) = plan.downcast_ref::<ExternalSortExec>() {
        ("Sort".into(), order(sort.order(), &input) + &top())
    } else if let Some(sort) = plan.downcast_ref::<PartialSortExec>() {
        ("Partial sort".into(), order(sort.expr(), &input))
    } else if let Some(top_n) = plan.downcast_ref::<PartitionedTopNExec>() {
        let keys = list(print_all(&top_n.keys, &input));
        top_n.describe(&order([&top_n.order], &input), &keys)
    } else if let calls @ [_, ..] = window_calls(plan) {
        let is_hashed = plan.downcast_ref::<HashWindowExec>().is_some_and(|it| !it.is_streaming());
        let calls = list(calls.iter().map(|window| call::window(window.as_ref(), &input)));
        (if is_hashed { "Hash window" } else { "Window" }.into(), calls)
    } else {
        return None;
    })
}

/// The same for an operator that only passes on, drops or generates rows.
fn describe_flow(plan: &Plan, names: &ColumnNames) -> Option<(String, String)> {
    let input = names.of_input(plan);
    let (title, subject) = if let Some(shared) = plan.downcast_ref::<SharedSubplanExec>() {
        return Some((format!("Shared subplan {}, computed once", shared.id()), String::new()));
    } else if let Some(exchange) = plan.downcast_ref::<RepartitionExec>() {
        ("Exchange", describe_exchange(exchange.partitioning(), &input))
    } else if plan.is::<MorselExec>() {
        let task_count = plan.output_partitioning().partition_count();
        ("Exchange", describe_exchange(&Partitioning::RoundRobinBatch(task_count), &input))
    } else if let Some(merge) = SortedMergeExec::original(plan) {
        ("Sort-preserving merge", order(merge.expr(), &input))
    } else if let Some(limit) = plan.downcast_ref::<GlobalLimitExec>() {
        let offset = (limit.skip() > 0).then(|| format!("offset {}", limit.skip()));
        ("Limit", list(limit.fetch().map(show_rows).into_iter().chain(offset)))
    } else if let Some(limit) = plan.downcast_ref::<LocalLimitExec>() {
        ("Limit", format!("{} per task", show_rows(limit.fetch())))
    } else if let Some(gather) = plan.downcast_ref::<CoalescePartitionsExec>() {
        ("Gather", gather.fetch().map(show_rows).unwrap_or_default())
    } else if let Some(series) = plan.downcast_ref::<LazyMemoryExec>() {
        let generators = series.generators().iter();
        let strings = generators.map(|generator| generator.read().to_string());
        let bare = |text: String| text.split(", batch_size").next().unwrap_or_default().to_string();
        ("Generate", strings.map(bare).collect::<Vec<_>>().join("; "))
    } else if let Some(cte) = plan.downcast_ref::<RecursiveCteExec>() {
        ("Recursive CTE", cte.cte_name().to_string())
    } else {
        ("Recursive CTE work table", plan.downcast_ref::<WorkTableScanExec>()?.cte_name().into())
    };
    Some((title.into(), subject))
}

/// The operators that have only a name. Those of other crates describe themselves.
fn describe_other(plan: &Plan, names: &ColumnNames) -> (String, String) {
    let title = match plan.name() {
        "UnionExec" | "InterleaveExec" => "Union",
        "PlaceholderRowExec" => "Single row",
        "EmptyExec" => "Empty result",
        _ if is_unnest(plan) => "Unnest",
        "SpoolScanExec" => return ("Scan memory".into(), scan::describe_columns(&names.of(plan))),
        "UnpivotExec" => "Unpivot",
        "CrossJoinExec" => "Cross join",
        "ScalarSubqueryExec" => "Scalar subqueries",
        _ => {
            let text = DisplayableExecutionPlan::new(plan.as_ref()).one_line().to_string();
            return (text.trim_end().replacen("Exec", "", 1), String::new());
        }
    };
    (title.into(), String::new())
}

fn describe_item(item: &ProjectionExpr, input: &[Sql]) -> String {
    let value = print(&item.expr, input);
    match written_alias(item) {
        Some(alias) if alias != value => format!("{value} AS {alias}"),
        _ => value.to_string(),
    }
}

fn describe_join(plan: &Plan, names: &ColumnNames) -> Option<(String, String)> {
    let describe = |name: &str,
                    join_type: JoinType,
                    on: JoinOnRef<'_>,
                    nulls: NullEquality,
                    filter: Option<&JoinFilter>| {
        let [left, right] = [0, 1].map(|idx| names.of(plan.children()[idx]));
        let equals = match nulls {
            NullEquality::NullEqualsNothing => "=",
            NullEquality::NullEqualsNull => "IS NOT DISTINCT FROM",
        };
        // A join without keys may run on a constant one.
        let keys = on.iter().filter(|(one, other)| !(one.is::<Literal>() && one.eq(other)));
        let keys = keys.map(|(one, other)| {
            print(one, &left).binary(equals, Precedence::Comparison, &print(other, &right))
        });
        let filter =
            filter.map(|it| print(it.expression(), &names.of_join(plan, it.column_indices())));
        (format!("{name} ({join_type})"), list(conjunction(keys.chain(filter))))
    };
    if let Some(spec) = plan.downcast_ref().map(RangeJoinExec::spec) {
        let filter = Some(&spec.filter);
        return Some(describe("Range join", spec.join_type, &spec.on, spec.null_equality, filter));
    }
    let original = plan.downcast_ref().map_or(plan, LoopJoinExec::original);
    if let Some(join) = SharedHashJoinExec::original(original) {
        let nulls = join.null_equality();
        return Some(describe("Hash join", join.join_type, join.on(), nulls, join.filter()));
    }
    if let Some(join) = original.downcast_ref::<NestedLoopJoinExec>() {
        let nulls = NullEquality::NullEqualsNothing;
        return Some(describe("Nested loop join", *join.join_type(), &[], nulls, join.filter()));
    }
    plan.is::<LoopJoinExec>().then(|| describe_other(original, names))
}

fn describe_aggregate(
    plan: &Plan,
    aggregate: &AggregateExec,
    names: &ColumnNames,
) -> (String, String) {
    let ours = plan.downcast_ref::<HashAggregateExec>();
    let mode = match aggregate.mode() {
        _ if ours.is_some_and(|ours| ours.exchange().is_none()) => "single",
        AggregateMode::Partial => "partial",
        AggregateMode::Final | AggregateMode::FinalPartitioned => "final",
        AggregateMode::Single | AggregateMode::SinglePartitioned => "single",
        AggregateMode::PartialReduce => "partial reduce",
    };
    let (keys, calls) = names.keys_and_calls(aggregate);
    let mut subject = if calls.is_empty() { "distinct".to_string() } else { list(calls) };
    if !keys.is_empty() {
        subject += &format!(" by {}", list(keys));
    }
    if let Some(limit) = ours.and_then(HashAggregateExec::top_count_limit) {
        subject += &format!(", top {limit} by count");
    }
    (format!("Aggregate ({mode})"), subject)
}

/// Describes the partial aggregate that is cached per file, and how many files were cache hits.
fn describe_aggregate_cache(cache: &AggregateCacheExec, names: &ColumnNames) -> String {
    let aggregate = describe(&cache.template(), names);
    let files = format_count(cache.file_count() as u64);
    match cache.reused_count() {
        0 => format!("{aggregate} over {files} files"),
        count => format!("{aggregate} over {files} files, {} cached", format_count(count as u64)),
    }
}

pub(super) fn describe_exchange(partitioning: &Partitioning, columns: &[Sql]) -> String {
    match partitioning {
        Partitioning::Hash(keys, count) => {
            format!("hash({}) into {count} tasks", list(print_all(keys, columns)))
        }
        other => format!("round robin into {} tasks", other.partition_count()),
    }
}

fn show_rows(count: usize) -> String {
    format_counted(count as u64, "row")
}

/// The mark of an operator that is DataFusion's, or that leaves some files to DataFusion's scan.
pub(super) fn fallback_mark(plan: &Plan) -> String {
    if is_fallback(plan) {
        return " [fallback]".into();
    }
    file_fallback_mark(as_file_scan(plan).map_or(0, count_fallback_files))
}

pub(super) fn file_fallback_mark(file_count: usize) -> String {
    match file_count {
        0 => String::new(),
        count => format!(" [fallback for {}]", format_counted(count as u64, "file")),
    }
}

/// Whether this is DataFusion's operator for work that ours usually does. An aggregate without
/// groups does not count.
fn is_fallback(plan: &Plan) -> bool {
    const NAMES: [&str; 6] = [
        "BoundedWindowAggExec",
        "CrossJoinExec",
        "HashJoinExec",
        "NestedLoopJoinExec",
        "SortExec",
        "WindowAggExec",
    ];
    NAMES.contains(&plan.name())
        || plan
            .downcast_ref::<LoopJoinExec>()
            .is_some_and(|join| join.original().is::<NestedLoopJoinExec>())
        || plan.downcast_ref::<HashWindowExec>().is_some_and(HashWindowExec::is_fallback)
        || plan
            .downcast_ref::<AggregateExec>()
            .is_some_and(|aggregate| !aggregate.group_expr().is_empty())
        || plan
            .downcast_ref::<DataSourceExec>()
            .is_some_and(|scan| scan.downcast_to_file_source::<ParquetSource>().is_some())
}

/// Skips the wrapper operators that pass their rows through unchanged.
pub(super) fn skip_wrappers(plan: &Plan) -> &Plan {
    let is_wrapper = plan.is::<PropertyBarrierExec>()
        || plan.is::<ByteCoalesceExec>()
        || plan.is::<CooperativeExec>()
        || plan.is::<MorselExec>() && MorselExec::batch_input(plan).is_none();
    match plan.children()[..] {
        [input] if is_wrapper => skip_wrappers(input),
        _ => plan,
    }
}
