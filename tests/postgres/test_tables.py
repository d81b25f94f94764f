"""Names, kinds of relations, parallel ranges and the snapshot of a statement."""

import threading

import pytest
from support import PASSWORD, error, literal, name, rows, scans, wait_until

ODD_NAMES = [
    "with space",
    'a"quote',
    "it's",
    "a.b",
    "a/b",
    "back\\slash",
    "select",
    "Größe 日本 🦆",
    "%41",
    "*",
    "a?b#c",
    "$1",
    "x.csv",
    "line\nbreak",
    " padded ",
    "n" * 63,
    'x"; DROP TABLE kept; --',
    "x'); DROP TABLE kept; --",
]
FOUR_THREADS = {"flags": ["--threads", "4"]}
# With this fill factor, 5,000 rows take more than 16 MB.
SPARSE = "(id int, amount int, padding char(300) DEFAULT '') WITH (fillfactor = 10)"


def test_odd_names_of_schemas_tables_and_columns(db, swath):
    db.execute("CREATE TABLE kept (id int)")
    queries = []
    for odd in ODD_NAMES:
        quoted = name(odd)
        db.execute(f"CREATE SCHEMA {quoted}; CREATE TABLE {quoted}.{quoted} AS SELECT {literal(odd)} AS {quoted}")
        condition = f"WHERE {quoted} = {literal(odd)}"
        queries.append((odd, f"FROM pg.{quoted}.{quoted} {condition}"))
        queries.append((odd, f"FROM postgres_scan('{db.url}', {literal(odd)}, {literal(odd)}) {condition}"))
    results = swath.run_each([db.attach], [query for _, query in queries])
    found = {query: result.get("data", result) for (_, query), result in zip(queries, results)}
    assert found == {query: [{odd: odd}] for odd, query in queries}
    assert db.column("SELECT count(*) FROM kept") == [0]


def test_case_matters_only_between_twins(db, swath):
    db.execute("""CREATE TABLE "Orders" AS SELECT 1 AS "Id";
        CREATE TABLE twin AS SELECT 'lower' AS v; CREATE TABLE "Twin" AS SELECT 'upper' AS v;
        CREATE TABLE columns AS SELECT 1 AS a, 2 AS "A", 3 AS c1, 4 AS t""")
    queries = ["SELECT id FROM PG.Public.orders", "FROM pg.twin", 'FROM pg."Twin"', "FROM pg.columns WHERE c1 = 3"]
    *found, ambiguous = swath.run_each([db.attach], [*queries, 'FROM pg."TWIN"'])
    assert [rows(result) for result in found] == [[(1,)], [("lower",)], [("upper",)], [(1, 2, 3, 4)]]
    assert "several tables" in error(ambiguous)
    both = 'SELECT a.v, b.v AS w FROM pg."twin" a, pg."Twin" b'
    assert swath.rows(db.attach, both) == [("lower", "upper")]


def test_a_column_can_be_qualified(db, swath):
    db.execute("CREATE TABLE t AS SELECT 1 AS id")
    queries = ["SELECT t.id FROM pg.public.t", "SELECT pg.public.t.id FROM pg.public.t", "SELECT pg.t.id FROM pg.t"]
    assert [rows(result) for result in swath.run_each([db.attach], queries)] == [[(1,)]] * len(queries)


def test_kinds_of_relations(db, swath):
    db.execute("""
        CREATE TABLE plain (dropped int, id int, twice int GENERATED ALWAYS AS (id * 2) STORED);
        ALTER TABLE plain DROP dropped; INSERT INTO plain VALUES (1), (2);
        CREATE TABLE empty (id int);
        CREATE UNLOGGED TABLE unlogged AS TABLE plain;
        CREATE VIEW viewed AS SELECT sum(id)::int AS id FROM plain;
        CREATE MATERIALIZED VIEW stored AS TABLE plain;
        CREATE TABLE parted (id int, label text) PARTITION BY RANGE (id);
        CREATE TABLE low PARTITION OF parted FOR VALUES FROM (0) TO (5);
        CREATE TABLE high (label text, id int); ALTER TABLE parted ATTACH PARTITION high DEFAULT;
        INSERT INTO parted VALUES (1, 'a'), (7, 'b');
        CREATE TABLE no_parts (id int) PARTITION BY LIST (id);
        CREATE TABLE parent (id int); CREATE TABLE child (extra text) INHERITS (parent);
        INSERT INTO parent VALUES (1); INSERT INTO child VALUES (2, 'x')""")
    tables = ["plain", "empty", "unlogged", "viewed", "stored", "parted", "low", "high", "no_parts", "parent", "child"]
    listed, *results = swath.run_each(
        [db.attach], ["SHOW TABLES FROM pg", *[f"FROM pg.{it} ORDER BY id" for it in tables]]
    )
    for table, result in zip(tables, results):
        assert rows(result) == db.execute(f"SELECT * FROM {table} ORDER BY id").fetchall(), table
    assert sorted(row["name"] for row in listed["data"]) == sorted(tables)


