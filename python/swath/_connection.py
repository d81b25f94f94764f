"""Connections, and the default connection that the functions of the module use."""

from __future__ import annotations

import atexit
import os
import re
import sys
import threading
import weakref
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from . import _frames, _params, _values
from ._cursor import Cursor
from ._errors import Error, InterfaceError, NotSupportedError, OperationalError, ProgrammingError, caller
from ._execution import Execution
from ._params import Params
from ._result import Result
from ._swath import Session, Statement, Table

Path = str | os.PathLike[str]

_READ_KEYWORD = r"SELECT|WITH|FROM|VALUES|TABLE|(UN)?PIVOT|\(|DESC|EXPLAIN|SHOW|SUMMARIZE|(RE)?SET|PREPARE|DEALLOCATE"
# A result with fewer rows is complete, with its notes and errors, when the statement returns.
_ROWS_READ_AT_ONCE = 2048

_connections: weakref.WeakSet[Connection] = weakref.WeakSet()
_default: Connection | None = None
_default_lock = threading.Lock()


class Connection:
    """A DB-API 2.0 connection with its own engine, tables and settings. Use `connect` to open one."""

    __module__ = "swath"

    def __init__(self, session: Session, shows_progress: bool | None, reads_variables: bool) -> None:
        self._session: Session | None = session
        self._shows_progress = shows_progress
        self._reads_variables = reads_variables
        self._process_id = os.getpid()
        self._registered: dict[str, tuple[str, _frames.Source]] = {}
        self._executions: list[weakref.ref[Execution]] = []
        self._has_written = False
        # Held while a statement starts, because its variables are tables of the session meanwhile.
        self._lock = threading.RLock()
        _connections.add(self)

    def sql(self, query: str, params: Params | None = None) -> Result:
        """Runs statements and returns the result of the last one.

        `params` is a sequence for `?` and `$1`, or a mapping for `$name`. A write has taken effect
        when this returns; a large query continues as its rows are read.
        """
        execution, table, _ = self._run(query, params)
        return Result(execution, table)

    def cursor(self) -> Cursor:
        """A new cursor. All cursors of a connection see the same tables."""
        self._open_session()
        return Cursor(self)

    def execute(self, operation: str, parameters: Params | None = None) -> Cursor:
        """`Cursor.execute` on a new cursor."""
        return self.cursor().execute(operation, parameters)

    def executemany(self, operation: str, seq_of_parameters: Iterable[Params]) -> Cursor:
        """`Cursor.executemany` on a new cursor."""
        return self.cursor().executemany(operation, seq_of_parameters)

    def register(self, name: str, frame: object) -> None:
        """Makes a data frame a read-only table of this connection, replacing an earlier one."""
        session, source = self._open_session(), _frames.to_source(name, frame)
        with self._lock:
            self.unregister(name)
            if name.lower() in map(str.lower, session.table_names()):
                message = f"a table or view named `{name}` already exists"
                raise ProgrammingError(message, ["drop it, or use another name"])
            session.register(name, *source)
            self._registered[name.lower()] = (name, source)

    def unregister(self, name: str) -> None:
        """Removes a registered frame, if there is one of that name."""
        session = self._open_session()
        with self._lock:
            if registered := self._registered.pop(name.lower(), None):
                session.deregister(registered[0])

    def interrupt(self) -> None:
        """Cancels the running statements. Call it from another thread."""
        for execution in self._live_executions():
            execution.handle.cancel()

    def commit(self) -> None:
        """Does nothing to the data: each statement is committed when it ends."""
        self._open_session()
        self._has_written = False

    def rollback(self) -> None:
        """Raises NotSupportedError if a statement has written since the last `commit`."""
        self._open_session()
        if self._has_written:
            raise NotSupportedError("cannot roll back: each statement is committed when it ends")

    def close(self) -> None:
        """Cancels the running statements and stops the engine."""
        if self._process_id == os.getpid():
            for execution in self._live_executions():
                execution.close()
        self._session = None
        self._registered.clear()

    def __enter__(self) -> Connection:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _open_session(self) -> Session:
        if self._session is None:
            raise InterfaceError("the connection is closed")
        if self._process_id != os.getpid():
            raise OperationalError("a connection cannot be used after a fork", ["call swath.connect() in the child"])
        return self._session

    def _live_executions(self) -> list[Execution]:
        return [execution for reference in self._executions if (execution := reference())]

    def _run(self, query: str, params: Params | None) -> tuple[Execution, Table, int]:
        """Runs a script. Returns its last statement, the first rows and the count of written rows."""
        session = self._open_session()
        try:
            statements = session.parse(query)
            if not statements:
                raise ProgrammingError("no statement given")
            values = _params.bind(params, (name for statement in statements for name in statement.parameters()))
            for statement in statements:
                is_write = _may_write(statement)
                execution = self._start(session, statement, values)
                self._has_written |= is_write
                table = execution.read(sys.maxsize if is_write else _ROWS_READ_AT_ONCE)
                while statement is not statements[-1] and not execution.is_finished:
                    execution.read(_ROWS_READ_AT_ONCE)
                execution.warn()
        except Error as error:
            error.sql = query
            raise
        has_count = statement.gives_count() and len(table) == 1
        return execution, table, _values.column(table, 0)[0] if has_count else -1

    def _start(self, session: Session, statement: Statement, values: dict[str, Any]) -> Execution:
        with self._lock:
            variables = self._find_variables(session, statement)
            execution = Execution(self._shows_progress, [variables, list(self._registered.values())])
            self._executions = [weakref.ref(each) for each in (*self._live_executions(), execution)]
            try:
                for name, source in variables.items():
                    session.register(name, *source)
                execution.start(session, statement, values)
            finally:
                for name in variables:
                    session.deregister(name)
        return execution

    def _find_variables(self, session: Session, statement: Statement) -> dict[str, _frames.Source]:
        """The caller's frames that the statement names and that no table or view hides."""
        names = statement.table_names() if self._reads_variables else []
        if not names:
            return {}
        frame = caller()[0]
        scopes = [frame.f_locals, frame.f_globals]
        found = dict(filter(None, (_frames.find_variable(name, scopes) for name in names)))
        taken = {name.lower() for name in session.table_names()} if found else set()
        found = {name: value for name, value in found.items() if name.lower() not in taken}
        if found and re.match(r"CREATE (OR REPLACE )?(TEMP\w* )?(MATERIALIZED )?VIEW ", statement.text()):
            name = next(iter(found))
            hint = f"call register({name!r}, {name}) first, or copy the rows with CREATE TABLE"
            raise ProgrammingError(f"a view cannot refer to the variable `{name}`", [hint])
        return {name: _frames.to_source(name, value) for name, value in found.items()}


