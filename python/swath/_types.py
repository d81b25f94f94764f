"""SQL types: their names, and the type objects and constructors of DB-API 2.0."""

from __future__ import annotations

import datetime
from typing import NamedTuple


class Interval(NamedTuple):
    """An INTERVAL that `datetime.timedelta` cannot hold, because it has months or nanoseconds."""

    months: int = 0
    days: int = 0
    nanoseconds: int = 0


# The first part of the name of each Arrow type, by SQL type.
_ARROW_TYPES = {
    "BOOLEAN": "Boolean",
    "TINYINT": "Int8",
    "SMALLINT": "Int16",
    "INTEGER": "Int32",
    "BIGINT": "Int64",
    "UTINYINT": "UInt8",
    "USMALLINT": "UInt16",
    "UINTEGER": "UInt32",
    "UBIGINT": "UInt64",
    "FLOAT": "Float16 Float32",
    "DOUBLE": "Float64",
    "DECIMAL": "Decimal32 Decimal64 Decimal128 Decimal256",
    "VARCHAR": "Utf8 LargeUtf8 Utf8View",
    "BLOB": "Binary LargeBinary BinaryView FixedSizeBinary",
    "DATE": "Date32 Date64",
    "TIME": "Time32 Time64",
    "INTERVAL": "Interval Duration",
    "LIST": "List LargeList FixedSizeList ListView LargeListView",
}
_SQL_TYPES = {arrow: sql for sql, names in _ARROW_TYPES.items() for arrow in names.split()}


def sql_type(arrow_type: str) -> str:
    """The SQL name of an Arrow type. Nested types are LIST, STRUCT and MAP."""
    name, _, arguments = arrow_type.partition("(")
    if name == "Dictionary":
        return sql_type(arguments[:-1].partition(", ")[2])
    if name == "Timestamp" and "," in arguments:
        return "TIMESTAMPTZ"
    name = _SQL_TYPES.get(name, name.upper())
    return f"DECIMAL({arguments.replace(' ', '')}" if name == "DECIMAL" else name


class TypeGroup:
    """Compares equal to the type codes of its group in `Cursor.description`."""

    def __init__(self, names: str) -> None:
        self._names = frozenset(names.split())

    def __eq__(self, other: object) -> bool:
        return other is self or (isinstance(other, str) and other.partition("(")[0] in self._names)

    def __hash__(self) -> int:
        return hash(self._names)


STRING = TypeGroup("VARCHAR")
BINARY = TypeGroup("BLOB")
NUMBER = TypeGroup("TINYINT SMALLINT INTEGER BIGINT UTINYINT USMALLINT UINTEGER UBIGINT FLOAT DOUBLE DECIMAL")
DATETIME = TypeGroup("DATE TIME TIMESTAMP TIMESTAMPTZ INTERVAL")
ROWID = TypeGroup("")

Binary = bytes
Date = datetime.date
Time = datetime.time
Timestamp = datetime.datetime


def DateFromTicks(ticks: float) -> datetime.date:
    """The local date at a Unix time."""
    return TimestampFromTicks(ticks).date()


def TimeFromTicks(ticks: float) -> datetime.time:
    """The local time of day at a Unix time."""
    return TimestampFromTicks(ticks).time()


def TimestampFromTicks(ticks: float) -> datetime.datetime:
    """The local date and time at a Unix time."""
    return datetime.datetime.fromtimestamp(ticks)
