"""Queries on rows with ties. SQL allows many results, so each checks what must hold for all of them.

The templates use the notation of `shapes`.
"""

import dataclasses
from collections.abc import Callable

from . import shapes
from .model import Draw, Shape, for_oracle


@dataclasses.dataclass(frozen=True)
class Invariant:
    """`query` must return what `oracle` returns in DuckDB, and the same as the first columns of `wider`."""

    query: str
    oracle: str | None
    wider: str | None = None


# The build side of a join, and so the order of its rows, depends on the columns that a reader needs.
SOURCE = (
    "«$sales|(FROM $sales s WHERE $where(s:sales))"
    "|(SELECT s.* REPLACE (t.note AS note) FROM $sales s JOIN (FROM $sales WHERE id > 2) t ON s.id = (SELECT max(id) FROM $sales) - t.id)"
    "|(SELECT s.* REPLACE (t.note AS note) FROM $sales s JOIN (FROM $sales WHERE id > 2) t ON s.id = xor(t.id, 31))"
    "|(SELECT DISTINCT id, store, item, flag, qty, day, tag, note FROM $sales)»"
)
GROUP, ORDER = "«store|item|tag»", "«flag|flag DESC|qty // 20|year(day)»"
WINDOW = f"«PARTITION BY {GROUP} ORDER BY {ORDER}|PARTITION BY {GROUP}|ORDER BY {ORDER}|»"
LABEL = "«note|upper(note)|upper(note)» AS label"
# Each of these has a unique `id`, a `label` and an integer `n`. Only its number of rows is determined.
RANKED = (
    f"SELECT id, {LABEL}, («row_number() OVER w|row_number() OVER w|ntile(3) OVER w|lag(id, 1, 0) OVER w|first_value(id) OVER w"
    f"|count(*) OVER (w ROWS UNBOUNDED PRECEDING)»)::BIGINT AS n FROM {SOURCE} WINDOW w AS ({WINDOW})"
)
CHOSEN = (
    f"«SELECT id, {LABEL}, id AS n FROM {SOURCE} «ORDER BY {ORDER}|» LIMIT «5|40» «|OFFSET 3»"
    f"|SELECT id, {LABEL}, id AS n FROM {SOURCE} QUALIFY row_number() OVER ({WINDOW}) «= 1|<= 2»"
    f"|SELECT DISTINCT ON ({GROUP}) id, {LABEL}, id AS n FROM {SOURCE} «|ORDER BY {ORDER}»"
    f"|SELECT id, {LABEL}, id AS n FROM {SOURCE} USING SAMPLE 20 ROWS»"
)
SUMMARIZED = (
    f"«SELECT min(id) AS id, upper(max(note)) AS label, «first(id)|any_value(id)|arg_max(id, id % 2)|list(id)[1]|approx_quantile(id, 0.3)::BIGINT"
    f"|(hash(«sum(1 / (id + 1))|string_agg(id::VARCHAR, ',')») % 1000)::BIGINT» AS n FROM {SOURCE} GROUP BY {GROUP}"
    f"|SELECT p.store AS id, {LABEL}, q.id AS n FROM $stores p ASOF JOIN {SOURCE} q ON p.store >= q.store»"
)


def expand(draw: Draw, template: str) -> str:
    return shapes.expand(draw, Shape(template)).sql


def parts_add_up(draw: Draw) -> Invariant:
    """The rows of a CTE that meet a condition and those that do not are all of its rows."""
    has_fixed_ids = draw.chance(0.75)
    rows = expand(draw, draw.pick(RANKED, RANKED, SUMMARIZED) if has_fixed_ids else CHOSEN)
    condition = draw.pick("n = 1", "n <= 2", "n % 2 = 0", "n % 3 = 1")
    parts = f"SELECT id FROM c WHERE {condition} «|AND label <> ''|AND label <> ''» UNION ALL SELECT id FROM c WHERE NOT ({condition})"
    totals = "SELECT count(*), count(DISTINCT id)" + (", sum(id)" if has_fixed_ids else "")
    hint = draw.pick("", "", "MATERIALIZED", "NOT MATERIALIZED")
    return Invariant(f"WITH c AS {hint} ({rows}) {totals} FROM ({expand(draw, parts)})", f"{totals} FROM ({rows})")


