"""Results as pyarrow, NumPy, pandas and Polars objects. Each library is imported when it is first used."""

from __future__ import annotations

import importlib.util
import itertools
from collections.abc import Iterable
from typing import Any

from . import _values
from ._errors import DataError
from ._swath import Table
from ._types import sql_type

_INTEGERS = ("Int8", "Int16", "Int32", "Int64", "UInt8", "UInt16", "UInt32", "UInt64")
# pandas holds these as Python objects, so they get the same values as in `fetchall`.
_OBJECT_TYPES = ("LIST", "STRUCT", "MAP", "TIME", "BLOB", "NULL")


def require(package: str, method: str) -> Any:
    """Imports an optional dependency."""
    try:
        return importlib.import_module(package)
    except ModuleNotFoundError as error:
        if error.name != package:
            raise
        raise ModuleNotFoundError(f"{method} needs {package}: pip install {package}", name=package) from None


def to_arrow(table: Table) -> Any:
    pyarrow = require("pyarrow", ".arrow()")
    # pyarrow cannot filter, sort or join string views.
    return pyarrow.RecordBatchReader.from_stream(table.convert(strings=True)).read_all()


def to_arrow_reader(header: Table, tables: Iterable[Table]) -> Any:
    pyarrow = require("pyarrow", ".to_arrow_reader()")
    batches = (batch for table in tables for batch in to_arrow(table).combine_chunks().to_batches())
    return pyarrow.RecordBatchReader.from_batches(to_arrow(header.slice(0, 0)).schema, batches)


def to_numpy(table: Table) -> dict[str, Any]:
    numpy, pyarrow = require("numpy", ".fetchnumpy()"), require("pyarrow", ".fetchnumpy()")
    table = table.convert(strings=True, decimals=True, intervals=True)
    arrays = []
    for index, (_, arrow_type) in enumerate(table.fields()):
        column = to_arrow(table.select([index])).column(0)
        if _holds_objects(arrow_type):
            array = numpy.fromiter(_values.column(table, index), object, len(table))
        elif _nullable_dtype(arrow_type):
            array = column.fill_null(pyarrow.scalar(0).cast(column.type)).to_numpy()
        else:
            array = column.to_numpy()
        array = numpy.require(array, requirements="W")
        arrays.append(numpy.ma.array(array, mask=column.is_null().to_numpy()) if column.null_count else array)
    return dict(zip(_unique_names([name for name, _ in table.fields()]), arrays))


def to_polars(table: Table, lazy: bool) -> Any:
    frame = _to_polars(table)
    return frame.lazy() if lazy else frame


def _to_polars(table: Table) -> Any:
    polars = require("polars", ".pl()")
    table = table.convert(intervals=True)
    for name, arrow_type in table.fields():
        if "Interval(" in arrow_type:
            message = f"Polars cannot hold the intervals in `{name}`: they are nested, or have months or nanoseconds"
            raise DataError(message, ["cast the column to VARCHAR"])
        # Polars panics when it imports such values, but accepts the type without rows.
        if "Decimal256(" in arrow_type and len(table):
            message = f"Polars cannot hold the decimals in `{name}`: their type is wider than 38 digits"
            raise DataError(message, ["cast them to a DECIMAL of at most 38 digits, DOUBLE or VARCHAR"])
    names = [name for name, _ in table.fields()]
    if len(set(names)) == len(names):
        return polars.DataFrame(table)
    columns = (polars.DataFrame(table.select([index])).to_series() for index in range(len(names)))
    return polars.DataFrame(dict(zip(_unique_names(names), columns)))


def _unique_names(names: list[str]) -> list[str]:
    """Numbers the names that are repeated."""
    unique: list[str] = []
    for name in names:
        numbered = (f"{name}_{number}" for number in itertools.count(1))
        unique.append(next(new for new in numbered if new not in names + unique) if name in unique else name)
    return unique


def number_repeated_columns(frame: Any) -> None:
    """Gives the columns of a pandas frame unique names."""
    frame.columns = _unique_names(list(frame.columns))


def to_pandas(table: Table, categories: list[list[str] | None]) -> Any:
    pandas = require("pandas", ".df()")
    table = table.convert(strings=True, decimals=True, intervals=True)
    convert = _column_from_arrow if importlib.util.find_spec("pyarrow") else _series_by_value
    fields = table.fields()
    rows = pandas.RangeIndex(len(table))
    columns = {}
    for index, (_, arrow_type) in enumerate(fields):
        if _holds_objects(arrow_type):
            columns[index] = pandas.Series(_values.column(table, index), dtype=object)
        else:
            columns[index] = convert(pandas, table.select([index]), arrow_type)
    for index, labels in enumerate(categories):
        if labels:
            columns[index] = columns[index].astype(pandas.CategoricalDtype(labels, ordered=True))
    for column in columns.values():
        if isinstance(column, pandas.Series):
            # pandas would align a series that has another index object.
            column.index = rows
    frame = pandas.DataFrame(columns, index=rows, copy=False)
    frame.columns = [name for name, _ in fields]
    return frame


def _holds_objects(arrow_type: str) -> bool:
    return sql_type(arrow_type) in _OBJECT_TYPES or arrow_type.startswith(("Interval", "Decimal"))


def _nullable_dtype(arrow_type: str) -> str | None:
    """The pandas type for integers or booleans with NULLs, which would otherwise become floats."""
    return arrow_type if arrow_type in _INTEGERS else "boolean" if arrow_type == "Boolean" else None


def _column_from_arrow(pandas: Any, table: Table, arrow_type: str) -> Any:
    """A series, or the NumPy array of one, which takes less time to make."""
    import pyarrow

    column = to_arrow(table).column(0)
    if column.null_count and (dtype := _nullable_dtype(arrow_type)):
        return pandas.Series(pandas.api.types.pandas_dtype(dtype).__from_arrow__(column), copy=False)
    if arrow_type == "Date32":
        column = column.cast(pyarrow.timestamp("ms"))
    if column.num_chunks == 1:
        # A single chunk would be shared instead of copied, and the frame would be read-only.
        column = pyarrow.chunked_array([column.chunk(0), column.chunk(0).slice(0, 0)])
    is_plain = arrow_type in (*_INTEGERS, "Boolean", "Date32", "Float32", "Float64")
    return column.to_numpy() if is_plain else column.to_pandas()


def _series_by_value(pandas: Any, table: Table, arrow_type: str) -> Any:
    """Converts a column without pyarrow, which is much slower."""
    if arrow_type.startswith("Timestamp(ns"):
        # Python's datetime has no nanoseconds.
        series = pandas.Series(pandas.to_datetime(pandas.array(table.ticks(0), dtype="Int64"), unit="ns"))
        zone = arrow_type.partition('"')[2][:-2]
        return series.dt.tz_localize("UTC").dt.tz_convert(zone) if zone else series
    values = _values.column(table, 0)
    if dtype := _nullable_dtype(arrow_type):
        return pandas.Series(values, dtype=dtype if None in values else arrow_type.lower().removesuffix("ean"))
    dtypes = {"Date32": "datetime64[ms]", "Float32": "float32", "Float64": "float64"}
    return pandas.Series(values, dtype=dtypes.get(arrow_type))
