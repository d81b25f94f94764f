import subprocess

import adbc_driver_manager
import psycopg
import pytest
from conftest import PROGRAM, environment
from psycopg import errors

WRITES = [
    "COPY (SELECT 1) TO 'new.csv'",
    "COPY pairs TO 'sales' (OVERWRITE)",
    "COPY items FROM 'pairs.csv'",
    "INSERT INTO 'sales' FROM sales",
    "INSERT INTO items (id) VALUES (2)",
    "WITH one AS (SELECT 2) INSERT INTO items (id) FROM one",
    "UPDATE items SET id = 2",
    "DELETE FROM items",
    "TRUNCATE items",
    "MERGE INTO items USING pairs ON items.id = pairs.id WHEN MATCHED THEN DELETE",
    "ALTER TABLE items RENAME TO other",
    "CREATE TABLE other AS SELECT 1",
    "CREATE TEMP TABLE other AS SELECT 1",
    "CREATE TABLE 'new.parquet' AS SELECT 1",
    "CREATE EXTERNAL TABLE other STORED AS CSV LOCATION 'pairs.csv'",
    "SELECT 1 AS x INTO other",
    "CREATE VIEW other AS SELECT 1",
    "CREATE OR REPLACE MATERIALIZED VIEW cheap AS SELECT 1",
    "REFRESH MATERIALIZED VIEW cheap",
    "CREATE MACRO other() AS 1",
    "DROP TABLE items",
    "DROP VIEW IF EXISTS cheap",
    "EXECUTE prepared_delete",
]

OUTSIDE = [
    "FROM '../outside.csv'",
    "FROM read_text('/etc/passwd')",
    "FROM 'link.csv'",
    "FROM link",
    "FROM glob('../*')",
    "FROM 's3://bucket/key.csv'",
    "COPY (SELECT 1) TO '../written.csv'",
    "COPY (SELECT 1) TO '/dev/stdout'",
]


def run_on_flight(connection, sql):
    with connection.cursor() as cursor:
        cursor.execute(sql)
        return cursor.fetchall()


def files_of(directory):
    files = (path for path in directory.rglob("*") if path.is_file())
    return {path: path.read_bytes() for path in files}


def refused_start(directory, *flags):
    command = [PROGRAM, "serve", *map(str, flags)]
    done = subprocess.run(
        command, cwd=directory, env=environment(directory), capture_output=True, timeout=60
    )
    assert done.returncode == 2
    return done.stderr.decode()


def write_users(path, **users):
    lines = ["# name, access, verifier"]
    for name, access in users.items():
        command = [PROGRAM, "serve", "--hash-password"]
        verifier = subprocess.check_output(command, input=f"{name}'s päss\n", encoding="utf-8")
        lines.append(f"{name} {access} {verifier}")
    path.write_text("\r\n".join(lines))
    return path


@pytest.mark.parametrize("user", ["swath", "nobody"])
def test_a_wrong_password_is_refused(server, user):
    with pytest.raises(psycopg.OperationalError, match="password authentication failed"):
        server.connect(user=user, password="wrong")
    with pytest.raises(adbc_driver_manager.Error, match="password authentication failed"):
        server.flight(user, "wrong")
    assert f'user="{user}" login=refused status=28P01' in server.log()


def test_a_password_is_generated(serve):
    server = serve(password=None)
    password = server.process.stdout.readline().removeprefix("password: ").strip()
    assert len(password) >= 20
    server.connect(password=password).close()
    with pytest.raises(psycopg.OperationalError):
        server.connect()
    assert password not in server.log()


def test_writes_are_refused_by_default(writable, serve, directory, tmp_path):
    before = files_of(directory)
    server = serve("--catalog", tmp_path / "catalog")
    with server.connect() as connection, server.flight() as flight:
        connection.execute("PREPARE prepared_delete AS DELETE FROM items")
        run_on_flight(flight, "PREPARE prepared_delete AS DELETE FROM items")
        connection.execute("SET default_transaction_read_only = off")
        for sql in WRITES:
            with pytest.raises(errors.ReadOnlySqlTransaction, match="--allow-writes"):
                connection.execute(sql)
            with pytest.raises(adbc_driver_manager.Error, match="read-only"):
                run_on_flight(flight, sql)
        # This is not a write, but an error on every server.
        with pytest.raises(errors.SyntaxErrorOrAccessRuleViolation, match="SELECT INTO is not allowed"):
            connection.execute("(SELECT 1 AS x INTO other)")
        with pytest.raises(adbc_driver_manager.Error, match="SELECT INTO is not allowed"):
            run_on_flight(flight, "(SELECT 1 AS x INTO other)")
        connection.execute("EXPLAIN ANALYZE DELETE FROM items")
        assert connection.execute("FROM cheap").fetchall() == [(1,)]
    assert files_of(directory) == before


