"""The logical types ENUM, JSON and UUID, whose values are Arrow strings, as the engine encodes them."""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any

# An item for each column. Trailing columns that have no logical type may be missing.
LogicalTypes = Sequence[str | None]

_EXTENSIONS = {"arrow.json": '"Json"', "arrow.uuid": '"Uuid"'}


def from_labels(labels: Sequence[Any]) -> str | None:
    """An ENUM, if there are labels and all are strings."""
    is_enum = labels and all(isinstance(label, str) for label in labels)
    return json.dumps({"Enum": list(labels)}) if is_enum else None


def from_arrow(arrow_type: Any) -> str | None:
    return _EXTENSIONS.get(getattr(arrow_type, "extension_name", ""))


def to_labels(logical_type: str | None) -> list[str] | None:
    """The labels of an ENUM, or None for another type."""
    decoded = json.loads(logical_type or "null")
    return decoded.get("Enum") if isinstance(decoded, dict) else None
