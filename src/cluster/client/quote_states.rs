//! Quote states of CSV splits: executors summarize each split once, and the client combines the
//! summaries. Otherwise each task of a file without quotes would read all of it up to its split.
//!
//! This only saves work. A task finds the states that are missing by itself.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::physical_plan::ExecutionPlan;
use swath_common::error::Result;
use swath_formats::csv::split::SplitSummary;

use super::JobClient;
use crate::scan_codec::spread_files::{FileId, SpreadFile, find_spread_files, with_boundaries};
use crate::work::Request;

type Plan = Arc<dyn ExecutionPlan>;
type Summaries = HashMap<(FileId, usize), SplitSummary>;

impl JobClient {
    /// Adds the quote states to the scans of a plan whose tasks would have to search for them.
    pub(super) async fn add_quote_states(&self, plan: Plan) -> Result<Plan> {
        let (mut files, mut known) = (find_spread_files(&plan)?, Summaries::new());
        // If quotes are frequent, the last few before the splits of a task are enough.
        let before_tasks = |file: &SpreadFile| {
            Vec::from_iter(file.starts.iter().filter_map(|it| it.checked_sub(1)))
        };
        self.summarize(&files, before_tasks, &mut known).await?;
        files.retain(|file| {
            let summaries =
                before_tasks(file).into_iter().map(|split| known.get(&(file.id, split)));
            summaries.flatten().any(|summary| !summary.is_converged)
        });
        if files.is_empty() {
            return Ok(plan);
        }
        let before_last =
            |file: &SpreadFile| Vec::from_iter(0..file.starts.iter().copied().max().unwrap_or(0));
        self.summarize(&files, before_last, &mut known).await?;
        let boundaries = files.iter().map(|file| {
            let summaries = (0..).map_while(|split| known.get(&(file.id, split)).copied());
            (file.id, file.splits.boundaries.with_states(summaries))
        });
        Ok(with_boundaries(&plan, boundaries.collect())?)
    }

    /// Adds the summaries of the chosen splits of each file, as far as executors can read them.
    async fn summarize(
        &self,
        files: &[SpreadFile],
        choose: impl Fn(&SpreadFile) -> Vec<usize>,
        known: &mut Summaries,
    ) -> Result<()> {
        let (mut keys, mut requests) = (Vec::new(), Vec::new());
        for file in files {
            for split in choose(file).into_iter().filter(|it| !known.contains_key(&(file.id, *it)))
            {
                keys.push((file.id, split));
                requests.push(Request::Summarize(Box::new(file.splits.select(split))));
            }
        }
        let summaries: Vec<Option<SplitSummary>> = self.ask(requests).await?;
        known.extend(keys.into_iter().zip(summaries).filter_map(|(key, it)| Some((key, it?))));
        Ok(())
    }
}
