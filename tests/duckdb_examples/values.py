"""Compares results by value. The names of columns and the widths of types may differ."""

import datetime
import decimal
import math

import pyarrow
from pyarrow import types

NANOSECONDS = {"s": 10**9, "ms": 10**6, "us": 10**3, "ns": 1}
DAY = 86_400 * 10**9
SHOWN_LEN_MAX = 300


def convert(value: pyarrow.Scalar) -> object:
    """A Python value that does not depend on how an engine represents the type in Arrow."""
    kind = value.type
    if not value.is_valid:
        return None
    if types.is_dictionary(kind) or types.is_union(kind):
        return convert(value.value)
    if types.is_map(kind):
        return [[convert(entry[0]), convert(entry[1])] for entry in value.values]
    if types.is_struct(kind):
        # The fields of an unnamed struct have generated names.
        names = [field.name for field in kind]
        fields = [convert(value[number]) for number in range(len(names))]
        is_unnamed = all(name in ("", f"c{n}", f"{n + 1}", f"element{n + 1}") for n, name in enumerate(names))
        return fields if is_unnamed else dict(zip(names, fields))
    if types.is_nested(kind):
        return [convert(item) for item in value.values]
    if types.is_date32(kind):
        return format_timestamp(value.value * DAY)
    if types.is_timestamp(kind):
        return format_timestamp(value.value * NANOSECONDS[kind.unit]) + ("Z" if kind.tz else "")
    if types.is_time(kind):
        return format_time(value.value * NANOSECONDS[kind.unit])
    if types.is_duration(kind):
        return format_interval(0, 0, value.value * NANOSECONDS[kind.unit])
    if types.is_interval(kind):
        return format_interval(*value.as_py())
    return value.as_py()


def format_time(nanoseconds: int) -> str:
    seconds, fraction = divmod(nanoseconds, 10**9)
    return f"{seconds // 3600:02}:{seconds // 60 % 60:02}:{seconds % 60:02}" + f".{fraction:09}".rstrip(".0")


def format_timestamp(nanoseconds: int) -> str:
    days, time = divmod(nanoseconds, DAY)
    try:
        return f"{datetime.date(1970, 1, 1) + datetime.timedelta(days)} {format_time(time)}"
    except OverflowError:
        return f"day {days} {format_time(time)}"


def format_interval(months: int, days: int, nanoseconds: int) -> str:
    days, time = divmod(days * DAY + nanoseconds, DAY)
    return f"{months} months {days} days {format_time(time)}"


def is_same(left: object, right: object, tolerance: float) -> bool:
    if isinstance(left, dict) and isinstance(right, dict):
        return list(left) == list(right) and is_same(list(left.values()), list(right.values()), tolerance)
    if isinstance(left, list) and isinstance(right, list):
        return len(left) == len(right) and all(is_same(a, b, tolerance) for a, b in zip(left, right))
    numbers = (int, float, decimal.Decimal)
    if isinstance(left, numbers) and isinstance(right, numbers) and float in (type(left), type(right)):
        return math.isclose(left, right, rel_tol=tolerance, abs_tol=1e-12) or (math.isnan(left) and math.isnan(right))
    return left == right and isinstance(left, bool) == isinstance(right, bool)


def make_sort_key(value: object) -> str:
    if isinstance(value, (list, dict)):
        return ",".join(map(make_sort_key, value.values() if isinstance(value, dict) else value))
    return f"{float(value):.9g}" if isinstance(value, (int, float, decimal.Decimal)) else str(value)


def read_rows(table: pyarrow.Table, is_ordered: bool) -> list[list[object]]:
    rows = [[convert(value) for value in row] for row in zip(*table.columns)]
    return rows if is_ordered else sorted(rows, key=make_sort_key)


def find_difference(expected: pyarrow.Table, found: pyarrow.Table, is_ordered: bool, tolerance: float) -> str | None:
    """Both results from their first differing row on, or None if they are the same."""
    left, right = read_rows(expected, is_ordered), read_rows(found, is_ordered)
    if expected.shape == found.shape and is_same(left, right, tolerance):
        return None
    first = next((n for n, (a, b) in enumerate(zip(left, right)) if not is_same(a, b, tolerance)), min(len(left), len(right)))
    return "\n".join(
        f"{engine}: {table.num_rows} x {table.num_columns}, from row {first + 1}: {str(rows[first : first + 5])[:SHOWN_LEN_MAX]}"
        for engine, table, rows in (("DuckDB", expected, left), ("swath", found, right))
    )
