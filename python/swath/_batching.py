"""Batching of `executemany`: each INSERT is a commit and a scan of the keys, so it should have many rows."""

from __future__ import annotations

import itertools
import re
from collections.abc import Iterable, Iterator, Sequence
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from typing import Any

from ._params import Params

_PLAIN_INSERT = re.compile(
    r'(\s*INSERT\s+INTO\s+(?:"[^"]*"|[\w.])+\s*(?:\((?:"[^"]*"|[\w\s,])+\)\s*)?)\bVALUES\s*(\(\s*\?(?:\s*,\s*\?)*\s*\))[\s;]*',
    re.IGNORECASE,
)
_VALUES_PER_BATCH = 1_000_000
_PLACEHOLDERS_PER_STATEMENT = 5_000


def batch_statements(operation: str, rows: Iterable[Params]) -> Iterator[tuple[str, Params]]:
    """Statements with their parameters, which have the effect of running `operation` for each row."""
    insert = _PLAIN_INSERT.fullmatch(operation)
    if not insert:
        yield from ((operation, row) for row in rows)
        return
    head, placeholders = insert.groups()
    width, rows = placeholders.count("?"), iter(rows)
    while batch := list(itertools.islice(rows, _VALUES_PER_BATCH // width + 1)):
        if not all(isinstance(row, (tuple, list)) and len(row) == width for row in batch):
            yield from ((operation, row) for row in batch)
        elif all(map(_has_one_type, columns := list(zip(*batch)))):
            yield f"{head} SELECT {', '.join(['unnest(?)'] * width)}", columns
        else:
            step = _PLACEHOLDERS_PER_STATEMENT // width + 1
            for part in (batch[start : start + step] for start in range(0, len(batch), step)):
                yield f"{head} VALUES {', '.join([placeholders] * len(part))}", [value for row in part for value in row]


def _has_one_type(column: Sequence[Any]) -> bool:
    """Whether a list holds these values unchanged, without a cast to a common type."""
    values = [value for value in column if value is not None]
    kinds = set(map(type, values))
    if kinds == {datetime}:
        return len({value.utcoffset() is None for value in values}) == 1
    if kinds == {Decimal}:
        return len({value.as_tuple().exponent for value in values}) == 1
    return len(kinds) <= 1 and kinds <= {bool, int, float, str, bytes, date, time, timedelta}
