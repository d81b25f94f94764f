"""Limits, offsets, orders, windows and DISTINCT, below and above every kind of join and set operation.

A cluster cuts a plan into stages at these operators, and must keep each limit and each order across the cut.
Every relation here has the columns of `COLUMNS`, so that any operator can be applied to any other.
"""

from collections.abc import Callable

from .expressions import order
from .model import Column, Draw, Relation

# `id` has few duplicates or none, `k` and `v` have many, and `t` is a string. All can be NULL above an outer join.
COLUMNS = [Column("id", "int"), Column("k", "int"), Column("v", "int"), Column("t", "text")]
# The expressions for those columns in each table. The first is unique.
TABLES = {
    "sales": "id, cust AS k, qty AS v, tag AS t",
    "events": "id, cust AS k, qty AS v, code AS t",
    "returns": "id, cust AS k, qty AS v, tag AS t",
    "customers": "cust AS id, cust AS k, store::INTEGER AS v, code AS t",
    "items": "item::BIGINT AS id, store::BIGINT AS k, qty AS v, tag AS t",
}
TABLE_WEIGHTS = [5, 4, 1, 2, 2]
OUTER_JOINS = ("LEFT JOIN", "RIGHT JOIN", "FULL JOIN")
SET_OPERATIONS = ("UNION ALL", "UNION", "INTERSECT", "INTERSECT ALL", "EXCEPT", "EXCEPT ALL")
# These keep some rows of every table.
FILTERS = ("id % 3 <> 1", "id % 7 < 5", "v > 0", "k IS NOT NULL", "id > 2")


def statement(draw: Draw) -> Relation:
    if draw.chance(0.25):
        return Relation(counted(draw), [], 0, [])
    rows = combine(draw, operand(draw), operand(draw))
    if draw.chance(0.2):
        inputs = [draw.pick(*OPERATORS)(draw, rows), operand(draw)]
        draw.rng.shuffle(inputs)
        rows = combine(draw, inputs[0], inputs[1], is_nested=True)
    if draw.chance(0.4):
        rows = draw.pick(*OPERATORS)(draw, rows)
    form = draw.pick("unordered", "partial", "partial", "sort keys", "total", "total")
    if form == "unordered":
        return Relation(rows, [], 0, [])
    keys = draw.some(COLUMNS, draw.pick(1, 1, 2))
    if form == "partial":
        return Relation(f"{rows} ORDER BY {order(draw, keys)}", [], 0, [])
    if form == "sort keys":
        # Rows that tie are equal, so a limit has one result, although the sort needs only one side of a join.
        names = ", ".join(it.sql for it in keys)
        return Relation(f"SELECT {names} FROM ({rows}) ORDER BY {order(draw, keys)} {limit(draw)}", [], 0, [], is_ordered=True)
    names = ", ".join(it.sql for it in draw.some(COLUMNS, 4, 2))
    return Relation(f"SELECT {names} FROM ({rows}) ORDER BY {total_order(draw)} {draw.pick('', limit(draw))}", [], 0, [], is_ordered=True)


def table(draw: Draw) -> str:
    name = draw.rng.choices(list(TABLES), TABLE_WEIGHTS)[0]
    return f"SELECT {TABLES[name]} FROM {draw.size.prefix}{name}"


def operand(draw: Draw) -> str:
    rows = table(draw)
    for _ in range(draw.pick(0, 0, 1, 1, 1, 2)):
        rows = draw.pick(*OPERATORS)(draw, rows)
    return rows


def total_order(draw: Draw) -> str:
    """Only equal rows tie."""
    return order(draw, draw.rng.sample(COLUMNS, len(COLUMNS)))


def limit(draw: Draw) -> str:
    count = draw.pick(1, 3, 7, 25, draw.size.scale(90_000))
    return draw.pick(*[f"LIMIT {count}"] * 4, f"LIMIT {count} OFFSET 2", "OFFSET 3")


# Operators with one input. Each has exactly one right set of rows.


def filtered(draw: Draw, rows: str) -> str:
    return f"SELECT * FROM ({rows}) WHERE {draw.pick(*FILTERS)}"


def top_n(draw: Draw, rows: str) -> str:
    return f"SELECT * FROM (FROM ({rows}) ORDER BY {total_order(draw)} {limit(draw)})"


