"""`DataFrame.to_sql` on a plain connection, to which pandas sends the SQL of SQLite.

Integers, floats and booleans get 64-bit columns. `CREATE TABLE t AS FROM frame` keeps booleans, decimals and time
zones, and is faster.
"""

from __future__ import annotations

import re
import sys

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
        return re.sub(r'"[^"]*"|\'[^\']*\'|\w+', lambda word: _TYPES.get(word[0], word[0]), statement)
    return statement
