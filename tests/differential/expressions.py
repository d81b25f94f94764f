"""Scalar expressions, predicates and sort keys over the columns of a relation."""

import dataclasses
from collections.abc import Sequence

from .clock_changes import DAY, next_day
from .model import COMPARABLE, Column, Draw, Relation, of_kinds

# In ascending order, by domain or else by kind. A quoted one without a type takes that of the column.
LITERALS = {
    "id": ["0", "30", "995", "1995", "30000", "50002", "110000"],
    "cust": ["-1", "3", "7", "200", "4096", "9500"],
    "item": ["0", "3", "13", "100", "999", "1999"],
    "year": ["2022", "2023", "2024"],
    "code": ["'a longer key 1'", "'a longer key 99'", "'k'", "'k17'", "'k500'"],
    "zip": ["'00000'", "'00041'", "'01230'", "'10004'"],
    "calendar": ["'2023-03-31'", "DATE '2024-02-29'", "TIMESTAMP '2024-03-10 02:30:00'", "'2024-03-31'",
                 "TIMESTAMPTZ '2024-10-27 00:30:00+00'", "TIMESTAMP '2024-11-03 01:30:00'"],
    "int": ["-1", "0", "1", "2", "7", "10"],
    "decimal": ["-1.5", "0", "0.01", "12.34", "30", "44.995"],
    "double": ["-10.25", "0", "2.5", "100"],
    "wide": ["-9223372036854775807", "-1", "0", "4294967296", "9223372036854775807"],
    "odd": ["'-inf'::DOUBLE", "-3.5", "'-0.0'::DOUBLE", "0", "20", "'inf'::DOUBLE", "'nan'::DOUBLE"],
    "text": ["''", "'8'", "'a'", "'ab'", "'thirteen byte'", "'zebra'", "'é'"],
    "date": ["DATE '1969-06-05'", "'1969-12-31'", "DATE '1970-01-01'", "DATE '1971-04-01'", "DATE '2024-02-29'"],
    "timestamp": ["TIMESTAMP '2024-01-26'", "TIMESTAMP '2024-02-29 12:00:00.0005'", "'2024-04-01 08:00:00'"],
    "timestamptz": ["TIMESTAMPTZ '2024-02-29 23:00:00+00'", "'2024-03-31 02:30:00'", "TIMESTAMPTZ '2024-11-03'"],
    "bool": ["false", "true"],
    "blob": ["''::BLOB", "'\\x00\\x07'::BLOB", "'A'::BLOB", "'more than twelve bytes0'::BLOB", "'\\xFF'::BLOB"],
    "list": ["[]::BIGINT[]", "[3]", "[3, NULL]", "[7, 2]", "[19]"],
    "struct": [f"{{'x': '{x}'::DOUBLE, 'n': {n}}}" for x, n in [("-0.0", 1), ("0.5", 7), ("0.5", "NULL::BIGINT"), ("nan", 2)]],
}  # fmt: skip
CALENDAR = [
    ("day({})", "int", 20), ("month({})", "int", 12), ("dayofweek({})", "int", 7), ("week({})", "int", 20),
    ("last_day({})", "date", 15), ("date_trunc('week', {})::DATE", "date", 20),
]  # fmt: skip
# For each kind: templates over a column of that kind, with the kind and the distinct values of the result.
FUNCTIONS: dict[str, Sequence[tuple[str, str, int | None]]] = {
    "int": [("{} % 7", "int", 7), ("{} // 100", "int", 20), ("-{}", "int", None), ("{}::BIGINT * 3 + 1", "int", None),
            ("abs({})", "int", None), ("{}::VARCHAR", "text", None), ("{} / 4", "double", None)],
    "decimal": [("{} * 2", "decimal", None), ("{} - 0.125", "decimal", None), ("floor({})", "decimal", 50)],
    "double": [("{} * -2", "double", None), ("floor({})", "double", 200)],
    "odd": [("-{}", "odd", None), ("{} * 0", "odd", 2), ("{0} - {0}", "odd", 2), ("abs({})", "odd", None)],
    "text": [("upper({})", "text", None), ("left({}, 2)", "text", 10), ("length({})", "int", 5), ("{} || 'x'", "text", None),
             ("regexp_replace({}, '[a-e1]+', '_')", "text", None), ("regexp_extract({}, '[0-9]+')", "text", None)],
    "date": [*CALENDAR, ("year({})", "int", 2), ("{} + 30", "date", None), ("date_trunc('month', {})::DATE", "date", 24),
             ("({} + INTERVAL 1 MONTH)::DATE", "date", None), ("({} - INTERVAL 1 YEAR)::DATE", "date", None),
             ("{}::TIMESTAMPTZ", "timestamptz", None)],
    "timestamp": [*CALENDAR, ("{}::DATE", "date", 70), ("hour({})", "int", 24), ("date_trunc('hour', {})", "timestamp", 1_000),
                  ("{} - INTERVAL 1 MONTH", "timestamp", None), ("{}::TIMESTAMPTZ", "timestamptz", None), ("{}::VARCHAR", "text", None)],
    "timestamptz": [*CALENDAR, ("{}::DATE", "date", 70), ("hour({})", "int", 24), ("{}::TIMESTAMP", "timestamp", None),
                    ("date_trunc('day', {})", "timestamptz", 70), (next_day("{}"), "timestamptz", None),
                    ("{} - INTERVAL 1 MONTH", "timestamptz", None), ("{} + INTERVAL 24 HOUR", "timestamptz", None),
                    ("{} AT TIME ZONE 'Europe/Berlin'", "timestamp", None)],
    "blob": [("hex({})", "text", None), ("octet_length({})", "int", 4)],
    "list": [("{}[1]", "int", 20), ("{}[2:]", "list", None)],
    "bool": [("NOT {}", "bool", 2)],
}  # fmt: skip
PATTERNS = ["LIKE 'a%'", "LIKE '%e%1%'", "NOT LIKE '%a%'", "ILIKE '%A_%'", "LIKE '%7'", "SIMILAR TO '.*[0-3]{2}'"]
INTERVALS = ["INTERVAL 1 MONTH", DAY, "INTERVAL 36 HOUR", "INTERVAL 90 MINUTE", "INTERVAL 1 YEAR"]
# Distances between two values, for RANGE frames and range joins. Some are finer than the type.
OFFSETS = {
    "int": ["5", "5", "1.5"],
    "decimal": ["0.25", "0.015", "1"],
    "double": ["1.5", "0.3"],
    "date": ["INTERVAL 3 DAY", *INTERVALS],
    "timestamp": ["INTERVAL 10 MINUTE", *INTERVALS],
    "timestamptz": INTERVALS,
}


