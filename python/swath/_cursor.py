"""The cursor of DB-API 2.0."""

from __future__ import annotations

import itertools
import sys
from collections import deque
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from . import _export, _values
from ._errors import InterfaceError, ProgrammingError
from ._execution import Execution
from ._params import Params
from ._rows import Exports
from ._swath import Table
from ._types import sql_type
from ._values import Row

if TYPE_CHECKING:
    import pandas
    import polars
    import pyarrow

    from ._connection import Connection

_ROWS_CONVERTED_AT_ONCE = 2048


class Cursor(Exports):
    """Runs statements and fetches their rows in bounded memory. Each row is fetched once."""

    __module__ = "swath"

    def __init__(self, connection: Connection) -> None:
        self.connection = self._native = connection
        self.arraysize = 1
        #: The name and SQL type of each column, or None if the statement has no rows.
        self.description: list[tuple[str, str, None, None, None, None, None]] | None = None
        #: The number of rows that were written or changed, or -1.
        self.rowcount = -1
        self.lastrowid = None
        self._is_closed = False
        self._execution: Execution | None = None
        # The rows that were read but not fetched; `_rows` holds the first of them as tuples.
        self._pending: Table | None = None
        self._rows: deque[Row] = deque()
        self._converted_count = 0

    def execute(self, operation: str, parameters: Params | None = None) -> Cursor:
        """Runs statements, with a sequence of parameters for `?` or a mapping for `$name`."""
        self._reset()
        execution, table, self.rowcount = self._native._run(operation, parameters)
        if execution.kind != "done":
            self._execution, self._pending = execution, table
            self.description = [(name, sql_type(kind), None, None, None, None, None) for name, kind in table.fields()]
        return self

    def executemany(self, operation: str, seq_of_parameters: Iterable[Params]) -> Cursor:
        """Runs a statement once for each set of parameters. Each run takes effect on its own."""
        self._execute_all((operation, parameters) for parameters in seq_of_parameters)
        return self

    def fetchone(self) -> Row | None:
        """The next row, or None after the last."""
        if not self._rows:
            table = self._peek(1).slice(0, _ROWS_CONVERTED_AT_ONCE)
            self._rows.extend(_values.rows(table))
            self._converted_count = len(table)
        return self._rows.popleft() if self._rows else None

    def fetchmany(self, size: int | None = None) -> list[Row]:
        """The next `size` rows, by default `arraysize`."""
        return list(itertools.islice(self, self.arraysize if size is None else size))

    def fetchall(self) -> list[Row]:
        """The remaining rows."""
        return _values.rows(self._take_rest())

    def df(self) -> pandas.DataFrame:
        """The remaining rows as a pandas DataFrame."""
        return _export.to_pandas(self._take_rest())

    def pl(self) -> polars.DataFrame:
        """The remaining rows as a Polars DataFrame."""
        return _export.to_polars(self._take_rest())

    def arrow(self) -> pyarrow.Table:
        """The remaining rows as a pyarrow Table."""
        return _export.to_arrow(self._take_rest())

    def close(self) -> None:
        """Closes the cursor and cancels its statement if that is still running."""
        self._is_closed = True
        self._discard_result()

    def setinputsizes(self, sizes: object) -> None:
        """Does nothing, as DB-API allows."""

    def setoutputsize(self, size: int, column: int | None = None) -> None:
        """Does nothing, as DB-API allows."""

    def __iter__(self) -> Iterator[Row]:
        return self

    def __next__(self) -> Row:
        row = self.fetchone()
        if row is None:
            raise StopIteration
        return row

    def __enter__(self) -> Cursor:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _execute_all(self, statements: Iterable[tuple[str, Params]]) -> None:
        self._reset()
        counts = [self.execute(*statement).rowcount for statement in statements]
        self.rowcount = -1 if -1 in counts else sum(counts)

    def _check_open(self) -> None:
        if self._is_closed:
            raise InterfaceError("the cursor is closed")
        self._native._open_session()

    def _reset(self) -> None:
        self._check_open()
        self._discard_result()
        self.description, self.rowcount = None, -1

    def _discard_result(self) -> None:
        self._execution, self._pending, self._converted_count = None, None, 0
        self._rows.clear()

    def _peek(self, count: int) -> Table:
        """The rows that were not fetched yet, which are at least `count` unless fewer are left."""
        self._check_open()
        if self._execution is None or self._pending is None:
            raise ProgrammingError("there are no rows to fetch", ["execute a query first"])
        self._pending = self._pending.slice(self._converted_count - len(self._rows), sys.maxsize)
        self._converted_count = 0
        self._rows.clear()
        if len(self._pending) < count:
            self._pending = self._pending.concat([self._execution.read(count - len(self._pending))])
            self._execution.warn()
        return self._pending

    def _take_rest(self) -> Table:
        table = self._peek(sys.maxsize)
        self._pending = table.slice(0, 0)
        return table
