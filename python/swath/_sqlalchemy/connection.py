"""The connections of an engine, which take turns in the transaction of the session that they share.

A connection begins the transaction with its first write. Until it ends, the others read the committed
state, and their writes wait.
"""

from __future__ import annotations

import contextlib
import copy
import itertools
import re
import sys
import threading
import weakref
from collections.abc import Iterator

from .. import _connection, _sql, _transactions, _values, dbapi
from .._errors import Error, TransactionException
from .._swath import Statement
from .tables import TableName, find_called, find_named, find_replaced, find_variable, has_subquery, parse_search_path

AUTOCOMMIT, READ_UNCOMMITTED = "AUTOCOMMIT", "READ UNCOMMITTED"
READ_COMMITTED, SERIALIZABLE = "READ COMMITTED", "SERIALIZABLE"
WAIT_SECONDS = 30.0


class _Turns:
    """What the connections of one session share. Transactions begin and end under its lock."""

    def __init__(self) -> None:
        self.lock = threading.Condition()
        # The connection that has the transaction, and the thread that last used it.
        self.owner: Connection | None = None
        self.owner_thread = 0
        # The statements that are starting on the session while it has no transaction.
        self.outside_count = 0
        # Each commit makes a new version. A table has that of the last commit that replaced its rows.
        self.version = 0
        self.table_versions: dict[TableName, int] = {}

    def record_commit(self, replaced: set[TableName]) -> None:
        self.version += 1
        self.table_versions.update(dict.fromkeys(replaced, self.version))


_turns: weakref.WeakKeyDictionary[_connection.Connection, _Turns] = weakref.WeakKeyDictionary()
_turns_lock = threading.Lock()


