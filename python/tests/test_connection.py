"""DB-API, errors, notes, cancellation and processes."""

import mmap
import os
import pickle
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import pyarrow as pa
import pytest

import swath
from swath import dbapi

ENDLESS = "SELECT sum(x % 7) FROM range(1000000000000) t(x)"


def test_cursor(con):
    cursor = con.cursor()
    assert cursor.execute("CREATE TABLE t (a INTEGER, b DECIMAL(5, 2), c VARCHAR)").description is None
    with pytest.raises(swath.ProgrammingError):
        cursor.fetchone()
    assert cursor.executemany("INSERT INTO t (a) VALUES (?)", [[1], [2], [3]]).rowcount == 3
    cursor.execute("FROM t")
    assert [column[:2] for column in cursor.description] == [("a", "INTEGER"), ("b", "DECIMAL(5,2)"), ("c", "VARCHAR")]
    assert [column[1] == swath.NUMBER for column in cursor.description] == [True, True, False]
    cursor.close()
    with pytest.raises(swath.InterfaceError):
        cursor.fetchall()


def test_each_row_is_fetched_once(con):
    cursor = con.execute("FROM range(30000)")
    rows = [cursor.fetchone(), *cursor.fetchmany(), *cursor.fetchmany(10000), next(cursor), *cursor.fetchall()]
    assert rows == [(i,) for i in range(30000)]
    assert (cursor.fetchone(), cursor.fetchmany(2), cursor.fetchall()) == (None, [], [])


@pytest.mark.parametrize(
    "write", ["DELETE FROM t", "WITH x AS (SELECT 1) INSERT INTO t FROM x", "SELECT 1 AS a INTO u", "DROP TABLE t"]
)
def test_rollback_does_not_pretend(con, write):
    con.execute("CREATE TABLE t (a INTEGER)")
    con.commit()
    con.execute("FROM t; SELECT 'insert into'; DESCRIBE t")
    con.rollback()
    con.execute(write)
    with pytest.raises(swath.NotSupportedError):
        con.rollback()


@pytest.mark.filterwarnings("ignore:.*is built in")
@pytest.mark.parametrize(
    "setting", ["use memory", "PRAGMA threads=1", "PRAGMA show_tables", "LOAD json", "INSTALL json", "FORCE INSTALL json"]
)
def test_a_setting_is_not_a_write(con, setting):
    con.sql(setting)
    con.rollback()
    con.sql(f"CREATE TABLE t (a INTEGER); {setting}")
    with pytest.raises(swath.NotSupportedError):
        con.rollback()


@pytest.mark.parametrize("connect", [swath.connect, dbapi.connect])
def test_transactions(connect, tmp_path):
    con, other = connect(tmp_path), swath.connect(tmp_path)
    cursor = con.cursor()
    cursor.execute("CREATE TABLE t AS SELECT 1 AS a")
    con.commit()
    cursor.execute("begin; DELETE FROM t")
    con.rollback()
    con.rollback()
    cursor.execute("BEGIN; UPDATE t SET a = a + 1")
    assert other.sql("FROM t").fetchall() == [(1,)]
    other.begin()
    other.execute("UPDATE t SET a = a + 10")
    con.commit()
    with pytest.raises(swath.TransactionException):
        other.commit()
    cursor.execute("BEGIN; DELETE FROM t")
    with pytest.warns(swath.Note, match="rolled back"):
        con.close()
    assert other.sql("FROM t").fetchall() == [(2,)]


def test_a_shared_session_has_no_transactions(con):
    for shared in (swath.connect(":memory:shared"), dbapi.Connection(con)):
        with pytest.raises(swath.NotSupportedError, match="share one session"):
            shared.cursor().execute("-- comment\nstart transaction")


def test_error_has_position_and_hint(con):
    with pytest.raises(swath.ProgrammingError) as raised:
        con.sql("SELECT 1,\n  amont FROM 'testdata/sales'")
    error = pickle.loads(pickle.dumps(raised.value))
    assert (error.code, error.sqlstate, error.line, error.column) == ("undefined_column", "42703", 2, 3)
    assert "amount" in error.hints[0]
    assert "  --> statement:2:3\n      amont FROM 'testdata/sales'\n      ^\nhint: " in str(error)


def test_error_in_a_file(con, tmp_path):
    (tmp_path / "a.csv").write_text("n\n1\nx\n")
    with pytest.raises(swath.DataError) as raised:
        con.sql(f"FROM read_csv('{tmp_path}/a.csv', types => {{'n': 'INTEGER'}})")
    assert (os.path.basename(raised.value.path), raised.value.line) == ("a.csv", 3)


def test_notes_are_warnings_at_the_caller(con):
    with pytest.warns(swath.Note) as caught:
        result = con.sql("SELECT count(*) FROM 'testdata/regions'")
        result.fetchall()
    assert [warning.message for warning in caught] == result.notes
    assert {warning.filename for warning in caught} == {__file__}


