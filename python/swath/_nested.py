"""Python values as an array of a declared nested type, which says whether a dictionary is a MAP."""

from __future__ import annotations

import itertools
from collections.abc import Mapping
from typing import Any

from . import _objects
from ._swath import Table


def to_array(pyarrow: Any, values: list[Any], declared: Any) -> Any:
    """An array with the structure of `declared`. Its innermost values keep their own types."""
    types = pyarrow.types

    def check(is_valid: bool, value: object) -> None:
        if not is_valid:
            raise TypeError(f"it returned a value that its type cannot hold: {value!r:.100}")

    if not (types.is_struct(declared) or types.is_map(declared) or types.is_list(declared)):
        encoded = _objects.encode(values, rounds=types.is_floating(declared))
        array = pyarrow.table(Table.from_lists({"values": encoded})).column(0).combine_chunks()
        is_string = types.is_string(declared) or types.is_large_string(declared) or types.is_string_view(declared)
        if types.is_null(array.type):
            # pyarrow cannot take rows of string views.
            return pyarrow.nulls(len(array), pyarrow.string() if is_string else declared)
        check(types.is_string(array.type) == is_string, next(value for value in values if value is not None))
        return array
    mask = pyarrow.array([value is None for value in values], "bool")
    if types.is_struct(declared):
        names = [field.name for field in declared]
        for value in values:
            check(value is None or (isinstance(value, Mapping) and value.keys() == set(names)), value)
        fields = [to_array(pyarrow, [value and value[f.name] for value in values], f.type) for f in declared]
        return pyarrow.StructArray.from_arrays(fields, names, mask=mask)
    rows = [() if value is None else value.tolist() if hasattr(value, "tolist") else value for value in values]
    for row in rows:
        is_list = isinstance(row, (list, tuple, set, frozenset, range))
        check(is_list or (types.is_map(declared) and isinstance(row, Mapping)), row)
    offsets = pyarrow.array(itertools.accumulate(map(len, rows), initial=0), "int32")
    if types.is_list(declared):
        items = to_array(pyarrow, list(itertools.chain.from_iterable(rows)), declared.value_type)
        return pyarrow.ListArray.from_arrays(offsets, items, mask=mask)
    # A map whose keys are not hashable is a list of pairs, as in `fetchall`.
    keys, items = [], []
    for row in rows:
        pairs = list(row.items() if isinstance(row, Mapping) else row)
        check(all(isinstance(pair, tuple) and len(pair) == 2 and pair[0] is not None for pair in pairs), row)
        check(len({repr(key) for key, _ in pairs}) == len(pairs), row)
        keys += [key for key, _ in pairs]
        items += [item for _, item in pairs]
    entries = to_array(pyarrow, keys, declared.key_type), to_array(pyarrow, items, declared.item_type)
    return pyarrow.MapArray.from_arrays(offsets, *entries, mask=mask)
