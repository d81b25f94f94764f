//! Record batches in memory, and their exchange through the Arrow PyCapsule interface.

use std::ffi::CStr;
use std::sync::Arc;

use pyo3::exceptions::PyIndexError;
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyCapsule, PyDict, PyList};
use swath::arrow::array::{
    ArrayRef, AsArray, RecordBatch, RecordBatchIterator, RecordBatchOptions, RecordBatchReader,
};
use swath::arrow::compute::cast;
use swath::arrow::datatypes::{DataType, Int64Type, SchemaRef};
use swath::arrow::error::ArrowError;
use swath::arrow::ffi_stream::{ArrowArrayStreamReader, FFI_ArrowArrayStream};
use swath::arrow::ipc::reader::StreamReader;
use swath::arrow::ipc::writer::StreamWriter;
use swath::arrow::util::display::FormatOptions;

use crate::convert::{Conversions, convert};
use crate::error::data_error;
use crate::params::{to_array, to_plain_array};
use crate::values::to_values;

const STREAM_CAPSULE: &CStr = c"arrow_array_stream";

/// Immutable record batches that share a schema.
#[pyclass(frozen, module = "swath._swath")]
pub(crate) struct Table {
    pub(crate) schema: SchemaRef,
    pub(crate) batches: Vec<RecordBatch>,
}

#[pymethods]
impl Table {
    /// Reads all batches of an object that has `__arrow_c_stream__`.
    #[staticmethod]
    fn from_arrow(source: &Bound<'_, PyAny>) -> PyResult<Self> {
        let reader = import(source)?;
        let schema = reader.schema();
        let batches = source.py().detach(|| reader.collect::<Result<Vec<_>, _>>());
        Ok(Table { schema, batches: batches.map_err(data_error)? })
    }

    /// Passes the columns of such an object to `consume` as an empty table, and then each batch.
    #[staticmethod]
    fn read_arrow(source: &Bound<'_, PyAny>, consume: &Bound<'_, PyAny>) -> PyResult<()> {
        let mut reader = import(source)?;
        consume.call1((Table { schema: reader.schema(), batches: Vec::new() },))?;
        while let Some(batch) = source.py().detach(|| reader.next()) {
            let batches = vec![batch.map_err(data_error)?];
            consume.call1((Table { schema: reader.schema(), batches },))?;
        }
        Ok(())
    }

    /// Reads what `to_ipc` has written.
    #[staticmethod]
    fn from_ipc(py: Python<'_>, data: &[u8]) -> PyResult<Self> {
        let read = || -> Result<Table, ArrowError> {
            let reader = StreamReader::try_new(data, None)?;
            Ok(Table { schema: reader.schema(), batches: reader.collect::<Result<_, _>>()? })
        };
        py.detach(read).map_err(data_error)
    }

    /// The table in the Arrow IPC stream format.
    fn to_ipc<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyBytes>> {
        let write = || -> Result<Vec<u8>, ArrowError> {
            let mut writer = StreamWriter::try_new(Vec::new(), &self.schema)?;
            for batch in &self.batches {
                writer.write(&compact_views(batch)?)?;
            }
            writer.into_inner()
        };
        Ok(PyBytes::new(py, &py.detach(write).map_err(data_error)?))
    }

    /// The size of the buffers that the table refers to.
    pub(crate) fn nbytes(&self) -> usize {
        self.batches.iter().map(RecordBatch::get_array_memory_size).sum()
    }

    /// Builds a table from lists of encoded values, by column name.
    #[staticmethod]
    fn from_lists(columns: &Bound<'_, PyDict>) -> PyResult<Self> {
        let arrays = columns.values().into_iter().map(|values| to_array(values.cast()?));
        Table::from_arrays(columns, arrays.collect::<PyResult<_>>()?)
    }

    /// The same for values that need no encoding, or `None` if a column has others.
    #[staticmethod]
    fn from_plain_lists(columns: &Bound<'_, PyDict>) -> PyResult<Option<Self>> {
        let arrays = columns.values().into_iter().map(|values| to_plain_array(values.cast().ok()?));
        arrays.collect::<Option<_>>().map(|arrays| Table::from_arrays(columns, arrays)).transpose()
    }