def test_attached_databases_are_listed_and_described(db, swath):
    db.execute("""CREATE SCHEMA sales; CREATE TABLE sales.t AS SELECT 1 AS id, 2.5::numeric(4, 1) AS amount;
        CREATE TABLE public.t AS SELECT 'public' AS v; CREATE TABLE public.u ()""")
    in_schema = f"ATTACH '{db.url}' AS s (TYPE postgres, SCHEMA 'sales')"
    statements = ["SHOW DATABASES", "DESCRIBE pg.sales.t", "SHOW TABLES FROM s", "FROM s.t", f"FROM {db.name}.t"]
    databases, columns, tables, *found = swath.run_each([db.attach, in_schema, f"ATTACH '{db.url}'"], statements)
    assert {("pg",), ("s",), (db.name,)} <= set(rows(databases))
    assert [row[:2] for row in rows(columns)] == [("id", "INTEGER"), ("amount", "DECIMAL(4,1)")]
    assert [row["name"] for row in tables["data"]] == ["t"]
    assert [rows(result) for result in found] == [[(1, 2.5)], [("public",)]]
    assert f"`public.nope` does not exist in {db.shown}" in swath.error(db.attach, "FROM pg.nope")
    assert ("s", "sales", "t") in [row[:3] for row in swath.rows(in_schema, "SHOW ALL TABLES")]
    assert "no columns" in swath.error(db.attach, "FROM pg.u")
    swath.error(db.attach, "DETACH pg", "FROM pg.t")


def test_queries(db, swath):
    cases = {
        "SELECT 1 AS a, 2 AS a, NULL": [(1, 2, None)],
        "SELECT 'it''s' ;\n": [("it's",)],
        "SELECT 1 -- a comment": [(1,)],
        "WITH t AS (VALUES (2), (3), (1)) SELECT * FROM t ORDER BY 1 DESC": [(3,), (2,), (1,)],
        "SELECT ROW(1, 'a'), pg_sleep(0)": [("(1,a)", "")],
    }
    results = swath.run_each([db.attach], [f"FROM postgres_query('pg', {literal(query)})" for query in cases])
    assert dict(zip(cases, map(rows, results))) == cases
    for query, message in [("SELEC 1", "syntax error"), ("SELECT 1 / (i - 2) FROM generate_series(1, 3) i", "by zero")]:
        failure = swath.error(db.attach, f"FROM postgres_query('pg', {literal(query)})")
        assert message in failure and db.shown in failure


def test_privileges_and_row_security_apply(db, swath):
    db.execute("""CREATE TABLE hidden AS SELECT 1 AS id;
        CREATE TABLE partly AS SELECT 1 AS id, 2 AS salary; GRANT SELECT (id) ON partly TO app;
        CREATE TABLE guarded AS SELECT generate_series(1, 3) AS id; GRANT SELECT ON guarded TO app;
        ALTER TABLE guarded ENABLE ROW LEVEL SECURITY; CREATE POLICY only_two ON guarded USING (id = 2)""")
    attach = db.attach.replace("admin@", f"app:{PASSWORD}@")
    statements = ["SHOW TABLES FROM pg", "SELECT id FROM pg.partly", "FROM pg.guarded", "FROM pg.hidden"]
    listed, partly, guarded, hidden = swath.run_each([attach], statements)
    assert [row["name"] for row in listed["data"]] == ["guarded", "partly"]
    assert (rows(partly), rows(guarded)) == ([(1,)], [(2,)])
    assert hidden["error_code"] == "insufficient_privilege"


def test_a_large_table_with_column_privileges(db, swath):
    """The user may not read `ctid`, so the table cannot be split into ranges."""
    db.execute(f"CREATE TABLE t {SPARSE}; INSERT INTO t SELECT generate_series(1, 5000); GRANT SELECT (id) ON t TO app")
    attach = db.attach.replace("admin@", f"app:{PASSWORD}@")
    assert swath.rows(attach, "SELECT sum(id) FROM pg.t", **FOUR_THREADS) == [(12502500,)]


def test_parallel_ranges_give_each_row_once(db, swath):
    db.execute(f"""
        CREATE TABLE plain {SPARSE}; INSERT INTO plain SELECT generate_series(1, 5000);
        DELETE FROM plain WHERE id % 7 = 0; UPDATE plain SET amount = 1 WHERE id % 5 = 0;
        CREATE MATERIALIZED VIEW stored WITH (fillfactor = 10) AS TABLE plain;
        CREATE TABLE parted (LIKE plain) PARTITION BY RANGE (id);
        CREATE TABLE small PARTITION OF parted FOR VALUES FROM (0) TO (100);
        CREATE TABLE large PARTITION OF parted DEFAULT WITH (fillfactor = 10); INSERT INTO parted TABLE plain;
        CREATE TABLE parent (LIKE plain); INSERT INTO parent VALUES (0);
        CREATE TABLE child () INHERITS (parent) WITH (fillfactor = 10); INSERT INTO child TABLE plain;
        CREATE VIEW viewed AS TABLE plain""")
    for source, task_count in [
        ("plain", 4),
        ("plain WHERE id < 9 OR id > 4000", 4),
        ("stored", 4),
        ("parted", 4),
        ("parent", 4),
        ("viewed", 1),
        ("small", 1),
    ]:
        queries = [
            f"EXPLAIN SELECT id FROM pg.{source}",
            f"SELECT id FROM pg.{source}",
            f"SELECT count(*) FROM pg.{source}",
        ]
        plan, found, count = swath.run_each([db.attach], queries, **FOUR_THREADS)
        expected = db.execute(f"SELECT id FROM {source} ORDER BY id").fetchall()
        assert f" in {task_count} task" in scans(plan)[0], source
        assert sorted(rows(found)) == expected, source
        assert rows(count) == [(len(expected),)], source
    assert len(swath.rows(db.attach, "SELECT id FROM pg.plain LIMIT 3000", **FOUR_THREADS)) == 3000


