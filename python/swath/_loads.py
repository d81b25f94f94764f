"""What a load has done with each file."""

from __future__ import annotations

from datetime import datetime
from typing import NamedTuple


class LoadedFile(NamedTuple):
    """A file of the source of a `COPY INTO`, with the columns of `loads()`.

    `state` is "loaded", "skipped" or "set_aside", or "error" if the file would stop the load of a dry run.
    """

    file: str
    state: str
    time: datetime | None
    rows: int | None
    rejected_rows: int | None
    reason: str | None


LoadedFile.__module__ = "swath"
