"""Bytes, arrays and settings as PostgreSQL's drivers write them."""

import datetime as dt
import fcntl
import select
from contextlib import closing

import psycopg2
import pytest
from psycopg import errors


def test_psycopg2_keeps_its_values(server):
    end = dt.datetime(9999, 12, 31, tzinfo=dt.timezone.utc)
    with closing(psycopg2.connect(server.url)) as connection, connection.cursor() as cursor:
        for value in [b"", b"\x00\xffab"]:
            cursor.execute("SELECT %s, (%s)[1]", [value, [value, None]])
            assert list(map(bytes, cursor.fetchone())) == [value, value]
        cursor.execute("SELECT 1 = ANY(%s), %s, now() < %s", [[], end, end])
        assert cursor.fetchone() == (False, end, True)


def test_an_untyped_literal_for_a_blob_is_bytea(writable):
    with writable.connect() as connection:
        connection.execute("CREATE TABLE t AS SELECT 'a'::BLOB AS b")
        connection.execute("COPY t TO 'blobs/' (FORMAT parquet)")
        for table in ["t", "'blobs'"]:
            connection.execute(rf"INSERT INTO {table} VALUES ('\x00ff'), ('\001\\')")
            connection.execute(rf"INSERT INTO {table} SELECT '\x0203'")
            connection.execute(rf"UPDATE {table} SET b = '\x0405' WHERE b = '\x0203'")
            rows = connection.execute(f"FROM {table} ORDER BY b").fetchall()
            assert rows == [(b"\x00\xff",), (b"\x01\\",), (b"\x04\x05",), (b"a",)]


@pytest.mark.parametrize(
    ("blob", "test"),
    [
        ("AB", r"= ANY(ARRAY['\x4142', NULL])"),
        ("AB", r"IN (SELECT '\x4142')"),
        ("AB", r"IN (SELECT 'x' UNION SELECT '\x4142')"),
        ("AB", r"= (SELECT '\x4142')"),
        ("AB", r"IN (SELECT unnest(ARRAY['\x4142']))"),
        ("AB", r"IN (SELECT b FROM t JOIN (SELECT '\x4142' AS x) u ON b = x)"),
        ("AB", r"IN (SELECT b FROM t, unnest(ARRAY['\x4142']) u(x) WHERE b = x)"),
        ("AB", r"IN (SELECT b FROM t INTERSECT SELECT '\x4142')"),
        ("AB", r"IN (SELECT '\x00'::bytea UNION ALL SELECT '\x4142')"),
        # A string that is not a valid bytea, or not a literal, is read as a BLOB.
        (r"a\b", r"= ANY(ARRAY['a\b'])"),
        (r"\x00ab", "IN (SELECT b::VARCHAR FROM t)"),
        (r"C:\2024", r"IN (SELECT s FROM (SELECT '\x4142') u, (SELECT b::VARCHAR AS s FROM t) v)"),
    ],
)
def test_a_literal_in_a_list_or_a_subquery_is_bytea(server, blob, test):
    with server.connect() as connection:
        sql = f"WITH t AS (SELECT '{blob}'::BLOB AS b) SELECT count(*) FROM t WHERE b {test}"
        assert connection.execute(sql).fetchone() == (1,)


@pytest.mark.parametrize("placeholder", ["%t", "%b", "%s::int[]"])
def test_an_array_parameter_can_have_two_dimensions(server, placeholder):
    matrix = [[1, 2], [3, None]]
    with server.connect() as connection:
        assert connection.execute(f"SELECT {placeholder}", [matrix]).fetchone() == (matrix,)


@pytest.mark.parametrize(
    ("zone", "shown"),
    [
        ("'+05:30'", b"06:30:00-05:30"),
        ("INTERVAL '+05:30' HOUR TO MINUTE", b"17:30:00+05:30"),
        ("-7", b"05:00:00-07"),
        ("'europe/berlin'", b"13:00:00+01"),
    ],
)
def test_time_zones_have_the_meaning_of_postgres(server, zone, shown):
    with server.connect() as connection:
        connection.execute(f"SET TIME ZONE {zone}")
        result = connection.pgconn.exec_(b"SELECT '2024-01-01 12:00:00+00'::timestamptz")
        assert result.get_value(0, 0) == b"2024-01-01 " + shown


def test_settings_show_what_applies(serve):
    server = serve("--timeout", "1m", "--max-scan-bytes", "1KB")
    with server.connect(options="-c statement_timeout=1h") as connection:
        assert connection.execute("SHOW statement_timeout").fetchone() == ("60000ms",)
        assert connection.info.parameter_status("in_hot_standby") == "off"
        connection.execute("SET DateStyle = 'ISO, DMY'; SET DateStyle = ISO")
        assert connection.info.parameter_status("DateStyle") == "ISO, DMY"
        for change in ["SET {0} = '1TB'", "SET {0} = '1B'; RESET {0}"]:
            connection.execute(change.format("swath.max_scan_bytes"))
            assert connection.execute("SHOW swath.max_scan_bytes").fetchone()[-1] == "1000"
        for setting in ["extra_float_digits = 4", "lock_timeout = soon"]:
            with pytest.raises(errors.InvalidParameterValue):
                connection.execute(f"SET {setting}")


def test_an_empty_search_path_finds_no_table(server):
    with server.connect() as connection:
        connection.execute("SELECT pg_catalog.set_config('search_path', '', false)")
        connection.execute("FROM public.pairs")
        with pytest.raises(errors.UndefinedTable):
            connection.execute("FROM pairs")


def test_an_idle_transaction_times_out(server):
    with closing(server.connect()) as connection:
        connection.execute("SET idle_in_transaction_session_timeout = 200; BEGIN")
        select.select([connection], [], [])
        with pytest.raises(errors.Error):
            connection.execute("SELECT 1")
        assert connection.closed


@pytest.mark.parametrize("digits, expected", [(1, 0.1 + 0.2 + 1 / 3), (0, 0.633333333333333), (-13, 0.63), (-15, 0.6)])
def test_extra_float_digits_rounds_text(server, digits, expected):
    with server.connect() as connection:
        connection.execute(f"SET extra_float_digits = {digits}")
        assert connection.execute("SELECT 0.1::DOUBLE + 0.2::DOUBLE + 1::DOUBLE / 3").fetchone() == (expected,)


def test_lock_timeout_ends_the_wait_for_another_writer(serve):
    server = serve("--allow-writes")
    with server.connect(options="-c lock_timeout=50") as connection:
        connection.execute("CREATE TABLE 'locked/' AS SELECT 1 AS n; INSERT INTO 'locked/' VALUES (2)")
        with (server.directory / "locked/.swath/lock").open() as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            with pytest.raises(errors.LockNotAvailable):
                connection.execute("INSERT INTO 'locked/' VALUES (4)")
        assert connection.execute("SELECT sum(n) FROM 'locked/'").fetchone() == (3,)
