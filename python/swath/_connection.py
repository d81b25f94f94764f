"""Connections: each has an engine, and runs the statements of its results, relations and cursors."""

from __future__ import annotations

import atexit
import contextlib
import os
import re
import sys
import threading
import weakref
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, Literal

from . import _config, _frames, _functions, _params, _sql, _transactions, _values
from ._cursor import Cursor, CursorState, Description
from ._errors import Error, InterfaceError, IOException, Note, OperationalError, ProgrammingError, caller, warn
from ._execution import Execution, Executions, Outcome, Restarted, Script, with_sql
from ._logical import LogicalTypes
from ._params import Params
from ._relation import Input, Relation, frame_categories, with_inputs
from ._result import ROWS_READ_AT_ONCE, Result
from ._rows import Exports
from ._spool import Path
from ._swath import Registration, Session, Statement, Table
from ._types import sql_type
from ._values import Row

_SETTING_KEYWORD = r"((RE)?SET|PRAGMA|USE|(FORCE )?INSTALL|LOAD)\b"

_connections: weakref.WeakSet[Connection] = weakref.WeakSet()
# Held while a named database in memory is looked up and started.
_named_lock = threading.Lock()
_named_executions: weakref.WeakValueDictionary[str, Executions] = weakref.WeakValueDictionary()


