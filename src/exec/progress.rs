//! Progress reporting for a running statement, derived from the metrics that its operators record
//! anyway.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::Serialize;
use swath_common::units::{format_bytes, format_count, format_counted};

const BAR_LEN: usize = 24;

/// A snapshot of the progress of a running statement.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct Progress {
    /// Elapsed time in seconds.
    pub seconds: f64,
    /// The number of finished stages.
    pub stages_done: usize,
    /// The total number of stages.
    pub stage_count: usize,
    /// The number of finished tasks.
    pub tasks_done: usize,
    /// The total number of tasks in all stages.
    pub task_count: usize,
    /// The number of rows read from files so far.
    pub rows_read: u64,
    /// Bytes of the files processed so far, as stored on disk.
    pub bytes_read: u64,
    /// The total size of the files to read.
    pub bytes_total: u64,
    /// The number of files to read.
    pub file_count: u64,
    /// The number of Hive partitions to read, after pruning.
    pub partition_count: u64,
    /// The number of Hive partitions in the locations; 0 if they are not partitioned.
    pub partition_total: u64,
    /// Memory currently reserved by operators.
    pub memory_bytes: u64,
    /// Bytes spilled to disk.
    pub spilled_bytes: u64,
}

/// The progress of a statement that runs on a cluster; cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct RemoteProgress(Arc<Mutex<RemoteState>>);

/// The latest figures reported by the cluster.
#[derive(Debug, Default)]
struct RemoteState {
    /// For each stage, the number of finished tasks and of all tasks.
    stages: Vec<(usize, usize)>,
    rows_read: u64,
    bytes_read: u64,
    bytes_total: u64,
    file_count: u64,
}

impl RemoteProgress {
    /// Sets the number of finished tasks and of all tasks for each stage.
    pub fn set(&self, stages: impl Iterator<Item = (usize, usize)>) {
        let stages: Vec<_> = stages.collect();
        if !stages.is_empty() {
            self.0.lock().stages = stages;
        }
    }

    /// Sets the rows and bytes read so far.
    pub fn set_read(&self, rows: u64, bytes: u64) {
        let mut state = self.0.lock();
        (state.rows_read, state.bytes_read) = (rows, bytes);
    }

    /// Sets the total number and size of the files to read.
    pub fn set_total(&self, files: u64, bytes: u64) {
        let mut state = self.0.lock();
        (state.file_count, state.bytes_total) = (files, bytes);
    }

    /// Updates local progress with the figures of the cluster, if it has reported any.
    pub fn merge_into(&self, progress: &mut Progress) {
        let state = self.0.lock();
        let stages = &state.stages;
        if stages.is_empty() {
            return;
        }
        // The local counts already include the finished tasks.
        progress.rows_read = progress.rows_read.max(state.rows_read);
        progress.bytes_read = progress.bytes_read.max(state.bytes_read);
        progress.bytes_total = progress.bytes_total.max(state.bytes_total);
        progress.file_count = progress.file_count.max(state.file_count);
        progress.stage_count = stages.len();
        progress.stages_done = stages.iter().filter(|(done, all)| done == all).count();
        progress.tasks_done = stages.iter().map(|(done, _)| done).sum();
        progress.task_count = stages.iter().map(|(_, all)| all).sum();
    }
}

impl Progress {
    /// The fraction of the bytes read so far, from 0 to 1; `None` if there is nothing to read.
    pub fn share(&self) -> Option<f64> {
        (self.bytes_total > 0).then(|| (self.bytes_read as f64 / self.bytes_total as f64).min(1.0))
    }

    /// Describes the input, such as `340 files, 12.3 GB (3 of 12 partitions)`.
    pub fn scan(&self) -> String {
        let partitions = match self.partition_total {
            0 => String::new(),
            total => format!(
                " ({} of {} partitions)",
                format_count(self.partition_count),
                format_count(total)
            ),
        };
        let files = format_counted(self.file_count, "file");
        format!("{files}, {}{partitions}", format_bytes(self.bytes_total))
    }

    /// The estimated time to read the rest of the input at the average rate so far.
    pub fn remaining(&self) -> Option<Duration> {
        const SHARE_MIN: f64 = 0.02;
        let share = self.share().filter(|share| (SHARE_MIN..1.0).contains(share))?;
        Some(Duration::from_secs_f64(self.seconds * (1.0 - share) / share))
    }
}

/// The progress line shown in a terminal.
impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(share) = self.share() {
            // The statement still runs, even if it has read all its input.
            let share = share.min(0.99);
            let full = (share * BAR_LEN as f64) as usize;
            let bar: String = (0..BAR_LEN).map(|idx| if idx < full { '█' } else { '░' }).collect();
            write!(f, "{bar} {:.0} %  ", share * 100.0)?;
        }
        // The most useful figures come first, because a narrow terminal cuts off the end.
        if let Some(remaining) = self.remaining() {
            write!(f, "{} s left  ", format_count(remaining.as_secs().max(1)))?;
        }
        if self.spilled_bytes > 0 {
            write!(f, "{} spilled  ", format_bytes(self.spilled_bytes))?;
        }
        write!(
            f,
            "stage {} of {}, {} of {} tasks",
            (self.stages_done + 1).min(self.stage_count),
            self.stage_count,
            self.tasks_done,
            self.task_count
        )?;
        let rate = self.rows_read as f64 / self.seconds.max(1e-3);
        write!(f, "  {} rows/s  {}", format_count(rate as u64), format_bytes(self.bytes_read))?;
        write!(f, "  memory {}", format_bytes(self.memory_bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rest_is_estimated_from_what_was_read() {
        let progress =
            Progress { seconds: 2.0, bytes_read: 250, bytes_total: 1000, ..Progress::default() };
        assert_eq!(progress.remaining(), Some(Duration::from_secs(6)));
        assert!(progress.to_string().starts_with("██████░░"), "{progress}");
        assert_eq!(Progress { bytes_total: 0, ..progress.clone() }.remaining(), None);
        let all_read = Progress { bytes_read: 1000, ..progress };
        assert_eq!(all_read.remaining(), None);
        assert!(all_read.to_string().contains("░ 99 %"), "{all_read}");
    }
}
