//! Result verification (`--verify-local`): runs a plan over a sample of its files both on the
//! cluster and locally, and requires the same rows.
//!
//! With a LIMIT, only the numbers of rows are compared. What runs on the client or reads a shared
//! CTE is not checked. Nor is a plan with a volatile call such as `random()`, whose runs differ.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::datasource::physical_plan::{FileGroup, FileScanConfig, FileScanConfigBuilder};
use datafusion::datasource::source::DataSourceExec;
use datafusion::physical_expr_common::physical_expr::is_volatile;
use datafusion::physical_plan::{ExecutionPlan, PhysicalExpr, execute_stream};
use futures::TryStreamExt;
use swath_common::error::{Error, ErrorKind, Result};
use swath_common::notes::{NoteKind, Notes};
use swath_common::traverse::Traverse;
use swath_common::values::display::Values;
use swath_formats::file_source::RowSource;

use super::JobClient;
use crate::planning::distribute;

type Plan = Arc<dyn ExecutionPlan>;

/// Runs the plan over a fraction of its file splits, on the cluster and locally. A plan that reads
/// the result of another job is skipped.
///
/// # Errors
/// When the rows differ, or either run fails.
pub(crate) async fn verify(plan: &Plan, fraction: f64, client: &JobClient) -> Result<()> {
    let JobClient { context, notes, .. } = client;
    let (sample, sampled_count, total_count) = sample_splits(plan, fraction)?;
    if total_count == 0 {
        return Ok(());
    }
    if has_volatile_call(plan)? {
        let message = "not verified: the result differs between runs, as that of random() does";
        notes.add(NoteKind::Verified, message);
        return Ok(());
    }
    let quiet =
        JobClient { notes: Notes::default(), progress: Default::default(), ..client.clone() };
    let Ok(remote) = distribute::distribute(&sample, client, None, &|_| None)? else {
        return Ok(());
    };
    let remote_rows = quiet.take_rows(quiet.run(remote.described, true).await?)?;
    let remote_rows: Vec<RecordBatch> = remote_rows.try_collect().await?;
    // The local run must compute the scalar subqueries again.
    distribute::subqueries(&sample).iter().for_each(|subqueries| subqueries.results.clear());
    let local = swath_optimizer::apply_executor_rules(sample)?;
    let local_rows: Vec<RecordBatch> =
        execute_stream(local, Arc::clone(context))?.try_collect().await?;
    let (mut remote_rows, mut local_rows) = (format_rows(&remote_rows)?, format_rows(&local_rows)?);
    if has_limit(plan) {
        // A limit may keep any rows, so only their number is compared.
        remote_rows.iter_mut().chain(&mut local_rows).for_each(Vec::clear);
    }
    remote_rows.sort();
    local_rows.sort();
    if remote_rows == local_rows {
        let splits = format!("{sampled_count} of {total_count} file splits");
        notes
            .add(NoteKind::Verified, format!("verified {splits}: local and cluster results match"));
        return Ok(());
    }
    let only = |these: &[Row], those: &[Row]| {
        let row = these.iter().find(|row| those.binary_search(row).is_err());
        let cells = row.into_iter().flatten().map(|cell| cell.as_deref().unwrap_or("NULL"));
        cells.collect::<Vec<_>>().join(", ")
    };
    let counts = format!("{} rows on the cluster, {} locally", remote_rows.len(), local_rows.len());
    Err(Error::data(format!("cluster and local results differ on a sample of the files: {counts}"))
        .hint(format!("only on the cluster: {}", only(&remote_rows, &local_rows)))
        .hint(format!("only locally: {}", only(&local_rows, &remote_rows))))
}

/// Returns the plan over a sample of its file splits, the size of the sample, and the total.
fn sample_splits(plan: &Plan, fraction: f64) -> Result<(Plan, usize, usize)> {
    let (mut sampled_count, mut total_count) = (0, 0);
    let step = (1.0 / fraction.clamp(1e-6, 1.0)).round() as usize;
    let plan = Arc::clone(plan).transform_up(|node| {
        let config = node
            .downcast_ref::<DataSourceExec>()
            .and_then(|scan| scan.data_source().downcast_ref::<FileScanConfig>());
        let Some(config) = config else { return Ok(Transformed::no(node)) };
        let mut number = 0;
        let groups: Vec<FileGroup> = config
            .file_groups
            .iter()
            .map(|group| {
                let selected = group.files().iter().filter(|_| {
                    number += 1;
                    (number - 1) % step == 0
                });
                FileGroup::new(selected.cloned().collect())
            })
            .collect();
        sampled_count += groups.iter().map(FileGroup::len).sum::<usize>();
        total_count += number;
        let mut builder = FileScanConfigBuilder::from(config.clone()).with_file_groups(groups);
        // The full run reports the same notes, so those of the sample are discarded.
        if let Some(rows) = config.file_source().downcast_ref::<RowSource>() {
            builder = builder.with_source(Arc::new(rows.with_notes(Notes::default())));
        }
        Ok(Transformed::yes(DataSourceExec::from_data_source(builder.build()) as Plan))
    });
    Ok((plan.data()?, sampled_count, total_count))
}

fn has_volatile_call(plan: &Plan) -> Result<bool> {
    let stop_at_volatile = &mut |expr: &Arc<dyn PhysicalExpr>| {
        Ok(if is_volatile(expr) { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
    };
    if plan.apply_expressions(stop_at_volatile)? == TreeNodeRecursion::Stop {
        return Ok(true);
    }
    plan.children().into_iter().try_fold(false, |found, it| Ok(found || has_volatile_call(it)?))
}

/// Whether any operator has a row limit.
fn has_limit(plan: &Plan) -> bool {
    plan.fetch().is_some() || plan.children().into_iter().any(has_limit)
}

/// Formatted values, with `None` for NULL.
type Row = Vec<Option<String>>;

/// Formats rows. Floats are rounded to the digits that do not depend on the order of additions.
fn format_rows(batches: &[RecordBatch]) -> Result<Vec<Row>> {
    let format_error = |error: std::io::Error| Error::new(ErrorKind::Internal, error.to_string());
    let mut rows = Vec::new();
    for batch in batches {
        let columns = Values::for_columns(batch).map_err(format_error)?;
        for row in 0..batch.num_rows() {
            let mut cells = Vec::with_capacity(columns.len());
            for (array, values) in batch.columns().iter().zip(&columns) {
                let cell = values.get(row).map_err(format_error)?;
                cells.push(cell.map(|cell| match cell.parse::<f64>() {
                    Ok(number) if array.data_type().is_floating() => format!("{number:.9e}"),
                    _ => cell,
                }));
            }
            rows.push(cells);
        }
    }
    Ok(rows)
}
