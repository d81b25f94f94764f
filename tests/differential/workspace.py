"""The data of one run: DuckDB's tables and their files, each made when a query first needs it."""

import os
import pathlib
import random
import threading

import duckdb

from . import equivalents, exclusions, samples, storage, tables
from .settings import Setting

# swath does not cache what it learns about a file that was modified a moment ago.
MODIFIED_SECONDS = 1_700_000_000


class Workspace:
    def __init__(self, directory: pathlib.Path, seed: int) -> None:
        self.directory = directory
        self.seed = seed
        self._duck = duckdb.connect(config={"threads": 1})
        self._duck.execute("SET GLOBAL TimeZone = 'UTC'")
        self._lock = threading.Lock()
        self._tables: set[str] = set()
        self._views: dict[tuple[str, str], str] = {}
        for macro in equivalents.MACROS + exclusions.MACROS:
            self._duck.execute(f"CREATE MACRO {macro}")
        samples.create(self._duck, seed)
        self._samples = samples.write(self._duck, directory / "parquet" / samples.NAME)

    def connect(self) -> duckdb.DuckDBPyConnection:
        """A connection for one thread."""
        with self._lock:
            return self._duck.cursor()

    def create_tables(self, sql: str) -> None:
        with self._lock:
            for name in sorted(set(tables.named_in(sql)) - self._tables):
                tables.create(self._duck, name, self.seed)
                self._tables.add(name)

    def views(self, sql: str, setting: Setting) -> list[str]:
        """The statements that define, in swath, the tables which some SQL names."""
        statements = [f"CREATE TABLE {samples.NAME} AS {self._samples}"] if samples.NAME in sql else []
        for name in tables.named_in(sql):
            is_formatted = name.endswith("formatted")
            query = self._write(name, "formatted" if is_formatted else setting.format)
            if setting.is_in_store:
                query = query.replace(f"'{setting.format}/", f"'s3://{setting.format}/")
            # A table would hold formatted numbers as strings.
            kind = "TABLE" if setting.is_in_memory and not is_formatted else "VIEW"
            statements.append(f"CREATE {kind} {name} AS {query}")
        return statements

    def _write(self, name: str, format: str) -> str:
        with self._lock:
            if (name, format) not in self._views:
                directory, rng = self.directory / format / name, random.Random(f"{self.seed} {name}")
                self._views[name, format] = storage.WRITERS[format](self._duck, rng, name, directory)
                for path in directory.rglob("*"):
                    os.utime(path, (MODIFIED_SECONDS, MODIFIED_SECONDS))
            return self._views[name, format]
