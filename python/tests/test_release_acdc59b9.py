"""A program against the API that release acdc59b9 added."""

import shutil

import pandas as pd
import pytest

import swath
import swath.duckdb as duckdb


@pytest.fixture
def catalog(tmp_path):
    return shutil.copytree("testdata/release/acdc59b9", tmp_path / "stored") / "catalog"


def test_the_module_has_a_default_connection_and_the_exceptions():
    assert duckdb.execute("SELECT ? + 1", [1]).fetchone() == (2,)
    assert duckdb.sql("SELECT count(*)").columns == ["count_star()"]
    assert isinstance(duckdb.default_connection(), duckdb.DuckDBPyConnection)
    assert duckdb.CatalogException is swath.CatalogException


def test_a_stored_catalog_has_the_names_of_duckdb(catalog):
    with duckdb.connect(catalog) as connection:
        assert connection.execute("DESCRIBE prices").fetchall() == [("Ticker", "VARCHAR", "YES", None, None, None)]
        sql = "SELECT table_name FROM information_schema.tables WHERE table_schema = 'main'"
        assert ("Prices",) in connection.execute(sql).fetchall()


def test_each_cursor_is_a_session(catalog):
    with duckdb.connect(catalog) as connection:
        writer = connection.cursor()
        writer.execute("CREATE TEMP TABLE own (n INTEGER); BEGIN; DELETE FROM sales")
        assert connection.execute("SELECT count(*) FROM sales").fetchone() == (2,)
        with pytest.raises(duckdb.CatalogException):
            connection.execute("FROM own")
        writer.commit()
        assert connection.execute("SELECT count(*) FROM sales").fetchone() == (0,)


def test_a_read_only_database_allows_temporary_tables(catalog):
    with duckdb.connect(catalog, read_only=True) as connection:
        connection.execute("CREATE TEMP TABLE copied AS FROM sales")
        with pytest.raises(duckdb.Error):
            connection.execute("DELETE FROM sales")


def test_a_program_builds_and_stores_relations(tmp_path):
    frame = pd.DataFrame({"Item": ["tea", "jam", "tea"], "Count": [1, 2, 4]})
    with duckdb.connect() as connection:
        items = connection.from_df(frame)
        assert items.filter("Count > 1").aggregate("Item, sum(Count)", "Item").order("Item").fetchall() == [
            ("jam", 2),
            ("tea", 4),
        ]
        assert items.order("Count").limit(1, 1).select("Item").fetchall() == [("jam",)]
        items.create("stock")
        items.insert_into("stock")
        connection.append("stock", frame)
        connection.executemany("INSERT INTO stock VALUES (?, ?)", [("oil", 8)])
        connection.table("stock").create_view("seen")
        assert connection.sql("SELECT sum(Count) FROM seen").fetchone() == (29,)
        assert connection.sql("DELETE FROM stock") is None
        items.to_csv(str(tmp_path / "items.csv"))
        assert connection.read_csv(tmp_path / "items.csv").df().equals(frame)
