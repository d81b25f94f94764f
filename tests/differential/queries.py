"""Random queries: FROM clauses, subqueries and the forms of SELECT, which nest in each other."""

import dataclasses
from collections.abc import Sequence

from . import tables
from .aggregates import aggregate
from .clock_changes import is_ambiguous, next_day
from .expressions import OFFSETS, column, comparison, literals, order, predicate, value
from .model import COMPARABLE, NUMBERS, Column, Draw, Relation, for_oracle, of_kinds
from .windows import window_call

# No join of large tables is generated that is estimated to have more rows.
JOIN_ROWS_MAX = 250_000
# Up to this LIMIT, docs/reference/select.md says which rows and groups a query without a total order returns.
HEAD_ROWS_MAX = 100_000


def statement(draw: Draw) -> Relation:
    result = query(draw, draw.pick(0, 1, 1, 1, 2), is_final=True)
    used: list[str] = []
    for name, cte in reversed(draw.ctes):
        if any(f"{name} " in sql for sql in [result.sql, *used]):
            used.insert(0, f"{name} AS ({cte.sql})")
    if used:
        result.sql = f"WITH {', '.join(used)} {result.sql}"
    return result


def rows_max(draw: Draw) -> int:
    return max(draw.size.scale(JOIN_ROWS_MAX), 10_000)


def with_rows(columns: Sequence[Column], rows: float) -> list[Column]:
    """The columns in a relation with so many rows."""
    return [dataclasses.replace(it, distinct=max(min(it.distinct, rows), 1)) for it in columns]


def joinable(left: Relation, right: Relation) -> list[tuple[Column, Column]]:
    return [(a, b) for a in left.columns for b in right.columns if a.domain and a.domain == b.domain]


# FROM clauses


def table(draw: Draw) -> Relation:
    chosen = draw.rng.choices(tables.TABLES, [it.weight for it in tables.TABLES])[0]
    return tables.relation(draw.size.prefix + chosen.name)


