"""Parameters: matches them to placeholders, and encodes their values for the native module.

The encoding has None, bool, int, float, str, bytes, list and dict, a triple for an interval, and
a pair of a value and the Arrow type to cast it to.
"""

from __future__ import annotations

import math
import os
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from typing import Any

from ._errors import InvalidInputException
from ._types import Interval
from ._values import EPOCH, EPOCH_UTC

Params = Mapping[str, Any] | Sequence[Any]

_DIGITS_MAX = 38
_DEPTH_MAX = 32
# The common type of a float and a decimal is a decimal with at least this scale.
_FLOAT_SCALE = 15
_MICROSECOND = timedelta(microseconds=1)


def bind(params: Params | None, placeholders: Iterable[str]) -> dict[str, Any]:
    """The encoded values by name. Positional parameters are named "1", "2" and so on."""
    if params is None:
        return {}
    names = set(placeholders)
    if isinstance(params, Mapping):
        values = {str(name): value for name, value in params.items() if str(name) in names}
    elif isinstance(params, Sequence) and not isinstance(params, (str, bytes, bytearray)):
        expected = max((int(name) for name in names if name.isdecimal()), default=0)
        if len(params) != expected:
            raise InvalidInputException(
                f"wrong number of positional parameters: expected {expected}, got {len(params)}",
                ["pass a list with one value for each ?, or a dictionary for $name"],
            )
        values = {str(position): value for position, value in enumerate(params, 1)}
    else:
        message = f"parameters must be a sequence or a mapping, not {type(params).__name__}"
        raise InvalidInputException(message, ["pass a single value as [value]"])
    encoded = {}
    for name, value in values.items():
        try:
            encoded[name] = encode(value)
        except (TypeError, ValueError) as error:
            raise InvalidInputException(f"cannot bind parameter ${name}: {error}") from None
    return encoded


def encode(value: Any, depth: int = 0) -> Any:
    """Encodes one value. Raises TypeError or ValueError if SQL cannot hold it."""
    if depth > _DEPTH_MAX:
        raise ValueError("the value is nested too deeply")
    if value is None or isinstance(value, (bool, float, bytes)):
        return value
    if isinstance(value, str):
        value.encode()  # Rejects unpaired surrogates.
        return value
    if isinstance(value, int):
        return value if -(2**63) <= value < 2**63 else _decimal(Decimal(value))
    if isinstance(value, Decimal):
        return _decimal(value)
    if isinstance(value, (bytearray, memoryview)):
        return bytes(value)
    if (pandas := sys.modules.get("pandas")) and (value is pandas.NaT or value is pandas.NA):
        return None
    if isinstance(value, (date, time, timedelta, Interval)):
        return _temporal(value)
    if isinstance(value, (list, tuple, set, frozenset, range)):
        return encode_list(value, depth + 1)
    if isinstance(value, Mapping):
        if not value or not all(isinstance(key, str) for key in value):
            raise TypeError("a dictionary becomes a STRUCT, so it must be non-empty and have string keys")
        return {key: encode(item, depth + 1) for key, item in value.items()}
    return encode(_plain(value), depth + 1)


def encode_list(values: Iterable[Any], depth: int = 0) -> list[Any]:
    """Encodes values that must have a common type."""
    items = [encode(value, depth) for value in values]
    _check_common_type(items)
    return items


def _check_common_type(items: list[Any]) -> None:
    """Raises TypeError if encoded values would change in a cast to their common type."""
    leaves = list(_leaves(items))
    kinds = set(map(_kind, leaves))
    if "string" in kinds and len(kinds) > 1:
        raise TypeError("strings are mixed with values of another type")
    if {"naive", "aware"} <= kinds:
        raise TypeError("naive and aware datetimes are mixed")
    if {"float", "decimal"} <= kinds:
        scales = (len(leaf[0].partition(".")[2]) for leaf in leaves if _kind(leaf) == "decimal")
        scale = max(_FLOAT_SCALE, *scales)
        if any(isinstance(leaf, float) and math.isfinite(leaf) and round(leaf, scale) != leaf for leaf in leaves):
            raise TypeError(f"decimals are mixed with floats that have more than {scale} decimal places")
    elif {"float", "large integer"} <= kinds:
        raise TypeError("floats are mixed with integers that they cannot hold")
    if "struct" in kinds:
        structs = [leaf for leaf in leaves if isinstance(leaf, dict)]
        # Structs with different keys have no common type, so the keys of one are enough.
        for key in structs[0]:
            _check_common_type([struct.get(key) for struct in structs])


def _leaves(items: list[Any]) -> Iterator[Any]:
    """The values other than None, at any depth of lists."""
    for item in items:
        if isinstance(item, list):
            yield from _leaves(item)
        elif item is not None:
            yield item


def _kind(leaf: Any) -> str:
    if isinstance(leaf, tuple) and str(leaf[1]).startswith("Timestamp"):
        return "aware" if "," in leaf[1] else "naive"
    if isinstance(leaf, tuple) and str(leaf[1]).startswith("Decimal"):
        return "decimal"
    if isinstance(leaf, int) and float(leaf) != leaf:
        return "large integer"
    if isinstance(leaf, dict):
        return "struct"
    return "string" if isinstance(leaf, str) else "float" if isinstance(leaf, float) else "other"


def _plain(value: Any) -> Any:
    """The built-in value for an object of another library."""
    if isinstance(value, os.PathLike):
        return os.fspath(value)
    if (uuid := sys.modules.get("uuid")) and isinstance(value, uuid.UUID):
        return str(value)
    if (numpy := sys.modules.get("numpy")) and isinstance(value, (numpy.generic, numpy.ndarray)):
        if value.dtype.kind in "mM":
            # With a finer unit, `tolist` would give integers.
            unit = numpy.datetime_data(value.dtype)[0]
            if unit in ("ns", "ps", "fs", "as"):
                coarse = value.astype(f"{value.dtype.kind}8[us]")
                if not numpy.array_equal(coarse, value, equal_nan=True):
                    raise ValueError("NumPy values with nanoseconds are not supported; use pandas.Timestamp")
                value = coarse
        return value.tolist()
    raise TypeError(f"values of type {type(value).__name__} are not supported")


def _decimal(value: Decimal) -> Any:
    _, digits, exponent = value.as_tuple()
    if not isinstance(exponent, int):
        return float(value)
    scale = max(0, -exponent)
    precision = max(len(digits) + max(0, exponent), scale)
    if precision > _DIGITS_MAX:
        raise ValueError(f"the number has more than {_DIGITS_MAX} digits")
    return (f"{value:f}", f"Decimal128({precision}, {scale})")


def _temporal(value: date | time | timedelta | Interval) -> Any:
    if isinstance(value, Interval):
        return tuple(value)
    if isinstance(value, timedelta):
        microseconds = value.seconds * 1_000_000 + value.microseconds
        return (0, value.days, microseconds * 1000 + getattr(value, "nanoseconds", 0))
    if isinstance(value, datetime):
        is_aware = value.utcoffset() is not None
        zone = ', "+00:00"' if is_aware else ""
        microseconds = datetime.__sub__(value, EPOCH_UTC if is_aware else EPOCH) // _MICROSECOND
        if nanoseconds := getattr(value, "nanosecond", 0):
            return (microseconds * 1000 + nanoseconds, f"Timestamp(ns{zone})")
        return (microseconds, f"Timestamp(µs{zone})")
    if isinstance(value, date):
        return (value.toordinal() - EPOCH.toordinal(), "Date32")
    if value.tzinfo is not None:
        raise ValueError("a time with a time zone is not supported")
    return (value.isoformat(), "Time64(ns)")
