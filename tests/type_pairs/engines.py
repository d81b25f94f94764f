"""Runs statements in swath and in DuckDB, and describes their results in the same words."""

import contextlib
import itertools
import os
import pathlib
import re
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

import duckdb
import psycopg

from .cases import TIME_ZONE, TYPES, Context, Type


@dataclass(frozen=True)
class Outcome:
    """Two errors are the same outcome."""

    sql_type: str = ""
    value: str | None = None

    def __str__(self) -> str:
        return f"{self.value} ({self.sql_type})" if self.sql_type else "an error"


ERROR = Outcome()

# Names and formats that differ in every context; docs/reference/duckdb-differences.md has them.
TYPE_NAMES = [
    (r"ENUM\(.*?\)|UUID|JSON", "VARCHAR"),
    (r"FLOAT", "REAL"),
    (r"TIMESTAMP WITH TIME ZONE", "TIMESTAMPTZ"),
    (r"HUGEINT", "DECIMAL(0)"),
    (r"DECIMAL\(\d+,", "DECIMAL("),
    (r'"', ""),
]
VALUE_FORMATS = [(r"([+-]\d\d):00\b", r"\1"), (r"['\" ]", ""), (r"=", ":"), (r"\.0\b", "")]


def normalize(text: str, replacements: list[tuple[str, str]]) -> str:
    for pattern, replacement in replacements:
        text = re.sub(pattern, replacement, text)
    return text


class Engine:
    def __init__(self, execute: Callable[[Any], Any], errors: type[Exception], is_swath: bool) -> None:
        self._execute, self._errors, self._is_swath = execute, errors, is_swath
        self.last_error = ""
        self._numbers = itertools.count(1)
        execute(f"SET TimeZone = '{TIME_ZONE}'")
        for own in TYPES:
            if not own.is_literal:
                execute(f"CREATE TABLE target_{own.name} (n INTEGER, x {own.sql_type})")
                execute(f"INSERT INTO target_{own.name} (n) VALUES (0)")

    def prepare(self, a: Type, b: Type) -> None:
        self._execute(f"CREATE OR REPLACE TABLE t AS SELECT false AS no, {a.constant(self._is_swath)} AS a, {b.constant(self._is_swath)} AS b")

    def statements(self, context: Context, a: Type, b: Type) -> list[str]:
        script = context.sql.format(
            a=a.value if a.is_literal else "a",
            b=b.value if b.is_literal else "b",
            constant_a=a.constant(self._is_swath),
            constant_b=b.constant(self._is_swath),
            type_a=a.sql_type,
            target=f"target_{a.name}",
            number=next(self._numbers),
        )
        return script.split("; ")

    def run(self, context: Context, a: Type, b: Type) -> Outcome:
        *changes, query = self.statements(context, a, b)
        try:
            for change in changes:
                self._execute(change)
            [(sql_type, value)] = self._execute(f"SELECT typeof(x), x::VARCHAR FROM ({query})").fetchall()
        except self._errors as error:
            self.last_error = str(error)
            return ERROR
        return Outcome(normalize(sql_type, TYPE_NAMES), value and normalize(value, VALUE_FORMATS))


def open_duckdb() -> Engine:
    return Engine(duckdb.connect(config={"threads": 1}).execute, duckdb.Error, is_swath=False)


@contextlib.contextmanager
def open_swath(program: pathlib.Path) -> Iterator[Engine]:
    """A session of `swath serve`, which unlike a script goes on after an error."""
    with tempfile.TemporaryDirectory() as directory:
        environment = {"PATH": os.environ.get("PATH", ""), "HOME": directory, "SWATH_PASSWORD": "secret"}
        command = [str(program), "serve", "--listen", "127.0.0.1:0", "--threads", "1", "--allow-writes"]
        server = subprocess.Popen(
            command, cwd=directory, env=environment, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True
        )
        try:
            assert server.stdout
            address = server.stdout.readline().split()[0]
            with psycopg.connect(address, password="secret", autocommit=True, prepare_threshold=None) as connection:
                yield Engine(connection.execute, psycopg.DatabaseError, is_swath=True)
        finally:
            server.terminate()
            server.wait()
