"""Values from SQL to Python, and parameters from Python to SQL."""

from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal

import numpy as np
import pandas as pd
import pytest

import swath


@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        ("NULL", None),
        ("1::TINYINT", 1),
        ("18446744073709551615::UBIGINT", 2**64 - 1),
        ("1.5::FLOAT", 1.5),
        ("-12345678901234567890.123456789", Decimal("-12345678901234567890.123456789")),
        ("DATE '0001-01-01'", date.min),
        ("TIME '23:59:59.5'", time(23, 59, 59, 500000)),
        ("TIMESTAMP '1969-12-31 23:59:59.999999'", datetime(1969, 12, 31, 23, 59, 59, 999999)),
        ("TIMESTAMPTZ '2024-01-01 12:00:00+02'", datetime(2024, 1, 1, 10, tzinfo=timezone.utc)),
        ("INTERVAL '1 day 2 hours'", timedelta(days=1, hours=2)),
        ("INTERVAL '1 month 2 days'", swath.Interval(1, 2, 0)),
        ("[[1], NULL, [], [NULL, 2]]", [[1], None, [], [None, 2]]),
        ("{'a': [1.5], 'b': {'c': DATE '2024-02-29'}}", {"a": [Decimal("1.5")], "b": {"c": date(2024, 2, 29)}}),
        ("MAP {1: 'a', 2: NULL}", {1: "a", 2: None}),
    ],
)
def test_values(con, expression, expected):
    assert repr(con.sql(f"SELECT {expression}").fetchall()) == repr([(expected,)])


@pytest.mark.parametrize(
    "value",
    [
        None,
        True,
        -(2**63),
        2**100,
        0.1,
        float("inf"),
        "it's ; -- \0 ü",
        b"\x00\xff",
        Decimal("-0.00120"),
        Decimal("1E+5"),
        date(1, 1, 1),
        time(1, 2, 3, 4),
        datetime.max,
        datetime(2024, 3, 1, 12, tzinfo=timezone(timedelta(hours=-5))),
        timedelta(days=-3, microseconds=7),
        swath.Interval(14, 1, 1000),
        [],
        [1, None, 2.5],
        [[1], [], None],
        [Decimal("1.5"), Decimal("100.25")],
        {"a": 1, "b c": ["x"], "d": None},
    ],
    ids=repr,
)
def test_parameters_round_trip(con, value):
    assert con.sql("SELECT ?", [value]).fetchall() == [(value,)]
    assert con.sql("SELECT $v", {"v": value, "unused": object()}).fetchall() == [(value,)]


def test_parameters_of_other_libraries(con):
    values = [np.int32(3), np.array([1.5]), np.datetime64("2024-01-02", "ns"), pd.NaT, pd.Timedelta(hours=1)]
    expected = (3, [1.5], datetime(2024, 1, 2), None, timedelta(hours=1))
    assert con.sql("SELECT ?, ?, ?, ?, ?", values).fetchone() == expected
    instant = pd.Timestamp("2024-01-01 00:00:00.000000001", tz="Europe/Berlin")
    assert con.sql("SELECT ? AS t", [instant]).df()["t"][0] == instant


@pytest.mark.parametrize(
    "params",
    [None, [], [1, 2], "a", [object()], [10**40], [[[1], ["2"]]], [[2**60 + 1, 0.5]], [{1: 2}], ["\ud800"]],
)
def test_invalid_parameters(con, params):
    with pytest.raises(swath.ProgrammingError):
        con.sql("SELECT ?", params)


@pytest.mark.parametrize("wrap", [lambda v: v, lambda v: [v], lambda v: {"a": v}, lambda v: {"a": [{"b": v}]}])
@pytest.mark.parametrize(
    ("good", "bad"),
    [
        ([Decimal(1), 1.5], [Decimal(1), 1e-20]),
        ([Decimal("1E-20"), 2**-16], [Decimal("1E-15"), 2**-16]),
        ([Decimal(1), 2**53 + 1, 1.5], [2**70, 1e-20]),
        ([2**60, 1.5], [2**53 + 1, 1.5]),
        ([{"a": 1, "b": "2"}, {"b": "3", "a": 4}], [1, "2"]),
        ([datetime(2024, 1, 1), None], [datetime(2024, 1, 1), datetime(2024, 1, 1, tzinfo=timezone.utc)]),
    ],
)
def test_list_parameters_keep_their_values_or_fail(con, wrap, good, bad):
    values = list(map(wrap, good))
    assert con.sql("SELECT ?", [values]).fetchall() == [(values,)]
    with pytest.raises(swath.ProgrammingError, match="are mixed"):
        con.sql("SELECT ?", [list(map(wrap, bad))])


@pytest.mark.parametrize("wrap", [lambda v: v, lambda v: [v, None], lambda v: {"a": [{"b": v}], "c": 0.1}])
def test_floats_beside_decimals_keep_their_digits(con, wrap):
    given = [Decimal(2**70), 123456.789, -1e-7, 2.0**60]
    expected = [Decimal(2**70), Decimal("123456.789"), Decimal("-1e-7"), Decimal(2**60)]
    assert con.sql("SELECT ?", [list(map(wrap, given))]).fetchone() == (list(map(wrap, expected)),)


def test_session_time_zone(con):
    con.sql("SET TimeZone = 'Asia/Kolkata'")
    (value,) = con.sql("SELECT TIMESTAMPTZ '2024-01-01 00:00:00Z'").fetchone()
    assert value.isoformat() == "2024-01-01T05:30:00+05:30"


def test_values_that_python_cannot_hold(con):
    with pytest.raises(swath.DataError, match="column `d`"):
        con.sql("SELECT DATE '9999-12-31' + 1 AS d").fetchall()
    with pytest.warns(swath.Note, match="nanoseconds"):
        con.sql("SELECT '2024-01-01 00:00:00.000000001'::TIMESTAMP_NS").fetchall()


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("value", ["TIME '01:00:00.000000001'", "['2024-01-01 00:00:00.000000001'::TIMESTAMP_NS]"])
def test_the_hint_about_nanoseconds_names_only_methods_that_keep_them(con, value):
    result = con.sql(f"SELECT {value} AS a")
    with pytest.warns(swath.Note, match=r"dropped; \.pl\(\) and \.arrow\(\) keep them"):
        result.df()
    assert result.pl()["a"].explode().to_physical()[0] % 1000 == 1
    assert "[ns]" in str(result.arrow().schema.types[0])
    con.sql(f"SELECT {value.replace('000000001', '000001')}").df()
