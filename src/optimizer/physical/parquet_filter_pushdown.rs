//! Adaptive filter pushdown into the Parquet decoder.
//!
//! DataFusion uses the filters of a Parquet scan only to prune row groups and pages. With this rule
//! the columns of a filter are decoded first, and the other columns only for the rows that pass.
//! [`swath_exec::expr::adaptive_filter`] switches a filter off while it is not selective.
//!
//! Letting extra rows through is correct: the statement's own filter stays above the scan, and the
//! dynamic filters of joins and top-N only save work.
//!
//! A top-N derives its dynamic filter from the first rows that it sees, so a filter below it emits
//! rows at once instead of collecting a full batch.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::datasource::physical_plan::parquet::source::ParquetSource;
use datafusion::datasource::physical_plan::{FileScanConfig, FileScanConfigBuilder, FileSource};
use datafusion::datasource::source::DataSourceExec;
use datafusion::physical_expr::expressions::DynamicFilterTracking;
use datafusion::physical_expr::utils::{collect_columns, conjunction};
use datafusion::physical_expr::{PhysicalExpr, split_conjunction};
use datafusion::physical_expr_common::physical_expr::is_volatile;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::execution_plan::replace_children_if_necessary;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use swath_exec::expr::adaptive_filter::AdaptiveFilterExpr;
use swath_formats::file_bundle::scanned_files;
use swath_formats::file_source::FilePlan;
use swath_formats::parquet::Footer;

use crate::rule::OperatorRule;

/// The other columns must be this many times as large as the filter's: decoding scattered rows
/// takes longer than decoding all of them. With columns of equal size, TPC-H q06 is slower.
const REST_SHARE_MIN: f64 = 8.0;

/// The batch size of a filter below a top-N.
const TOP_N_FILTER_BATCH_ROWS: usize = 32;

/// The rule.
pub(crate) const RULE: OperatorRule = OperatorRule { name: "parquet_filter_pushdown", replacement };

fn replacement(
    plan: &Arc<dyn ExecutionPlan>,
    _: &ConfigOptions,
) -> Result<Option<Arc<dyn ExecutionPlan>>> {
    match plan.downcast_ref::<SortExec>() {
        Some(sort) if sort.fetch().is_some() => emit_early(plan),
        _ => Ok(plan.downcast_ref::<DataSourceExec>().and_then(push_adaptive_filters)),
    }
}

/// Makes the filter below a top-N emit its rows early.
fn emit_early(plan: &Arc<dyn ExecutionPlan>) -> Result<Option<Arc<dyn ExecutionPlan>>> {
    if let Some(filter) = plan.downcast_ref::<FilterExec>() {
        return Ok(Some(Arc::new(filter.with_batch_size(TOP_N_FILTER_BATCH_ROWS)?)));
    }
    if !plan.is::<SortExec>() && !plan.is::<ProjectionExec>() {
        return Ok(None);
    }
    let children = plan.children();
    let [input] = children.as_slice() else { return Ok(None) };
    match emit_early(input)? {
        Some(input) => replace_children_if_necessary(Arc::clone(plan), vec![input]).map(Some),
        None => Ok(None),
    }
}

/// A Parquet scan with adaptive filters, if one of its filters may save work.
fn push_adaptive_filters(scan: &DataSourceExec) -> Option<Arc<dyn ExecutionPlan>> {
    let (config, source) = scan.downcast_to_file_source::<ParquetSource>()?;
    let filter = source.filter()?;
    let (dynamic, fixed): (Vec<_>, Vec<_>) = split_conjunction(&filter)
        .into_iter()
        // The filter above draws its own `random()`.
        .filter(|filter| !is_volatile(filter))
        .cloned()
        .partition(|filter| DynamicFilterTracking::classify(filter).contains_dynamic_filter());
    let fixed = Some(conjunction(fixed.iter().cloned()))
        .filter(|filter| !fixed.is_empty() && saves_decoding(config, source, filter));
    if fixed.is_none() && dynamic.is_empty() {
        return None;
    }
    let adaptive = fixed
        .into_iter()
        .chain(dynamic)
        .map(|filter| Arc::new(AdaptiveFilterExpr::new(filter)) as Arc<dyn PhysicalExpr>);
    let source = source.with_predicate(conjunction(adaptive)).with_pushdown_filters(true);
    let config = FileScanConfigBuilder::from(config.clone()).with_source(Arc::new(source)).build();
    Some(DataSourceExec::from_data_source(config))
}

/// The footer of the first file, which is enough to estimate the sizes of columns.
pub(crate) fn first_footer(config: &FileScanConfig) -> Option<Footer> {
    let names = Vec::from_iter(config.file_schema().fields().iter().map(|it| it.name().clone()));
    scanned_files(config).next()?.extension::<FilePlan>()?.footer(Some(&names)).ok()
}

/// Whether the other columns that are read are much larger than those of the filter.
fn saves_decoding(
    config: &FileScanConfig,
    source: &ParquetSource,
    filter: &Arc<dyn PhysicalExpr>,
) -> bool {
    let Some(footer) = first_footer(config) else { return false };
    let filter_columns: Vec<String> =
        collect_columns(filter).iter().map(|column| column.name().to_string()).collect();
    let read: Vec<String> = source
        .projection()
        .into_iter()
        .flat_map(|projection| projection.iter().flat_map(|expr| collect_columns(&expr.expr)))
        .map(|column| column.name().to_string())
        .collect();
    let rest = footer.compressed_len(read.iter().filter(|it| !filter_columns.contains(it)));
    rest as f64 >= footer.compressed_len(&filter_columns) as f64 * REST_SHARE_MIN
}
