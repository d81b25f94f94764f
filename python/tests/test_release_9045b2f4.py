"""A program against the API that release 9045b2f4 added."""

import inspect
import shutil

import pandas as pd
import pyarrow.compute as pc
import pytest
import sqlalchemy as sa

import swath
import swath.dbapi

EXPORTS = "fetchdf fetch_df to_df to_arrow_table fetch_arrow_table"
ROWS = f"{EXPORTS} fetchmany show to_parquet to_csv write_parquet write_csv __len__"
QUERIES = "query table read_csv read_parquet read_json create_function remove_function"

NAMES = {
    swath: f"Relation {QUERIES}",
    swath.Connection: QUERIES,
    swath.Cursor: EXPORTS,
    swath.Result: ROWS,
    swath.Relation: f"{ROWS} execute columns types df pl arrow fetchall fetchone batches __iter__ __arrow_c_stream__",
    swath.dbapi: """BINARY DATETIME NUMBER ROWID STRING Binary Connection Cursor DataError DatabaseError Date
        DateFromTicks Error IntegrityError InterfaceError InternalError NotSupportedError OperationalError
        ProgrammingError Time TimeFromTicks Timestamp TimestampFromTicks Warning apilevel connect paramstyle
        threadsafety""",
    swath.dbapi.Connection: "cursor commit rollback close Error Warning __enter__ __exit__",
}

# The parameters that can be passed by position or by name, in order.
PARAMETERS = {
    swath.query: "query params",
    swath.table: "name",
    swath.read_csv: "location",
    swath.read_json: "location",
    swath.read_parquet: "location",
    swath.create_function: "name function",
    swath.remove_function: "name",
    swath.Connection.query: "self query params",
    swath.Connection.table: "self name",
    swath.Connection.read_csv: "self location",
    swath.Connection.read_json: "self location",
    swath.Connection.read_parquet: "self location",
    swath.Connection.create_function: "self name function argument_types return_type",
    swath.Connection.remove_function: "self name",
    swath.Relation.batches: "self rows",
    swath.Relation.fetchmany: "self size",
    swath.Relation.to_csv: "self location",
    swath.Relation.to_parquet: "self location",
    swath.dbapi.connect: "catalog",
}


@pytest.fixture
def stored(tmp_path):
    return shutil.copytree("testdata/release/9045b2f4", tmp_path / "stored")


def test_names_and_parameters_exist():
    for owner, names in NAMES.items():
        assert [name for name in names.split() if not hasattr(owner, name)] == []
    for function, names in PARAMETERS.items():
        assert list(inspect.signature(function).parameters)[: len(names.split())] == names.split()


def test_a_program_composes_relations(stored, tmp_path):
    with swath.connect(stored / "catalog") as connection:
        available = connection.query("SELECT item, n FROM stock WHERE n >= ?", [1])
        assert (available.columns, available.types) == (["item", "n"], ["VARCHAR", "INTEGER"])
        assert connection.sql("SELECT item FROM available").fetchall() == [("tea",)]
        connection.sql("UPDATE stock SET n = n + 1")
        assert len(available) == len(available.execute()) == len(connection.table("stock")) == 2

        available.to_csv(tmp_path / "a.csv", delimiter=";")
        assert sorted(connection.read_csv(tmp_path / "a.csv", delim=";").fetchall()) == [("jam", 1), ("tea", 6)]
        assert sorted(connection.read_parquet(stored / "lake").fetchdf()["id"]) == [1, 2, 3]


def test_a_program_creates_functions(con):
    def initial(name: str) -> str:
        return name[0]

    con.create_function("initial", initial)
    con.create_function("negated", pc.negate, ["BIGINT"], "BIGINT", type="arrow")
    con.create_function("or_zero", lambda n: n or 0, [int], int, null_handling="special", side_effects=True)
    assert con.sql("SELECT initial('Ada'), negated(2), or_zero(NULL)").fetchone() == ("A", -2, 0)
    con.remove_function("initial")
    with pytest.raises(swath.ProgrammingError):
        con.sql("SELECT initial('Ada')")


def test_a_program_uses_the_strict_driver(stored):
    with swath.dbapi.connect(stored / "catalog", threads=2) as connection:
        cursor = connection.cursor()
        cursor.executemany("INSERT INTO stock (item, n) VALUES (?, ?)", [("rice", 1), ("salt", 2)])
        assert (cursor.rowcount, cursor.description) == (2, None)
        connection.commit()
        with pytest.raises(connection.IntegrityError) as raised:
            cursor.execute("UPDATE stock SET n = -1")
        assert (raised.value.code, raised.value.sqlstate) == ("check_violation", "23514")
        cursor.execute("SELECT id, label FROM parcels WHERE size = ?", ["small"])
        assert cursor.fetchall() == [("b0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", '{"to": "Oslo"}')]


def test_a_program_uses_sqlalchemy(stored):
    # The tests run without an installed wheel, and so without its entry point.
    sa.dialects.registry.register("swath", "swath._sqlalchemy.dialect", "SwathDialect")
    engine = sa.create_engine(f"swath:///{stored}/catalog?threads=2")
    assert sa.inspect(engine).get_pk_constraint("stock")["constrained_columns"] == ["id"]
    frame = pd.DataFrame({"name": ["a"], "value": [0.123456789012345]})
    frame.to_sql("measured", engine, index=False)
    assert pd.read_sql_table("measured", engine).to_dict("list") == frame.to_dict("list")
    engine.dispose()