    fn __len__(&self) -> usize {
        self.row_count()
    }

    /// The name and the Arrow type of each column.
    fn fields(&self) -> Vec<(String, String)> {
        let fields = self.schema.fields().iter();
        fields.map(|field| (field.name().clone(), field.data_type().to_string())).collect()
    }

    /// The SQL type of each column, with those of its elements and fields.
    fn type_names(&self) -> Vec<String> {
        let fields = self.schema.fields().iter();
        fields.map(|field| swath::binding::sql_type_name(field.data_type())).collect()
    }

    /// This table followed by others of the same schema.
    fn concat(&self, others: &Bound<'_, PyList>) -> PyResult<Self> {
        let mut batches = self.batches.clone();
        for other in others.iter() {
            batches.extend_from_slice(&other.cast::<Table>()?.get().batches);
        }
        Ok(Table { schema: Arc::clone(&self.schema), batches })
    }

    /// Up to `length` rows, starting at `offset`.
    fn slice(&self, offset: usize, length: usize) -> Self {
        let (mut to_skip, mut to_take, mut batches) = (offset, length, Vec::new());
        for batch in &self.batches {
            let skipped = to_skip.min(batch.num_rows());
            let taken = to_take.min(batch.num_rows() - skipped);
            if taken > 0 {
                batches.push(batch.slice(skipped, taken));
            }
            (to_skip, to_take) = (to_skip - skipped, to_take - taken);
        }
        Table { schema: Arc::clone(&self.schema), batches }
    }

    /// The columns at these indexes.
    fn select(&self, indexes: Vec<usize>) -> PyResult<Self> {
        let schema = Arc::new(self.schema.project(&indexes).map_err(data_error)?);
        let batches = self.batches.iter().map(|batch| batch.project(&indexes));
        Ok(Table { schema, batches: batches.collect::<Result<_, _>>().map_err(data_error)? })
    }

    /// The values of a column as Python objects.
    fn values<'py>(
        &self,
        index: usize,
        decode: &Bound<'py, PyAny>,
    ) -> PyResult<Vec<Bound<'py, PyAny>>> {
        let mut values = Vec::new();
        for array in self.column(index)? {
            values.extend(to_values(array, decode)?);
            decode.py().check_signals()?;
        }
        Ok(values)
    }

    /// The values of a temporal column as the integers that it stores.
    fn ticks(&self, index: usize) -> PyResult<Vec<Option<i64>>> {
        let mut ticks = Vec::new();
        for array in self.column(index)? {
            let integers = cast(array, &DataType::Int64).map_err(data_error)?;
            ticks.extend(integers.as_primitive::<Int64Type>());
        }
        Ok(ticks)
    }

    /// The values of a column as text for display.
    fn strings(&self, index: usize) -> PyResult<Vec<String>> {
        let options = FormatOptions::new()
            .with_null("NULL")
            .with_timestamp_format(Some("%Y-%m-%d %H:%M:%S%.f"))
            .with_timestamp_tz_format(Some("%Y-%m-%d %H:%M:%S%.f%:z"));
        let mut strings = Vec::new();
        for array in self.column(index)? {
            let formatter =
                swath::binding::array_formatter(array.as_ref(), &options).map_err(data_error)?;
            for row in 0..array.len() {
                strings.push(formatter.value(row).try_to_string().map_err(data_error)?);
            }
        }
        Ok(strings)
    }

    /// Converts the chosen kinds of columns to types that data frames support.
    #[pyo3(signature = (*, strings = false, decimals = false, intervals = false))]
    fn convert(
        &self,
        py: Python<'_>,
        strings: bool,
        decimals: bool,
        intervals: bool,
    ) -> PyResult<Self> {
        let conversions = Conversions { strings, decimals, intervals };
        py.detach(|| convert(self, conversions)).map_err(data_error)
    }

    /// A stream of this schema that takes its tables from an iterator as they are needed.
    fn export_lazily<'py>(&self, tables: &Bound<'py, PyAny>) -> PyResult<Bound<'py, PyCapsule>> {
        let iterator = tables.try_iter()?.into_any().unbind();
        let tables_read = std::iter::from_fn(move || next_batches(&iterator).transpose());
        let batches = tables_read.flat_map(|read| match read {
            Ok(batches) => batches.into_iter().map(Ok).collect(),
            // The message becomes a C string.
            Err(message) => {
                vec![Err(ArrowError::ExternalError(message.replace('\0', "\\0").into()))]
            }
        });
        export(tables.py(), &self.schema, batches)
    }

    #[pyo3(signature = (requested_schema = None))]
    fn __arrow_c_stream__<'py>(
        &self,
        py: Python<'py>,
        requested_schema: Option<&Bound<'py, PyAny>>,
    ) -> PyResult<Bound<'py, PyCapsule>> {
        // The interface lets a producer ignore the request; the consumer then casts.
        let _ = requested_schema;
        export(py, &self.schema, self.batches.clone().into_iter().map(Ok))
    }
}

