"""`DataFrame.to_sql` on a plain connection, to which pandas sends the SQL of SQLite.

Integers and floats get 64-bit columns. `CREATE TABLE t AS FROM frame` keeps decimals and time zones, and is faster.
"""

from __future__ import annotations

import re
import sys
from types import FrameType
from typing import Any

_TABLES = """(SELECT table_name AS name, 'table' AS type FROM information_schema.tables
    WHERE table_schema = current_schema())"""
# The types of SQLite have 64 bits.
_TYPES = {"INTEGER": "BIGINT", "REAL": "DOUBLE"}


def is_caller() -> bool:
    """Whether pandas has called the function that calls this one, directly or through `swath.duckdb`."""
    frame = sys._getframe(2)
    if frame.f_back and frame.f_globals.get("__package__") == f"{__package__}.duckdb":
        frame = frame.f_back
    return frame.f_globals.get("__name__") == "pandas.io.sql"


def translate(statement: str) -> str:
    """The equivalent of a statement that `to_sql` generates. Others are unchanged."""
    if re.match(r"\s*SELECT\s+name\s+FROM\s+sqlite_master\s+WHERE\s+type IN ", statement):
        return statement.replace("sqlite_master", _TABLES).replace("name=?", "lower(name) = lower(?)")
    if statement.startswith('CREATE TABLE "'):
        for name in _find_boolean_columns():
            quoted = name.replace('"', '""')
            statement = re.sub(rf'(?m)^( *"{re.escape(quoted)}") INTEGER\b', r"\1 BOOLEAN", statement)
        return re.sub(r'"[^"]*"|\'[^\']*\'|\w+', lambda word: _TYPES.get(word[0], word[0]), statement)
    return statement


def _find_boolean_columns() -> list[str]:
    """The boolean columns of the table that pandas is creating, unless the caller has chosen their types.

    The statement declares them as INTEGER, so only the object that runs it can tell them from integers.
    """
    frame: FrameType | None = sys._getframe()
    while frame and frame.f_globals.get("__name__") != "pandas.io.sql":
        frame = frame.f_back
    table: Any = frame.f_locals.get("self") if frame else None
    if not hasattr(table, "_get_column_names_and_types"):
        return []
    infer_dtype = sys.modules["pandas"].api.types.infer_dtype
    chosen = table.dtype or {}
    columns = table._get_column_names_and_types(lambda it: it.name not in chosen and infer_dtype(it) == "boolean")
    return [name for name, is_boolean, _ in columns if is_boolean]
