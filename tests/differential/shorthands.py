"""Each shorthand of the grammar beside its long form, as templates over generated tables and expressions.

The last pairs are not shorthands, but other queries that must have equal results.

Both forms read `t(id, k, a, b, n, s, l)` and `u(uid, k, v)`. `id` and `uid` are unique, and `k` joins the
tables. `a` and `b` are of one random kind, `n` is a number, `s` a string and `l` a list of integers.
A placeholder has the same value wherever it occurs in a pair:

    $a $b         expressions of the kind of `a`
    $c $d         literals of that kind
    $n $i $s $l   a number, an integer, a string and a list
    $p $q         predicates
    $aggregate    an aggregate call
    «x|y»         one of the alternatives; all choices of one length take the same position

Rows are compared without regard to order, and columns without regard to names. So a template that tests
an order has a LIMIT, and one that tests a name reads that name in an outer query.
"""

import dataclasses
import re
import string

from . import tables
from .aggregates import aggregate
from .expressions import LITERALS, literals, predicate, value
from .model import NUMBERS, TINY, Column, Draw, Relation
from .queries import joinable


@dataclasses.dataclass(frozen=True)
class Pair:
    """DuckDB runs the long form if it lacks the shorthand."""

    short: str
    long: str
    is_in_duckdb: bool = True


# Every value of `m` occurs, so the columns of a PIVOT are known.
PARITIES = "(SELECT s, n, abs(id) % 2 AS m FROM t UNION ALL SELECT NULL, NULL, m FROM range(2) r(m)) x"
OUTER = "«|LEFT|RIGHT|FULL»"
JOINED_KEY = "«t.k|t.k|u.k|coalesce(t.k, u.k)»"
# DuckDB gives false instead of NULL when it searches an empty list for NULL; see `array_has` in exclusions.py.
SEARCHABLE = "($i IS NOT NULL OR len(l) > 1)"
WINDOW = "PARTITION BY $a ORDER BY id"
JOINED = f"t {OUTER} JOIN u ON t.k = u.k"
# The number of alternatives is coprime to that of OUTER, so each meets every kind of join.
CONDITION = (
    "(«$p|$p AND uid < id|$p OR v IS NULL|$p OR t.k IN (SELECT k FROM u WHERE uid % 2 = 0)"
    "|$p AND NOT EXISTS (SELECT 1 FROM u w WHERE w.k = t.k AND w.uid > u.uid)»)"
)
PARTITIONS = [CONDITION, f"NOT {CONDITION}", f"{CONDITION} IS NULL"]