def literals(column: Column) -> list[str]:
    return LITERALS.get(column.domain or "") or LITERALS[column.kind]


def column(draw: Draw, source: Relation) -> Column:
    return draw.pick(*of_kinds(source.columns))


def value(draw: Draw, source: Relation, kinds: Sequence[str] = COMPARABLE) -> Column:
    """A column of one of these kinds, which the source must have, or a function of one."""
    chosen = draw.pick(*of_kinds(source.columns, kinds))
    if draw.chance(0.7):
        return chosen
    functions = [function for function in FUNCTIONS.get(chosen.kind, []) if function[1] in kinds]
    if functions and draw.chance(0.7):
        template, kind, distinct = draw.pick(*functions)
        return Column(f"({template.format(chosen.sql)})", kind, min(distinct or chosen.distinct, chosen.distinct))
    # The literals of the calendar domain have several types, and would change that of the result.
    literal = draw.pick(*(LITERALS[chosen.kind] if chosen.domain == "calendar" else literals(chosen)))
    # DuckDB rounds a default to the scale of a DECIMAL(38, 2), such as a sum, and swath does not.
    default = f"{literal}::DECIMAL(18, 2)" if chosen.kind == "decimal" else literal
    sql = draw.pick(
        f"coalesce({chosen.sql}, {default})",
        f"nullif({chosen.sql}, {literal})",
        f"CASE WHEN {comparison(draw, source)} THEN {chosen.sql} END",
    )
    return Column(sql, chosen.kind, min(chosen.distinct, 50), chosen.domain)


def comparison(draw: Draw, source: Relation) -> str:
    left = column(draw, source)
    known = literals(left)
    low, high = sorted(draw.rng.sample(range(len(known)), 2))
    other = draw.pick(*of_kinds(source.columns, [left.kind]))
    forms = [
        f"{draw.pick('<', '<=', '>', '>=', '<>')} {draw.pick(*known)}",
        f"{draw.pick('<', '>=', '=', 'IS DISTINCT FROM')} {draw.pick(*known)}",
        f"{draw.pick('', 'NOT ')}BETWEEN {known[low]} AND {known[high]}",
        f"{draw.pick('', '', 'NOT ')}IN ({', '.join(draw.some(known, 5, 2))})",
        draw.pick("IS NULL", "IS NOT NULL", "IS NOT NULL"),
        f"{draw.pick('<=', '>=', '<>')} {other.sql}" if other != left else "IS NOT NULL",
    ]
    if left.kind == "text":
        forms += draw.some(PATTERNS, 3)
    return f"{left.sql} {draw.pick(*forms)}"


def predicate(draw: Draw, source: Relation) -> str:
    if draw.chance(0.2):
        return f"{draw.pick('', '', 'NOT ')}({comparison(draw, source)} OR {comparison(draw, source)})"
    if draw.chance(0.2):
        return comparison(draw, dataclasses.replace(source, columns=[value(draw, source)]))
    return comparison(draw, source)


def order(draw: Draw, columns: Sequence[Column]) -> str:
    directions = ["", "", " DESC", " DESC", " NULLS FIRST", " DESC NULLS FIRST"]
    return ", ".join(sql + draw.pick(*directions) for sql in dict.fromkeys(it.sql for it in columns))
