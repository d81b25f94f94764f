"""Writes are refused, a sandbox reaches only the servers that it names, and passwords stay hidden."""

import contextlib
import os
import pty
import socket

import psycopg
import pytest
from support import PASSWORD, error, literal, rows


@pytest.fixture(scope="module")
def db(server):
    with server.create_database() as database:
        database.execute("""CREATE TABLE t AS SELECT 1 AS id; GRANT SELECT ON t TO app; CREATE SEQUENCE counter;
            CREATE FUNCTION erase() RETURNS int LANGUAGE sql AS 'DELETE FROM t RETURNING id'""")
        yield database


@pytest.fixture
def bystander():
    """The port of a listener to which nothing may connect."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        yield listener.getsockname()[1]
        listener.setblocking(False)
        with pytest.raises(BlockingIOError):
            listener.accept()


def scan(text):
    return f"FROM postgres_scan({literal(text)}, 'public', 't')"


def test_writes_are_refused(db, swath):
    statements = [
        "INSERT INTO pg.t VALUES (2)",
        "UPDATE pg.public.t SET id = 2",
        "DELETE FROM pg.t",
        "TRUNCATE pg.t",
        "MERGE INTO pg.t USING (SELECT 1 AS id) s ON t.id = s.id WHEN MATCHED THEN DELETE",
        "COPY pg.t FROM 'rows.csv'",
        "COPY INTO pg.t FROM 'rows.csv'",
        "ALTER TABLE pg.t ADD COLUMN extra INT",
        "DROP TABLE pg.t",
        "CREATE TABLE pg.public.other (id INT)",
        "CREATE TABLE pg.other AS SELECT 1",
        "CREATE VIEW pg.other AS SELECT 1",
    ]
    (swath.directory / "rows.csv").write_text("id\n2\n")
    results = swath.run_each([db.attach.replace(", READ_ONLY", "")], statements)
    assert {it: result for it, result in zip(statements, results) if "read-only" not in result.get("error", "")} == {}
    assert db.column("TABLE t") == [1]


def test_a_query_cannot_write(db, swath):
    queries = [
        "DELETE FROM t",
        "DELETE FROM t RETURNING id",
        "WITH gone AS (DELETE FROM t RETURNING id) TABLE gone",
        "SELECT erase()",
        "SELECT nextval('counter')",
        "SELECT 1 AS id INTO other",
        "COMMIT; DELETE FROM t; SELECT 1",
        "SELECT 1) AS t) TO STDOUT; COMMIT; DELETE FROM t; COPY (SELECT * FROM (SELECT 1",
        "SELECT set_config('transaction_read_only', 'off', true), erase()",
    ]
    for result in swath.run_each([db.attach], [f"FROM postgres_query('pg', {literal(it)})" for it in queries]):
        assert db.shown in error(result)
    assert db.execute("SELECT id, is_called, to_regclass('other') FROM t, counter").fetchall() == [(1, False, None)]


def test_a_sandbox_reaches_the_servers_that_it_names(db, swath):
    for allowed in [db.shown, f"postgresql://{db.address}", f"postgres://{db.address}"]:
        results = swath.run_each([db.attach], ["FROM pg.t", scan(db.url)], flags=["--allow-dir", allowed])
        assert [rows(result) for result in results] == [[(1,)], [(1,)]]
    hint = swath.error(db.attach, flags=["--allow-dir", "."])
    assert hint.endswith(f"--allow-dir {db.shown}")


def forbidden_targets(db, port):
    """Connection strings that `--allow-dir db.shown` does not allow."""
    return [
        f"postgresql://admin@127.0.0.1:{port}/{db.name}",
        f"postgresql://admin@127.0.0.1:{port},{db.address}/{db.name}",
        f"postgresql://admin@{db.address}/postgres",
        f"postgresql://admin@{db.address}/{db.name}0",
        f"postgresql://admin@{db.address}/{db.name}%2Fother",
        f"{db.url}&port={port}",
        f"{db.url}&dbname=postgres",
        f"{db.url}&host={db.server.directory}",
        f"{db.url}&hostaddr=127.0.0.1",
        *[f"{db.url}&{parameter}=file" for parameter in ["passfile", "sslrootcert", "sslcert", "sslkey"]],
    ]


def test_a_sandbox_refuses_other_targets(db, swath, bystander):
    statements = [scan(text) for text in forbidden_targets(db, bystander)]
    results = swath.run_each([], statements, flags=["--allow-dir", db.shown])
    assert {it: result for it, result in zip(statements, results) if "permission denied" not in error(result)} == {}
    secret = f"CREATE SECRET (TYPE postgres, HOST '127.0.0.1', PORT {bystander}, USER 'admin', DATABASE {db.name})"
    assert "permission denied" in swath.error(secret, scan(""), flags=["--allow-dir", db.shown])


def test_a_server_refuses_connections_by_default(swath, bystander):
    url = f"postgresql://admin@127.0.0.1:{bystander}/shop"
    with swath.serve("--allow-writes") as session:
        for statement in [scan(url), f"ATTACH '{url}' AS pg (TYPE postgres)"]:
            with pytest.raises(psycopg.errors.InsufficientPrivilege):
                session.execute(statement)


def test_a_server_reaches_only_the_servers_that_it_names(db, swath, bystander):
    with swath.serve("--allow-dir", db.shown) as session:
        assert session.execute(scan(db.url)).fetchall() == [(1,)]
        for text in forbidden_targets(db, bystander):
            with pytest.raises(psycopg.errors.InsufficientPrivilege):
                session.execute(scan(text))


def statements_with_passwords(db):
    """Statements that succeed, followed by statements that fail."""
    url = f"postgresql://app:{PASSWORD}@{db.address}/{db.name}"
    pairs = f"host=127.0.0.1 port={db.server.port} dbname={db.name} user=app"
    valid = [
        f"ATTACH '{url}' AS pg (TYPE postgres)",
        f"ATTACH '{pairs} password={PASSWORD}' AS by_pairs (TYPE postgres)",
        f"CREATE SECRET s (TYPE postgres, HOST '127.0.0.1', PASSWORD '{PASSWORD}')",
        scan(f"{pairs} password = '{PASSWORD}'"),
        "EXPLAIN " + scan(f"postgresql://app@{db.address}/{db.name}?password={PASSWORD}"),
        "EXPLAIN ANALYZE " + scan(url),
        "EXPLAIN VERBOSE " + scan(url),
        "EXPLAIN VERBOSE FROM pg.t",
        f"ATTACH '{pairs} password={PASSWORD}' AS no_type",
        "SHOW DATABASES",
        "FROM duckdb_databases()",
        "FROM duckdb_secrets()",
    ]
    invalid = [
        f"ATTACH '{url}' AS pg2 (TYPE postgres, NOPE 1)",
        f"ATTACH '{url}' AS AS AS",
        f"ATTACH '{url}' AS pg3 (TYPE nope)",
        f"CREATE SECRET (TYPE postgres, PASWORD '{PASSWORD}')",
        f"SELECT nope {scan(url)}",
        f"FROM '{url}'",
        f"FROM postgres_scan('{url}')",
        f"FROM postgres_scan('{url}', 'public', 'nope')",
        f"FROM postgres_query('{url}', 'SELECT 1')",
        f"FROM postgres_query('{pairs} password={PASSWORD}', 'SELECT 1')",
        scan(url.replace(PASSWORD, f"{PASSWORD}/{PASSWORD}")),
        scan(url.replace(PASSWORD, f"{PASSWORD}@{PASSWORD}")),
        scan(f"{pairs} password='{PASSWORD} {PASSWORD}'"),
        scan(f"{pairs} password='{PASSWORD}"),
    ]
    return valid, invalid


def lines_with_password(text):
    return [line for line in text.splitlines() if PASSWORD in line]


def test_no_password_in_results_plans_or_errors(db, swath):
    valid, invalid = statements_with_passwords(db)
    printed = ""
    for script, succeeds in [("; ".join(valid), True), *[(statement, False) for statement in invalid]]:
        with swath.start("-csv", script) as process:
            printed += "".join(process.communicate())
        assert (process.returncode == 0) == succeeds, printed
    with swath.start("--explain-html", "plan.html", valid[3]) as process:
        process.communicate()
    assert lines_with_password(printed + (swath.directory / "plan.html").read_text()) == []


def test_no_password_in_the_history(db, swath):
    valid, invalid = statements_with_passwords(db)
    ours, theirs = pty.openpty()
    with swath.start(variables={"TERM": "dumb"}, stdin=theirs, stdout=theirs, stderr=theirs) as process:
        os.close(theirs)
        os.write(ours, "".join(f"{statement};\n" for statement in valid + invalid).encode() + b".quit\n")
        # Reading fails once the shell has closed the terminal.
        with contextlib.suppress(OSError):
            while os.read(ours, 65536):
                pass
        process.wait()
    os.close(ours)
    history = (swath.directory / ".local/state/swath/history").read_text()
    assert history.count("postgres_scan") >= 10
    assert lines_with_password(history) == []


def test_no_password_in_the_log_or_the_activity_of_a_server(db, swath):
    valid, invalid = statements_with_passwords(db)
    shown = []
    with swath.serve("--allow-dir", db.shown) as session:
        address = f"postgresql://swath:x@127.0.0.1:{session.info.port}/swath"
        with psycopg.connect(address, autocommit=True) as observer:
            for statement in valid + invalid:
                try:
                    session.execute(statement)
                except psycopg.Error as failure:
                    assert statement in invalid, failure
                    # The client adds a line of its own statement to the whole message.
                    fields = failure.diag
                    shown.append(
                        f"{fields.message_primary} {fields.message_detail} {fields.message_hint} {fields.context}"
                    )
                shown += [str(row) for row in observer.execute("SELECT query FROM pg_stat_activity")]
    log = (swath.directory / "serve.log").read_text()
    assert "postgres_scan" in log and "postgres_scan" in "".join(shown)
    assert lines_with_password("\n".join([log, *shown])) == []


def test_no_password_in_a_catalog_or_a_table(db, swath):
    valid, _ = statements_with_passwords(db)
    source = valid[3]
    statements = [
        "CREATE TABLE copied AS FROM pg.t",
        "CREATE VIEW attached AS FROM pg.t",
        f"CREATE TABLE scanned AS {source}",
        f"CREATE VIEW v AS {source}",
        f"CREATE MATERIALIZED VIEW m AS {source}",
        f"CREATE MACRO f() AS TABLE {source}",
        f"COPY ({source}) TO 'delta' (FORMAT delta)",
        f"INSERT INTO 'delta' {source}",
        f"COPY ({source}) TO 'directory' (BATCH 'one')",
        "FROM duckdb_views()",
        "FROM copied",
    ]
    # A statement may be refused, but must not store the password.
    results = swath.run_each(valid[:3], statements, flags=["--catalog", "catalog"])
    assert rows(results[-1]) == [(1,)]
    files = [path for path in swath.directory.rglob("*") if path.is_file()]
    assert [path for path in files if PASSWORD.encode() in path.read_bytes()] == []
