"""A strict DB-API 2.0 driver, for tools that rely on the letter of PEP 249.

Unlike with `swath.connect`, the count of a write is not a result set, closing twice is an error,
and `executemany` inserts rows in batches.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator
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
from ._execution import with_sql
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

    @contextlib.contextmanager
    def _running(self, statements: list[Statement]) -> Iterator[_connection.Connection]:
        """The native connection on which statements run until their first rows."""
        for statement in [] if self._closes_native else statements:
            _transactions.refuse(statement, "the handles of this connection")
        yield self.native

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
            statements = self._native._open_session().parse(operation)
            writes = [_connection._may_write(each) for each in statements]
            with self.connection._running(statements) as native:
                # The first statements of a script stay in effect if a later one fails.
                self._record_write(any(writes[:-1]))
                try:
                    self._execute_on(native, operation, parameters)
                except (Warning, KeyboardInterrupt):
                    # These can arrive after the commit.
                    self._record_write(any(writes))
                    raise
                self._record_write(writes[-1])
        if self.rowcount >= 0:
            self._discard_result()
            self.description = None
        elif writes[-1] and self._state.pending is not None:
            self.rowcount = len(self._state.pending)
        return self

    def executemany(self, operation: str, seq_of_parameters: Iterable[Params]) -> Cursor:
        """Runs a statement for each set of parameters. Each batch of a plain INSERT takes effect on its own."""
        self._execute_in_batches(operation, seq_of_parameters)
        return self

    def _record_write(self, is_write: bool) -> None:
        handle = self.connection
        handle._has_written |= is_write and not handle.autocommit and not handle._is_in_transaction()

    def _check_open(self) -> None:
        self.connection._check_open()
        super()._check_open()


def connect(catalog: _connection.Path | None = None, **options: Any) -> Connection:
    """Starts an engine. The arguments are those of `swath.connect`."""
    return Connection(_connection.connect(catalog, **options), closes_native=True)