PAIRS = {
    # Query shape
    "from_alone": Pair("«FROM t|TABLE t|FROM (FROM t)»", "SELECT id, k, a, b, n, s, l FROM t"),
    "from_first": Pair("FROM t SELECT «|DISTINCT» $a, $n WHERE $p",
                       "SELECT «|DISTINCT» $a, $n FROM t WHERE $p"),
    "from_first_subquery": Pair("FROM t WHERE k «IN|NOT IN|> ALL|= ANY» (FROM u SELECT k WHERE k IS NOT NULL) OR $p",
                                "SELECT * FROM t WHERE k «IN|NOT IN|> ALL|IN» (SELECT k FROM u WHERE k IS NOT NULL) OR $p"),
    "trailing_commas": Pair("SELECT [$a, $b,], {'x': s,}, count(*), FROM t, WHERE $a IN ($c, $d,) OR $p GROUP BY 1, 2,",
                            "SELECT [$a, $b], {'x': s}, count(*) FROM t WHERE $a IN ($c, $d) OR $p GROUP BY 1, 2"),
    "pipe": Pair("FROM t |> WHERE $p |> EXTEND $a AS x |> ORDER BY x DESC, id |> LIMIT 9 OFFSET «0|2» |> SELECT id, x, $n",
                 "SELECT id, $a AS x, $n FROM t WHERE $p ORDER BY x DESC, id LIMIT 9 OFFSET «0|2»", False),
    "pipe_aggregate": Pair("FROM t |> AGGREGATE $aggregate AS x, count(*) AS y GROUP BY k |> WHERE y > «0|1» |> SELECT k, x",
                           "SELECT k, $aggregate FROM t GROUP BY k HAVING count(*) > «0|1»", False),
    "pipe_join": Pair(f"FROM t |> AS x |> {OUTER} JOIN u ON x.k = u.k |> SELECT id, $a, v",
                      f"SELECT id, $a, v FROM t {OUTER} JOIN u ON t.k = u.k", False),
    "pipe_set_operation": Pair("FROM t |> SELECT k |> «UNION ALL|UNION DISTINCT|EXCEPT DISTINCT|INTERSECT DISTINCT» (FROM u |> SELECT k)",
                               "SELECT k FROM t «UNION ALL|UNION|EXCEPT|INTERSECT» SELECT k FROM u", False),
    # Column selection
    "exclude": Pair("SELECT «* EXCLUDE (a, l)|t.* EXCLUDE (l, a)|* EXCLUDE (t.a, t.l)» FROM t", "SELECT id, k, b, n, s FROM t"),
    "replace": Pair("SELECT * REPLACE ($b AS a, $i AS s) FROM t WHERE $p",
                    "SELECT id, k, $b, b, n, $i, l FROM t WHERE $p"),
    "rename": Pair("SELECT a, x, n FROM (SELECT * EXCLUDE l REPLACE ($s AS n) RENAME (a AS x, b AS a) FROM t)",
                   "SELECT b, a, $s FROM t"),
    "name_pattern": Pair("SELECT * «LIKE '_'|ILIKE '%D'|NOT LIKE 'i%'|SIMILAR TO '[abs]'» FROM t",
                         "SELECT «k, a, b, n, s, l|id|k, a, b, n, s, l|a, b, s» FROM t"),
    "columns": Pair("SELECT k, «min|max|count»(COLUMNS('^[abs]$$')) FROM t GROUP BY k",
                    "SELECT k, «min|max|count»(a), «min|max|count»(b), «min|max|count»(s) FROM t GROUP BY k"),
    "columns_in_where": Pair("SELECT id, COLUMNS(* EXCLUDE (id, k, l)) IS NULL FROM t WHERE COLUMNS(['a', 'b']) «>=|<>|IS DISTINCT FROM» $c",
                             "SELECT id, a IS NULL, b IS NULL, n IS NULL, s IS NULL FROM t WHERE a «>=|<>|IS DISTINCT FROM» $c AND b «>=|<>|IS DISTINCT FROM» $c"),
    "unpacked_columns": Pair("SELECT id, «coalesce|list_value»(*COLUMNS('^[ab]$$')) FROM t", "SELECT id, «coalesce|list_value»(a, b) FROM t"),
    "struct_wildcard": Pair("SELECT id, «z.*|unnest(z)» FROM (SELECT id, CASE WHEN $p THEN {'x': $a, 'y': $s} END AS z FROM t)",
                            "SELECT id, CASE WHEN $p THEN $a END, CASE WHEN $p THEN $s END FROM t"),
    # Aliases
    "prefix_alias": Pair("SELECT r.y, r.x FROM r: (SELECT x: $a, y: $p FROM t)", "SELECT $p, $a FROM t"),
    "lateral_alias": Pair("SELECT $n AS x, x + x AS y, $a AS z, [z, $b], y - 1 FROM t WHERE z IS NULL OR y > 2",
                          "SELECT $n, $n + $n, $a, [$a, $b], $n + $n - 1 FROM t WHERE $a IS NULL OR $n + $n > 2"),
    "alias_in_grouping": Pair("SELECT $a AS x, sum($n) AS y FROM t GROUP BY x HAVING y «> 0|< 50|IS NOT NULL»",
                              "SELECT $a, sum($n) FROM t GROUP BY $a HAVING sum($n) «> 0|< 50|IS NOT NULL»"),
    "partial_column_list": Pair("SELECT x, y, a, l FROM t AS r(x, y)", "SELECT id, k, a, l FROM t"),
    # Grouping, ordering and samples
    "group_by_all": Pair("SELECT $a, $aggregate, $s, count(*) + 1 FROM t GROUP BY «ALL|1, 3|($a, $s)»",
                         "SELECT $a, $aggregate, $s, count(*) + 1 FROM t GROUP BY $a, $s"),
    "rollup": Pair("SELECT a, s, $aggregate FROM t GROUP BY «ROLLUP|CUBE» (a, s)",
                   "SELECT a, s, $aggregate FROM t GROUP BY GROUPING SETS ((a, s), (a), «|(s),» ())"),
    "order_by_all": Pair("SELECT $a AS x, $s AS y, id FROM t ORDER BY ALL «|DESC|DESC NULLS FIRST» LIMIT 7",
                         "SELECT $a AS x, $s AS y, id FROM t ORDER BY x «|DESC|DESC NULLS FIRST», y «|DESC|DESC NULLS FIRST», id «|DESC|DESC» LIMIT 7"),
    "distinct_on": Pair("SELECT DISTINCT ON ($a) id, s FROM t ORDER BY $n DESC, id",
                        "SELECT id, s FROM (SELECT *, row_number() OVER (PARTITION BY $a ORDER BY $n DESC, id) AS r FROM t) WHERE r = 1 ORDER BY $n DESC, id"),
    "limit_by": Pair("SELECT id, a FROM t ORDER BY $n, id LIMIT 2 BY a",
                     "SELECT id, a FROM (SELECT *, row_number() OVER (PARTITION BY a ORDER BY $n, id) AS r FROM t) WHERE r <= 2", False),
    "limit_percent": Pair("SELECT id FROM t ORDER BY $a, id LIMIT «25|50»%",
                          "SELECT id FROM (SELECT id, row_number() OVER (ORDER BY $a, id) AS r, count(*) OVER () AS m FROM t) WHERE r * «4|2» <= m"),
    "fetch_first": Pair("SELECT id FROM t ORDER BY $a, id OFFSET 2 ROWS FETCH «FIRST 5 ROWS|NEXT ROW» ONLY",
                        "SELECT id FROM t ORDER BY $a, id LIMIT «5|1» OFFSET 2"),
    "sample": Pair("SELECT count(*), count(DISTINCT id) FROM t «USING SAMPLE 5|USING SAMPLE reservoir(40 ROWS)|TABLESAMPLE (9000 ROWS)»",
                   "SELECT least(count(*), «5|40|9000»), least(count(*), «5|40|9000») FROM t"),
    "sample_of_join": Pair("SELECT count(*), count(DISTINCT (id, uid)) FROM t«, u| JOIN u USING (k)» USING SAMPLE «5|20 ROWS|300»",
                           "SELECT least(count(*), «5|20|300»), least(count(*), «5|20|300») FROM t «CROSS JOIN u|JOIN u ON t.k = u.k»"),
    # Aggregates and windows
    "count": Pair("SELECT k, count(), count() FILTER ($p), count(t.*) FROM t GROUP BY k",
                  "SELECT k, count(*), count(CASE WHEN $p THEN 1 END), count(id) FROM t GROUP BY k"),
    "filter": Pair("SELECT id, sum($n) FILTER ($p) OVER (PARTITION BY k), min($a) FILTER ($q) OVER (ORDER BY id) FROM t",
                   "SELECT id, sum(CASE WHEN $p THEN $n END) OVER (PARTITION BY k), min($a) FILTER (WHERE $q) OVER (ORDER BY id) FROM t"),
    "qualify": Pair(f"SELECT id, rank() OVER (ORDER BY $n) AS r FROM t WHERE $p QUALIFY r <= 3 «AND|OR» lag($b) OVER ({WINDOW}) IS NULL",
                    f"SELECT id, r FROM (SELECT id, rank() OVER (ORDER BY $n) AS r, lag($b) OVER ({WINDOW}) AS x FROM t WHERE $p) WHERE r <= 3 «AND|OR» x IS NULL"),
    "named_window": Pair("SELECT id, count(*) OVER w, lag($b) OVER x, sum($n) OVER (x ROWS 2 PRECEDING) FROM t WINDOW w AS (PARTITION BY $a), x AS (w ORDER BY id)",
                         f"SELECT id, count(*) OVER (PARTITION BY $a), lag($b) OVER ({WINDOW}), sum($n) OVER ({WINDOW} ROWS BETWEEN 2 PRECEDING AND CURRENT ROW) FROM t"),
    "frame_exclusion": Pair(f"SELECT id, «max($b)|sum($n)» OVER ({WINDOW} ROWS 3 PRECEDING EXCLUDE «CURRENT ROW|GROUP|TIES») FROM t",
                            f"SELECT id, «max($b)|sum($n)» OVER ({WINDOW} ROWS BETWEEN 3 PRECEDING AND «1 PRECEDING|1 PRECEDING|CURRENT ROW») FROM t"),
    # Joins and set operations
    "using": Pair(f"SELECT *, t.k, u.k FROM t {OUTER} JOIN u USING (k)",
                  f"SELECT id, {JOINED_KEY}, a, b, n, s, l, uid, v, t.k, u.k FROM t {OUTER} JOIN u ON t.k = u.k"),
    "natural_join": Pair(f"SELECT k, id, $a, v FROM t NATURAL {OUTER} JOIN u WHERE k IS NULL OR $p",
                         f"SELECT {JOINED_KEY}, id, $a, v FROM t {OUTER} JOIN u ON t.k = u.k WHERE {JOINED_KEY} IS NULL OR $p"),
    "semi_join": Pair("SELECT * FROM t SEMI JOIN u «USING (k)|ON t.k = u.k AND (uid < id OR $p)»",
                      "SELECT * FROM t WHERE EXISTS (SELECT 1 FROM u WHERE t.k = u.k «|AND (uid < id OR $p)»)"),
    "anti_join": Pair("SELECT * FROM t ANTI JOIN u «USING (k)|ON t.k = u.k AND (uid < id OR $p)»",
                      "SELECT * FROM t WHERE NOT EXISTS (SELECT 1 FROM u WHERE t.k = u.k «|AND (uid < id OR $p)»)"),
    "asof_join": Pair("SELECT id, uid FROM t ASOF «|LEFT» JOIN u ON t.k = u.k AND $i >= uid",
                      "SELECT id, max(uid) FROM t «|LEFT» JOIN u ON t.k = u.k AND $i >= uid GROUP BY id"),
    "positional_join": Pair("SELECT x, y FROM (SELECT $a AS x FROM t ORDER BY id) POSITIONAL JOIN (SELECT v AS y FROM u ORDER BY uid DESC)",
                            "SELECT x, y FROM (SELECT $a AS x, row_number() OVER (ORDER BY id) AS r FROM t) e FULL JOIN (SELECT v AS y, row_number() OVER (ORDER BY uid DESC) AS r FROM u) f ON e.r = f.r"),
    "implicit_lateral": Pair("SELECT id, x, y FROM t, unnest(t.l) e(x), (SELECT $a AS y) f",
                             "SELECT id, unnest(l), $a FROM t"),
    "union_by_name": Pair("SELECT $a AS x, k, id FROM t UNION «ALL|» BY NAME SELECT v, uid AS id, k FROM u",
                          "SELECT $a, k, id, NULL FROM t UNION «ALL|» SELECT NULL, k, uid, v FROM u"),
    # Reshaping
    "pivot": Pair(f"PIVOT {PARITIES} ON m USING «sum|max|count»(n) «|GROUP BY s»",
                  f"SELECT s, «sum|max|count»(n) FILTER (WHERE m = 0), «sum|max|count»(n) FILTER (WHERE m = 1) FROM {PARITIES} GROUP BY s"),
    "pivot_operator": Pair("SELECT * FROM (SELECT k, $a AS x, $i % 3 AS m FROM t) PIVOT (min(x) AS low, count(*) AS total FOR m IN (2, 0))",
                           "SELECT k, min($a) FILTER (WHERE $i % 3 = 2), count(*) FILTER (WHERE $i % 3 = 2), min($a) FILTER (WHERE $i % 3 = 0), count(*) FILTER (WHERE $i % 3 = 0) FROM t GROUP BY k"),
    "unpivot": Pair("SELECT id, x, y FROM (UNPIVOT t ON «a, b|COLUMNS('^[ab]$$')» INTO NAME x VALUE y)",
                    "SELECT id, 'a', a FROM t WHERE a IS NOT NULL UNION ALL SELECT id, 'b', b FROM t WHERE b IS NOT NULL"),
    "unpivot_operator": Pair("SELECT id, x, y FROM t UNPIVOT «INCLUDE NULLS|EXCLUDE NULLS|» (y FOR x IN (a, b AS 'second'))",
                             "SELECT * FROM (SELECT id, 'a', a AS y FROM t UNION ALL SELECT id, 'second', b FROM t) «|WHERE y IS NOT NULL|WHERE y IS NOT NULL»"),
    # Membership. A NULL in a list matches nothing, unlike one in parentheses.
    "in_constant_list": Pair("SELECT id FROM t WHERE $a «|NOT» IN [$c, «|NULL,|NULL,» $d]",
                             "SELECT id FROM t WHERE «|NOT» ($a = $c OR $a = $d)"),
    "in_list": Pair("SELECT id, $a IN [b, $c], $a NOT IN [b, $c] FROM t",
                    "SELECT id, coalesce($a = b, false) OR $a = $c, ($a = b) IS NOT TRUE AND $a <> $c FROM t"),
    "in_list_expression": Pair(f"SELECT id, $i IN l, $i NOT IN l[2:], 'a' IN s FROM t WHERE {SEARCHABLE} AND (3 «|NOT» IN l OR $p)",
                               f"SELECT id, list_contains(l, $i), NOT list_contains(l[2:], $i), contains(s, 'a') FROM t WHERE {SEARCHABLE} AND («|NOT» list_contains(l, 3) OR $p)"),
    "row_comparison": Pair("SELECT id, (x, y) «=|<|>=» (3, 'ab'), (x, y) IN ((1, 'a'), (7, '')) FROM (SELECT id, coalesce($i, 3) AS x, coalesce($s, 'a') AS y FROM t)",
                           "SELECT id, «x = 3 AND y = 'ab'|x < 3 OR x = 3 AND y < 'ab'|x > 3 OR x = 3 AND y >= 'ab'», x = 1 AND y = 'a' OR x = 7 AND y = '' FROM (SELECT id, coalesce($i, 3) AS x, coalesce($s, 'a') AS y FROM t)"),
    # Lists, structs and calls
    "comprehension": Pair("SELECT id, [x + $i FOR x IN $l], [[x] FOR x IN [$a, $b] IF x «>= $c|IS NULL|IS NULL OR $p»] FROM t",
                          "SELECT id, list_transform($l, lambda x: x + $i), list_transform(list_filter([$a, $b], lambda x: x «>= $c|IS NULL|IS NULL OR $p»), lambda x: [x]) FROM t"),
    "comprehension_index": Pair("SELECT id, [i FOR x, i IN [$a, $b] IF x >= $c] FROM t",
                                "SELECT id, CASE WHEN $a >= $c AND $b >= $c THEN [1, 2] WHEN $a >= $c THEN [1] WHEN $b >= $c THEN [2] ELSE [] END FROM t"),
    "lambda": Pair("SELECT id, list_transform([$a, $b], lambda x: coalesce(x, a)), list_reduce([$i, id, 2], lambda x, y: x - y) FROM t",
                   "SELECT id, [coalesce($a, a), coalesce($b, a)], $i - id - 2 FROM t"),
    "arrow_lambda": Pair("SELECT id, list_filter($l, x -> x > $i OR $p), list_transform($l, (x, i) -> x * i) FROM t",
                         "SELECT id, list_filter($l, lambda x: x > $i OR $p), list_transform($l, lambda x, i: x * i) FROM t", False),
    "slice": Pair("SELECT id, ($l)[«2:|:2|-2:|1:$i % 3»], ($l)[-1], ($s)[2:4], ($s)[:3], ($s)[1] FROM t",
                  "SELECT id, list_slice($l, «2, -1|1, 2|-2, -1|1, $i % 3»), list_extract($l, len($l)), substr($s, 2, 3), left($s, 3), left($s, 1) FROM t"),
    "method_chain": Pair("SELECT id, ($s).upper().replace('A', s).length(), n.abs(), t.l.list_contains(3) FROM t",
                         "SELECT id, length(replace(upper($s), 'A', s)), abs(n), list_contains(t.l, 3) FROM t"),
    "constructors": Pair("SELECT id, ARRAY[$a, $b], struct_pack(x := $a, s), ({'x': $a, 'y': $n}).y, ({'x': $b})['x'] FROM t",
                         "SELECT id, list_value($a, $b), {'x': $a, 's': s}, $n, $b FROM t"),
    "array_subquery": Pair("SELECT id, ARRAY(SELECT v FROM u WHERE u.k = t.k ORDER BY uid) FROM t",
                           "SELECT id, coalesce((SELECT list(v ORDER BY uid) FROM u WHERE u.k = t.k), []) FROM t"),
    # Operators
    "number_operators": Pair("SELECT id, ($i % 9) «**|^» 2, @($n), ~id, $a == $b, $a «ISNULL|NOTNULL», $i + 1_000 FROM t",
                             "SELECT id, power($i % 9, 2), abs($n), -1 - id, $a = $b, $a IS «|NOT» NULL, $i + 1000 FROM t"),
    "string_operators": Pair("SELECT id, $s ^@ 'a', $s ~~ 'a%', $s !~~* '%A_', $s GLOB '?[a1]*', trim(LEADING FROM $s), $s COLLATE NOCASE = 'A' FROM t",
                             "SELECT id, starts_with($s, 'a'), $s LIKE 'a%', $s NOT ILIKE '%A_', regexp_matches($s, '^.[a1]'), ltrim($s), lower($s) = 'a' FROM t"),
    "list_operators": Pair("SELECT id, $l @> [3], $l <@ [$i, 1, 2], $l && [$i, 2] FROM t",
                           "SELECT id, list_has_all($l, [3]), list_has_all([$i, 1, 2], $l), list_has_any($l, [$i, 2]) FROM t"),
    "json_operators": Pair("SELECT id, j ->> 'x', j -> 'y' ->> 0, j.y[1]::BIGINT FROM (SELECT id, json_object('x', $s, 'y', [$i, id]) AS j FROM t)",
                           "SELECT id, $s, ($i)::VARCHAR, id FROM t"),
    "interval": Pair("SELECT id, TIMESTAMP '2024-01-31' + INTERVAL ($i % 50) «MONTH|DAYS|MINUTE» + INTERVAL 2 QUARTERS FROM t",
                     "SELECT id, TIMESTAMP '2024-01-31' + ($i % 50) * INTERVAL '1 «month|day|minute»' + INTERVAL '6 months' FROM t"),
    "conditionals": Pair("SELECT id, if($p, $a, $b), ifnull($a, $b), CASE $a WHEN $b THEN 1 WHEN $c THEN 2 END, TRY(($s)::INTEGER) FROM t",
                         "SELECT id, CASE WHEN $p THEN $a ELSE $b END, coalesce($a, $b), CASE WHEN $a = $b THEN 1 WHEN $a = $c THEN 2 END, TRY_CAST($s AS INTEGER) FROM t"),
    # The test oracles of Rigger and Su. Ternary logic partitioning (TLP): in each row, a predicate is true, false or NULL.
    "tlp": Pair(f"SELECT id, $a, v FROM {JOINED}",
                " UNION ALL ".join(f"SELECT id, $a, v FROM {JOINED} WHERE {it}" for it in PARTITIONS)),
    # Non-optimizing reference engine construction (NoREC): a predicate in the select list is not pushed down.
    "norec": Pair(f"SELECT count(*) FROM {JOINED} WHERE {CONDITION}",
                  f"SELECT coalesce(sum(CASE WHEN {CONDITION} THEN 1 ELSE 0 END), 0)::BIGINT FROM {JOINED}"),
}  # fmt: skip


