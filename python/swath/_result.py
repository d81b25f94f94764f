"""The result of a statement, in the form that the user asks for."""

from __future__ import annotations

import sys
import threading
from collections.abc import Iterator
from typing import TYPE_CHECKING

from . import _display, _values
from ._errors import InterfaceError, Note, ProgrammingError
from ._execution import Execution, Restarted
from ._loads import LoadedFile
from ._logical import LogicalTypes
from ._rows import Rows
from ._spool import Spool
from ._swath import Table
from ._values import Row

if TYPE_CHECKING:
    from ._connection import Connection

# A result with fewer rows is complete, with its notes and errors, when the statement returns.
ROWS_READ_AT_ONCE = 2048
BATCH_ROWS = 65_536
# Streaming keeps this many rows, so that a small result can be read again.
KEPT_ROWS_MAX = 100_000


class Result(Rows):
    """The result of a statement. Reading it again does not run the statement again.

    `df`, `pl`, `arrow` and `fetchall` keep all rows in memory and can be called repeatedly.
    Iteration, `batches` and `__arrow_c_stream__` run in bounded memory, so they use up a result of
    more than 100,000 rows. `len` and SQL that names the result keep all rows, in a temporary file
    if there are many; nothing uses the result up after that.

    `list` and writing a file also keep the rows. Beyond 16 MiB, the file is in `spill_dir`. An empty result is true.
    """

    __module__ = "swath"

    def __init__(self, connection: Connection, execution: Execution | None, table: Table) -> None:
        self._connection = connection
        self._execution = execution
        self._kind = execution.kind if execution else "rows"
        self._types: LogicalTypes = execution.logical_types if execution else ()
        # The first rows. The others come from the spool if there is one, or else from the statement.
        self._table = table
        self._spool: Spool | None = None
        self._is_streamed = False
        # A stream was promised the types of `_table`, so they cannot change.
        self._has_fixed_types = False
        # Until the program has been given rows, a late value of another type restarts the statement.
        self._may_restart = True
        self._position = 0
        self._lock = threading.RLock()

    @property
    def notes(self) -> list[Note]:
        """What was inferred, skipped or converted. Notes are known once all rows were read."""
        return list(self._execution.notes) if self._execution else []

    @property
    def loaded_files(self) -> list[LoadedFile]:
        """What a `COPY INTO` has done with each file of its source. Empty for other statements."""
        return list(self._execution.loaded_files) if self._execution else []

    def fetchone(self) -> Row | None:
        """The next row, or None after the last. Use iteration or a cursor for many rows."""
        with self._lock:
            self._may_restart = False
            rows = _values.rows(self._read_first(self._position + 1).slice(self._position, 1))
            self._position += len(rows)
        return rows[0] if rows else None

    def batches(self, rows: int = BATCH_ROWS) -> Iterator[Result]:
        """Yields results of `rows` rows each, except for the last, in bounded memory."""
        if rows < 1:
            raise ProgrammingError(f"a batch must have at least one row, not {rows}")
        return map(self._to_batch, self._stream(rows))

    def close(self) -> None:
        """Cancels the statement if it is still running."""
        if self._execution:
            self._execution.close()

    def __len__(self) -> int:
        return self._spool_all().row_count

    def __iter__(self) -> Iterator[Row]:
        return (row for table in self._stream(8192) for row in _values.rows(table))

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        """Exports the rows through the Arrow PyCapsule interface."""
        header, tables = self._read_in_batches(BATCH_ROWS)
        return header.export_lazily(tables)

    def __enter__(self) -> Result:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __repr__(self) -> str:
        if self._is_streamed or self._kind == "done":
            return f"<swath.Result: {'streamed' if self._is_streamed else 'no rows'}>"
        if self._kind == "text":
            return "\n".join(self._read_all().strings(0))
        return _display.as_text(*self._preview())

    def _repr_html_(self) -> str | None:
        return _display.as_html(*self._preview()) if self._kind == "rows" and not self._is_streamed else None

    def _preview(self) -> tuple[Table, str]:
        table = self._read_first(10_001)
        self._may_restart = False
        count = self._spool.row_count if self._spool else len(table)
        footer = "1 row" if count == 1 else f"{count:,} rows"
        if self._execution and not self._execution.is_finished:
            footer = "more than 10,000 rows"
        if count > _display.ROWS_SHOWN:
            footer += f" ({_display.ROWS_SHOWN} shown)"
        return table.slice(0, _display.ROWS_SHOWN), footer

    def _check_readable(self) -> None:
        if self._is_streamed:
            raise InterfaceError(
                "the result was streamed and cannot be read again",
                ["run the statement again, or call .arrow() first to keep the rows in memory"],
            )

    def _to_batch(self, table: Table) -> Result:
        batch = Result(self._connection, None, table)
        batch._types = self._types
        return batch

    def _frame_categories(self) -> list[list[str]]:
        return self._execution.frame_categories if self._execution else []

    def _logical_types(self) -> LogicalTypes:
        return self._types

    def _header(self) -> Table:
        return self._table

    def _spool_all(self) -> Spool:
        """Runs the statement to its end, in bounded memory, and returns all of its rows."""
        with self._lock:
            self._check_readable()
            while True:
                if not self._spool:
                    self._spool = Spool(self._connection._spill_dir)
                    self._spool.append(self._table)
                if not self._execution or self._execution.is_finished:
                    return self._spool
                try:
                    self._spool.append(self._execution.read(8192, self._may_restart))
                except Restarted:
                    self._discard_rows(self._execution)
                self._execution.warn()

    def _read_all(self, large_strings: bool = False) -> Table:
        with self._lock:
            self._check_readable()
            execution, can_convert = self._execution, not self._spool and not self._has_fixed_types
            while large_strings and can_convert and execution and not execution.is_finished:
                try:
                    self._table = execution.read_with_large_strings(self._table, self._may_restart)
                except Restarted:
                    self._discard_rows(execution)
            return self._read_first(sys.maxsize)

    def _discard_rows(self, execution: Execution) -> None:
        self._table, self._types, self._spool = execution.header, execution.logical_types, None

    def _read_in_batches(self, rows: int) -> tuple[Table, Iterator[Table]]:
        with self._lock:
            self._check_readable()
            self._has_fixed_types = True
            self._may_restart = False
            return self._table, self._stream(rows)

    def _read_first(self, count: int) -> Table:
        """The rows that are kept, which are at least `count` unless the result has fewer."""
        with self._lock:
            self._check_readable()
            if self._spool and len(self._table) < count:
                rest = self._spool_all().slice(len(self._table), max(count - len(self._table), BATCH_ROWS))
                self._table = self._table.concat([rest])
            elif self._execution and len(self._table) < count:
                try:
                    rest = self._execution.read(count - len(self._table), self._may_restart)
                    self._table = self._table.concat([rest])
                except Restarted:
                    self._discard_rows(self._execution)
                    self._table = self._execution.read_first(count)
                    self._types = self._execution.logical_types
                self._execution.warn()
            return self._table

    def _stream(self, rows: int) -> Iterator[Table]:
        """Yields all rows, in tables of `rows` rows."""
        execution, offset = self._execution, 0
        # Rows are kept until there are too many; only then does this reader take over the stream.
        while True:
            with self._lock:
                self._may_restart = False
                if self._spool:
                    table = self._spool_all().slice(offset, rows)
                else:
                    pending = self._read_first(offset + rows)
                    if execution and not execution.is_finished and len(pending) > KEPT_ROWS_MAX:
                        self._is_streamed, self._table = True, execution.header
                        break
                    table = pending.slice(offset, rows)
            if not len(table):
                return
            yield table
            offset += rows
        pending = pending.slice(offset, sys.maxsize)
        while len(pending):
            yield pending.slice(0, rows)
            pending = pending.slice(rows, sys.maxsize)
            if len(pending) < rows:
                pending = pending.concat([execution.read(rows - len(pending))])
                execution.warn()
