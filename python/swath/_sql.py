"""SQL text for the names and options that methods take. Options cannot be parameters."""

from __future__ import annotations

import os
from collections.abc import Mapping

from ._errors import ProgrammingError


def identifier(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


def literal(value: object) -> str:
    if isinstance(value, (str, os.PathLike)):
        return "'" + os.fspath(value).replace("'", "''") + "'"
    if isinstance(value, (int, float)):
        return str(value).lower()
    if isinstance(value, (list, tuple)):
        return f"[{', '.join(map(literal, value))}]"
    if isinstance(value, Mapping):
        return "{" + ", ".join(f"{literal(key)}: {literal(item)}" for key, item in value.items()) + "}"
    raise ProgrammingError(f"a location or an option cannot be of type {type(value).__name__}")


def read_query(function: str, location: object, options: Mapping[str, object]) -> str:
    arguments = (f", {identifier(name)} => {literal(value)}" for name, value in options.items() if value is not None)
    return f"FROM {function}({literal(location)}{''.join(arguments)})"


def copy_statement(table: str, location: object, options: Mapping[str, object]) -> str:
    def option(name: str, value: object) -> str:
        text = f"({', '.join(map(identifier, value))})" if isinstance(value, (list, tuple)) else literal(value)
        return f"{identifier(name)} {text}"

    listed = ", ".join(option(name, value) for name, value in options.items() if value is not None)
    return f"COPY (FROM {table}) TO {literal(location)} ({listed})"
