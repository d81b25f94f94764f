//! Finds the new files whose rows the target may have already, because another statement than a
//! load has added them.

use std::collections::HashSet;

use swath_storage::load_record::{FileEntry, LoadRecord, Trace};

/// The rows of a target that no entry of its record explains.
#[derive(Default)]
pub(super) struct UnrecordedRows {
    may_be_from_any_file: bool,
    traces: HashSet<Trace>,
}

impl UnrecordedRows {
    pub(super) fn new(record: &LoadRecord) -> Self {
        let mut traces: HashSet<Trace> = record.traces.iter().copied().collect();
        // An entry supersedes the trace of its file.
        for trace in record.file_traces() {
            traces.remove(&trace);
        }
        UnrecordedRows { may_be_from_any_file: record.is_incomplete(), traces }
    }

    pub(super) fn may_be_from(&self, file: &FileEntry) -> bool {
        self.may_be_from_any_file || file.traces().iter().any(|it| self.traces.contains(it))
    }
}
