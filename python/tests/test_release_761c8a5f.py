"""A program against the API that release 761c8a5f added."""

import shutil

import pandas as pd
import pytest
import sqlalchemy as sa

import swath
import swath.dbapi

SUBCLASSES = {
    swath.ProgrammingError: "BinderException CatalogException InvalidInputException ParserException PermissionException",
    swath.OperationalError: "IOException InterruptException OutOfMemoryException TransactionException",
    swath.DataError: "ConversionException",
    swath.ConversionException: "OutOfRangeException",
    swath.BinderException: "UndefinedFunctionException",
    swath.CatalogException: "UndefinedFunctionException",
}

ALIASES = {
    "ConnectionException": swath.InterfaceError,
    "ConstraintException": swath.IntegrityError,
    "InternalException": swath.InternalError,
    "NotImplementedException": swath.NotSupportedError,
    "DuckDBPyConnection": swath.Connection,
    "DuckDBPyRelation": swath.Relation,
}

IDS = "SELECT id FROM orders ORDER BY id"


@pytest.fixture
def catalog(tmp_path):
    return shutil.copytree("testdata/release/761c8a5f", tmp_path / "stored") / "catalog"


def create_engine(url, **options):
    # The tests run without an installed wheel, and so without its entry point.
    sa.dialects.registry.register("swath", "swath._sqlalchemy.dialect", "SwathDialect")
    return sa.create_engine(url, **options)


def test_the_classes_of_duckdb_exist():
    for base, names in SUBCLASSES.items():
        assert [name for name in names.split() if not issubclass(getattr(swath, name), base)] == []
    assert {name: getattr(swath, name) for name in ALIASES} == ALIASES


@pytest.mark.parametrize(
    ("sql", "exception"),
    [
        ("SELEC 1", swath.ParserException),
        ("FROM missing", swath.CatalogException),
        ("SELECT missing", swath.BinderException),
        ("SELECT missing(1)", swath.UndefinedFunctionException),
        ("SELECT ?", swath.InvalidInputException),
        ("SELECT 'x'::INTEGER", swath.ConversionException),
        ("FROM 'missing.csv'", swath.IOException),
    ],
)
def test_a_program_catches_the_exceptions_of_duckdb(con, sql, exception):
    with pytest.raises(exception):
        con.execute(sql)


@pytest.mark.parametrize(("threads", "memory"), [("threads", "memory_limit"), ("worker_threads", "max_memory")])
def test_a_program_configures_a_connection(tmp_path, threads, memory):
    config = {threads: 3, memory: "1GB", "temp_directory": tmp_path, "TimeZone": "Asia/Tokyo"}
    with swath.connect(database=":memory:", config=config) as connection:
        sql = "SELECT current_setting('threads')::INT, hour('2024-01-01 00:00Z'::TIMESTAMPTZ)"
        assert connection.sql(sql).fetchall() == [(3, 9)]


@pytest.mark.parametrize("options", [{"read_only": True}, {"config": {"access_mode": "READ_ONLY"}}])
def test_a_read_only_connection_refuses_writes(catalog, options):
    with swath.connect(database=catalog, **options) as connection:
        with pytest.raises(swath.Error) as raised:
            connection.sql("DELETE FROM orders")
        assert raised.value.sqlstate == "25006"
        assert connection.sql(IDS).fetchall() == [(1,), (2,)]


def test_connections_share_a_named_database():
    with swath.connect(":memory:release") as first, swath.connect(":memory:release") as second:
        first.sql("CREATE TABLE t AS SELECT 1")
        assert second.sql("FROM t").fetchall() == [(1,)]


def test_a_program_fetches_from_the_connection():
    swath.execute("CREATE TABLE t (a INTEGER)")
    swath.executemany("INSERT INTO t VALUES (?)", [(1,), (2,), (3,)])
    cursor = swath.execute("FROM t ORDER BY a")
    connection = swath.default_connection()
    assert connection.description[0][0] == "a"
    assert (connection.fetchone(), connection.fetchmany(1), connection.fetchall()) == ((1,), [(2,)], [(3,)])
    assert cursor.sql("FROM t").shape == (3, 1)


@pytest.mark.parametrize("method", ["sql", "query", "execute"])
def test_a_program_exports_rows(con, method):
    run = getattr(con, method)
    sql = "FROM (VALUES (1), (2), (NULL)) t(n) ORDER BY n"
    assert run(sql).fetchnumpy()["n"].tolist() == [1, 2, None]
    assert run(sql).pl(lazy=True).collect().rows() == [(1,), (2,), (None,)]
    assert [len(batch) for batch in run(sql).to_arrow_reader(2)] == [2, 1]
    frame = run("SELECT 'low'::ENUM('low', 'high') AS e").df(categories=True)
    assert frame["e"].dtype == pd.CategoricalDtype(["low", "high"], ordered=True)


def test_a_function_returns_a_map(con):
    con.create_function("counted", lambda key: {key: 1}, ["VARCHAR"], "MAP(VARCHAR, INTEGER)")
    assert con.sql("SELECT counted('a')").fetchall() == [({"a": 1},)]


def test_a_program_uses_transactions(catalog):
    with swath.connect(catalog) as writer, swath.connect(catalog) as reader:
        writer.begin()
        writer.sql("DELETE FROM orders")
        writer.rollback()
        writer.begin()
        assert writer.sql("INSERT INTO orders (n) VALUES (1) RETURNING id").fetchall() == [(3,)]
        assert reader.sql(IDS).fetchall() == [(1,), (2,)]
        writer.commit()
        assert reader.sql(IDS).fetchall() == [(1,), (2,), (3,)]


def test_the_strict_driver_has_transactions(catalog):
    with swath.dbapi.connect(catalog) as writer, swath.connect(catalog) as reader:
        writer.cursor().execute("BEGIN; DELETE FROM orders")
        writer.rollback()
        writer.cursor().execute("BEGIN; DELETE FROM orders WHERE id = 1")
        writer.commit()
        assert reader.sql(IDS).fetchall() == [(2,)]


@pytest.mark.parametrize("level", ["READ COMMITTED", "SERIALIZABLE"])
def test_sqlalchemy_has_transactions(catalog, level):
    engine = create_engine(f"swath:///{catalog}", isolation_level=level)
    with engine.connect() as connection:
        connection.exec_driver_sql("DELETE FROM orders")
        connection.rollback()
        connection.exec_driver_sql("DELETE FROM orders WHERE id = 1")
        savepoint = connection.begin_nested()
        connection.exec_driver_sql("DELETE FROM orders")
        savepoint.rollback()
        connection.commit()
    engine.dispose()
    with swath.connect(catalog) as reader:
        assert reader.sql(IDS).fetchall() == [(2,)]


def test_sqlalchemy_can_commit_each_statement(catalog):
    engine = create_engine(f"swath:///{catalog}", isolation_level="AUTOCOMMIT")
    with engine.begin() as connection, swath.connect(catalog) as reader:
        connection.exec_driver_sql("DELETE FROM orders WHERE id = 1")
        assert reader.sql(IDS).fetchall() == [(2,)]
    engine.dispose()
