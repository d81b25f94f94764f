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
    execute,
    executemany,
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
    BinderException,
    CatalogException,
    ConnectionException,
    ConstraintException,
    ConversionException,
    DatabaseError,
    DataError,
    Error,
    IntegrityError,
    InterfaceError,
    InternalError,
    InternalException,
    InterruptException,
    InvalidInputException,
    IOException,
    Note,
    NotImplementedException,
    NotSupportedError,
    OperationalError,
    OutOfMemoryException,
    OutOfRangeException,
    ParserException,
    PermissionException,
    ProgrammingError,
    TransactionException,
    UndefinedFunctionException,
    Warning,
)
from ._loads import LoadedFile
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

DuckDBPyConnection = Connection
DuckDBPyRelation = Relation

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
    "BinderException",
    "CatalogException",
    "Connection",
    "ConnectionException",
    "ConstraintException",
    "ConversionException",
    "Cursor",
    "DataError",
    "DatabaseError",
    "Date",
    "DateFromTicks",
    "DuckDBPyConnection",
    "DuckDBPyRelation",
    "Error",
    "IOException",
    "IntegrityError",
    "InterfaceError",
    "InternalError",
    "InternalException",
    "InterruptException",
    "Interval",
    "InvalidInputException",
    "NotImplementedException",
    "NotSupportedError",
    "LoadedFile",
    "Note",
    "OperationalError",
    "OutOfMemoryException",
    "OutOfRangeException",
    "ParserException",
    "PermissionException",
    "ProgrammingError",
    "Relation",
    "Result",
    "Time",
    "TimeFromTicks",
    "Timestamp",
    "TimestampFromTicks",
    "TransactionException",
    "UndefinedFunctionException",
    "Warning",
    "apilevel",
    "connect",
    "create_function",
    "default_connection",
    "execute",
    "executemany",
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
