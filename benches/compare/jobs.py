"""Builds the jobs of the telemetry, bi and writing suites, which name the peers that run them."""

from everyday import Frames
from question import Question

# In place of chDB's SQL: it runs the same statement as swath and DuckDB.
SAME = "same"


def query(name: str, sql: str, polars: Frames | None = None, chdb: str | None = None) -> Question:
    """A job whose whole result is compared. Polars and chDB run it only if it is written for them."""
    return Question(name, sql, {"chdb": sql if chdb == SAME else chdb, "datafusion": None}, polars)
