"""The types and the contexts. A new entry in either list is combined with all of the other."""

from dataclasses import dataclass

UUID = "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"
# Not UTC, so that a lost zone changes the value.
TIME_ZONE = "Asia/Tokyo"


@dataclass(frozen=True)
class Type:
    name: str
    # Names for several types, which differences.tsv can use.
    groups: str
    sql_type: str
    value: str
    # An Arrow type that swath gives to the value.
    layout: str = ""
    # A string literal, which has no column.
    is_literal: bool = False

    def constant(self, is_swath: bool) -> str:
        if self.is_literal:
            return self.value
        typed = f"CAST({self.value} AS {self.sql_type})"
        return f"arrow_cast({typed}, '{self.layout}')" if self.layout and is_swath else typed


TYPES = [
    Type("boolean", "", "BOOLEAN", "true"),
    Type("tinyint", "number integer", "TINYINT", "1"),
    Type("bigint", "number integer", "BIGINT", "1"),
    Type("ubigint", "number integer", "UBIGINT", "1"),
    Type("integer_dictionary", "number integer", "INTEGER", "1", "Dictionary(Int8, Int32)"),
    Type("decimal", "number", "DECIMAL(5,2)", "1.25"),
    Type("real", "number float", "REAL", "1.25"),
    Type("double", "number float", "DOUBLE", "1.25"),
    Type("varchar", "string", "VARCHAR", "'1'"),
    Type("varchar_date", "string", "VARCHAR", "'2024-01-05'", "Dictionary(Int32, Utf8)"),
    Type("varchar_uuid", "string", "VARCHAR", f"'{UUID.upper()}'", "LargeUtf8"),
    Type("literal", "string literals", "", "'1'", is_literal=True),
    Type("literal_date", "string literals", "", "'2024-01-05'", is_literal=True),
    Type("blob", "", "BLOB", "'1'"),
    Type("date", "temporal point", "DATE", "'2024-01-05'"),
    Type("time", "temporal", "TIME", "'10:30:00'"),
    Type("timestamp", "temporal point", "TIMESTAMP", "'2024-01-05 00:00:00'"),
    Type("timestamp_ns", "temporal point", "TIMESTAMP_NS", "'2024-01-05 10:30:00'"),
    Type("timestamptz", "temporal point", "TIMESTAMPTZ", "'2024-01-04 15:00:00+00'"),
    Type("interval", "temporal", "INTERVAL", "'1 day'"),
    Type("uuid", "string logical", "UUID", f"'{UUID}'"),
    Type("json", "string logical", "JSON", "'1'"),
    Type("enum", "string logical", "ENUM('1', '0')", "'1'"),
    Type("integer_list", "nested list", "INTEGER[]", "[1]"),
    Type("double_list", "nested list", "DOUBLE[]", "[1.25]"),
    Type("struct", "nested structs", "STRUCT(a INTEGER, d DATE)", "{'a': 1, 'd': DATE '2024-01-05'}"),
    Type(
        "struct_other",
        "nested structs",
        "STRUCT(\"D\" TIMESTAMPTZ, c INTEGER)",
        "{'D': TIMESTAMPTZ '2024-01-04 15:00:00+00', 'c': 7}",
    ),
    Type("map", "nested", "MAP(VARCHAR, INTEGER)", "MAP {'a': 1}"),
]


@dataclass(frozen=True)
class Context:
    """`{a}` and `{b}` are columns of the one row of `t`, and `{constant_a}` and `{constant_b}` their values.

    `{target}` is a table with a row whose `n` is 0, and a column `x` of the type of `a`. `{number}` is a new `n`.
    The last statement returns `x`.
    """

    # All contexts of a family must give the same result, whether or not DuckDB does.
    family: str
    name: str
    sql: str
    # Whether a string literal keeps its unknown type there.
    takes_literals: bool = True


def expression(family: str, name: str, sql: str, takes_literals: bool = True) -> Context:
    return Context(family, name, f"SELECT {sql} AS x FROM t", takes_literals)


def sides(join: str) -> str:
    return f"(SELECT {{a}} AS k FROM t) l {join} (SELECT {{b}} AS k FROM t) r"


CONTEXTS = [
    expression("equality", "equals", "{a} = {b}"),
    expression("equality", "not_distinct", "{a} IS NOT DISTINCT FROM {b}"),
    expression("equality", "in_list", "{a} IN ({b}, {b})"),
    expression("equality", "between", "{a} BETWEEN {b} AND {b}"),
    expression("equality", "simple_case", "CASE {a} WHEN {b} THEN true ELSE false END"),
    expression("equality", "in_subquery", "{a} IN (SELECT {b} FROM t)", False),
    expression("equality", "any_list", "{a} = ANY ([{b}])", False),
    expression("equality", "list_contains", "list_contains([{a}], {b})", False),
    Context("equality", "join", f"SELECT count(*) = 1 AS x FROM {sides('JOIN')} ON l.k = r.k", False),
    Context("equality", "using", f"SELECT count(*) = 1 AS x FROM {sides('JOIN')} USING (k)", False),
    Context("equality", "intersect", "SELECT count(*) = 1 AS x FROM (SELECT {a} FROM t INTERSECT SELECT {b} FROM t)", False),
    expression("order", "less", "{a} < {b}"),
    expression("order", "less_than_all", "{a} < ALL (SELECT {b} FROM t)", False),
    # The value of `b` in the common type. `a` is converted too, so that a value that does not fit fails everywhere.
    expression("arguments", "coalesce", "[coalesce({a}, {b}), coalesce(CASE WHEN no THEN {a} END, {b})][2]", False),
    expression("arguments", "greatest", "[greatest({a}, {b}), greatest(CASE WHEN no THEN {a} END, {b})][2]", False),
    expression("arguments", "list", "[{a}, {b}][2]"),
    expression("arguments", "list_prepend", "list_prepend({a}, [{b}])[2]", False),
    expression("arguments", "map", "map_values(MAP {{1: {a}, 2: {b}}})[2]"),
    Context("arguments", "values", "SELECT list(x ORDER BY n)[2] AS x FROM (VALUES (1, {constant_a}), (2, {constant_b})) v(n, x)"),
    Context(
        "using",
        "full_join",
        "SELECT k AS x FROM (SELECT {b} AS k FROM t) l FULL JOIN (SELECT {a} AS k FROM t) r USING (k) WHERE l.k IS NOT NULL",
        False,
    ),
    expression("branches", "case", "[CASE WHEN NOT no THEN {a} ELSE {b} END, CASE WHEN no THEN {a} ELSE {b} END][2]"),
    Context(
        "rows",
        "union",
        "SELECT list(x ORDER BY n)[2] AS x FROM (SELECT 1 AS n, {a} AS x FROM t UNION ALL SELECT 2, {b} FROM t)",
        False,
    ),
    # The value of `b` in the type of `a`.
    Context("assignment", "insert", "INSERT INTO {target} SELECT {number}, {b} FROM t; FROM {target} WHERE n = {number}"),
    Context("assignment", "update", "UPDATE {target} SET x = {b} FROM t WHERE n = 0; FROM {target} WHERE n = 0"),
    expression("cast", "cast", "CAST({b} AS {type_a})"),
]
