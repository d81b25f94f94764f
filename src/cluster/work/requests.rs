//! The requests about files that tasks answer.

use std::sync::Arc;

use datafusion::common::Result;
use serde::{Deserialize, Serialize};
use swath_common::commit_point::CommitPoint;
use swath_dataset::inspect::remote_inspection::{Finding, Question};
use swath_dataset::{REQUESTS_MAX, in_parallel};
use swath_formats::csv::Depth;
use swath_formats::parquet::SharedLayouts;
use swath_output::commit::{StagingAddress, TaskFiles};
use swath_output::merge::{Input, MergedGroup, Merger};

use crate::codec::file_version::FileVersion;
use crate::codec::packing;
use crate::executor::state::ExecutorState;
use crate::scan_codec::spread_files::FileSplits;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Gives an optional [`Finding`] for each file.
    Inspect(Box<Question>, Vec<(Option<FileVersion>, Depth)>),
    /// Gives an optional summary of the quotes in the first split.
    Summarize(Box<FileSplits>),
    /// Gives a [`MergedGroup`].
    Merge {
        stage: StagingAddress,
        target_len_bytes: u64,
        extension: String,
        files: Vec<FileVersion>,
    },
}

impl Request {
    /// The packed answer, after the number of the request. It blocks.
    pub(super) fn answer(
        self,
        number: usize,
        executor: &ExecutorState,
        commit_point: &CommitPoint,
    ) -> Result<Vec<u8>> {
        match self {
            Request::Inspect(question, files) => {
                packing::pack(&(number, inspect(&question, &files, executor)))
            }
            Request::Summarize(splits) => {
                packing::pack(&(number, splits.summarize_first(executor)))
            }
            Request::Merge { stage, target_len_bytes, extension, files: versions } => {
                let (storage, memory_bytes) =
                    (executor.writable()?, executor.writer_memory_bytes());
                let files = &TaskFiles::new(stage, &storage.sandbox, &storage.objects);
                let merger =
                    Merger { files, target_len_bytes, thread_count: 1, memory_bytes, commit_point };
                packing::pack(&(number, merge(&merger, &versions, &extension, executor)?))
            }
        }
    }
}

fn inspect(
    question: &Question,
    files: &[(Option<FileVersion>, Depth)],
    executor: &ExecutorState,
) -> Vec<Option<Finding>> {
    let are_objects = files.iter().filter_map(|it| it.0.as_ref()).any(|it| it.is_object);
    let parquet = SharedLayouts::new(executor.footers.clone());
    let found = in_parallel(files.len(), if are_objects { REQUESTS_MAX } else { 1 }, |idx| {
        let (version, depth) = &files[idx];
        question.answer(&(Arc::new(version.as_ref()?.assume(executor).ok()?), *depth), &parquet)
    });
    found.into_iter().map(Option::flatten).collect()
}

fn merge(
    merger: &Merger<'_>,
    files: &[FileVersion],
    extension: &str,
    executor: &ExecutorState,
) -> swath_common::error::Result<MergedGroup> {
    let inputs = files.iter().map(|file| {
        merger.commit_point.check()?;
        Input::inspect(Arc::new(file.resolve(executor)?))
    });
    let inputs = inputs.collect::<swath_common::error::Result<Vec<_>>>()?;
    let merged = merger.merge_group(&Vec::from_iter(&inputs), extension)?;
    merger.files.keep().map(|()| merged)
}
