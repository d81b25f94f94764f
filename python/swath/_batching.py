"""Batching of `executemany`: each INSERT is a commit and a scan of the keys, so it should have many rows."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from functools import partial
from typing import TYPE_CHECKING, Any

from ._errors import DataError, IntegrityError, ProgrammingError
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
# Registering a table takes longer than binding fewer rows does.
_TABLE_ROWS_MIN = 50


def run_many(
    connection: Connection, operation: str, rows: Iterable[Params], run: Callable[[str, Params], int]
) -> Iterator[int]:
    """Has the effect of `run` for each row, with fewer statements. Yields the counts that these return."""
    insert = _PLAIN_INSERT.fullmatch(operation)
    if not insert:
        yield from (run(operation, row) for row in rows)
        return
    head, placeholders = insert.groups()
    width = placeholders.count("?")
    for batch in _split(rows, _VALUES_PER_BATCH // width + 1):
        is_regular = all(isinstance(row, tuple) and len(row) == width for row in batch)
        if not is_regular or len(batch) == 1:
            yield from (run(operation, row) for row in batch)
            continue
        for part, insert_part in _plan_inserts(connection, head, placeholders, batch, run):
            count = _try_insert(connection, insert_part)
            # After a failure, the rows before the bad one must stay, and the error must be its own.
            yield from (run(operation, row) for row in part) if count is None else [count]


def _plan_inserts(
    connection: Connection, head: str, placeholders: str, batch: list[Any], run: Callable[[str, Params], int]
) -> Iterator[tuple[list[Any], Callable[[], int]]]:
    """Parts of a batch, each with a function that inserts it in one statement."""
    if len(batch) >= _TABLE_ROWS_MIN and (table := _to_table(batch)):
        yield batch, partial(_insert_table, connection, head, table, run)
        return
    step = _PLACEHOLDERS_PER_STATEMENT // len(batch[0]) + 1
    for start in range(0, len(batch), step):
        part = batch[start : start + step]
        sql = f"{head} VALUES {', '.join([placeholders] * len(part))}"
        yield part, partial(run, sql, [value for row in part for value in row])


def _try_insert(connection: Connection, insert: Callable[[], int]) -> int | None:
    try:
        return insert()
    except (DataError, IntegrityError, ProgrammingError):
        # A failed write has also failed its transaction.
        if connection._is_in_transaction():
            raise
        return None


def _split(rows: Iterable[Params], count: int) -> Iterator[list[Any]]:
    """Lists of up to `count` rows. If `rows` fails, those before the failure still come first."""
    batch: list[Any] = []
    try:
        for row in rows:
            # A generator may change a row once it has yielded it.
            batch.append(tuple(row) if isinstance(row, list) else row)
            if len(batch) == count or not isinstance(batch[-1], tuple):
                yield batch
                batch = []
    except Exception:
        if batch:
            yield batch
        raise
    if batch:
        yield batch


def _insert_table(connection: Connection, head: str, table: Table, run: Callable[[str, Params], int]) -> int:
    # The engine does not list tables with this prefix.
    name = f"__swath_batch_{id(table)}"
    connection.register(name, table)
    try:
        return run(f"{head} SELECT * FROM {name}", ())
    finally:
        connection.unregister(name)


def _to_table(rows: list[Any]) -> Table | None:
    """None if the values must be bound one by one, which also reports those that are invalid."""
    columns = {f"c{index}": list(column) for index, column in enumerate(zip(*rows))}
    if table := Table.from_plain_lists(columns):
        return table
    if not all(map(_has_one_type, columns.values())):
        return None
    try:
        return Table.from_lists({name: list(map(encode, column)) for name, column in columns.items()})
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
