//! Tables of Parquet files with a row ID after their columns, for statements that change rows.
//!
//! The ID of the first row of a file is a hidden partition key, to which a projection adds the row
//! number of the decoder. The scan below is an ordinary one, with all its pruning and filters.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, SchemaBuilder, SchemaRef};
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::{ColumnStatistics, ScalarValue, Statistics};
use datafusion::datasource::TableType;
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, Operator, TableProviderFilterPushDown};
use datafusion::physical_expr::expressions::{binary, cast, col};
use datafusion::physical_expr::projection::ProjectionExpr;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::projection::ProjectionExec;
use swath_common::error::Error;
use swath_common::forward_scan;
use swath_common::row_edits::{POSITION_BITS, ROW_ID};

use super::{DatasetTable, FILENAME, table_schema};
use crate::Dataset;

const FIRST_ROW_ID: &str = "__swath_first_row_id";
const POSITION: &str = "__swath_position";

/// The rows of a Parquet dataset, without virtual columns. Files count as in `dataset.files`.
pub fn with_row_ids(dataset: &Dataset) -> swath_common::error::Result<Arc<dyn TableProvider>> {
    let mut dataset = dataset.clone();
    let options = &mut dataset.options;
    if options.filename || options.file_row_number {
        (options.filename, options.file_row_number) = (false, false);
        dataset.schema = table_schema(&dataset.columns, &dataset.partitions, options);
    }
    add_row_ids(Arc::new(DatasetTable::new(Arc::new(dataset))))
}

/// The same for a dataset or a Delta Lake table that was opened without virtual columns.
pub fn add_row_ids(
    table: Arc<dyn TableProvider>,
) -> swath_common::error::Result<Arc<dyn TableProvider>> {
    let schema = table.schema();
    let mut reserved = [ROW_ID, FIRST_ROW_ID, POSITION].into_iter();
    if let Some(name) = reserved.find(|name| schema.column_with_name(name).is_some()) {
        return Err(Error::unsupported(format!("changing a table with a column named `{name}`")));
    }
    let schema = append_column(&schema, ROW_ID, DataType::UInt64);
    Ok(Arc::new(RowIdTable { table, schema, has_filename: false }))
}

/// Adds the virtual column `filename` to a table of files with row IDs. Other tables stay as they
/// are.
pub fn add_filename(rows: &Arc<dyn TableProvider>) -> Arc<dyn TableProvider> {
    match rows.downcast_ref::<RowIdTable>() {
        Some(RowIdTable { table, schema, .. })
            if !schema.fields().iter().any(|it| it.name().eq_ignore_ascii_case(FILENAME)) =>
        {
            let schema = append_column(schema, FILENAME, DataType::Utf8View);
            Arc::new(RowIdTable { table: Arc::clone(table), schema, has_filename: true })
        }
        _ => Arc::clone(rows),
    }
}

fn append_column(schema: &SchemaRef, name: &str, data_type: DataType) -> SchemaRef {
    let mut builder = SchemaBuilder::from(schema.fields());
    builder.push(Field::new(name, data_type, false));
    Arc::new(builder.finish())
}

/// Adds the two parts of a row ID to the columns. `indices` has the index of each file.
fn add_id_parts(
    mut dataset: Dataset,
    indices: impl IntoIterator<Item = usize>,
    has_filename: bool,
) -> Dataset {
    for (file, idx) in dataset.files.iter_mut().zip(indices) {
        let first_id = ScalarValue::from((idx as u64) << POSITION_BITS);
        file.partition_values = file.partition_values.iter().cloned().chain([first_id]).collect();
    }
    dataset.partitions.fields.push(Field::new(FIRST_ROW_ID, DataType::UInt64, false));
    // Otherwise each file would be reported as a partition that was read.
    dataset.partitions.count = 0;
    dataset.options.file_row_number = true;
    let mut schema = append_column(&dataset.schema, FIRST_ROW_ID, DataType::UInt64);
    if has_filename {
        (dataset.options.filename, dataset.options.filename_alias) = (true, None);
        schema = append_column(&schema, FILENAME, DataType::Utf8View);
    }
    Dataset { schema: append_column(&schema, POSITION, DataType::Int64), ..dataset }
}

