"""The names and arguments that programs for DuckDB use."""

import gc
import pickle
import re
import weakref
from concurrent.futures import ThreadPoolExecutor
from datetime import date

import pandas as pd
import pyarrow as pa
import pytest

import swath
import swath.dbapi

READERS = {
    "result": lambda con, sql: con.sql(sql),
    "relation": lambda con, sql: con.query(sql),
    "cursor": lambda con, sql: con.execute(sql),
    "connection": lambda con, sql: con.execute(sql).connection,
}
STRINGS = "SELECT i, CASE WHEN i % 7 > 0 THEN 'a longer string ' || i END::VARCHAR AS s FROM range(200000) t(i)"


def test_database_and_config(tmp_path):
    config = {"threads": "3", "memory_limit": "1GB", "temp_directory": tmp_path, "TimeZone": "Asia/Tokyo"}
    with swath.connect(database=tmp_path / "shop", read_only=False, config=config) as con:
        assert isinstance(con, swath.DuckDBPyConnection) and (tmp_path / "shop").is_dir()
        query = "SELECT current_setting('threads')::INT, hour('2024-01-01 00:00Z'::TIMESTAMPTZ)"
        assert con.sql(query).fetchall() == [(3, 9)]
    for bad in ({"nope": 1}, {"threads": "x"}, {"threads": 3}, {"access_mode": "x"}):
        with pytest.raises(swath.ProgrammingError):
            swath.connect(threads=2, config=bad)
    with pytest.raises(swath.ProgrammingError):
        swath.connect(":memory:", database=":memory:")


@pytest.mark.parametrize("options", [{"read_only": True}, {"config": {"access_mode": "READ_ONLY"}}])
def test_read_only(tmp_path, options):
    with pytest.raises(swath.IOException):
        swath.connect(tmp_path / "shop", **options)
    with swath.connect(tmp_path / "shop") as con:
        con.sql("CREATE TABLE t AS SELECT 1 AS a")
    with swath.connect(tmp_path / "shop", **options) as con:
        for write in ("DELETE FROM t", "DROP TABLE t", f"COPY t TO '{tmp_path}/t.csv'"):
            with pytest.raises(swath.Error, match="read-only"):
                con.sql(write)
        con.register("r", con.query("FROM t"))
        assert con.sql("FROM r").fetchall() == [(1,)]


