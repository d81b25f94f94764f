"""Starts `swath serve` for the tests that drive real clients. `.ci/server-clients` runs them."""

import os
import shutil
import signal
import subprocess
from pathlib import Path

import adbc_driver_flightsql.dbapi
import psycopg
import pytest

ROOT = Path(__file__).resolve().parents[3]
PROGRAM = os.environ.get("SWATH_PROGRAM", str(ROOT / "target/debug/swath"))
PASSWORD = "secret"
GET_VALUE = (ROOT / "queries/classic/get_value.sql").read_text()
# It runs until it is canceled, and returns no row before that.
ENDLESS = "SELECT max(i * 7 % 1001) FROM range(1000000000000000) t(i)"


class Server:
    def __init__(self, directory, *flags, password=PASSWORD):
        self.directory = directory
        self.log_path = directory.parent / f"server-{id(self)}.log"
        addresses = ["--listen", "127.0.0.1:0", "--flight", "127.0.0.1:0"]
        with self.log_path.open("w") as log:
            self.process = subprocess.Popen(
                [PROGRAM, "serve", *addresses, *map(str, flags)],
                cwd=directory,
                env=environment(directory, password),
                stdout=subprocess.PIPE,
                stderr=log,
                text=True,
            )
        first = self.process.stdout.readline()
        assert first, self.log()
        self.port = int(first.split()[0].rsplit(":", 1)[1].split("/")[0])
        self.flight_url = self.process.stdout.readline().split()[0]
        self.url = f"postgresql://swath:{PASSWORD}@127.0.0.1:{self.port}/swath"

    def connect(self, **options):
        return psycopg.connect(self.url, **{"autocommit": True, **options})

    def flight(self, username="swath", password=PASSWORD, autocommit=True, **options):
        credentials = {"username": username, "password": password, **options}
        return adbc_driver_flightsql.dbapi.connect(
            self.flight_url, db_kwargs=credentials, autocommit=autocommit
        )

    def log(self):
        return self.log_path.read_text()

    def stop(self):
        self.process.send_signal(signal.SIGTERM)
        try:
            return self.process.wait(60)
        finally:
            self.process.kill()
            self.process.stdout.close()


def environment(directory, password=PASSWORD):
    variables = {"XDG_CACHE_HOME": str(directory.parent / "cache")}
    return {**variables, "SWATH_PASSWORD": password} if password else variables


def make_directory(parent):
    directory = parent / "served"
    shutil.copytree(ROOT / "testdata/sales", directory / "sales")
    shutil.copytree(ROOT / "queries/classic", directory / "queries/classic")
    shutil.copy(ROOT / "queries/classic/pairs.csv", directory / "pairs.csv")
    (parent / "outside.csv").write_text("secret\n1\n")
    return directory


@pytest.fixture(scope="session")
def server(tmp_path_factory):
    """A read-only server with the default limits."""
    running = Server(make_directory(tmp_path_factory.mktemp("shared")))
    yield running
    assert running.stop() == 0


@pytest.fixture
def directory(tmp_path):
    return make_directory(tmp_path)


@pytest.fixture
def serve(directory):
    """Starts servers with flags, on a directory of this test."""
    started = []

    def start(*flags, **options):
        started.append(Server(directory, *flags, **options))
        return started[-1]

    yield start
    for running in started:
        running.stop()


@pytest.fixture
def writable(serve, tmp_path):
    """A server with a catalog that holds a table and a view."""
    running = serve(".", "--allow-writes", "--catalog", tmp_path / "catalog")
    with running.connect() as connection:
        connection.execute(
            "CREATE TABLE items (id INTEGER NOT NULL, price DECIMAL(10, 2), tags VARCHAR[]);"
            "INSERT INTO items VALUES (1, 2.50, ['a', 'b']);"
            "CREATE VIEW cheap AS SELECT id FROM items WHERE price < 10"
        )
    return running
