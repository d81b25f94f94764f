"""The cursor of DB-API 2.0."""

from __future__ import annotations

import itertools
import sys
from collections import deque
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from . import _batching, _to_sql, _values
from ._errors import InterfaceError, ProgrammingError
from ._execution import Execution, Outcome, Restarted
from ._logical import LogicalTypes
from ._params import Params
from ._result import Result
from ._rows import Exports
from ._swath import Table
from ._values import Row

if TYPE_CHECKING:
    from ._connection import Connection

_ROWS_CONVERTED_AT_ONCE = 2048

Description = list[tuple[str, str, None, None, None, None, None]]


class CursorState:
    """The result of a cursor. A connection can keep it without a reference cycle."""

    def __init__(self) -> None:
        # Made from `header` when it is first asked for.
        self.description: Description | None = None
        self.header: Table | None = None
        self.execution: Execution | None = None
        # The rows that were read but not fetched; `rows` holds the first of them as tuples.
        self.pending: Table | None = None
        self.rows: deque[Row] = deque()
        self.converted_count = 0
        # Until a row is fetched, a late value of another type restarts the statement.
        self.may_restart = True


class Cursor(Exports):
    """Runs statements and fetches their rows in bounded memory. Each row is fetched once."""

    __module__ = "swath"

    def __init__(self, connection: Connection) -> None:
        self.connection = self._native = connection
        self.arraysize = 1
        #: The number of rows that were written or changed, or -1.
        self.rowcount = -1
        self.lastrowid = None
        self._is_closed = False
        self._state = CursorState()

    @property
    def description(self) -> Description | None:
        """The name and SQL type of each column, or None if the statement has no rows."""
        state = self._state
        if state.header is not None:
            self.description = self._native._describe_columns(state.header)
        return state.description

    @description.setter
    def description(self, description: Description | None) -> None:
        self._state.description = description
        self._state.header = None

    def execute(self, operation: str, parameters: Params | None = None) -> Cursor:
        """Runs statements, with a sequence of parameters for `?` or a mapping for `$name`."""
        self._reset()
        operation = _to_sql.translate(operation) if _to_sql.is_caller() else operation
        self._set_result(self._native._run(operation, parameters))
        return self

    def executemany(self, operation: str, seq_of_parameters: Iterable[Params]) -> Cursor:
        """Runs a statement once for each set of parameters. If one run fails, the earlier ones have taken effect.

        A plain `INSERT ... VALUES (?, ...)` adds up to about a million values in each commit.
        """
        self._reset()
        counts = list(_batching.run_many(self._native, operation, seq_of_parameters, self._count_rows))
        self.rowcount = -1 if -1 in counts else sum(counts)
        return self

    def fetchone(self) -> Row | None:
        """The next row, or None after the last."""
        state = self._state
        if not state.rows:
            table = self._peek(1).slice(0, _ROWS_CONVERTED_AT_ONCE)
            state.may_restart = False
            state.rows.extend(_values.rows(table))
            state.converted_count = len(table)
        return state.rows.popleft() if state.rows else None

    def fetchmany(self, size: int | None = None) -> list[Row]:
        """The next `size` rows, by default `arraysize`."""
        return list(itertools.islice(self, self.arraysize if size is None else size))

    def sql(self, query: str, params: Params | None = None) -> Result:
        """`Connection.sql`. It does not affect the rows of this cursor."""
        self._check_open()
        return self._native.sql(query, params)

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

    def _set_result(self, outcome: Outcome) -> None:
        execution, table, self.rowcount = outcome
        self._set_first_rows(execution, table)

    def _set_first_rows(self, execution: Execution, table: Table) -> None:
        self._state.execution, self._state.pending = execution, table
        if execution.kind != "done":
            self._state.header = execution.header

    def _count_rows(self, operation: str, parameters: Params) -> int:
        return self.execute(operation, parameters).rowcount

    def _check_open(self) -> None:
        if self._is_closed:
            raise InterfaceError("the cursor is closed")
        self._native._open_session()

    def _reset(self) -> None:
        self._check_open()
        self._discard_result()
        self.description, self.rowcount = None, -1

    def _discard_result(self) -> None:
        state = self._state
        state.execution, state.pending, state.converted_count = None, None, 0
        state.rows.clear()
        state.may_restart = True

    def _peek(self, count: int) -> Table:
        """The rows that were not fetched yet, which are at least `count` unless fewer are left."""
        self._check_open()
        state = self._state
        # In DuckDB, fetching after a statement without a result gives no rows instead of an error.
        has_rows = state.execution and (state.execution.kind != "done" or self._native._follows_duckdb)
        if not has_rows or state.execution is None or state.pending is None:
            raise ProgrammingError("there are no rows to fetch", ["execute a query first"])
        state.pending = state.pending.slice(state.converted_count - len(state.rows), sys.maxsize)
        state.converted_count = 0
        state.rows.clear()
        if len(state.pending) < count:
            state.pending = state.pending.concat([state.execution.read(count - len(state.pending))])
            state.execution.warn()
        return state.pending

    def _take(self, count: int) -> Table:
        table = self._peek(count)
        self._state.pending = table.slice(count, sys.maxsize)
        return table.slice(0, count)

    def _logical_types(self) -> LogicalTypes:
        return self._state.execution.logical_types if self._state.execution else ()

    def _frame_categories(self) -> list[list[str]]:
        return self._state.execution.frame_categories if self._state.execution else []

    def _read_all(self, large_strings: bool = False) -> Table:
        first, state = self._peek(0), self._state
        while (execution := state.execution) and not execution.is_finished:
            try:
                if large_strings:
                    first = execution.read_with_large_strings(first, state.may_restart)
                else:
                    first = first.concat([execution.read(sys.maxsize, state.may_restart)])
            except Restarted:
                first = execution.header
                self._set_first_rows(execution, first)
                continue
            state.pending = first
            # If a note is raised as an error, the rows can still be fetched.
            execution.warn()
        return self._take(sys.maxsize)

    def _read_in_batches(self, rows: int) -> tuple[Table, Iterator[Table]]:
        header, execution = self._peek(0), self._state.execution
        # The reader takes over the statement, so that the next one of this cursor does not end it.
        reader = Cursor(self._native)
        reader._state.execution, reader._state.pending = execution, header
        self._discard_result()
        return header, itertools.takewhile(len, map(reader._take, itertools.repeat(rows)))
