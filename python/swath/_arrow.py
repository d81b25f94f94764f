"""Import of pyarrow data, with the extension types whose storage is not their value."""

from __future__ import annotations

import importlib.util
import sys
import uuid
from typing import Any

from ._swath import Table


def import_arrow(frame: Any) -> Table:
    """Reads a table or a batch of pyarrow."""
    pyarrow = sys.modules["pyarrow"]
    frame = pyarrow.table(frame) if isinstance(frame, pyarrow.RecordBatch) else frame
    for index, field in enumerate(frame.schema):
        chunks = frame.column(index).chunks
        if _is_encoded(field.type):
            chunks = [_decode(pyarrow, chunk) for chunk in chunks or [pyarrow.nulls(0, field.type)]]
            field = pyarrow.field(field.name, chunks[0].type)
        elif str(field.type).count("struct<") < 2:
            continue
        # arrow-rs applies the offset of a sliced struct twice to the structs within it.
        copies = [pyarrow.concat_arrays([chunk]) for chunk in chunks]
        frame = frame.set_column(index, field, pyarrow.chunked_array(copies, field.type))
    return Table.from_arrow(frame)


def import_header(schema: Any) -> Table:
    """The columns that `import_arrow` gives for a schema."""
    return import_arrow(sys.modules["pyarrow"].Table.from_batches([], schema)).slice(0, 0)


def decode_extensions(table: Table) -> Table:
    """Gives the rows of another library's stream the types of `import_arrow`, if pyarrow is installed."""
    may_have_uuids = any("FixedSizeBinary(16)" in arrow_type for _, arrow_type in table.fields())
    if may_have_uuids and importlib.util.find_spec("pyarrow"):
        return import_arrow(importlib.import_module("pyarrow").table(table))
    return table


def _is_encoded(arrow_type: Any) -> bool:
    if getattr(arrow_type, "extension_name", None) in ("arrow.uuid", "arrow.bool8", "pandas.period"):
        return True
    if sys.modules["pyarrow"].types.is_dictionary(arrow_type):
        return _is_encoded(arrow_type.value_type)
    return any(_is_encoded(arrow_type.field(index).type) for index in range(arrow_type.num_fields))


def _decode(pyarrow: Any, array: Any) -> Any:
    """Replaces UUIDs and periods with strings, and 8-bit booleans with booleans, at any depth."""
    arrow_type, types = array.type, pyarrow.types
    if not _is_encoded(arrow_type):
        return array
    name = getattr(arrow_type, "extension_name", None)
    if name == "arrow.uuid":
        return pyarrow.array([raw and str(uuid.UUID(bytes=raw)) for raw in array.storage.to_pylist()], "string")
    if name == "arrow.bool8":
        return array.storage.cast("bool")
    if name == "pandas.period":
        return pyarrow.array(array.to_pandas().astype("string"), "string", from_pandas=True)
    if types.is_dictionary(arrow_type):
        return _decode(pyarrow, array.dictionary).take(array.indices)
    if types.is_struct(arrow_type):
        fields = [_decode(pyarrow, field) for field in array.flatten()]
        return pyarrow.StructArray.from_arrays(fields, [field.name for field in arrow_type], mask=array.is_null())
    if types.is_map(arrow_type):
        array = pyarrow.concat_arrays([array])
        keys, items = _decode(pyarrow, array.keys), _decode(pyarrow, array.items)
        return pyarrow.MapArray.from_arrays(array.offsets, keys, items, mask=array.is_null())
    if types.is_union(arrow_type) or types.is_run_end_encoded(arrow_type):
        return array
    lengths = array.value_lengths().fill_null(0).cast("int64")
    ends = importlib.import_module("pyarrow.compute").cumulative_sum(lengths)
    offsets = pyarrow.concat_arrays([pyarrow.array([0]), ends])
    return pyarrow.LargeListArray.from_arrays(offsets, _decode(pyarrow, array.flatten()), mask=array.is_null())