class Connection(Exports):
    """A DB-API 2.0 connection with its own engine, tables and settings. Use `connect` to open one."""

    __module__ = "swath"
    # Whether cursors and relations behave as DuckDB's do, where the defaults of `swath` differ.
    _follows_duckdb = False

    def __init__(
        self, session: Session, shows_progress: bool | None, reads_variables: bool, spill_dir: Path | None
    ) -> None:
        self._session: Session | None = session
        self._shows_progress = shows_progress
        # Whether a write gets a note if another thread began its transaction.
        self._checks_thread = True
        self._reads_variables = reads_variables
        self._process_id = os.getpid()
        self._spill_dir = spill_dir
        # A relation is registered as a view, whose frames exist for as long as the session beside it.
        self._registered: dict[str, tuple[str, Input, Session | Registration]] = {}
        # The SQL types, the volatility and the adapter of each function.
        self._functions: dict[str, tuple[list[str], bool, _functions.Function]] = {}
        self._executions = Executions()
        self._has_written = False
        # Its `state` is the result of each thread's last `execute`.
        self._last = threading.local()
        # The name and the options of a database in memory that other connections can open.
        self._shared_as: tuple[str, object] | None = None
        # Held while frames and functions are registered or removed.
        self._lock = threading.RLock()
        _connections.add(self)

    def sql(self, query: str, params: Params | None = None) -> Result:
        """Runs statements and returns the result of the last one.

        `params` is a sequence for `?` and `$1`, or a mapping for `$name`. A write has taken effect
        when this returns; a large query continues as its rows are read.

        A `dict` value is a STRUCT, so it must be non-empty and have string keys. An `int` or `Decimal` has at most 38
        digits.
        """
        last = self._last_cursor()._state.execution
        if last and not last.has_ended:
            # Unless the caller has its cursor, this cancels it and frees its memory.
            del self._last.state
        del last
        execution, table, _ = self._run(query, params)
        return Result(self, execution, table)

    def query(self, query: str, params: Params | None = None) -> Relation:
        """A lazy relation, which later SQL can name by its variable. Nothing runs until it is read.

        A statement that only changes a setting runs at once, and gives a relation without rows.

        Writes are refused; use `sql`. SET, USE, INSTALL, LOAD and a PRAGMA without a result count as settings.
        """
        session = self._open_session()
        with with_sql(query):
            statements = session.parse(query)
        if statements and all(_is_setting(session, statement) for statement in statements):
            self._run(query, params)
            return self.query("SELECT true AS success WHERE false")
        if len(statements) != 1 or not session.only_reads(statements[0]):
            raise ProgrammingError("a relation must be a single query", ["run other statements with sql()"])
        values = _params.bind(params, statements[0].parameters())
        return Relation(self, query, statements[0], values, self._find_inputs(statements[0]))

    def table(self, name: str) -> Relation:
        """A lazy relation for a table, a view or a location, named as in SQL: `t`, `s."T"` or `'data/'`."""
        return self.query(f"FROM {name}")

    def read_csv(self, location: Path | Sequence[Path], **options: object) -> Relation:
        """A lazy relation for CSV files, with the options of the SQL function `read_csv`."""
        return self.query(_sql.read_query("read_csv", location, options))

    def read_parquet(self, location: Path | Sequence[Path], **options: object) -> Relation:
        """A lazy relation for Parquet files, with the options of the SQL function `read_parquet`."""
        return self.query(_sql.read_query("read_parquet", location, options))

    def read_json(self, location: Path | Sequence[Path], **options: object) -> Relation:
        """A lazy relation for JSON files, with the options of the SQL function `read_json`."""
        return self.query(_sql.read_query("read_json", location, options))

    def cursor(self) -> Cursor:
        """A new cursor. All cursors of a connection see the same tables."""
        self._open_session()
        return Cursor(self)

    def execute(self, operation: str, parameters: Params | None = None) -> Cursor:
        """`Cursor.execute` on a new cursor, whose rows this thread can also fetch from the connection."""
        return self._new_last_cursor().execute(operation, parameters)

    def executemany(self, operation: str, seq_of_parameters: Iterable[Params]) -> Cursor:
        """`Cursor.executemany` on a new cursor."""
        return self._new_last_cursor().executemany(operation, seq_of_parameters)

    @property
    def description(self) -> Description | None:
        """`Cursor.description` of this thread's last `execute`."""
        return self._last_cursor().description

    def fetchone(self) -> Row | None:
        """The next row of this thread's last `execute`, or None after the last row."""
        return self._last_cursor().fetchone()

    def fetchmany(self, size: int = 1) -> list[Row]:
        """The next `size` rows of this thread's last `execute`."""
        return self._last_cursor().fetchmany(size)

    def register(self, name: str, frame: object) -> None:
        """Makes a data frame or a relation a read-only table of this connection, replacing an earlier one.

        Unlike a variable, it can be used in views, macros, prepared statements and the SQL functions `query` and
        `query_table`. These rules apply to both:

        A statement converts the columns of a pandas or Polars frame that it uses. Unused pandas columns of objects
        other than strings also take time. Without pyarrow, a pandas frame is converted whole, which is slow.

        Lazy frames and datasets are read in batches by each scan. Comparisons with integers, strings and dates can skip
        the partitions of a dataset. What Polars and pyarrow buffer does not count against `memory`. A stream is first
        read to its end, beyond 16 MiB into a temporary file.

        In pandas, NaN is NULL, unless an `ArrowDtype` or nullable float column holds it as a value. Periods and UUID
        objects are strings. Categories that are not ordered strings are read as their values. A named index level that
        differs from a column of the same name is skipped, with a note. The type of a column of objects depends on all
        of its values, and a mixture that no type holds is an error if the statement uses the column.

        Results and relations keep ENUM, JSON and UUID, and pyarrow's JSON and UUID columns have these types.
        """
        session, source = self._open_session(), self._to_input(name, frame)
        with self._lock:
            self.unregister(name)
            if name.lower() in map(str.lower, session.table_names()):
                message = f"a table or view named `{name}` already exists"
                raise ProgrammingError(message, ["drop it, or use another name"])
            if isinstance(source, Relation):
                session = with_inputs(self, {"__rows": source})
                query = f"FROM __rows AS {_view_marker(name)}"
                self._run_internal(session, f"CREATE TEMP VIEW public.{_sql.identifier(name)} AS {query}")
                self._registered[name.lower()] = (name, source, session)
            else:
                self._registered[name.lower()] = (name, source, session.register(name, source))

    def unregister(self, name: str) -> None:
        """Removes a registered frame or relation, if there is one of that name."""
        session = self._open_session()
        with self._lock:
            registered = self._registered.pop(name.lower(), None)
            if registered and self._is_registered(session, registered[0], registered[2]):
                if isinstance(registered[1], Relation):
                    self._run_internal(session, f"DROP VIEW IF EXISTS {_view_name(name)}")
                else:
                    session.deregister(registered[0])

    def create_function(
        self,
        name: str,
        function: Callable[..., Any],
        argument_types: Sequence[Any] | None = None,
        return_type: Any = None,
        *,
        type: Literal["native", "arrow"] = "native",
        null_handling: Literal["default", "special"] = "default",
        side_effects: bool = False,
    ) -> None:
        """Makes a Python function a scalar function of this connection, replacing an earlier one.

        Some types, such as `Decimal`, `UUID` and `dict`, need SQL names. JSON, UUID and ENUM are treated as VARCHAR.
        Floating-point results are rounded to their type, except in map keys. A dictionary is a MAP or a STRUCT. A MAP
        result needs pyarrow, as does a STRUCT whose keys are not in the declared order.

        Outside `try(...)`, an exception fails the statement. Ctrl-C usually stops it after the current call.

        Args:
            argument_types: SQL type names or Python types; by default, the function's annotations.
            return_type: The same for the result. A value that it cannot hold is an error.
            type: With "arrow", the function takes pyarrow arrays and returns one of the same length.
            null_handling: With "special", the function also gets the rows with a NULL argument.
            side_effects: Whether it must be called for every row, even with the same arguments.
        """
        if type not in ("native", "arrow") or null_handling not in ("default", "special"):
            raise ProgrammingError('type must be "native" or "arrow", and null_handling "default" or "special"')
        if not callable(function):
            raise ProgrammingError(f"cannot create the function: {function!r} is not callable")
        types = _functions.sql_types(function, argument_types, return_type)
        if type == "arrow" and len(types) == 1:
            raise ProgrammingError("a function on Arrow arrays needs an argument", ['use type="native"'])
        call = _functions.Function(function, type == "arrow", null_handling == "special", self._executions.handles)
        self._declare_function(name.lower(), types, side_effects, call)

    def remove_function(self, name: str) -> None:
        """Removes a function that `create_function` has added."""
        session = self._open_session()
        with self._lock:
            if not self._functions.pop(name.lower(), None):
                raise ProgrammingError(f"function `{name}` was not added by create_function")
            session.remove_function(name)

    def interrupt(self) -> None:
        """Cancels the running statements. Call it from another thread."""
        for execution in self._executions.live():
            execution.handle.cancel()

    def begin(self) -> None:
        """Starts a transaction. Without one, each statement is committed when it ends."""
        self._run("BEGIN", None)

    def commit(self) -> None:
        """Commits the transaction, if there is one."""
        if self._is_in_transaction():
            self._run("COMMIT", None)
        self._has_written = False

    def rollback(self) -> None:
        """Undoes the transaction. Without one, fails if a statement has written since the last `commit`."""
        if self._is_in_transaction():
            self._run("ROLLBACK", None)
        elif self._has_written:
            raise _transactions.already_committed()

    def close(self) -> None:
        """Cancels the running statements, discards an open transaction and stops the engine."""
        loses_changes = False
        if self._process_id == os.getpid():
            loses_changes = self._session is not None and self._session.transaction_status() == "changed"
            for execution in self._executions.live():
                execution.close()
        self._session = None
        self._last = threading.local()
        self._registered.clear()
        self._functions.clear()
        if loses_changes:
            warn(Note("the open transaction was rolled back: call commit() before close()", "rolled_back"))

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

    def _type_names(self, table: Table) -> list[str]:
        """The types of `types` and `description`."""
        return [sql_type(arrow_type) for _, arrow_type in table.fields()]

    def _describe_columns(self, table: Table) -> Description:
        """The `description` of a cursor or a relation."""
        columns = zip(table.fields(), self._type_names(table))
        return [(name, kind, None, None, None, None, None) for (name, _), kind in columns]

    def _is_in_transaction(self) -> bool:
        return self._open_session().transaction_status() != "idle"

    def _is_registered(self, session: Session, name: str, registration: Session | Registration) -> bool:
        """False once a statement has dropped, renamed or replaced the table of a frame or the view of a relation."""
        if isinstance(registration, Registration):
            return session.is_registered(name, registration)
        try:
            definition = self._run_internal(session, f"SHOW CREATE VIEW {_view_name(name)}")
        except Error as error:
            if error.code == "in_failed_sql_transaction":
                return self._is_registered(session.committed_view(), name, registration)
            if error.code == "undefined_table":
                return False
            raise
        return str(_values.column(definition, 0)[0]).endswith(_view_marker(name))

    def _new_last_cursor(self) -> Cursor:
        cursor = Cursor(self)
        self._last.state = cursor._state
        return cursor

    def _last_cursor(self) -> Cursor:
        cursor = Cursor(self)
        cursor._state = getattr(self._last, "state", None) or CursorState()
        return cursor

    def _logical_types(self) -> LogicalTypes:
        return self._last_cursor()._logical_types()

    def _frame_categories(self) -> list[list[str]]:
        return self._last_cursor()._frame_categories()

    def _read_all(self, large_strings: bool = False) -> Table:
        return self._last_cursor()._read_all(large_strings)

    def _read_in_batches(self, rows: int) -> tuple[Table, Iterator[Table]]:
        return self._last_cursor()._read_in_batches(rows)

    def _declare_function(self, name: str, types: list[str], is_volatile: bool, call: _functions.Function) -> None:
        session, labels = self._open_session(), [types[0], *map(str, range(len(types)))]
        casts = (f"CAST(NULL AS {each}) AS {_sql.identifier(label)}" for each, label in zip(types, labels))
        with self._lock:
            header = self._run_internal(session, f"SELECT {', '.join(casts)}")
            call.declare(header)
            session.create_function(name, header, is_volatile, call)
            self._functions[name] = (types, is_volatile, call)

    def _run_internal(self, session: Session, sql: str) -> Table:
        """Runs a statement that does not count as a write."""
        with with_sql(sql):
            return self._new_execution({}).start(session, session.parse(sql)[0], {}, sys.maxsize)

    def _run(self, query: str, params: Params | None, inputs: dict[str, Input] | None = None) -> Outcome:
        """Runs a script, and returns the outcome of its last statement."""
        with with_sql(query):
            script = Script(self._open_session(), query, params)
            for statement in script.statements:
                outcome = self._run_statement(script, statement, inputs)
        return outcome

    def _run_statement(
        self,
        script: Script,
        statement: Statement,
        inputs: dict[str, Input] | None = None,
        checked: Statement | None = None,
    ) -> Outcome:
        """`checked` is the same statement with a check attached."""
        if self._shared_as:
            _transactions.refuse(statement, f"the connections to `{self._shared_as[0]}`")
        values = script.values
        inputs = inputs or self._find_variables(self._open_session(), statement)
        execution, table = self._start(checked or statement, values, inputs)
        self._has_written |= execution.is_write and not self._is_in_transaction()
        while statement is not script.statements[-1] and not execution.is_finished:
            with contextlib.suppress(Restarted):
                execution.read(ROWS_READ_AT_ONCE, may_restart=True)
        execution.warn()
        has_count = statement.gives_count() and len(table) == 1
        return execution, table, _values.column(table, 0)[0] if has_count else -1

    def _start(self, statement: Statement, values: dict[str, Any], inputs: dict[str, Input]) -> tuple[Execution, Table]:
        """Runs a write to its end, and a query until its first rows."""
        execution = self._new_execution(inputs)
        effect = self._open_session().effect(statement)
        execution.is_write = effect == "write"
        session = with_inputs(self, inputs, only_reads=effect == "read")
        if inputs or self._registered:
            registered = (self._registered.get(name.lower()) for name in statement.table_names())
            execution.frame_categories = frame_categories([*inputs.values(), *(each[1] for each in registered if each)])
        table = execution.start(session, statement, values, sys.maxsize if execution.is_write else ROWS_READ_AT_ONCE)
        if self._functions and re.match(r"(RE)?SET [^']*TIME.?ZONE", _words(statement)):
            # The Arrow type of a TIMESTAMPTZ includes the session time zone.
            for name, declaration in list(self._functions.items()):
                self._declare_function(name, *declaration)
        return execution, table

    def _new_execution(self, inputs: dict[str, Input]) -> Execution:
        _functions.check_not_called_by(self._executions.handles)
        execution = Execution(self._shows_progress, [inputs, list(self._registered.values())], self._checks_thread)
        self._executions.add(execution)
        return execution

    def _to_input(self, name: str, frame: object) -> Input:
        return frame if isinstance(frame, Relation) else _frames.to_source(name, frame, self._spill_dir)

    def _find_inputs(self, statement: Statement) -> dict[str, Input]:
        """The registered frames and the variables that a relation keeps."""
        session, registered = self._open_session(), self._registered.copy()
        named = {name: registered[name.lower()] for name in statement.table_names() if name.lower() in registered}
        inputs = {name: each[1] for name, each in named.items() if self._is_registered(session, each[0], each[2])}
        return inputs | self._find_variables(session, statement)

    def _find_variables(self, session: Session, statement: Statement) -> dict[str, Input]:
        """The caller's frames that the statement names and that no table or view hides."""
        names = session.undefined_names(statement) if self._reads_variables else []
        if not names:
            return {}
        frame = caller()[0]
        scopes = [frame.f_locals, frame.f_globals]
        found = {name: variable for name in names if (variable := _frames.find_variable(name, scopes))}
        if found and re.match(r"CREATE (OR REPLACE )?(TEMP\w* )?(MATERIALIZED )?VIEW ", _words(statement)):
            name, _ = next(iter(found.values()))
            hint = f"call register({name!r}, {name}) first, or copy the rows with CREATE TABLE"
            raise ProgrammingError(f"a view cannot refer to the variable `{name}`", [hint])
        # A stream that has two names is read once.
        distinct = {id(variable[1]): variable for variable in found.values()}
        inputs = {key: self._to_input(*variable) for key, variable in distinct.items()}
        return {name: inputs[id(value)] for name, (_, value) in found.items()}


