"""A program against the API of release e084418."""

import datetime
import decimal
import inspect
import shutil

import pandas as pd
import polars as pl
import pyarrow as pa
import pytest

import swath

NAMES = {
    swath: """BINARY DATETIME NUMBER ROWID STRING Binary Connection Cursor DataError DatabaseError Date
        DateFromTicks Error IntegrityError InterfaceError InternalError Interval NotSupportedError Note
        OperationalError ProgrammingError Result Time TimeFromTicks Timestamp TimestampFromTicks Warning
        __version__ apilevel connect default_connection paramstyle register sql threadsafety unregister""",
    swath.Connection: """sql cursor execute executemany register unregister interrupt commit rollback close
        __enter__ __exit__""",
    swath.Cursor: """execute executemany fetchone fetchmany fetchall df pl arrow close setinputsizes
        setoutputsize __iter__ __next__ __enter__ __exit__""",
    swath.Result: """columns types notes df pl arrow fetchall fetchone batches close __iter__
        __arrow_c_stream__ __enter__ __exit__ _repr_html_""",
    swath.Error: "code sqlstate path sql line column",
    swath.Interval: "months days nanoseconds",
}

# The parameters that can be passed by position or by name, in order.
PARAMETERS = {
    swath.connect: "catalog",
    swath.sql: "query params",
    swath.register: "name frame",
    swath.unregister: "name",
    swath.Connection.sql: "self query params",
    swath.Connection.execute: "self operation parameters",
    swath.Connection.executemany: "self operation seq_of_parameters",
    swath.Connection.register: "self name frame",
    swath.Connection.unregister: "self name",
    swath.Cursor.execute: "self operation parameters",
    swath.Cursor.executemany: "self operation seq_of_parameters",
    swath.Cursor.fetchmany: "self size",
    swath.Result.batches: "self rows",
}


@pytest.fixture
def stored(tmp_path):
    copy = shutil.copytree("testdata/release/e084418", tmp_path / "stored")
    # The README of the fixtures says why this name is escaped.
    (copy / "orders/company=Acme, Inc%2E").rename(copy / "orders/company=Acme, Inc.")
    return copy


def test_names_and_parameters_exist():
    for owner, names in NAMES.items():
        assert [name for name in names.split() if not hasattr(owner, name)] == []
    for function, names in PARAMETERS.items():
        assert list(inspect.signature(function).parameters)[: len(names.split())] == names.split()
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
