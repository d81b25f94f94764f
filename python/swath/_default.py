"""The default connection, and the functions of the module that use it."""

from __future__ import annotations

import os
import threading
from collections.abc import Callable, Iterable, Sequence
from typing import Any

from ._connection import Connection, connect
from ._cursor import Cursor
from ._params import Params
from ._relation import Relation
from ._result import Result
from ._spool import Path

_default: Connection | None = None
_default_lock = threading.Lock()


def default_connection() -> Connection:
    """The connection that the functions of the module use. It is opened on first use."""
    global _default
    with _default_lock:
        if _default is None or _default._session is None:
            _default = connect()
        return _default


def sql(query: str, params: Params | None = None) -> Result:
    """`Connection.sql` on the default connection."""
    return default_connection().sql(query, params)


def execute(operation: str, parameters: Params | None = None) -> Cursor:
    """`Connection.execute` on the default connection."""
    return default_connection().execute(operation, parameters)


def executemany(operation: str, seq_of_parameters: Iterable[Params]) -> Cursor:
    """`Connection.executemany` on the default connection."""
    return default_connection().executemany(operation, seq_of_parameters)


def register(name: str, frame: object) -> None:
    """`Connection.register` on the default connection."""
    default_connection().register(name, frame)


def unregister(name: str) -> None:
    """`Connection.unregister` on the default connection."""
    default_connection().unregister(name)


def query(query: str, params: Params | None = None) -> Relation:
    """`Connection.query` on the default connection."""
    return default_connection().query(query, params)


def table(name: str) -> Relation:
    """`Connection.table` on the default connection."""
    return default_connection().table(name)


def read_csv(location: Path | Sequence[Path], **options: object) -> Relation:
    """`Connection.read_csv` on the default connection."""
    return default_connection().read_csv(location, **options)


def read_parquet(location: Path | Sequence[Path], **options: object) -> Relation:
    """`Connection.read_parquet` on the default connection."""
    return default_connection().read_parquet(location, **options)


def read_json(location: Path | Sequence[Path], **options: object) -> Relation:
    """`Connection.read_json` on the default connection."""
    return default_connection().read_json(location, **options)


def create_function(name: str, function: Callable[..., Any], *types: Any, **options: Any) -> None:
    """`Connection.create_function` on the default connection."""
    default_connection().create_function(name, function, *types, **options)


def remove_function(name: str) -> None:
    """`Connection.remove_function` on the default connection."""
    default_connection().remove_function(name)


def _forget_default() -> None:
    global _default, _default_lock
    _default, _default_lock = None, threading.Lock()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forget_default)
