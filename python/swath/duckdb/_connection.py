"""Connections as DuckDB has them: each one, and each cursor, is a session of a shared database."""

from __future__ import annotations

import os
import threading
import weakref
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from .. import _config, _connection, _export
from .._errors import IOException, ProgrammingError
from .._execution import Script, with_sql
from .._params import Params
from .._relation import Relation, query_over
from .._result import Result
from .._spool import Path
from .._swath import Session, Table

_SETTINGS = {"swath.duckdb_names": True, "swath.immediate_file_writes": True}
# DuckDB's methods have the names of pandas for these options of the SQL functions.
_READ_OPTIONS = {
    "quotechar": "quote",
    "escapechar": "escape",
    "dtype": "types",
    "na_values": "nullstr",
    "skiprows": "skip",
    "lineterminator": "new_line",
}


_lock = threading.RLock()
# The connections to databases in memory that have a name. Such a database ends with the last of them.
_named: weakref.WeakKeyDictionary[DuckDBPyConnection, str] = weakref.WeakKeyDictionary()
_default: DuckDBPyConnection | None = None


class DuckDBPyConnection(_connection.Connection):
    """A session with its own transaction, temporary objects and registered frames."""

    __module__ = "swath.duckdb"
    _follows_duckdb = True
    rowcount = -1

    def __init__(self, session: Session, like: _connection.Connection) -> None:
        super().__init__(session, like._shows_progress, like._reads_variables, like._spill_dir)
        self._cursors: weakref.WeakSet[DuckDBPyConnection] = weakref.WeakSet()
        for name, (types, is_volatile, call) in list(like._functions.items()):
            self._declare_function(name, types, is_volatile, call.copy_for(self._executions.handles))

    def cursor(self) -> DuckDBPyConnection:  # type: ignore[override]
        """Another connection to the same database, which begins with the settings and functions of this one."""
        cursor = DuckDBPyConnection(self._open_session().sibling(), self)
        with _lock:
            if self in _named:
                _named[cursor] = _named[self]
        with self._lock:
            self._cursors.add(cursor)
        return cursor

    duplicate = cursor

    def execute(self, query: str, parameters: Params | None = None) -> DuckDBPyConnection:  # type: ignore[override]
        """Runs statements. This thread can then fetch the rows of the last one from the connection."""
        self._new_last_cursor().execute(query, parameters)
        return self

    def executemany(self, query: str, parameters: Iterable[Params] = ()) -> DuckDBPyConnection:  # type: ignore[override]
        """Runs a statement for each set of parameters. A plain INSERT adds many rows in each commit."""
        self._new_last_cursor().executemany(query, parameters)
        return self

    def sql(self, query: str, params: Params | None = None) -> Any:
        """Gives a lazy relation for a final query, and runs all other statements at once."""
        session = self._open_session()
        with with_sql(query):
            script = Script(session, query, params)
            *earlier, last = script.statements
            for statement in earlier:
                self._run_statement(script, statement)
            if not session.only_reads(last):
                execution, table, _ = self._run_statement(script, last)
                has_rows = execution.kind != "done" and not last.gives_count()
                return Result(self, execution, table) if has_rows else None
            values = {name: script.values[name] for name in last.parameters() if name in script.values}
        return Relation(self, query, last, values, self._find_inputs(last))

    query = from_query = sql

    def read_csv(self, location: Path | Sequence[Path], **options: object) -> Any:
        """A lazy relation for CSV files. It also takes the names that pandas has for the options."""
        return super().read_csv(location, **{_READ_OPTIONS.get(name, name): value for name, value in options.items()})

    from_csv_auto = read_csv
    from_parquet = _connection.Connection.read_parquet
    view = _connection.Connection.table

    def from_df(self, frame: object) -> Relation:
        """A lazy relation for a data frame or an Arrow table."""
        return query_over(self, "FROM __rows", self._to_input("frame", frame))

    from_arrow = from_df

    def append(self, table_name: str, df: object, *, by_name: bool = False) -> DuckDBPyConnection:
        """Inserts the rows of a data frame."""
        self.from_df(df)._run_over(f"INSERT INTO {table_name} {'BY NAME' if by_name else ''} FROM __rows")
        return self

    def df(self, *, categories: bool | None = None) -> Any:
        """The remaining rows as a pandas frame, in which repeated column names are numbered."""
        frame = super().df(categories=categories)
        _export.number_repeated_columns(frame)
        return frame

    def close(self) -> None:
        """Closes this connection and its cursors."""
        with self._lock:
            cursors = list(self._cursors)
        for cursor in cursors:
            cursor.close()
        super().close()

    def __enter__(self) -> DuckDBPyConnection:
        return self

    def _type_names(self, table: Table) -> list[str]:
        """A nested type has the types of its elements, as in `VARCHAR[]`."""
        names = zip(super()._type_names(table), table.type_names())
        return [whole if kind in ("LIST", "STRUCT", "MAP") else kind for kind, whole in names]


def connect(
    database: Path | None = ":memory:", read_only: bool = False, config: Mapping[str, Any] | None = None, **options: Any
) -> DuckDBPyConnection:
    """Opens a catalog directory, or a catalog in memory for ":memory:". `options` are those of `swath.connect`."""
    name = os.fspath(database or ":memory:")
    if name == ":default:":
        return default_connection()
    arguments: dict[str, Any] = {key: options.pop(key, None) for key in ("threads", "memory", "spill_dir")}
    arguments["read_only"] = read_only or None
    settings = _SETTINGS | _config.merge(config or {}, arguments)
    read_only = arguments.pop("read_only")
    if name.startswith(":memory:"):
        if read_only:
            raise ProgrammingError("a database in memory cannot be read-only", ["connect without read_only"])
        return _connect_in_memory(name, _connection.connect(config=settings, **arguments, **options))
    if read_only and "://" not in name and not os.path.exists(os.path.expanduser(name)):
        raise IOException(f"the catalog {name} does not exist", ["to create it, connect without read_only"])
    plain = _connection.connect(name, config=settings, **arguments, **options)
    if read_only:
        plain._open_session().protect_catalog()
    return DuckDBPyConnection(plain._open_session(), plain)


def _connect_in_memory(name: str, plain: _connection.Connection) -> DuckDBPyConnection:
    session = plain._open_session()
    with _lock:
        others = (each for each, known in list(_named.items()) if known == name and each._process_id == os.getpid())
        session.open_memory_catalog(next(filter(None, (each._session for each in others)), None))
        connection = DuckDBPyConnection(session, plain)
        if name != ":memory:":
            _named[connection] = name
    return connection


def default_connection() -> DuckDBPyConnection:
    """The connection that the functions of the module use. It is opened on first use."""
    global _default
    with _lock:
        if _default is None or _default._session is None or _default._process_id != os.getpid():
            _default = connect()
        return _default
