//! Runs the queries of a change, and spools their rows.

use std::sync::Arc;

use datafusion::arrow::array::{AsArray, BooleanArray, BooleanBufferBuilder, RecordBatch};
use datafusion::arrow::compute::{filter_record_batch, is_not_null};
use datafusion::arrow::datatypes::{Field, FieldRef, Schema, SchemaRef, UInt64Type};
use datafusion::catalog::TableProvider;
use datafusion::physical_plan::ExecutionPlan;
use futures::TryStreamExt;
use swath_common::error::Result;
use swath_common::row_edits::split_row_id;
use swath_exec::spool::SpoolWriter;
use swath_sql::binder::change::{BoundChange, Role, matched_schema};
use swath_sql::binder::definition::Definition;

use super::apply::row_ids;
use crate::planner::Planner;
use crate::table::validator::{Validator, conform};

/// The changes of a statement.
pub(super) struct Changes {
    pub(super) validator: Validator,
    pub(super) edit_schema: SchemaRef,
    pub(super) edits: SpoolWriter,
    /// For each batch of edits, its first and last row ID; `None` once those of one do not ascend.
    id_ranges: Option<Vec<(u64, u64)>>,
    pub(super) insert_schema: SchemaRef,
    pub(super) inserts: SpoolWriter,
}

impl Changes {
    /// The positions of the batches of edits in an order in which all row IDs ascend, if there is
    /// one. The tasks of a scan take turns, but each has consecutive rows.
    pub(super) fn ascending_batches(&self) -> Option<Vec<usize>> {
        let ranges = self.id_ranges.as_ref()?;
        let mut order = Vec::from_iter(0..ranges.len());
        order.sort_by_key(|idx| ranges[*idx]);
        order.windows(2).all(|pair| ranges[pair[0]].1 <= ranges[pair[1]].0).then_some(order)
    }
}

pub(crate) struct Collector {
    changes: Changes,
    source_schema: Schema,
    source: SpoolWriter,
    /// A bit for each row of each batch of the source.
    is_unmatched: Vec<BooleanBufferBuilder>,
    /// The IDs of the matched rows of the target, if a clause is for the others.
    matched: Option<SpoolWriter>,
}

impl Collector {
    pub(crate) async fn new(
        planner: &Planner<'_>,
        change: &BoundChange,
        table: &Definition,
    ) -> Result<Self> {
        let edits = change.queries.iter().filter(|query| query.has_clauses()).take(1);
        let width = change.layout.carried.len() + change.layout.moving.len() + 2;
        let edit_schema = nullable(edits.flat_map(|it| it.plan.schema().fields()).take(width));
        let new_spool = || planner.executor.new_spool();
        Ok(Collector {
            changes: Changes {
                validator: Validator::compile(planner, table).await?,
                edit_schema: Arc::new(edit_schema),
                edits: new_spool(),
                id_ranges: Some(Vec::new()),
                insert_schema: table.nullable_schema(),
                inserts: new_spool(),
            },
            source_schema: Schema::empty(),
            source: new_spool(),
            is_unmatched: Vec::new(),
            matched: change.queries.iter().any(|it| it.role == Role::TargetOnly).then(new_spool),
        })
    }

    /// The rows that a query reads from those before it.
    pub(crate) fn spool_for(&self, role: Role) -> Arc<dyn TableProvider> {
        let source = self.source.to_table(&self.source_schema);
        let bits = self.is_unmatched.iter().map(|bits| BooleanArray::from(bits.finish_cloned()));
        Arc::new(match (role, &self.matched) {
            (Role::TargetOnly, Some(matched)) => matched.to_table(&matched_schema()),
            (Role::SourceOnly, _) => source.with_selection(bits.collect()),
            _ => source,
        })
    }

    pub(crate) async fn run(
        &mut self,
        planner: &Planner<'_>,
        role: Role,
        plan: Arc<dyn ExecutionPlan>,
    ) -> Result<()> {
        if matches!(role, Role::NewRows | Role::Source) {
            self.source_schema = nullable(plan.schema().fields());
        }
        let mut batches = planner.executor.stream_rows(plan).await?;
        while let Some(batch) = batches.try_next().await? {
            match role {
                _ if batch.num_rows() == 0 => {}
                Role::NewRows => self.push_source(&self.changes.validator.complete(batch)?)?,
                Role::Source => self.push_source(&batch)?,
                Role::SourceOnly => {
                    let schema = &self.changes.insert_schema;
                    let rows = select_changed(&batch, schema.fields().len(), schema)?;
                    self.changes.inserts.push(&rows)?;
                }
                _ => self.push_edits(role, &batch)?,
            }
        }
        Ok(())
    }

    fn push_source(&mut self, rows: &RecordBatch) -> Result<()> {
        let mut bits = BooleanBufferBuilder::new(rows.num_rows());
        bits.append_n(rows.num_rows(), true);
        self.is_unmatched.push(bits);
        Ok(self.source.push(rows)?)
    }

    fn push_edits(&mut self, role: Role, rows: &RecordBatch) -> Result<()> {
        let width = self.changes.edit_schema.fields().len();
        if role == Role::Matched {
            for id in rows.column(width).as_primitive::<UInt64Type>().values() {
                let (batch, position) = split_row_id(*id);
                self.is_unmatched[batch].set_bit(position as usize, false);
            }
            if let Some(matched) = &mut self.matched {
                matched.push(&rows.project(&[width - 1])?)?;
            }
        }
        let edits = select_changed(rows, width - 2, &self.changes.edit_schema)?;
        let ids = row_ids(&edits);
        match &mut self.changes.id_ranges {
            Some(ranges) if ids.is_sorted() => {
                ranges.extend(ids.first().copied().zip(ids.last().copied()));
            }
            ranges => *ranges = None,
        }
        Ok(self.changes.edits.push(&edits)?)
    }

    /// Frees the source.
    pub(super) fn finish(self) -> Changes {
        self.changes
    }
}

pub(crate) fn nullable<'a>(fields: impl IntoIterator<Item = &'a FieldRef>) -> Schema {
    let fields = fields.into_iter().map(|it| Field::new(it.name(), it.data_type().clone(), true));
    Schema::new(Vec::from_iter(fields))
}

/// The first columns of the rows that have a value in the column `clause`.
fn select_changed(rows: &RecordBatch, clause: usize, schema: &SchemaRef) -> Result<RecordBatch> {
    conform(filter_record_batch(rows, &is_not_null(rows.column(clause))?)?.columns(), schema)
}
