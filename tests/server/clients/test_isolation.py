"""No client harms another."""

import contextlib
import socket
import subprocess
from pathlib import Path

import adbc_driver_manager
import psycopg
import pytest
from conftest import ENDLESS
from test_limits import eventually, read_to_end, result_of, sqlstate_of, start
from test_security import refused_start, write_users

ALICE = {"user": "alice", "password": "alice's päss"}


def status(server, field):
    text = Path(f"/proc/{server.process.pid}/status").read_text()
    return int(text.split(f"{field}:")[1].split()[0])


def test_one_user_cannot_take_all_slots_and_an_administrator_can_cancel(serve, tmp_path):
    users = write_users(tmp_path / "users", alice="read")
    server = serve("--users", users, "--admin", "alice", "--max-running", 2, "--timeout", "1m")
    with server.connect() as first, server.connect() as second, server.connect(**ALICE) as alice:
        for busy in [first, second]:
            start(busy, ENDLESS)
        active = "SELECT pid FROM pg_stat_activity WHERE usename = 'swath' AND state = 'active'"
        eventually(lambda: len(alice.execute(active).fetchall()) == 2)
        for busy in [first, second]:
            alice.execute(f"SELECT pg_cancel_backend({busy.info.backend_pid})")
            assert b'canceled by user "alice"' in result_of(busy).error_message


def test_an_administrator_must_be_a_user(directory):
    assert "is not a user" in refused_start(directory, "--admin", "nobody")


@pytest.mark.parametrize(
    "hog",
    [
        "SELECT length(repeat('x', 1500000000 + x)) FROM range(1) t(x)",
        "SELECT max(len(l)) FROM (SELECT list(x) OVER () AS l FROM range(1000000) t(x))",
    ],
)
def test_a_cursor_survives_the_failure_of_another_client(serve, hog):
    server = serve("--max-running", 1, "--threads", 1, "--memory", "256MB", "--timeout", "1m")
    with server.connect() as reader, server.connect() as greedy:
        reader.execute("BEGIN; DECLARE c CURSOR FOR FROM range(500000); FETCH c")
        assert sqlstate_of(greedy, hog) == "53200"
        assert reader.execute("MOVE ALL c").statusmessage == "MOVE 499999"


# Without a limit, an idle thread keeps the large blocks that others freed: up to one for each connection.
@pytest.mark.parametrize(("flags", "kept_kilobytes"), [(["--memory", "4GB"], 50_000), ([], 300_000)])
def test_an_idle_server_gives_back_threads_and_memory(serve, flags, kept_kilobytes):
    server = serve("--threads", 2, *flags)
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(server.connect()) for _ in range(8)]
        connections[0].execute("SELECT 1")
        threads, kilobytes = status(server, "Threads"), status(server, "RssAnon")
        for connection in connections:
            connection.execute("BEGIN; DECLARE c CURSOR FOR FROM range(500000)")
            connection.execute("SELECT repeat('x', 30000000 + x) FROM range(1) t(x)")
        for connection in connections:
            connection.execute("COMMIT")
        eventually(lambda: status(server, "Threads") <= threads)
        eventually(lambda: status(server, "RssAnon") < kilobytes + kept_kilobytes)
        assert connections[0].execute("SELECT count(*) FROM pairs").fetchone() == (10,)


def test_statement_timeout_applies_to_each_command_of_a_cursor(server):
    with server.connect() as connection:
        connection.execute("SET statement_timeout = '2s'")
        connection.execute("BEGIN; DECLARE c CURSOR FOR FROM range(1000000000000000)")
        assert sqlstate_of(connection, ENDLESS) == "57014"
        assert connection.execute("MOVE 100000 c").statusmessage == "MOVE 100000"
        assert sqlstate_of(connection, "MOVE ALL c") == "57014"


def test_fetch_0_repeats_the_current_row(server):
    with server.connect() as connection:
        connection.execute("BEGIN; DECLARE c CURSOR FOR FROM range(2)")
        counts = [0, 1, 0, 0, 1, 0, 1, 0]
        rows = [connection.execute(f"FETCH {count} c").fetchone() for count in counts]
        assert rows == [None, (0,), (0,), (0,), (1,), (1,), None, None]


def test_the_oldest_silent_socket_makes_room_for_a_login(serve):
    server = serve("--login-timeout", "1h")
    flight_port = int(server.flight_url.rsplit(":", 1)[1])
    for port, log_in in [(server.port, server.connect), (flight_port, server.flight)]:
        with log_in() as earlier, contextlib.ExitStack() as stack:
            address = ("127.0.0.1", port)
            peers = [stack.enter_context(socket.create_connection(address)) for _ in range(260)]
            read_to_end(peers[0])
            log_in().close()
            with earlier.cursor() as cursor:
                assert cursor.execute("SELECT 1").fetchone() == (1,)


def test_failed_logins_lock_nobody_out(serve):
    server = serve()
    for log_in in [server.connect, server.flight]:
        for _ in range(5):
            with pytest.raises((psycopg.Error, adbc_driver_manager.Error), match="password"):
                log_in(password="wrong")
        log_in().close()


def test_an_ed25519_certificate_works_without_channel_binding(serve, tmp_path):
    certificate, key = tmp_path / "certificate.pem", tmp_path / "key.pem"
    request = ["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=localhost"]
    subprocess.run([*request, "-out", certificate, "-keyout", key], check=True, capture_output=True)
    serve("--tls-cert", certificate, "--tls-key", key).connect(sslmode="require").close()
