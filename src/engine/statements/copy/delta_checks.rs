//! Enforces the CHECK constraints of a Delta table on the rows of an INSERT or a COPY.
//!
//! A constraint that is added meanwhile changes the metadata, which makes the commit a conflict.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;

use super::shape::positions;
use super::{Directory, DirectoryKind};
use crate::common::error::Result;
use crate::common::units::quote_literal;
use crate::engine::constraints::RowChecks;
use crate::engine::planner::{Planned, Planner, Request};
use crate::engine::statements::maintain::delta_checks_for;
use crate::output::delta::StoredRows;

#[derive(Debug)]
pub(super) struct DeltaChecks {
    stored: StoredRows,
    checks: RowChecks,
}

impl DeltaChecks {
    /// Gives the target of a planned write the constraints of its table, if it has any.
    pub(super) async fn attach(
        planner: &Planner<'_>,
        mut planned: Planned,
        request: Request<'_>,
    ) -> Result<Planned> {
        if let Some(target) = &mut planned.target
            && let Some(Directory { kind: DirectoryKind::Delta(write), keys, .. }) = &target.folder
            && !write.table.constraints().is_empty()
        {
            let names: Vec<_> =
                planned.schema.fields().iter().map(|it| it.name().clone()).collect();
            let stored = StoredRows::new(write, &planned.schema, positions(keys, &names)?)?;
            let checks = delta_checks_for(&write.table, &stored.schema)?;
            let name = quote_literal(write.table.shown());
            let checks = RowChecks::compile_with_types(
                planner,
                &name,
                &stored.schema,
                Default::default(),
                &checks,
                request,
            )
            .await?;
            target.checks = Some(Arc::new(DeltaChecks { stored, checks }));
        }
        Ok(planned)
    }

    pub(super) fn check(&self, rows: RecordBatch) -> Result<RecordBatch> {
        if rows.num_rows() > 0 {
            self.checks.check(&self.stored.convert(&rows)?)?;
        }
        Ok(rows)
    }
}
