//! One-line descriptions of physical operators for EXPLAIN.

use std::collections::HashSet;
use std::fmt::Write;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::datasource::memory::MemorySourceConfig;
use datafusion::datasource::physical_plan::FileScanConfig;
use datafusion::datasource::physical_plan::ParquetSource;
use datafusion::datasource::source::DataSourceExec;
use datafusion::physical_expr::expressions::Literal;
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
use datafusion::physical_plan::windows::{BoundedWindowAggExec, WindowAggExec};
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties, Partitioning};
use swath_common::units::{format_bytes, format_count, format_counted};
use swath_formats::file_bundle::scanned_files;
use swath_formats::file_source::{FilePlan, SkippedRanges};
use swath_plan::work_table::WorkTableScanExec;

use super::expr;
use crate::aggregate_cache::AggregateCacheExec;
use crate::external_sort::{ExternalSortExec, SortedMergeExec};
use crate::hash_aggregate::{AggregatePhaseExec, HashAggregateExec, PartialHashAggregateExec};
use crate::hash_join::SharedHashJoinExec;
use crate::loop_join::LoopJoinExec;
use crate::ordered_coalesce::MorselExec;
use crate::parquet_scan::count_fallback_files;
use crate::property_barrier::PropertyBarrierExec;
use crate::range_join::{JoinSpec, RangeJoinExec};
use crate::recursive_cte::RecursiveCteExec;
use crate::shared_subplan::SharedSubplanExec;
use crate::stage_graph::Scan;
use crate::window::HashWindowExec;

/// How DataFusion displays a dynamic filter that has not been set yet.
const EMPTY_DYNAMIC_FILTER: &str = "DynamicFilter [ empty ]";
/// Filters are truncated, because the key list of a join's dynamic filter can be long.
const FILTER_CHARS_MAX: usize = 160;

