"""Rows that arrive once and are read many times: the first in memory, the others in a file."""

from __future__ import annotations

import bisect
import os
import sys
import tempfile
import threading
import weakref
from collections.abc import Iterator
from typing import IO

from ._errors import OperationalError
from ._swath import Table

Path = str | os.PathLike[str]

MEMORY_BYTES_MAX = 16 << 20


class Spool:
    """Tables of one schema. Once the last is appended, any number of threads can read them."""

    header: Table

    def __init__(self, directory: Path | None) -> None:
        self._directory = directory
        self._file: IO[bytes] | None = None
        self._position_lock = threading.Lock()
        # Each part is a table, or the length and the offset of one in the file.
        self._parts: list[Table | tuple[int, int]] = []
        # The position of the first row of each part, and then the number of rows.
        self._starts = [0]
        self._byte_count = 0
        self._last_read: dict[int, Table] = {}

    @property
    def row_count(self) -> int:
        return self._starts[-1]

    def append(self, table: Table) -> None:
        """Adds rows. If the file cannot be written, they stay in memory and an error is raised."""
        if not self._parts:
            self.header = table.slice(0, 0)
        self._parts.append(table)
        self._starts.append(self.row_count + len(table))
        self._byte_count += table.nbytes()
        # The first part may hold any number of rows that its owner keeps in memory anyway.
        if self._byte_count > MEMORY_BYTES_MAX and len(self._parts) > 1 and len(table):
            try:
                self._parts[-1] = self._write(table.to_ipc())
            except OSError as error:
                hint = "free some disk space, or pass another spill_dir to connect()"
                raise OperationalError(f"cannot write rows to a temporary file: {error}", [hint]) from error

    def scan(self, indexes: list[int]) -> Iterator[Table]:
        """Yields the columns at these indexes."""
        return (self._read(index).select(indexes) for index in range(len(self._parts)))

    def slice(self, offset: int, length: int) -> Table:
        """Up to `length` rows, starting at `offset`."""
        first = bisect.bisect_right(self._starts, offset) - 1
        end = min(bisect.bisect_left(self._starts, offset + length), len(self._parts))
        parts = self.header.concat([self._read(index) for index in range(first, end)])
        return parts.slice(offset - self._starts[first], length)

    def _write(self, data: bytes) -> tuple[int, int]:
        if self._file is None:
            self._file = tempfile.TemporaryFile(dir=self._directory)
            weakref.finalize(self, self._file.close)
        offset = self._file.seek(0, os.SEEK_END)
        self._file.write(data)
        self._file.flush()
        return len(data), offset

    def _read(self, index: int) -> Table:
        part = self._last_read.get(index, self._parts[index])
        if isinstance(part, tuple):
            part = Table.from_ipc(self._read_bytes(*part))
            self._last_read = {index: part}
        return part

    def _read_bytes(self, length: int, offset: int) -> bytes:
        assert self._file
        if sys.platform != "win32":
            # A forked child shares the position of the file, but not the lock.
            return os.pread(self._file.fileno(), length, offset)
        with self._position_lock:
            self._file.seek(offset)
            return self._file.read(length)
