//! What the statements that change rows share: the names of their table, and their result.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch, StringViewArray, UInt64Array};
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::catalog::TableProvider;
use datafusion::physical_plan::ExecutionPlan;
use futures::TryStreamExt;
use swath_common::error::{Error, Result};
use swath_exec::spool::SpoolWriter;
use swath_sql::ast::{Ident, Query, TableFactor, build};
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::statement::change::Change;
use swath_sql::statement::merge::{Side, first_visible_name, visible_name};
use swath_sql::types::logical::LogicalTypes;

use crate::planner::{Planned, Planner, Request};
use crate::runtime::remote::Remote;
use crate::table::definition::{Definition, TableKind};
use crate::table::validator::conform;
use crate::write::writer::counted;

/// The column for `merge_action`.
const ACTION: &str = "__swath_action";

/// The names by which a statement refers to its table and the columns of that.
pub(super) fn target_side(planner: &Planner<'_>, statement: &Change, table: &Definition) -> Side {
    let name = |idx: usize| table.schema.field(idx).name().clone();
    let (relation, columns) = (statement.target(), (0..table.columns.len()).map(name).collect());
    let generated = table.generated_columns().into_iter().map(name).collect();
    Side { generated, ..Side::new(&relation, alias_of(planner, &relation), columns) }
}

/// The name by which a statement refers to a table. A location gets it from the binder.
pub(super) fn alias_of(planner: &Planner<'_>, table: &TableFactor) -> Ident {
    let mut statement = SqlStatement::from(build::select_all(table.clone()));
    let name = match planner.resolver().bind(&mut statement) {
        Ok(_) => statement.as_query().and_then(first_visible_name),
        Err(_) => visible_name(table),
    };
    name.unwrap_or_else(|| Ident::new("unnamed_subquery"))
}

/// Makes a table visible to the statement's queries. `*` covers only the columns of `side`.
pub(super) fn register(
    planner: &mut Planner<'_>,
    table: Arc<dyn TableProvider>,
    side: &Side,
    types: &LogicalTypes,
) -> TableFactor {
    let mut types = types.clone();
    types.resize(table.schema().fields().len(), None);
    planner.catalog.default_schema().logical_types.set(&table, types);
    let name =
        planner.add_table_with_virtual_columns(table, side.columns.len(), side.needs_qualifier);
    build::table(name, None, Some(build::alias_in_schema(side.alias.clone(), side.schema.clone())))
}

/// The result of a statement that changed this many rows.
pub(super) fn row_count(count: u64) -> Result<Planned> {
    let counts: ArrayRef = Arc::new(UInt64Array::from(vec![count]));
    Ok(Planned::from_batch(RecordBatch::try_from_iter([("count", counts)])?))
}

/// The same for an INSERT, whose count is a BIGINT if it writes files.
pub(super) fn inserted_count(count: u64, kind: TableKind) -> Result<Planned> {
    match kind {
        TableKind::Files => {
            Ok(Planned { is_written: true, ..Planned::from_batch(counted(count as i64)?) })
        }
        _ => row_count(count),
    }
}

/// The changed rows of a statement with RETURNING, each with its action.
pub(super) struct ReturnedRows {
    schema: SchemaRef,
    spool: SpoolWriter,
}

impl ReturnedRows {
    pub(super) fn new(
        planner: &Planner<'_>,
        statement: &Change,
        table: &Definition,
    ) -> Option<Self> {
        statement.returning.as_ref()?;
        let mut fields = table.schema.fields().to_vec();
        fields.push(Arc::new(Field::new(ACTION, DataType::Utf8View, false)));
        Some(ReturnedRows {
            schema: Arc::new(Schema::new(fields)),
            spool: planner.executor.new_spool(),
        })
    }

    /// Adds rows that start with the columns of the table.
    pub(super) fn push(
        &mut self,
        rows: &RecordBatch,
        action: impl Fn(usize) -> &'static str,
    ) -> Result<()> {
        let mut columns = rows.columns()[..self.schema.fields().len() - 1].to_vec();
        columns.push(Arc::new(StringViewArray::from_iter_values((0..rows.num_rows()).map(action))));
        Ok(self.spool.push(&conform(&columns, &self.schema)?)?)
    }

    /// Computes the whole result, so that no error can come after the commit.
    pub(super) async fn evaluate(
        self,
        planner: &Planner<'_>,
        statement: &Change,
        table: &Definition,
        request: Request<'_>,
    ) -> Result<Planned> {
        let planner = &mut planner.with_independent_types();
        planner.executor.remote = Remote::default();
        let side = target_side(planner, statement, table);
        let rows = register(
            planner,
            Arc::new(self.spool.to_table(&self.schema)),
            &side,
            &table.logical_types(),
        );
        let query = statement.returning_query(rows, &build::identifier(ACTION));
        evaluate(planner, query.ok_or_else(|| Error::internal("expected RETURNING"))?, request)
            .await
    }
}

/// Runs a query to its end, and returns a plan that only repeats its rows.
async fn evaluate(
    planner: &mut Planner<'_>,
    query: Query,
    request: Request<'_>,
) -> Result<Planned> {
    let (plan, headers, types) = planner
        .plan_with(&SqlStatement::from(query), request, async |planner, bound| {
            let (plan, types) = planner.logical_with_types(&bound.statement).await?;
            Ok((planner.plan_in_order(&plan).await?, bound.headers.clone(), types))
        })
        .await?;
    let (schema, mut spool) = (plan.schema(), planner.executor.new_spool());
    let mut batches = planner.executor.stream_rows(plan).await?;
    while let Some(batch) = batches.try_next().await? {
        spool.push(&batch)?;
    }
    let mut state = planner.catalog.context().state();
    state.config_mut().options_mut().execution.target_partitions = 1;
    let columns = (0..schema.fields().len()).collect();
    let rows: Arc<dyn ExecutionPlan> =
        spool.to_table(&schema).scan(&state, Some(&columns), &[], None).await?;
    Ok(planner.with_types(Planned::from_plan(rows, headers), &types))
}
