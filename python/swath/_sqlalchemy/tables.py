"""Finds the tables that a statement reads and changes, for the check against lost updates.

The engine reports only unqualified names, and not which of them is written.
"""

from __future__ import annotations

import re
from itertools import pairwise

from .._swath import Statement

# A schema and a name in lower case. The schema is empty if the search path decides.
TableName = tuple[str, str]

_DEFAULT_SCHEMA = "public"
# `main` is another name of the default schema, and the others name the database.
_DEFAULT_QUALIFIERS = ("main", "memory", "swath", "datafusion")

_PART = r"""(?:"[^"]*")+|(?:`[^`]*`)+|\w[\w$]*"""
_NAME = rf"(?:{_PART})(?:\s*\.\s*(?:{_PART}))*"
_STRING = r"e'(?:\\.|''|[^'\\])*'|'[^']*'|(?P<tag>\$\w*\$).*?(?P=tag)"
_TOKEN = re.compile(rf"(?P<comment>--[^\n]*|/\*.*?\*/)|{_STRING}|(?P<name>{_NAME})|\S", re.DOTALL)
_REPLACING_VERB = (
    r"update|delete(?: from)?|merge(?: into)?|truncate(?: table)?(?: if exists)?(?: only)?"
    r"|(?:replace|insert or replace|insert(?= .* do update ))(?: into)?(?: table)?"
    r"|create or replace table"
)
_REPLACES_ROWS = re.compile(rf"(?:with .*? \) )?(?:{_REPLACING_VERB}) (?P<target>{_NAME})?", re.DOTALL)
_SETS_VARIABLE = re.compile(rf"set variable (?P<name>{_PART}) (?:=|to) ")
_QUERY_KEYWORDS = ("select", "from", "with", "table", "values", "pivot", "unpivot", "describe", "summarize", "show")


def find_named(statement: Statement) -> set[TableName]:
    """The tables that a statement may name. A column `t.a` counts too, but rarely is `t` also a schema."""
    tables = {("", name.lower()) for name in statement.table_names()}
    for token in _TOKEN.finditer(statement.text().lower()):
        if token["name"] and "." in token["name"]:
            tables.update(_split_qualified(token["name"]))
    return tables


def find_replaced(statement: Statement) -> set[TableName]:
    """The table whose rows a write updates or deletes; all that it names if the target is not a plain name."""
    text = statement.text().lower()
    # This spares a long INSERT the slower steps.
    if not re.search(r"\b(update|delete|merge|truncate|replace)\b", text):
        return set()
    match = _REPLACES_ROWS.match(_outline(text))
    if not match:
        return set()
    return {_split_qualified(match["target"])[-1]} if match["target"] else find_named(statement)


def find_variable(statement: Statement) -> str | None:
    """The name that a SET VARIABLE assigns, in lower case."""
    text = statement.text().lower()
    match = _SETS_VARIABLE.match(_outline(text)) if text.startswith("set") else None
    return _unquote(match["name"]) if match else None


def has_subquery(statement: Statement) -> bool:
    """Whether a query starts after a parenthesis."""
    return any(before == "(" and word in _QUERY_KEYWORDS for before, word in pairwise(_words(statement)))


def find_called(statement: Statement) -> set[str]:
    """The names before a parenthesis, in lower case and without a schema."""
    pairs = pairwise(_words(statement))
    return {_split_qualified(name)[-1][1] for name, after in pairs if name != "(" and after == "("}


def parse_search_path(setting: str) -> set[str]:
    """The schemas in which an unqualified name may be."""
    return {_DEFAULT_SCHEMA, *map(_unquote, re.findall(_PART, setting.lower()))}


def _outline(text: str) -> str:
    """The tokens outside comments, with only `)` left of anything in parentheses."""
    tokens, depth = [], 0
    for token in _TOKEN.finditer(text):
        depth += (token[0] == "(") - (token[0] == ")")
        if depth == 0 and not token["comment"]:
            tokens.append(token[0])
    return " ".join(tokens)


def _words(statement: Statement) -> list[str]:
    """Only the names, keywords and opening parentheses, in lower case."""
    return [token[0] for token in _TOKEN.finditer(statement.text().lower()) if token["name"] or token[0] == "("]


def _split_qualified(name: str) -> list[TableName]:
    """Each part of a name with the part before it. The first part counts only if it is the only one."""
    parts = [_unquote(part) for part in re.findall(_PART, name)]
    pairs = [(_DEFAULT_SCHEMA if first in _DEFAULT_QUALIFIERS else first, second) for first, second in pairwise(parts)]
    return pairs or [("", parts[0])]


def _unquote(part: str) -> str:
    quote = part[0]
    return part[1:-1].replace(quote * 2, quote) if quote in '"`' else part
