"""Result values as Python objects. A value that Python cannot hold is an error or a note."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime, timedelta, timezone, tzinfo
from decimal import Decimal
from operator import methodcaller
from typing import Any

from ._errors import DataError, Note, warn
from ._swath import Table
from ._types import Interval

Row = tuple[Any, ...]

EPOCH = datetime(1970, 1, 1)
EPOCH_UTC = EPOCH.replace(tzinfo=timezone.utc)


def rows(table: Table) -> list[Row]:
    """The rows of a table as tuples."""
    columns = [column(table, index) for index in range(len(table.fields()))]
    return list(zip(*columns)) if columns else [()] * len(table)


def column(table: Table, index: int) -> list[Any]:
    """The values of one column."""
    decoder = _Decoder()
    try:
        values = table.values(index, decoder)
    except (OverflowError, ValueError) as error:
        message = f"cannot convert column `{table.fields()[index][0]}` to Python: {error}"
        raise DataError(message, ["cast the column to VARCHAR, or use .arrow()"]) from None
    if decoder.is_truncated:
        name = table.fields()[index][0]
        warn(Note(f"nanoseconds in `{name}` were dropped; .pl() and .arrow() keep them", "rounded"))
    return values


class _Decoder:
    """Finishes the values that the native module passes in raw form."""

    # Set by the native module.
    is_truncated = False

    def __call__(self, raw: list[Any], kind: str, zone: str | None) -> list[Any]:
        converters: dict[str, Callable[[Any], Any]] = {
            "decimal": Decimal,
            "duration": lambda microseconds: timedelta(0, 0, microseconds),
            "instant": methodcaller("astimezone", zone and _time_zone(zone)),
            "interval": _interval,
            "map": _map,
            "struct": _struct,
        }
        convert = converters[kind]
        return [None if value is None else convert(value) for value in raw]


def _time_zone(name: str) -> tzinfo:
    if name[0] in "+-":
        return datetime.strptime(name.ljust(5, "0"), "%z").tzinfo or timezone.utc
    if name == "UTC":
        return timezone.utc
    import zoneinfo

    try:
        return zoneinfo.ZoneInfo(name)
    except zoneinfo.ZoneInfoNotFoundError:
        # The instant is the same in every zone.
        return timezone.utc


def _interval(parts: tuple[int, int, int]) -> timedelta | Interval:
    months, days, nanoseconds = parts
    return Interval(*parts) if months or nanoseconds % 1000 else timedelta(days, 0, nanoseconds // 1000)


def _map(entries: tuple[list[Any] | None, list[Any]]) -> dict[Any, Any] | list[Row] | None:
    keys, values = entries
    if keys is None:
        return None
    pairs = list(zip(keys, values))
    is_hashable = not any(isinstance(key, (list, dict)) for key in keys)
    return dict(pairs) if is_hashable and len(set(keys)) == len(keys) else pairs


def _struct(fields: tuple[list[str], list[Any]]) -> dict[str, Any] | Row:
    names, values = fields
    struct = dict(zip(names, values))
    return struct if len(struct) == len(names) else tuple(values)
