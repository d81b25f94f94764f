//! The CSV files whose splits go to several tasks, none of which knows the quotes before its own.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::datasource::physical_plan::FileScanConfigBuilder;
use datafusion::datasource::source::DataSourceExec;
use datafusion::error::DataFusionError;
use datafusion::physical_plan::ExecutionPlan;
use serde::{Deserialize, Serialize};
use swath_common::traverse::Traverse;
use swath_formats::csv::dialect::Dialect;
use swath_formats::csv::split::{SplitBoundaries, SplitSummary, Splits};

use super::{SplitDescriptor, as_described_scan, map_file_groups};
use crate::executor_state::ExecutorState;
use crate::file_version::FileVersion;

type Plan = Arc<dyn ExecutionPlan>;

/// With fewer tasks, searching the earlier splits reads less than summarizing all of them.
const TASKS_MIN: usize = 3;

/// Some splits of a file with a quote character.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct FileSplits {
    version: FileVersion,
    dialect: Dialect,
    pub(crate) boundaries: SplitBoundaries,
}

impl FileSplits {
    pub(crate) fn select(&self, split: usize) -> Self {
        let (version, dialect) = (self.version.clone(), self.dialect.clone());
        FileSplits { version, dialect, boundaries: self.boundaries.select(split) }
    }

    /// `None` if the file cannot be read, which its tasks will report.
    pub(crate) fn summarize_first(self, executor: &ExecutorState) -> Option<SplitSummary> {
        let file = Arc::new(self.version.resolve(executor).ok()?);
        let splits = Splits::from_boundaries(file, self.dialect, self.boundaries);
        (splits.split_count() > 0).then(|| splits.summarize_first().ok())?
    }
}

/// Identifies a file within one scan of a plan.
pub(crate) type SplitsId = usize;

fn find_id(split: &SplitDescriptor) -> Option<SplitsId> {
    split.piece.as_ref().map(|(boundaries, _)| Arc::as_ptr(boundaries).addr())
}

/// The files whose quote states are worth finding before a plan runs.
pub(crate) fn find_spread_files(plan: &Plan) -> Result<Vec<(SplitsId, FileSplits)>> {
    let mut task_counts: BTreeMap<SplitsId, (&SplitDescriptor, usize)> = BTreeMap::new();
    plan.apply(|node| {
        for group in as_described_scan(node).into_iter().flat_map(|it| &it.0.file_groups) {
            let splits = group.iter().filter_map(|file| file.extension::<SplitDescriptor>());
            let files = BTreeMap::from_iter(splits.filter_map(|it| Some((find_id(it)?, it))));
            for (id, split) in files {
                task_counts.entry(id).or_insert((split, 0)).1 += 1;
            }
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    let files = task_counts.into_iter().filter_map(|(id, (split, task_count))| {
        let (boundaries, _) = split.piece.as_ref()?;
        let dialect = &split.file.layout.as_ref()?.csv()?.dialect;
        let is_spread =
            task_count >= TASKS_MIN && dialect.quote.is_some() && boundaries.summarized_count() > 0;
        is_spread.then(|| {
            let (version, boundaries) = (split.file.version.clone(), boundaries.as_ref().clone());
            (id, FileSplits { version, dialect: dialect.clone(), boundaries })
        })
    });
    Ok(files.collect())
}

/// Replaces the boundaries of some files.
pub(crate) fn with_boundaries(
    plan: &Plan,
    replaced: &HashMap<SplitsId, Arc<SplitBoundaries>>,
) -> Result<Plan> {
    let rewritten = Arc::clone(plan).transform_up(|node| {
        let Some((config, _)) = as_described_scan(&node) else { return Ok(Transformed::no(node)) };
        let groups = map_file_groups(&config.file_groups, |file, copy| {
            let split = file.extension::<SplitDescriptor>().and_then(|split| {
                let piece = (Arc::clone(replaced.get(&find_id(split)?)?), split.piece.as_ref()?.1);
                Some(SplitDescriptor { piece: Some(piece), ..split.clone() })
            });
            Ok::<_, DataFusionError>(match split {
                Some(split) => copy.with_extension(split),
                None => file.clone(),
            })
        })?;
        let config = FileScanConfigBuilder::from(config.clone()).with_file_groups(groups).build();
        Ok(Transformed::yes(DataSourceExec::from_data_source(config) as Plan))
    });
    rewritten.data()
}
