"""Python functions in SQL."""

import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import date, datetime, timezone
from decimal import Decimal

import pyarrow as pa
import pyarrow.compute as pc
import pytest

import swath


@pytest.mark.parametrize(
    ("kind", "function"), [("native", lambda n: n or 0), ("arrow", lambda array: pc.fill_null(array, 0))]
)
@pytest.mark.parametrize(("nulls", "value"), [("default", None), ("special", 0)])
def test_nulls(con, kind, function, nulls, value):
    con.create_function("f", function, ["INTEGER"], int, type=kind, null_handling=nulls)
    rows = con.sql("SELECT f(a), f(NULL) FROM (VALUES (1), (NULL), (3)) t(a)").fetchall()
    assert rows == [(1, value), (value, value), (3, value)]


def test_annotations_and_removal(con):
    def words(text: str, count: int | None) -> list[str]:
        return text.split()[:count]

    con.create_function("Words", words)
    assert con.sql("SELECT words('a b c', 2)").fetchall() == [(["a", "b"],)]
    con.remove_function("words")
    con.create_function("upper", words)
    assert con.sql("SELECT upper('a b', 1), ucase('a')").fetchall() == [(["a"], "A")]
    for fail in (
        lambda: con.sql("SELECT words('a', 1)"),
        lambda: con.remove_function("words"),
        lambda: con.create_function("substring", words),
        lambda: con.create_function("f", lambda x: x),
    ):
        with pytest.raises(swath.ProgrammingError):
            fail()


@pytest.mark.parametrize(
    ("name", "good", "bad"),
    [
        ("BIGINT", 1, 1.5),
        ("BIGINT", 1, "1"),
        ("TINYINT", 1, 300),
        ("REAL", float("inf"), 1e300),
        ("VARCHAR", "a", 1),
        ("DECIMAL(5, 2)", Decimal("1.5"), Decimal("1.234")),
        ("DATE", date(2024, 1, 1), datetime(2024, 1, 1, 12)),
        ("TIMESTAMPTZ", datetime(2024, 1, 1, tzinfo=timezone.utc), datetime(2024, 1, 1)),
        ("INTEGER[]", [1, None], [0.5]),
        ("STRUCT(a INTEGER)", {"a": 1}, {"b": 1}),
    ],
)
def test_return_types_are_checked(con, name, good, bad):
    con.create_function("f", lambda value: value, [name], name)
    assert con.sql("SELECT f(?)", [good]).fetchall() == [(good,)]
    con.create_function("f", lambda: bad, [], name)
    with pytest.raises(swath.DatabaseError, match="cannot hold"):
        con.sql("SELECT f()")


NAIVE, ZONED = datetime(2024, 1, 1), datetime.fromisoformat("2024-01-01T00:00+00:00")


@pytest.mark.parametrize(
    ("name", "good", "converted", "bad"),
    [
        ("MAP(VARCHAR, DATE)", {"a": datetime(2024, 1, 1)}, {"a": date(2024, 1, 1)}, {"a": 1}),
        ("MAP(INTEGER, TIMESTAMP)", {1: NAIVE}, {1: NAIVE}, {1: ZONED}),
        ("MAP(TIMESTAMPTZ, INTEGER)", {ZONED: 1}, {ZONED: 1}, {NAIVE: 1}),
        ("MAP(INTEGER, DATE[])", {1: [NAIVE]}, {1: [NAIVE.date()]}, {1: [ZONED]}),
        ("MAP(INTEGER, INTEGER)", {1: True}, {1: 1}, {date(2024, 1, 1): 1}),
        ("MAP(VARCHAR, REAL)", {"a": 0.1}, {"a": 0.10000000149011612}, {"a": 1e300}),
        ("MAP(REAL, INTEGER)", {0.5: 1}, {0.5: 1}, {0.1: 1, 0.1000000001: 2}),
        ("MAP(VARCHAR, INTEGER[2])", {"a": [1, 2]}, {"a": [1, 2]}, {"a": [1]}),
    ],
)
def test_the_entries_of_a_map_are_checked(con, name, good, converted, bad):
    con.create_function("f", lambda: good, [], name)
    assert con.sql("SELECT f()").fetchall() == [(converted,)]
    con.create_function("f", lambda: bad, [], name)
    with pytest.raises(swath.DatabaseError, match="cannot hold"):
        con.sql("SELECT f()")