class Connection(dbapi.Connection):
    """A handle with an isolation level."""

    def __init__(self, native: _connection.Connection, level: str = READ_COMMITTED) -> None:
        super().__init__(native)
        self.level = level
        # Since its last commit: the version at its first read of each table, and the tables it has changed.
        self._read: dict[TableName, int] = {}
        self._replaced: set[TableName] = set()
        # The engine does not know of a write that has failed on its parameters.
        self._has_failed = False
        with _turns_lock:
            if native not in _turns:
                # SQLAlchemy puts every statement in a transaction, also those that have no rollback.
                native._run_internal(native._open_session(), "SET swath.immediate_file_writes = on")
            self._turns = _turns.setdefault(native, _Turns())

    def commit(self) -> None:
        with self._ending():
            if self._has_failed and self._is_in_transaction():
                super().rollback()
                # pandas commits while the error of a write is raised, and that error says more.
                if sys.exc_info()[0] is None:
                    message = "cannot commit: a write of the transaction failed"
                    raise _error(message, "the transaction was rolled back", "in_failed_sql_transaction", "25P02")
            self._turns.record_commit(self._replaced)
            super().commit()

    def rollback(self) -> None:
        with self._ending():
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
    def _ending(self) -> Iterator[None]:
        with self._turns.lock:
            try:
                yield
            finally:
                if not self._is_in_transaction():
                    self._read, self._replaced, self._has_failed = {}, set(), False
                    self._release()

    def _release(self) -> None:
        if self._turns.owner is self:
            self._turns.owner = None
        self._turns.lock.notify_all()

    @contextlib.contextmanager
    def _running(self, statements: list[Statement]) -> Iterator[_connection.Connection]:
        turns, native = self._turns, self.native
        normalized = [_connection._words(each) for each in statements]
        is_control = any(map(_transactions.is_control, statements))
        writes = any(map(_connection._may_write, statements)) or any("NEXTVAL(" in sql for sql in normalized)
        queries = [] if writes else list(filter(native._open_session().only_reads, statements))
        only_reads = not writes and len(queries) == len(statements)
        is_transactional = self.level in (READ_COMMITTED, SERIALIZABLE)
        begins = is_transactional and (writes or is_control or self.level == SERIALIZABLE and only_reads)
        has_names = any(each.table_names() for each in statements)
        assignments = list(filter(find_variable, statements))
        read = {table for each in queries + assignments for table in find_named(each)} if is_transactional else set()
        read_at_end = self._find_read_after_control(statements) if is_transactional and is_control else set()
        replaced = {table for each in statements for table in find_replaced(each)} if writes else set()
        with turns.lock:
            assigns_read = turns.owner not in (None, self) and any(map(self._may_read, assignments))
            can_use_view = only_reads or assigns_read and len(assignments) == len(statements)
            # Any other statement that reads would see the changes of the owner.
            is_setting = not has_names and not queries and not assigns_read
            if turns.owner is not self and (writes or is_control or begins or not (can_use_view or is_setting)):
                self._wait(is_exclusive=begins or is_control)
            self._check_unchanged(replaced)
            self._read = dict.fromkeys(read, turns.version) | self._read
            if turns.owner is None and (begins or is_control):
                self._begin(is_implicit=begins and not re.match("BEGIN|START", normalized[0]))
            if turns.owner is self:
                turns.owner_thread = threading.get_ident()
            elif turns.owner and can_use_view:
                native = copy.copy(native)
                native._session = native._open_session().committed_view()
            is_outside = turns.owner is None
            turns.outside_count += is_outside
        try:
            # No other commit may come between the reads of a script and the version that is recorded for them.
            with turns.lock if is_control else contextlib.nullcontext():
                with self._ending() if is_control else contextlib.nullcontext():
                    # The statements after a COMMIT may fail, so it is recorded before the script runs.
                    if commits := [at for at, sql in enumerate(normalized) if re.match("COMMIT|END", sql)]:
                        turns.record_commit(self._replaced.union(*map(find_replaced, statements[: commits[-1]])))
                    yield native
                with turns.lock:
                    if turns.owner is self:
                        self._replaced |= replaced
                    else:
                        turns.record_commit(replaced)
                    self._read = dict.fromkeys(read_at_end, turns.version) | self._read
            if native is not self.native:
                self._copy_variables(native, assignments)
            self._has_failed &= not any(sql.startswith("ROLLBACK") for sql in normalized)
        except (Error, TypeError, ValueError):
            self._has_failed |= writes and turns.owner is self
            raise
        finally:
            with turns.lock:
                turns.outside_count -= is_outside
                turns.lock.notify_all()

    def _copy_variables(self, view: _connection.Connection, assignments: list[Statement]) -> None:
        """Takes over the variables that were set on a view of the committed state."""
        for variable in filter(None, map(find_variable, assignments)):
            value = view.query(f"SELECT getvariable({_sql.literal(variable)})")
            self.native._run(f"SET VARIABLE {_sql.identifier(variable)} = (FROM __value)", None, {"__value": value})

    def _find_read_after_control(self, statements: list[Statement]) -> set[TableName]:
        """The tables that a script reads after its last COMMIT or ROLLBACK, and so in the next transaction."""
        session = self.native._open_session()
        last = itertools.takewhile(lambda each: not _transactions.is_control(each), reversed(statements))
        return {table for each in last if session.only_reads(each) or find_variable(each) for table in find_named(each)}

    def _may_read(self, assignment: Statement) -> bool:
        """Whether the value of a SET VARIABLE has a subquery, or calls a macro, which can have one."""
        if has_subquery(assignment):
            return True
        if not (called := find_called(assignment)):
            return False
        sql = "SELECT lower(function_name) FROM duckdb_functions() WHERE NOT internal"
        return not called.isdisjoint(_values.column(self.native._run_internal(self.native._open_session(), sql), 0))

    def _wait(self, is_exclusive: bool) -> None:
        turns = self._turns
        # A thread that waits cannot end its own transaction.
        seconds = 0 if turns.owner and turns.owner_thread == threading.get_ident() else WAIT_SECONDS
        if not turns.lock.wait_for(lambda: not turns.owner and not (is_exclusive and turns.outside_count), seconds):
            hint = "commit or roll back the other connection first"
            raise _error("another connection of this engine has a write in progress", hint)

    def _check_unchanged(self, tables: set[TableName]) -> None:
        for table in sorted(tables):
            reads = (version for each, version in self._read.items() if self._may_be_same(each, table))
            first_read = min(reads, default=self._turns.version)
            changed = (each for each, version in self._turns.table_versions.items() if version > first_read)
            if any(self._may_be_same(each, table) for each in changed):
                hint = "roll back, and run the transaction again"
                raise _error(f"another connection has changed `{table[1]}` after this transaction read it", hint)

    def _may_be_same(self, first: TableName, second: TableName) -> bool:
        if first == second:
            return True
        if first[1] != second[1] or (first[0] and second[0]):
            return False
        setting = self.native._run_internal(self.native._open_session(), "SELECT current_setting('search_path')")
        return (first[0] or second[0]) in parse_search_path(_values.column(setting, 0)[0] or "")

    def _begin(self, is_implicit: bool) -> None:
        if is_implicit:
            sql = "BEGIN ISOLATION LEVEL SERIALIZABLE" if self.level == SERIALIZABLE else "BEGIN"
            self.native._run(sql, None)
        self._turns.owner = self


def _error(message: str, hint: str, code: str = "serialization_failure", sqlstate: str = "40001") -> Error:
    error = TransactionException(message, [hint])
    error.code, error.sqlstate = code, sqlstate
    return error
