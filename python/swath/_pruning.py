"""Skips the partitions of a pyarrow dataset that filters exclude. The engine still filters the rows."""

from __future__ import annotations

import functools
import operator
import sys
from typing import Any

from ._export import to_arrow
from ._swath import Table

# The name of a column, an operator, and a table with one value.
Comparison = tuple[str, str, Table]

_OPERATORS = {
    "=": operator.eq,
    "!=": operator.ne,
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
}
# pyarrow evaluates an expression recursively.
_ALTERNATIVES_MAX = 200


def prune(dataset: Any, filters: list[list[Comparison]]) -> Any:
    """The dataset with only the files in which, for each filter, one comparison can be true."""
    pyarrow, datasets = sys.modules["pyarrow"], sys.modules["pyarrow.dataset"]
    if not isinstance(dataset, datasets.FileSystemDataset):
        return dataset
    conditions = []
    try:
        for alternatives in (each for each in filters if 0 < len(each) <= _ALTERNATIVES_MAX):
            parts = [_to_expression(dataset.schema, *comparison) for comparison in alternatives]
            if all(part is not None for part in parts):
                conditions.append(functools.reduce(operator.or_, parts))
        if not conditions:
            return dataset
        files = list(dataset.get_fragments(functools.reduce(operator.and_, conditions)))
    except (pyarrow.ArrowException, ValueError):
        # Such as for a dataset that has a filter of its own.
        return dataset
    return datasets.FileSystemDataset(files, dataset.schema, dataset.format, dataset.filesystem)


def _to_expression(schema: Any, name: str, symbol: str, value: Table) -> Any:
    """None unless pyarrow compares as SQL does, which it does not for NaN."""
    types, column_type = sys.modules["pyarrow"].types, schema.field(name).type
    column_type = column_type.value_type if types.is_dictionary(column_type) else column_type
    tests = (types.is_integer, types.is_string, types.is_large_string, types.is_date32)
    if symbol not in _OPERATORS or not any(test(column_type) for test in tests):
        return None
    scalar = to_arrow(value).column(0).cast(column_type)[0]
    return _OPERATORS[symbol](sys.modules["pyarrow.dataset"].field(name), scalar)
