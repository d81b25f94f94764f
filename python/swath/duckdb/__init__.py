"""DuckDB's behavior where the defaults of `swath` differ, for programs that change only their import.

    import swath.duckdb as duckdb

Each public method of a connection is also a function of this module, which uses the default connection.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import swath

from ._connection import DuckDBPyConnection, connect, default_connection

DuckDBPyRelation = swath.Relation

__all__ = ["DuckDBPyConnection", "DuckDBPyRelation", "connect", "default_connection"]


def __getattr__(name: str) -> Any:
    if not name.startswith("_") and callable(getattr(DuckDBPyConnection, name, None)):
        return _on_default_connection(name)
    if name in (*swath.__all__, "__version__"):
        return getattr(swath, name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


def _on_default_connection(name: str) -> Callable[..., Any]:
    def call(*arguments: Any, connection: DuckDBPyConnection | None = None, **options: Any) -> Any:
        method = "from_df" if name == "df" and arguments else name
        return getattr(connection or default_connection(), method)(*arguments, **options)

    return call
