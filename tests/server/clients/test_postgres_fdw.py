"""postgres_fdw, in a PostgreSQL server that listens only on a socket in its own directory."""

import os
import shutil
import subprocess
import tempfile
from pathlib import Path

import psycopg
import pytest
from conftest import PASSWORD


@pytest.fixture
def postgres():
    program = max(Path("/usr/lib/postgresql").glob("*/bin/pg_ctl"), default=None)
    if program is None:
        pytest.skip("the PostgreSQL server is not installed")
    # It refuses to run as root.
    user = "postgres" if os.geteuid() == 0 else None
    with tempfile.TemporaryDirectory() as home:
        if user:
            shutil.chown(home, user)

        def control(*arguments):
            subprocess.run([program, "-D", "data", *arguments], cwd=home, user=user, check=True)

        control("init", "-o", "--no-sync --no-locale -E UTF8 -A trust -U postgres")
        control("start", "-l", "log", "-o", f"-h '' -k {home}")
        try:
            with psycopg.connect(host=home, user="postgres", autocommit=True) as connection:
                yield connection
        finally:
            control("stop", "-m", "fast")


def test_postgres_fdw_imports_a_schema_and_pushes_queries_down(writable, postgres):
    postgres.execute(
        f"""CREATE EXTENSION postgres_fdw;
        CREATE SERVER swath FOREIGN DATA WRAPPER postgres_fdw
            OPTIONS (host '127.0.0.1', port '{writable.port}', dbname 'swath');
        CREATE USER MAPPING FOR postgres SERVER swath OPTIONS (user 'swath', password '{PASSWORD}');
        IMPORT FOREIGN SCHEMA public FROM SERVER swath INTO public;
        SET enable_hashjoin = off; SET enable_mergejoin = off; SET enable_nestloop = off"""
    )
    for query, pushed, expected in [
        ("SELECT tags FROM items WHERE id IN (1, 5) AND price > 2.25", "ANY", (["a", "b"],)),
        ("SELECT id FROM items WHERE id = (SELECT 1)", "$1", (1,)),
        ("SELECT id FROM items JOIN cheap USING (id)", "JOIN", (1,)),
        ("SELECT count(*), sum(price) FROM items", "sum(", (1, 2.5)),
    ]:
        plan = postgres.execute(f"EXPLAIN VERBOSE {query}").fetchall()
        assert any("Remote SQL" in line and pushed in line for (line,) in plan), plan
        assert postgres.execute(query).fetchall() == [expected]
