//! Parquet scans with columns that the files do not store under their name in the table: pandas
//! range indexes, renamed columns, and columns whose names differ only by case.
//!
//! The scan reads what is stored, and a projection derives the columns from it. Such a scan has no
//! table statistics and bypasses the column cache; DataFusion still prunes its row groups.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::catalog::Session;
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::table_schema::TableSchema;
use datafusion::error::Result;
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{binary, case, cast, col, is_null};
use datafusion::physical_expr::projection::ProjectionExpr;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::scalar::ScalarValue;
use swath_formats::csv::decode::ColumnSpec;
use swath_formats::parquet::RangeIndex;

use super::parquet_scan::{canonicalize_nan, row_number_field};
use super::{DatasetTable, distribute_files, file_fields, file_scan};
use crate::DatasetFile;

/// The name of the row number where the table has no such column.
const HIDDEN_ROW_NUMBER: &str = "swath_row_number";

impl DatasetTable {
    /// Whether one of the table's columns `projection` must be derived for these files.
    pub(super) fn has_derived_columns(&self, files: &[&DatasetFile], projection: &[usize]) -> bool {
        let mut columns = projection.iter().filter_map(|idx| self.dataset.columns.get(*idx));
        columns.any(|column| !column.is_found_by_name())
            || !self.range_indexes(files, projection).is_empty()
    }

    /// A scan over Parquet files that have derived columns.
    pub(super) fn derived_scan(
        &self,
        state: &dyn Session,
        files: &[&DatasetFile],
        projection: &[usize],
        limit: Option<usize>,
        task_count: usize,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let (columns, table) = (&self.dataset.columns, &self.dataset.schema);
        let indexes = self.range_indexes(files, projection);
        let row_number = self.row_number_name().unwrap_or(HIDDEN_ROW_NUMBER);
        // The start and the step of a range are constants of its file, like partition values.
        let hidden: Vec<String> = indexes.iter().flat_map(|idx| range_names(*idx)).collect();
        let mut constants = self.file_constants();
        constants
            .extend(hidden.iter().map(|name| Arc::new(Field::new(name, DataType::Int64, true))));
        let stored = columns.iter().zip(file_fields(columns)).flat_map(|(column, field)| {
            stored_names(column).into_iter().map(move |name| field.clone().with_name(name))
        });
        let schema = TableSchema::builder(Arc::new(Schema::new(stored.collect::<Vec<_>>())))
            .with_table_partition_cols(constants)
            .with_virtual_columns(vec![row_number_field(row_number)])
            .build();
        let planned = files.iter().map(|file| {
            let mut planned = self.plan_file(file, self.plan_of(file)?);
            for idx in &indexes {
                let range = range_index(file, &columns[*idx]);
                let values = [range.map(|range| range.start), range.map(|range| range.step)];
                planned.partition_values.extend(values.map(ScalarValue::Int64));
            }
            Ok(planned)
        });
        let groups =
            distribute_files(planned.collect::<Result<Vec<PartitionedFile>>>()?, task_count);

        let names_of = |idx: usize| {
            columns.get(idx).map_or_else(|| vec![table.field(idx).name().as_str()], stored_names)
        };
        let mut read: Vec<&str> = projection.iter().flat_map(|idx| names_of(*idx)).collect();
        read.extend(hidden.iter().map(String::as_str));
        if !indexes.is_empty() && !read.contains(&row_number) {
            read.push(row_number);
        }
        let source = Arc::new(swath_formats::parquet::source(schema, self.parquet_readers(state)));
        let scan = canonicalize_nan(file_scan(source, groups, &read, limit, None)?)?;
        let input = scan.schema();
        let derived = projection.iter().map(|idx| {
            let stored = first_present(&names_of(*idx), &input)?;
            let expr = match indexes.contains(idx) {
                true => range_or(stored, *idx, row_number, &input)?,
                false => stored,
            };
            Ok(ProjectionExpr { expr, alias: table.field(*idx).name().clone() })
        });
        Ok(Arc::new(ProjectionExec::try_new(derived.collect::<Result<Vec<_>>>()?, scan)?))
    }

    /// The columns among `projection` that are a range index in one of the files.
    fn range_indexes(&self, files: &[&DatasetFile], projection: &[usize]) -> Vec<usize> {
        let indexed: Vec<&DatasetFile> =
            files.iter().copied().filter(|file| any_range_index(file).is_some()).collect();
        let is_index = |idx: &usize| {
            let column = self.dataset.columns.get(*idx);
            column.is_some_and(|column| {
                indexed.iter().any(|file| range_index(file, column).is_some())
            })
        };
        projection.iter().copied().filter(is_index).collect()
    }
}

/// The names of a column in the files, of which each file has at most one.
fn stored_names(column: &ColumnSpec) -> Vec<&str> {
    if column.text_of.is_some() {
        vec![&column.name]
    } else if column.stored_names.is_empty() {
        vec![column.source_name.as_ref().unwrap_or(&column.name)]
    } else {
        column.stored_names.iter().map(String::as_str).collect()
    }
}

/// `coalesce(a, b, ...)`
fn first_present(names: &[&str], input: &Schema) -> Result<Arc<dyn PhysicalExpr>> {
    let first = col(names[0], input)?;
    if names.len() == 1 {
        return Ok(first);
    }
    let others = first_present(&names[1..], input)?;
    case(None, vec![(is_null(Arc::clone(&first))?, others)], Some(first))
}

fn any_range_index(file: &DatasetFile) -> Option<&RangeIndex> {
    file.layout.as_ref().ok()?.parquet()?.range_index.as_ref()
}

/// The range that a column is stored as in a file.
fn range_index<'a>(file: &'a DatasetFile, column: &ColumnSpec) -> Option<&'a RangeIndex> {
    let layout = file.layout.as_ref().ok()?;
    let position = stored_names(column).into_iter().find_map(|name| layout.position_of(name))?;
    let name = &layout.columns[position].name;
    any_range_index(file).filter(|index| index.name == *name)
}

/// The names of the hidden columns with the start and the step of the table's column `idx`.
fn range_names(idx: usize) -> [String; 2] {
    ["start", "step"].map(|part| format!("swath_range_{part}_{idx}"))
}

/// `CASE WHEN start IS NULL THEN stored ELSE start + step * row_number END`
fn range_or(
    stored: Arc<dyn PhysicalExpr>,
    idx: usize,
    row_number: &str,
    input: &Schema,
) -> Result<Arc<dyn PhysicalExpr>> {
    let [start, step] = range_names(idx);
    let offset = binary(col(&step, input)?, Operator::Multiply, col(row_number, input)?, input)?;
    let value = binary(col(&start, input)?, Operator::Plus, offset, input)?;
    let value = cast(value, input, stored.data_type(input)?)?;
    case(None, vec![(is_null(col(&start, input)?)?, stored)], Some(value))
}
