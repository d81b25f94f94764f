"""Querying data frames."""

# Variables are used by the SQL text.
# ruff: noqa: F841

import uuid
from datetime import datetime, timedelta, timezone
from decimal import Decimal

import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.dataset
import pytest

import swath

COLUMNS = {
    "i": [1, None, 3],
    "s": ["a", None, "a string that is not inlined"],
    "d": [Decimal("1.5"), Decimal("100.25"), None],
    "t": [datetime(2024, 1, 1, tzinfo=timezone.utc), None, None],
    "span": [timedelta(hours=30), None, timedelta(0)],
    "list": [["x"], None, []],
    "struct": [{"a": "x"}, None, {"a": None}],
    "nothing": [None, None, None],
    "empty_lists": [[], [None], None],
    "nested": [{"a": {"b": number}} for number in range(3)],
}
MAKERS = {
    "pandas": pd.DataFrame,
    "polars": pl.DataFrame,
    "lazy": pl.LazyFrame,
    "arrow": pa.table,
    "batch": pa.record_batch,
    "reader": lambda columns: pa.table(columns).to_reader(),
    "dataset": lambda columns: pyarrow.dataset.dataset(pa.table(columns)),
}
GLOBAL_FRAME = pa.table({"a": [1]})


@pytest.mark.parametrize("kind", MAKERS)
def test_types(con, kind):
    frame = MAKERS[kind](COLUMNS)
    assert con.sql("FROM frame").fetchall() == list(zip(*COLUMNS.values()))


