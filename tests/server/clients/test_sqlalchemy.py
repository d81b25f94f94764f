from decimal import Decimal

import pandas as pd
import pytest
import sqlalchemy as sa


def engine_for(server, driver="psycopg"):
    return sa.create_engine(server.url.replace("postgresql", f"postgresql+{driver}"))


@pytest.mark.parametrize("driver", ["psycopg", "psycopg2"])
def test_pandas_reads_queries_and_tables(server, driver):
    engine = engine_for(server, driver)
    query = sa.text("SELECT id, sum(value)::BIGINT AS total FROM pairs WHERE id < :n GROUP BY id")
    totals = pd.read_sql(query, engine, params={"n": 3}).sort_values("id")
    assert totals.to_dict("list") == {"id": [1, 2], "total": [18, 22]}
    assert pd.read_sql_table("pairs", engine)["value"].sum() == 55
    assert [len(part) for part in pd.read_sql("SELECT * FROM pairs", engine, chunksize=6)] == [6, 4]
    engine.dispose()


@pytest.mark.parametrize("driver", ["psycopg", "psycopg2"])
def test_reflection(writable, driver):
    engine = engine_for(writable, driver)
    inspector = sa.inspect(engine)
    assert "public" in inspector.get_schema_names()
    assert sorted(inspector.get_table_names()) == ["items", "pairs", "queries", "sales"]
    assert inspector.get_view_names() == ["cheap"]
    assert inspector.get_view_definition("cheap").startswith("SELECT id FROM items")
    assert inspector.has_table("items") and not inspector.has_table("missing")
    columns = inspector.get_columns("items")
    assert [(column["name"], str(column["type"]), column["nullable"]) for column in columns] == [
        ("id", "INTEGER", False),
        ("price", "NUMERIC(10, 2)", True),
        ("tags", "ARRAY", True),
    ]
    items = sa.Table("items", sa.MetaData(), schema="public", autoload_with=engine)
    pairs = sa.Table("pairs", sa.MetaData(), schema="public", autoload_with=engine)
    query = sa.select(items.c.price, sa.func.count()).join(pairs, pairs.c.id == items.c.id)
    with engine.connect() as connection:
        rows = connection.execute(query.where(items.c.id == 1).group_by(items.c.price).limit(5))
        assert rows.all() == [(Decimal("2.50"), 3)]
    engine.dispose()


def test_pandas_writes_a_table(writable):
    engine = engine_for(writable)
    frame = pd.DataFrame(
        {
            "n": [1, 2],
            "x": [0.5, None],
            "s": ["a", "it's"],
            "t": pd.to_datetime(["2024-01-31 10:00", "2024-02-01 00:00"]),
        }
    )
    for mode in ["fail", "replace", "append"]:
        frame.to_sql("frame", engine, index=False, if_exists=mode)
    read = pd.read_sql("SELECT DISTINCT * FROM frame ORDER BY n", engine)
    pd.testing.assert_frame_equal(read, frame, check_dtype=False)
    assert len(pd.read_sql_table("frame", engine)) == 4
    engine.dispose()
