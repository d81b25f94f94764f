"""The progress line of a long statement, on stderr."""

from __future__ import annotations

import sys
import time

from ._swath import Handle

DELAY_SECONDS = 2.0
_REFRESH_SECONDS = 0.2


class Progress:
    """The line of one wait."""

    def __init__(self, handle: Handle, is_enabled: bool | None) -> None:
        self._handle = handle
        self._is_enabled = is_enabled
        self._due = time.monotonic() + DELAY_SECONDS
        self._shown_len = 0

    def erase(self) -> None:
        if self._shown_len:
            self._write(" " * self._shown_len + "\r")

    def tick(self) -> None:
        """Updates the line if that is due."""
        if time.monotonic() < self._due or not self._is_wanted():
            return
        import shutil

        self._due = time.monotonic() + _REFRESH_SECONDS
        line = (self._handle.progress() or "planning")[: shutil.get_terminal_size((120, 24)).columns - 1]
        self._shown_len = max(self._shown_len, len(line))
        self._write(line.ljust(self._shown_len))

    def _is_wanted(self) -> bool:
        if sys.stderr is None or self._is_enabled is False:
            return False
        return self._is_enabled or "ipykernel" in sys.modules or sys.stderr.isatty()

    def _write(self, text: str) -> None:
        sys.stderr.write("\r" + text)
        sys.stderr.flush()
