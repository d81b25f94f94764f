"""Columns of Python objects. Their type is decided from all values, and no value changes.

pyarrow alone takes the type of the first value and converts the others to it, even with a loss.
"""

from __future__ import annotations

import itertools
import os
import sys
import uuid
from collections.abc import Iterable, Mapping
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from typing import Any

from ._params import encode_list
from ._swath import Table
from ._types import Interval

# Values of one kind have a common type. A subclass comes before its base class.
_KINDS: dict[str, Any] = {
    "booleans": bool,
    "numbers": (int, float, Decimal),
    "strings": (str, uuid.UUID, os.PathLike),
    "bytes": (bytes, bytearray, memoryview),
    "dates": date,
    "times": time,
    "intervals": (timedelta, Interval),
    "lists": (list, tuple, set, frozenset, range),
    "dictionaries": Mapping,
}


def encode(values: Iterable[Any], nan_is_null: bool = False, rounds: bool = False) -> list[Any]:
    """A column for `Table.from_lists`. Raises TypeError or ValueError if no type holds all values.

    With `rounds`, numbers beside a float are rounded to floats.
    """
    return encode_list(_Unifier(nan_is_null, rounds).unify(list(values)))


def to_array(pyarrow: Any, values: Iterable[Any], nan_is_null: bool = False) -> Any:
    """The same as a pyarrow array, which is much faster."""
    unifier = _Unifier(nan_is_null)
    unified = unifier.unify(list(values))
    if unifier.needs_encoding:
        return pyarrow.table(Table.from_lists({"values": encode_list(unified)})).column(0).chunk(0)
    return pyarrow.array(unified, from_pandas=nan_is_null)


def _class(module: str, name: str) -> Any:
    """A class of a library, or a tuple that matches nothing if the library is not loaded."""
    return getattr(sys.modules.get(module), name, ())


def _kind(cls: type) -> str:
    if issubclass(cls, _class("pandas", "Period")):
        return "strings"
    if issubclass(cls, _class("numpy", "ndarray")):
        return "lists"
    if cls.__name__ == "MonthDayNano":
        return "intervals"
    return next((kind for kind, classes in _KINDS.items() if issubclass(cls, classes)), f"{cls.__name__} objects")


def _have_arrow_dtype(values: list[Any]) -> bool:
    """Whether NumPy values or arrays have the same type, and Arrow has it too."""
    first, *others = {value.dtype for value in values}
    return not others and (first.kind in "biuf" or first.str.endswith("s]"))


def _from_numpy(value: Any) -> Any:
    if not isinstance(value, _class("numpy", "generic")):
        return value
    plain = value.item()
    if value.dtype.kind in "mM" and isinstance(plain, int):
        # The types of Python cannot hold it, as with nanoseconds.
        import pandas

        return pandas.Timestamp(value) if value.dtype.kind == "M" else pandas.Timedelta(value)
    return plain


class _Unifier:
    """Converts values to one type, at each level of lists and dictionaries."""

    def __init__(self, nan_is_null: bool, rounds: bool = False) -> None:
        self._nan_is_null, self._rounds = nan_is_null, rounds
        #: Whether pyarrow would misread a value: it drops nanoseconds, and takes an Interval for a list.
        self.needs_encoding = False

    def unify(self, values: list[Any], depth: int = 0) -> list[Any]:
        if depth > 64:
            raise ValueError("the value is nested too deeply")
        classes = set(map(type, values)) - {type(None)}
        if len(classes) == 1 and classes <= {bool, int, str, bytes, date}:
            return values
        values = self._mark_missing(values, classes)
        classes = set(map(type, values)) - {type(None)}
        if any(issubclass(cls, _class("numpy", "generic")) for cls in classes):
            # NumPy values of one type keep that type.
            if len(classes) == 1 and _have_arrow_dtype([value for value in values if value is not None]):
                return values
            values = list(map(_from_numpy, values))
            classes = set(map(type, values)) - {type(None)}
        kinds = sorted(set(map(_kind, classes)))
        if len(kinds) > 1:
            raise TypeError(f"{kinds[0]} are mixed with {kinds[1]}")
        if len(classes) <= 1 and classes <= {bool, int, float, Decimal, str, bytes, date}:
            return values
        present = self._unify_kind(kinds[0], [value for value in values if value is not None], classes, depth)
        unified = iter(present)
        return present if len(present) == len(values) else [None if v is None else next(unified) for v in values]

    def _mark_missing(self, values: list[Any], classes: set[type]) -> list[Any]:
        missing = {type(_class("pandas", name)) for name in ("NA", "NaT")} - {tuple}
        numbers = (float, Decimal, _class("numpy", "floating")) if self._nan_is_null else ()
        checked = {cls for cls in classes if issubclass(cls, numbers)}
        if not checked and not classes & missing:
            return values
        return [None if type(v) in missing or (type(v) in checked and v != v) else v for v in values]

    def _unify_kind(self, kind: str, values: list[Any], classes: set[type], depth: int) -> list[Any]:
        if kind == "strings":
            return [value if isinstance(value, str) else _to_string(value) for value in values]
        if kind == "numbers":
            return _unify_numbers(values, classes, self._rounds)
        if kind == "dates":
            self.needs_encoding |= any(getattr(value, "nanosecond", 0) for value in values)
            return _unify_dates(values, classes)
        if kind == "times" and any(value.tzinfo is not None for value in values):
            raise ValueError("a time with a time zone is not supported")
        if kind == "intervals":
            self.needs_encoding |= any(isinstance(v, tuple) or getattr(v, "nanoseconds", 0) for v in values)
            return [Interval(*value) if isinstance(value, tuple) else value for value in values]
        if kind == "lists":
            if classes == {_class("numpy", "ndarray")} and _have_arrow_dtype(values):
                return values
            items = iter(self.unify(list(itertools.chain.from_iterable(values)), depth + 1))
            return [list(itertools.islice(items, len(value))) for value in values]
        if kind == "dictionaries" and (keys := list(dict.fromkeys(itertools.chain.from_iterable(values)))):
            fields = [self.unify([value.get(key) for value in values], depth + 1) for key in keys]
            return [dict(zip(keys, row)) for row in zip(*fields)]
        return values


def _to_string(value: Any) -> str:
    return os.fsdecode(value) if isinstance(value, os.PathLike) else str(value)


def _unify_numbers(values: list[Any], classes: set[type], rounds: bool) -> list[Any]:
    if len(classes) == 1 or not any(issubclass(cls, (float, Decimal)) for cls in classes):
        return values
    if not any(issubclass(cls, float) for cls in classes):
        return list(map(Decimal, values))
    floats = list(map(float, values))
    for value, converted in zip(values, floats):
        if not rounds and not isinstance(value, float) and converted != value:
            raise TypeError(f"floats are mixed with {value}, which they cannot hold")
    return floats


def _unify_dates(values: list[Any], classes: set[type]) -> list[Any]:
    if not any(issubclass(cls, datetime) for cls in classes):
        return values
    values = [value if isinstance(value, datetime) else datetime.combine(value, time()) for value in values]
    if len({value.utcoffset() is None for value in values}) > 1:
        raise TypeError("datetimes with a time zone are mixed with dates or datetimes without one")
    return values
