"""The dialect: its features, URLs and connections.

All connections of an SQLAlchemy engine share one `swath.Connection`, so that they have the same
tables in memory and one memory limit.

A `Float` with a precision up to 24 is a REAL, and `DateTime(timezone=True)` is a TIMESTAMPTZ.
"""

from __future__ import annotations

import re
import sys
import threading
import warnings
from collections.abc import Callable
from typing import Any

from sqlalchemy import URL, Engine, exc, util
from sqlalchemy.engine.default import DefaultExecutionContext
from sqlalchemy.sql.compiler import InsertmanyvaluesSentinelOpts

from .. import Connection, Note, NotSupportedError, __version__, connect, dbapi
from .._errors import caller
from .compiler import DDLCompiler, IdentifierPreparer, StatementCompiler
from .connection import AUTOCOMMIT, READ_COMMITTED, READ_UNCOMMITTED, SERIALIZABLE
from .connection import Connection as Handle
from .reflection import ReflectingDialect
from .types import COLSPECS, TypeCompiler

_URL_OPTIONS: dict[str, Callable[[str], object]] = {
    **dict.fromkeys(["memory", "cluster", "cluster_key", "spill_dir", "allow_dirs"], str),
    **dict.fromkeys(["cache", "progress", "variables"], util.asbool),
    "threads": int,
    "timeout": float,
}


def _is_rollback_requested() -> bool:
    """Whether the program has asked for this rollback or failed, and has not just closed a connection."""
    frame, outermost = sys._getframe(), caller()[0]
    while frame.f_back and frame is not outermost:
        if frame.f_code.co_name == "rollback":
            return True
        frame = frame.f_back
    return sys.exc_info()[0] is not None


def _warn(note: Note) -> None:
    """Unlike `warn`, this reports every occurrence at one line, not only the first."""
    frame = caller()[0]
    warnings.warn_explicit(note, Note, frame.f_code.co_filename, frame.f_lineno)


class ExecutionContext(DefaultExecutionContext):
    def fire_sequence(self, seq: Any, type_: Any) -> Any:
        return self._execute_scalar(f"SELECT {self.identifier_preparer.format_nextval(seq)}", type_)

    def get_insert_default(self, column: Any) -> Any:
        """Draws a key before the INSERT, for a table on which RETURNING is disabled."""
        if column.primary_key and getattr(column.server_default, "has_argument", False) and column.default is None:
            default = DDLCompiler(self.dialect, None).get_column_default_string(column)
            return self._execute_scalar(f"SELECT {default}", column.type)
        if sequence := self.identifier_preparer.key_sequence(column):
            return self.fire_sequence(sequence, column.type)
        return super().get_insert_default(column)


