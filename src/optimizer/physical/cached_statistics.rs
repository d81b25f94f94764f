//! Cached statistics in a long chain of joins.
//!
//! Some rules of DataFusion derive the statistics of each operator anew from the scans, for all
//! columns, which takes cubic time. While they run, barriers in the chain hold those statistics.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::joins::HashJoinExec;
use datafusion::physical_plan::statistics::{StatisticsArgs, StatisticsContext};

use crate::thresholds::Threshold;
use crate::tree::{Plan, replace_operators};
use crate::{barrier, trace};

/// A shorter chain gets no barriers.
const CHAIN_LEN_MIN: Threshold = Threshold::new(20);
const JOINS_PER_BARRIER: Threshold = Threshold::new(4);

/// A rule of DataFusion, with barriers.
#[derive(Debug)]
pub(crate) struct CachedStatistics<R>(pub(crate) R);

impl<R: PhysicalOptimizerRule> PhysicalOptimizerRule for CachedStatistics<R> {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn schema_check(&self) -> bool {
        self.0.schema_check()
    }

    fn optimize(&self, plan: Plan, config: &ConfigOptions) -> Result<Plan> {
        if chain_len(&plan) < CHAIN_LEN_MIN.get() as usize {
            return self.0.optimize(plan, config);
        }
        trace::record_rule("cached_statistics");
        let distance = JOINS_PER_BARRIER.get() as usize;
        let plan = replace_operators(plan, |node| {
            if !node.is::<HashJoinExec>() || !chain_len(node).is_multiple_of(distance) {
                return Ok(None);
            }
            let statistics =
                StatisticsContext::new().compute(node.as_ref(), &StatisticsArgs::new())?;
            Ok(Some(barrier::add(Arc::clone(node), Some(statistics))))
        })?;
        barrier::remove_all(self.0.optimize(plan, config)?)
    }
}

/// The most joins on any path to a scan.
fn chain_len(plan: &Plan) -> usize {
    let (mut longest, mut pending) = (0_usize, vec![(plan, 0_usize)]);
    while let Some((node, above)) = pending.pop() {
        let len = above + usize::from(node.is::<HashJoinExec>());
        longest = longest.max(len);
        pending.extend(node.children().into_iter().map(|input| (input, len)));
    }
    longest
}
