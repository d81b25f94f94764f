"""A statement sees one moment of the database, whatever rewrites a table beside it."""

import pytest
from support import rows, wait_until

TABLES = """
CREATE TABLE plain (id int PRIMARY KEY, amount int);
CREATE TABLE parted (id int, amount int) PARTITION BY RANGE (id);
CREATE TABLE low PARTITION OF parted FOR VALUES FROM (0) TO (3);
CREATE TABLE high PARTITION OF parted FOR VALUES FROM (3) TO (100);
CREATE TABLE parent (id int, amount int);
CREATE TABLE child () INHERITS (parent);
CREATE VIEW viewed AS SELECT id + 0 AS id FROM parted;
CREATE FUNCTION listed() RETURNS SETOF int LANGUAGE plpgsql STABLE AS 'BEGIN RETURN QUERY SELECT id FROM plain; END';
CREATE VIEW called AS SELECT listed() AS id;
INSERT INTO plain SELECT i, i FROM generate_series(1, 4) i;
INSERT INTO parted TABLE plain;
INSERT INTO child TABLE plain;
CREATE TABLE feed AS TABLE plain;
CREATE MATERIALIZED VIEW stored AS TABLE feed;
CREATE TABLE version AS SELECT 1 AS number;
"""
RELOAD = "TRUNCATE {0}; INSERT INTO {0} VALUES (10, 10), (20, 20)"
REPLACEMENT = "CREATE TABLE new (LIKE {0}); INSERT INTO new VALUES (10, 10), (20, 20)"
# The relation that is read, and what happens to it.
REWRITES = {
    "truncate": ("plain", RELOAD.format("plain")),
    "change a type": ("plain", "ALTER TABLE plain ALTER amount TYPE bigint; UPDATE plain SET id = id * 10"),
    "compute a column again": ("plain", "ALTER TABLE plain ALTER id TYPE int USING id * 10"),
    "add a volatile column": ("plain", "ALTER TABLE plain ADD r float8 DEFAULT random(); DELETE FROM plain WHERE id = 1"),
    "set unlogged": ("plain", "ALTER TABLE plain SET UNLOGGED; DELETE FROM plain WHERE id = 1"),
    "cluster": ("plain", "DELETE FROM plain WHERE id = 1; CLUSTER plain USING plain_pkey"),
    "drop and create": ("plain", REPLACEMENT.format("plain") + "; DROP TABLE plain; ALTER TABLE new RENAME TO plain"),
    "swap names": (
        "plain",
        REPLACEMENT.format("plain") + "; ALTER TABLE plain RENAME TO old; ALTER TABLE new RENAME TO plain",
    ),
    "refresh": ("stored", "UPDATE feed SET id = id * 10; REFRESH MATERIALIZED VIEW stored"),
    "truncate a partition": ("parted", RELOAD.format("high")),
    "drop a partition": ("parted", "DROP TABLE high"),
    "detach a partition": ("parted", "ALTER TABLE parted DETACH PARTITION high"),
    "swap a partition": (
        "parted",
        REPLACEMENT.format("high") + "; DROP TABLE high; ALTER TABLE parted ATTACH PARTITION new DEFAULT",
    ),
    "truncate a child": ("parent", RELOAD.format("child")),
    "drop a child": ("parent", "DROP TABLE child"),
    "truncate behind a view": ("viewed", RELOAD.format("high")),
    "replace a view": ("viewed", "CREATE OR REPLACE VIEW viewed AS SELECT id * 10 AS id FROM parted"),
    "truncate behind a function": ("called", RELOAD.format("plain")),
}
QUERY = "SELECT (SELECT number FROM {0}version), count(*), sum(id) FROM {0}{1}"