def test_a_result_is_in_the_session_time_zone(con):
    con.create_function("f", lambda: datetime(2024, 1, 1, tzinfo=timezone.utc), [], "TIMESTAMPTZ")
    assert con.sql("SET TimeZone = 'America/New_York'; SELECT hour(f())").fetchall() == [(19,)]


@pytest.mark.parametrize(
    ("kind", "function", "cause"),
    [
        ("native", lambda n: 1 // n, ZeroDivisionError),
        ("native", lambda n: swath.sql("SELECT 1"), swath.ProgrammingError),
        ("arrow", lambda array: array[1:], ValueError),
    ],
)
def test_an_exception_is_the_cause_of_the_error(kind, function, cause):
    swath.create_function("f", function, [int], int, type=kind)
    with pytest.raises(swath.DatabaseError, match="function `f` failed") as raised:
        swath.sql("SELECT f(i) FROM range(3) t(i)")
    assert isinstance(raised.value.__cause__, cause)


def test_side_effects(con):
    calls = []
    con.create_function("f", calls.append, [int], int, side_effects=True)
    con.sql("SELECT f(1) FROM range(3)")
    assert calls == [1, 1, 1]


def test_ctrl_c(con):
    con.create_function("f", lambda n: n or signal.raise_signal(signal.SIGINT), [int], int)
    with pytest.raises(KeyboardInterrupt):
        con.sql("SELECT max(f(i)) FROM range(1000000000000) t(i)")
    assert con.sql("SELECT f(1)").fetchall() == [(1,)]


def test_an_interrupt_stops_within_a_batch(con):
    calls = []
    con.create_function("f", lambda n: calls.append(n) or con.interrupt(), [int], int)
    with pytest.raises(swath.OperationalError) as raised:
        con.sql("SELECT f(i) FROM range(100) t(i)")
    assert (raised.value.code, calls) == ("query_canceled", [0])


def test_cursors_run_side_by_side_with_their_own_frames():
    barrier = threading.Barrier(2, timeout=60)

    def query(number):
        frame = pa.table({"a": [number]})  # noqa: F841
        return con.execute("SELECT meet(a) FROM frame").fetchone()[0]

    with swath.connect(threads=1) as con, ThreadPoolExecutor(2) as pool:
        con.create_function("meet", lambda n: (barrier.wait(), n)[1], [int], int)
        assert list(pool.map(query, [1, 2])) == [1, 2]


def test_connections_to_a_named_database_call_each_others_functions():
    with swath.connect(":memory:functions") as first, swath.connect(":memory:functions") as second:
        first.create_function("f", lambda n: n + 1, [int], int)
        assert second.sql("SELECT f(1)").fetchall() == [(2,)]
        first.close()
        assert second.sql("SELECT f(2)").fetchall() == [(3,)]


def test_an_interrupt_stops_a_shared_function_only_for_its_own_connection():
    with swath.connect(":memory:interrupts") as first, swath.connect(":memory:interrupts") as second:
        calls = []
        first.create_function("f", lambda n: calls.append(n) or first.interrupt() or n, [int], int)
        with pytest.raises(swath.OperationalError, match="canceled"):
            first.sql("SELECT f(i) FROM range(100) t(i)")
        assert calls == [0]
        assert second.sql("SELECT sum(f(i)) FROM range(100) t(i)").fetchall() == [(4950,)]


def test_stop_iteration_is_a_failure_like_any_other(con):
    con.create_function("first_of", lambda count: next(iter(range(count))), [int], int)
    with pytest.raises(swath.Error, match="StopIteration"):
        con.sql("SELECT first_of(n) FROM (VALUES (2), (0), (1)) t(n)")
