"""Notes that the warning filters make errors. They stop a write before it takes effect."""

from __future__ import annotations

import re
import warnings
from typing import Any

from ._errors import DIFFERENCE, Note, caller


class FatalNotes:
    """The warning filters that apply to a note at the calling line. The engine asks them on its own thread."""

    @classmethod
    def find(cls) -> FatalNotes | None:
        """None unless a filter makes some note an error."""
        # From Python 3.14 on, the filters can belong to a context.
        filters: Any = getattr(warnings, "_get_filters", lambda: warnings.filters)()
        if not any(action == "error" for action, *_ in filters):
            return None
        found = cls(filters)
        return found if any(action == "error" for action, _ in found._filters) else None

    def __init__(self, filters: Any) -> None:
        frame = caller()[0]
        self._position = frame.f_code.co_filename, frame.f_lineno
        module = str(frame.f_globals.get("__name__", "<string>"))
        self._filters = [
            (action, message)
            for action, message, category, modules, line in filters
            if issubclass(Note, category) and _matches(modules, module) and line in (0, frame.f_lineno)
        ]
        #: The note that has stopped the write.
        self.raised: Note | None = None
        self._has_accepted = False

    def accepts(self, notes: list[tuple[str, str]]) -> bool:
        candidates = (Note(message, kind) for kind, message in notes if kind != DIFFERENCE)
        self.raised = next(filter(self._is_error, candidates), None)
        self._has_accepted = self.raised is None
        return self._has_accepted

    def show_if_late(self, note: Note) -> bool:
        """Shows a note that arose after the commit, where an exception would suggest that nothing was written."""
        is_late = self._has_accepted and self._is_error(note)
        if is_late:
            warnings.showwarning(note, Note, *self._position)
        return is_late

    def _is_error(self, note: Note) -> bool:
        return next((action for action, message in self._filters if _matches(message, str(note))), None) == "error"


def _matches(pattern: re.Pattern[str] | str | None, text: str) -> bool:
    return pattern is None or (pattern == text if isinstance(pattern, str) else bool(pattern.match(text)))
