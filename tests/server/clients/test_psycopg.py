import datetime as dt
import threading
import uuid
from decimal import Decimal

import psycopg
import pytest
from conftest import ENDLESS, GET_VALUE
from psycopg import errors
from values import NESTED, UTC, VALUES, expected, select


@pytest.fixture
def connection(server):
    with server.connect() as connected:
        yield connected


def collect_notices(connection):
    notices = []
    connection.add_notice_handler(lambda notice: notices.append(notice.message_primary))
    return notices


def test_get_value(connection):
    cursor = psycopg.RawCursor(connection)
    assert cursor.execute(GET_VALUE, [3]).fetchall() == [(2,), (5,), (8,)]
    assert cursor.execute(GET_VALUE, [4], prepare=True).fetchall() == []


@pytest.mark.parametrize("binary", [False, True])
def test_values(connection, binary):
    row = connection.execute(select(VALUES + NESTED), binary=binary).fetchone()
    assert list(row) == expected(VALUES + NESTED)


@pytest.mark.parametrize("placeholder", ["%s", "%t", "%b"])
def test_parameters(connection, placeholder):
    values = [value for value in expected(VALUES) if value != []]
    query = "SELECT " + ", ".join([placeholder] * len(values))
    row = connection.execute(query, values).fetchone()
    # A list of strings is sent without a type.
    for value, found in zip(values, row, strict=True):
        if not (isinstance(value, list) and isinstance(value[0], str) and placeholder != "%b"):
            assert found == value


@pytest.mark.parametrize(
    ("query", "parameters", "result"),
    [
        ("SELECT count(*) FROM pairs WHERE id = %s", ["2"], 4),
        ("SELECT count(*) FROM pairs WHERE id = ANY(%s)", [[1, 3]], 6),
        ("SELECT count(DISTINCT region) FROM sales WHERE region = ANY(%s)", [["east", "x y"]], 1),
        ("SELECT count(*) FROM pairs WHERE id = ANY(%s)", [[]], 0),
        ("SELECT count(*) FROM (FROM pairs LIMIT %s)", [3], 3),
        ("SELECT count(*) FROM (FROM pairs LIMIT %s)", ["3"], 3),
        ("SELECT count(*) FROM read_csv(%s)", ["pairs.csv"], 10),
        ("SELECT %s + 1", ["41"], 42),
        ("SELECT %s * %s", [30000, 30000], 900_000_000),
        ("SELECT %s", ["'; DROP TABLE x; --"], "'; DROP TABLE x; --"),
        ("SELECT %s", ["{not, a list}"], "{not, a list}"),
        ("SELECT %s", [uuid.UUID(int=1)], str(uuid.UUID(int=1))),
        ("SELECT min(day) FROM sales WHERE day >= %s", ["2023-01-10"], dt.date(2023, 1, 10)),
        ("SELECT 1.5 + %s", [Decimal("0.25")], Decimal("1.75")),
    ],
)
def test_parameters_take_the_type_of_their_context(connection, query, parameters, result):
    assert connection.execute(query, parameters).fetchone() == (result,)


def test_time_zone(server):
    with server.connect(options="-c TimeZone=Asia/Tokyo") as connection:
        query = "SELECT t, hour(t) FROM (SELECT TIMESTAMPTZ '2024-01-01 00:00:00Z' AS t)"
        moment, hour = connection.execute(query).fetchone()
        assert (moment, moment.hour, hour) == (dt.datetime(2024, 1, 1, tzinfo=UTC), 9, 9)
        with connection.transaction():
            connection.execute("SET LOCAL TIME ZONE 'America/St_Johns'")
            moment, hour = connection.execute(query).fetchone()
            assert (moment.hour, moment.minute, hour) == (20, 30, 20)
        assert connection.execute("SHOW TIME ZONE").fetchone() == ("Asia/Tokyo",)
        assert connection.execute(query).fetchone()[1] == 9


def test_a_setting_that_is_not_honored_is_an_error(connection):
    for setting in ["DateStyle = German", "search_path = other", "client_encoding = LATIN1"]:
        with pytest.raises(errors.InvalidParameterValue):
            connection.execute(f"SET {setting}")


def test_errors_have_a_code_a_position_and_a_hint(connection):
    with pytest.raises(errors.UndefinedColumn) as raised:
        connection.execute("SELECT valeu FROM pairs WHERE id = %s", [1])
    assert raised.value.diag.statement_position == "8"
    assert "value" in raised.value.diag.message_hint
    with pytest.raises(errors.SyntaxError):
        connection.execute("SELECT 1; SELECT 'unclosed")
    with pytest.raises(errors.CharacterNotInRepertoire):
        connection.execute(b"SELECT '\xff'")
    assert connection.execute("SELECT 1").fetchone() == (1,)


