//! A data frame as a read-only table. Only the columns that a scan needs are fetched from Python.
//!
//! Each batch is copied as it is scanned. That converts it to the engine's types, keeps tables
//! from sharing memory that NumPy can change, and keeps operators from counting the whole frame
//! against the memory limit once for every slice of it.

use std::sync::Arc;

use async_trait::async_trait;
use pyo3::prelude::*;
use swath::Error;
use swath::arrow::array::{
    Array, ArrayRef, AsArray, RecordBatch, RecordBatchOptions, StringViewArray,
};
use swath::arrow::buffer::Buffer;
use swath::arrow::compute::{CastOptions, cast_with_options, concat};
use swath::arrow::datatypes::{DataType, Field, FieldRef, IntervalUnit, Schema, SchemaRef};
use swath::binding::one_nan;
use swath::datafusion::catalog::{MemTable, Session, TableProvider};
use swath::datafusion::common::Result;
use swath::datafusion::logical_expr::{
    ColumnarValue, Expr, TableProviderFilterPushDown, TableType, Volatility, create_udf,
};
use swath::datafusion::physical_expr::expressions::Column;
use swath::datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr};
use swath::datafusion::physical_plan::ExecutionPlan;
use swath::datafusion::physical_plan::projection::ProjectionExec;
use swath::datafusion::physical_plan::streaming::StreamingTableExec;

use crate::error::call_python;
use crate::frame_stream::FrameStream;
use crate::pruning::find_alternatives;
use crate::table::Table;

/// Larger batches are sliced, so that the optimizer can distribute them over partitions.
const SLICE_ROWS: usize = 1 << 16;
/// Smaller frames are copied at once, which gives a plan that can be sent to a cluster.
const COPY_AT_ONCE_MAX_BYTES: usize = 8 << 20;

#[derive(Debug)]
pub(crate) struct Frame {
    schema: SchemaRef,
    /// Takes a list of column indexes and returns a `Table`, or the function of a `FrameStream`.
    load: Py<PyAny>,
    /// Takes filters, and returns a function like `load` that may skip rows which they exclude.
    prune: Option<Py<PyAny>>,
}

impl Frame {
    pub(crate) fn new(source: &Schema, load: Py<PyAny>, prune: Option<Py<PyAny>>) -> Self {
        let fields: Vec<FieldRef> = source.fields().iter().map(engine_field).collect();
        Frame { schema: Arc::new(Schema::new(fields)), load, prune }
    }
}

#[async_trait]
impl TableProvider for Frame {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    fn table_type(&self) -> TableType {
        TableType::Temporary
    }

    fn supports_filters_pushdown(
        &self,
        filters: &[&Expr],
    ) -> Result<Vec<TableProviderFilterPushDown>> {
        let support = if self.prune.is_some() {
            TableProviderFilterPushDown::Inexact
        } else {
            TableProviderFilterPushDown::Unsupported
        };
        Ok(vec![support; filters.len()])
    }

    async fn scan(
        &self,
        state: &dyn Session,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
        _limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let all = || (0..self.schema.fields().len()).collect::<Vec<_>>();
        let indexes = projection.cloned().unwrap_or_else(all);
        let schema = Arc::new(self.schema.project(&indexes)?);
        let loaded = call_python(|py| {
            let load = match &self.prune {
                Some(prune) => {
                    let filters: Vec<_> = filters.iter().filter_map(find_alternatives).collect();
                    prune.bind(py).call1((filters,))?
                }
                None => self.load.bind(py).clone(),
            };
            let loaded = load.call1((indexes,))?;
            Ok(Table::from_object(&loaded).map_err(|_| Arc::new(loaded.unbind())))
        });
        let table = match loaded.map_err(Error::data)? {
            Ok(table) => table,
            Err(open) => {
                let stream = Arc::new(FrameStream { schema: Arc::clone(&schema), open });
                let scan =
                    StreamingTableExec::try_new(schema, vec![stream], None, [], false, None)?;
                return Ok(Arc::new(scan));
            }
        };
        // One partition keeps the order of the rows; the optimizer splits it where order is free.
        if table.nbytes() <= COPY_AT_ONCE_MAX_BYTES {
            return copy_rows(&table, schema)?.scan(state, None, &[], None).await;
        }
        let slices: Vec<RecordBatch> = table.batches.iter().flat_map(split).collect();
        let source = MemTable::try_new(Arc::clone(&table.schema), vec![slices])?;
        let input = source.scan(state, None, &[], None).await?;
        let fields = table.schema.fields().iter().zip(schema.fields().iter()).enumerate();
        let columns: Vec<_> = fields
            .map(|(index, (from, to))| (copy_expr(index, from, to, state), to.name().clone()))
            .collect();
        Ok(Arc::new(ProjectionExec::try_new(columns, input)?))
    }
}

