"""Reads defaults and constraints from the text of `SHOW CREATE TABLE`, the only place that has them all."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

_TOKEN = re.compile(r"""\b[Ee]'(?:\\.|''|[^'\\])*'|(?:'[^']*')+|(?:"[^"]*")+|\w+|\s+|.""", re.DOTALL)


@dataclass
class Definition:
    """The constraints are in the form that SQLAlchemy's inspector returns."""

    defaults: dict[str, str] = field(default_factory=dict)
    primary_key: dict[str, Any] = field(default_factory=lambda: {"name": None, "constrained_columns": []})
    unique: list[dict[str, Any]] = field(default_factory=list)
    checks: list[dict[str, Any]] = field(default_factory=list)


def parse_definition(sql: str) -> Definition:
    """Parses a statement as the engine prints it. Views and external tables declare nothing."""
    definition = Definition()
    body = next((term for term in _terms(sql) if term.startswith("(")), "") if sql.startswith("CREATE TABLE") else ""
    for item in _items(body):
        words, name = [term for term in item if not term.isspace()], None
        if words[0] == "CONSTRAINT":
            name, words = _unquote(words[1]), words[2:]
        match words:
            case ["PRIMARY", "KEY", columns]:
                definition.primary_key = {"name": name, "constrained_columns": _names(columns)}
            case ["UNIQUE", columns]:
                definition.unique.append({"name": name, "column_names": _names(columns)})
            case ["CHECK", condition]:
                definition.checks.append({"name": name, "sqltext": condition[1:-1]})
            case [column, *rest] if "DEFAULT" in rest:
                end = item.index("COMMENT") if "COMMENT" in rest else None
                definition.defaults[_unquote(column)] = "".join(item[item.index("DEFAULT") + 1 : end]).strip()
    for constraints in (definition.unique, definition.checks):
        constraints.sort(key=lambda each: (each["name"] is None, each["name"] or ""))
    return definition


def _terms(text: str) -> Iterator[str]:
    """The tokens of a text, where everything in a pair of brackets counts as one."""
    depth = start = 0
    for token in _TOKEN.finditer(text):
        depth += (token[0] in "([{") - (token[0] in ")]}")
        if depth == 0:
            yield text[start : token.end()]
            start = token.end()


def _items(group: str) -> list[list[str]]:
    """The terms of each item of a list in parentheses."""
    items: list[list[str]] = [[]]
    for term in _terms(group[1:-1]):
        if term == ",":
            items.append([])
        else:
            items[-1].append(term)
    return list(filter(None, items))


def _names(group: str) -> list[str]:
    return [_unquote("".join(item).strip()) for item in _items(group)]


def _unquote(name: str) -> str:
    return name[1:-1].replace('""', '"') if name.startswith('"') else name
