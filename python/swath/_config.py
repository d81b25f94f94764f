"""Converts the `config` options of DuckDB's `connect` to arguments of `swath.connect`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ._errors import InvalidInputException

# The options that are arguments of `connect`. The others are settings of the session.
_ARGUMENTS = {
    "threads": "threads",
    "worker_threads": "threads",
    "memory_limit": "memory",
    "max_memory": "memory",
    "temp_directory": "spill_dir",
    "access_mode": "read_only",
}
_ACCESS_MODES = {"automatic": None, "read_write": None, "read_only": True}


def merge(config: Mapping[str, Any], arguments: dict[str, Any]) -> dict[str, Any]:
    """Moves options into `arguments`, where None means not given, and returns the other options."""
    settings = {}
    for option, value in config.items():
        name = _ARGUMENTS.get(option.lower())
        if name is None:
            settings[option.lower()] = value
            continue
        try:
            if name == "threads":
                value = int(str(value))
            elif name == "read_only":
                value = _ACCESS_MODES[str(value).lower()]
        except (KeyError, ValueError):
            hint = "pass a number" if name == "threads" else f"pass one of {', '.join(_ACCESS_MODES)}"
            raise InvalidInputException(f"invalid value for `{option}`: {value!r}", [hint]) from None
        if value is not None and arguments[name] not in (None, value):
            raise InvalidInputException(f"`{name}` and the option `{option}` differ", ["pass only one of them"])
        arguments[name] = arguments[name] if value is None else value
    return settings
