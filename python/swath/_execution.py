"""One run of one statement: its stream of batches, its notes and how it ended."""

from __future__ import annotations

import contextlib
import os
import sys
import threading
import weakref
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Any

from . import _params
from ._errors import Error, InterfaceError, Note, OperationalError, ProgrammingError, warn
from ._fatal_notes import FatalNotes
from ._loads import LoadedFile
from ._functions import explain_failure
from ._progress import Progress
from ._swath import Handle, Session, Statement, Stream, Table

if TYPE_CHECKING:
    from ._swath import _Report

_ROWS_CONVERTED_AT_ONCE = 65_536
# An async task runs each blocking call on any of the threads with these names.
_ASYNC_WORKERS = ("asyncio_", "AnyIO worker")


class Script:
    """The statements of one call, and their parameters."""

    def __init__(self, session: Session, sql: str, params: _params.Params | None) -> None:
        self.statements = session.parse(sql)
        self._params = params
        self._values: dict[str, Any] | None = None
        if not self.statements:
            raise ProgrammingError("no statement given")

    @property
    def values(self) -> dict[str, Any]:
        """Bound when the first statement starts, so that an invalid value counts as its failure."""
        if self._values is None:
            self._values = _params.bind(self._params, (name for each in self.statements for name in each.parameters()))
        return self._values


class Restarted(Exception):
    """The statement has started again, possibly with other types. All rows that were read from it are void."""


class Execution:
    """A statement whose result is read once, from start to end."""

    header: Table
    kind: str
    logical_types: list[str | None]

    def __init__(self, shows_progress: bool | None, sources: object, checks_thread: bool) -> None:
        self.handle = Handle()
        self.notes: list[Note] = []
        self.loaded_files: list[LoadedFile] = []
        self.has_ended = False
        self.is_write = False
        self._fatal_notes: FatalNotes | None = None
        # The ordered categories of the pandas frames that the statement names.
        self.frame_categories: list[list[str]] = []
        self._checks_thread = checks_thread and not threading.current_thread().name.startswith(_ASYNC_WORKERS)
        self._shows_progress = shows_progress
        # While pandas sees a reference to a frame's data, it copies the data before changing it.
        self._sources = sources
        self._stream: Stream | None = None
        self._failure: Error | None = None
        self._warned_count = 0
        self._lock = threading.RLock()

    @property
    def is_finished(self) -> bool:
        """Whether all rows were read."""
        return self._stream is None and self._failure is None

    def start(self, session: Session, statement: Statement, params: dict[str, Any], min_rows: int) -> Table:
        """Runs the statement until it has given at least `min_rows` rows, or has ended."""
        may_commit = self.is_write or statement.transaction_step() == "commit"
        if may_commit and (fatal_notes := FatalNotes.find()):
            self._fatal_notes, statement = fatal_notes, statement.with_note_check(fatal_notes.accepts)
        try:
            with _Waiting(self) as on_tick:
                beginning = session.start(statement, params, self.handle, on_tick, self._checks_thread, min_rows)
        except Error:
            if self._fatal_notes and self._fatal_notes.raised:
                raise self._fatal_notes.raised from None
            raise
        (self.header, self.kind, self.logical_types), table, rest = beginning
        if isinstance(rest, Stream):
            self._stream = rest
        else:
            self._take_report(rest)
            self._end(None)
        return table

    def describe(self, session: Session, statement: Statement, params: dict[str, Any]) -> Table:
        """Only plans the statement, and returns its columns."""
        with _Waiting(self) as on_tick:
            return session.describe(statement, params, self.handle, on_tick)

    def read(self, min_rows: int, may_restart: bool = False) -> Table:
        """Reads at least `min_rows` rows, or fewer at the end. After a failure, every call fails.

        With `may_restart`, which requires that the program has seen no row, it can raise `Restarted`.
        """
        with self._lock:
            if self._failure:
                raise self._failure
            if not self._stream:
                return self.header
            with _Waiting(self) as on_tick:
                table = self._read_stream(self._stream, min_rows, may_restart, on_tick)
            if len(table) < min_rows:
                self._end(None)
            return table

    def read_first(self, min_rows: int) -> Table:
        """The first call of `read` after a restart, for which another one voids nothing."""
        while True:
            with contextlib.suppress(Restarted):
                return self.read(min_rows, may_restart=True)

    def read_with_large_strings(self, first: Table, may_restart: bool) -> Table:
        """`first` and all other rows, with string views converted while the statement still runs."""
        with self._lock:
            stream = self._stream
            if not stream or not any(arrow_type == "Utf8View" for _, arrow_type in first.fields()):
                return first.concat([self.read(sys.maxsize, may_restart)]).convert(strings=True)
            with _Waiting(self) as on_tick, ThreadPoolExecutor(os.cpu_count()) as pool:
                parts, is_last = [_start_conversion(pool, first)], False
                while not is_last:
                    table = self._read_stream(stream, _ROWS_CONVERTED_AT_ONCE, may_restart, on_tick)
                    parts.append(_start_conversion(pool, table))
                    is_last = len(table) < _ROWS_CONVERTED_AT_ONCE
                    on_tick()
                head, *others = (wait() for wait in parts)
            self._end(None)
            return head.concat(others)

    def warn(self) -> None:
        """Issues the notes that were not issued before."""
        while self._warned_count < len(self.notes):
            note = self.notes[self._warned_count]
            self._warned_count += 1
            if not (self._fatal_notes and self._fatal_notes.show_if_late(note)):
                warn(note)

    def close(self) -> None:
        """Cancels the statement unless it has ended."""
        self.handle.cancel()
        with self._lock:
            if self._stream:
                self._end(InterfaceError("the result was closed before all of its rows were read"))

    def _take_report(self, report: _Report) -> None:
        notes, files = report
        self.notes = [Note(message, kind) for kind, message in notes]
        self.loaded_files = [LoadedFile(*fields) for fields in files]

    def _read_stream(self, stream: Stream, min_rows: int, may_restart: bool, on_tick: Callable[[], None]) -> Table:
        table = stream.read(min_rows, may_restart, on_tick)
        if table is None:
            self.header, self.kind, self.logical_types = stream.columns()
            raise Restarted
        return table

    def _end(self, failure: Error | None) -> None:
        self.has_ended = True
        stream, self._stream, self._failure = self._stream, None, failure
        if stream and not isinstance(failure, OperationalError):
            self._take_report(stream.report())
        self._sources = None