def ordered(draw: Draw, rows: str) -> str:
    return f"SELECT * FROM (FROM ({rows}) ORDER BY {order(draw, draw.some(COLUMNS, 2))})"


def distinct(draw: Draw, rows: str) -> str:
    return draw.pick(
        f"SELECT DISTINCT * FROM ({rows})",
        f"SELECT DISTINCT id // 2 AS id, k, v // 10 AS v, t FROM ({rows})",
        f"SELECT * FROM (SELECT DISTINCT ON (k) * FROM ({rows}) ORDER BY {total_order(draw)})",
        f"SELECT min(id) AS id, k, count(DISTINCT v) AS v, max(t) AS t FROM ({rows}) GROUP BY k",
    )


def windowed(draw: Draw, rows: str) -> str:
    partition = draw.pick("", "PARTITION BY k", "PARTITION BY id", "PARTITION BY t")
    with_ties = f"{partition} ORDER BY {order(draw, draw.some(COLUMNS, 1))}"
    without_ties = f"{partition} ORDER BY {total_order(draw)}"
    if draw.chance(0.3):
        call = draw.pick(f"row_number() OVER ({without_ties})", f"rank() OVER ({with_ties})")
        return f"SELECT * FROM ({rows}) QUALIFY {call} <= {draw.pick(1, 3, 20)}"
    call = draw.pick(
        f"row_number() OVER ({without_ties})",
        f"lag(v) OVER ({without_ties})",
        f"rank() OVER ({with_ties})",
        f"sum(v) OVER ({with_ties})",
        f"count(*) OVER ({partition})",
    )
    return f"SELECT id, k, w::BIGINT AS v, t FROM (SELECT *, {call} AS w FROM ({rows}))"


OPERATORS: list[Callable[[Draw, str], str]] = [filtered, top_n, top_n, ordered, distinct, windowed]


# Operators with two inputs


def combine(draw: Draw, left: str, right: str, is_nested: bool = False) -> str:
    """An input of a nested operator may be large, so it gets no join that multiplies its rows."""
    form = draw.pick(*[equi_join] * 6, *[subquery] * 3, *[set_operation] * 2, *[loop_join] * (not is_nested))
    return form(draw, left, right)


def joined_columns(draw: Draw) -> str:
    """Both sides give a column, so that an order above the join can be that of either."""
    sides = ["a", "b", draw.pick("a", "b"), draw.pick("a", "b")]
    draw.rng.shuffle(sides)
    return ", ".join(f"{side}.{it.sql} AS {it.sql}" for side, it in zip(sides, COLUMNS))


def equi_join(draw: Draw, left: str, right: str) -> str:
    kind = draw.pick(*["JOIN"] * 5, *OUTER_JOINS, "SEMI JOIN", "ANTI JOIN")
    keys = draw.pick(*["a.id = b.id"] * 3, "a.k = b.id", "a.id = b.k", "a.k = b.k", "a.id IS NOT DISTINCT FROM b.id")
    residual = draw.pick("", "", "", " AND a.v <= b.v")
    columns = "a.*" if kind in ("SEMI JOIN", "ANTI JOIN") else joined_columns(draw)
    return f"SELECT {columns} FROM ({left}) a {kind} ({right}) b ON {keys}{residual}"


def loop_join(draw: Draw, left: str, right: str) -> str:
    """A join without equal keys. One input has a limit, which keeps the result small."""
    inputs = [left, f"FROM ({right}) ORDER BY {total_order(draw)} LIMIT {draw.pick(2, 5)} {draw.pick('', 'OFFSET 1')}"]
    draw.rng.shuffle(inputs)
    kind = draw.pick("CROSS JOIN", "CROSS JOIN", "JOIN", *OUTER_JOINS, "SEMI JOIN", "ANTI JOIN")
    condition = "" if kind == "CROSS JOIN" else " ON " + draw.pick("a.v < b.v", "a.id BETWEEN b.id - 2 AND b.id + 2", "a.k + b.k > 3")
    columns = "a.*" if kind in ("SEMI JOIN", "ANTI JOIN") else joined_columns(draw)
    return f"SELECT {columns} FROM ({inputs[0]}) a {kind} ({inputs[1]}) b{condition}"


