"""Fixtures for the tests of PostgreSQL as a source. `.ci/postgres` runs them."""

import socket
import subprocess

import pytest

pytest.register_assert_rewrite("support")

from support import PASSWORD, Postgres, Swath  # noqa: E402


@pytest.fixture(scope="session")
def certificates(tmp_path_factory):
    """`ca` signs `server`, which is for db.test, and `client`. `other` signs nothing."""
    directory = tmp_path_factory.mktemp("certificates")
    signed = ["-CA", "ca.crt", "-CAkey", "ca.key", "-addext", "basicConstraints=CA:FALSE"]
    for file, subject, options in [
        ("ca", "ca", []),
        ("other", "other", []),
        ("server", "db.test", [*signed, "-addext", "subjectAltName=DNS:db.test"]),
        ("client", "certified", signed),
    ]:
        command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        command += ["-subj", f"/CN={subject}", "-keyout", f"{file}.key", "-out", f"{file}.crt", *options]
        subprocess.run(command, cwd=directory, check=True, capture_output=True)
    return directory


@pytest.fixture(scope="session")
def server(certificates):
    """A server that offers TLS. Its user `app` logs in with SCRAM."""
    with Postgres(certificates) as running:
        with running.connect() as connection:
            connection.execute(f"CREATE USER app PASSWORD '{PASSWORD}'; CREATE USER certified")
        yield running


@pytest.fixture(scope="session")
def server_without_tls():
    with Postgres() as running:
        yield running


@pytest.fixture
def db(server):
    """An empty database."""
    with server.create_database() as database:
        yield database


@pytest.fixture(scope="session")
def closed_port():
    """A port that is reserved, and refuses connections."""
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield reserved.getsockname()[1]


@pytest.fixture
def swath(tmp_path, closed_port):
    return Swath(tmp_path, closed_port)
