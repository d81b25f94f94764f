"""EXPORT DATABASE copies the tables of one moment, and replaces an earlier export as a whole."""

import pytest
from support import rows

SHOP = """
CREATE TYPE size AS ENUM ('small', 'large');
CREATE TABLE orders (id int, total numeric, size size, tags text[], opens time, waited interval, origin inet);
INSERT INTO orders VALUES (1, 523.065, 'large', '{a,b}', '09:30', '1 mon 00:00:00.000001', '9.0.0.1');
CREATE SCHEMA archive;
CREATE TABLE archive.orders AS SELECT 7 AS id;
CREATE TABLE events (id int) PARTITION BY LIST (id);
CREATE TABLE first_events PARTITION OF events FOR VALUES IN (1);
INSERT INTO events VALUES (1), (1);
CREATE TABLE nothing (id int);
CREATE VIEW totals AS SELECT sum(total) FROM orders;
"""


@pytest.mark.parametrize("file_format", ["parquet", "delta", "csv"])
def test_an_import_has_the_rows_and_the_types_of_each_table(db, swath, file_format):
    db.execute(SHOP)
    summary = swath.rows(db.attach, f"EXPORT DATABASE pg TO 'lake' (FORMAT {file_format})")
    counts = {"archive.orders": 1, "events": 2, "nothing": 0, "orders": 1}
    assert {table: count for table, _, count in summary} == counts
    read = swath.run(db.attach, *[f"FROM pg.{table}" for table in counts])[1:]
    imported = swath.run("IMPORT DATABASE 'lake'", *[f"FROM {table}" for table in counts])[-len(counts) :]
    assert [(it["columns"], rows(it)) for it in imported] == [(it["columns"], rows(it)) for it in read]


@pytest.mark.parametrize("file_format", ["parquet", "delta"])
def test_a_failed_export_leaves_the_earlier_one(db, swath, file_format):
    db.execute("CREATE TABLE a AS SELECT 1 AS id; CREATE TABLE z AS SELECT date '2024-01-01' AS day")
    export = f"EXPORT DATABASE pg TO 'lake' (FORMAT {file_format})"
    swath.rows(db.attach, export)
    db.execute("UPDATE a SET id = 2; INSERT INTO z VALUES ('infinity')")
    assert "cannot export z" in swath.error(db.attach, export)
    both = "SELECT id, count(day) FROM 'lake/a', 'lake/z' GROUP BY id"
    assert swath.rows(both) == [(1, 1)]
    db.execute("UPDATE z SET day = '2024-01-02'")
    assert swath.rows(db.attach, export, both) == [(2, 2)]


def test_all_tables_are_of_one_moment(db, swath):
    db.execute("CREATE TABLE a AS SELECT 1 AS version; CREATE TABLE m AS TABLE a; CREATE TABLE z AS TABLE a")
    with db.server.connect(db.name) as writer:
        writer.execute("BEGIN; TRUNCATE m; INSERT INTO m VALUES (2); UPDATE a SET version = 2; UPDATE z SET version = 2")
        with swath.start(f"{db.attach}; EXPORT DATABASE pg TO 'lake'") as process:
            db.wait_for_blocked_backend()
            writer.execute("COMMIT")
            _, errors = process.communicate()
    assert process.returncode == 0, errors
    assert swath.rows("FROM 'lake/a' UNION ALL FROM 'lake/m' UNION ALL FROM 'lake/z'") == [(2,)] * 3


def test_an_export_that_loses_a_deadlock_starts_again(db, swath):
    db.execute("CREATE TABLE a AS SELECT 1 AS version; CREATE TABLE z AS TABLE a")
    with db.server.connect(db.name) as writer:
        # The first to look for a deadlock is ended.
        writer.execute("SET deadlock_timeout = '1min'; BEGIN; TRUNCATE z")
        with swath.start(f"{db.attach}; EXPORT DATABASE pg TO 'lake'") as process:
            db.wait_for_blocked_backend()
            writer.execute("TRUNCATE a; INSERT INTO a VALUES (2); INSERT INTO z VALUES (2); COMMIT")
            _, errors = process.communicate()
    assert process.returncode == 0, errors
    assert swath.rows("FROM 'lake/a' UNION ALL FROM 'lake/z'") == [(2,)] * 2


def test_a_table_that_may_not_be_read_fails_the_export_and_keeps_its_copy(db, swath):
    db.execute("""CREATE TABLE a AS SELECT 1 AS id; CREATE SCHEMA private; CREATE TABLE private.z AS TABLE a;
        GRANT SELECT ON a TO PUBLIC""")
    swath.rows(db.attach, "EXPORT DATABASE pg TO 'lake'")
    address = f"host={db.server.directory} port={db.server.port} dbname={db.name} user=app"
    refusal = swath.error(f"ATTACH '{address}' AS pg (TYPE postgres)", "EXPORT DATABASE pg TO 'lake'")
    assert "permission denied to export private.z" in refusal
    assert swath.rows("FROM 'lake/private_z'") == [(1,)]
    one_schema = f"ATTACH '{address}' AS pg (TYPE postgres, SCHEMA 'public')"
    assert swath.rows(one_schema, "EXPORT DATABASE pg TO 'other'") == [("a", "other/a", 1)]