class SwathDialect(ReflectingDialect):
    """The dialect of `swath://` URLs. The shared `swath.Connection` is `connection.connection.driver_connection`.

    `read_only`, `config` and `storage_options` can only be passed in `connect_args`. Statements can name files and
    the caller's data frames. Inserts are usually batched; updates and deletes of objects run one statement for each
    row. Dividing `Numeric` values gives 20 decimal places.

    The sequence of an autoincrement key has a name such as `pets__id__seq`. Inserting an explicit key does not
    advance it. Dropping a reflected table keeps it if the key is not an integer or names its own `Sequence`.

    The inspector reports schemas, tables, views, sequences, columns, defaults, comments, primary keys, unique
    constraints and checks. A reflected JSON column gives strings, and a STRUCT or MAP column the values of
    `fetchall`.
    """

    name = "swath"
    driver = "swath"

    statement_compiler = StatementCompiler
    ddl_compiler = DDLCompiler
    type_compiler_cls = TypeCompiler
    preparer = IdentifierPreparer
    execution_ctx_cls = ExecutionContext
    colspecs = COLSPECS

    supports_statement_cache = True
    supports_native_boolean = True
    supports_native_decimal = True
    supports_comments = True
    # Otherwise cyclic foreign keys are dropped by name, which fails because swath does not keep them.
    supports_alter = False

    supports_sequences = True
    sequences_optional = True
    preexecute_autoincrement_sequences = True
    postfetch_lastrowid = False

    supports_default_values = True
    supports_default_metavalue = True
    supports_empty_insert = False
    supports_multivalues_insert = True
    insert_returning = update_returning = delete_returning = True
    use_insertmanyvalues = True
    insertmanyvalues_implicit_sentinel = InsertmanyvaluesSentinelOpts.ANY_AUTOINCREMENT

    def __init__(self, json_serializer: Any = None, json_deserializer: Any = None, **kw: Any) -> None:
        super().__init__(**kw)
        self._json_serializer, self._json_deserializer = json_serializer, json_deserializer
        self._native: Connection | None = None
        self._lock = threading.Lock()

    @classmethod
    def import_dbapi(cls) -> Any:
        return dbapi

    @classmethod
    def engine_created(cls, engine: Engine) -> None:
        # Table browsers skip a database that has no name.
        engine.url = engine.url.set(database=engine.url.database or ":memory:")

    def create_connect_args(self, url: URL) -> tuple[list[Any], dict[str, Any]]:
        if url.host or url.port or url.username or url.password:
            raise exc.ArgumentError(
                "a swath URL has no host or user: use swath://, swath:///relative/dir or swath:////absolute/dir"
            )
        options: dict[str, Any] = {"catalog": url.database}
        for name, values in url.normalized_query.items():
            if name not in _URL_OPTIONS:
                raise exc.ArgumentError(f"unknown URL option `{name}`: use one of {', '.join(sorted(_URL_OPTIONS))}")
            try:
                options[name] = values if name == "allow_dirs" else _URL_OPTIONS[name](values[-1])
            except ValueError as error:
                raise exc.ArgumentError(f"invalid value for the URL option `{name}`: {values[-1]!r}") from error
        return [], options

    def connect(self, *args: Any, **options: Any) -> Handle:
        with self._lock:
            self._native = self._native or connect(*args, **options)
            # A named database in memory has no transactions.
            return Handle(self._native, READ_UNCOMMITTED if self._native._shared_as else READ_COMMITTED)

    def get_driver_connection(self, connection: Any) -> Connection:
        return connection.native

    def do_rollback(self, dbapi_connection: Any) -> None:
        """Warns if writes stay in effect, or are lost because the connection was closed.

        SQLAlchemy also rolls back when it closes a connection or handles an exception. An error
        here would replace that exception, and fail a block whose statements all succeeded.
        """
        is_lost = getattr(dbapi_connection, "has_changes", bool)() and not _is_rollback_requested()
        try:
            dbapi_connection.rollback()
        except NotSupportedError:
            dbapi_connection.commit()
            message = (
                "the writes since the last commit() were not rolled back: each statement is committed when it ends. "
                'If that is intended, call commit() or use isolation_level="AUTOCOMMIT"'
            )
            _warn(Note(message, "not_rolled_back"))
        if is_lost:
            _warn(Note("the open transaction was rolled back: call commit(), or use engine.begin()", "rolled_back"))

    def get_isolation_level_values(self, dbapi_conn: Any) -> list[str]:
        return [AUTOCOMMIT, READ_UNCOMMITTED, READ_COMMITTED, SERIALIZABLE]

    def get_isolation_level(self, dbapi_connection: Any) -> str:
        # With AUTOCOMMIT, other connections see a write before `commit` is called.
        level = getattr(dbapi_connection, "level", READ_UNCOMMITTED)
        return READ_UNCOMMITTED if level == AUTOCOMMIT else level

    def set_isolation_level(self, dbapi_connection: Any, level: str) -> None:
        dbapi_connection.autocommit, dbapi_connection.level = level == AUTOCOMMIT, level

    def detect_autocommit_setting(self, dbapi_conn: Any) -> bool:
        return dbapi_conn.autocommit

    def _get_server_version_info(self, connection: Any) -> tuple[int, ...]:
        return tuple(map(int, re.findall(r"\d+", __version__)[:3]))