/// A copy of all rows of a table, with the engine's types.
pub(crate) fn copy_rows(table: &Table, schema: SchemaRef) -> Result<MemTable> {
    let batches = table.batches.iter().flat_map(split).map(|batch| copy_batch(&batch, &schema));
    let batches = batches.collect::<Result<Vec<_>>>()?;
    MemTable::try_new(schema, vec![batches])
}

fn engine_field(field: &FieldRef) -> FieldRef {
    Arc::new(Field::new(field.name(), engine_type(field.data_type()), true))
}

/// The type that a file reader would give such values, which all functions support.
pub(crate) fn engine_type(data_type: &DataType) -> DataType {
    match data_type {
        DataType::Utf8 | DataType::LargeUtf8 => DataType::Utf8View,
        DataType::LargeBinary | DataType::BinaryView => DataType::Binary,
        DataType::Float16 => DataType::Float32,
        DataType::Date64 => DataType::Date32,
        DataType::Duration(_) => DataType::Interval(IntervalUnit::MonthDayNano),
        DataType::Decimal32(precision, scale) | DataType::Decimal64(precision, scale) => {
            DataType::Decimal128(*precision, *scale)
        }
        DataType::Dictionary(_, values) => engine_type(values),
        DataType::RunEndEncoded(_, values) => engine_type(values.data_type()),
        DataType::List(item)
        | DataType::LargeList(item)
        | DataType::ListView(item)
        | DataType::LargeListView(item)
        | DataType::FixedSizeList(item, _) => {
            DataType::new_list(engine_type(item.data_type()), true)
        }
        DataType::Struct(fields) => DataType::Struct(fields.iter().map(engine_field).collect()),
        other => other.clone(),
    }
}

pub(crate) fn split(batch: &RecordBatch) -> Vec<RecordBatch> {
    let starts = (0..batch.num_rows()).step_by(SLICE_ROWS);
    starts.map(|start| batch.slice(start, SLICE_ROWS.min(batch.num_rows() - start))).collect()
}

pub(crate) fn copy_batch(batch: &RecordBatch, schema: &SchemaRef) -> Result<RecordBatch> {
    let columns = batch.columns().iter().zip(schema.fields().iter());
    let columns = columns.map(|(array, field)| copy_array(array, field.data_type()));
    let columns = columns.collect::<Result<Vec<_>>>()?;
    let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    Ok(RecordBatch::try_new_with_options(Arc::clone(schema), columns, &options)?)
}

fn copy_expr(
    index: usize,
    from: &FieldRef,
    to: &FieldRef,
    state: &dyn Session,
) -> Arc<dyn PhysicalExpr> {
    const NAME: &str = "from_frame";
    let data_type = to.data_type().clone();
    let copy = move |arguments: &[ColumnarValue]| -> Result<ColumnarValue> {
        let arrays = ColumnarValue::values_to_arrays(arguments)?;
        copy_array(&arrays[0], &data_type).map(ColumnarValue::Array)
    };
    let (input, output) = (vec![from.data_type().clone()], to.data_type().clone());
    let function = Arc::new(create_udf(NAME, input, output, Volatility::Immutable, Arc::new(copy)));
    let column: Arc<dyn PhysicalExpr> = Arc::new(Column::new(from.name(), index));
    let options = Arc::new(state.config_options().clone());
    Arc::new(ScalarFunctionExpr::new(NAME, function, vec![column], Arc::clone(to), options))
}

pub(crate) fn copy_array(array: &ArrayRef, data_type: &DataType) -> Result<ArrayRef> {
    let options = CastOptions { safe: false, ..CastOptions::default() };
    // `concat` copies only if it has several inputs.
    let copy = concat(&[array.as_ref(), array.slice(0, 0).as_ref()])?;
    let copy = cast_with_options(&copy, data_type, &options)?;
    // Views of views, and of dictionary values, still refer to the buffers of the frame.
    let owns_strings = matches!(array.data_type(), DataType::Utf8 | DataType::LargeUtf8);
    if !owns_strings && let Some(views) = copy.as_string_view_opt() {
        return Ok(Arc::new(copy_strings(views)?));
    }
    Ok(if data_type.is_floating() { one_nan(&copy) } else { copy })
}

/// Copies each string, or the buffers if rows share their strings and that takes less memory.
fn copy_strings(strings: &StringViewArray) -> Result<StringViewArray> {
    let buffers = strings.data_buffers();
    if strings.total_buffer_bytes_used() <= buffers.iter().map(Buffer::len).sum() {
        return Ok(strings.gc());
    }
    let copies = Vec::from_iter(buffers.iter().map(|buffer| Buffer::from(buffer.as_slice())));
    Ok(StringViewArray::try_new(strings.views().clone(), copies, strings.nulls().cloned())?)
}
