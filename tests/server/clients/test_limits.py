import contextlib
import random
import signal
import socket
import struct
import time

import adbc_driver_manager
import psycopg
import pyarrow
import pytest
from conftest import ENDLESS
from psycopg import errors


def start(connection, sql):
    """Sends a statement without waiting for its result."""
    connection.pgconn.send_query(sql.encode())
    connection.pgconn.flush()


def result_of(connection):
    result = connection.pgconn.get_result()
    while connection.pgconn.get_result():
        pass
    return result


def eventually(attempt):
    """Repeats an attempt until it is true. The server acts on other connections asynchronously."""
    deadline = time.monotonic() + 60
    while not (result := attempt()):
        assert time.monotonic() < deadline
        time.sleep(0.02)
    return result


def sqlstate_of(connection, sql="SELECT 1"):
    try:
        connection.execute(sql)
    except psycopg.Error as error:
        return error.sqlstate
    return None


def occupy(server):
    """Takes the only slot of a server that has no queue."""
    busy = server.connect()
    with server.connect() as probe:

        def is_running():
            busy.pgconn.consume_input()
            if not busy.pgconn.is_busy():
                result_of(busy)
                start(busy, ENDLESS)
            return sqlstate_of(probe) == "53000"

        eventually(is_running)
    return busy


def try_connect(server):
    try:
        return server.connect()
    except psycopg.OperationalError:
        return None


def read_to_end(peer):
    peer.settimeout(60)
    return b"".join(iter(lambda: peer.recv(65536), b""))


def test_connections_of_both_protocols_are_limited(serve):
    server = serve("--max-connections", 2)
    with server.connect(), server.flight():
        with pytest.raises(psycopg.OperationalError, match="too many connections"):
            server.connect()
        with pytest.raises(adbc_driver_manager.Error, match="too many connections"):
            server.flight()
    with eventually(lambda: try_connect(server)), eventually(lambda: try_connect(server)):
        pass


def test_a_full_queue_is_an_error_and_a_disconnect_frees_the_slot(serve):
    server = serve("--max-running", 1, "--max-queued", 0)
    busy = occupy(server)
    with server.connect() as other:
        with pytest.raises(errors.InsufficientResources, match="too many statements"):
            other.execute("SELECT 1")
        busy.close()
        eventually(lambda: sqlstate_of(other) is None)


def test_a_queued_statement_waits_for_its_turn(serve):
    server = serve("--max-running", 1)
    with server.connect() as busy, server.connect() as waiting:
        start(busy, ENDLESS)
        waiting.execute("SET statement_timeout = 200")
        eventually(lambda: sqlstate_of(waiting) == "57014")
        waiting.execute("RESET statement_timeout")
        start(waiting, "SELECT 42")
        busy.cancel_safe()
        assert result_of(waiting).get_value(0, 0) == b"42"
        assert b"canceled" in result_of(busy).error_message


def test_a_client_that_does_not_read_blocks_nobody(serve):
    server = serve("--max-running", 1)
    with server.connect() as cursor, server.connect() as other:
        cursor.execute("BEGIN; DECLARE c CURSOR FOR FROM range(1000000000000000); FETCH c")
        stalled = server.connect()
        start(stalled, "FROM range(1000000000000000)")
        for _ in range(20):
            assert other.execute("SELECT 1").fetchone() == (1,)
        stalled.close()


def test_statements_time_out(serve):
    server = serve("--timeout", "1s")
    with server.connect() as connection, server.flight() as flight, flight.cursor() as cursor:
        with pytest.raises(errors.QueryCanceled, match="timed out after 1s"):
            connection.execute(ENDLESS)
        with pytest.raises(adbc_driver_manager.Error, match="timed out after 1s"):
            cursor.execute(ENDLESS)


@pytest.mark.parametrize(
    "hog",
    [
        "SELECT len(list(i::VARCHAR)) FROM range(1000000000) t(i)",
        "SELECT len(repeat('x', 200000 + i % 2)) FROM range(1000000000) t(i)",
    ],
)
def test_a_statement_that_runs_out_of_memory_fails_alone(serve, hog):
    server = serve("--memory", "400MB", "--statement-memory", "50MB")
    with server.connect() as innocent, server.connect() as greedy:
        start(innocent, ENDLESS)
        assert sqlstate_of(greedy, hog) == "53200"
        assert greedy.execute("SELECT 1").fetchone() == (1,)
        innocent.cancel_safe()
        assert b"canceled by the client" in result_of(innocent).error_message