def head(draw: Draw) -> Relation:
    """A LIMIT without ORDER BY, which takes the first rows of the files."""
    draw.needs_file_order = True
    whole = table(draw)
    count = min(draw.pick(3, 20, int(whole.rows) // 50 + 1, int(whole.rows) // 3), HEAD_ROWS_MAX // 2)
    where = f" WHERE {predicate(draw, whole)}" if draw.chance(0.4) else ""
    limit = f"{for_oracle('ORDER BY rowid')} LIMIT {count}{draw.pick('', '', ' OFFSET 4')}"
    return dataclasses.replace(whole, sql=f"(SELECT * FROM {whole.sql}{where} {limit})", rows=count)


def source(draw: Draw, depth: int) -> Relation:
    """A table, a subquery or a CTE, with a new alias."""
    alias = draw.name("t")
    if draw.ctes and draw.chance(0.5):
        sql, inner = draw.pick(*draw.ctes)
    elif depth > 0 and draw.chance(0.6):
        inner = query(draw, depth - 1)
        sql = f"({inner.sql})"
        if draw.chance(0.4):
            sql = draw.name("cte")
            draw.ctes.append((sql, inner))
    else:
        inner = head(draw) if draw.chance(0.06) else table(draw)
        sql = inner.sql

    def qualified(columns: list[Column]) -> list[Column]:
        return with_rows([dataclasses.replace(it, sql=f"{alias}.{it.sql}") for it in columns], inner.rows)

    return Relation(f"{sql} {alias}", qualified(inner.columns), inner.rows, qualified(inner.key))


def join(draw: Draw, left: Relation, right: Relation) -> Relation:
    """The join of two sources, or the left one if no condition keeps the result small."""
    pairs = joinable(left, right)
    for _ in range(6 if pairs else 0):
        keys = draw.some(pairs, draw.pick(1, 1, 2, 3))
        kind = draw.pick(*["JOIN"] * 6, *["LEFT JOIN"] * 3, "RIGHT JOIN", "FULL JOIN", "SEMI JOIN", "ANTI JOIN")
        equals = "IS NOT DISTINCT FROM" if draw.chance(0.08) else "="
        conditions = [f"({a.sql} {equals} {b.sql})" for a, b in keys]
        rows = left.rows * right.rows / max(max(a.distinct, b.distinct) for a, b in keys)
        if equals != "=":
            rows += left.rows * right.rows / 200
        ranged = [pair for pair in pairs if pair not in keys]
        if ranged and draw.chance(0.35):
            a, b = draw.pick(*ranged)
            if [b] == right.key and b.kind == a.kind and draw.chance(0.7):
                kind, rows = draw.pick("ASOF JOIN", "ASOF LEFT JOIN"), left.rows
                conditions = [f"{x.sql} = {y.sql}" for x, y in keys[: draw.pick(0, 1, 1)]]
                conditions.append(f"{a.sql} {draw.pick('>=', '>', '<=', '<')} {b.sql}")
            elif b.kind in OFFSETS and draw.chance(0.6):
                offset = draw.pick(*OFFSETS[b.kind])
                end = next_day(b.sql) if is_ambiguous(b.kind, offset) else f"{b.sql} + {offset}"
                conditions.append(f"{a.sql} {draw.pick('>', '>=')} {b.sql} AND {a.sql} < {end}")
            else:
                condition = f"{a.sql} {draw.pick('<', '<=', '>', '>=')} {b.sql}"
                conditions.append(draw.pick(condition, f"({condition} OR {draw.pick(a, b).sql} IS NULL)"))
        if draw.chance(0.25) and not kind.startswith("ASOF"):
            conditions.append(predicate(draw, draw.pick(left, right)))
        if rows > rows_max(draw):
            continue
        sql = f"{left.sql} {kind} {right.sql} ON {' AND '.join(conditions)}"
        if kind in ("SEMI JOIN", "ANTI JOIN"):
            return dataclasses.replace(left, sql=sql)
        key = left.key + right.key if left.key and right.key and kind != "FULL JOIN" else []
        rows = max(
            rows,
            left.rows if "LEFT" in kind or "FULL" in kind else 1,
            right.rows if "RIGHT" in kind or "FULL" in kind else 1,
        )
        return Relation(sql, with_rows(left.columns + right.columns, rows), rows, with_rows(key, rows))
    return left


def subquery_predicate(draw: Draw, outer_rows: Relation, depth: int) -> str:
    inner = source(draw, depth)
    pairs = joinable(outer_rows, inner)
    if not pairs:
        return predicate(draw, outer_rows)
    outer, own = draw.pick(*pairs)
    rest = f"FROM {inner.sql} WHERE {predicate(draw, inner)}"
    correlated = f"{rest} AND {own.sql} = {outer.sql}"
    forms = [
        f"{outer.sql} {draw.pick('<', '=', '>=')} (SELECT {draw.pick('min', 'max')}({own.sql}) {rest})",
        f"(SELECT count(*) {correlated}) {draw.pick('= 0', '< 3', '> 1')}",
    ]
    # Except for IN and EXISTS on integers, swath takes time for each pair of equal keys.
    has_few_pairs = outer_rows.rows * inner.rows / max(outer.distinct, own.distinct) < 10 * JOIN_ROWS_MAX
    # Unlike its `=`, DuckDB's IN ignores the session time zone when it compares a date or timestamp with an instant.
    cast = for_oracle("::TIMESTAMPTZ") if (outer.kind == "timestamptz") != (own.kind == "timestamptz") else ""
    if has_few_pairs or outer.kind == "int":
        forms += [f"{outer.sql}{cast} IN (SELECT {own.sql}{cast} {rest})", f"{draw.pick('', 'NOT ')}EXISTS (SELECT 1 {correlated})"]
    if has_few_pairs:
        operand = value(draw, dataclasses.replace(outer_rows, columns=[outer]), [outer.kind]).sql
        nulls = draw.pick("", f" AND {own.sql} IS NOT NULL", f" AND {own.sql} IS NOT NULL")
        forms += [f"{operand}{cast} NOT IN (SELECT {own.sql}{cast} {rest}{nulls})"] * 2
    left, right = draw.pick(*pairs)
    if left != outer:
        forms.append(f"{left.sql} = (SELECT max({right.sql}) {correlated})")
        if has_few_pairs:
            condition = f"{right.sql} {draw.pick('<', '>=', '<>')} {left.sql}"
            forms += [f"{draw.pick('', 'NOT ')}EXISTS (SELECT 1 {correlated} AND {condition})"] * 2
    form = draw.pick(*forms)
    return f"({form} OR {comparison(draw, outer_rows)})" if draw.chance(0.2) else form


def from_where(draw: Draw, depth: int) -> Relation:
    rows = source(draw, depth)
    for _ in range(draw.pick(0, 0, 1, 1, 1, 2, 3)):
        rows = join(draw, rows, source(draw, depth if draw.chance(0.5) else 0))
    conditions = [predicate(draw, rows) for _ in range(draw.pick(0, 0, 1, 1, 2))]
    if draw.chance(0.2):
        conditions.append(subquery_predicate(draw, rows, max(depth - 1, 0)))
    where = " WHERE " + " AND ".join(conditions) if conditions else ""
    return dataclasses.replace(rows, sql=f"FROM {rows.sql}{where}")


# Forms of SELECT


def query(draw: Draw, depth: int, is_final: bool = False) -> Relation:
    form = draw.pick(*[plain] * 3, *[grouped] * 5, *[windowed] * 3, distinct_on, combined, unnested)
    result = form(draw, from_where(draw, depth), is_final)
    unique = result.key or result.columns
    if all(it.kind in COMPARABLE for it in unique) and draw.chance(0.35):
        first = draw.some(of_kinds(result.columns), 2, 0)
        count = draw.pick(1, 10, 100, 256, 600, 5_000, 30_000)
        offset = draw.pick(3, draw.size.scale(900))
        limit = draw.pick(*[f" LIMIT {count}"] * 4, f" LIMIT {count} OFFSET {offset}", " OFFSET 5", "")
        result.sql += f" ORDER BY {order(draw, first + unique)}{limit}"
        result.rows = min(result.rows, count) if "LIMIT" in limit else result.rows
        result.is_ordered = True
    return result


def select(
    draw: Draw, columns: Sequence[Column], rest: str, rows: float, key: Sequence[Column] = (), modifier: str = ""
) -> Relation:
    """Columns keep their names where they can, so that the inputs of a join often share names."""
    named: dict[str, Column] = {}
    for item in columns:
        name = item.sql.partition(".")[2]
        if item.sql not in named:
            is_free = name.isidentifier() and name not in (it.sql for it in named.values())
            named[item.sql] = dataclasses.replace(item, sql=name if is_free else draw.name("c"))
    items = ", ".join(f"{sql} AS {item.sql}" for sql, item in named.items())
    return Relation(f"SELECT {modifier}{items} {rest}", list(named.values()), rows, [named[it.sql] for it in key])


def values(draw: Draw, rows: Relation, most: int) -> list[Column]:
    """Some values, of which the first can be joined if any can."""
    keys = draw.some([it for it in rows.columns if it.domain], 2)
    return keys + [value(draw, rows) for _ in range(draw.rng.randint(1, most))]


def plain(draw: Draw, rows: Relation, is_final: bool) -> Relation:
    if draw.chance(0.2):
        return select(draw, values(draw, rows, 2), rows.sql, rows.rows, modifier="DISTINCT ")
    columns = rows.columns if draw.chance(0.25) else values(draw, rows, 4)
    return select(draw, rows.key + columns, rows.sql, rows.rows, rows.key)


def distinct_on(draw: Draw, rows: Relation, is_final: bool) -> Relation:
    """The sort keys include each result column, so only equal rows tie."""
    keys, others = [value(draw, rows) for _ in range(draw.pick(1, 1, 2))], values(draw, rows, 2)
    rest = f"{rows.sql} ORDER BY {order(draw, keys * draw.chance(0.7) + others[::-1] + keys)}"
    inner = select(draw, keys + others, rest, rows.rows, keys, f"DISTINCT ON ({', '.join(it.sql for it in keys)}) ")
    return dataclasses.replace(inner, sql=f"SELECT * FROM ({inner.sql})")


def unnested(draw: Draw, rows: Relation, is_final: bool) -> Relation:
    lists = of_kinds(rows.columns, ["list"])
    if not lists:
        return plain(draw, rows, is_final)
    item = Column(f"unnest({draw.pick(*lists).sql})", "int", 10, "item")
    return select(draw, [*values(draw, rows, 2), item], rows.sql, rows.rows * 2)


def combined(draw: Draw, rows: Relation, is_final: bool) -> Relation:
    other = from_where(draw, 0)
    alike = [(a, b) for a, b in joinable(rows, other) if a.kind == b.kind]
    pairs = dict(draw.some(alike, 3) or [(Column("1", "int", 1), Column("2", "int", 1))])
    result = select(draw, list(pairs), rows.sql, rows.rows + other.rows)
    operator = draw.pick("UNION ALL", "UNION ALL", "UNION ALL", "UNION", "EXCEPT", "INTERSECT", "EXCEPT ALL")
    second = ", ".join(f"{right.sql} AS u{number}" for number, right in enumerate(pairs.values()))
    result.sql += f" {operator} SELECT {second} {other.sql}"
    return result


def grouped(draw: Draw, rows: Relation, is_final: bool) -> Relation:
    keys = draw.some([it for it in rows.columns if it.domain], 1, 0)
    keys = list({it.sql: it for it in keys + [value(draw, rows) for _ in range(draw.pick(0, 1, 1, 2))]}.values())
    calls = [aggregate(draw, rows, is_final) for _ in range(draw.rng.randint(1, 3))]
    numbers, pivots = of_kinds(rows.columns, NUMBERS), of_kinds(rows.columns, ["int", "text", "date"])
    if numbers and pivots and draw.chance(0.1):
        number, pivot, otherwise = draw.pick(*numbers), draw.pick(*pivots), draw.pick("", " ELSE 0")
        cases = [f"sum(CASE WHEN {pivot.sql} = {it} THEN {number.sql}{otherwise} END)" for it in literals(pivot)]
        calls += [Column(case, number.kind) for case in cases]
    names, count, key = ", ".join(it.sql for it in keys), 1.0, keys
    for item in keys:
        count = min(count * item.distinct * 2, rows.rows)
    rest = f"{rows.sql} GROUP BY {names}" if keys else rows.sql
    if keys and draw.chance(0.2):
        sets = draw.pick(f"ROLLUP ({names})", f"CUBE ({names})", f"GROUPING SETS (({keys[0].sql}), ({names}), ())")
        rest, count, key = f"{rows.sql} GROUP BY {sets}", count * 3, []
        calls += [Column(f"grouping({keys[-1].sql})", "int", 2)] * draw.chance(0.5)
    if draw.chance(0.15):
        rest += f" HAVING count(*) {draw.pick('> 1', '< 12', '<> 2')}"
    return select(draw, keys + calls, rest, count, key)


def windowed(draw: Draw, rows: Relation, is_final: bool) -> Relation:
    columns = rows.key + draw.some(of_kinds(rows.columns), 5, 2)
    visible = dataclasses.replace(rows, columns=columns)

    def window() -> tuple[str, str]:
        keys = [value(draw, visible).sql for _ in range(draw.pick(0, 1, 1, 1, 2))]
        partition = f"PARTITION BY {', '.join(keys)} " if keys else ""
        return partition, order(draw, [column(draw, visible), *(rows.key or columns)])

    partition, total_order = window()
    if draw.chance(0.3):
        call = draw.pick(
            f"row_number() OVER ({partition}ORDER BY {total_order})",
            f"rank() OVER ({partition}ORDER BY {order(draw, [column(draw, visible)])})",
        )
        rest = f"{rows.sql} QUALIFY {call} {draw.pick('= 1', '<= 3', '< 40', '= 2')}"
        return select(draw, columns, rest, rows.rows, rows.key)
    # Without a key, two calls could pair their values differently among equal rows.
    count = draw.rng.randint(1, 2) if rows.key else 1
    calls = [window_call(draw, visible, partition, total_order, is_final) for _ in range(count)]
    if rows.key and draw.chance(0.3):
        calls.append(window_call(draw, visible, *window(), is_final))
    return select(draw, columns + calls, rows.sql, rows.rows, rows.key)
