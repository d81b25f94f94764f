"""dbt-postgres, and the statements by which it and dbplyr replace tables."""

import os
import shutil
import subprocess
from pathlib import Path

import psycopg
import pytest
from conftest import PASSWORD

DBT = os.environ.get("SWATH_DBT", "dbt")


def build(server, project, outcome="PASS=9 WARN=0 ERROR=0 SKIP=0"):
    variables = {"SWATH_PORT": str(server.port), "SWATH_PASSWORD": PASSWORD, "DO_NOT_TRACK": "1"}
    done = subprocess.run(
        [DBT, "build", "--profiles-dir", ".", "--no-use-colors"],
        cwd=project,
        env={**os.environ, **variables},
        capture_output=True,
        text=True,
    )
    assert outcome in done.stdout, done.stdout + done.stderr


def test_dbt_builds_and_tests_a_project_twice(writable, tmp_path):
    project = shutil.copytree(Path(__file__).parent / "dbt_project", tmp_path / "project")
    build(writable, project)
    (project / "seeds/raw_orders.csv").write_text(
        "id,customer,status,amount,day\n2,bob,paid,4.5,2024-01-04\n4,cy,open,1.0,2024-01-05\n"
    )
    build(writable, project)
    with writable.connect() as connection:

        def rows(sql):
            return sorted(connection.execute(sql))

        latest = [(1, "paid"), (2, "paid"), (3, "paid"), (4, "open")]
        assert rows("SELECT id, status FROM shop.latest_orders") == latest
        assert rows("FROM shop_marts.customers") == [("bob", 4.5), ("cy", 1.0)]
        assert rows("FROM shop.large_customers") == [("bob",)]
    assert not list((tmp_path / "catalog").glob("*/*__dbt_*.sql"))


def test_a_failed_incremental_run_leaves_its_table(writable, tmp_path):
    project = shutil.copytree(Path(__file__).parent / "dbt_project", tmp_path / "project")
    build(writable, project)
    with writable.connect() as connection:
        before = sorted(connection.execute("FROM shop.latest_orders"))
        # dbt deletes the rows with these keys, and then fails to insert them.
        (project / "models/latest_orders.sql").write_text(
            "{{ config(materialized='incremental', unique_key='id') }}"
            "select id, status, 'no date' as day from {{ ref('orders') }}"
        )
        build(writable, project, "ERROR=1")
        assert sorted(connection.execute("FROM shop.latest_orders")) == before


def test_dbplyr_computes_a_temporary_table(writable):
    with writable.connect(autocommit=False) as connection:
        connection.execute('CREATE TEMPORARY TABLE "dbplyr_001" AS SELECT "id" FROM "items"')
        connection.execute('CREATE INDEX "dbplyr_001_id" ON "dbplyr_001" ("id")')
        assert connection.execute('ANALYZE "dbplyr_001"').statusmessage == "ANALYZE"
        connection.commit()
        assert connection.execute('SELECT * FROM "dbplyr_001"').fetchall() == [(1,)]


def test_a_read_only_transaction_draws_no_sequence_value(writable):
    with writable.connect() as connection:
        connection.execute("CREATE SEQUENCE ids; CREATE VIEW next_id AS SELECT nextval('ids')")
        connection.execute("BEGIN READ ONLY; ANALYZE items")
        for sql in ["SELECT nextval('ids')", "FROM next_id"]:
            with pytest.raises(psycopg.errors.ReadOnlySqlTransaction), connection.transaction():
                connection.execute(sql)
        connection.execute("ROLLBACK")
        assert connection.execute("FROM next_id").fetchall() == [(1,)]