impl Table {
    /// The keys of `columns` name the arrays.
    fn from_arrays(columns: &Bound<'_, PyDict>, arrays: Vec<ArrayRef>) -> PyResult<Self> {
        let names: Vec<String> = columns.keys().extract()?;
        let named = names.into_iter().zip(arrays).map(|(name, array)| (name, array, true));
        let batch = RecordBatch::try_from_iter_with_nullable(named).map_err(data_error)?;
        Ok(Table { schema: batch.schema(), batches: vec![batch] })
    }

    pub(crate) fn row_count(&self) -> usize {
        self.batches.iter().map(RecordBatch::num_rows).sum()
    }

    pub(crate) fn from_object(object: &Bound<'_, PyAny>) -> PyResult<Self> {
        let table = object.cast::<Table>()?.get();
        Ok(Table { schema: Arc::clone(&table.schema), batches: table.batches.clone() })
    }

    fn column(&self, index: usize) -> PyResult<Vec<&ArrayRef>> {
        if index >= self.schema.fields().len() {
            return Err(PyIndexError::new_err("column index out of range"));
        }
        Ok(self.batches.iter().map(|batch| batch.column(index)).collect())
    }
}

/// String views would otherwise be written with all of the buffers that they share.
fn compact_views(batch: &RecordBatch) -> Result<RecordBatch, ArrowError> {
    let columns = batch.columns().iter().map(|column| match column.as_string_view_opt() {
        Some(views) => Arc::new(views.gc()) as ArrayRef,
        None => Arc::clone(column),
    });
    let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    RecordBatch::try_new_with_options(batch.schema(), columns.collect(), &options)
}

fn import(source: &Bound<'_, PyAny>) -> PyResult<ArrowArrayStreamReader> {
    let capsule = source.call_method0("__arrow_c_stream__")?;
    let pointer = capsule.cast::<PyCapsule>()?.pointer_checked(Some(STREAM_CAPSULE))?;
    // SAFETY: by the PyCapsule interface, a capsule of this name holds an `ArrowArrayStream`.
    // `from_raw` moves it out and leaves a released stream for the capsule's destructor.
    let stream = unsafe { FFI_ArrowArrayStream::from_raw(pointer.as_ptr().cast()) };
    source.py().detach(|| ArrowArrayStreamReader::try_new(stream)).map_err(data_error)
}

fn export<'py>(
    py: Python<'py>,
    schema: &SchemaRef,
    batches: impl Iterator<Item = Result<RecordBatch, ArrowError>> + Send + 'static,
) -> PyResult<Bound<'py, PyCapsule>> {
    let reader = RecordBatchIterator::new(batches, Arc::clone(schema));
    PyCapsule::new_with_value(py, FFI_ArrowArrayStream::new(Box::new(reader)), STREAM_CAPSULE)
}

/// The batches of the next table of a Python iterator. Consumers call this from any thread.
pub(crate) fn next_batches(iterator: &Py<PyAny>) -> Result<Option<Vec<RecordBatch>>, String> {
    let next = |py: Python<'_>| -> PyResult<Option<Vec<RecordBatch>>> {
        let Some(table) = iterator.bind(py).try_iter()?.next() else { return Ok(None) };
        Ok(Some(Table::from_object(&table?)?.batches))
    };
    Python::try_attach(|py| next(py).map_err(|error| error.to_string()))
        .unwrap_or_else(|| Err("Python is shutting down".to_string()))
}
