"""What engines are asked."""

from dataclasses import dataclass, field
from typing import Callable


@dataclass
class Question:
    """A statement over tables in braces; other dialects only where they differ, or None to skip a peer."""

    name: str
    sql: str
    dialects: dict = field(default_factory=dict)
    polars: Callable | None = None
    delimiter: str = ","
    # For a statement that writes files: their directory, and DuckDB's query that checks them.
    output: str | None = None
    check: str | None = None
    # Whether `polars` scans the files itself, instead of being given frames.
    polars_takes_paths: bool = False

    def uses(self, tables):
        """The tables that the statement names."""
        return {name: path for name, path in tables.items() if f"{{{name}}}" in self.sql}

    def in_dialect(self, dialect):
        return self.dialects.get(dialect, self.sql)

    def runs_on(self, engine):
        return (self.polars if engine == "polars" else self.in_dialect(engine)) is not None
