//! Python functions as scalar functions. A result is converted to the declared type only if it is
//! of the same kind and no value changes, except for rounding to a floating-point type.

use std::iter::once;
use std::sync::Arc;

use pyo3::exceptions::PyStopIteration;
use pyo3::prelude::*;
use pyo3::types::{PyList, PyTuple};
use swath::arrow::array::{
    Array, ArrayRef, AsArray, MapArray, RecordBatch, RecordBatchOptions, new_empty_array,
};
use swath::arrow::compute::{cast, concat_batches};
use swath::arrow::datatypes::{DataType, Field, Float64Type, Schema};

use crate::error::call_python;
use crate::frame::{copy_array, engine_type};
use crate::session::Handle;
use crate::table::Table;

const ROWS_BETWEEN_YIELDS: usize = 1024;

/// Calls a `swath._functions.Function`. The name of `result` is the SQL name of its type.
pub(crate) fn call_function(
    function: &Py<PyAny>,
    result: &Field,
    columns: &[ArrayRef],
    row_count: usize,
) -> Result<ArrayRef, Box<dyn std::error::Error>> {
    if row_count == 0 {
        return Ok(new_empty_array(result.data_type()));
    }
    let fields = columns.iter().enumerate().map(|(index, column)| {
        Field::new(format!("argument {}", index + 1), column.data_type().clone(), true)
    });
    let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
    let options = RecordBatchOptions::new().with_row_count(Some(row_count));
    let batch = RecordBatch::try_new_with_options(Arc::clone(&schema), columns.to_vec(), &options)?;
    let arguments = Table { schema, batches: vec![batch] };
    let table = call_python(|py| Table::from_object(&function.bind(py).call1((arguments,))?))?;
    let batch = concat_batches(&table.schema, &table.batches)?;
    let found = batch.column(0).data_type();
    let values = copy_array(batch.column(0), &engine_type(found))?;
    if !fits(&values, result.data_type(), false) {
        let declared = result.name();
        return Err(
            format!("it returned a value of type {found} that {declared} cannot hold").into()
        );
    }
    Ok(cast(&values, result.data_type())?)
}

/// Calls a function for each row. Returns `None` as soon as all `handles` are canceled, because the
/// engine looks for that only between batches, which may take minutes here.
#[pyfunction]
#[expect(clippy::needless_pass_by_value, reason = "PyO3 extracts the lists")]
pub(crate) fn call_by_row<'py>(
    function: &Bound<'py, PyAny>,
    columns: Vec<Bound<'py, PyList>>,
    row_count: usize,
    takes_nulls: bool,
    handles: Vec<Bound<'py, Handle>>,
) -> PyResult<Option<Vec<Bound<'py, PyAny>>>> {
    let py = function.py();
    let has_null = |column: &Bound<'py, PyList>| column.iter().any(|value| value.is_none());
    let skips_rows = !takes_nulls && columns.iter().any(has_null);
    // Python's `map` makes no tuple of the arguments, which would take a fifth of the time.
    let mut calls = None;
    if !skips_rows && !columns.is_empty() {
        let operands = Vec::from_iter(once(function).chain(columns.iter().map(Bound::as_any)));
        let map = py.import("builtins")?.getattr("map")?;
        calls = Some(map.call1(PyTuple::new(py, operands)?)?.try_iter()?);
    }
    let mut results = Vec::with_capacity(row_count);
    for row in 0..row_count {
        if handles.iter().all(|handle| handle.get().0.is_cancelled()) {
            return Ok(None);
        }
        results.push(match &mut calls {
            // `map` takes this exception of the function for its own end.
            Some(calls) => calls.next().unwrap_or_else(|| Err(PyStopIteration::new_err(())))?,
            None => call_unless_null(function, &columns, row)?,
        });
        // A function that is not written in Python never lets another thread cancel it.
        if row % ROWS_BETWEEN_YIELDS == ROWS_BETWEEN_YIELDS - 1 {
            py.detach(|| ());
        }
    }
    Ok(Some(results))
}

fn call_unless_null<'py>(
    function: &Bound<'py, PyAny>,
    columns: &[Bound<'py, PyList>],
    row: usize,
) -> PyResult<Bound<'py, PyAny>> {
    let py = function.py();
    let arguments = columns.iter().map(|column| column.get_item(row));
    let arguments = arguments.collect::<PyResult<Vec<_>>>()?;
    if arguments.iter().any(PyAnyMethods::is_none) {
        return Ok(py.None().into_bound(py));
    }
    function.call1(PyTuple::new(py, arguments)?)
}

/// Within a map, all temporal types without a zone are of one kind, and a Boolean is a number.
fn fits(values: &ArrayRef, to: &DataType, is_in_map: bool) -> bool {
    let from = values.data_type();
    let is_number = |it: &DataType| it.is_numeric() || *it == DataType::Boolean;
    let has_zone = |it: &DataType| matches!(it, DataType::Timestamp(_, Some(_)));
    let is_same_kind = match (from, to) {
        _ if from == to || from.is_null() => return true,
        (_, DataType::Float32) if from.is_numeric() => return fits_real(values),
        _ if from.is_numeric() && to.is_floating() => return true,
        _ if has_zone(from) != has_zone(to) => false,
        _ if is_in_map && from.is_temporal() => to.is_temporal(),
        _ if is_in_map && is_number(from) => is_number(to),
        (DataType::List(_), DataType::List(item)) => {
            return fits(values.as_list::<i32>().values(), item.data_type(), is_in_map);
        }
        (DataType::List(_), DataType::FixedSizeList(item, _)) => {
            fits(values.as_list::<i32>().values(), item.data_type(), is_in_map)
        }
        (DataType::Map(..), DataType::Map(..)) => return fits_map(values.as_map(), to),
        (DataType::Struct(found), DataType::Struct(declared)) => {
            let mut fields = found.iter().zip(declared.iter()).zip(values.as_struct().columns());
            return found.len() == declared.len()
                && fields.all(|((a, b), column)| {
                    a.name() == b.name() && fits(column, b.data_type(), is_in_map)
                });
        }
        (DataType::Timestamp(..), DataType::Timestamp(..)) => true,
        (DataType::Time32(_) | DataType::Time64(_), DataType::Time64(_)) => true,
        (DataType::Utf8View, _) => to.is_string(),
        (DataType::Binary, _) => to.is_binary(),
        _ => from.is_numeric() && to.is_numeric(),
    };
    is_same_kind && is_lossless(values, to)
}

/// Keys are not rounded, since two of them could become equal.
fn fits_map(map: &MapArray, to: &DataType) -> bool {
    let part_fits = |part: &ArrayRef, to: &DataType| {
        copy_array(part, &engine_type(part.data_type())).is_ok_and(|part| fits(&part, to, true))
    };
    let empty = new_empty_array(to);
    let declared = empty.as_map();
    part_fits(map.keys(), declared.key_type())
        && is_lossless(map.keys(), declared.key_type())
        && part_fits(map.values(), declared.value_type())
}

fn is_lossless(values: &ArrayRef, to: &DataType) -> bool {
    let round_trip = cast(values, to).and_then(|converted| cast(&converted, values.data_type()));
    round_trip.is_ok_and(|back| back.to_data() == values.to_data())
}

/// Whether no finite number would become infinite.
fn fits_real(numbers: &ArrayRef) -> bool {
    cast(numbers, &DataType::Float64).is_ok_and(|doubles| {
        let mut doubles = doubles.as_primitive::<Float64Type>().iter().flatten();
        doubles.all(|double| !double.is_finite() || (double as f32).is_finite())
    })
}