def test_a_named_database_lasts_while_it_is_open(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    with swath.connect(":memory:a") as first, swath.connect(":memory:b") as other:
        first.sql("CREATE TABLE t AS SELECT 1")
        with pytest.raises(swath.ConnectionException, match="other options"):
            swath.connect(":memory:a", allow_dirs=[tmp_path])
        with swath.connect(":memory:a") as second:
            first.close()
            assert second.sql("FROM t").fetchall() == [(1,)]
        assert other.sql("SHOW TABLES").fetchall() == []
    assert swath.connect(":memory:a").sql("SHOW TABLES").fetchall() == []
    assert not list(tmp_path.glob(":*"))


@pytest.mark.parametrize(
    ("sql", "raised", "base"),
    [
        ("SELEC 1", swath.ParserException, swath.ProgrammingError),
        ("FROM missing", swath.CatalogException, swath.ProgrammingError),
        ("SELECT missing(1)", swath.CatalogException, swath.ProgrammingError),
        ("SELECT missing", swath.BinderException, swath.ProgrammingError),
        ("SELECT abs(1, 2)", swath.BinderException, swath.ProgrammingError),
        ("SELECT ?", swath.InvalidInputException, swath.ProgrammingError),
        ("SELECT 'x'::INT", swath.ConversionException, swath.DataError),
        ("SELECT 300::TINYINT", swath.ConversionException, swath.DataError),
        ("FROM 'missing.csv'", swath.IOException, swath.OperationalError),
        ("CREATE TABLE t (a INT NOT NULL); INSERT INTO t VALUES (NULL)", swath.ConstraintException, swath.Error),
    ],
)
def test_exceptions(con, sql, raised, base):
    with pytest.raises(raised) as caught:
        con.execute(sql)
    assert isinstance(pickle.loads(pickle.dumps(caught.value)), base)


def test_hints_name_no_flag_or_shell_command(con):
    with pytest.raises(swath.Error) as caught:
        con.sql("SELECT array_prepend(side := 1)")
    assert "function reference" in caught.value.hints[0]
    assert con.sql("FROM duckdb_functions()").fetchall()
    with pytest.raises(swath.Error, match=re.escape("connect(timeout=10)")):
        con.sql("SET timeout = 1")


def test_query_runs_only_settings_at_once(con):
    for sql in ("SET threads = 1", "PRAGMA threads = 1", "RESET threads; SET threads = 1"):
        assert con.query(sql).fetchall() == []
        assert con.sql("SELECT current_setting('threads')::INT").fetchall() == [(1,)]
        con.sql("RESET threads")
    with pytest.raises(swath.ProgrammingError):
        con.query("SET threads = 1; CREATE TABLE t (a INT)")


def test_a_connection_has_the_last_result_of_each_thread(con):
    assert con.description is None
    cursor = con.execute("FROM range(4) t(a)")
    with ThreadPoolExecutor() as pool:
        assert pool.submit(lambda: con.execute("SELECT 9").connection.fetchall()).result() == [(9,)]
    assert con.description[0][0] == "a" and cursor.sql("SELECT 8").fetchall() == [(8,)]
    assert (con.fetchone(), cursor.fetchone(), con.fetchmany(), con.fetchall()) == ((0,), (1,), [(2,)], [(3,)])
    assert swath.execute("SELECT ?", [1]).fetchall() == [(1,)]


def test_the_last_result_does_not_keep_its_connection_alive():
    gc.disable()
    try:
        reference = weakref.ref(swath.connect().execute("SELECT 1").connection)
        assert reference() is None
    finally:
        gc.enable()


@pytest.mark.parametrize("reader", READERS.values(), ids=READERS)
def test_exports(con, reader):
    sql = "SELECT *, n FROM (VALUES (1, true, 'a', [1], DATE '2024-01-01'), (NULL, NULL, NULL, NULL, NULL)) t(n)"
    arrays = reader(con, sql).fetchnumpy()
    assert [array.tolist() for array in arrays.values()] == [[v, None] for v in (1, True, "a", [1], date(2024, 1, 1), 1)]
    assert arrays["n"].dtype.kind == "i" and not hasattr(reader(con, "SELECT 1 AS n").fetchnumpy()["n"], "mask")
    assert reader(con, "SELECT 1").pl(lazy=True).collect().rows() == [(1,)]
    batches = reader(con, "SELECT i::VARCHAR FROM range(5000) t(i)").to_arrow_reader(3000)
    con.execute("SELECT 1")
    assert [len(batch) for batch in batches] == [3000, 2000]
    assert con.sql(sql).shape == (2, 6)


@pytest.mark.parametrize("reader", READERS.values(), ids=READERS)
def test_strings_are_converted_as_they_arrive(con, reader):
    table = reader(con, STRINGS).arrow()
    table.validate(full=True)
    assert table.schema.field("s").type == pa.large_string()
    assert list(zip(*table.to_pydict().values())) == con.sql(STRINGS).fetchall()


def test_a_result_is_read_again_after_its_strings_were_converted(con):
    for is_stream_first in (True, False):
        result = con.sql(STRINGS)
        stream = pa.RecordBatchReader.from_stream(result) if is_stream_first else result
        table = result.arrow()
        assert pa.table(stream).cast(table.schema) == result.arrow() == table
        assert con.sql("FROM result").arrow().columns == table.columns


@pytest.mark.filterwarnings("ignore:pandas only supports")
@pytest.mark.parametrize("connect", [swath.connect, swath.dbapi.connect])
def test_to_sql_keeps_values(connect):
    frame = pd.DataFrame({"n": [2**40], "REAL": [1234567.891], "s": ["a"], "b": [True], "t": [pd.Timestamp(2024, 1, 1)]})
    with connect() as con:
        for if_exists, count in [("fail", 1), ("append", 2), ("replace", 1)]:
            frame.to_sql("T", con, index=False, if_exists=if_exists)
            assert con.cursor().execute("FROM t").fetchall() == [tuple(frame.iloc[0])] * count
        with pytest.raises(ValueError, match="already exists"):
            frame.to_sql("t", con)
        cursor = con.cursor().execute('CREATE TABLE "own" (a REAL); FROM own')
        assert cursor.description[0][1] == "FLOAT"


@pytest.mark.filterwarnings("ignore:pandas only supports")
@pytest.mark.parametrize("connect", [swath.connect, swath.dbapi.connect])
def test_to_sql_keeps_booleans(connect):
    columns = {
        "plain": [True, False],
        'with "NULL"': pd.array([True, None], dtype="boolean"),
        "objects": [None, False],
        "n": [1, 0],
        "chosen": [True, False],
    }
    frame = pd.DataFrame(columns)
    with connect() as con:
        frame.to_sql("t", con, index=False, dtype={"chosen": "INTEGER"})
        cursor = con.cursor().execute("FROM t ORDER BY n DESC")
        assert [column[1] for column in cursor.description] == ["BOOLEAN"] * 3 + ["BIGINT"] * 2
        assert cursor.fetchall() == [(True, True, None, 1, 1), (False, None, False, 0, 0)]