def derive_table(draw: Draw, source: Relation, columns: dict[str, Column]) -> Relation:
    items = ", ".join(f"{column.sql} AS {name}" for name, column in columns.items())
    where = f" WHERE {predicate(draw, source)}" if draw.chance(0.3) else ""
    # Both tables have a `k`, so an expression that named it would be ambiguous in a join.
    visible = [dataclasses.replace(column, sql=name) for name, column in columns.items() if name != "k"]
    return Relation(f"SELECT {items} FROM {source.sql}{where}", visible, source.rows, visible[:1])


def derive_tables(draw: Draw) -> tuple[Relation, Relation]:
    """The tables `t` and `u`. The second is tiny, so that a join on any key is small."""
    left = tables.relation(draw.size.prefix + draw.pick("sales", "returns", "items"))
    right = tables.relation(TINY.prefix + draw.pick("sales", "returns", "events", "customers", "items", "stores"))
    left_key, right_key = draw.pick(*[(a, b) for a, b in joinable(left, right) if a.kind == b.kind])
    a = value(draw, left, [it.kind for it in left.columns])
    kinds = {"b": [a.kind], "n": NUMBERS, "s": ["text"], "l": ["list"]}
    t = {"id": left.key[0], "k": left_key, "a": a} | {name: value(draw, left, it) for name, it in kinds.items()}
    u = {"uid": right.key[0], "k": right_key, "v": value(draw, right)}
    return derive_table(draw, left, t), derive_table(draw, right, u)


