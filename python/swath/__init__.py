"""SQL over directories of CSV, Parquet, JSON and Arrow files, and over data frames.

    import swath
    swath.sql("SELECT region, sum(amount) FROM 'sales' WHERE year = $y GROUP BY ALL", {"y": 2024}).df()

The module is also a DB-API 2.0 driver; see `connect`.
"""

from ._connection import Connection, connect
from ._cursor import Cursor
from ._default import (
    create_function,
    default_connection,
    query,
    read_csv,
    read_json,
    read_parquet,
    register,
    remove_function,
    sql,
    table,
    unregister,
)
from ._errors import (
    DatabaseError,
    DataError,
    Error,
    IntegrityError,
    InterfaceError,
    InternalError,
    Note,
    NotSupportedError,
    OperationalError,
    ProgrammingError,
    Warning,
)
from ._relation import Relation
from ._result import Result
from ._swath import __version__ as __version__
from ._types import (
    BINARY,
    DATETIME,
    NUMBER,
    ROWID,
    STRING,
    Binary,
    Date,
    DateFromTicks,
    Interval,
    Time,
    TimeFromTicks,
    Timestamp,
    TimestampFromTicks,
)

apilevel = "2.0"
# Threads may share the module and connections, but not cursors.
threadsafety = 2
paramstyle = "qmark"

__all__ = [
    "BINARY",
    "DATETIME",
    "NUMBER",
    "ROWID",
    "STRING",
    "Binary",
    "Connection",
    "Cursor",
    "DataError",
    "DatabaseError",
    "Date",
    "DateFromTicks",
    "Error",
    "IntegrityError",
    "InterfaceError",
    "InternalError",
    "Interval",
    "NotSupportedError",
    "Note",
    "OperationalError",
    "ProgrammingError",
    "Relation",
    "Result",
    "Time",
    "TimeFromTicks",
    "Timestamp",
    "TimestampFromTicks",
    "Warning",
    "apilevel",
    "connect",
    "create_function",
    "default_connection",
    "paramstyle",
    "query",
    "read_csv",
    "read_json",
    "read_parquet",
    "register",
    "remove_function",
    "sql",
    "table",
    "threadsafety",
    "unregister",
]
