"""Batching of `executemany`: each INSERT is a commit and a scan of the keys, so it should have many rows."""

from __future__ import annotations

import itertools
import re
from collections.abc import Generator, Iterable, Sequence
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from typing import TYPE_CHECKING, Any

from ._params import Params, encode
from ._swath import Table

if TYPE_CHECKING:
    from ._connection import Connection

_PLAIN_INSERT = re.compile(
    r'(\s*INSERT\s+INTO\s+(?:"[^"]*"|[\w.])+\s*(?:\((?:"[^"]*"|[\w\s,])+\)\s*)?)\bVALUES\s*(\(\s*\?(?:\s*,\s*\?)*\s*\))[\s;]*',
    re.IGNORECASE,
)
_VALUES_PER_BATCH = 1_000_000
_PLACEHOLDERS_PER_STATEMENT = 5_000


def batch_statements(
    connection: Connection, operation: str, rows: Iterable[Params]
) -> Generator[tuple[str, Params]]:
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
        elif (table := _to_table(batch)) is not None:
            # The engine does not list tables with this prefix.
            name = f"__swath_batch_{id(table)}"
            connection.register(name, table)
            try:
                yield f"{head} SELECT * FROM {name}", ()
            finally:
                connection.unregister(name)
        else:
            step = _PLACEHOLDERS_PER_STATEMENT // width + 1
            for part in (batch[start : start + step] for start in range(0, len(batch), step)):
                yield f"{head} VALUES {', '.join([placeholders] * len(part))}", [value for row in part for value in row]


def _to_table(rows: list[Any]) -> Table | None:
    """None if the values must be bound one by one, which also reports those that are invalid."""
    columns = list(zip(*rows))
    if not all(map(_has_one_type, columns)):
        return None
    try:
        return Table.from_lists({f"c{index}": list(map(encode, column)) for index, column in enumerate(columns)})
    except ValueError:
        return None


def _has_one_type(column: Sequence[Any]) -> bool:
    """Whether an array holds these values unchanged, without a cast to a common type."""
    values = [value for value in column if value is not None]
    kinds = set(map(type, values))
    if kinds == {datetime}:
        return len({value.utcoffset() is None for value in values}) == 1
    if kinds == {Decimal}:
        return len({value.as_tuple().exponent for value in values}) == 1
    return len(kinds) <= 1 and kinds <= {bool, int, float, str, bytes, date, time, timedelta}