def connect(
    catalog: Path | None = None,
    *,
    memory: str | int | None = None,
    threads: int | None = None,
    cluster: str | None = None,
    cluster_key: Path | None = None,
    timeout: float | None = None,
    spill_dir: Path | None = None,
    allow_dirs: Sequence[Path] | None = None,
    storage_options: Mapping[str, str] | None = None,
    cache: bool = True,
    progress: bool | None = None,
    variables: bool = True,
) -> Connection:
    """Starts an engine and returns a DB-API 2.0 connection to it.

    Args:
        catalog: The directory that stores tables, views and macros. By default they are in memory.
        memory: The memory limit, such as "4GB", or a number of bytes.
        threads: The number of threads; by default one per core.
        cluster: The address of a scheduler, such as "df://host:50050".
        cluster_key: The key file of the cluster; by default $SWATH_CLUSTER_KEY.
        timeout: The time limit of each statement, in seconds.
        spill_dir: The directory for spill files.
        allow_dirs: The only directories and URLs that statements may read and write.
        storage_options: Object store options, such as "aws_region", which override the environment.
        cache: Whether to use the file statistics cache on disk.
        progress: Whether long statements show progress; by default only in a terminal or notebook.
        variables: Whether statements can read the caller's data frames by variable name.
    """
    for name, number in (("threads", threads), ("timeout", timeout)):
        if number is not None and not number > 0:
            raise ProgrammingError(f"{name} must be positive, not {number}")
    if isinstance(allow_dirs, (str, os.PathLike)):
        allow_dirs = [allow_dirs]
    if allow_dirs is not None and not allow_dirs:
        raise ProgrammingError("allow_dirs must name at least one directory")
    home = os.path.expanduser("~")
    settings = {
        "catalog": None if catalog in (None, "", ":memory:") else os.path.expanduser(catalog or ""),
        "memory": None if memory is None else str(memory),
        "threads": threads,
        "timeout_ms": None if timeout is None else max(1, round(min(timeout, 1e9) * 1000)),
        "cluster": cluster,
        "cluster_key": cluster_key or (cluster and os.environ.get("SWATH_CLUSTER_KEY")) or None,
        "spill_dir": spill_dir,
        "cache_dir": _cache_dir(home) if cache else None,
        "home": home if os.path.isabs(home) else None,
        "allow_dirs": None if allow_dirs is None else list(allow_dirs),
        "storage_options": {name.lower(): value for name, value in (storage_options or {}).items()},
    }
    return Connection(Session(settings), progress, variables)


def default_connection() -> Connection:
    """The connection that `sql` and `register` use. It is opened on first use."""
    global _default
    with _default_lock:
        if _default is None or _default._session is None:
            _default = connect()
        return _default


def sql(query: str, params: Params | None = None) -> Result:
    """`Connection.sql` on the default connection."""
    return default_connection().sql(query, params)


def register(name: str, frame: object) -> None:
    """`Connection.register` on the default connection."""
    default_connection().register(name, frame)


def unregister(name: str) -> None:
    """`Connection.unregister` on the default connection."""
    default_connection().unregister(name)


def _may_write(statement: Statement) -> bool:
    """Whether a statement can change data, as `WITH ... INSERT` and `SELECT ... INTO` also do."""
    text = re.sub("'[^']*'|\"[^\"]*\"", "", statement.text().upper())
    return not re.match(_READ_KEYWORD, text) or bool(re.search(r"\b(INTO|DELETE FROM|UPDATE .* SET)\b", text))


def _cache_dir(home: str) -> str | None:
    """The cache directory of the command line."""
    bases = (os.environ.get("XDG_CACHE_HOME", ""), os.path.join(home, ".cache"))
    return next((os.path.join(base, "swath") for base in bases if os.path.isabs(base)), None)


@atexit.register
def _close_all() -> None:
    """Stops the engines while their threads can still call Python, and deletes their spill files."""
    for connection in list(_connections):
        connection.close()


def _forget_default() -> None:
    global _default, _default_lock
    _default, _default_lock = None, threading.Lock()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forget_default)
