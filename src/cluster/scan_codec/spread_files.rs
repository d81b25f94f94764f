//! The CSV files whose splits go to several tasks, none of which knows the quotes before its own.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::datasource::physical_plan::FileScanConfigBuilder;
use datafusion::datasource::source::DataSourceExec;
use datafusion::physical_plan::ExecutionPlan;
use serde::{Deserialize, Serialize};
use swath_common::traverse::Traverse;
use swath_formats::csv::dialect::Dialect;
use swath_formats::csv::split::{SplitBoundaries, SplitSummary, Splits};

use super::{
    FileDescriptor, Part, Reading, SplitDescriptor, TaskSplits, as_described_scan, splits_of,
};
use crate::codec::file_version::FileVersion;
use crate::codec::packing;
use crate::executor::state::ExecutorState;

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
        let file = Arc::new(self.version.assume(executor).ok()?);
        let splits = Splits::from_boundaries(file, self.dialect, self.boundaries);
        (splits.split_count() > 0).then(|| splits.summarize_first().ok())?
    }
}

/// Identifies a file within one scan of a plan.
pub(crate) type FileId = usize;

pub(crate) struct SpreadFile {
    pub(crate) id: FileId,
    pub(crate) splits: FileSplits,
    /// The first split of each of its tasks.
    pub(crate) starts: Vec<usize>,
}

fn id_of(split: &SplitDescriptor) -> FileId {
    Arc::as_ptr(&split.file).addr()
}

/// The files whose quote states are worth finding before a plan runs.
pub(crate) fn find_spread_files(plan: &Plan) -> Result<Vec<SpreadFile>> {
    let mut starts: BTreeMap<FileId, (&SplitDescriptor, Vec<usize>)> = BTreeMap::new();
    plan.apply(|node| {
        for group in as_described_scan(node).into_iter().flat_map(|it| &it.0.file_groups) {
            for run in splits_of(group).chunk_by(|one, other| id_of(one) == id_of(other)) {
                if let Part::Records(idx) = run[0].part {
                    starts.entry(id_of(&run[0])).or_insert((&run[0], Vec::new())).1.push(idx);
                }
            }
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    let files = starts.into_iter().filter(|(_, (_, starts))| starts.len() >= TASKS_MIN);
    let files = files.filter_map(|(id, (split, starts))| {
        let boundaries = split.file.boundaries.clone().filter(|it| it.searched_count() > 0)?;
        let reading: Reading = packing::from_bytes(&split.reading).ok()?;
        let dialect =
            Some(reading.layout?.csv()?.dialect.clone()).filter(|it| it.quote.is_some())?;
        let splits = FileSplits { version: split.file.version.clone(), dialect, boundaries };
        Some(SpreadFile { id, splits, starts })
    });
    Ok(files.collect())
}

/// Replaces the boundaries of some files.
pub(crate) fn with_boundaries(
    plan: &Plan,
    mut boundaries: HashMap<FileId, SplitBoundaries>,
) -> Result<Plan> {
    let mut replaced: HashMap<FileId, Arc<FileDescriptor>> = HashMap::new();
    let mut replace = |split: &SplitDescriptor| {
        if let Some(found) = boundaries.remove(&id_of(split)) {
            let file = FileDescriptor { boundaries: Some(found), ..split.file.as_ref().clone() };
            replaced.insert(id_of(split), Arc::new(file));
        }
        let file = Arc::clone(replaced.get(&id_of(split)).unwrap_or(&split.file));
        SplitDescriptor { file, ..split.clone() }
    };
    let rewritten = Arc::clone(plan).transform_up(|node| {
        let Some((config, _)) = as_described_scan(&node) else { return Ok(Transformed::no(node)) };
        let groups = config.file_groups.iter().map(|group| {
            TaskSplits(splits_of(group).iter().map(&mut replace).collect()).into_group()
        });
        let config = FileScanConfigBuilder::from(config.clone()).with_file_groups(groups.collect());
        Ok(Transformed::yes(DataSourceExec::from_data_source(config.build()) as Plan))
    });
    rewritten.data()
}
