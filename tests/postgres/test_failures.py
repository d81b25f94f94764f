"""A lost connection is an error, and a statement that ends leaves nothing on the server."""

import contextlib
import os
import signal
import threading

import psycopg
import pytest
from support import Postgres


@contextlib.contextmanager
def blocked_view(db):
    """The view `blocked` gives 30,000 rows and then waits for a lock, which is held until the end."""
    # With the lock_timeout of a scan, a query that nobody cancels would end by itself.
    db.execute("""CREATE VIEW blocked AS
        SELECT i AS id, i % 3 AS part,
            CASE WHEN i > 30000 THEN set_config('lock_timeout', '0', true) || pg_advisory_xact_lock_shared(1) END AS waited
        FROM generate_series(1, 30001) i""")
    with db.server.connect(db.name) as holder:
        holder.execute("SELECT pg_advisory_lock(1)")
        yield


@pytest.mark.parametrize("failure", ["terminated", "canceled", "backend killed", "server stopped"])
def test_a_write_that_loses_its_source_commits_nothing(server, swath, failure):
    with contextlib.ExitStack() as stack:
        # PostgreSQL ends all connections when one of its processes is killed.
        if failure in ["backend killed", "server stopped"]:
            server = stack.enter_context(Postgres())
        db = stack.enter_context(server.create_database())
        stack.enter_context(blocked_view(db))
        swath.run("COPY (SELECT 0::INT AS id, 0::INT AS part) TO 'lake' (PARTITION_BY (part))")
        before = sorted(swath.directory.glob("lake/**/*.parquet"))
        copy = "COPY (SELECT id, part FROM pg.blocked) TO 'lake' (PARTITION_BY (part), REPLACE_PARTITIONS)"
        with swath.start(f"{db.attach}; {copy}") as process:
            backend = db.wait_for_blocked_backend()
            if failure == "terminated":
                db.execute(f"SELECT pg_terminate_backend({backend})")
            elif failure == "canceled":
                db.execute(f"SELECT pg_cancel_backend({backend})")
            elif failure == "backend killed":
                os.kill(backend, signal.SIGKILL)
            else:
                server.process.send_signal(signal.SIGQUIT)
            _, errors = process.communicate()
    assert process.returncode == 3, errors
    assert f"cannot read public.blocked from {db.shown}" in errors
    assert sorted(swath.directory.glob("lake/**/*.parquet")) == before
    assert swath.rows("SELECT id FROM 'lake'") == [(0,)]


@pytest.mark.parametrize(("sent", "code"), [(signal.SIGINT, 130), (signal.SIGKILL, -9)])
def test_a_signal_stops_the_remote_query(db, swath, sent, code):
    with blocked_view(db), swath.start(f"{db.attach}; COPY (FROM pg.blocked) TO 'out.parquet'") as process:
        db.wait_for_blocked_backend()
        process.send_signal(sent)
        assert process.wait() == code
        db.wait_for_no_backends()
    assert not (swath.directory / "out.parquet").exists()


def test_a_timeout_stops_the_remote_query(db, swath):
    with blocked_view(db):
        assert "time" in swath.error(db.attach, "SELECT sum(id) FROM pg.blocked", flags=["--timeout", "2s"])
        db.wait_for_no_backends()


def test_a_timeout_ends_the_wait_for_a_locked_table(db, swath):
    db.execute("CREATE TABLE t (id int)")
    with db.server.connect(db.name) as holder:
        holder.execute("BEGIN; LOCK t")
        assert "time" in swath.error(db.attach, "FROM pg.t", flags=["--timeout", "2s"])
        db.wait_for_no_backends()


def test_a_long_session_keeps_no_connection(db, swath):
    db.execute("CREATE TABLE t AS SELECT 1 AS id, 'infinity'::date AS day")
    with blocked_view(db), swath.serve("--allow-dir", db.shown) as session:
        for statement in [
            db.attach,
            "SELECT id FROM pg.t",
            "SELECT a.id FROM pg.t a JOIN pg.t b USING (id)",
            "SHOW TABLES FROM pg",
            "DESCRIBE pg.t",
            "EXPLAIN FROM pg.t",
            "CREATE TEMP VIEW v AS SELECT id FROM pg.t",
            "FROM v",
            # The filter keeps the limit from being pushed, so the server is still at work.
            "FROM pg.blocked WHERE id % 2 = 0 LIMIT 1",
            "BEGIN",
            "SELECT id FROM pg.t",
            "COMMIT",
        ]:
            session.execute(statement)
            db.wait_for_no_backends()
        session.execute("SELECT id FROM pg.t WHERE id = %s", [1], prepare=True)
        db.wait_for_no_backends()
        for statement in ["FROM pg.t", "FROM pg.nope", "SELECT nope FROM pg.t", "FROM postgres_query('pg', 'nope')"]:
            with pytest.raises(psycopg.Error):
                session.execute(statement)
            db.wait_for_no_backends()


@pytest.mark.parametrize("query", ["SELECT sum(id) FROM pg.blocked", "FROM pg.locked"])
def test_a_client_cancels_the_remote_query(db, swath, query):
    db.execute("CREATE TABLE locked (id int)")
    with blocked_view(db), db.server.connect(db.name) as holder, swath.serve("--allow-dir", db.shown) as session:
        holder.execute("BEGIN; LOCK locked")
        # The request to cancel needs TLS too.
        session.execute(db.attach.replace("disable", "require"))
        canceler = threading.Thread(target=lambda: db.wait_for_blocked_backend() and session.cancel(), daemon=True)
        canceler.start()
        with pytest.raises(psycopg.errors.QueryCanceled):
            session.execute(query)
        canceler.join()
        db.wait_for_no_backends()
