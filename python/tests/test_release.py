"""A program against the API of release e084418."""

import datetime
import decimal
import shutil

import pandas as pd
import polars as pl
import pyarrow as pa
import pytest

import swath


@pytest.fixture
def stored(tmp_path):
    copy = shutil.copytree("testdata/release/e084418", tmp_path / "stored")
    # The README of the fixtures says why this name is escaped.
    (copy / "orders/company=Acme, Inc%2E").rename(copy / "orders/company=Acme, Inc.")
    return copy


def test_the_module_declares_its_dbapi():
    assert (swath.apilevel, swath.threadsafety, swath.paramstyle) == ("2.0", 2, "qmark")


def test_a_program_reads_and_writes_a_catalog(stored, tmp_path):
    options = dict(memory="1GB", threads=2, timeout=600, spill_dir=tmp_path, allow_dirs=[stored])
    options.update(cluster=None, cluster_key=None, storage_options={}, cache=False, progress=False, variables=False)
    with swath.connect(stored / "catalog", **options) as connection:
        result = connection.sql("FROM customers WHERE id = $id", {"id": 1})
        assert result.columns == ["id", "name", "credit", "since"]
        assert result.types == ["INTEGER", "VARCHAR", "DECIMAL(10,2)", "DATE"]
        assert result.fetchall() == [(1, "AT&T", decimal.Decimal("1.50"), datetime.date(2024, 1, 31))]
        assert result.notes == []
        assert connection.sql("SELECT total FROM by_company WHERE company = ?", ["AT&T"]).fetchone() == (15,)

        cursor = connection.cursor()
        cursor.executemany("INSERT INTO customers (id, name) VALUES (?, ?)", [(4, "a"), (5, None)])
        assert (cursor.rowcount, cursor.arraysize, cursor.lastrowid) == (2, 1, None)
        connection.commit()
        cursor.execute("SELECT id FROM customers ORDER BY id")
        assert cursor.description[0][:2] == ("id", swath.NUMBER)
        assert (cursor.fetchone(), cursor.fetchmany(2), cursor.fetchall()) == ((1,), [(2,), (3,)], [(4,), (5,)])
    with pytest.raises(swath.InterfaceError):
        cursor.connection.sql("SELECT 1")


def test_a_program_exchanges_frames():
    columns = {"n": [1, 2, 3]}
    for frame in (pd.DataFrame(columns), pl.DataFrame(columns), pa.table(columns)):
        assert swath.sql("SELECT sum(n) FROM frame").fetchone() == (6,)
        swath.register("numbers", frame)
        result = swath.sql("FROM numbers ORDER BY n")
        assert result.df().to_dict("list") == result.pl().to_dict(as_series=False) == columns
        assert result.arrow().to_pydict() == pa.table(result).to_pydict() == columns
        assert [batch.fetchall() for batch in result.batches(2)] == [[(1,), (2,)], [(3,)]]
        assert list(result) == [(1,), (2,), (3,)]
        swath.unregister("numbers")


def test_a_program_handles_errors_and_notes():
    with pytest.raises(swath.ProgrammingError) as raised:
        swath.sql("SELECT amont FROM 'testdata/sales'")
    error = raised.value
    assert isinstance(error, swath.DatabaseError) and isinstance(error, swath.Error)
    assert (error.code, error.sqlstate, error.line, error.column) == ("undefined_column", "42703", 1, 8)
    assert error.message and isinstance(error.hints, list)
    with pytest.raises(swath.DataError):
        swath.sql("SELECT 'x'::INTEGER")
    with pytest.warns(swath.Note):
        result = swath.sql("SELECT count(*) FROM 'testdata/regions'")
    assert "duplicate" in [note.kind for note in result.notes]
