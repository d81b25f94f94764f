"""A program against the API that release 9045b2f4 added."""

import shutil

import pandas as pd
import pyarrow.compute as pc
import pytest
import sqlalchemy as sa

import swath
import swath.dbapi


@pytest.fixture
def stored(tmp_path):
    return shutil.copytree("testdata/release/9045b2f4", tmp_path / "stored")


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
