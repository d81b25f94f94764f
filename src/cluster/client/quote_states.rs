//! Quote states of CSV splits: executors summarize each split once, and the client combines the
//! summaries. Otherwise each task of a file without quotes would read all of it up to its split.
//!
//! This only saves work. A task finds the states that are missing after a failure by itself.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use datafusion::physical_plan::ExecutionPlan;
use parking_lot::Mutex;
use swath_common::error::Result;
use swath_formats::csv::split::SplitSummary;

use super::Cluster;
use crate::flight_actions::{ActionRequest, ActionResponse, Member, connect, send_action};
use crate::scan_codec::spread_files::{FileSplits, find_spread_files, with_boundaries};

type Plan = Arc<dyn ExecutionPlan>;

/// An executor that takes longer for a split of a few megabytes gets no further ones.
const SUMMARY_TIMEOUT: Duration = Duration::from_secs(12);

impl Cluster {
    /// Adds the quote states to the scans of a plan whose tasks would have to search for them.
    pub(super) async fn add_quote_states(&self, plan: Plan) -> Result<Plan> {
        let files = find_spread_files(&plan)?;
        if files.is_empty() {
            return Ok(plan);
        }
        let members = self.members().await?;
        let firsts = Vec::from_iter(files.iter().map(|(_, file)| (file, 0)));
        let firsts = self.summarize(&members, &firsts).await;
        // If quotes are frequent, the last few before a split are enough.
        let (mut searched, mut splits) = (Vec::new(), Vec::new());
        for ((id, file), first) in files.iter().zip(firsts) {
            if let Some(first) = first.filter(|first| !first.ends_with_quotes) {
                let start = splits.len();
                splits.extend((1..file.boundaries.summarized_count()).map(|split| (file, split)));
                searched.push((*id, file, first, start..splits.len()));
            }
        }
        let (summaries, mut replaced) = (self.summarize(&members, &splits).await, HashMap::new());
        for (id, file, first, others) in searched {
            let known = [first].into_iter().chain(summaries[others].iter().map_while(|it| *it));
            replaced.insert(id, Arc::new(file.boundaries.with_states(known)));
        }
        Ok(with_boundaries(&plan, &replaced)?)
    }

    /// The summary of each split. Each core of each executor takes one after another.
    async fn summarize(
        &self,
        members: &[Member],
        splits: &[(&FileSplits, usize)],
    ) -> Vec<Option<SplitSummary>> {
        let pending = Mutex::new(Vec::from_iter((0..splits.len()).rev()));
        let mut cores = Vec::new();
        for member in members {
            for _ in 0..splits.len().min(member.cores as usize) {
                cores.push(self.summarize_on(member, splits, &pending));
            }
        }
        let mut summaries = vec![None; splits.len()];
        for (idx, summary) in futures::future::join_all(cores).await.into_iter().flatten() {
            summaries[idx] = Some(summary);
        }
        summaries
    }

    /// Takes `pending` splits until none is left, or returns one that the executor fails on.
    async fn summarize_on(
        &self,
        member: &Member,
        splits: &[(&FileSplits, usize)],
        pending: &Mutex<Vec<usize>>,
    ) -> Vec<(usize, SplitSummary)> {
        let mut summaries = Vec::new();
        let Ok(channel) = connect(&member.address(), &self.inner.key).await else {
            return summaries;
        };
        let take_next = || pending.lock().pop();
        while let Some(idx) = take_next() {
            let (file, split) = splits[idx];
            let request = ActionRequest::SummarizeSplit(Box::new(file.select(split)));
            let response = send_action(channel.clone(), &request);
            let response = tokio::time::timeout(SUMMARY_TIMEOUT, response).await;
            let Ok(Ok(ActionResponse::SplitSummary(Some(summary)))) = response else {
                pending.lock().push(idx);
                break;
            };
            summaries.push((idx, summary));
        }
        summaries
    }
}
