"""Python functions in SQL. The engine calls them on its own threads, with a batch of rows at a time."""

from __future__ import annotations

import functools
import importlib.util
import inspect
import threading
import types
import typing
from collections import deque
from collections.abc import Callable, Sequence
from datetime import date, datetime, time, timedelta
from typing import Any

from . import _export, _nested, _objects, _values
from ._arrow import import_arrow
from ._errors import Error, ProgrammingError, from_engine
from ._swath import Handle, Table, call_by_row

_SQL_TYPES = {
    bool: "BOOLEAN",
    int: "BIGINT",
    float: "DOUBLE",
    str: "VARCHAR",
    bytes: "BLOB",
    date: "DATE",
    time: "TIME",
    datetime: "TIMESTAMP",
    timedelta: "INTERVAL",
}

# The engine carries only the message of an exception, which finds the exception here.
_failures: deque[tuple[str, BaseException]] = deque(maxlen=16)
_thread = threading.local()


class _Canceled(Exception):
    """A function has noticed a cancellation before the engine did."""


class Function:
    """Adapts a function to tables of arguments. `running` gives the statements that may be calling it."""

    def __init__(
        self, function: Callable[..., Any], takes_arrays: bool, takes_nulls: bool, running: Callable[[], list[Handle]]
    ) -> None:
        self._function, self._takes_nulls, self._running = function, takes_nulls, running
        self._pyarrow = _export.require("pyarrow", 'type="arrow"') if takes_arrays else None
        # The pyarrow type of the result, if that contains a STRUCT or a MAP.
        self._nested_type: Any = None
        self._rounds = False

    def copy_for(self, running: Callable[[], list[Handle]]) -> Function:
        """The same function for the statements of another connection."""
        return Function(self._function, self._pyarrow is not None, self._takes_nulls, running)

    def declare(self, header: Table) -> None:
        """Takes the type of the result from the first column."""
        arrow_type = header.fields()[0][1]
        self._rounds = "Float" in arrow_type
        if "Map(" in arrow_type or ("Struct(" in arrow_type and importlib.util.find_spec("pyarrow")):
            pyarrow = _export.require("pyarrow", "a function that returns a MAP")
            self._nested_type = pyarrow.table(header.select([0])).schema.types[0]

    def __call__(self, arguments: Table) -> Table:
        _thread.running = self._running
        try:
            return self._call_with_arrays(self._pyarrow, arguments) if self._pyarrow else self._call_by_row(arguments)
        except BaseException as error:
            message = f"{type(error).__name__}: {error}"
            _failures.append((message, error))
            raise RuntimeError(message) from None
        finally:
            _thread.running = None

    def _call_by_row(self, arguments: Table) -> Table:
        columns = [_values.column(arguments, index) for index in range(len(arguments.fields()))]
        results = call_by_row(self._function, columns, len(arguments), self._takes_nulls, self._running())
        if results is None:
            raise _Canceled("stopped")
        if self._nested_type is None:
            table = Table.from_plain_lists({"result": results})
            return table or Table.from_lists({"result": _objects.encode(results, rounds=self._rounds)})
        import pyarrow

        return import_arrow(pyarrow.table({"result": _nested.to_array(pyarrow, results, self._nested_type)}))

    def _call_with_arrays(self, pyarrow: Any, arguments: Table) -> Table:
        from pyarrow import compute

        arrays = [column.combine_chunks() for column in _export.to_arrow(arguments).columns]
        is_valid = None
        if not self._takes_nulls and any(array.null_count for array in arrays):
            is_valid = functools.reduce(compute.and_, (array.is_valid() for array in arrays))
            arrays = [array.filter(is_valid) for array in arrays]
        count = len(arrays[0])
        result = self._function(*arrays) if count else []
        if isinstance(result, (str, bytes, pyarrow.Scalar)):
            raise TypeError("it returned a single value instead of an array")
        result = self._to_array(pyarrow, result)
        if len(result) != count:
            raise ValueError(f"it returned {len(result)} values for {count} rows")
        if is_valid is not None:
            positions = compute.cumulative_sum(is_valid.cast("int64"), start=-1)
            result = result.take(compute.if_else(is_valid, positions, None))
        return import_arrow(pyarrow.table({"result": result}))

    def _to_array(self, pyarrow: Any, result: Any) -> Any:
        declared = self._nested_type
        if isinstance(result, (pyarrow.Array, pyarrow.ChunkedArray)):
            if declared is None or _field_names(result.type) == _field_names(declared):
                return result
            result = result.to_pylist()
        elif str(getattr(result, "dtype", "object")) != "object" or hasattr(result, "__arrow_c_array__"):
            return pyarrow.array(result)
        if declared is not None:
            return _nested.to_array(pyarrow, list(result), declared)
        return _objects.to_array(pyarrow, result, nan_is_null=hasattr(result, "isna"))


def _field_names(arrow_type: Any) -> list[Any]:
    """The names of the fields of the structs in a type, in their order."""
    fields = [arrow_type.field(index) for index in range(arrow_type.num_fields)]
    return [(str(arrow_type).startswith("struct") and field.name, _field_names(field.type)) for field in fields]


def check_not_called_by(running: Callable[[], list[Handle]]) -> None:
    """A function must not wait for its own engine, whose threads may all be in that function."""
    if getattr(_thread, "running", None) == running:
        raise ProgrammingError("a function cannot use the connection that calls it", ["open another connection"])


def explain_failure(error: Error) -> Error:
    """Makes the exception of a function, with its traceback, the cause of the statement's error."""
    if error.code == "function_failed":
        error.__cause__ = next((cause for text, cause in reversed(list(_failures)) if text in error.message), None)
    if isinstance(error.__cause__, _Canceled):
        return from_engine("the statement was canceled", "query_canceled", "57014", [], None, None, None)
    return error


def sql_types(function: Callable[..., Any], arguments: Sequence[Any] | None, result: Any) -> list[str]:
    """The type of the result and then those of the arguments, from the annotations unless they are given."""
    if isinstance(arguments, str):
        raise ProgrammingError("argument_types must be a list", [f"pass [{arguments!r}]"])
    if arguments is None or result is None:
        try:
            signature = inspect.signature(function, eval_str=True)
        except (NameError, TypeError, ValueError):
            signature = inspect.signature(lambda unknown: None)
        result = result or signature.return_annotation
        if arguments is None:
            arguments = [parameter.annotation for parameter in signature.parameters.values()]
    return [_sql_type(each) for each in (result, *arguments)]


def _sql_type(given: Any) -> str:
    origin, inner = typing.get_origin(given), [each for each in typing.get_args(given) if each is not type(None)]
    if origin in (list, typing.Union, types.UnionType) and len(inner) == 1:
        return _sql_type(inner[0]) + ("[]" if origin is list else "")
    if name := given if isinstance(given, str) else _SQL_TYPES.get(given):
        return name
    problem = "a type is missing" if given is inspect.Signature.empty else f"{given!r} is not a SQL type"
    hint = 'name the types: create_function(name, function, ["BIGINT"], "VARCHAR")'
    raise ProgrammingError(f"cannot create the function: {problem}", [hint])
