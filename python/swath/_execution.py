"""One run of one statement: its stream of batches, its notes and how it ended."""

from __future__ import annotations

import threading
from typing import Any

from ._errors import Error, InterfaceError, Note, OperationalError, warn
from ._progress import Progress
from ._swath import Handle, Session, Statement, Stream, Table


class Execution:
    """A statement whose result is read once, from start to end."""

    header: Table
    kind: str

    def __init__(self, shows_progress: bool | None, sources: object) -> None:
        self.handle = Handle()
        self.notes: list[Note] = []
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

    def start(self, session: Session, statement: Statement, params: dict[str, Any]) -> None:
        """Runs the statement until its first batch is ready."""
        with Progress(self.handle, self._shows_progress) as progress:
            self._stream = session.start(statement, params, self.handle, progress.tick)
        self.header, self.kind = self._stream.header(), self._stream.kind()

    def read(self, min_rows: int) -> Table:
        """Reads at least `min_rows` rows, or fewer at the end. After a failure, every call fails."""
        with self._lock:
            if self._failure:
                raise self._failure
            if not self._stream:
                return self.header
            try:
                with Progress(self.handle, self._shows_progress) as progress:
                    table = self._stream.read(min_rows, progress.tick)
            except BaseException as error:
                self._end(error if isinstance(error, Error) else OperationalError("the statement was interrupted"))
                raise
            if len(table) < min_rows:
                self._end(None)
            return table

    def warn(self) -> None:
        """Issues the notes that were not issued before."""
        while self._warned_count < len(self.notes):
            self._warned_count += 1
            warn(self.notes[self._warned_count - 1])

    def close(self) -> None:
        """Cancels the statement unless it has ended."""
        self.handle.cancel()
        with self._lock:
            if self._stream:
                self._end(InterfaceError("the result was closed before all of its rows were read"))

    def _end(self, failure: Error | None) -> None:
        stream, self._stream, self._failure = self._stream, None, failure
        if stream and not isinstance(failure, OperationalError):
            self.notes = [Note(message, kind) for kind, message in stream.notes()]
        self._sources = None
