"""Data frames as tables: finds them among the caller's variables and converts them to Arrow.

No data frame library is imported here: if the user has a frame, its library is already loaded.
"""

from __future__ import annotations

import itertools
import sys
import weakref
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

from ._errors import DataError, ProgrammingError
from ._params import encode_list
from ._swath import Table

_CHUNK_ROWS_MIN = 8192

# Streams that were read, and can be read only once. They would otherwise look like empty tables.
_consumed: weakref.WeakValueDictionary[int, Any] = weakref.WeakValueDictionary()


class Source(NamedTuple):
    """The columns of a frame, and a function that converts those at given indexes."""

    header: Table
    load: Callable[[list[int]], Table]


def find_variable(name: str, scopes: Sequence[Mapping[str, Any]]) -> tuple[str, Any] | None:
    """The frame in the variable with this name, which may differ in case if only one does."""
    for scope in scopes:
        if name in scope:
            if is_frame(scope[name]):
                return name, scope[name]
            break
    visible = {key: scope for scope in reversed(scopes) for key in list(scope) if str(key).lower() == name.lower()}
    found = [(key, scope[key]) for key, scope in visible.items() if is_frame(scope[key])]
    return found[0] if len(found) == 1 else None


def is_frame(value: object) -> bool:
    """Whether a value can be queried as a table."""
    return (
        hasattr(type(value), "__arrow_c_stream__")
        or _is_instance(value, "pandas", "DataFrame")
        or _is_instance(value, "polars", "LazyFrame")
        or _is_instance(value, "pyarrow.dataset", "Dataset")
    )


def to_source(name: str, frame: Any) -> Source:
    """Prepares a frame for registration. Later changes to the frame do not affect the source."""
    if not is_frame(frame):
        raise ProgrammingError(
            f"cannot register `{name}`: {type(frame).__name__} is not a data frame",
            ["pass a pandas or Polars frame, an Arrow table, or an object with __arrow_c_stream__"],
        )
    if _is_instance(frame, "pandas", "Series") or _is_instance(frame, "polars", "Series"):
        frame = frame.to_frame()
    if _is_instance(frame, "polars", "LazyFrame"):
        frame = frame.collect()
    if _is_instance(frame, "pyarrow.dataset", "Dataset"):
        frame = frame.to_table()
    if _is_instance(frame, "pandas", "DataFrame"):
        source = _from_pandas(name, frame)
    elif _is_instance(frame, "polars", "DataFrame"):
        source = _from_polars(name, frame.clone())
    else:
        source = _from_table(_read_stream(name, frame))
    _check_unique(name, [column for column, _ in source.header.fields()])
    return source


def _is_instance(value: object, module: str, name: str) -> bool:
    return isinstance(value, getattr(sys.modules.get(module), name, ()))


def _check_unique(name: str, columns: list[str]) -> None:
    seen = set()
    for column in columns:
        if column in seen:
            raise DataError(f"`{name}` has more than one column named `{column}`", ["rename the columns"])
        seen.add(column)


def _from_table(table: Table) -> Source:
    return Source(table.slice(0, 0), table.select)


def _read_stream(name: str, frame: Any) -> Table:
    if _is_instance(frame, "swath", "Result"):
        return frame._read_all()
    if _consumed.get(id(frame)) is frame:
        raise ProgrammingError(
            f"`{name}` is a stream that was already read", ["to query a stream several times, register() it once"]
        )
    if _is_instance(frame, "pyarrow", "RecordBatchReader"):
        _consumed[id(frame)] = frame
    return _import(frame)


def _import(frame: Any) -> Table:
    """Reads an Arrow stream."""
    if _is_instance(frame, "pyarrow", "RecordBatchReader"):
        frame = frame.read_all()
    if _is_instance(frame, "pyarrow", "Table") or _is_instance(frame, "pyarrow", "RecordBatch"):
        # arrow-rs applies the offset of a sliced struct twice to the structs within it.
        pyarrow = sys.modules["pyarrow"]
        frame = pyarrow.table(frame) if isinstance(frame, pyarrow.RecordBatch) else frame
        for index, field in enumerate(frame.schema):
            if str(field.type).count("struct<") > 1:
                copies = [pyarrow.concat_arrays([chunk]) for chunk in frame.column(index).chunks]
                frame = frame.set_column(index, field, pyarrow.chunked_array(copies, field.type))
    return Table.from_arrow(frame)


