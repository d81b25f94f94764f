"""Data frames as tables: finds them among the caller's variables and converts them to Arrow.

No data frame library is imported here: if the user has a frame, its library is already loaded.
"""

from __future__ import annotations

import functools
import itertools
import sys
import weakref
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from . import _logical, _objects, _pruning
from ._arrow import decode_extensions, import_arrow, import_header
from ._errors import DataError, Note, ProgrammingError, warn
from ._spool import MEMORY_BYTES_MAX, Path, Spool
from ._swath import Table

_CHUNK_ROWS_MIN = 8192
_SCAN_ROWS = 65_536
# Converting all columns of such a frame takes less time than the shortcuts for tables in memory save.
_SMALL_ROWS_MAX = 4096
_SMALL_COLUMNS_MAX = 12
_SMALL_BYTES_MAX = 1 << 20

# Streams that were read, and can be read only once. They would otherwise look like empty tables.
_consumed: weakref.WeakValueDictionary[int, Any] = weakref.WeakValueDictionary()


class Source(NamedTuple):
    """The columns of a frame, and a function that converts those at given indexes."""

    header: Table
    # For rows that are not in memory, it returns a function that starts a scan.
    load: Callable[[list[int]], Table | Callable[[], Iterator[Table]]]
    logical_types: _logical.LogicalTypes = ()
    # Takes the filters of a scan, and returns a `load` that may skip rows which they exclude.
    prune: Callable[[list[list[_pruning.Comparison]]], Callable[[list[int]], Any]] | None = None
    is_pandas: bool = False
    # Known if the rows are in memory, and no column holds Python objects.
    row_count: int | None = None

    def load_if_small(self) -> Table | None:
        """All rows and columns of a small frame."""
        column_count = len(self.header.fields())
        if self.row_count is None or self.row_count > _SMALL_ROWS_MAX or not 0 < column_count <= _SMALL_COLUMNS_MAX:
            return None
        try:
            rows = self.load(list(range(column_count)))
        except Exception:
            # The statement may not read the column that fails.
            return None
        return rows if isinstance(rows, Table) and rows.nbytes() <= _SMALL_BYTES_MAX else None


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


def to_source(name: str, frame: Any, spill_dir: Path | None) -> Source:
    """Prepares a frame for registration. Later changes to the frame do not affect the source."""
    if not is_frame(frame):
        raise ProgrammingError(
            f"cannot register `{name}`: {type(frame).__name__} is not a data frame",
            ["pass a pandas or Polars frame, an Arrow table, or an object with __arrow_c_stream__"],
        )
    if _is_instance(frame, "pandas", "Series") or _is_instance(frame, "polars", "Series"):
        frame = frame.to_frame()
    if _is_instance(frame, "pandas", "DataFrame"):
        source = _from_pandas(name, frame)._replace(is_pandas=True)
    elif _is_instance(frame, "polars", "DataFrame"):
        source = _from_polars(name, frame.clone())
    elif _is_instance(frame, "polars", "LazyFrame"):
        source = _from_lazy_frame(name, frame)
    elif _is_instance(frame, "pyarrow.dataset", "Dataset"):
        source = _from_dataset(frame)._replace(prune=lambda filters: _from_dataset(_pruning.prune(frame, filters)).load)
    elif _is_instance(frame, "pyarrow", "Table") or _is_instance(frame, "pyarrow", "RecordBatch"):
        source = _from_table(import_arrow(frame))
    else:
        spool = _read_stream(name, frame, spill_dir)
        source = _from_scan(spool.header, spool.scan)
    if _is_instance(frame, "swath", "Result"):
        source = source._replace(logical_types=frame._logical_types())
    elif type(frame).__module__.startswith("pyarrow.") and hasattr(frame, "schema"):
        source = source._replace(logical_types=list(map(_logical.from_arrow, frame.schema.types)))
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
    return Source(table.slice(0, 0), table.select, row_count=len(table))


def _from_scan(header: Table, scan: Callable[[list[int]], Iterator[Table]]) -> Source:
    """A source that is read anew by each scan."""

    def load(indexes: list[int]) -> Table | Callable[[], Iterator[Table]]:
        # A small source is loaded, so that it has statistics and can be sent to a cluster.
        tables, first, byte_count = scan(indexes), [], 0
        for table in tables:
            first.append(table)
            byte_count += max(table.nbytes(), len(table))
            if byte_count > MEMORY_BYTES_MAX:
                # A recursive query runs one scan several times.
                started = iter([itertools.chain(first, tables)])
                return lambda: next(started, None) or scan(indexes)
        return first[0].concat(first[1:]) if first else header.select(indexes)

    return Source(header, load)