/// Describes an operator in one line.
pub(crate) fn describe(plan: &Arc<dyn ExecutionPlan>) -> String {
    let (title, details) = if let Some(scan) = plan.downcast_ref::<DataSourceExec>() {
        if let Some(config) = scan.data_source().downcast_ref::<FileScanConfig>() {
            return describe_scan(config);
        }
        let Some(table) = scan.data_source().downcast_ref::<MemorySourceConfig>() else {
            return describe_other(plan);
        };
        let batches = table.partitions().iter().flatten();
        let row_count: usize = batches.map(RecordBatch::num_rows).sum();
        let schema = plan.schema();
        let columns = expr::list(schema.fields().iter().map(|field| field.name()));
        (
            "Scan memory".into(),
            format!("{}; columns {columns}", format_counted(row_count as u64, "row")),
        )
    } else if let Some(reuse) = plan.downcast_ref::<AggregateCacheExec>() {
        return describe_aggregate_cache(reuse);
    } else if let Some(shared) = plan.downcast_ref::<SharedSubplanExec>() {
        return format!("Shared subplan {}, computed once", shared.id());
    } else if let Some(aggregate) = plan.downcast_ref::<AggregateExec>() {
        return describe_aggregate(aggregate, mode_name(aggregate));
    } else if let Some(groups) = plan.downcast_ref::<HashAggregateExec>() {
        let mode = if groups.exchange().is_some() { "final" } else { "single" };
        let top = groups.top_count_limit().map(|limit| format!(", top {limit} by count"));
        return describe_aggregate(groups.aggregate(), mode) + top.as_deref().unwrap_or("");
    } else if let Some(phase) = plan.downcast_ref::<AggregatePhaseExec>() {
        return describe_aggregate(phase.aggregate(), mode_name(phase.aggregate()));
    } else if let Some(groups) = plan.downcast_ref::<PartialHashAggregateExec>() {
        return describe_aggregate(groups.aggregate(), "partial");
    } else if let Some(exchange) = plan.downcast_ref::<RepartitionExec>() {
        return describe_exchange(exchange.partitioning());
    } else if plan.is::<MorselExec>() {
        let task_count = plan.output_partitioning().partition_count();
        return describe_exchange(&Partitioning::RoundRobinBatch(task_count));
    } else if let Some(filter) = plan.downcast_ref::<FilterExec>() {
        let first = filter.fetch().map_or_else(String::new, |count| format!(", limit {count}"));
        ("Filter".into(), expr::to_sql(&filter.predicate().to_string()) + &first)
    } else if let Some(projection) = plan.downcast_ref::<ProjectionExec>() {
        let columns =
            projection.expr().iter().map(|item| match item.alias.starts_with("__common") {
                true => format!("{} AS {}", item.expr, item.alias),
                false => item.alias.clone(),
            });
        ("Project".into(), expr::list(columns))
    } else if let Some(sort) = plan.downcast_ref::<SortExec>() {
        let top = sort.fetch().map_or_else(String::new, |count| format!(", top {count}"));
        ("Sort".into(), expr::order(sort.expr()) + &top)
    } else if let Some(sort) = plan.downcast_ref::<ExternalSortExec>() {
        let top = plan.fetch().map_or_else(String::new, |count| format!(", top {count}"));
        ("Sort".into(), expr::order(sort.order()) + &top)
    } else if let Some(sort) = plan.downcast_ref::<PartialSortExec>() {
        ("Partial sort".into(), expr::order(sort.expr()))
    } else if let Some(merge) = SortedMergeExec::original(plan) {
        ("Sort-preserving merge".into(), expr::order(merge.expr()))
    } else if let Some(join) = SharedHashJoinExec::original(plan) {
        (
            format!("Hash join ({})", join.join_type()),
            format_join_condition(join.on(), join.filter()),
        )
    } else if let Some(join) = plan.downcast_ref::<LoopJoinExec>() {
        return describe(join.original());
    } else if let Some(join) = plan.downcast_ref::<RangeJoinExec>() {
        describe_range_join("Range join", join.spec())
    } else if let Some(join) = plan.downcast_ref::<NestedLoopJoinExec>() {
        (
            format!("Nested loop join ({})", join.join_type()),
            format_join_condition(&[], join.filter()),
        )
    } else if let Some(window) = plan.downcast_ref::<BoundedWindowAggExec>() {
        ("Window".into(), expr::list(window.window_expr().iter().map(|expr| expr.name())))
    } else if let Some(window) = plan.downcast_ref::<WindowAggExec>() {
        ("Window".into(), expr::list(window.window_expr().iter().map(|expr| expr.name())))
    } else if let Some(window) = plan.downcast_ref::<HashWindowExec>() {
        let name = if window.is_streaming() { "Window" } else { "Hash window" };
        (name.into(), expr::list(window.window_expr().iter().map(|expr| expr.name())))
    } else if let Some(limit) = plan.downcast_ref::<GlobalLimitExec>() {
        let skipped = Some(limit.skip()).filter(|count| *count > 0);
        let parts = [limit.fetch().map(show_rows), skipped.map(|count| format!("offset {count}"))];
        ("Limit".into(), parts.into_iter().flatten().collect::<Vec<_>>().join(", "))
    } else if let Some(limit) = plan.downcast_ref::<LocalLimitExec>() {
        ("Limit".into(), format!("{} per task", show_rows(limit.fetch())))
    } else if let Some(gather) = plan.downcast_ref::<CoalescePartitionsExec>() {
        ("Gather".into(), gather.fetch().map(show_rows).unwrap_or_default())
    } else if let Some(series) = plan.downcast_ref::<LazyMemoryExec>() {
        let generators = series.generators().iter();
        let strings = generators.map(|generator| generator.read().to_string());
        let bare = |text: String| text.split(", batch_size").next().unwrap_or_default().to_string();
        ("Generate".into(), strings.map(bare).collect::<Vec<_>>().join("; "))
    } else if let Some(cte) = plan.downcast_ref::<RecursiveCteExec>() {
        ("Recursive CTE".into(), cte.cte_name().to_string())
    } else if let Some(work_table) = plan.downcast_ref::<WorkTableScanExec>() {
        ("Recursive CTE work table".into(), work_table.cte_name().to_string())
    } else {
        return describe_other(plan);
    };
    if details.is_empty() { title } else { format!("{title}: {details}") }
}

/// The mark of an operator that is DataFusion's, or that leaves some files to DataFusion's scan.
pub(super) fn fallback_mark(plan: &Arc<dyn ExecutionPlan>) -> String {
    if is_fallback(plan) {
        return " [fallback]".into();
    }
    let scan = plan.downcast_ref::<DataSourceExec>();
    let config = scan.and_then(|scan| scan.data_source().downcast_ref::<FileScanConfig>());
    file_fallback_mark(config.map_or(0, count_fallback_files))
}

pub(super) fn file_fallback_mark(file_count: usize) -> String {
    match file_count {
        0 => String::new(),
        count => format!(" [fallback for {}]", format_counted(count as u64, "file")),
    }
}