def test_settings(tmp_path):
    with pytest.raises(swath.ProgrammingError):
        swath.connect(memory="plenty")
    with swath.connect(timeout=0.1) as con, pytest.raises(swath.OperationalError, match="timed out"):
        con.sql(ENDLESS)
    with swath.connect(allow_dirs=[tmp_path], memory=2**30) as con, pytest.raises(swath.Error) as raised:
        con.sql("FROM 'testdata/sales'")
    assert raised.value.code == "insufficient_privilege"
    with pytest.raises(swath.InterfaceError):
        con.sql("SELECT 1")


class Stderr:
    """Calls a function when the first progress line is written, that is, while a statement runs."""

    def __init__(self, action):
        self.action, self.text = action, ""

    def write(self, text):
        is_first, self.text = "tasks" in text and "tasks" not in self.text, self.text + text
        if is_first:
            self.action()

    def flush(self):
        pass


def test_progress_and_ctrl_c(monkeypatch):
    # A background job of a shell starts with SIGINT ignored.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    monkeypatch.setattr("swath._progress.DELAY_SECONDS", 0)
    monkeypatch.setattr("sys.stderr", Stderr(lambda: signal.raise_signal(signal.SIGINT)))
    with swath.connect(progress=True) as con:
        with pytest.raises(KeyboardInterrupt):
            con.sql(ENDLESS)
        assert sys.stderr.text.endswith(" \r")
        assert con.sql("SELECT 1").fetchall() == [(1,)]


def test_interrupt_from_another_thread(con):
    with ThreadPoolExecutor() as pool:
        running = pool.submit(con.sql, ENDLESS)
        while not running.done():
            con.interrupt()
        assert running.exception().code == "query_canceled"


def test_threads_see_their_own_variables(con):
    def query(number):
        frame = pa.table({"a": [number]})  # noqa: F841
        return con.sql("FROM frame").fetchone()[0]

    with ThreadPoolExecutor(4) as pool:
        assert list(pool.map(query, range(20))) == list(range(20))


@pytest.mark.skipif(not hasattr(os, "fork"), reason="needs fork")
def test_fork(run_python):
    program = """
import os, sys, warnings, swath
warnings.simplefilter("ignore", DeprecationWarning)
con = swath.connect()
result = swath.sql("FROM range(200000)")
if os.fork() == 0:
    for use in (lambda: con.sql("SELECT 1"), result.fetchall):
        try:
            use()
        except swath.OperationalError as error:
            print("fork" in str(error))
    print(swath.sql("SELECT 2").fetchone())
    sys.exit()
print(os.wait()[1], len(result.fetchall()))
"""
    assert run_python(program).splitlines() == ["True", "True", "(2,)", "0 200000"]


def test_exit_while_a_frame_is_being_read(run_python):
    program = """
import numpy, pandas, swath
frame = pandas.DataFrame({"a": numpy.arange(2_000_000)})
result = swath.sql("FROM frame")
print(result.fetchone())
"""
    assert run_python(program) == "(0,)"


def test_a_session_without_the_column_cache_keeps_no_parquet_statistics(con, tmp_path):
    path, other = tmp_path / "a.parquet", tmp_path / "b.parquet"
    for value, file in [(1, path), (9, other)]:
        con.execute(f"COPY (SELECT {value} AS a) TO '{file}' (COMPRESSION uncompressed)")
    con.execute("SET swath.column_cache = off")
    with open(path, "r+b") as file, mmap.mmap(file.fileno(), 0) as mapped:
        # Only the first write to a page changes the times, and a file that just changed is not cached.
        mapped[:] = path.read_bytes()
        time.sleep(0.1)
        assert con.execute(f"SELECT max(a) FROM '{path}'").fetchall() == [(1,)]
        mapped[:] = other.read_bytes()
        assert con.execute(f"SELECT max(a) FROM '{path}'").fetchall() == [(9,)]


def test_an_error_quotes_no_signature():
    with pytest.raises(swath.Error, match=r"sig=\*{6}'") as raised:
        swath.connect().execute("SELECT nothing, 'https://host/a.csv?sig=SECRET'")
    assert "SECRET" not in str(raised.value)


@pytest.mark.parametrize("count", [5, 200])
@pytest.mark.parametrize("bad_row", [(0, "again"), ("no number", "x"), (None, "x"), (1000,), (1000, object())])
def test_executemany_keeps_the_rows_before_a_bad_one(count, bad_row):
    with swath.connect() as connection:
        connection.execute("CREATE TABLE t (id INT PRIMARY KEY, name TEXT)")
        rows = [(number, f"row {number}") for number in range(count)]
        with pytest.raises(swath.Error):
            connection.executemany("INSERT INTO t VALUES (?, ?)", [*rows, bad_row, (2000, "later")])
        assert connection.execute("FROM t").fetchall() == rows


def test_executemany_takes_each_row_as_a_generator_yields_it():
    def generate():
        row = [0]
        for row[0] in range(100):
            yield row
        raise KeyError("the source has failed")

    with swath.connect() as connection:
        connection.execute("CREATE TABLE t (id INT)")
        with pytest.raises(KeyError):
            connection.executemany("INSERT INTO t VALUES (?)", generate())
        assert connection.execute("FROM t").fetchall() == [(number,) for number in range(100)]
