from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
from conftest import ENDLESS
from psycopg import errors
from test_security import write_users

RUNNING = "FROM pg_stat_activity WHERE state = 'active' AND pid <> pg_backend_pid()"


@contextmanager
def endless_statement(connection, observer, shown=ENDLESS):
    """Gives the process ID of a running statement, which the block must cancel."""
    pid = connection.info.backend_pid
    with ThreadPoolExecutor() as pool:
        statement = pool.submit(connection.execute, ENDLESS)
        try:
            while observer.execute(f"SELECT pid, query {RUNNING}").fetchall() != [(pid, shown)]:
                assert not statement.done()
            yield pid
            assert isinstance(statement.exception(60), errors.QueryCanceled)
        finally:
            connection.cancel()


def test_only_an_administrator_sees_and_cancels_other_users(serve, tmp_path):
    users = write_users(tmp_path / "users", root="read", ann="read", bob="write")
    server = serve("--users", users, "--admin", "root", password=None)
    root, ann, bob = (
        server.connect(user=name, password=f"{name}'s päss") for name in ["root", "ann", "bob"]
    )
    without_literals = "SELECT max(i * ? % ?) FROM range(?) t(i)"
    with root, ann, bob, endless_statement(ann, root, without_literals) as pid:
        assert bob.execute("SELECT usename FROM pg_stat_activity").fetchall() == [("bob",)]
        assert bob.execute("SELECT pg_cancel_backend(%s)", [pid]).fetchall() == [(False,)]
        canceled = root.execute(f"SELECT usename, pg_cancel_backend(pid) {RUNNING}")
        assert canceled.fetchall() == [("ann", True)]


def test_only_the_rows_of_a_result_are_canceled(serve):
    server = serve()
    with server.connect() as busy, server.connect() as other, endless_statement(busy, other) as pid:
        call = f"pg_cancel_backend({pid})"
        for sql in [f"SELECT {call}", f"VALUES ({call})"]:
            other.pgconn.prepare(b"", sql.encode())
            other.pgconn.describe_prepared(b"")
        other.pgconn.exec_(f"EXPLAIN SELECT {call}".encode())
        assert other.execute(f"SELECT {call} FROM pg_stat_activity WHERE pid < 0").fetchall() == []
        with pytest.raises(errors.Error, match="outermost SELECT"):
            other.execute(
                "SELECT pg_cancel_backend(pid) FROM pg_stat_activity ORDER BY pid LIMIT 1"
            )
        oldest = f"SELECT pid {RUNNING} ORDER BY query_start LIMIT 1"
        canceled = other.execute(f"SELECT pg_cancel_backend(pid) FROM ({oldest}) oldest")
        assert canceled.fetchall() == [(True,)]
