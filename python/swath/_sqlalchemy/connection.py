"""The connections of an engine, which take turns in the transaction of the session that they share.

A connection begins the transaction with its first write. Until it ends, the others read the committed
state, and their writes wait. The engine says what each statement does, and detects lost updates.

For that check, every statement that can update or remove rows counts as a change, including DROP TABLE, ALTER TABLE and
an overwrite of files.
"""

from __future__ import annotations

import contextlib
import copy
import sys
import threading
import weakref
from collections.abc import Iterator

from .. import _connection, _sql, dbapi
from .._errors import Error, NotSupportedError, TransactionException
from .._execution import Outcome, Script
from .._swath import Statement, UpdateCheck

AUTOCOMMIT, READ_UNCOMMITTED = "AUTOCOMMIT", "READ UNCOMMITTED"
READ_COMMITTED, SERIALIZABLE = "READ COMMITTED", "SERIALIZABLE"
WAIT_SECONDS = 30.0
_NEEDS_SESSION = ("25006", "42704")


class _Turns:
    """What the connections of one session share. Transactions begin and end under its lock."""

    def __init__(self) -> None:
        self.lock = threading.Condition()
        # The connection that has the transaction, and the thread that last used it.
        self.owner: Connection | None = None
        self.owner_thread = 0
        # The statements that are starting on the session while it has no transaction.
        self.outside_count = 0
        self.update_check = UpdateCheck()


_turns: weakref.WeakKeyDictionary[_connection.Connection, _Turns] = weakref.WeakKeyDictionary()
_turns_lock = threading.Lock()


class Connection(dbapi.Connection):
    """A handle with an isolation level."""

    def __init__(self, native: _connection.Connection, level: str = READ_COMMITTED) -> None:
        super().__init__(native)
        # A handle may move between threads, and never joins the transaction of another.
        native._checks_thread = False
        self.level = level
        # The engine does not know of a write that has failed on its parameters.
        self._has_failed = False
        with _turns_lock:
            if native not in _turns:
                # SQLAlchemy puts every statement in a transaction, also those that have no rollback.
                native._run_internal(native._open_session(), "SET swath.immediate_file_writes = on")
            self._turns = _turns.setdefault(native, _Turns())
        self._update_check = self._turns.update_check.new_client()

    def commit(self) -> None:
        with self._ending(commits=True):
            if self._has_failed and self._is_in_transaction():
                super().rollback()
                # pandas commits while the error of a write is raised, and that error says more.
                if sys.exc_info()[0] is None:
                    message = "cannot commit: a write of the transaction failed"
                    raise _error(message, "the transaction was rolled back", "in_failed_sql_transaction", "25P02")
            super().commit()

    def rollback(self) -> None:
        with self._ending(commits=False):
            super().rollback()

    def close(self) -> None:
        if self._is_in_transaction():
            with contextlib.suppress(Error):
                self.rollback()
        super().close()

    def has_changes(self) -> bool:
        """Whether a rollback would undo something."""
        return self._is_in_transaction() and self.native._open_session().transaction_status() == "changed"

    def _is_in_transaction(self) -> bool:
        return self._turns.owner is self and self.native._session is not None and self.native._is_in_transaction()

    @contextlib.contextmanager
    def _ending(self, commits: bool) -> Iterator[None]:
        with self._turns.lock:
            try:
                yield
            except BaseException:
                # Some writes may have taken effect.
                commits = True
                raise
            finally:
                if not self._is_in_transaction():
                    self._update_check.end_transaction(commits)
                    self._has_failed = False
                    if self._turns.owner is self:
                        self._turns.owner = None
                    self._turns.lock.notify_all()

    def _run(self, script: Script) -> Outcome:
        may_begin = self.level in (READ_COMMITTED, SERIALIZABLE)
        for statement in script.statements:
            step = statement.transaction_step()
            outcome = (self._run_control if step else self._run_in_turn)(script, statement, may_begin)
            # After a script has ended the transaction, each of its statements commits by itself.
            may_begin &= step not in ("commit", "rollback")
        return outcome

    def _run_control(self, script: Script, statement: Statement, may_begin: bool) -> Outcome:
        step = statement.transaction_step()
        with self._turns.lock:
            self._take_turn(begins=may_begin and step != "begin")
            with self._ending(commits=step == "commit"):
                outcome = self._run_statement(script, statement)
                self._has_failed &= step != "rollback_to"
                return outcome

    def _run_in_turn(self, script: Script, statement: Statement, may_begin: bool, waits: bool = False) -> Outcome:
        turns, effect = self._turns, self.native._open_session().effect(statement)
        writes, reads = effect == "write", effect == "read" or statement.assigned_variable() is not None
        begins = may_begin and (writes or reads and self.level == SERIALIZABLE)
        view = None
        with turns.lock:
            if begins or turns.owner is self:
                self._take_turn(begins)
            elif writes or waits:
                self._wait(is_exclusive=False)
            elif reads and turns.owner:
                view = copy.copy(self.native)
                view._session = view._open_session().committed_view()
            # Under the lock, so that the check knows which commits the statement sees.
            is_checked = writes or self.level in (READ_COMMITTED, SERIALIZABLE)
            checked = statement.with_update_check(self._update_check) if is_checked else None
            is_outside = turns.owner is None
            turns.outside_count += is_outside
        if view is not None:
            return self._run_on_view(view, script, statement, checked)
        try:
            return self._run_statement(script, statement, checked)
        except (Error, TypeError, ValueError):
            self._has_failed |= writes and turns.owner is self
            raise
        finally:
            with turns.lock:
                if is_outside and writes:
                    self._update_check.end_transaction(True)
                turns.outside_count -= is_outside
                turns.lock.notify_all()

    def _run_on_view(
        self, view: _connection.Connection, script: Script, statement: Statement, checked: Statement | None
    ) -> Outcome:
        """Reads the committed state while another connection has the transaction."""
        try:
            outcome = view._run_statement(script, statement, checked=checked)
        except Error as error:
            # Only the session itself has its prepared statements and can advance a sequence.
            if error.sqlstate not in _NEEDS_SESSION:
                raise
            return self._run_in_turn(script, statement, may_begin=False, waits=True)
        if (variable := statement.assigned_variable()) is not None:
            value = view.query(f"SELECT getvariable({_sql.literal(variable)})")
            assignment = f"SET VARIABLE {_sql.identifier(variable)} = (FROM __value)"
            try:
                self.native._run(assignment, None, {"__value": value})
            except NotSupportedError:
                # No query can give a variable this type, so the value is a constant and reads no table.
                return self._run_statement(script, statement)
        return outcome

    def _take_turn(self, begins: bool) -> None:
        if self._turns.owner is not self:
            self._wait(is_exclusive=True)
            if begins:
                self.native._run(f"BEGIN ISOLATION LEVEL {self.level}", None)
        self._turns.owner, self._turns.owner_thread = self, threading.get_ident()

    def _wait(self, is_exclusive: bool) -> None:
        turns = self._turns
        # A thread that waits cannot end its own transaction.
        seconds = 0 if turns.owner and turns.owner_thread == threading.get_ident() else WAIT_SECONDS
        if not turns.lock.wait_for(lambda: not turns.owner and not (is_exclusive and turns.outside_count), seconds):
            hint = "commit or roll back the other connection first"
            raise _error("another connection of this engine has a write in progress", hint)


def _error(message: str, hint: str, code: str = "serialization_failure", sqlstate: str = "40001") -> Error:
    error = TransactionException(message, [hint])
    error.code, error.sqlstate = code, sqlstate
    return error
