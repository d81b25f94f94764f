"""Querying rows that are not in memory."""

# Variables are used by the SQL text.
# ruff: noqa: F841

import polars as pl
import pyarrow as pa
import pyarrow.dataset
import pytest

import swath

COUNT = 150_000
QUERY = f"SELECT i, 'a string that is not inlined ' || i AS s FROM range({COUNT}) t(i)"


class Capsule:
    def __init__(self, result):
        self.result = result

    def __arrow_c_stream__(self, requested_schema=None):
        return self.result.__arrow_c_stream__()


MAKERS = {
    "result": lambda result: result,
    "reader": pa.RecordBatchReader.from_stream,
    "capsule": Capsule,
    "lazy": lambda result: pl.DataFrame(result).lazy(),
    "dataset": lambda result: pyarrow.dataset.dataset(result.arrow()),
}


@pytest.fixture(autouse=True)
def keep_nothing_in_memory(monkeypatch):
    monkeypatch.setattr("swath._spool.MEMORY_BYTES_MAX", 0)
    monkeypatch.setattr("swath._frames.MEMORY_BYTES_MAX", 0)


@pytest.mark.parametrize("kind", MAKERS)
def test_every_scan_gets_every_row(con, kind):
    con.register("t", MAKERS[kind](con.sql(QUERY)))
    assert con.sql("SELECT i FROM t LIMIT 1").fetchall() == [(0,)]
    assert con.sql("SELECT count(*) FROM t UNION ALL SELECT count(s) FROM t").fetchall() == [(COUNT,)] * 2
    recursive = "WITH RECURSIVE r(n) AS (SELECT 0::BIGINT UNION ALL SELECT i FROM r, t WHERE i = n + 1 AND i < 3)"
    assert con.sql(f"{recursive} SELECT max(n) FROM r").fetchall() == [(2,)]


def test_a_result_can_be_read_after_a_query_over_it(con):
    result = con.sql(QUERY)
    assert result.fetchone()[0] == 0
    assert con.sql("SELECT sum(i) FROM result WHERE i < 10").fetchall() == [(45,)]
    assert repr(result).endswith("150,000 rows (20 shown)")
    assert [len(batch) for batch in result.batches(70_000)] == [70_000, 70_000, 10_000]
    assert list(result) == result.fetchall() == con.sql(QUERY).fetchall()


def test_len_during_iteration(con):
    result = con.sql(QUERY)
    rows = iter(result)
    assert (next(rows)[0], len(result)) == (0, COUNT)
    assert [row[0] for row in rows] == list(range(1, COUNT))


def test_a_late_error_is_not_the_end_of_a_result(con):
    result = con.sql("SELECT 1 // (i - 200000) FROM range(300000) t(i)")
    for read in (len, list, lambda result: con.sql("FROM result")):
        with pytest.raises(swath.DataError, match="zero"):
            read(result)


def test_a_failed_write_loses_no_row(con, monkeypatch, tmp_path):
    result = con.sql(QUERY)
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path / "later"))
    with pytest.raises(swath.OperationalError, match="temporary file"):
        len(result)
    (tmp_path / "later").mkdir()
    assert [row[0] for row in result] == list(range(COUNT))


def test_a_parquet_dataset_keeps_its_filter(con, tmp_path):
    con.query(QUERY).to_parquet(tmp_path / "a.parquet")
    dataset = pyarrow.dataset.dataset(tmp_path / "a.parquet").filter(pyarrow.dataset.field("i") < 10)
    assert con.sql("SELECT count(*) FROM dataset UNION ALL SELECT count(s) FROM dataset").fetchall() == [(10,)] * 2
