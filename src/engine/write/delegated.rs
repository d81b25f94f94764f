//! Writes whose files the executors of a cluster create. The client begins the write, adopts one
//! attempt of each task, and commits as it does locally.

use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::physical_plan::ExecutionPlan;
use swath_cluster::{JobClient, PlacedPlan, WriteAccess, WriteShape};
use swath_common::error::Result;
use swath_output::PartitionedWriter;
use swath_output::partition::writer::StagedFiles;
use swath_output::value_shapes::ValueShapes;

use super::{Target, partition_positions};
use crate::runtime::executor::Executor;
use crate::runtime::remote_writes::{can_use_stage, check_access, is_allowed};
use crate::runtime::shared::blocking;

type Plan = Arc<dyn ExecutionPlan>;

impl Target {
    /// Whether executors write the rows. `is_checked` says that the client must see each of them.
    pub(crate) async fn check_delegation(
        &self,
        client: &JobClient,
        is_checked: bool,
    ) -> Result<WriteAccess> {
        if self.directory.is_none() {
            return Ok(WriteAccess::Disabled("the target is one file".to_string()));
        }
        #[cfg(feature = "delta")]
        let is_checked =
            is_checked || self.as_delta().is_some_and(|it| !it.table.constraints().is_empty());
        let obstacle = if is_checked || self.declarations().is_some() {
            Some("it checks or returns the new rows")
        } else {
            self.guard
                .as_ref()
                .map(|_| "it checks that the values fit the types of the existing files")
        };
        Ok(match (check_access(client, &self.path).await?, obstacle) {
            (WriteAccess::Allowed, Some(reason)) => WriteAccess::Refused(reason.to_string()),
            (access, _) => access,
        })
    }

    /// How tasks write the rows of a query that has these columns.
    pub(crate) fn write_shape(&self, schema: &SchemaRef) -> Result<WriteShape> {
        let names = Vec::from_iter(schema.fields().iter().map(|field| field.name().clone()));
        Ok(WriteShape::Rows(partition_positions(self.partition_keys(), &names)?))
    }
}

/// A write that executors can do.
pub(super) struct DelegatedWrite {
    client: JobClient,
    query: Plan,
    placed: PlacedPlan,
}

impl DelegatedWrite {
    /// `None` if the client writes.
    pub(super) async fn plan(
        executor: &Executor,
        target: &Target,
        schema: &SchemaRef,
    ) -> Result<Option<Self>> {
        let client =
            executor.remote.client(&executor.runtime, &executor.notes, &Default::default());
        let (Some(client), Some(query)) = (client, &target.query) else { return Ok(None) };
        let access = target.check_delegation(&client, query.is_checked).await?;
        if matches!(access, WriteAccess::Disabled(_)) {
            return Ok(None);
        }
        let placed = client.place(&query.plan, Some(&target.write_shape(schema)?))?;
        let is_delegated = placed.is_distributed() && is_allowed(&client, access);
        Ok(is_delegated.then(|| DelegatedWrite { client, query: Arc::clone(&query.plan), placed }))
    }

    /// Stages all rows, and adds their values to `shapes`. Returns the writer if the executors turn
    /// out not to share its directory.
    pub(super) async fn run(
        self,
        executor: &Executor,
        (writer, schema): (Box<PartitionedWriter>, SchemaRef),
        mut shapes: Option<&mut ValueShapes>,
    ) -> Result<Result<StagedFiles, Box<PartitionedWriter>>> {
        let empty = shapes.as_deref().cloned();
        let delegate = move || writer.delegate(schema, empty).map(|it| (writer, it));
        let (writer, (mut stage, spec)) = blocking(delegate).await?;
        if !can_use_stage(&self.client, &stage).await? {
            return Ok(Err(writer));
        }
        let _release = executor.watch(&self.query, &self.client.progress)?;
        let reports = self.placed.write(&spec, &mut stage).await?;
        for found in reports.iter().filter_map(|report| report.shapes.as_ref()) {
            shapes.iter_mut().for_each(|shapes| shapes.merge(found));
        }
        blocking(move || writer.adopt(stage, reports)).await.map(Ok)
    }
}
