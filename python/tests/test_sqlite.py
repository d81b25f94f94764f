"""A program reads a database that it also has open through `sqlite3`."""

import contextlib
import sqlite3
import subprocess
import sys

import pytest
import swath


def run_elsewhere(path, sql):
    code = "import sqlite3, sys; c = sqlite3.connect(sys.argv[1], timeout=0); c.executescript(sys.argv[2]); c.close()"
    return subprocess.run([sys.executable, "-c", code, path, sql], capture_output=True, text=True, check=False)


@pytest.mark.parametrize("mode", ["wal", "delete"])
def test_a_read_keeps_the_locks_and_the_commits_of_the_program(tmp_path, mode):
    path = tmp_path / "app.db"
    count = f"SELECT count(*) FROM sqlite_scan('{path}', 't')"
    with contextlib.closing(sqlite3.connect(path, isolation_level=None)) as own, swath.connect() as connection:
        own.executescript(f"PRAGMA journal_mode = {mode}; CREATE TABLE t (id INTEGER); INSERT INTO t VALUES (1)")
        own.execute("BEGIN IMMEDIATE")
        assert connection.execute(count).fetchall() == [(1,)]
        assert "locked" in run_elsewhere(path, "INSERT INTO t VALUES (0)").stderr
        own.execute("INSERT INTO t VALUES (2)")
        own.execute("COMMIT")
        assert run_elsewhere(path, "INSERT INTO t VALUES (3)").returncode == 0
        assert connection.execute(count).fetchall() == [(3,)]
    with contextlib.closing(sqlite3.connect(path)) as later:
        assert later.execute("SELECT id FROM t ORDER BY id").fetchall() == [(1,), (2,), (3,)]
