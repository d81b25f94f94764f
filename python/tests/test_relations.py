"""Lazy relations, and the names that a statement sees."""

# Variables are used by the SQL text.
# ruff: noqa: F841

import pyarrow as pa
import pytest

import swath


def test_a_relation_runs_when_it_is_read(con):
    relation = con.table("t")
    con.sql("CREATE TABLE t AS SELECT 1::INTEGER AS a")
    assert (relation.columns, relation.types, len(relation)) == (["a"], ["INTEGER"], 1)
    con.sql("INSERT INTO t VALUES (2)")
    assert relation.fetchall() == list(relation) == relation.fetchmany(3) == [(1,), (2,)]
    assert relation.df().shape == relation.pl().shape == pa.table(relation).shape == (2, 1)


@pytest.mark.parametrize("sql", ["CREATE TABLE t (a INT)", "SELECT 1 AS a INTO t", "SELECT 1; SELECT 2", ""])
def test_only_a_query_is_a_relation(con, sql):
    with pytest.raises(swath.ProgrammingError, match="single query"):
        con.query(sql)


def test_a_relation_keeps_its_parameters_and_inputs(con):
    r = pa.table({"a": range(6)})
    for skipped in range(3):
        r = con.query("FROM r WHERE a <> ?", [skipped])
    assert con.sql("SELECT r.a FROM r JOIN r s USING (a) WHERE a < ? ORDER BY 1", [5]).fetchall() == [(3,), (4,)]
    con.register("named", r)
    con.register("named", con.query("FROM named WHERE a > 4"))
    del r
    assert con.sql("CREATE VIEW v AS FROM named; FROM v").fetchall() == [(5,)]
    con.unregister("named")
    with pytest.raises(swath.ProgrammingError):
        con.sql("FROM named")


@pytest.mark.parametrize(
    ("sql", "value"),
    [
        ("CREATE OR REPLACE VIEW g AS SELECT 2", 2),
        ("DROP VIEW g; CREATE TABLE g AS SELECT 2", 2),
        ("DROP VIEW g; ALTER VIEW other RENAME TO g", 2),
        ("DROP VIEW g", None),
        ("BEGIN; CREATE OR REPLACE VIEW g AS SELECT 2; ROLLBACK", 1),
    ],
)
def test_what_replaces_a_relation_is_not_registered(con, sql, value):
    con.register("G", con.query("SELECT 1"))
    con.register("other", con.query("SELECT 2"))
    con.sql(sql)
    relation = con.table("g")
    con.unregister("g")
    assert (("g",) in con.sql("SHOW TABLES").fetchall()) == (value == 2)
    if value:
        assert relation.fetchall() == [(value,)]
    else:
        pytest.raises(swath.ProgrammingError, relation.fetchall)


def test_a_relation_stays_registered_in_a_failed_transaction(con):
    con.register("g", con.query("SELECT 1"))
    with pytest.raises(swath.DataError):
        con.sql("BEGIN; CREATE TABLE t AS SELECT error('failed')")
    relation = con.table("g")
    con.rollback()
    con.unregister("g")
    assert relation.fetchall() == [(1,)]


def test_filters_and_projections_are_pushed_in(con):
    relation = con.query("SELECT i, 6 // i AS quotient, error('read ' || i) AS unused FROM range(3) t(i)")
    assert con.sql("SELECT quotient FROM relation WHERE i = 2").fetchall() == [(3,)]


def test_a_cte_hides_a_relation_but_not_its_tables(con):
    con.sql("CREATE TABLE t AS SELECT 1 AS a")
    r = con.table("t")
    assert con.sql("WITH t AS (SELECT 2 AS a) FROM r").fetchall() == [(1,)]
    assert con.sql("WITH r AS (SELECT a + 1 FROM r) FROM r").fetchall() == [(2,)]


@pytest.mark.parametrize("is_lazy", [False, True])
@pytest.mark.parametrize(
    ("sql", "value"),
    [
        ("DESCRIBE r", "a"),
        ("SUMMARIZE r", "a"),
        ("FROM (DESCRIBE r)", "a"),
        ("FROM main.r", 7),
        ("COPY r TO $out; FROM read_csv($out)", 7),
        ("SET VARIABLE v = (FROM r); SELECT $v", 7),
        ("CREATE TABLE t AS SELECT 0 AS a; UPDATE t SET a = r.a FROM r; FROM t", 7),
    ],
)
def test_statements_that_name_a_variable(con, tmp_path, is_lazy, sql, value):
    r = con.query("SELECT 7 AS a") if is_lazy else pa.table({"a": [7]})
    assert con.sql(sql, {"out": tmp_path / "out.csv"}).fetchone()[0] == value
    with pytest.raises(swath.DatabaseError):
        con.sql("DELETE FROM r")


def test_relations_that_cannot_be_subqueries(con):
    swath.sql("CREATE TABLE t AS SELECT 1 AS a")
    other = swath.table("t")
    described = con.query("DESCRIBE other")
    assert con.sql("SELECT a, column_name FROM other, described").fetchall() == [(1, "a")]


def test_the_size_of_a_relation_is_bounded(con):
    r = con.query("SELECT 1")
    for _ in range(40):
        r = con.query("FROM r UNION FROM r")
    with pytest.raises(swath.ProgrammingError, match="more than 100"):
        r.fetchall()


@pytest.mark.parametrize("make", [swath.sql, swath.query])
def test_files(tmp_path, make):
    rows, csv = make("SELECT 1 AS k, 'x' AS v"), tmp_path / "it's.csv"
    rows.to_csv(csv, sep=";", header=True)
    assert csv.read_text() == "k;v\n1;x\n"
    assert swath.read_csv([csv], sep=";", types={"k": "VARCHAR"}).fetchall() == [("1", "x")]
    rows.to_parquet(tmp_path / "parts", partition_by=["k"], compression="zstd")
    assert swath.read_parquet(tmp_path / "parts").arrow().to_pylist() == [{"k": 1, "v": "x"}]


def test_names_of_duckdb(con, capsys):
    for run in (con.sql, con.query, con.execute):
        assert list(run("SELECT a.i, b.i FROM range(1) a(i), range(1) b(i)").fetchdf()) == ["i", "i_1"]
    for empty in (con.sql("FROM range(0)"), con.query("FROM range(0)")):
        empty.show()
        assert empty and len(empty) == 0 and capsys.readouterr().out.endswith("0 rows\n")