def _from_lazy_frame(name: str, frame: Any) -> Source:
    polars = sys.modules["polars"]
    empty = _from_polars(name, polars.DataFrame(schema=frame.collect_schema()))

    def scan(indexes: list[int]) -> Iterator[Any]:
        # A frame without columns has no rows to count.
        selected = frame.select(polars.nth(indexes or [0])) if empty.logical_types else frame
        can_stream = hasattr(selected, "collect_batches")
        for batch in selected.collect_batches(chunk_size=_SCAN_ROWS) if can_stream else [selected.collect()]:
            yield _from_polars(name, batch).load(list(range(len(indexes))))

    return _from_scan(empty.header, scan)._replace(logical_types=empty.logical_types)


def _from_dataset(dataset: Any) -> Source:
    # By default, pyarrow buffers whole Parquet files and reads far ahead of a slow consumer.
    options: dict[str, Any] = {"batch_readahead": 0, "fragment_readahead": 0, "use_threads": False}
    if getattr(getattr(dataset, "format", None), "default_extname", None) == "parquet":
        own = dataset.format.default_fragment_scan_options
        if own == type(own)() and not _has_keys(own):
            options["fragment_scan_options"] = type(own)(pre_buffer=False)

    def scan(indexes: list[int]) -> Iterator[Table]:
        columns = [dataset.schema.names[index] for index in indexes]
        for batch in dataset.to_batches(columns=columns, **options):
            yield import_arrow(batch) if indexes else _without_columns(batch.num_rows)

    return _from_scan(import_header(dataset.schema), scan)


def _has_keys(options: Any) -> bool:
    """Whether Parquet scan options decrypt, which their comparison ignores."""
    try:
        return any(getattr(options, name, None) for name in ("parquet_decryption_config", "decryption_properties"))
    except NotImplementedError:
        return False


def _without_columns(row_count: int) -> Table:
    pyarrow = sys.modules["pyarrow"]
    return Table.from_arrow(pyarrow.table([pyarrow.nulls(row_count)], ["rows"])).select([])


def _read_stream(name: str, frame: Any, spill_dir: Path | None) -> Spool:
    """Reads a stream to its end now: its producer may be closed later, or be bound to this thread."""
    if _is_instance(frame, "swath", "Result"):
        return frame._spool_all()
    if _consumed.get(id(frame)) is frame:
        raise ProgrammingError(
            f"`{name}` is a stream that was already read", ["to query a stream several times, register() it once"]
        )
    spool = Spool(spill_dir)
    if _is_instance(frame, "pyarrow", "RecordBatchReader"):
        _consumed[id(frame)] = frame
        spool.append(import_header(frame.schema))
        for batch in frame:
            spool.append(import_arrow(batch))
    else:
        Table.read_arrow(frame, lambda table: spool.append(decode_extensions(table)))
    return spool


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

    dtypes = frame.dtypes
    exported = list(map(exportable, dtypes))
    empty = frame.clear() if exported == dtypes else polars.DataFrame(schema=dict(zip(frame.columns, exported)))
    labels = (list(dtype.categories) if isinstance(dtype, polars.Enum) else [] for dtype in dtypes)
    return Source(Table.from_arrow(empty), load, list(map(_logical.from_labels, labels)), row_count=frame.height)


def _warn_of_hidden_levels(name: str, frame: Any) -> None:
    """Reports each index level that a column of the same name hides, unless they hold the same values."""
    if all(level is None for level in frame.index.names):
        return
    for index, label in enumerate(frame.columns.tolist()):
        if label is not None and label in frame.index.names:
            level = frame.index.get_level_values(frame.index.names.index(label))
            if not frame.iloc[:, index].array.equals(level.array):
                message = f"the index level `{label}` of `{name}` is not read, because a column has its name"
                warn(Note(f"{message}; rename one of them to read both", "lost"))