def test_paths_outside_the_sandbox_are_refused(serve, directory, tmp_path):
    (directory / "link.csv").symlink_to(tmp_path / "outside.csv")
    (tmp_path / "allowed").mkdir()
    (tmp_path / "allowed/a.csv").write_text("x\n7\n")
    server = serve("--allow-writes", "--allow-dir", "../allowed")
    # A URL is refused before any request, so the server's own port stands in for a web server.
    statements = [*OUTSIDE, f"FROM 'http://127.0.0.1:{server.port}/a.csv'"]
    with server.connect() as connection, server.flight() as flight:
        for sql in statements:
            with pytest.raises(errors.InsufficientPrivilege):
                connection.execute(sql)
            with pytest.raises(adbc_driver_manager.Error, match="42501"):
                run_on_flight(flight, sql)
        assert connection.execute("FROM '../allowed/a.csv'").fetchall() == [(7,)]
        assert ("link",) not in connection.execute("SHOW TABLES").fetchall()
    assert not (tmp_path / "written.csv").exists()


def test_a_client_cannot_raise_its_limits(serve):
    with serve("--timeout", "1m", "--max-scan-bytes", "1KB").connect() as connection:
        for setting in [
            "statement_timeout = '1h'",
            "swath.planning_limit = '1h'",
            "datafusion.runtime.memory_limit = '1T'",
            "datafusion.execution.target_partitions = 1000",
            "datafusion.sql_parser.recursion_limit = 1000000",
        ]:
            with pytest.raises(errors.InsufficientPrivilege):
                connection.execute(f"SET {setting}")
        connection.execute("SET swath.max_scan_bytes = off")
        with pytest.raises(errors.ProgramLimitExceeded):
            connection.execute("FROM sales")


def test_users_have_their_own_rights(serve, tmp_path):
    users = write_users(tmp_path / "users", reader="read", writer="write")
    server = serve("--users", users, "--allow-writes", password=None)
    write = "COPY (SELECT 1 AS x) TO 'new.csv'"
    with server.connect(user="reader", password="reader's päss") as connection:
        assert connection.execute("SELECT current_user").fetchone() == ("reader",)
        with pytest.raises(errors.ReadOnlySqlTransaction):
            connection.execute(write)
    with server.flight("writer", "writer's päss") as flight:
        assert run_on_flight(flight, write) == [(1,)]
    with pytest.raises(psycopg.OperationalError):
        server.connect()


def test_credentials_are_not_served(directory):
    users = write_users(directory / "users", reader="read")
    assert "could read the credentials" in refused_start(directory, "--users", users)


def test_the_environment_is_not_served(directory):
    assert "environ" in refused_start(directory, "--allow-dir", "/proc")


def test_an_invalid_users_file_is_located(directory, tmp_path):
    (tmp_path / "users").write_text("\nalice read hunter2\n")
    error = refused_start(directory, "--users", tmp_path / "users")
    assert "users:2" in error and "--hash-password" in error and "hunter2" not in error


@pytest.mark.parametrize("flag", ["--listen", "--flight"])
def test_other_addresses_need_tls(directory, flag):
    assert "requires TLS" in refused_start(directory, flag, "192.0.2.1:5433")


def test_tls(serve, tmp_path):
    certificate, key = tmp_path / "certificate.pem", tmp_path / "key.pem"
    subprocess.run(
        [
            *("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2"),
            *("-subj", "/CN=localhost", "-addext", "subjectAltName=IP:127.0.0.1"),
            *("-out", certificate, "-keyout", key),
        ],
        check=True,
        capture_output=True,
    )
    server = serve("--tls-cert", certificate, "--tls-key", key)
    verified = {"sslmode": "verify-full", "sslrootcert": str(certificate)}
    for negotiation in ["postgres", "direct"]:
        options = {**verified, "channel_binding": "require", "sslnegotiation": negotiation}
        with server.connect(**options) as connection:
            assert connection.execute("SELECT count(*) FROM pairs").fetchone() == (10,)
    with pytest.raises(psycopg.OperationalError, match="requires TLS"):
        server.connect(sslmode="disable")
    roots = {"adbc.flight.sql.client_option.tls_root_certs": certificate.read_text()}
    with server.flight(**roots) as flight:
        assert run_on_flight(flight, "SELECT count(*) FROM pairs") == [(10,)]
    server.flight_url = server.flight_url.replace("grpc+tls", "grpc")
    with pytest.raises(adbc_driver_manager.Error):
        server.flight()


def test_the_log_has_one_line_per_statement_and_no_values(serve):
    server = serve()
    with server.connect() as connection, server.flight() as flight:
        connection.execute("SELECT %s,\n'\x1b[2J'", ["hidden value"])
        with pytest.raises(errors.DataError):
            connection.execute("SELECT %s::INTEGER", ["hidden value"])
        with flight.cursor() as cursor:
            cursor.execute("SELECT $1", ["hidden value"])
            cursor.fetchall()
    server.stop()
    lines = server.log().splitlines()
    fields = [[word for word in line.split() if word.startswith(("st", "pro"))] for line in lines]
    assert fields == [
        ["protocol=postgres", "status=ok"],
        ["protocol=postgres", "status=22P02"],
        ["protocol=flight", "status=ok"],
    ]
    assert "hidden" not in server.log() and "\x1b" not in server.log()