class _Waiting:
    """A wait for a statement: shows progress, and ends the statement on any exception."""

    def __init__(self, execution: Execution) -> None:
        self._execution = execution
        self._progress = Progress(execution.handle, execution._shows_progress)

    def __enter__(self) -> Callable[[], None]:
        return self._progress.tick

    def __exit__(self, _: object, error: BaseException | None, __: object) -> None:
        if error is None or isinstance(error, Restarted):
            return self._progress.erase()
        failure = error if isinstance(error, Error) else OperationalError("the statement was interrupted")
        failure = explain_failure(failure)
        self._execution.handle.cancel()
        self._execution._end(failure)
        self._progress.erase()
        if isinstance(error, Error) and failure is not error:
            raise failure from None


# A statement, its first rows, and the count of written rows or -1.
Outcome = tuple[Execution, Table, int]


def _start_conversion(pool: ThreadPoolExecutor, table: Table) -> Callable[[], Table]:
    """Returns a function that waits for the table with large strings."""
    try:
        return pool.submit(table.convert, strings=True).result
    except RuntimeError:
        # No thread can start, as in an exit handler.
        return lambda: table.convert(strings=True)


class Executions:
    """The statements of a connection that have not ended. It does not keep them alive."""

    def __init__(self) -> None:
        # The statements of all connections to the same database in memory, which share their functions.
        self.shared: Executions | None = None
        self._references: list[weakref.ref[Execution]] = []
        self._lock = threading.RLock()

    def add(self, execution: Execution) -> None:
        with self._lock:
            self._references = [weakref.ref(each) for each in (*self.live(), execution)]
        if self.shared:
            self.shared.add(execution)

    def live(self) -> list[Execution]:
        return [each for reference in self._references if (each := reference()) and not each.has_ended]

    def handles(self) -> list[Handle]:
        """The handles of the statements that may be calling a function of the connection."""
        return [execution.handle for execution in (self.shared or self).live()]


class with_sql:
    """Gives errors the text that their position refers to."""

    def __init__(self, sql: str) -> None:
        self._sql = sql

    def __enter__(self) -> None:
        pass

    def __exit__(self, _: object, error: BaseException | None, __: object) -> None:
        if isinstance(error, Error):
            error.sql = error.sql or self._sql
