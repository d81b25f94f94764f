"""Lazy relations, and the names that a statement sees."""

# Variables are used by the SQL text.
# ruff: noqa: F841

import pyarrow as pa
import pytest

import swath
import swath.duckdb


@pytest.fixture(params=[swath, swath.duckdb], ids=lambda module: module.__name__)
def either(request):
    """A connection of each module that has relations."""
    with request.param.connect(threads=2) as connection:
        yield connection


def test_a_relation_runs_when_it_is_read(con):
    relation = con.table("t")
    con.sql("CREATE TABLE t AS SELECT 1::INTEGER AS a")
    assert (relation.columns, relation.types, len(relation)) == (["a"], ["INTEGER"], 1)
    con.sql("INSERT INTO t VALUES (2)")
    assert relation.fetchall() == list(relation) == relation.fetchmany(3) == [(1,), (2,)]
    assert relation.df().shape == relation.pl().shape == pa.table(relation).shape == (2, 1)


def test_methods_build_a_query_in_steps(either):
    numbers = either.query("FROM range(6) t(n) WHERE n > ?", [0])
    odd = numbers.filter("n % 2 = 1")
    assert type(numbers) is type(odd) is swath.Relation is swath.duckdb.DuckDBPyRelation
    assert odd.order("n DESC").limit(2, 1).select("n", "n * 2").fetchall() == [(3, 6), (1, 2)]
    assert numbers.aggregate("n % 2 AS parity, max(n)").order("parity").fetchall() == [(0, 4), (1, 5)]
    assert numbers.aggregate("min(n) AS least", "n % 2").order("least").fetchall() == [(1,), (2,)]
    assert odd.dtypes == ["BIGINT"]
    assert odd.description == either.execute("FROM odd").description
    with pytest.raises(swath.ProgrammingError, match="another statement"):
        numbers.filter("true; SELECT 1")


def test_methods_store_a_relation(either):
    numbers = either.query("FROM range(3) t(n)")
    numbers.create("stored")
    stored = either.table("stored")
    stored.create_view("whole")
    stored.filter("n > 1").create_view("large")
    numbers.insert_into("stored")
    assert len(either.table("whole")) == 6
    assert either.table("large").fetchall() == [(2,), (2,)]
    for relation, name in [(stored, "whole"), (stored.limit(1), "large")]:
        with pytest.raises(swath.ProgrammingError, match="already exists"):
            relation.create_view(name, replace=False)


def test_to_csv_takes_the_options_of_pandas(either, tmp_path):
    relation = either.query("SELECT 'a' AS s, NULL AS n")
    relation.to_csv(tmp_path / "a.csv", sep=";", na_rep="none")
    assert (tmp_path / "a.csv").read_text() == "s;n\na;none\n"


def test_only_swath_duckdb_binds_a_relation_at_once(con):
    relation = con.query("SELECT 1").select("missing")
    with pytest.raises(swath.BinderException):
        relation.fetchall()
    with swath.duckdb.connect() as connection, pytest.raises(swath.CatalogException):
        connection.table("missing")


@pytest.mark.parametrize(
    ("module", "rows", "names"),
    [(swath, [(0, 0), (1, 0)], ["i", "i"]), (swath.duckdb, [(1, 0)], ["i", "i_1"])],
)
def test_fetchall_and_df_follow_the_module_of_the_connection(module, rows, names):
    with module.connect() as connection:
        relation = connection.query("SELECT a.i, b.i FROM range(2) a(i), range(1) b(i) ORDER BY 1")
        assert relation.fetchone() == (0, 0)
        assert relation.fetchall() == rows
        assert relation.fetchall() == [(0, 0), (1, 0)]
        assert list(relation.df()) == names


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
