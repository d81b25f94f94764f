"""postgres_fdw, in a PostgreSQL server that listens only on a socket in its own directory."""

import os
import re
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


def import_tables(writable, postgres):
    postgres.execute(
        f"""CREATE EXTENSION postgres_fdw;
        CREATE SERVER swath FOREIGN DATA WRAPPER postgres_fdw
            OPTIONS (host '127.0.0.1', port '{writable.port}', dbname 'swath', application_name 'any');
        CREATE USER MAPPING FOR postgres SERVER swath OPTIONS (user 'swath', password '{PASSWORD}');
        IMPORT FOREIGN SCHEMA public FROM SERVER swath INTO public;
        SET enable_hashjoin = off; SET enable_mergejoin = off; SET enable_nestloop = off"""
    )


def test_postgres_fdw_imports_a_schema_and_pushes_queries_down(writable, postgres):
    import_tables(writable, postgres)
    for query, pushed, expected in [
        ("SELECT tags FROM items WHERE id IN (1, 5) AND price > 2.25", "ANY", (["a", "b"],)),
        ("SELECT id FROM items WHERE id = (SELECT 1)", "$1", (1,)),
        ("SELECT id FROM items JOIN cheap USING (id)", "JOIN", (1,)),
        ("SELECT count(*), sum(price) FROM items", "sum(", (1, 2.5)),
    ]:
        plan = postgres.execute(f"EXPLAIN VERBOSE {query}").fetchall()
        assert any("Remote SQL" in line and pushed in line for (line,) in plan), plan
        assert postgres.execute(query).fetchall() == [expected]


ROWS = r"""(i INTEGER, b BIGINT, n NUMERIC(20, 2), f FLOAT8, r REAL, s TEXT, a INTEGER[], y BYTEA);
    INSERT INTO t VALUES (5, 9007199254740993, 12345678901234567.89, 2.5, 0.1, E'x\ny', ARRAY[1, 2, 1, NULL], 'a'),
        (-2, 2, 1, -3.5, 1, 'ab c', ARRAY[]::INTEGER[], 'b')"""
EXPRESSIONS = r"""i / 2; (i + 1) / (i * 2); b / i; n / 4; f / 2; floor(i) / (i * 2); length(s) / 2; round(f); round(n)
    r::numeric; substr(s, i); substr(s, i, 5); s ~ 'x.y'; s ~ '\bc'; s ~ '\yc'; s !~* (s || '\y'); sha256(y)
    regexp_replace(s, '.', '-', 'g'); a[i - 6]; a[i - 6:2]; array_length(a, 1); array_remove(a, 1)
    array_remove(a, NULL); array_replace(a, 1, 3)"""
AGGREGATES = "avg(b); avg(n); avg(f); avg(i) FILTER (WHERE i > 9); sum(i) / count(*); sum(b) / count(*); sum(i + 1) / 2"


def test_pushed_expressions_keep_their_meaning(writable, postgres):
    with writable.connect() as connection:
        connection.execute(f"CREATE TABLE t {ROWS}")
        assert connection.execute("SET search_path = pg_catalog").execute("SELECT 5 / 2").fetchone() == (2.5,)
    import_tables(writable, postgres)
    postgres.execute(f"CREATE TEMP TABLE t {ROWS}; SET enable_hashagg = off; SET enable_sort = off; SET jit = off")
    queries = [f"SELECT i, {each} FROM {{}} GROUP BY 1, 2" for each in re.split("[;\n]", EXPRESSIONS)]
    for query in queries + [f"SELECT {each} FROM {{}}" for each in AGGREGATES.split(";")]:
        assert "Aggregate on" in str(postgres.execute("EXPLAIN " + query.format("public.t")).fetchall()), query
        remote, local = (sorted(postgres.execute(query.format(table))) for table in ("public.t", "pg_temp.t"))
        assert remote == local, query
    refused = "SELECT i FROM {} WHERE array_ndims(a) IS NULL"
    with pytest.raises(psycopg.errors.FeatureNotSupported, match="OFFSET 0"):
        postgres.execute(refused.format("public.t"))
    assert postgres.execute(refused.format("(SELECT * FROM public.t OFFSET 0) t")).fetchall() == [(-2,)]
