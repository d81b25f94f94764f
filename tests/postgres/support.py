"""Runs PostgreSQL servers in temporary directories, and the swath binary in SWATH_PROGRAM."""

import contextlib
import json
import os
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from pathlib import Path

import psycopg

ROOT = Path(__file__).resolve().parents[2]
PROGRAM = os.path.abspath(os.environ.get("SWATH_PROGRAM", ROOT / "target/debug/swath"))
BINARIES = max(Path("/usr/lib/postgresql").glob("*/bin/initdb"), key=lambda path: int(path.parts[-3])).parent
# PostgreSQL refuses to run as root.
OWNER = {"user": 65534, "group": 65534, "extra_groups": []} if os.geteuid() == 0 else {}
# Every password of the tests contains it.
PASSWORD = "HUSH"

ACCESS_RULES = """
local all all trust
host all admin 127.0.0.1/32 trust
host all md5_user 127.0.0.1/32 md5
hostssl all certified 127.0.0.1/32 cert
hostnossl all certified 127.0.0.1/32 reject
host all all 127.0.0.1/32 scram-sha-256
"""


def name(text):
    return '"' + text.replace('"', '""') + '"'


def literal(text):
    return "'" + str(text).replace("'", "''") + "'"


def wait_until(condition):
    """Polls until a condition has a true value, and returns that. pytest-timeout ends the wait."""
    while not (value := condition()):
        time.sleep(0.02)
    return value


class Postgres:
    """A server on a free port of 127.0.0.1. The superuser `admin` needs no password."""

    def __init__(self, certificates=None):
        self.directory = Path(tempfile.mkdtemp(prefix="swath-postgres-"))
        settings = {
            "listen_addresses": "127.0.0.1",
            "unix_socket_directories": self.directory,
            "fsync": "off",
            "autovacuum": "off",
            "jit": "off",
            "max_connections": 200,
        }
        if certificates:
            files = {"ssl_cert_file": "server.crt", "ssl_key_file": "server.key", "ssl_ca_file": "ca.crt"}
            settings["ssl"] = "on"
            for setting, file in files.items():
                settings[setting] = shutil.copy(certificates / file, self.directory)
        if OWNER:
            for path in [self.directory, *self.directory.iterdir()]:
                os.chown(path, OWNER["user"], OWNER["group"])
        options = {"cwd": self.directory, "env": {}, **OWNER}
        initdb = [BINARIES / "initdb", "-D", "data", "-U", "admin", "-E", "UTF8", "--no-locale", "--no-sync"]
        initdb += ["--auth", "reject"]
        subprocess.run(initdb, check=True, stdout=subprocess.DEVNULL, **options)
        (self.directory / "data/pg_hba.conf").write_text(ACCESS_RULES)
        with socket.socket() as probe:
            probe.bind(("127.0.0.1", 0))
            self.port = probe.getsockname()[1]
        command = [BINARIES / "postgres", "-D", "data", "-p", str(self.port)]
        command += [f"--{setting}={value}" for setting, value in settings.items()]
        with (self.directory / "log").open("w") as log:
            self.process = subprocess.Popen(command, stderr=log, **options)
        self.database_count = 0

    def __enter__(self):
        try:
            wait_until(self.is_ready)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self.process.send_signal(signal.SIGQUIT)
        self.process.wait()
        shutil.rmtree(self.directory)

    def is_ready(self):
        assert self.process.poll() is None, (self.directory / "log").read_text()
        with contextlib.suppress(psycopg.OperationalError), self.connect():
            return True
        return False

    def connect(self, database="postgres"):
        return psycopg.connect(
            host=str(self.directory),
            port=self.port,
            user="admin",
            dbname=database,
            autocommit=True,
            client_encoding="UTF8",
        )

    def create_database(self, options=""):
        self.database_count += 1
        database = f"db{self.database_count}"
        with self.connect() as connection:
            connection.execute(f"CREATE DATABASE {database} {options}")
        return Database(self, database)


