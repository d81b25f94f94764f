"""COPY FROM STDIN, and the options of COPY TO STDOUT."""

import uuid

import pytest
from psycopg import errors, pq
from psycopg.types.json import Jsonb


@pytest.fixture
def connection(writable):
    with writable.connect() as opened:
        opened.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, s TEXT DEFAULT 'none')")
        yield opened


def load(connection, sql, data):
    with connection.cursor() as cursor:
        with cursor.copy(sql) as copy:
            copy.write(data)
        return cursor.rowcount


def dump(connection, sql):
    with connection.cursor().copy(sql) as copy:
        return b"".join(copy)


def rows(connection, table="t"):
    return connection.execute(f"SELECT * FROM {table} ORDER BY 1").fetchall()


@pytest.mark.parametrize("options", ["", "CSV HEADER", "(FORMAT binary)"])
def test_what_was_written_is_read_back(connection, options):
    connection.execute(
        r"""CREATE TABLE a AS SELECT i, E'é\t"\n\\,' || i AS s, '\x00ff'::bytea AS b, 1.50 AS p,
            ARRAY['a "b', NULL] AS l, i > 1 AS f, NULL::int AS n, DATE '2024-01-31' AS d,
            TIMESTAMPTZ '2024-01-31 10:00:00+02' AS z FROM generate_series(1, 10000) g(i);
        CREATE TABLE b AS SELECT * FROM a LIMIT 0"""
    )
    data = dump(connection, f"COPY a TO STDOUT {options}")
    assert load(connection, f"COPY b FROM STDIN {options}", data) == 10000
    assert rows(connection, "b") == rows(connection, "a")


@pytest.mark.parametrize(
    ("columns", "options", "data", "values"),
    [
        ("(id)", "", b"1\n\\.\n", ["none"]),
        ("", "", b"", []),
        ("(s, id)", "", b"\\101\\x42\\t\t1\r\n\\N\t2", ["AB\t", None]),
        ("", "(FORMAT csv, HEADER MATCH)", b'id,s\n1,\n2,""\n', [None, ""]),
        ("", "(FORMAT csv, FORCE_NULL (s), FORCE_NOT_NULL (s))", b'1,\n2,""\n', ["", None]),
        ("", "CSV QUOTE '|' ESCAPE '!' ENCODING 'LATIN1'", b"1,|\xe9!|,|\n", ["é|,"]),
    ],
)
def test_input_options(connection, columns, options, data, values):
    load(connection, f"COPY t {columns} FROM STDIN {options}", data)
    assert rows(connection) == list(enumerate(values, 1))


def test_binary_uuid_and_json_are_decoded_in_both_forms(connection):
    key = uuid.UUID(int=65)
    connection.execute("CREATE TABLE v (u uuid, j jsonb)")
    for types, row in [(["uuid", "jsonb"], [key, Jsonb([1])]), (["text"] * 2, [str(key), "[1]"])]:
        with connection.cursor().copy("COPY v FROM STDIN (FORMAT binary)") as copy:
            copy.set_types(types)
            copy.write_row(row)
    assert rows(connection, "v") == [(str(key), [1])] * 2


@pytest.mark.parametrize(
    ("column_type", "valid", "invalid"),
    [
        ("int[]", "{1,NULL}", "{1.5}"),
        ("int[][]", "{{1}}", "{{1.5}}"),
        ("jsonb", "1", "{bad"),
        ("uuid", "{" + "A" * 32 + "}", "nope"),
        ("jsonb[]", "{1}", "{nope}"),
        ("uuid[]", "{" + "A" * 32 + "}", "{nope}"),
        ("real", "-Infinity", "1e50"),
    ],
)
def test_invalid_values_are_refused(connection, column_type, valid, invalid):
    connection.execute(f"CREATE TABLE v (x {column_type})")
    assert load(connection, "COPY v FROM STDIN", valid) == 1
    with pytest.raises(errors.DataError):
        load(connection, "COPY v FROM STDIN", invalid)


def test_a_dot_is_not_written_as_the_end_marker(connection):
    data = dump(connection, "COPY (VALUES ('.'), ('.a')) TO STDOUT (DELIMITER '.')")
    assert data == b"\\056\n\\.a\n"
    connection.execute("CREATE TABLE v (s TEXT)")
    load(connection, "COPY v FROM STDIN (DELIMITER '.')", data)
    assert rows(connection, "v") == [(".",), (".a",)]


@pytest.mark.parametrize("options", ["CSV NULL 'a,b'", "(DELIMITER '/', NULL 'n/a')"])
def test_a_null_string_with_the_delimiter_is_not_written(connection, options):
    assert dump(connection, f"COPY (SELECT 1) TO STDOUT {options}") == b"1\n"
    with pytest.raises(errors.DataError, match="cannot write NULL"):
        dump(connection, f"COPY (SELECT NULL, 1) TO STDOUT {options}")


def test_output_options(connection):
    sql = "COPY (SELECT 1 AS a, '{}' AS b) TO STDOUT CSV HEADER FORCE QUOTE a ENCODING 'LATIN1'"
    assert dump(connection, sql.format("é")) == b'a,b\n"1",\xe9\n'
    with pytest.raises(errors.UntranslatableCharacter):
        dump(connection, sql.format("€"))


@pytest.mark.parametrize(
    ("line", "message"),
    [
        (b"1.5,b", "line 2, column .?id"),
        (b"99999999999,b", "line 2, column .?id"),
        (b"2,\xff", "line 2"),
        (b"2", "line 2"),
        (b'2,"b', "line 2"),
        (b"1,b", "(?i)duplicate"),
    ],
)
def test_an_error_adds_no_row(connection, line, message):
    with pytest.raises(errors.Error, match=message):
        load(connection, "COPY t FROM STDIN CSV", b"1,a\n" + line)
    assert rows(connection) == []


@pytest.mark.parametrize(("failure", "expected"), [(None, [(1, "a")]), (b"stopped", [])])
def test_the_extended_protocol(connection, failure, expected):
    raw = connection.pgconn
    assert raw.exec_params(b"COPY t FROM STDIN", []).status == pq.ExecStatus.COPY_IN
    raw.put_copy_data(b"1\ta\n")
    raw.put_copy_end(failure)
    assert raw.get_result().error_field(pq.DiagnosticField.SQLSTATE) == (failure and b"57014")
    assert raw.get_result() is None
    assert rows(connection) == expected


def test_a_reader_is_refused(server):
    with server.connect() as reader, pytest.raises(errors.ReadOnlySqlTransaction):
        load(reader, "COPY pairs FROM STDIN", b"")


def test_a_slow_sender_holds_no_slot(serve):
    server = serve("--allow-writes", "--max-running", "1", "--max-queued", "0")
    with server.connect() as sender, server.connect() as other:
        sender.execute("CREATE TEMP TABLE t (id INTEGER)")
        with sender.cursor().copy("COPY t FROM STDIN") as copy:
            assert other.execute("SELECT 1").fetchone() == (1,)
            copy.write_row([1])
        assert rows(sender) == [(1,)]
