"""Compares the small results of function calls value by value.

Result types differ more often than those of the grammar, so a number equals one of another type, and a
date equals its midnight. Floating-point numbers may differ in their last digits.
"""

import dataclasses
import decimal
import math
from typing import Any

import pyarrow
import pyarrow.types

NANOSECONDS = {"s": 10**9, "ms": 10**6, "us": 10**3, "ns": 1}
DAY = 86_400 * 10**9


@dataclasses.dataclass(frozen=True)
class Float:
    value: float
    tolerance: float


def plain(scalar: pyarrow.Scalar) -> Any:
    """A value without its encoding, width or unit."""
    kind = scalar.type
    if not scalar.is_valid:
        return None
    if pyarrow.types.is_dictionary(kind):
        return plain(scalar.value)
    if pyarrow.types.is_struct(kind):
        # The engines give different names to the fields of a row.
        return [plain(it) for it in scalar.values()]
    if isinstance(scalar, pyarrow.ListScalar):
        return [plain(it) for it in scalar.values]
    if pyarrow.types.is_date32(kind):
        return ("timestamp", scalar.value * DAY)
    if pyarrow.types.is_timestamp(kind):
        return ("instant" if kind.tz else "timestamp", scalar.value * NANOSECONDS[kind.unit])
    if pyarrow.types.is_time(kind):
        return ("time", scalar.value * NANOSECONDS[kind.unit])
    if pyarrow.types.is_duration(kind):
        days, rest = divmod(abs(scalar.value) * NANOSECONDS[kind.unit], DAY)
        return (0, days, rest) if scalar.value >= 0 else (0, -days, -rest)
    if pyarrow.types.is_floating(kind):
        return Float(scalar.as_py(), 1e-9 if kind.bit_width == 64 else 1e-6)
    return scalar.as_py()


def is_within_rounding(expected: Any, found: Any) -> bool:
    """DuckDB rounds an interpolated value to the scale or the unit of its input, which is at most a millisecond."""
    if isinstance(expected, decimal.Decimal) and isinstance(found, Float | decimal.Decimal):
        number = decimal.Decimal(found.value) if isinstance(found, Float) else found
        return number.is_finite() and abs(expected - number) <= decimal.Decimal(10) ** int(expected.as_tuple().exponent)
    if type(expected) is int and type(found) is int:
        return abs(expected - found) <= 1
    if isinstance(expected, tuple) and isinstance(found, tuple):
        return expected[:-1] == found[:-1] and abs(expected[-1] - found[-1]) < NANOSECONDS["ms"]
    return False


def is_same(one: Any, other: Any, is_interpolated: bool = False) -> bool:
    if isinstance(one, list) and isinstance(other, list):
        return len(one) == len(other) and all(is_same(a, b, is_interpolated) for a, b in zip(one, other))
    if is_interpolated and is_within_rounding(one, other):
        return True
    floats = [it for it in (one, other) if isinstance(it, Float)]
    if floats and all(type(it) in (Float, int, decimal.Decimal) for it in (one, other)):
        a, b = (it.value if isinstance(it, Float) else float(it) for it in (one, other))
        tolerance = max(it.tolerance for it in floats)
        return (math.isnan(a) and math.isnan(b)) or math.isclose(a, b, rel_tol=tolerance, abs_tol=tolerance)
    return one == other and isinstance(one, bool) == isinstance(other, bool)


def values_difference(expected: pyarrow.Table, found: pyarrow.Table, is_interpolated: bool) -> str | None:
    """How two results differ as multisets of rows, or None."""
    missing, surplus = ([[plain(it) for it in row] for row in zip(*table.columns)] for table in (expected, found))
    for row in list(missing):
        match = next((number for number, it in enumerate(surplus) if is_same(row[:-1], it[:-1]) and is_same(row[-1], it[-1], is_interpolated)), None)
        if match is not None:
            missing.remove(row)
            del surplus[match]
    if not missing and not surplus:
        return None
    # Rows that start with the same id belong together.
    partner = [it for it in surplus if missing and it[0] == missing[0][0]] or surplus
    return f"{max(len(missing), len(surplus))} rows differ: found {partner[:1]}, expected {missing[:1]}"
