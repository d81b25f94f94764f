"""The mapping between SQLAlchemy's types and those of swath, in both directions."""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from decimal import Decimal
from typing import Any

from sqlalchemy import types
from sqlalchemy.sql.compiler import GenericTypeCompiler
from sqlalchemy.sql.type_api import NativeForEmulated

Processor = Callable[[Any], Any]


class NamedType(types.UserDefinedType):
    """A type that SQLAlchemy has no class for, such as a STRUCT. Its values pass unchanged."""

    cache_ok = True

    def __init__(self, name: str) -> None:
        self.name = name

    def get_col_spec(self, **kw: Any) -> str:
        return self.name

    @property
    def python_type(self) -> type:
        return dict if self.name.startswith(("STRUCT", "MAP")) else int if self.name == "UBIGINT" else object


class _Interval(NativeForEmulated, types.TypeEngine):
    __visit_name__ = "INTERVAL"

    @classmethod
    def adapt_emulated_to_native(cls, impl: Any, **kw: Any) -> _Interval:
        return cls()

    def literal_processor(self, dialect: Any) -> Processor:
        return lambda value: f"INTERVAL '{value.days} days {value.seconds} seconds {value.microseconds} microseconds'"


class _Numeric(types.Numeric):
    def result_processor(self, dialect: Any, coltype: Any) -> Processor | None:
        # Division gives a DOUBLE where SQLAlchemy expects a DECIMAL.
        if self.asdecimal and not str(coltype).startswith("DECIMAL"):
            return lambda value: None if value is None else Decimal(str(value))
        return super().result_processor(dialect, coltype)


class _Binary(types.LargeBinary):
    def literal_processor(self, dialect: Any) -> Processor:
        return lambda value: f"from_hex('{value.hex()}')"


class _Array(types.ARRAY):
    def bind_processor(self, dialect: Any) -> Processor:
        return self._for_items(self.item_type.dialect_impl(dialect).bind_processor(dialect), list)

    def result_processor(self, dialect: Any, coltype: Any) -> Processor:
        convert = self.item_type.dialect_impl(dialect).result_processor(dialect, coltype)
        return self._for_items(convert, tuple if self.as_tuple else list)

    def literal_processor(self, dialect: Any) -> Processor:
        convert = self.item_type.dialect_impl(dialect).literal_processor(dialect)
        return self._for_items(convert, lambda items: f"[{', '.join(items)}]")

    def _for_items(self, convert: Processor | None, collect: Processor) -> Processor:
        def process(value: Any, depth: int = self.dimensions or 1) -> Any:
            if depth == 0:
                return convert(value) if convert else value
            return None if value is None else collect(process(item, depth - 1) for item in value)

        return process


class _JsonPath(types.JSON.JSONPathType):
    def bind_processor(self, dialect: Any) -> Processor:
        return _format_json_path

    def literal_processor(self, dialect: Any) -> Processor:
        return lambda value: "'{}'".format(_format_json_path(value).replace("'", "''"))


class _JsonIndex(_JsonPath, types.JSON.JSONIndexType):
    pass


def _format_json_path(path: Any) -> str:
    steps = [path] if isinstance(path, (str, int)) else path
    return "$" + "".join(f"[{s}]" if isinstance(s, int) else "." + json.dumps(s, ensure_ascii=False) for s in steps)


COLSPECS = {
    types.ARRAY: _Array,
    types.Float: types.Float,
    types.Interval: _Interval,
    types.JSON.JSONIndexType: _JsonIndex,
    types.JSON.JSONPathType: _JsonPath,
    types.LargeBinary: _Binary,
    types.Numeric: _Numeric,
}


class TypeCompiler(GenericTypeCompiler):
    def visit_FLOAT(self, type_: Any, **kw: Any) -> str:
        # A plain FLOAT has single precision, which would round Python's floats.
        return "REAL" if type_.precision and type_.precision <= 24 else "DOUBLE"

    def visit_TIMESTAMP(self, type_: Any, **kw: Any) -> str:
        return "TIMESTAMPTZ" if type_.timezone else "TIMESTAMP"

    def visit_INTERVAL(self, type_: Any, **kw: Any) -> str:
        return "INTERVAL"

    def visit_JSON(self, type_: Any, **kw: Any) -> str:
        return "JSON"

    def visit_ARRAY(self, type_: Any, **kw: Any) -> str:
        return self.process(type_.item_type.dialect_impl(self.dialect), **kw) + "[]" * (type_.dimensions or 1)

    def visit_enum(self, type_: Any, **kw: Any) -> str:
        return "VARCHAR"

    visit_uuid = visit_enum
    visit_DATETIME = visit_TIMESTAMP
    visit_NCHAR = GenericTypeCompiler.visit_CHAR


_REFLECTED: dict[str, Callable[[], types.TypeEngine]] = {
    **dict.fromkeys(["TINYINT", "UTINYINT", "SMALLINT"], types.SMALLINT),
    **dict.fromkeys(["USMALLINT", "INTEGER"], types.INTEGER),
    **dict.fromkeys(["UINTEGER", "BIGINT"], types.BIGINT),
    **dict.fromkeys(["TIMESTAMP", "TIMESTAMP_S", "TIMESTAMP_MS", "TIMESTAMP_NS"], types.TIMESTAMP),
    **dict.fromkeys(["FLOAT", "REAL"], types.REAL),
    "BLOB": types.BLOB,
    "BOOLEAN": types.BOOLEAN,
    "DATE": types.DATE,
    "DOUBLE": types.DOUBLE,
    "INTERVAL": types.Interval,
    **dict.fromkeys(["TIME", "TIME_NS"], types.TIME),
    **dict.fromkeys(["TIMESTAMPTZ", "TIMESTAMPTZ(9)"], lambda: types.TIMESTAMP(timezone=True)),
    "VARCHAR": types.VARCHAR,
}


def reflect_type(name: str) -> types.TypeEngine:
    """The SQLAlchemy type that holds every value of the named SQL type."""
    if match := re.fullmatch(r"(.*?)((?:\[\d*\])+)", name):
        return types.ARRAY(reflect_type(match[1]), dimensions=match[2].count("["))
    if match := re.fullmatch(r"DECIMAL\((\d+), ?(\d+)\)", name):
        return types.DECIMAL(int(match[1]), int(match[2]))
    return _REFLECTED[name]() if name in _REFLECTED else NamedType(name)