def test_large_messages_are_refused(serve):
    server = serve("--max-message-size", "100KB")
    query = f"SELECT '{'x' * 200_000}'"
    with server.connect() as connection, pytest.raises(psycopg.Error, match="exceeds the limit"):
        connection.execute(query)
    with server.flight() as flight, flight.cursor() as cursor:
        with pytest.raises(adbc_driver_manager.Error, match="too large"):
            cursor.execute(query)


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT version(), " + "CAST(" * 40 + "1 +",
        "SELECT $65535;" * 2000,
        "SELECT 1;" * 10_001,
        "BEGIN; SAVEPOINT " + "x" * 2000,
        "".join(f"PREPARE p{number} AS SELECT 1;" for number in range(1001)),
    ],
    ids=["backtracking", "parameters", "statements", "name", "definitions"],
)
def test_a_short_text_that_needs_much_time_or_memory_is_refused(server, sql):
    with server.connect() as connection:
        assert sqlstate_of(connection, sql)[:2] in ("42", "54")


def test_silent_clients_are_disconnected(serve):
    server = serve("--login-timeout", "1s")
    for port in [server.port, int(server.flight_url.rsplit(":", 1)[1])]:
        with socket.create_connection(("127.0.0.1", port)) as peer:
            read_to_end(peer)
    with serve("--idle-timeout", "1s").connect() as connection:
        with socket.socket(fileno=socket.dup(connection.fileno())) as peer:
            assert b"57P05" in read_to_end(peer)
        connection.close()


def test_malformed_messages_end_only_their_connection(serve):
    server = serve()
    generator = random.Random(1)
    valid = [
        (b"P", b"s\0SELECT $1, $2\0\0\2\0\0\0\x17\0\0\x06\xa4"),
        (b"D", b"Ss\0"),
        (b"B", b"p\0s\0\0\1\0\1\0\2\0\0\0\4\0\0\0\7\0\0\0\x0a\0\1\0\0\0\0\0\0\0\5\0\1\0\1"),
        (b"D", b"Pp\0"),
        (b"E", b"p\0\0\0\0\1"),
        (b"C", b"Pp\0"),
        (b"Q", b"BEGIN; DECLARE c CURSOR FOR SELECT 1; FETCH 1 c; COPY pairs TO STDOUT; END\0"),
        (b"S", b""),
    ]
    with server.connect() as bystander:
        for _ in range(100):
            data = bytearray()
            for kind, body in valid:
                data += kind + struct.pack("!I", len(body) + 4) + body
            for _ in range(generator.randint(1, 3)):
                data[generator.randrange(len(data))] = generator.choice(b"\0\1\x7f\xff(1")
            connection = server.connect()
            with socket.socket(fileno=socket.dup(connection.fileno())) as peer:
                peer.settimeout(60)
                peer.sendall(data + b"X\0\0\0\4")
                peer.shutdown(socket.SHUT_WR)
                assert b"XX000" not in read_to_end(peer)
            connection.close()
        assert bystander.execute("SELECT 1").fetchone() == (1,)
    assert "panicked" not in server.log()


def test_sigterm_lets_running_statements_finish(serve):
    server = serve("--drain-timeout", "5m")
    idle, reading = server.connect(autocommit=False), server.connect()
    idle.execute("SELECT %s", [1])
    reading.execute("BEGIN; DECLARE c CURSOR FOR FROM range(100000)")
    flight = server.flight()
    statement = adbc_driver_manager.AdbcStatement(flight.adbc_connection)
    statement.set_sql_query("FROM range(5000000)")
    batches = pyarrow.RecordBatchReader.from_stream(statement.execute_query()[0])
    server.process.send_signal(signal.SIGTERM)
    eventually(lambda: try_connect(server) is None)
    with pytest.raises(psycopg.OperationalError):
        eventually(lambda: not idle.execute("SELECT 1"))
    assert len(reading.execute("FETCH ALL c").fetchall()) == 100000
    assert batches.read_all().num_rows == 5000000
    assert server.process.wait(60) == 0
    for client in [statement, flight, idle, reading]:
        with contextlib.suppress(adbc_driver_manager.Error):
            client.close()


def test_sigterm_cancels_statements_after_the_drain_timeout(serve):
    server = serve("--drain-timeout", "200ms", "--max-running", 1, "--max-queued", 0)
    busy = occupy(server)
    assert server.stop() == 0
    assert b"shutting down" in result_of(busy).error_message
    busy.close()


def test_a_statement_that_ignores_its_timeout_keeps_its_slot(serve):
    server = serve("--max-running", "1", "--timeout", "500ms")
    stuck = "SELECT repeat('a', 2000000 + x) LIKE '%' || repeat('a_', 5000) || 'b%' FROM range(1) t(x)"
    with server.connect() as connection:
        with pytest.raises(errors.QueryCanceled):
            connection.execute(stuck)
        with pytest.raises(errors.QueryCanceled, match="waiting for other statements"):
            connection.execute("SELECT 1")
