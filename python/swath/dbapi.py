"""A strict DB-API 2.0 driver, for tools that rely on the letter of PEP 249.

Unlike with `swath.connect`, the count of a write is not a result set, and closing twice is an error.

The count of a write is in `rowcount`, and the exceptions are also attributes of a connection.
"""

from __future__ import annotations

from typing import Any

from . import (  # noqa: F401 (PEP 249 requires these of the module)
    BINARY,
    DATETIME,
    NUMBER,
    ROWID,
    STRING,
    Binary,
    DatabaseError,
    DataError,
    Date,
    DateFromTicks,
    Error,
    IntegrityError,
    InterfaceError,
    InternalError,
    NotSupportedError,
    OperationalError,
    ProgrammingError,
    Time,
    TimeFromTicks,
    Timestamp,
    TimestampFromTicks,
    Warning,
    apilevel,
    paramstyle,
    threadsafety,
)
from . import _connection, _cursor, _to_sql, _transactions
from ._execution import Outcome, Script, with_sql
from ._params import Params
from ._swath import Statement


class Connection:
    """A handle on a `swath.Connection`, which is `native`. Several handles can share one."""

    Warning = Warning
    Error = Error
    InterfaceError = InterfaceError
    DatabaseError = DatabaseError
    DataError = DataError
    OperationalError = OperationalError
    IntegrityError = IntegrityError
    InternalError = InternalError
    ProgrammingError = ProgrammingError
    NotSupportedError = NotSupportedError

    def __init__(self, native: _connection.Connection, *, closes_native: bool = False) -> None:
        self.native = native
        #: Whether the caller expects each statement to commit, so that `rollback` has nothing to undo.
        self.autocommit = False
        self._closes_native = closes_native
        self._has_written = False
        self._is_closed = False

    def cursor(self) -> Cursor:
        """A new cursor."""
        self._check_open()
        return Cursor(self)

    def commit(self) -> None:
        """Commits the transaction that `BEGIN` has started, if there is one."""
        self._check_open()
        if self._is_in_transaction():
            self.native.commit()
        self._has_written = False

    def rollback(self) -> None:
        """Undoes the transaction. Without one, fails if this handle has written since the last `commit`."""
        self._check_open()
        if self._is_in_transaction():
            self.native.rollback()
        elif self._has_written:
            raise _transactions.already_committed()

    def close(self) -> None:
        """Closes the handle, and stops the engine if `connect` started it."""
        self._check_open()
        self._is_closed = True
        if self._closes_native:
            self.native.close()

    def __enter__(self) -> Connection:
        return self

    def __exit__(self, *_: object) -> None:
        if not self._is_closed:
            self.close()

    def _is_in_transaction(self) -> bool:
        return self._closes_native and self.native._is_in_transaction()

    def _run(self, script: Script) -> Outcome:
        for statement in [] if self._closes_native else script.statements:
            _transactions.refuse(statement, "the handles of this connection")
        for statement in script.statements:
            outcome = self._run_statement(script, statement)
        return outcome

    def _run_statement(self, script: Script, statement: Statement, checked: Statement | None = None) -> Outcome:
        is_write = self.native._open_session().effect(statement) == "write"
        try:
            return self.native._run_statement(script, statement, checked=checked)
        except Exception:
            # Only an interrupt can arrive after the commit.
            is_write = False
            raise
        finally:
            self._has_written |= is_write and not self.autocommit and not self._is_in_transaction()

    def _check_open(self) -> None:
        if self._is_closed:
            raise InterfaceError("the connection is closed")


class Cursor(_cursor.Cursor):
    """A cursor that has a result set only after a query or `RETURNING`."""

    def __init__(self, connection: Connection) -> None:
        super().__init__(connection.native)
        self.connection: Any = connection

    def execute(self, operation: str, parameters: Params | None = None) -> Cursor:
        """Runs statements, with a sequence of parameters for `?` or a mapping for `$name`."""
        self._reset()
        operation = _to_sql.translate(operation) if _to_sql.is_caller() else operation
        with with_sql(operation):
            outcome = self.connection._run(Script(self._native._open_session(), operation, parameters))
        self._set_result(outcome)
        if self.rowcount >= 0:
            self._discard_result()
            self.description = None
        elif outcome[0].is_write and self._state.pending is not None:
            self.rowcount = len(self._state.pending)
        return self

    def _check_open(self) -> None:
        self.connection._check_open()
        super()._check_open()


def connect(catalog: _connection.Path | None = None, **options: Any) -> Connection:
    """Starts an engine. The arguments are those of `swath.connect`."""
    return Connection(_connection.connect(catalog, **options), closes_native=True)
