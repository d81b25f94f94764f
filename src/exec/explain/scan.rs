//! Describes a scan of files: how many it reads, which columns, and with which filters.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::datasource::physical_plan::FileScanConfig;
use datafusion::physical_expr::expressions::DynamicFilterPhysicalExpr;
use datafusion::physical_expr::{Partitioning, split_conjunction};
use swath_common::terminal::escape_control;
use swath_common::units::{format_bytes, format_count, format_counted};
use swath_formats::file_bundle::scanned_files;
use swath_formats::file_source::{FilePlan, SkippedRanges};

use super::expr::{Sql, conjunction, list, print, print_all, skip_wrappers};
use super::names;
use super::operator::Description;
use crate::Expr;
use crate::stage_graph::Scan;

/// The key list of a join's dynamic filter can be long.
const DYNAMIC_FILTER_CHARS_MAX: usize = 160;

/// Summarizes the files and columns that a scan reads.
pub(super) fn summarize(config: &FileScanConfig) -> Scan {
    let files = config.file_groups.iter().flat_map(|group| group.files());
    let plans = scanned_files(config).filter_map(|file| {
        file.extension::<FilePlan>().map(|plan| (Arc::clone(&plan.file), plan.dataset_file_count))
    });
    let plans = Vec::from_iter(plans);
    let names: HashSet<&str> = plans.iter().map(|(file, _)| file.name.as_str()).collect();
    let show = |name: &String| {
        if name.starts_with("__swath_") { names::stored(name).to_string() } else { name.clone() }
    };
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

pub(super) fn describe(config: &FileScanConfig) -> Description {
    let scan = summarize(config);
    let title = format!("Scan {} {}", scan.format, escape_control(&scan.location, &[]));
    let files = format!(
        "{} of {}, {} in {}",
        format_count(scan.file_count as u64),
        format_counted(scan.file_total as u64, "file"),
        format_bytes(scan.len_bytes),
        format_counted(config.file_groups.len() as u64, "task"),
    );
    let columns: Vec<Sql> = match config.file_source().projection() {
        Some(items) => items.iter().map(|item| print(&item.expr, &[])).collect(),
        None => scan.columns.iter().map(|name| names::stored(name)).collect(),
    };
    let mut details = vec![describe_columns(&columns)];
    let skipped = skipped_ranges(config);
    if skipped.count > 0 {
        details.push(format!("{} of {} ranges skipped by zone maps", skipped.count, skipped.total));
    }
    if let Some(filter) = config.file_source().filter() {
        details.extend(describe_filter(&filter));
    }
    details.extend(config.limit.map(|limit| format!("limit {limit}")));
    if let Some(Partitioning::Hash(keys, _)) = &config.output_partitioning {
        details.push(format!("partitioned by {}", list(print_all(keys, &[]))));
    }
    Description { details, ..Description::new(&title, &files) }
}

pub(super) fn describe_columns(columns: &[Sql]) -> String {
    format!("columns {}", if columns.is_empty() { "none".into() } else { list(columns) })
}

/// The conditions of the query, and then those that a join or a sort has set while it ran.
fn describe_filter(filter: &Expr) -> impl Iterator<Item = String> + use<> {
    let conditions = split_conjunction(skip_wrappers(filter)).into_iter().map(skip_wrappers);
    let (dynamic, written): (Vec<&Expr>, Vec<&Expr>) =
        conditions.partition(|condition| condition.is::<DynamicFilterPhysicalExpr>());
    let written = conjunction(print_all(written, &[])).map(|sql| format!("filter {sql}"));
    let mut dynamic = print_all(dynamic, &[]);
    dynamic.retain(|condition| *condition != Sql::atom("true"));
    let dynamic = conjunction(dynamic).map(|sql| {
        let text = format!("dynamic filter {sql}");
        match text.char_indices().nth(DYNAMIC_FILTER_CHARS_MAX) {
            Some((end, _)) => format!("{}…", &text[..end]),
            None => text,
        }
    });
    written.into_iter().chain(dynamic)
}