@pytest.mark.parametrize("kind", ["pandas", "polars", "arrow"])
def test_large_frames(con, kind):
    count = 1_100_000
    frame = MAKERS[kind]({"i": np.arange(count), "s": pl.Series(["even", "odd"] * (count // 2)).to_arrow()})
    assert con.sql("SELECT count(*) FROM frame").fetchall() == [(count,)]
    grouped = con.sql("SELECT s, count(*), max(i) FROM frame GROUP BY s ORDER BY s").fetchall()
    assert grouped == [("even", count // 2, count - 2), ("odd", count // 2, count - 1)]
    assert np.array_equal(con.sql("SELECT i FROM frame").df()["i"], np.arange(count))


@pytest.mark.parametrize("kind", ["polars", "arrow", "batch"])
def test_slices(con, kind):
    frame = MAKERS[kind](COLUMNS).slice(1)
    assert con.sql("FROM frame").fetchall() == list(zip(*COLUMNS.values()))[1:]


def test_polars_chunks(con):
    parts = [pl.DataFrame({"i": np.arange(start, start + 10000), "s": f"part {start}"}) for start in (0, 10000, 20000)]
    frame = pl.concat(parts, rechunk=False).with_columns(whole=pl.Series(np.arange(30000)))
    assert con.sql("FROM frame").pl().equals(frame)


def test_periods_and_uuids_are_strings(con):
    frame = pd.DataFrame({"p": pd.PeriodIndex(["2024-01", None], freq="M"), "u": [None, uuid.UUID(int=1)]})
    assert con.sql("FROM frame").fetchall() == [("2024-01", None), (None, str(uuid.UUID(int=1)))]


def test_views_need_a_registered_frame(con):
    with pytest.raises(swath.ProgrammingError, match="register"):
        con.sql("CREATE VIEW v AS FROM GLOBAL_FRAME")
    con.register("GLOBAL_FRAME", GLOBAL_FRAME)
    assert con.sql("CREATE VIEW v AS FROM GLOBAL_FRAME; FROM v").fetchall() == [(1,)]


def test_pandas_index_categories_and_labels(con):
    frame = pd.DataFrame({0: [1.0, np.nan], "C": pd.Categorical(["b", None])}, index=pd.Index([7, 8], name="key"))
    assert con.sql('SELECT key, "0", upper(c) FROM frame').fetchall() == [(7, 1.0, "B"), (8, None, None)]
    twice = pd.DataFrame([[1, 2]], columns=["a", "a"])
    with pytest.raises(swath.DataError, match="more than one column"):
        con.sql("FROM twice")


def test_an_index_level_that_a_column_hides_gives_a_note(con, recwarn):
    frame = pd.DataFrame({"a": [1, 1], "b": [2, 3]})
    copied = frame.set_index("a", drop=False)
    assert con.sql("FROM copied").fetchall() == [(1, 2), (1, 3)]
    assert not recwarn
    sums = frame.groupby("a").agg(a=("b", "sum"))
    with pytest.warns(swath.Note, match="index level `a` of `sums`"):
        assert con.sql("FROM sums").fetchall() == [(5,)]


def test_only_used_columns_are_converted(con):
    frame = pd.DataFrame({"a": [1, 2], "mixed": ["x", 2], "objects": [object(), object()]})
    assert con.sql("SELECT sum(a) FROM frame").fetchall() == [(3,)]
    for column in ("mixed", "objects"):
        with pytest.raises(swath.DataError, match=f"column `{column}` of `frame`"):
            con.sql(f"SELECT {column} FROM frame")


@pytest.mark.parametrize("kind", ["pandas", "polars", "arrow"])
@pytest.mark.parametrize(("zone", "hour"), [("UTC", 23), ("America/New_York", 18)])
def test_zoned_columns_are_in_the_session_time_zone(con, kind, zone, hour):
    times = pd.to_datetime(["2024-01-01 00:30"]).tz_localize("Europe/Berlin")
    column = pa.array(times)
    table = pa.table({"t": column, "s": pa.StructArray.from_arrays([column], ["t"])})
    frame = {"pandas": table.to_pandas(), "polars": pl.from_arrow(table), "arrow": table}[kind]
    con.sql(f"SET TimeZone = '{zone}'")
    rows = con.sql("SELECT t::DATE::VARCHAR, hour(t), hour(s['t']) FROM frame").fetchall()
    assert rows == [("2023-12-31", hour, hour)]


def test_name_resolution(con):
    myFrame = pa.table({"a": [2]})
    assert con.sql("FROM global_frame UNION ALL FROM MYFRAME ORDER BY a").fetchall() == [(1,), (2,)]
    assert con.sql("SHOW TABLES").fetchall() == []
    con.sql("CREATE TABLE myframe AS SELECT 3")
    assert con.sql("FROM myFrame").fetchall() == [(3,)]
    with pytest.raises(swath.ProgrammingError):
        con.sql("FROM con")
    with swath.connect(variables=False) as other, pytest.raises(swath.ProgrammingError):
        other.sql("FROM myFrame")


def test_results_are_tables(con):
    numbers = con.sql("FROM range(5) t(i)")
    assert con.sql("SELECT count(*) FROM numbers a, numbers b").fetchall() == [(25,)]


def test_a_stream_is_read_once(con):
    reader = GLOBAL_FRAME.to_reader()
    assert con.sql("FROM reader").fetchall() == [(1,)]
    with pytest.raises(swath.ProgrammingError, match="already read"):
        con.sql("FROM reader")


def test_tables_do_not_share_memory_with_frames(con):
    array = np.arange(3)
    frame = pd.DataFrame({"a": array}, copy=False)
    con.sql("CREATE TABLE t AS FROM frame")
    array[0] = 9
    assert con.sql("FROM t").fetchall() == [(0,), (1,), (2,)]


@pytest.mark.parametrize(
    ("sql", "is_replaced"),
    [
        ("CREATE OR REPLACE TABLE g AS SELECT 2", True),
        ("DROP TABLE g; CREATE TABLE g AS SELECT 2", True),
        ("ALTER TABLE g ADD COLUMN b INTEGER; UPDATE g SET a = 2", True),
        ("BEGIN; CREATE OR REPLACE TABLE g AS SELECT 2; ROLLBACK", False),
    ],
)
def test_a_table_that_replaces_a_frame_is_not_registered(con, sql, is_replaced):
    con.register("g", GLOBAL_FRAME)
    con.sql(sql)
    relation = con.table("g")
    con.unregister("g")
    assert relation.fetchone()[0] == (2 if is_replaced else 1)
    assert con.sql("SHOW TABLES").fetchall() == ([("g",)] if is_replaced else [])


def test_registered_frames_are_temporary_and_read_only(tmp_path):
    with swath.connect(tmp_path / "catalog") as con:
        con.register("f", pa.table({"a": [0]}))
        con.register("F", GLOBAL_FRAME)
        con.sql("CREATE TABLE stored AS FROM f")
        for write in ("INSERT INTO f VALUES (2)", "DELETE FROM f"):
            with pytest.raises(swath.DatabaseError):
                con.sql(write)
        with pytest.raises(swath.ProgrammingError, match="already exists"):
            con.register("stored", GLOBAL_FRAME)
    with swath.connect(catalog=tmp_path / "catalog") as con:
        assert con.sql("FROM stored").fetchall() == [(1,)]
        with pytest.raises(swath.ProgrammingError):
            con.sql("FROM f")


@pytest.mark.parametrize(
    ("frame", "largest"),
    [
        (pd.DataFrame({"c": pd.Categorical(["lo", "hi", None], ["lo", "hi"], ordered=True)}), "hi"),
        (pd.DataFrame({"c": pd.Categorical(["lo", "hi", None], ["lo", "hi"])}), "lo"),
        (pl.DataFrame({"c": ["lo", "hi", None]}, {"c": pl.Enum(["lo", "hi"])}), "hi"),
        (pl.LazyFrame({"c": ["lo", "hi", None]}, {"c": pl.Enum(["lo", "hi"])}), "hi"),
    ],
)
def test_ordered_categories_are_enums(con, frame, largest):
    con.register("registered", frame)
    relation = con.query("FROM frame")
    for name in ("frame", "registered", "relation"):
        assert con.sql(f"SELECT max(c), count(c) FROM {name}").fetchall() == [(largest, 2)]
        is_kept = isinstance(frame, pd.DataFrame) and largest == "hi"
        for rows in (con.sql(f"FROM {name}"), con.query(f"FROM {name}"), con.execute(f"FROM {name}")):
            assert isinstance(rows.df()["c"].dtype, pd.CategoricalDtype) == is_kept
        assert not isinstance(con.sql(f"FROM {name}").df(categories=False)["c"].dtype, pd.CategoricalDtype)


def test_a_negative_nan_is_the_greatest_value():
    frame = pa.table({"x": pa.array([-float("nan"), float("nan"), 1.0], from_pandas=False)})
    assert swath.sql("SELECT count(*) FILTER (x > 0), count(DISTINCT x) FROM frame").fetchall() == [(3, 2)]


@pytest.mark.parametrize("keys", [[1, 2, None], ["1", "2", None]])
def test_filters_skip_the_partitions_of_a_dataset(con, tmp_path, keys):
    table = pa.table({"k": keys, "v": [10, 20, 30]})
    layout = pyarrow.dataset.partitioning(table.select(["k"]).schema, flavor="hive")
    pyarrow.dataset.write_dataset(table, tmp_path / "d", format="parquet", partitioning=layout)
    frame = pyarrow.dataset.dataset(tmp_path / "d", partitioning=layout)
    narrowed = frame.filter(pyarrow.dataset.field("v") > 10)
    skipping = ["k = '1'", "k < '2' AND v > 0", "k <> '2'", "k IN ('1', '3', '4', '5')", "k = '1' OR k > '2'"]
    skipping += ["k = '9'"]
    others = ["k = '1' OR v = 20", "k IS NULL", "k IS DISTINCT FROM '1'", "k NOT IN ('1', '3', '4', '5')"]

    def values(name, condition):
        return f"SELECT v FROM {name} WHERE {condition} ORDER BY v"

    assert con.sql(values("narrowed", "k >= '1'")).fetchall() == [(20,)]
    for conditions in (others, skipping):
        for condition in conditions:
            assert con.sql(values("frame", condition)).fetchall() == con.sql(values('"table"', condition)).fetchall()
        (tmp_path / "d/k=2/part-0.parquet").write_text("This partition must not be opened.")


@pytest.mark.parametrize("method", ["sql", "query"])
def test_results_keep_logical_types(con, method):
    level = "x::ENUM('lo', 'mid', 'hi')"
    columns = f"{level} AS e, [{level}] AS l, '[1]'::JSON AS j, '{uuid.UUID(int=10)}'::UUID AS u"
    rows = getattr(con, method)(f"SELECT {columns} FROM (VALUES ('hi'), ('mid')) t(x)")
    batch = next(rows.batches())
    uses = f"max(e), max(l[1]), max(json_array(j)::VARCHAR), bool_and(u = '{str(uuid.UUID(int=10)).upper()}')"
    for name in ("rows", "batch"):
        assert con.sql(f'SELECT {uses} FROM "{name}"').fetchall() == [("hi", "hi", "[[1]]", True)]
    assert rows.df(categories=True)["e"].dtype == pd.CategoricalDtype(["lo", "mid", "hi"], ordered=True)
    assert not isinstance(rows.df()["e"].dtype, pd.CategoricalDtype)


@pytest.mark.parametrize("make", [pd.DataFrame, pl.DataFrame, pa.table])
def test_a_repeated_query_sees_each_new_small_frame(con, make):
    for number in range(3):
        frame = make({"a": [number, 9], "b": [str(number), "x"]})
        assert con.sql("SELECT b FROM frame WHERE a < ?", [5]).fetchall() == [(str(number),)]
        with pytest.raises(swath.Error):
            con.sql("DELETE FROM frame")
    assert len(frame) == 2


@pytest.mark.parametrize("has_views", [False, True])
def test_a_string_that_rows_share_is_copied_once(con, has_views):
    resource = pytest.importorskip("resource")
    string, rows = "x" * 250_000, [0] * 4096
    frame = pa.table({"s": pa.DictionaryArray.from_arrays(rows, [string])})
    if has_views:
        frame = pl.DataFrame({"s": [string]})[rows]
    before = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    assert con.sql("SELECT count(s) FROM frame").fetchall() == [(4096,)]
    # A copy for each row would take 1 GB.
    assert resource.getrusage(resource.RUSAGE_SELF).ru_maxrss < 2 * before


def test_a_column_of_a_small_frame_that_cannot_be_converted_fails_only_its_readers(con):
    frame = pl.DataFrame({"a": [1], "wide": pl.Series([2**127 - 1], dtype=pl.Int128)})
    assert con.sql("SELECT a FROM frame").fetchall() == [(1,)]
    with pytest.raises(swath.Error):
        con.sql("SELECT wide FROM frame")
    assert len(frame) == 1