def expand(draw: Draw, pair: Pair) -> tuple[Relation, Relation]:
    """The shorthand and its long form, with the same tables, expressions and alternatives."""
    t, u = derive_tables(draw)
    a = next(it for it in t.columns if it.sql == "a")
    kinds = {"a": [a.kind], "b": [a.kind], "n": NUMBERS, "i": ["int"], "s": ["text"], "l": ["list"]}
    parts = {name: value(draw, t, it).sql for name, it in kinds.items()}
    # The literals of the calendar domain have several types, which one list cannot hold.
    parts["c"], parts["d"] = draw.some(LITERALS[a.kind] if a.domain == "calendar" else literals(a), 2, 2)
    parts |= {name: f"({predicate(draw, t)})" for name in "pq"}
    parts["aggregate"] = aggregate(draw, t, is_final=False).sql
    position = draw.rng.getrandbits(32)

    def choose(found: re.Match[str]) -> str:
        alternatives = found[1].split("|")
        return alternatives[position % len(alternatives)]

    def fill(template: str) -> Relation:
        body = re.sub(r" +", " ", re.sub(r"«([^»]*)»", choose, template))
        ctes = f"t AS ({t.sql})" + (f", u AS ({u.sql})" if re.search(r"\bu\b", body) else "")
        return Relation(f"WITH {ctes} {string.Template(body).substitute(parts)}", [], 0, [])

    return fill(pair.short), fill(pair.long)