/// Whether this is DataFusion's operator for work that ours usually does. An aggregate without
/// groups does not count.
fn is_fallback(plan: &Arc<dyn ExecutionPlan>) -> bool {
    const NAMES: [&str; 7] = [
        "BoundedWindowAggExec",
        "CrossJoinExec",
        "HashJoinExec",
        "LoopJoinExec",
        "NestedLoopJoinExec",
        "SortExec",
        "WindowAggExec",
    ];
    NAMES.contains(&plan.name())
        || plan.downcast_ref::<HashWindowExec>().is_some_and(HashWindowExec::is_streaming)
        || plan
            .downcast_ref::<AggregateExec>()
            .is_some_and(|aggregate| !aggregate.group_expr().is_empty())
        || plan
            .downcast_ref::<DataSourceExec>()
            .is_some_and(|scan| scan.downcast_to_file_source::<ParquetSource>().is_some())
}

/// Describes the operators that have only a name, and falls back to DataFusion's display for
/// unknown ones.
fn describe_other(plan: &Arc<dyn ExecutionPlan>) -> String {
    match plan.name() {
        "UnionExec" | "InterleaveExec" => "Union".into(),
        "PlaceholderRowExec" => "Single row".into(),
        "EmptyExec" => "Empty result".into(),
        "UnnestExec" | "ListUnnestExec" => "Unnest".into(),
        "SpoolScanExec" => {
            let schema = plan.schema();
            let columns = expr::list(schema.fields().iter().map(|field| field.name()));
            format!("Scan memory: columns {columns}")
        }
        "UnpivotExec" => "Unpivot".into(),
        "CrossJoinExec" => "Cross join".into(),
        "ScalarSubqueryExec" => "Scalar subqueries".into(),
        _ => {
            let text = DisplayableExecutionPlan::new(plan.as_ref()).one_line().to_string();
            expr::to_sql(text.trim_end()).replacen("Exec", "", 1)
        }
    }
}

/// Skips the wrapper operators that pass their rows through unchanged.
pub(crate) fn skip_wrappers(plan: &Arc<dyn ExecutionPlan>) -> &Arc<dyn ExecutionPlan> {
    let is_wrapper = plan.is::<PropertyBarrierExec>()
        || plan.is::<CooperativeExec>()
        || plan.is::<MorselExec>() && MorselExec::batch_input(plan).is_none();
    match plan.children()[..] {
        [input] if is_wrapper => skip_wrappers(input),
        _ => plan,
    }
}

fn describe_range_join(name: &str, spec: &JoinSpec) -> (String, String) {
    (format!("{name} ({})", spec.join_type), format_join_condition(&spec.on, Some(&spec.filter)))
}

fn format_join_condition(on: JoinOnRef<'_>, filter: Option<&JoinFilter>) -> String {
    // A join without keys may run on a constant one.
    let keys = on.iter().filter(|(left, right)| !(left.is::<Literal>() && left.eq(right)));
    let keys = keys.map(|(left, right)| format!("{left} = {right}"));
    let conditions = keys.chain(filter.map(|filter| filter.expression().to_string()));
    conditions.map(|text| expr::to_sql(&text)).collect::<Vec<_>>().join(" and ")
}

fn show_rows(count: usize) -> String {
    format_counted(count as u64, "row")
}

/// Describes the partial aggregate that is cached per file, and how many files were cache hits.
fn describe_aggregate_cache(reuse: &AggregateCacheExec) -> String {
    let aggregate = describe(&reuse.template());
    let files = format_count(reuse.file_count() as u64);
    match reuse.reused_count() {
        0 => format!("Aggregate cache: {aggregate} over {files} files"),
        count => {
            let count = format_count(count as u64);
            format!("Aggregate cache: {aggregate} over {files} files, {count} cached")
        }
    }
}

pub(crate) fn describe_exchange(partitioning: &Partitioning) -> String {
    match partitioning {
        Partitioning::Hash(keys, count) => {
            format!("Exchange: hash({}) into {count} tasks", expr::list(keys))
        }
        other => format!("Exchange: round robin into {} tasks", other.partition_count()),
    }
}

fn mode_name(aggregate: &AggregateExec) -> &'static str {
    match aggregate.mode() {
        AggregateMode::Partial => "partial",
        AggregateMode::Final | AggregateMode::FinalPartitioned => "final",
        AggregateMode::Single | AggregateMode::SinglePartitioned => "single",
        AggregateMode::PartialReduce => "partial reduce",
    }
}