def test_notes_and_lost_digits_are_notices(serve, directory):
    (directory / "notes.csv").write_text("a,b\n1,2\nNA,3\n")
    with serve().connect() as connection:
        notices = collect_notices(connection)
        assert connection.execute("SELECT sum(a) FROM notes").fetchone() == (1,)
        connection.execute("SELECT '2024-01-01 00:00:00.123456789'::TIMESTAMP_NS AS t")
    assert "NA" in notices[0]
    assert notices[-1].startswith("column `t` has nanoseconds")


def test_type_names_keep_their_digits_or_give_a_notice(writable):
    with writable.connect() as connection:
        notices = collect_notices(connection)
        connection.execute("CREATE TABLE t (a float, b real, c numeric(20, 11))")
        connection.execute("ALTER TABLE t ALTER b TYPE float; ALTER TABLE t ADD COLUMN d float[]")
        connection.execute("INSERT INTO t VALUES (1234567.891, %s::float, 1::numeric, [1234567.891])", [1234567.891])
        assert connection.execute("SELECT a, b, d[1] FROM t").fetchone() == (1234567.891,) * 3
        assert notices == []
        connection.execute("CREATE TABLE u (a numeric, b decimal); CREATE VIEW v AS SELECT a::float AS a FROM t")
        connection.execute("CREATE MACRO f(x float) AS x; CREATE TYPE wide AS float")
        assert connection.execute("SELECT a, f(a), a::wide FROM v").fetchone() == (1234567.891,) * 3
    assert [notice.split()[0] for notice in notices] == ["NUMERIC"]


def test_a_cursor_streams_a_result_that_fits_no_memory(connection):
    with connection.transaction(), connection.cursor("numbers") as cursor:
        cursor.execute("SELECT i FROM range(1000000000000000) t(i) WHERE i >= %s", [5])
        assert cursor.fetchmany(2) == [(5,), (6,)]
        assert connection.execute("SELECT 42").fetchone() == (42,)
        cursor.scroll(100_000)
        assert cursor.fetchone() == (100_007,)
    with pytest.raises(errors.InvalidCursorName):
        connection.execute("FETCH numbers")


def test_a_held_cursor_outlives_its_transaction(connection):
    with connection.cursor("held", withhold=True, binary=True) as cursor:
        cursor.execute("SELECT i FROM range(250) t(i) ORDER BY i")
        assert [i for (i,) in cursor] == list(range(250))


def test_cancel(connection):
    done = threading.Event()

    def cancel_until_done():
        while not done.wait(0.05):
            connection.cancel_safe()

    thread = threading.Thread(target=cancel_until_done)
    thread.start()
    with pytest.raises(errors.QueryCanceled, match="canceled by the client"):
        connection.execute(ENDLESS)
    done.set()
    thread.join()
    assert connection.execute("SELECT 1").fetchone() == (1,)


def test_a_named_statement_leaves_the_unnamed_one(connection):
    connection.pgconn.prepare(b"", b"SELECT 1")
    connection.pgconn.prepare(b"named", b"SELECT 2")
    assert connection.pgconn.exec_prepared(b"", []).get_value(0, 0) == b"1"


def test_a_pipeline_resumes_after_an_error(connection):
    with pytest.raises(errors.DivisionByZero), connection.pipeline():
        connection.execute("SELECT 1 % 0")
        connection.execute("SELECT 2")
    with connection.pipeline():
        cursors = [connection.execute("SELECT %s", [number]) for number in range(20)]
    assert [cursor.fetchone()[0] for cursor in cursors] == list(range(20))


def test_writes_report_their_counts(writable):
    with writable.connect() as connection:
        cursor = connection.cursor()
        cursor.executemany("INSERT INTO items VALUES (%s, %s, %s)", [(2, 1, None), (3, 20, ["c"])])
        assert cursor.rowcount == 2
        assert cursor.execute("UPDATE items SET price = 5 WHERE id > %s", [1]).rowcount == 2
        assert cursor.execute("DELETE FROM items WHERE id = 1").rowcount == 1
        assert cursor.execute("COPY items TO 'new.parquet'").rowcount == 2
    with writable.connect() as other:
        assert other.execute("SELECT id, tags FROM new ORDER BY id").fetchall() == [
            (2, None),
            (3, ["c"]),
        ]


def test_a_read_only_transaction_refuses_writes(writable):
    with writable.connect(autocommit=False) as connection:
        connection.read_only = True
        with pytest.raises(errors.ReadOnlySqlTransaction):
            connection.execute("DELETE FROM items")


def test_temporary_objects_belong_to_their_connection(server):
    with server.connect() as first, server.connect() as second:
        first.execute("CREATE TEMP VIEW mine AS SELECT 1 AS x")
        assert first.execute("FROM mine").fetchall() == [(1,)]
        with pytest.raises(errors.UndefinedTable):
            second.execute("FROM mine")
        first.execute("DISCARD ALL")
        with pytest.raises(errors.UndefinedTable):
            first.execute("FROM mine")
