"""A value of each type, as SQL and as Python drivers return it."""

import datetime as dt
from decimal import Decimal

UTC = dt.timezone.utc

VALUES = [
    ("true", True),
    ("(-128)::TINYINT", -128),
    ("32767::SMALLINT", 32767),
    ("(-2147483648)::INTEGER", -2147483648),
    ("9223372036854775807", 9223372036854775807),
    ("4294967295::UINTEGER", 4294967295),
    ("18446744073709551615::UBIGINT", Decimal(18446744073709551615)),
    ("1.5::REAL", 1.5),
    ("0.1::DOUBLE + 0.2::DOUBLE", 0.1 + 0.2),
    ("1e300::DOUBLE", 1e300),
    ("'-inf'::DOUBLE", float("-inf")),
    ("-0.0001::DECIMAL(8, 6)", Decimal("-0.000100")),
    (
        "'1234567890123456789012345678.0123456789'::DECIMAL(38, 10)",
        Decimal("1234567890123456789012345678.0123456789"),
    ),
    ("'naïve \"x\" \\ 日本'", 'naïve "x" \\ 日本'),
    ("''", ""),
    ("NULL", None),
    ("from_hex('00ff5c')", b"\x00\xff\\"),
    ("DATE '1969-07-20'", dt.date(1969, 7, 20)),
    ("TIME '23:59:59.000100'", dt.time(23, 59, 59, 100)),
    ("TIMESTAMP '1900-01-01 00:00:00.5'", dt.datetime(1900, 1, 1, 0, 0, 0, 500000)),
    ("TIMESTAMPTZ '2024-03-10 08:30:00+01:00'", dt.datetime(2024, 3, 10, 7, 30, tzinfo=UTC)),
    ("INTERVAL '-3 days 2 hours 0.25 seconds'", dt.timedelta(days=-3, hours=2, seconds=0.25)),
    ("[1, NULL, 3]", [1, None, 3]),
    ("[]::INTEGER[]", []),
    ("['', 'NULL', 'a,b', '{\"\\}', NULL]", ["", "NULL", "a,b", '{"\\}', None]),
    ("[DATE '2024-01-31']", [dt.date(2024, 1, 31)]),
    ("[1.25, 2.50]", [Decimal("1.25"), Decimal("2.50")]),
    ("[from_hex('01')]", [b"\x01"]),
]

# These are sent as JSON.
NESTED = [
    ("[[1], [2, 3], NULL]", [[1], [2, 3], None]),
    ("{a: 1, b: {c: ['x\"y']}, d: DATE '2024-01-31'}", {"a": 1, "b": {"c": ['x"y']}, "d": "2024-01-31"}),
    ("MAP {1: 'one'}", {"1": "one"}),
    ("{x: 'nan'::DOUBLE}", {"x": "NaN"}),
]


def select(values):
    return "SELECT " + ", ".join(f"{sql} AS c{idx}" for idx, (sql, _) in enumerate(values))


def expected(values):
    return [value for _, value in values]