def connect(
    catalog: Path | None = None,
    read_only: bool = False,
    config: Mapping[str, Any] | None = None,
    *,
    database: Path | None = None,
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

    Connections to ":memory:name" also share settings, registered frames and functions, and cannot start a transaction.
    They must have the same options, apart from `variables` and `progress`.

    `config` also takes DuckDB's `access_mode`. With `read_only`, temporary views and registered frames still work.
    Progress appears after two seconds. Up to eight concurrent statements get `threads` threads each.

    Args:
        catalog: The directory that stores tables, views and macros. By default they are in memory.
            The open connections to ":memory:name" share one database in memory.
        read_only: Whether to refuse statements that write to tables or files.
        config: Settings by name, and DuckDB's names for `threads`, `memory` and `spill_dir`.
        database: Another name for `catalog`.
        memory: The memory limit, such as "4GB", or a number of bytes.
        threads: The number of threads; by default one per core.
        cluster: The address of a scheduler, such as "df://host:50050".
        cluster_key: The key file of the cluster; by default $SWATH_CLUSTER_KEY, or ~/.config/swath/cluster.key.
        timeout: The time limit of each statement, in seconds.
        spill_dir: The directory for spill files.
        allow_dirs: The only directories and URLs that statements may read and write.
        storage_options: Object store options, such as "aws_region", which override the environment.
        cache: Whether to use the file statistics cache on disk.
        progress: Whether long statements show progress; by default only in a terminal or notebook.
        variables: Whether statements can read the caller's data frames by variable name.
    """
    if catalog is not None and database is not None:
        raise ProgrammingError("`catalog` and `database` are the same argument", ["pass only one of them"])
    catalog = database if catalog is None else catalog
    arguments: dict[str, Any] = dict(threads=threads, memory=memory, spill_dir=spill_dir, read_only=read_only or None)
    config = _config.merge(config or {}, arguments)
    threads, memory, spill_dir, read_only = arguments.values()
    for name, number in (("threads", threads), ("timeout", timeout)):
        if number is not None and not number > 0:
            raise ProgrammingError(f"{name} must be positive, not {number}")
    if isinstance(allow_dirs, (str, os.PathLike)):
        allow_dirs = [allow_dirs]
    if allow_dirs is not None and not allow_dirs:
        raise ProgrammingError("allow_dirs must name at least one directory")
    home = os.path.expanduser("~")
    location = os.path.expanduser(catalog or ":memory:")
    is_named = isinstance(catalog, str) and bool(re.match(":memory:.", catalog)) and not os.path.isdir(catalog)
    is_in_memory = is_named or catalog in (None, "", ":memory:")
    if read_only and not is_in_memory and "://" not in location and not os.path.exists(location):
        raise IOException(f"the catalog {location} does not exist", ["to create it, connect without read_only"])
    settings = {
        "catalog": None if is_in_memory else location,
        "memory": None if memory is None else str(memory),
        "threads": threads,
        "timeout_ms": None if timeout is None else max(1, round(min(timeout, 1e9) * 1000)),
        "cluster": cluster,
        "cluster_key": cluster_key or None,
        "spill_dir": spill_dir,
        "cache_dir": _cache_dir(home) if cache else None,
        "home": home if os.path.isabs(home) else None,
        "allow_dirs": None if allow_dirs is None else list(allow_dirs),
        "storage_options": {name.lower(): value for name, value in (storage_options or {}).items()},
    }
    shared_as = (location, (settings, config, bool(read_only))) if is_named else None
    with _named_lock if is_named else contextlib.nullcontext():
        session = _find_shared_session(*shared_as) if shared_as else None
        connection = Connection(session or Session(settings), progress, variables, spill_dir)
        if not session:
            for name, value in config.items():
                connection.sql(f"SET {'.'.join(map(_sql.identifier, name.split('.')))} = {_sql.literal(value)}")
            if read_only:
                connection._open_session().refuse_writes()
        connection._shared_as = shared_as
        if is_named:
            connection._executions.shared = _named_executions.setdefault(location, Executions())
    return connection


def _find_shared_session(name: str, options: object) -> Session | None:
    for connection in list(_connections):
        session, shared_as = connection._session, connection._shared_as
        if session and shared_as and shared_as[0] == name and connection._process_id == os.getpid():
            if shared_as[1] != options:
                raise InterfaceError(f"`{name}` is open with other options", ["pass the same options each time"])
            return session
    return None


def _view_name(name: str) -> str:
    """The full name of the view of a registered relation, which a TEMP table does not hide."""
    return f"datafusion.public.{_sql.identifier(name)}"


def _view_marker(name: str) -> str:
    """The alias that ends the view of a registered relation, and distinguishes it from other views of that name."""
    return _sql.identifier(f"__registered_{name.lower()}")


def _words(statement: Statement) -> str:
    """The text in upper case, with one space between words."""
    return " ".join(statement.text().upper().split())


def _is_setting(session: Session, statement: Statement) -> bool:
    return bool(re.match(_SETTING_KEYWORD, _words(statement))) and not session.only_reads(statement)


def _cache_dir(home: str) -> str | None:
    """The cache directory of the command line."""
    bases = (os.environ.get("XDG_CACHE_HOME", ""), os.path.join(home, ".cache"))
    return next((os.path.join(base, "swath") for base in bases if os.path.isabs(base)), None)


@atexit.register
def _close_all() -> None:
    """Stops the engines while their threads can still call Python, and deletes their spill files."""
    for connection in list(_connections):
        connection.close()