def _from_polars(name: str, frame: Any) -> Source:
    polars = sys.modules["polars"]

    def exportable(dtype: Any) -> Any:
        """Replaces the types that Polars does not export as standard Arrow."""
        if isinstance(dtype, polars.List):
            return polars.List(exportable(dtype.inner))
        if isinstance(dtype, polars.Array):
            return polars.Array(exportable(dtype.inner), dtype.size)
        if isinstance(dtype, polars.Struct):
            return polars.Struct({field.name: exportable(field.dtype) for field in dtype.fields})
        if str(dtype) in ("Int128", "UInt128"):
            return polars.Decimal(38, 0)
        return polars.String if str(dtype) in ("Null", "Object") else dtype

    def convert(column: Any) -> Any:
        if column.dtype == polars.Object:
            raise DataError(f"cannot convert column `{column.name}` of `{name}`: it holds Python objects")
        return column.cast(exportable(column.dtype))

    def load(indexes: list[int]) -> Table:
        if not indexes:
            rows = polars.repeat(False, frame.height, eager=True).to_frame()
            return Table.from_arrow(rows).select([])
        selected = polars.DataFrame([convert(frame.to_series(index)) for index in indexes])
        lengths = selected.to_series().chunk_lengths()
        if len(lengths) * _CHUNK_ROWS_MIN > frame.height:
            return Table.from_arrow(selected)
        # Exporting a frame merges its chunks into a copy; exporting one chunk copies nothing.
        chunks = zip(itertools.accumulate(lengths, initial=0), lengths)
        first, *others = (Table.from_arrow(selected.slice(offset, length)) for offset, length in chunks)
        return first.concat(others)

    schema = {column: exportable(dtype) for column, dtype in frame.schema.items()}
    return Source(Table.from_arrow(polars.DataFrame(schema=schema)), load)


def _from_pandas(name: str, frame: Any) -> Source:
    # Named index levels are data, such as the keys after a groupby.
    levels = [level for level in frame.index.names if level is not None and level not in frame.columns]
    frame = frame.reset_index(level=levels) if levels else frame.copy(deep=False)
    names = [str(label) for label in frame.columns]
    _check_unique(name, names)
    columns = [column for _, column in frame.items()]
    try:
        import pyarrow
    except ImportError:
        return _from_table(_convert_by_value(name, names, columns))

    arrays: dict[int, Any] = {}

    def convert(index: int) -> Any:
        if index not in arrays:
            try:
                column = columns[index].astype("string") if _is_label(columns[index]) else columns[index]
                arrays[index] = pyarrow.array(column, from_pandas=True)
            except (pyarrow.ArrowException, TypeError, ValueError, OverflowError) as error:
                raise DataError(
                    f"cannot convert column `{names[index]}` of `{name}`: {error}",
                    [f"convert it to strings: {name}.astype({{{names[index]!r}: 'string'}})"],
                ) from None
        return arrays[index]

    def arrow_type(index: int) -> Any:
        column = columns[index]
        try:
            if _is_label(column):
                return pyarrow.string()
            if column.dtype != object:
                return pyarrow.array(column.iloc[:0], from_pandas=True).type
            # The type of other objects can depend on all of their values.
            is_text = len(column) and isinstance(column.iloc[0], str)
            return pyarrow.string() if is_text else convert(index).type
        except (DataError, pyarrow.ArrowException, TypeError, ValueError):
            # Only a statement that reads the column fails.
            return pyarrow.string()

    def load(indexes: list[int]) -> Table:
        if not indexes:
            return Table.from_arrow(pyarrow.table([pyarrow.nulls(len(frame))], ["rows"])).select([])
        return _import(pyarrow.table([convert(index) for index in indexes], [names[i] for i in indexes]))

    schema = pyarrow.schema([(column, arrow_type(index)) for index, column in enumerate(names)])
    return Source(Table.from_arrow(pyarrow.RecordBatchReader.from_batches(schema, [])), load)


def _is_label(column: Any) -> bool:
    """Whether a column holds periods or UUIDs, which Arrow would store as numbers and bytes."""
    if column.dtype != object:
        return _is_instance(column.dtype, "pandas", "PeriodDtype")
    first = next((value for value in column if value is not None), None)
    return _is_instance(first, "uuid", "UUID")


def _convert_by_value(name: str, names: list[str], columns: list[Any]) -> Table:
    """Converts pandas columns without pyarrow, which is much slower."""
    lists = {}
    for label, column in zip(names, columns):
        values = (None if is_null else value for value, is_null in zip(column.tolist(), column.isna().tolist()))
        try:
            lists[label] = encode_list(values)
        except (TypeError, ValueError) as error:
            raise DataError(f"cannot convert column `{label}` of `{name}`: {error}") from None
    return Table.from_lists(lists)