@pytest.mark.parametrize("rewrite", REWRITES)
def test_a_rewrite_after_the_snapshot_gives_the_rows_before_it_or_after_it(db, swath, rewrite):
    relation, change = REWRITES[rewrite]
    db.execute(TABLES)
    before = db.execute(QUERY.format("", relation)).fetchone()
    with db.server.connect(db.name) as writer:
        writer.execute(f"BEGIN; {change}; UPDATE version SET number = 2")
        with swath.start("--format", "csv", f"{db.attach}; {QUERY.format('pg.', relation)}") as process:
            # The statement has its snapshot when it waits.
            wait_until(lambda: db.backends("wait_event_type = 'Lock'") or process.poll() is not None)
            writer.execute("COMMIT")
            output, errors = process.communicate()
    after = db.execute(QUERY.format("", relation)).fetchone()
    moments = [",".join("" if value is None else str(value) for value in row) for row in [before, after]]
    assert process.returncode == 0, errors
    assert output.splitlines()[-1] in moments


@pytest.mark.parametrize("relation", ["plain", "parted", "viewed"])
def test_a_rewrite_waits_for_a_statement_whose_scan_has_not_started(db, swath, relation):
    db.execute(TABLES + "CREATE VIEW gate AS SELECT 1 AS id FROM pg_advisory_xact_lock_shared(1)")
    table = "plain" if relation == "plain" else "high"
    query = f"SELECT count(*) FROM pg.gate LEFT JOIN pg.{relation} r ON r.id >= gate.id"
    with db.server.connect(db.name) as holder:
        holder.execute("SELECT pg_advisory_lock(1)")
        with swath.start("--format", "csv", "--threads", "1", f"{db.attach}; {query}") as process:
            db.wait_for_blocked_backend()
            assert db.column(f"SELECT count(*) > 0 FROM pg_locks WHERE relation = '{table}'::regclass") == [True]
            holder.execute("SELECT pg_advisory_unlock(1)")
            assert process.communicate()[0].splitlines()[-1] == "4"


def test_a_query_or_a_view_is_evaluated_once_for_each_mention(db, swath):
    db.execute("CREATE VIEW dice AS SELECT random() AS r")
    for source in ["pg.dice", "postgres_query('pg', 'SELECT random() AS r')"]:
        once = f"WITH c AS (FROM {source}) SELECT count(DISTINCT r) FROM (FROM c UNION ALL FROM c)"
        twice = f"SELECT count(DISTINCT r) FROM (FROM {source} UNION ALL FROM {source})"
        total = f"SELECT sum(r) FROM {source}"
        results = [rows(result) for result in swath.run(db.attach, once, twice, total, total)[1:]]
        assert results[:2] == [[(1,)], [(2,)]] and results[2] != results[3], source


def test_one_connection_is_enough(db, swath):
    db.execute(f"""CREATE USER single_{db.name} CONNECTION LIMIT 1;
        CREATE TABLE large AS SELECT i AS id, repeat('x', 100) AS padding FROM generate_series(1, 100000) i;
        GRANT SELECT ON large TO PUBLIC""")
    address = f"host={db.server.directory} port={db.server.port} dbname={db.name} user=single_{db.name}"
    attach = f"ATTACH '{address}' AS pg (TYPE postgres)"
    for query in [
        "SELECT count(padding) FROM pg.large",
        "COPY (FROM pg.large) TO 'large.parquet'",
        "COPY (FROM pg.large WHERE id IN (SELECT id FROM pg.large)) TO 'large.parquet'",
        "SELECT count(b.padding) FROM pg.large a JOIN pg.large b ON a.id = 100001 - b.id",
        "SELECT count(*) FROM pg.large WHERE id IN (SELECT id FROM pg.large WHERE padding LIKE 'x%')",
    ]:
        db.wait_for_no_backends()
        assert swath.rows(attach, query, flags=["--threads", "2"]) == [(100000,)]


def test_long_values_fit_in_little_memory(db, swath):
    db.execute("CREATE TABLE documents AS SELECT i, repeat('x', 64000) AS body FROM generate_series(1, 4000) i")
    query = "SELECT max(length(body)) FROM pg.documents WHERE i % 2 = 0"
    assert swath.rows(db.attach, query, flags=["--memory", "64MB", "--threads", "2"]) == [(64000,)]