#[derive(Debug, Clone)]
pub(crate) struct RowIdTable {
    pub(crate) table: Arc<dyn TableProvider>,
    schema: SchemaRef,
    has_filename: bool,
}

impl RowIdTable {
    /// Another table with the same added columns.
    pub(crate) fn with_table(
        &self,
        table: Arc<dyn TableProvider>,
    ) -> Result<Arc<dyn TableProvider>> {
        let rows = add_row_ids(table)?;
        Ok(if self.has_filename { add_filename(&rows) } else { rows })
    }

    /// Whether a column is one that `table` lacks.
    fn is_added(&self, name: &str) -> bool {
        name == ROW_ID || self.has_filename && name == FILENAME
    }

    /// At least the files that may have matching rows, with the parts of their row IDs.
    #[cfg_attr(not(feature = "delta"), expect(unused_variables))]
    async fn open(&self, state: &dyn Session, filters: &[Expr]) -> Result<Dataset> {
        #[cfg(feature = "delta")]
        if let Some(table) = self.table.downcast_ref::<crate::delta::DeltaTable>() {
            let indices = table.prune(state, filters)?;
            return Ok(add_id_parts(
                table.open_untimed(state, indices.clone(), None).await?,
                indices,
                self.has_filename,
            ));
        }
        let table = self.table.downcast_ref::<DatasetTable>();
        let table = table.ok_or_else(|| Error::internal("row IDs need a table of files"))?;
        Ok(add_id_parts(Dataset::clone(table.dataset()), 0.., self.has_filename))
    }
}

impl TableProvider for RowIdTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    fn supports_filters_pushdown(
        &self,
        filters: &[&Expr],
    ) -> Result<Vec<TableProviderFilterPushDown>> {
        let mut all = self.table.supports_filters_pushdown(filters)?;
        for (support, filter) in all.iter_mut().zip(filters) {
            if filter.column_refs().iter().any(|column| self.is_added(&column.name)) {
                *support = TableProviderFilterPushDown::Unsupported;
            }
        }
        Ok(all)
    }

    fn statistics(&self) -> Option<Statistics> {
        let mut statistics = self.table.statistics()?;
        statistics
            .column_statistics
            .resize(self.schema.fields().len(), ColumnStatistics::new_unknown());
        Some(statistics)
    }

    forward_scan!(RowIdTable);
}

impl RowIdTable {
    async fn plan_scan(
        &self,
        state: &dyn Session,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let all: Vec<usize> = (0..self.schema.fields().len()).collect();
        let name_of = |idx: &usize| self.schema.field(*idx).name().as_str();
        let names: Vec<&str> = projection.unwrap_or(&all).iter().map(name_of).collect();
        if !names.iter().any(|name| self.is_added(name)) {
            return self.table.scan(state, projection, filters, limit).await;
        }
        let dataset = self.open(state, filters).await?;
        let mut read = Vec::new();
        for name in names.iter().filter(|name| **name != ROW_ID).chain(&[FIRST_ROW_ID, POSITION]) {
            read.push(dataset.schema.index_of(name)?);
        }
        let table = DatasetTable::new(Arc::new(dataset));
        let scan = table.scan(state, Some(&read), filters, limit).await?;
        let input = scan.schema();
        let position = cast(col(POSITION, &input)?, &input, DataType::UInt64)?;
        let id = binary(col(FIRST_ROW_ID, &input)?, Operator::Plus, position, &input)?;
        let columns = names.into_iter().map(|name| {
            let expr = if name == ROW_ID { Arc::clone(&id) } else { col(name, &input)? };
            Ok(ProjectionExpr { expr, alias: name.to_string() })
        });
        Ok(Arc::new(ProjectionExec::try_new(columns.collect::<Result<Vec<_>>>()?, scan)?))
    }
}
