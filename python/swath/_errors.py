"""The exceptions of DB-API 2.0 and of DuckDB, and notes as warnings."""

from __future__ import annotations

import builtins
import sys
import warnings
from collections.abc import Sequence
from types import FrameType

from . import _hints
from ._swath import mask_secrets
from ._text import printable


class Warning(builtins.UserWarning):
    """The base class of the warnings of this package."""

    __module__ = "swath"


class Note(Warning):
    """Something was inferred, skipped or converted. `kind` is a stable name, such as "widened"."""

    __module__ = "swath"

    def __init__(self, message: str, kind: str = "") -> None:
        super().__init__(message)
        self.kind = kind

    def __str__(self) -> str:
        return printable(self.args[0])


class Error(Exception):
    """The base class of the errors of this package.

    `code` and `sqlstate` are stable; messages are not. `line` and `column` count from 1, in the
    file `path` if there is one, and otherwise in the SQL text `sql`.
    """

    __module__ = "swath"

    code: str | None = None
    sqlstate: str | None = None
    path: str | None = None
    sql: str | None = None
    line: int | None = None
    column: int | None = None

    def __init__(self, message: str, hints: Sequence[str] = ()) -> None:
        super().__init__(message)
        self.message = message
        self.hints = list(hints)

    def __str__(self) -> str:
        lines = [*self.message.split("\n"), *self._position(), *(f"hint: {hint}" for hint in self.hints)]
        return "\n".join(map(printable, lines))

    def _position(self) -> list[str]:
        parts = [str(part) for part in (self.line, self.column) if part is not None]
        if self.path is None and not parts:
            return []
        lines = ["  --> " + ":".join([self.path or "statement", *parts])]
        source = mask_secrets(self.sql or "").split("\n")
        if self.path is None and self.line and self.column and self.sql and self.line <= len(source):
            text = source[self.line - 1].replace("\t", " ").rstrip()
            start = max(0, self.column - 60)
            indent = len(printable(text[start : self.column - 1]))
            lines += ["    " + text[start : start + 120], "    " + " " * indent + "^"]
        return lines


class InterfaceError(Error):
    """A closed connection, cursor or result was used."""

    __module__ = "swath"


class DatabaseError(Error):
    """The base class of the errors of statements."""

    __module__ = "swath"


class DataError(DatabaseError):
    """A file or a value is invalid or out of range."""

    __module__ = "swath"


class OperationalError(DatabaseError):
    """A file or server is unavailable, a limit was reached, or the statement was canceled."""

    __module__ = "swath"


class IntegrityError(DatabaseError):
    """A constraint was violated."""

    __module__ = "swath"


class InternalError(DatabaseError):
    """A bug in swath."""

    __module__ = "swath"


class ProgrammingError(DatabaseError):
    """The statement or its parameters are invalid."""

    __module__ = "swath"


class NotSupportedError(DatabaseError):
    """swath does not have the requested feature."""

    __module__ = "swath"


# The names of DuckDB.
ConnectionException = InterfaceError
ConstraintException = IntegrityError
InternalException = InternalError
NotImplementedException = NotSupportedError


class ParserException(ProgrammingError):
    """The statement cannot be parsed."""

    __module__ = "swath"


class CatalogException(ProgrammingError):
    """A table or another object does not exist, or exists already."""

    __module__ = "swath"


class BinderException(ProgrammingError):
    """A column, a type or a clause of the statement is invalid."""

    __module__ = "swath"


class UndefinedFunctionException(CatalogException, BinderException):
    """No function has this name, or none takes these arguments."""

    __module__ = "swath"


class InvalidInputException(ProgrammingError):
    """A parameter, an option or a setting is invalid."""

    __module__ = "swath"


class PermissionException(ProgrammingError):
    """The sandbox, the file system or an object store denied access."""

    __module__ = "swath"


class ConversionException(DataError):
    """A value cannot be converted to a type."""

    __module__ = "swath"


class OutOfRangeException(ConversionException):
    """A number or a date does not fit its type."""

    __module__ = "swath"


class IOException(OperationalError):
    """A file does not exist, or cannot be read or written."""

    __module__ = "swath"


class OutOfMemoryException(OperationalError):
    """The memory limit was reached."""

    __module__ = "swath"


class InterruptException(OperationalError):
    """The statement was canceled or timed out."""

    __module__ = "swath"


class TransactionException(OperationalError):
    """A transaction conflicts with another one, or is not in the state that the statement requires."""

    __module__ = "swath"


# By SQLSTATE, or else by its class, which is the first two characters.
_EXCEPTIONS: dict[str, type[DatabaseError]] = {
    "0A": NotSupportedError,
    "21": DataError,
    "22": DataError,
    "22003": OutOfRangeException,
    "22007": ConversionException,
    "22008": OutOfRangeException,
    "22023": InvalidInputException,
    "22P02": ConversionException,
    "23": IntegrityError,
    "25001": TransactionException,
    "25P01": TransactionException,
    "25P02": TransactionException,
    "3B": TransactionException,
    "40": TransactionException,
    "42": BinderException,
    "42501": PermissionException,
    "42601": ParserException,
    "42704": CatalogException,
    "42710": CatalogException,
    "42883": UndefinedFunctionException,
    "42P01": CatalogException,
    "42P02": InvalidInputException,
    "53200": OutOfMemoryException,
    "57014": InterruptException,
    "58": IOException,
    "XX": InternalError,
}

# The modules that run statements for the user. `sql` is JupySQL.
_CLIENTS = ("sqlalchemy.", "sql.connection.connection.")
# The packages between the user's code and such a module.
_CLIENT_CALLERS = ("IPython.", "contextlib.", "decorator.", "marimo.", "pandas.", "ploomber_core.", "polars.", "sql.")


def from_engine(
    message: str, code: str, sqlstate: str, hints: list[str], path: str | None, line: int | None, column: int | None
) -> Error:
    """Builds the exception for an error of the engine. The native module calls this."""
    hints = _hints.for_python(code, hints)
    error = (_EXCEPTIONS.get(sqlstate) or _EXCEPTIONS.get(sqlstate[:2], OperationalError))(message, hints)
    error.code, error.sqlstate, error.path, error.line, error.column = code, sqlstate, path, line, column
    return error


def caller() -> tuple[FrameType, int]:
    """The nearest frame of the user's code, and how many frames it is above the calling one."""
    frame, depth = sys._getframe(1), 0
    skipped: tuple[str, ...] = (f"{__package__}.",)
    while frame.f_back:
        module = f"{frame.f_globals.get('__name__')}."
        if module.startswith(_CLIENTS):
            skipped = (f"{__package__}.", *_CLIENT_CALLERS)
        elif not module.startswith(skipped):
            break
        frame, depth = frame.f_back, depth + 1
    return frame, depth


#: The kind of the remarks on differences from DuckDB, which no warning filter makes errors.
DIFFERENCE = "difference"


def warn(note: Note) -> None:
    """Issues a note as a warning that points at the user's code."""
    frame, depth = caller()
    try:
        warnings.warn(note, stacklevel=depth + 1)
    except Note:
        if note.kind != DIFFERENCE:
            raise
        warnings.showwarning(note, Note, frame.f_code.co_filename, frame.f_lineno)