def outer_rows_stay(draw: Draw) -> Invariant:
    """A correlated subquery that has a row for any outer value has one for each outer row."""
    rows = expand(draw, draw.pick(RANKED, CHOSEN, CHOSEN, SUMMARIZED))
    # Each of these returns `a.id + a.n`.
    subquery = draw.pick(
        "SELECT min(i) + a.id + a.n AS v FROM range(3) r(i) WHERE i <= abs(a.n)",
        "SELECT i + a.id + a.n AS v FROM range(3) r(i) ORDER BY i + a.n LIMIT 1",
        "SELECT sum(x) AS v FROM unnest(a.pair) u(x)",
        "SELECT sum(x) + a.pair[1] AS v FROM unnest(a.pair[2:]) u(x)",
        "WITH c AS (SELECT i, a.id + a.n AS v FROM range(4) r(i) ORDER BY i % 2 LIMIT 1) SELECT x.v FROM c x JOIN c y USING (i)",
    )
    use = draw.pick(
        f"WHERE ({subquery}) = id + n",
        f"WHERE id + n IN ({subquery})",
        f"WHERE id + n >= ANY ({subquery})",
        f"WHERE EXISTS (FROM ({subquery}) WHERE v = a.id + a.n)",
        f", LATERAL ({subquery}) WHERE v = id + n",
    )
    count = "SELECT count(*), count(label)"
    return Invariant(f"{count} FROM (SELECT *, [id, n] AS pair FROM ({rows})) a {use}", f"{count} FROM ({rows})")


def widen(draw: Draw, items: str, added: str, rest: str, has_oracle: bool = True) -> Invariant:
    """Adding a column to the select list changes no other column."""
    items, added, rest = (expand(draw, it) for it in (items, added, rest))
    query = f"SELECT {items} {rest}"
    return Invariant(query, query if has_oracle else None, f"SELECT {items}, {added} {rest}")


def added_to_ties(draw: Draw) -> Invariant:
    added = "«label|n|(SELECT max(i) FROM range(3) r(i) WHERE i <= n)|row_number() OVER (ORDER BY n)»"
    return widen(draw, "id", added, f"FROM («{RANKED}|{SUMMARIZED}»)")


def added_to_file_order(draw: Draw) -> Invariant:
    draw.needs_file_order = True
    order, added = for_oracle("ORDER BY rowid"), "«code|upper(tag)|regexp_replace(code, 'k+', 'x')|rank() OVER (ORDER BY qty)»"
    rows = "FROM «$sales|$events|$returns» «|WHERE qty > 3»"
    if draw.chance(0.3):
        return widen(draw, "id", added, f"FROM ({rows} {order} «|LIMIT 50» OFFSET «7|900»)")
    return widen(draw, f"id, «row_number()|lag(id)|ntile(7)» OVER ({order})", added, rows)


def added_to_formatted(draw: Draw) -> Invariant:
    """The added column uses a number such as `$1,200.50` as a string. DuckDB does not infer such numbers."""
    column, table = draw.pick("price", "price", "fee", "units"), "FROM $formatted"

    def as_string(value: str) -> str:
        return f"«concat('at ', {value})|format('{{}}', {value})|length({value})|{value} LIKE '%5%'|replace({value}, ',', '')|{value}::VARCHAR»"

    if draw.chance(0.3):
        added = f"«max({as_string(column)})|format('{{}}', max({column}))»"
        return widen(draw, f"id % 3, «max|min|sum»({column})::DECIMAL(18, 4)", added, f"{table} GROUP BY 1", has_oracle=False)
    items = f"id«||, {column}|, {column} * 2|, rank() OVER (ORDER BY {column})»"
    rest = f"{table} «ORDER BY {column} «|DESC», id LIMIT «1|9»|WHERE {column} > «0.5|50»|WHERE {column} = (SELECT max({column}) {table})»"
    return widen(draw, items, as_string(column), rest, has_oracle=False)


# They take turns.
KINDS: list[Callable[[Draw], Invariant]] = [
    *[parts_add_up, outer_rows_stay, added_to_formatted] * 2,
    added_to_ties,
    added_to_file_order,
]
