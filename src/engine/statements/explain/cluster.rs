//! The stages of a statement on a cluster, and where its files are written.

use swath_cluster::{JobClient, WriteAccess, WriteShape};
use swath_common::error::Result;
use swath_sql::statement::Statement;
use swath_sql::statement::copy::CopyTo;

use super::{Explanation, Plan};
use crate::planner::Planner;
use crate::runtime::executor::Executor;
use crate::statements::load;
use crate::write::Target;

/// The files that a COPY or a CREATE TABLE writes. Errors are left to the statement itself.
pub(super) fn find_target(planner: &Planner<'_>, statement: &Statement) -> Option<Target> {
    let of_copy = |copy: &CopyTo| {
        let mut options = copy.options.clone();
        options.values.retain(|(name, _)| name != "keep_load_record");
        Target::from_copy(&copy.target, &options, &planner.executor.storage).ok()
    };
    match statement {
        Statement::CopyTo(copy) => of_copy(copy),
        Statement::CreateTable(table) => of_copy(&table.as_copy().ok()??),
        Statement::CopyInto(copy) => load::find_target(planner, copy).ok(),
        _ => None,
    }
}

impl Explanation<'_> {
    pub(super) async fn add_distributed(
        &mut self,
        executor: &Executor,
        client: &JobClient,
        plan: &Plan,
        written: Option<String>,
    ) -> Result<()> {
        let (mut shape, mut reason) = (None, String::new());
        if let Some((target, is_checked)) = &self.target {
            match target.check_delegation(client, *is_checked).await? {
                WriteAccess::Allowed => {
                    // The plan may not have the names of the result yet.
                    shape = Some(
                        target.write_shape(&plan.schema()).unwrap_or(WriteShape::Rows(Vec::new())),
                    );
                }
                WriteAccess::Disabled(why) | WriteAccess::Refused(why) => {
                    reason = format!(": {why}")
                }
            }
        }
        let placed = client.place(plan, shape.as_ref())?;
        self.run(executor, || placed.start()).await?;
        let earlier = std::mem::take(&mut self.graph);
        self.graph = placed.add_stages(earlier, self.explain.options.analyze)?;
        let is_delegated = shape.is_some() && placed.is_distributed();
        let mark = if is_delegated { String::new() } else { format!(" [on the client{reason}]") };
        self.set_written(written.map(|written| written + &mark));
        Ok(())
    }
}