def _from_pandas(name: str, frame: Any) -> Source:
    # Named index levels are data, such as the keys after a groupby.
    levels = [level for level in frame.index.names if level is not None and level not in frame.columns]
    _warn_of_hidden_levels(name, frame)
    frame = frame.reset_index(level=levels) if levels else frame.copy(deep=False)
    names = [str(label) for label in frame.columns.tolist()]
    _check_unique(name, names)
    dtypes = frame.dtypes.tolist()
    logical_types = list(map(_logical_type, dtypes))
    try:
        import pyarrow
    except ImportError:
        columns = [column for _, column in frame.items()]
        return _from_table(_convert_by_value(name, names, columns))._replace(logical_types=logical_types)

    arrays: dict[int, Any] = {}

    def convert(index: int) -> Any:
        if index not in arrays:
            try:
                arrays[index] = _to_array(pyarrow, frame.iloc[:, index])
            except (pyarrow.ArrowException, TypeError, ValueError, ArithmeticError) as error:
                raise DataError(
                    f"cannot convert column `{names[index]}` of `{name}`: {error}",
                    [f"convert it to strings: {name}.astype({{{names[index]!r}: 'string'}})"],
                ) from None
        return arrays[index]

    def arrow_type(index: int) -> Any:
        dtype = dtypes[index]
        try:
            if dtype.kind in "biufmM" or isinstance(dtype, sys.modules["pandas"].StringDtype):
                return _to_arrow_type(dtype)
            if dtype != "object":
                return _to_array(pyarrow, frame.iloc[:0, index]).type
            # A column with a string has strings or fails. Other types depend on all values.
            is_text = len(frame) and isinstance(frame.iat[0, index], str)
            return pyarrow.string() if is_text else convert(index).type
        except (DataError, pyarrow.ArrowException, TypeError, ValueError, ArithmeticError):
            # Only a statement that reads the column fails.
            return pyarrow.string()

    def load(indexes: list[int]) -> Table:
        if not indexes:
            return _without_columns(len(frame))
        return import_arrow(pyarrow.table([convert(index) for index in indexes], [names[i] for i in indexes]))

    schema = pyarrow.schema([(column, arrow_type(index)) for index, column in enumerate(names)])
    row_count = None if any(dtype == "object" for dtype in dtypes) else len(frame)
    return Source(import_header(schema), load, logical_types, row_count=row_count)


def _logical_type(dtype: Any) -> str | None:
    """Categories of strings with an order are an ENUM."""
    if getattr(dtype, "ordered", False):
        return _logical.from_labels(list(dtype.categories))
    return _logical.from_arrow(getattr(dtype, "pyarrow_dtype", None))


@functools.lru_cache(typed=True)
def _to_arrow_type(dtype: Any) -> Any:
    """For a dtype of numbers, times or strings. Making an empty column takes as long as a small statement does."""
    return _to_array(sys.modules["pyarrow"], sys.modules["pandas"].Series([], dtype=dtype)).type


def _to_array(pyarrow: Any, column: Any) -> Any:
    """Converts a pandas column. Periods and UUIDs become strings, not numbers and bytes."""
    pandas = sys.modules["pandas"]
    if isinstance(column.dtype, pandas.CategoricalDtype):
        codes = column.cat.codes.to_numpy()
        categories = _to_array(pyarrow, pandas.Series(column.cat.categories))
        categories = categories.combine_chunks() if isinstance(categories, pyarrow.ChunkedArray) else categories
        indexes = pyarrow.array(codes, mask=codes < 0)
        is_text = pyarrow.types.is_string(categories.type) or pyarrow.types.is_large_string(categories.type)
        return pyarrow.DictionaryArray.from_arrays(indexes, categories) if is_text else categories.take(indexes)
    if column.dtype == object and pandas.api.types.infer_dtype(column, skipna=True) != "string":
        return _objects.to_array(pyarrow, column.tolist(), nan_is_null=True)
    return pyarrow.array(column, from_pandas=True)


def _convert_by_value(name: str, names: list[str], columns: list[Any]) -> Table:
    """Converts pandas columns without pyarrow, which is much slower."""
    lists = {}
    for label, column in zip(names, columns):
        try:
            lists[label] = _objects.encode(column.tolist(), nan_is_null=True)
        except (TypeError, ValueError, ArithmeticError) as error:
            raise DataError(f"cannot convert column `{label}` of `{name}`: {error}") from None
    return Table.from_lists(lists)
