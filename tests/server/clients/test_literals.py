"""Bytes, arrays and settings as PostgreSQL's drivers write them."""

import datetime as dt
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
        for setting in ["extra_float_digits = -1", "lock_timeout = 5"]:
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
