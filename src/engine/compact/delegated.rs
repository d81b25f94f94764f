//! Compaction by the executors of a cluster, if they may write to the table.

use std::path::Path;
use std::sync::Arc;

use swath_cluster::JobClient;
use swath_common::error::Result;
use swath_common::interruption::run_interruptibly;
use swath_common::notes::Notes;
use swath_output::commit::StagingArea;
use swath_output::merge::MergedGroup;

use super::Job;
use super::directory::Candidate;
use crate::runtime::remote_writes::{can_use_stage, check_access, is_allowed};

impl Job {
    fn wait<T>(&self, job: impl Future<Output = Result<T>>) -> Result<T> {
        run_interruptibly(Some(&self.commit_point), || JobClient::wait(job))
    }

    /// `None` unless there are executors that write to the location.
    fn find_writers(&self, location: &Path, notes: &Notes) -> Result<Option<JobClient>> {
        let client = self.runtime.remote().client(&self.runtime, notes, &Default::default());
        let Some(client) = client else { return Ok(None) };
        let access = self.wait(check_access(&client, location))?;
        Ok(is_allowed(&client, access).then_some(client))
    }

    /// Merges groups of plain files into a staging area. `None` if that is left to the client.
    pub(super) fn merge_on_executors(
        &self,
        (root, stage): (&Path, &StagingArea),
        groups: &[Vec<Candidate>],
        notes: &Notes,
    ) -> Result<Option<Vec<MergedGroup>>> {
        let Some(client) = self.find_writers(root, notes)? else { return Ok(None) };
        if !self.wait(can_use_stage(&client, stage))? {
            return Ok(None);
        }
        let groups = Vec::from_iter(groups.iter().map(|group| {
            let sources = group.iter().map(|file| Arc::clone(&file.input.source));
            (sources.collect(), group[0].extension.as_str())
        }));
        self.wait(client.merge(&groups, stage.address(), self.options.target_len_bytes)).map(Some)
    }

    /// Stages the rows of a scan in a Delta table. Returns the writer if that is left to the client.
    #[cfg(feature = "delta")]
    pub(super) fn rewrite_on_executors(
        &self,
        (location, writer): (&str, swath_output::PartitionedWriter),
        scan: &Arc<dyn datafusion::physical_plan::ExecutionPlan>,
        notes: &Notes,
    ) -> Result<Result<swath_output::partition::writer::StagedFiles, swath_output::PartitionedWriter>>
    {
        let Some(client) = self.find_writers(Path::new(location), notes)? else {
            return Ok(Err(writer));
        };
        let shape = swath_cluster::WriteShape::Compaction(self.options.target_len_bytes);
        let placed = client.place(scan, Some(&shape))?;
        let (mut stage, spec) = writer.delegate(scan.schema(), None)?;
        if !placed.is_distributed() || !self.wait(can_use_stage(&client, &stage))? {
            return Ok(Err(writer));
        }
        let reports = self.wait(placed.write(&spec, &mut stage))?;
        writer.adopt(stage, reports).map(Ok)
    }
}
