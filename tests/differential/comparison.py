"""Compares a result with the expected one. Values must be equal; the widths of their types need not be."""

import duckdb
import pyarrow
import pyarrow.types

from .model import Relation
from .sort_keys import sorted_columns

SHOWN_LEN_MAX = 400


def family(kind: pyarrow.DataType) -> str:
    """Types of one family can hold the same values; docs/reference/duckdb-differences.md has the cases."""
    if pyarrow.types.is_integer(kind) or pyarrow.types.is_decimal(kind):
        return "exact number"
    if pyarrow.types.is_floating(kind):
        return "floating-point number"
    if pyarrow.types.is_timestamp(kind):
        return "timestamp with time zone" if kind.tz else "timestamp"
    if pyarrow.types.is_list(kind) or pyarrow.types.is_large_list(kind):
        return f"list of {family(kind.value_type)}"
    if pyarrow.types.is_struct(kind):
        return f"struct of {', '.join(f'{field.name} {family(field.type)}' for field in kind)}"
    if pyarrow.types.is_dictionary(kind):
        return family(kind.value_type)
    return str(kind).removeprefix("large_").removesuffix("_view")


def difference(duck: duckdb.DuckDBPyConnection, query: Relation, expected: pyarrow.Table, found: pyarrow.Table) -> str | None:
    """How two results differ, or None."""
    if expected.num_columns != found.num_columns:
        return f"{found.num_columns} columns, expected {expected.num_columns}"
    labels = expected.column_names
    names = [f"c{number}" for number in range(expected.num_columns)]
    inexact = [name for name, column in zip(names, query.columns) if column.kind == "inexact"]
    expected, found = expected.rename_columns(names), found.rename_columns(names)
    for number, (name, own, other) in enumerate(zip(names, found.schema.types, expected.schema.types)):
        if name in inexact:
            expected = expected.set_column(number, name, expected[name].cast(pyarrow.float64(), safe=False))
            found = found.set_column(number, name, found[name].cast(pyarrow.float64(), safe=False))
        elif family(own) != family(other):
            return f"column {number + 1} has the type {own}, expected {other}"
        elif own != other:
            try:
                # The cast fails instead of rounding.
                found = found.set_column(number, name, convert(found[name], other))
            except pyarrow.ArrowInvalid as error:
                return f"column {number + 1} has a value that is not a {other}: {error}"
    if found.equals(expected):
        return None
    duck.register("expected", expected)
    duck.register("found", found)
    if expected.num_rows != found.num_rows:
        return f"{found.num_rows} rows, expected {expected.num_rows}{surplus_rows(duck)}"
    if query.is_ordered:
        return first_wrong_row(duck, names, inexact, is_ordered=True)
    if not has_same_hashes(duck, names) and (problem := first_wrong_row(duck, names, inexact, is_ordered=False)):
        return problem
    keys = [names[it] for it in sorted_columns(duck, query.sql, labels)]
    problem = first_wrong_row(duck, keys, inexact, is_ordered=True) if keys else None
    return problem and f"the rows are in the wrong order: {problem}"


def convert(values: pyarrow.ChunkedArray, kind: pyarrow.DataType) -> pyarrow.ChunkedArray:
    if pyarrow.types.is_integer(values.type) and pyarrow.types.is_decimal(kind):
        # Arrow casts integers only to a decimal that can hold all values of their type.
        values = values.cast(pyarrow.decimal128(20, 0))
    return values.cast(kind)


def has_same_hashes(duck: duckdb.DuckDBPyConnection, names: list[str]) -> bool:
    """Whether the rows are the same in any order. This is much cheaper than sorting them."""
    total = f"SELECT sum(hash(hash({', '.join(names)})))"
    return duck.execute(f"SELECT ({total} FROM expected) = ({total} FROM found)").fetchall() == [(True,)]


def surplus_rows(duck: duckdb.DuckDBPyConnection) -> str:
    text = ""
    for label, more, fewer in (("missing", "expected", "found"), ("surplus", "found", "expected")):
        for (row,) in duck.execute(f"SELECT t::VARCHAR FROM (FROM {more} EXCEPT ALL FROM {fewer}) t LIMIT 1").fetchall():
            text += f"; a {label} row is {row[:SHOWN_LEN_MAX]}"
    return text


def first_wrong_row(duck: duckdb.DuckDBPyConnection, names: list[str], inexact: list[str], is_ordered: bool) -> str | None:
    # The offset keeps ordinary values away from the points at which rounding changes.
    keys = [name for name in names if name not in inexact] + [f"TRY_CAST(round({name} + 1.23e-7, 4) AS FLOAT)" for name in inexact] + inexact
    order = "" if is_ordered else f"ORDER BY {', '.join(keys)}"
    same = [
        f"(e.{name} IS NOT DISTINCT FROM f.{name}"
        + (f" OR coalesce(abs(e.{name} - f.{name}) <= 1e-9 * greatest(abs(e.{name}), 1), false))" if name in inexact else ")")
        for name in names
    ]
    wrong = duck.execute(
        f"SELECT f::VARCHAR, e::VARCHAR FROM (FROM expected {order}) e POSITIONAL JOIN (FROM found {order}) f"
        f" WHERE NOT ({' AND '.join(same)}) LIMIT 1"
    ).fetchall()
    return f"a row is {wrong[0][0][:SHOWN_LEN_MAX]}, expected {wrong[0][1][:SHOWN_LEN_MAX]}" if wrong else None
