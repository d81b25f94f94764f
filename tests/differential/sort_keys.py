"""Finds the columns of a result by which its query sorts, with DuckDB's parser."""

import json
from typing import Any

import duckdb

Node = dict[str, Any]


def sorted_columns(duck: duckdb.DuckDBPyConnection, sql: str, names: list[str]) -> list[int]:
    """The positions of the keys of the outermost ORDER BY, up to the first that the result does not have.

    However ties are broken, these columns have the same values in each row. A query that DuckDB cannot parse has none.
    """
    parsed = json.loads(duck.execute("SELECT json_serialize_sql(?)", [sql]).fetchall()[0][0])
    if parsed["error"]:
        return []
    query = parsed["statements"][0]["node"]
    keys = [key["expression"] for it in query["modifiers"] if it["type"] == "ORDER_MODIFIER" for key in it["orders"]]
    positions = []
    for key in keys:
        if key["class"] == "STAR" and key["expr"] is None and not key["exclude_list"]:
            return list(range(len(names)))
        position = find_column(key, query.get("select_list", []), names)
        if position is None:
            break
        positions.append(position)
    return positions


def find_column(key: Node, items: list[Node], names: list[str]) -> int | None:
    if key["class"] == "CONSTANT":
        literal = key["literal"]
        return int(literal["text"]) - 1 if literal["kind"] == "INTEGER" else None
    if key["class"] == "COLUMN_REF" and len(key["column_names"]) == 1 and names.count(key["column_names"][0]) == 1:
        return names.index(key["column_names"][0])
    # A wildcard moves the positions of the other items.
    if len(items) != len(names):
        return None
    expressions = [without_labels(it) for it in items]
    return expressions.index(without_labels(key)) if without_labels(key) in expressions else None


def without_labels(node: object) -> object:
    """An expression without its aliases and its positions in the statement."""
    if isinstance(node, dict):
        return {name: without_labels(it) for name, it in node.items() if name != "alias" and not name.startswith("query_location")}
    return [without_labels(it) for it in node] if isinstance(node, list) else node
