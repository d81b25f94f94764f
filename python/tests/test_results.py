"""Reading, converting and displaying results."""

from decimal import Decimal

import pandas as pd
import polars as pl
import pyarrow as pa
import pytest

import swath

MIXED = """
    SELECT i, nullif(i, 1) AS n, nullif(i, 1) > 0 AS b, 'row ' || i AS s, (i + 0.25)::DECIMAL(10, 2) AS d,
        DATE '2024-01-01' + i::INTEGER AS day, INTERVAL 1 DAY AS span, ['x' || i] AS list
    FROM range(3) t(i)
"""


def test_pandas(con):
    frame = con.sql(MIXED).df()
    assert [dtype.kind for dtype in frame.dtypes] == list("iibOfMmO")
    day = pd.Timestamp("2024-01-02")
    assert frame.iloc[1].tolist() == [1, pd.NA, pd.NA, "row 1", 1.25, day, pd.Timedelta(days=1), ["x1"]]
    frame.iloc[0] = frame.iloc[2]
    assert frame["i"].tolist() == [2, 1, 2]


def test_pandas_keeps_all_digits(con):
    query = "SELECT 1234567890123456.78 AS a, 2::HUGEINT AS b, 0.1::DECIMAL(38, 20) AS c, INTERVAL 1 MONTH AS d"
    assert con.sql(query).df().iloc[0].tolist() == [Decimal("1234567890123456.78"), 2, 0.1, swath.Interval(1)]


def test_polars_and_arrow(con):
    result = con.sql(MIXED)
    assert result.pl().rows() == result.fetchall()
    assert result.arrow()["d"].to_pylist() == [Decimal("0.25"), Decimal("1.25"), Decimal("2.25")]
    assert result.arrow().sort_by([("s", "descending")])["i"].to_pylist() == [2, 1, 0]
    assert con.sql("SELECT a.i, b.i FROM range(1) a(i), range(1) b(i)").pl().columns == ["i", "i_1"]
    with pytest.raises(swath.DataError, match="months"):
        con.sql("SELECT INTERVAL 1 MONTH").pl()


@pytest.mark.parametrize("shape", ["?", "[?]", "{'a': ?}"])
def test_polars_and_wide_decimals(con, shape):
    wide, narrow = (f"SELECT {shape.replace('?', f'1.5::DECIMAL({digits}, 2)')} AS d" for digits in (39, 38))
    with pytest.raises(swath.DataError, match="decimals in `d`"):
        con.sql(wide).pl()
    assert con.sql(narrow).pl().rows() == con.sql(wide).fetchall()
    assert con.sql(f"{wide} WHERE false").pl().shape == (0, 1)


def test_empty_result(con):
    result = con.sql(f"{MIXED} WHERE i < 0")
    assert result.df().shape == result.pl().shape == result.arrow().shape == (0, 8)
    assert (result.fetchall(), list(result), result.fetchone()) == ([], [], None)


def test_many_batches(con):
    frame = con.sql("SELECT 'n' || i AS s, i::DECIMAL(12, 1) AS d FROM range(200000) t(i) ORDER BY i").df()
    assert frame["s"].tolist() == [f"n{i}" for i in range(200000)]
    assert frame["d"].tolist() == list(range(200000))


def test_small_results_can_be_streamed_repeatedly(con):
    result = con.sql("FROM range(100000)")
    assert pa.table(result).num_rows == pl.DataFrame(result).height == len(list(result)) == len(result.df()) == 100000


def test_streaming_uses_up_a_large_result(con):
    result = con.sql("FROM range(250001)")
    batches = [batch.fetchall() for batch in result.batches(50000)]
    assert [len(batch) for batch in batches] == [50000] * 5 + [1]
    assert [row for batch in batches for row in batch] == [(i,) for i in range(250001)]
    with pytest.raises(swath.InterfaceError, match="streamed"):
        result.df()


def test_endless_result(con):
    with con.sql("FROM range(1000000000000)") as result:
        assert repr(result).endswith("more than 10,000 rows (20 shown)")
        assert pa.RecordBatchReader.from_stream(result).read_next_batch()[0][0].as_py() == 0
    with pytest.raises(swath.InterfaceError, match="closed"):
        result.fetchall()


def test_a_late_error_is_raised_by_every_read(con):
    result = con.sql("SELECT 1 // (i - 200000) FROM range(300000) t(i)")
    for read in (result.fetchall, result.df):
        with pytest.raises(swath.DataError, match="zero"):
            read()
    with pytest.raises(pa.ArrowException, match="zero"):
        pa.table(result)


def test_a_write_happens_at_once_and_only_once(con):
    con.sql("CREATE TABLE t (a INTEGER)")
    result = con.sql("INSERT INTO t VALUES (1)")
    assert con.sql("FROM t").fetchall() == [(1,)]
    assert result.fetchall() == result.fetchall() == list(result) == [(1,)]
    assert con.sql("FROM t").fetchall() == [(1,)]


def test_display_escapes_text(con):
    result = con.sql('SELECT ? AS "<b>", 10 AS n', ["<script>\x1b"])
    assert "<script>" not in result._repr_html_() and "<b>" not in result._repr_html_()
    assert "&lt;script&gt;" in result._repr_html_()
    assert repr(result).splitlines()[3:] == [" <script>\\x1b │     10", "1 row"]


def test_no_other_package_is_needed(run_python):
    program = """
import swath
print(swath.sql("SELECT [1.5]").fetchall())
try:
    swath.sql("SELECT 1").df()
except ImportError as error:
    print(error)
"""
    output = run_python(program, without=("numpy", "pandas", "polars", "pyarrow"))
    assert output.splitlines() == ["[([Decimal('1.5')],)]", ".df() needs pandas: pip install pandas"]


def test_frames_without_pyarrow(run_python):
    program = f"""
import swath
frame = swath.sql({MIXED!r}).df()
polars_frame = swath.sql("FROM frame").pl()
print("".join(dtype.kind for dtype in frame.dtypes), swath.sql("SELECT sum(n), max(s) FROM polars_frame").fetchone())
print(swath.sql("SELECT '2024-01-01 00:00:00.000000001'::TIMESTAMP_NS").df().iloc[0, 0].nanosecond)
"""
    assert run_python(program, without=("pyarrow",)).splitlines() == ["iibOfMmO (2, 'row 2')", "1"]
