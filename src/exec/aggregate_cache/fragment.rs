//! The cached part of a plan, and the plan that computes it for some files.
//!
//! The key describes DataFusion's operators. Ours replace them only in the plan that runs, and give
//! the same states.

use std::sync::Arc;

use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::parquet::source::ParquetSource;
use datafusion::datasource::physical_plan::{FileGroup, FileScanConfigBuilder};
use datafusion::datasource::source::DataSourceExec;
use datafusion::error::Result;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::execution_plan::{ChildrenPropertiesMode, ReplaceChildrenOptions};
use datafusion::physical_plan::joins::HashJoinExec;
use swath_common::notes::Notes;
use swath_formats::file_source::RowSource;
use swath_storage::disk_cache::DiskCache;

use super::is_exchange;
use super::join::as_file_scan;
use super::key::CacheKey;
use super::multi_file::Index;
use crate::hash_aggregate;

/// Replaces DataFusion's operators in a plan with swath's.
pub type OperatorPasses = fn(Arc<dyn ExecutionPlan>) -> Result<Arc<dyn ExecutionPlan>>;

/// What the tasks of a statement share.
pub(super) struct Fragment {
    /// The partial aggregate over all files.
    pub(super) partial: Arc<AggregateExec>,
    /// `None` in a plain plan.
    pub(super) passes: Option<OperatorPasses>,
    pub(super) key: CacheKey,
    pub(super) store: DiskCache,
    /// `None` if each file has its own cache entry.
    pub(super) index: Option<Index>,
    /// The maximum number of files in a bundle.
    pub(super) bundle_files_max: usize,
    pub(super) notes: Notes,
}

impl Fragment {
    /// The partial aggregate of some files, in one partition. Their notes go to `notes`.
    pub(super) fn plan(
        &self,
        files: &[PartitionedFile],
        notes: &Notes,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let plan = over_files(&(Arc::clone(&self.partial) as _), files, notes)?;
        match self.passes {
            Some(passes) => passes(plan),
            None => Ok(plan),
        }
    }

    /// Runs [`Self::plan`].
    pub(super) fn execute(
        &self,
        files: &[PartitionedFile],
        notes: &Notes,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let plan = self.plan(files, notes)?;
        match self.passes {
            // The passes replace a partial aggregate only together with its final phase.
            Some(_) => hash_aggregate::partial_states(&plan, context),
            None => plan.execute(0, context),
        }
    }
}

/// A copy of a plan that scans only `files`, without its exchanges.
fn over_files(
    node: &Arc<dyn ExecutionPlan>,
    files: &[PartitionedFile],
    notes: &Notes,
) -> Result<Arc<dyn ExecutionPlan>> {
    if is_exchange(node) {
        return over_files(node.children()[0], files, notes);
    }
    if node.is::<DataSourceExec>() {
        let Some(config) = as_file_scan(node) else {
            // The other input of a join.
            return Ok(Arc::new(CoalescePartitionsExec::new(Arc::clone(node))));
        };
        // The reader of a Parquet file takes its notes from the file.
        let files = files.iter().map(|file| file.clone().with_extension(notes.clone()));
        let mut builder = FileScanConfigBuilder::from(config.clone())
            .with_file_groups(vec![FileGroup::new(files.collect())]);
        if let Some(rows) = config.file_source().downcast_ref::<RowSource>() {
            builder = builder.with_source(Arc::new(rows.with_notes(notes.clone())));
        }
        debug_assert!(
            config.file_source().is::<RowSource>() || config.file_source().is::<ParquetSource>()
        );
        return Ok(DataSourceExec::from_data_source(builder.build()));
    }
    let children = node
        .children()
        .into_iter()
        .map(|child| over_files(child, files, notes))
        .collect::<Result<Vec<_>>>()?;
    if let Some(join) = node.downcast_ref::<HashJoinExec>() {
        return join.builder().reset_state().with_new_children(children)?.build_exec();
    }
    let options = ReplaceChildrenOptions::new(ChildrenPropertiesMode::Recompute);
    Arc::clone(node).replace_children(children, options)
}