def subquery(draw: Draw, left: str, right: str) -> str:
    key = draw.pick("id", "id", "k")
    values = f"SELECT b.{key} FROM ({right}) b"
    correlated = f"FROM ({right}) b WHERE b.{key} = a.{key}"
    if draw.chance(0.15):
        value = draw.pick(f"SELECT count(*) {correlated}", f"SELECT max(b.v) {correlated}", f"SELECT count(*) FROM ({right})")
        return f"SELECT id, k, ({value}) AS v, t FROM ({left}) a"
    condition = draw.pick(
        f"a.{key} IN ({values})",
        f"a.{key} IN ({values}) OR a.v = 1",
        f"a.{key} NOT IN ({values})",
        f"a.{key} NOT IN ({values} WHERE b.{key} IS NOT NULL)",
        f"EXISTS ({correlated})",
        f"NOT EXISTS ({correlated})",
        f"a.v <= (SELECT max(b.v) {correlated})",
        f"a.{key} >= ({values} ORDER BY 1 LIMIT 1 OFFSET {draw.pick(0, 2)})",
    )
    return f"SELECT * FROM ({left}) a WHERE {condition}"


def set_operation(draw: Draw, left: str, right: str) -> str:
    # Whole rows of different tables are rarely equal.
    columns = draw.pick("*", "id % 20 AS id, id % 2 AS k, id % 5 AS v, left(t, 0) AS t")
    return f"SELECT * FROM (SELECT {columns} FROM ({left}) {draw.pick(*SET_OPERATIONS)} SELECT {columns} FROM ({right}))"


# Limits that may take any rows, so that only a count is fixed


def counted(draw: Draw) -> str:
    if draw.chance(0.25):
        return f"SELECT count(*) FROM ({any_rows(draw, combine(draw, operand(draw), operand(draw)))})"
    # Each row of `part` matches exactly one row of `whole`, whichever rows the limit takes.
    whole = table(draw)
    part = any_rows(draw, unique_rows(draw, whole))
    left, right = draw.pick((whole, part), (whole, part), (part, whole))
    kind = draw.pick("JOIN", "JOIN", *OUTER_JOINS, "SEMI JOIN", "ANTI JOIN")
    rows = draw.pick(
        *[f"FROM ({left}) a {kind} ({right}) b ON a.id = b.id"] * 5,
        f"FROM ({left}) a {kind} ({right}) b ON a.id >= b.id AND a.id < b.id + 1",
        f"FROM ({part}) a CROSS JOIN ({any_rows(draw, table(draw))}) b",
        f"FROM ({left}) WHERE id {draw.pick('IN', 'NOT IN')} (SELECT id FROM ({right})){draw.pick('', ' OR id IS NULL')}",
        f"FROM ({left}) a WHERE {draw.pick('', 'NOT ')}EXISTS (FROM ({right}) b WHERE a.id = b.id)",
        f"FROM ({left}) a WHERE (SELECT count(*) FROM ({right}) b WHERE a.id = b.id) = 1",
        f"FROM ({whole}) WHERE id <= (SELECT count(*) FROM ({part}))",
        *[f"SELECT id FROM ({left}) {draw.pick(*SET_OPERATIONS)} SELECT id FROM ({right})"] * 2,
    )
    return f"SELECT count(*) FROM ({rows})"


def any_rows(draw: Draw, rows: str) -> str:
    with_ties = draw.pick("", "", "", f"ORDER BY {order(draw, draw.some(COLUMNS[1:], 1))}")
    return f"FROM ({rows}) {with_ties} LIMIT {draw.pick(1, 3, 7, 25)}{draw.pick('', '', '', ' OFFSET 2')}"


def unique_rows(draw: Draw, rows: str) -> str:
    """Some rows of a table, each at most once. A limit is pushed into the operator that returns them."""
    return draw.pick(
        rows,
        filtered(draw, rows),
        filtered(draw, rows),
        f"SELECT DISTINCT * FROM ({rows})",
        f"FROM ({rows}) QUALIFY row_number() OVER (PARTITION BY k ORDER BY id) <= 5",
        f"SELECT a.* FROM ({rows}) a {draw.pick('JOIN', 'LEFT JOIN', 'SEMI JOIN')} ({table(draw)}) b ON a.id = b.id",
        f"FROM ({rows}) WHERE id % 2 = 0 {draw.pick('UNION ALL', 'UNION')} FROM ({rows}) WHERE id % 2 = 1",
    )