@pytest.fixture
def accounts(db):
    """Two tables whose amounts add up to 0. The first is read in ranges."""
    db.execute(f"""CREATE TABLE debits {SPARSE}; INSERT INTO debits SELECT generate_series(1, 5000), 0;
        CREATE INDEX ON debits (id); CREATE TABLE credits AS SELECT 0 AS amount""")
    return """SELECT (SELECT count(*) FROM pg.debits) AS n, (SELECT sum(amount) FROM pg.debits) AS debit,
        (SELECT sum(amount) FROM pg.credits) AS credit,
        (SELECT sum(amount) FROM postgres_query('pg', 'TABLE credits')) AS queried"""


def test_a_commit_after_the_start_of_a_statement_is_not_seen(db, swath, accounts):
    with db.server.connect(db.name) as writer:
        writer.execute("BEGIN; LOCK credits; UPDATE credits SET amount = 1; DELETE FROM debits WHERE id % 2 = 0")
        with swath.start("-csv", "--no-header", "--threads", "4", f"{db.attach}; {accounts}; {accounts}") as process:
            db.wait_for_blocked_backend()
            writer.execute("COMMIT")
            output, errors = process.communicate()
    assert output.split() == ["5000,0,0,0", "2500,0,1,1"], errors


def test_tables_agree_under_a_concurrent_writer(db, swath, accounts):
    is_done = threading.Event()

    def write():
        with db.server.connect(db.name) as writer:
            number = 0
            while not is_done.wait(0.002):
                number += 1
                # The new row may be in another range than the old one.
                writer.execute(f"""WITH old AS (DELETE FROM debits WHERE id = {number * 37 % 5000 + 1} RETURNING *)
                    INSERT INTO debits SELECT id, amount - 1 FROM old; UPDATE credits SET amount = amount + 1""")

    writer = threading.Thread(target=write)
    writer.start()
    try:
        results = [rows(it)[0] for it in swath.run_each([db.attach], [accounts] * 8, **FOUR_THREADS)]
    finally:
        is_done.set()
        writer.join()
    assert results == [(5000, -credit, credit, credit) for _, _, credit, _ in results]
    assert results[0] != results[-1]


def test_each_statement_sees_the_current_table(db, swath):
    db.execute("CREATE TABLE t AS SELECT 1 AS a")
    with swath.serve("--allow-dir", db.shown) as session:
        session.execute(db.attach)
        session.execute("CREATE TEMP VIEW v AS SELECT sum(a)::INT FROM pg.t")
        for total in [1, 2, 3]:
            for query in ["FROM v", "SELECT count(*) FROM pg.t"]:
                assert session.execute(query, prepare=True).fetchall() == [(total,)]
            db.execute("INSERT INTO t VALUES (1)")
        db.execute("ALTER TABLE t ADD b text DEFAULT 'new'; CREATE TABLE later AS SELECT 5")
        assert session.execute("FROM pg.t, pg.later LIMIT 1").fetchall() == [(1, "new", 5)]


def test_a_copy_reads_over_several_connections_and_keeps_the_order(db, swath):
    db.execute("""CREATE TABLE long_table AS SELECT i AS id, repeat('x', 1000) AS padding, date '2024-01-01' AS day
        FROM generate_series(1, 40000) i""")
    flags = ["--threads", "2", "--memory", "64MB"]
    copy = "COPY (FROM pg.long_table) TO 'out.parquet'"
    # Nobody reads the output, so the statement pauses.
    with swath.start(*flags, "-csv", f"{db.attach}; FROM pg.long_table"):
        wait_until(lambda: len(db.backends("query LIKE '%ctid%'")) == 2)
    misplaced = "SELECT count(*), count_if(id <> n) FROM (SELECT id, row_number() OVER () AS n FROM 'out.parquet')"
    assert swath.rows(db.attach, copy, misplaced, flags=flags) == [(40000, 0)]
    db.execute("UPDATE long_table SET day = 'infinity' WHERE id = 40000")
    assert "`day`" in swath.error(db.attach, copy, flags=flags)
    db.wait_for_no_backends()