class Database:
    """A database with a connection for the test itself."""

    def __init__(self, server, database):
        self.server = server
        self.name = database
        self.address = f"127.0.0.1:{server.port}"
        # As messages show it, and as --allow-dir takes it.
        self.shown = f"postgresql://{self.address}/{database}"
        self.url = f"postgresql://admin@{self.address}/{database}?sslmode=disable"
        self.attach = f"ATTACH '{self.url}' AS pg (TYPE postgres, READ_ONLY)"
        self.connection = server.connect(database)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.connection.close()
        # Files are much quicker to delete before they have reached the disk. A test may have stopped the server.
        with contextlib.suppress(psycopg.OperationalError), self.server.connect() as connection:
            connection.execute(f"DROP DATABASE {self.name} WITH (FORCE)")

    def execute(self, sql, parameters=None):
        return self.connection.execute(sql, parameters)

    def column(self, sql):
        return [row[0] for row in self.execute(sql)]

    def backends(self, condition="true"):
        """The process ids of swath's connections."""
        own = "datname = current_database() AND application_name = 'swath'"
        return self.column(f"SELECT pid FROM pg_stat_activity WHERE {own} AND {condition}")

    def wait_for_blocked_backend(self):
        return wait_until(lambda: self.backends("wait_event_type = 'Lock'"))[0]

    def wait_for_no_backends(self):
        wait_until(lambda: not self.backends())


class Swath:
    """Runs swath in a directory that is also its home."""

    def __init__(self, directory, closed_port):
        self.directory = directory
        # Where a test gives no address, swath must not find a server of the machine.
        self.environment = {"HOME": str(directory), "PGHOST": "127.0.0.1", "PGPORT": str(closed_port)}

    @contextlib.contextmanager
    def start(self, *arguments, variables=None, **options):
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        environment = self.environment | (variables or {})
        command = [PROGRAM, *map(str, arguments)]
        with subprocess.Popen(command, cwd=self.directory, env=environment, text=True, **pipes | options) as process:
            try:
                yield process
            finally:
                process.kill()

    def run(self, *statements, flags=(), variables=None):
        """The objects that --agent prints: one for each statement, up to the first error."""
        arguments = ["--agent", "--max-result-bytes", "10MB", *flags, "-f", "-"]
        with self.start(*arguments, variables=variables) as process:
            output, errors = process.communicate(";\n".join(statements))
        assert PASSWORD not in output + errors
        results = [json.loads(line) for line in output.split("\n") if line]
        assert results, errors
        assert (process.returncode != 0) == ("error" in results[-1]), errors
        return results

    def run_each(self, setup, statements, **options):
        """An object for each statement. After an error, a new process continues with the next."""
        results = []
        while len(results) < len(statements):
            printed = self.run(*setup, *statements[len(results) :], **options)
            assert len(printed) > len(setup), printed[-1]
            results += printed[len(setup) :]
        return results

    def rows(self, *statements, **options):
        """The rows of the last statement."""
        return rows(self.run(*statements, **options)[-1])

    def error(self, *statements, **options):
        """The message and the hints of the last statement, which must be the one that fails."""
        results = self.run(*statements, **options)
        assert len(results) == len(statements), results[-1]
        return error(results[-1])

    @contextlib.contextmanager
    def serve(self, *flags):
        """A connection to `swath serve`, which logs to `serve.log` and serves the directory `served`."""
        (self.directory / "served").mkdir(exist_ok=True)
        arguments = ["serve", "served", "--listen", "127.0.0.1:0", *flags]
        log_path = self.directory / "serve.log"
        with (
            log_path.open("w") as log,
            self.start(*arguments, variables={"SWATH_PASSWORD": "x"}, stderr=log) as process,
        ):
            banner = process.stdout.readline()
            assert banner, log_path.read_text()
            port = banner.split()[0].rsplit(":", 1)[1].split("/")[0]
            with psycopg.connect(f"postgresql://swath:x@127.0.0.1:{port}/swath", autocommit=True) as connection:
                yield connection
            process.terminate()
            process.wait()


def rows(result):
    assert "error" not in result, result
    assert not result["truncated"]
    return [tuple(row.values()) for row in result["data"]]


def error(result):
    assert "error" in result, result
    return "\n".join([result["error"], *result["hints"]])


def scans(result):
    """The lines of an EXPLAIN that read from PostgreSQL."""
    return [line for (line,) in rows(result) if "Scan postgres" in line]