fn describe_aggregate(aggregate: &AggregateExec, mode: &str) -> String {
    let values: Vec<_> =
        aggregate.aggr_expr().iter().map(|expr| expr::to_sql(expr.name())).collect();
    let keys: Vec<_> = aggregate
        .group_expr()
        .expr()
        .iter()
        .map(|(expr, name)| {
            let name = expr::to_sql(name);
            match expr::to_sql(&expr.to_string()) {
                // An internal alias is defined once, at the operator that creates it.
                expr if name.starts_with('#') && expr != name => format!("{expr} AS {name}"),
                _ => name,
            }
        })
        .collect();
    let values = if values.is_empty() { "distinct".to_string() } else { values.join(", ") };
    if keys.is_empty() {
        return format!("Aggregate ({mode}): {values}");
    }
    format!("Aggregate ({mode}): {values} by {}", keys.join(", "))
}

/// Summarizes the files and columns that a scan reads.
pub(crate) fn summarize_scan(config: &FileScanConfig) -> Scan {
    let files = config.file_groups.iter().flat_map(|group| group.files());
    let plans = scanned_files(config).filter_map(|file| {
        file.extension::<FilePlan>().map(|plan| (Arc::clone(&plan.file), plan.dataset_file_count))
    });
    let plans = Vec::from_iter(plans);
    let names: HashSet<&str> = plans.iter().map(|(file, _)| file.name.as_str()).collect();
    let show =
        |name: &str| if name.starts_with("__swath_") { expr::to_sql(name) } else { name.into() };
    let columns = match config.projected_schema() {
        Ok(schema) => schema.fields().iter().map(|field| show(field.name())).collect(),
        Err(_) => Vec::new(),
    };
    Scan {
        format: config.file_source().file_type().to_string(),
        location: common_directory(&names),
        file_count: names.len(),
        file_total: plans.iter().map(|(_, count)| *count).max().unwrap_or(0),
        len_bytes: files.map(|file| file.effective_size()).sum(),
        columns,
    }
}

/// The name of the only file, or the directory that contains all files.
fn common_directory(names: &HashSet<&str>) -> String {
    let mut names = names.iter();
    let first = names.next().copied().unwrap_or_default();
    let shared = names.fold(first, |shared, name| {
        let same = shared.bytes().zip(name.bytes()).take_while(|(one, other)| one == other);
        let slash = same.enumerate().filter(|(_, (byte, _))| *byte == b'/').last();
        slash.map_or("", |(end, _)| &shared[..=end])
    });
    shared.to_string()
}

/// The number of byte ranges that zone maps have pruned, and the total.
fn skipped_ranges(config: &FileScanConfig) -> SkippedRanges {
    let mut names = HashSet::new();
    let mut sum = SkippedRanges::default();
    for file in config.file_groups.iter().flat_map(|group| group.files()) {
        if let Some(plan) = file.extension::<FilePlan>()
            && names.insert(plan.file.name.as_str())
        {
            sum.count += plan.skipped_ranges.count;
            sum.total += plan.skipped_ranges.total;
        }
    }
    sum
}

fn describe_scan(config: &FileScanConfig) -> String {
    let scan = summarize_scan(config);
    let columns =
        if scan.columns.is_empty() { "none".to_string() } else { scan.columns.join(", ") };
    let mut text = format!(
        "Scan {} {}: {} of {}, {} in {}; columns {columns}",
        scan.format,
        scan.location,
        format_count(scan.file_count as u64),
        format_counted(scan.file_total as u64, "file"),
        format_bytes(scan.len_bytes),
        format_counted(config.file_groups.len() as u64, "task"),
    );
    let skipped = skipped_ranges(config);
    if skipped.count > 0 {
        let _ =
            write!(text, "; {} of {} ranges skipped by zone maps", skipped.count, skipped.total);
    }
    if let Some(filter) = config.file_source().filter() {
        let filter = filter.to_string();
        // The dynamic filter of a join or a sort has no value before execution.
        if filter != EMPTY_DYNAMIC_FILTER {
            let _ = write!(text, "; filter {}", shorten(&expr::to_sql(&filter)));
        }
    }
    if let Some(limit) = config.limit {
        let _ = write!(text, "; limit {limit}");
    }
    if let Some(Partitioning::Hash(keys, _)) = &config.output_partitioning {
        let _ = write!(text, "; partitioned by {}", expr::list(keys));
    }
    text
}

fn shorten(text: &str) -> String {
    match text.char_indices().nth(FILTER_CHARS_MAX) {
        Some((end, _)) => format!("{} ...", &text[..end]),
        None => text.to_string(),
    }
}
