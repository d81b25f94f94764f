"""`swath.duckdb`: DuckDB's behavior where the defaults of `swath` differ."""

from concurrent.futures import ThreadPoolExecutor

import pandas as pd
import pytest

import swath
import swath.duckdb as duckdb


@pytest.fixture(params=["memory", "catalog"])
def con(request, tmp_path):
    with duckdb.connect(":memory:" if request.param == "memory" else tmp_path / "shop.duckdb") as connection:
        yield connection


def test_each_cursor_has_its_own_transaction_and_temporary_tables(con):
    con.execute("CREATE TABLE orders (id INTEGER); CREATE TABLE log (line VARCHAR)")
    con.create_function("twice", lambda n: 2 * n, [int], int)
    first, second = con.cursor(), con.cursor()
    first.execute("CREATE TEMP TABLE own (n INTEGER); BEGIN; INSERT INTO orders VALUES (1)")
    second.execute("INSERT INTO log VALUES ('kept')")
    assert second.execute("SELECT twice(count(*) + 1) FROM orders").fetchone() == (2,)
    first.rollback()
    assert con.execute("SELECT *, (SELECT count(*) FROM orders) FROM log").fetchall() == [("kept", 0)]
    with pytest.raises(duckdb.CatalogException):
        second.execute("FROM own")
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda n: con.cursor().execute("INSERT INTO orders VALUES (?)", [n]), range(8)))
    assert con.sql("SELECT sum(id) FROM orders").fetchone() == (28,)
    con.close()
    with pytest.raises(duckdb.Error):
        second.execute("SELECT 1")


def test_names_and_metadata(con):
    assert con.execute("CREATE TABLE Prices (Ticker TEXT PRIMARY KEY, Close DECIMAL(9, 2) DEFAULT 0)").fetchall() == []
    assert list(con.execute("SELECT *, Close FROM prices").df()) == ["Ticker", "Close", "Close_1"]
    assert con.execute("SHOW TABLES").fetchall() == [("Prices",)]
    assert con.execute("DESCRIBE prices").fetchall() == [
        ("Ticker", "VARCHAR", "NO", "PRI", None, None),
        ("Close", "DECIMAL(9,2)", "YES", None, "0", None),
    ]
    assert con.execute("PRAGMA table_info('prices')").fetchone() == (0, "Ticker", "VARCHAR", True, None, True)
    columns = "SELECT column_name, ordinal_position, data_type FROM information_schema.columns"
    assert con.execute(f"{columns} WHERE table_schema = 'main' ORDER BY 2").fetchone() == ("Ticker", 1, "VARCHAR")
    assert con.sql("SELECT count(*) FROM prices").columns == ["count_star()"]
    assert swath.connect().sql("CREATE TABLE t (Close INT); FROM t").columns == ["close"]


def test_relations(con):
    frame = pd.DataFrame({"City": ["Oslo", "Lima", "Oslo"], "Fare": [3, 1, 2]})
    trips = con.sql("FROM frame")
    assert trips.order("Fare DESC").limit(2).select("Fare").fetchall() == [(3,), (2,)]
    assert trips.filter("Fare > 1").aggregate("City, sum(Fare)").fetchall() == [("Oslo", 5)]
    assert (trips.fetchone(), trips.fetchall()) == (("Oslo", 3), [("Lima", 1), ("Oslo", 2)])
    trips.create("stored")
    con.append("stored", frame)
    con.table("stored").create_view("Seen")
    con.executemany("INSERT INTO stored VALUES (?, ?)", [("Rome", n) for n in range(1000)])
    assert con.cursor().sql("SELECT count(*) FROM seen").fetchone() == (1006,)
    assert con.sql("DELETE FROM stored WHERE Fare > 0") is None
    assert con.sql("DELETE FROM stored RETURNING City").fetchall() == [("Rome",)]
    with pytest.warns(UserWarning, match="SQLAlchemy"):
        frame.to_sql("from_pandas", con, index=False)
    assert con.table("from_pandas").df().equals(frame)
    with pytest.raises(duckdb.BinderException):
        trips.select("missing")


def test_read_only_protects_only_the_database(tmp_path):
    duckdb.connect(tmp_path / "db").execute("CREATE TABLE t AS SELECT 1 AS n").close()
    con = duckdb.connect(tmp_path / "db", read_only=True)
    con.execute(f"CREATE TEMP TABLE u AS FROM t; INSERT INTO u VALUES (2); COPY u TO '{tmp_path}/u.csv'")
    for sql in ["INSERT INTO t VALUES (2)", "DELETE FROM t", "DROP TABLE t", "CREATE VIEW v AS FROM t"]:
        for each in (con, con.cursor()):
            with pytest.raises(duckdb.Error, match="read-only"):
                each.execute(sql)
    assert duckdb.read_csv(tmp_path / "u.csv", quotechar='"', dtype={"n": "VARCHAR"}).fetchall() == [("1",), ("2",)]


def test_a_database_in_memory_lasts_as_long_as_its_connections(tmp_path):
    first, second = duckdb.connect(":memory:shared", spill_dir=tmp_path), duckdb.connect(":memory:shared")
    first.execute("CREATE TABLE t AS SELECT 1 AS n")
    assert not list(tmp_path.rglob("*.parquet"))
    first.close()
    assert second.sql("FROM t").fetchall() == [(1,)]
    assert duckdb.connect().sql("SHOW TABLES").fetchall() == []
    second.close()
    assert duckdb.connect(":memory:shared").sql("SHOW TABLES").fetchall() == []


def test_every_connection_and_cursor_has_the_names_of_duckdb(tmp_path):
    (tmp_path / "pairs.csv").write_text("1,2\n3,4\n")
    sql = f"SELECT column0, SUM(ABS(column1)), COUNT(*) FROM '{tmp_path}/pairs.csv' GROUP BY ALL"
    connections = [
        duckdb.connect(),
        duckdb.connect(":default:"),
        duckdb.connect(":memory:names"),
        duckdb.connect(":memory:names"),
        duckdb.connect(tmp_path / "db"),
        duckdb.connect(tmp_path / "db", read_only=True),
    ]
    for connection in connections:
        with connection:
            for session in (connection, connection.cursor()):
                assert session.sql(sql).columns == ["column0", "sum(abs(column1))", "count_star()"]


def test_a_relation_keeps_the_names_of_duckdb_in_another_query():
    totals = duckdb.sql("SELECT SUM(n), COUNT(*) FROM range(3) t(n)")
    assert totals.limit(1).columns == ["sum(n)", "count_star()"]


def test_nested_types():
    types = duckdb.sql("SELECT ['a'], {'n': [1::INTEGER]}, 1::INTEGER").types
    assert types == ["VARCHAR[]", "STRUCT(n INTEGER[])", "INTEGER"]
