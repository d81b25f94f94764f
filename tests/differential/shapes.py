"""Templates for the rules, operators and edge cases that random queries reach too rarely.

The shapes take turns, so that even a short run has each of them. In a template:

    «a|b|c»               one of the alternatives; they may nest
    $sales                the table of that name, in the size of the query
    $where(t:sales)       a random predicate on the table `sales` with the alias `t`
    $aggregate(t:sales)   a random aggregate call
    $frame(5)             a random RANGE frame with this offset
    $first(20)            a LIMIT that takes the first rows of the files

The result must be exact. Its order is compared as far as it has the sort keys. A table name is never an alias.
"""

import dataclasses
import re

from . import distinct_shapes, join_shapes, kernel_shapes, moving_shapes, nested_shapes, scan_shapes, sharing_shapes, tables
from .aggregates import aggregate
from .clock_changes import unambiguous_key
from .expressions import predicate
from .model import LARGE, SMALL, Draw, Relation, Shape, for_oracle
from .windows import frame

INTERVAL = "«INTERVAL 1 MONTH|INTERVAL 1 MONTH|INTERVAL 1 DAY|INTERVAL 36 HOUR|INTERVAL '1 month 1 day'|INTERVAL 1 YEAR»"
CALL = "«count(*)|sum(price)|min(price)|max(code)»"
ZERO = "«odd * 0|-odd * 0|round(odd / 20)»"
# The labels are not in alphabetical order. Results are cast, because DuckDB returns an ENUM as a dictionary.
ENUMS = "SELECT id, qty, flag, region::ENUM('zebra', 'a', 'ab') AS x FROM $returns"
DOCUMENTS = "SELECT id, qty, flag, «json_object('n', qty, 'l', [tag, code], 'o', {'t': tag})|to_json({'n': qty, 'l': [tag, code], 'o': {'t': tag}})::VARCHAR::JSON» AS x FROM $returns"


def passed_on(rows: str) -> str:
    """A subquery whose column `v` has the logical type of the column `x` of `rows`."""
    return (
        f"(«SELECT id, qty, «x|CASE WHEN flag THEN x END|coalesce(CASE WHEN flag THEN x END, x)|[x, NULL][1]|unnest([x, x])» AS v FROM ({rows})"
        f"|SELECT id, qty, «l[2]|unnest(l)» AS v FROM (SELECT id, qty, [NULL, x] AS l FROM ({rows}))"
        f"|WITH c AS ({rows}) SELECT id, qty, x AS v FROM c WHERE flag UNION ALL SELECT id, qty, x FROM c WHERE NOT flag»)"
    )


def through_field(rows: str) -> str:
    """Like `passed_on`, by way of a struct field."""
    return f"(SELECT id, qty, «s.f|s['f']|[s][1].f|s.l[1]» AS v FROM (SELECT id, qty, {{'f': x, 'l': [x]}} AS s FROM ({rows})))"


SHAPES = {
    # LIMIT inside subqueries
    "head_under_join": Shape("SELECT s.id, i.item FROM (SELECT * FROM $sales $first(«20|700|40000»)) s «JOIN|RIGHT JOIN» $items i ON s.item = i.item WHERE i.item % «3|5» = 1"),
    "head_under_in": Shape("SELECT id FROM (SELECT * FROM $events e «|WHERE $where(e:events)» $first(«30|900»)) WHERE store IN (SELECT «1|7»)"),
    "head_under_top_n": Shape("SELECT id FROM (SELECT id, price FROM $sales $first(«50000|90000»)) ORDER BY «id|price DESC, id» DESC LIMIT «1|9|600»", size=LARGE),
    "head_under_min": Shape("SELECT «min|max»(«id|price|day») FROM (SELECT * FROM «$sales|$returns» $first(«9|2500»))"),
    "head_of_one_file": Shape("SELECT o.store, e.id FROM (SELECT * FROM $stores WHERE qty > 0 AND year > 2021 AND flag = «true|false» $first(5)) o JOIN $events e ON o.store = e.store", setting="small-batches"),
    "first_groups": Shape(f"SELECT item, store, count(*) AS n FROM $sales s WHERE $where(s:sales) GROUP BY item, store ORDER BY n «|DESC» {for_oracle(', item, store')} LIMIT «5|70»"),
    "top_counts": Shape("SELECT k, «|sum(i),» count(«*|nullif(i % 7, 0)») AS n FROM (SELECT i, (CASE WHEN i % «3|40» = 0 THEN nullif(i % 1000 * (i % 13), 0) ELSE i END)«|::VARCHAR» AS k FROM range(600000) r(i)) GROUP BY k ORDER BY n DESC, k LIMIT «1|10|300» «|OFFSET 20»", setting="small-batches"),
    "shared_head": Shape("WITH c AS (SELECT store, sum(id) AS s FROM (SELECT * FROM $sales $first(70)) GROUP BY store) SELECT a.store, b.s FROM c a JOIN c b ON a.s = b.s AND a.store = b.store", size=LARGE, setting="csv"),
    "first_floats": Shape("SELECT DISTINCT odd FROM $sales ORDER BY odd «|DESC» LIMIT «1|3»"),
    "few_keys": Shape("SELECT count(*), sum(i.qty), min(i.code) FROM (SELECT * REPLACE (item::BIGINT AS item) FROM $items WHERE item < «20|90») i «SEMI|ANTI|LEFT» JOIN $sales s ON i.item = s.«id|cust» «|AND i.store = s.store|AND i.qty < s.qty»", size=LARGE, setting="cluster"),
    "constant_branch": Shape("SELECT 1 UNION ALL SELECT store FROM $customers, (SELECT count(*) AS n FROM $items WHERE qty > 0) WHERE n «<|>» store", size=LARGE, setting="cluster"),
    # Calendars and time zones
    "distribution": Shape("SELECT id, ntile(«3|100») OVER (ORDER BY qty, id), «percent_rank|cume_dist»() OVER (ORDER BY «qty|odd DESC|tag NULLS FIRST, day») FROM $sales", size=SMALL, setting="spill"),
    "range_timestamp": Shape(f"SELECT id, {CALL} OVER («|PARTITION BY flag» ORDER BY clock «|DESC» $frame({INTERVAL})) FROM $returns", setting="spill"),
    "range_timestamptz": Shape(f"SELECT id, {CALL} OVER («|PARTITION BY store» ORDER BY «moment «|DESC» $frame(INTERVAL «1 MONTH|36 HOUR|1 YEAR»)|{unambiguous_key('moment')} «|DESC» $frame(INTERVAL «1 DAY|'1 month 1 day'»)») FROM $events"),
    "range_date": Shape(f"SELECT id, {CALL} OVER (ORDER BY due «|DESC» RANGE BETWEEN INTERVAL «36 HOUR|1 MONTH» PRECEDING AND INTERVAL 12 HOUR «PRECEDING|FOLLOWING») FROM $sales"),
    "range_fraction": Shape(f"SELECT id, {CALL} OVER (ORDER BY price «|DESC» $frame(«0.015|0.007|1.995»)) FROM $sales"),
    "asof_converted": Shape("SELECT e.id, r.clock, r.price FROM $events e ASOF «|LEFT» JOIN $rates r ON «||e.store = r.store AND» e.moment «>=|>|<=|<» r.clock", size=LARGE),
    "asof_date": Shape("SELECT s.id, r.clock FROM $sales s ASOF «|LEFT» JOIN $rates r ON «|s.store = r.store AND» s.due «>=|<=» r.clock"),
    "zone_casts": Shape("SELECT cust, moment::«DATE|TIMESTAMP», clock::TIMESTAMPTZ, due < moment, clock >= moment FROM $customers c WHERE $where(c:customers)"),
    "far_dates": Shape("SELECT id FROM $events WHERE moment < CASE WHEN qty > «0|20» THEN DATE '9999-12-31' ELSE DATE '2024-03-31' END AND moment < (CASE WHEN qty > 5 THEN DATE '9999-12-31' ELSE DATE '2024-06-30' END)::TIMESTAMPTZ"),
    "nanoseconds": Shape("SELECT id FROM $events WHERE moment::TIMESTAMP::TIMESTAMP_NS < (CASE WHEN qty > «0|20» THEN DATE '2200-12-31' ELSE DATE '2024-03-31' END)::TIMESTAMP_NS"),
    "other_zone": Shape("SELECT cust, «clock AT TIME ZONE 'Asia/Kolkata'|hour(clock AT TIME ZONE 'America/New_York')», clock AT TIME ZONE 'Pacific/Auckland' FROM $customers"),
    "interval_keys": Shape("SELECT count(*), min(id) FROM $sales GROUP BY to_days(store) + to_hours(qty * «6|24»)"),
    # NULL, NaN and -0.0
    "not_in_nullable": Shape("SELECT count(*) FROM (SELECT coalesce(qty, 0) AS n FROM $sales) WHERE «nullif(n, 1)|CASE WHEN n > 2 THEN n END» NOT IN (SELECT m FROM range(«7|20», 23) r(m))"),
    "not_in_small": Shape("SELECT count(*), sum(qty) FROM $sales WHERE «item|nullif(item, 8)» NOT IN (SELECT «item|item|nullif(item, 1500)» FROM $items i WHERE $where(i:items))", size=LARGE),
    "not_in_column": Shape("SELECT count(*), sum(qty) FROM $sales WHERE item NOT IN (SELECT item FROM $items WHERE qty «>|<» 3)", size=LARGE),
    "not_in_constant": Shape("SELECT store FROM $stores WHERE coalesce(«9|99», qty) NOT IN (SELECT qty FROM $items i WHERE $where(i:items))"),
    "in_lists": Shape("SELECT id, «qty IN (1, 2) AND qty IN (4, 5)|qty NOT IN (1, 2) OR qty NOT IN (4, 5)|qty IN (store, 1) AND qty IN (item, 1)» FROM $sales"),
    "null_keys": Shape("SELECT count(*) FROM $customers c JOIN $stores s ON c.flag IS NOT DISTINCT FROM s.flag JOIN $stores o ON c.tag = o.tag"),
    "zero_join": Shape(f"SELECT count(*) FROM (SELECT {ZERO} AS x, item FROM $sales) a «|LEFT|FULL» JOIN (SELECT {ZERO} AS x, item FROM $items) b ON a.x = b.x AND a.item = b.item", size=SMALL, setting="spill"),
    "odd_in": Shape("SELECT count(*) FROM $sales WHERE odd «|NOT» IN (SELECT DISTINCT odd FROM $items «|WHERE odd IS NOT NULL»)", size=LARGE, setting="spill"),
    "zoned_in": Shape("SELECT count(*) FROM $events e WHERE «|NOT» EXISTS (SELECT 1 FROM $customers c WHERE c.moment = e.moment)", size=LARGE, setting="spill"),
    "zero_order": Shape(f"SELECT store, first(id ORDER BY x, id), last(id ORDER BY x DESC, id), list(id ORDER BY x, id)[3] FROM (SELECT store, id, {ZERO} AS x FROM $sales) GROUP BY store"),
    "zero_bounds": Shape("SELECT id FROM $sales WHERE odd «>|<» '-0.0'::DOUBLE AND odd «>=|<=» 0::DOUBLE"),
    "nan_pruning": Shape("SELECT id FROM $sales WHERE «odd|weight»::DOUBLE «<|<=|=» «-30|0»::DOUBLE"),
    # Types and functions
    "string_literals": Shape("SELECT cust, coalesce(«due|day|clock», '1900-01-01'), «coalesce(zip, '00000')|greatest(zip, '00500')|nullif(zip, '00041')» FROM $customers"),
    "shifted_sums": Shape("SELECT sum(price + 1), sum(price + «2|7»), sum(price::DOUBLE) > 0 FROM $returns"),
    "lossy_cast": Shape("SELECT id FROM $sales WHERE «price::INTEGER = 2|price::INTEGER <= 0|price::DECIMAL(9, 1) = 2.5»"),
    "nested_order": Shape("SELECT id, parts «<|>=» [«3|7», 2], parts IS DISTINCT FROM [store] FROM $sales WHERE list_count(parts) = len(parts)"),
    "map_lookup": Shape("SELECT id, m[«1|7»] FROM (SELECT id, map([item], [«tag|price»]) AS m FROM $sales WHERE item IS NOT NULL)"),
    "decimal_arithmetic": Shape("SELECT id, price * (1 - price) + «2|300», total - 1 FROM $sales"),
    "patterns": Shape("SELECT regexp_matches(«tag|code», '.*'), tag ~ '.*', count(*) FROM (SELECT tag, code FROM $returns UNION ALL SELECT tag, code FROM $events UNION ALL SELECT tag, code FROM $sales) WHERE regexp_replace(code, '[0-4]+', tag) < code GROUP BY ALL", size=LARGE, setting="threads-64"),
    "shadowed_field": Shape("SELECT id, qty, s['a'] FROM (SELECT id, «qty + 1|-qty» AS qty, s FROM (SELECT id, qty, {'a': price} AS s FROM $sales ORDER BY id LIMIT 900) WHERE qty > 0)"),
    "volatile": Shape("SELECT count(*) FROM $returns r WHERE random() BETWEEN -1 AND 2 AND $where(r:returns)"),
    "random_head": Shape("SELECT count(*) FROM (SELECT * FROM $items ORDER BY random() LIMIT «3|700»)"),
    # ENUM and JSON
    "enum_order": Shape(f"SELECT id, v::VARCHAR AS label FROM {passed_on(ENUMS)} ORDER BY v «|DESC», id LIMIT «3|200»"),
    "enum_extremes": Shape(f"SELECT qty, min(v)::VARCHAR, max(v)::VARCHAR, «first(id ORDER BY v, id)|list_sort(list(v))[1]::VARCHAR» FROM {passed_on(ENUMS)} GROUP BY qty"),
    "enum_window": Shape(f"SELECT id, rank() OVER (ORDER BY v «|DESC»), v «>|<=» min(v) OVER (PARTITION BY qty) FROM {passed_on(ENUMS)}"),
    "enum_field": Shape(f"SELECT «qty, min(v)::VARCHAR, max(v)::VARCHAR FROM {through_field(ENUMS)} GROUP BY qty|id FROM {through_field(ENUMS)} ORDER BY v, id LIMIT 9»"),
    "json_subscripts": Shape(f"SELECT id, («v['l'][«0|1|-1»]|v.o.t|v['o']»)::VARCHAR, «v['n']|v.n»::INTEGER FROM {passed_on(DOCUMENTS)}"),
    "json_operators": Shape(f"SELECT id, «v -> 'l' ->> «0|1»|v ->> '$.o.t'|(v -> 'l')[1]::VARCHAR», json_array(v)::VARCHAR FROM {passed_on(DOCUMENTS)} WHERE (v ->> 'n')::INTEGER > «0|20»"),
    "json_field": Shape(f"SELECT id, («v['l'][1]|v.o.t|json_array(v)»)::VARCHAR, v ->> 'n' FROM {through_field(DOCUMENTS)}"),
    # Aggregates
    "shared_cte": Shape("WITH g AS (SELECT «cust|item» AS k, $aggregate(s:sales) AS x, count(*) AS n FROM $sales s GROUP BY k) SELECT a.k, a.x, b.x FROM g a «|LEFT» JOIN g b ON a.k = b.k + 1 WHERE a.n > (SELECT min(n) FROM g)"),
    "eager_aggregate": Shape("SELECT i.code, i.tag, «sum(s.price)|count(s.qty)|max(s.day)», count(*) FROM $sales s JOIN $items i ON s.item = i.item GROUP BY ALL", size=LARGE),
    "rollup_distinct": Shape("SELECT store, tag, grouping(store, tag), count(DISTINCT «item|code»), median(qty) FROM $sales «|WHERE id % 2 = 3» GROUP BY «ROLLUP|CUBE» (store, tag)", size=SMALL, setting="spill"),
    "rollup": Shape("SELECT store, tag, sum(«price|qty»), count(*), min(day) FROM $sales GROUP BY «ROLLUP|CUBE» (store, tag)", size=LARGE),
    "partition_keys": Shape("SELECT year, region, «tag|flag», $aggregate(r:returns) FROM $returns r GROUP BY ALL", size=SMALL, setting="threads-3"),
    "cached_aggregate": Shape("SELECT «store|tag|due», sum(«price|qty|weight»), «min|max|count»(odd) FROM $sales GROUP BY ALL", size=SMALL, setting="reuse"),
    "cached_columns": Shape("SELECT «tag|store», max(«ts|price|code») FROM $customers GROUP BY ALL", size=LARGE, setting="csv-cached"),
    "distinct_count": Shape("SELECT store, count(DISTINCT «cust|code»), count(*), «sum(price)|max(odd)» FROM $sales GROUP BY store"),
    "pivot_total": Shape("SELECT " + ", ".join(f"«sum(CASE WHEN store = {store} THEN price END)|count(*) FILTER (store = {store})|max(code) FILTER (store = {store})»" for store in range(6)) + "«|, count(*)|, min(day) FILTER (qty > 0)» FROM $sales s «|WHERE $where(s:sales)»"),
    "pivot": Shape("SELECT tag, " + ", ".join(f"sum(CASE WHEN store = {store} THEN price END)" for store in range(6)) + " FROM $sales GROUP BY tag"),
    "derived_keys": Shape("SELECT due, CASE WHEN due > DATE '2024-03-30' THEN «year|month»(due) END, $aggregate(s:sales) FROM $sales s GROUP BY ALL"),
    "list_head": Shape("SELECT store, list(id ORDER BY «price|code|day DESC», id)[1:3] FROM $sales GROUP BY store", size=SMALL),
    "needless_order": Shape("SELECT store, count(qty ORDER BY «tag|day»), sum(price ORDER BY code) FROM $sales GROUP BY store"),
    "keys_over_join": Shape("SELECT store, count(*) FROM (SELECT x.store, i.tag FROM $items i, (SELECT store FROM $stores GROUP BY store) x GROUP BY x.store, i.tag) GROUP BY store"),
    "constant_having": Shape("SELECT count(*), max(abs(qty)), min(price) FROM $sales HAVING (SELECT max(store) FROM $stores) > «5|50»"),
    "outer_aggregate": Shape("SELECT s.store, (SELECT count(*) FROM $items i WHERE i.qty = «min|max»(s.qty)) FROM $sales s GROUP BY s.store"),
    "correlated_cast": Shape("SELECT o.store, (SELECT «count(*)|sum(r.qty)» FROM $returns r WHERE «r.clock::DATE = o.due|r.price::INTEGER = o.qty|r.qty = o.year - 2020») FROM $stores o"),
    # Joins
    "least_of_group": Shape("SELECT i.item, i.price FROM $items i JOIN (SELECT cust, «min|max»(qty) AS qty FROM $sales GROUP BY cust) g ON i.item = g.cust AND i.qty = g.qty WHERE i.store = «1|2»", size=LARGE),
    "left_then_inner": Shape("SELECT i.tag, count(*), sum(r.qty) FROM $sales s LEFT JOIN $returns r ON s.id = r.id JOIN $items i ON s.item = i.item WHERE i.store = «2|4» GROUP BY ALL", size=LARGE),
    "star": Shape("SELECT o.tag, count(*), sum(s.qty) FROM $sales s JOIN $customers c ON s.cust = c.cust JOIN $items i ON s.item = i.item JOIN $stores o ON i.store = o.store WHERE o.store = «2|4» GROUP BY ALL", size=SMALL),
    "outer_then_inner": Shape("SELECT s.id, i.tag FROM $sales s LEFT JOIN $returns r ON s.id = r.id JOIN $items i ON r.item = i.item WHERE $where(i:items)", size=SMALL),
    "band_join": Shape("SELECT i.item, count(r.id) FROM $items i «|LEFT» JOIN $returns r ON r.price >= i.price AND r.price < i.price + «0.05|0.015» GROUP BY ALL", size=SMALL, setting="spill"),
    "literal_first": Shape("SELECT i.item, o.tag FROM $items i JOIN $stores o ON «3|4» = o.store AND i.store = o.store WHERE o.store IN (3, 4)"),
    "constant_outer": Shape("SELECT i.item, o.store FROM $items i LEFT JOIN $stores o ON i.store = o.store AND o.store = «1|2» ORDER BY o.store «|DESC», i.item LIMIT 30"),
    "empty_branch": Shape("SELECT count(*), sum(qty) FROM (SELECT 'a' AS kind, qty FROM $sales UNION ALL SELECT 'b', qty FROM $returns) WHERE kind = '«a|b»'"),
    "sorted_branches": Shape("SELECT qty, count(*) FROM ((SELECT qty FROM $sales ORDER BY «id|qty» DESC) UNION ALL (SELECT qty FROM $returns «|ORDER BY qty DESC»)) GROUP BY qty"),
    "union_chain": Shape("SELECT count(*), max(qty::DOUBLE + qty + qty::DOUBLE - qty) FROM (SELECT qty FROM $sales UNION ALL SELECT qty FROM $returns UNION ALL SELECT «qty|qty::DOUBLE» FROM $items UNION ALL SELECT qty FROM $sales)"),
    "partitioned_over_broadcast": Shape("SELECT count(*), count(o.tag) FROM (SELECT id, «count(*)|max(qty)::BIGINT» AS n FROM $sales GROUP BY id) s LEFT JOIN $stores o ON s.n = o.store FULL JOIN $events e ON s.id = e.id", size=SMALL, setting="cluster"),
    "recursive": Shape("WITH RECURSIVE r(k, n) AS (SELECT store::BIGINT, 0::BIGINT FROM $stores UNION ALL SELECT i.qty::BIGINT, n + 1 FROM r JOIN $items i ON i.item = r.k WHERE n < «3|6») SELECT k, n FROM r"),
    "recursive_subquery": Shape("WITH RECURSIVE r(k, n) AS (SELECT store::BIGINT, 0::BIGINT FROM $stores UNION SELECT k + 1, n + 1 FROM r WHERE n < 4 AND «k < (SELECT max(k) FROM r)|k + 1 IN (SELECT k FROM r)|NOT EXISTS (FROM r v WHERE v.k = r.k + 2)») SELECT k, n FROM r"),
    "recursive_window": Shape("WITH RECURSIVE r AS (SELECT 1 AS n, 1::BIGINT AS k UNION ALL SELECT n + 1, row_number() OVER () FROM r WHERE n < «4|9») SELECT * FROM r"),
    # Sorts and windows
    "wide_top_n": Shape("SELECT * FROM $sales s «|WHERE qty > 0» ORDER BY «price|odd DESC|code|day DESC NULLS FIRST», id LIMIT «1|20|256»", size=LARGE),
    "long_top_n": Shape("SELECT id, code FROM $sales ORDER BY «qty|odd DESC|day NULLS FIRST», id LIMIT «500|3000»", size=SMALL, setting="spill"),
    "group_top_n": Shape("SELECT id FROM $sales QUALIFY «row_number|rank»() OVER (PARTITION BY «store|code» ORDER BY «price|odd DESC», id) <= «1|3»", size=SMALL),
    "wide_group_top_n": Shape("SELECT * FROM $sales «|WHERE qty > 0» QUALIFY «row_number|rank»() OVER (PARTITION BY «store|store, qty» ORDER BY «price|odd DESC|day», id) <= «1|3»", size=LARGE),
    "string_window": Shape("SELECT id, code, «lag|lead»(tag) OVER (ORDER BY id) FROM $events", size=SMALL),
    "constant_partition": Shape("SELECT id, «lag(id)|sum(qty)|rank()» OVER (PARTITION BY store ORDER BY id) FROM $sales WHERE store = «1|2»", setting="cluster"),
    "sorted_union": Shape("SELECT u.item, i.tag FROM (SELECT item FROM $sales UNION SELECT item FROM $returns) u LEFT JOIN $items i ON u.item = i.item UNION ALL SELECT qty, tag FROM $stores ORDER BY 1, 2", setting="cluster"),
    "ranked_groups": Shape("SELECT n, item, r FROM (SELECT count(*) AS n, item, «rank|dense_rank»() OVER (ORDER BY count(*)) AS r FROM $sales GROUP BY item ORDER BY n, item «|DESC» LIMIT «3|12»)"),
    "equal_partition_keys": Shape("SELECT a.id, row_number() OVER (ORDER BY a.id DESC, b.id), sum(b.id) OVER (PARTITION BY CASE WHEN b.qty > 0 THEN b.id END, a.id ORDER BY a.id DESC) FROM $sales a JOIN $events b ON a.id = b.id", setting="spill"),
    "unnest": Shape("SELECT id, unnest(parts) FROM $sales s WHERE $where(s:sales)"),
    # Computed keys and join conditions
    "spanning_key": Shape("SELECT a.id, d, count(*) FROM $returns a CROSS JOIN range(«2|4») b(d) JOIN $returns c ON a.qty «+|-» d = c.qty AND a.id + «0|1» = c.id GROUP BY a.id, d", SMALL),
    "computed_sort_key": Shape("SELECT id, rank() OVER (ORDER BY «abs(qty - id)|abs(id + qty)») FROM $returns", SMALL),
    "exists_on_field": Shape("WITH t AS (SELECT id, {'x': qty} AS s FROM $returns ORDER BY id LIMIT 50) SELECT id FROM t WHERE EXISTS (SELECT 1 FROM t u WHERE u.id = t.id + 40) OR EXISTS (SELECT 1 FROM t u WHERE u.s['x'] «<|>» t.id - 20)", SMALL),
    "volatile_join": Shape("SELECT count(*), count(b.id) FROM $returns a LEFT JOIN $returns b ON a.id = b.id + 1 AND random() BETWEEN «-1|1.5» AND 2", SMALL),
}  # fmt: skip
for module in (distinct_shapes, join_shapes, kernel_shapes, moving_shapes, nested_shapes, scan_shapes, sharing_shapes):
    assert SHAPES.keys().isdisjoint(module.SHAPES), f"{module.__name__} repeats the name of a shape"
    SHAPES |= module.SHAPES


def expand(draw: Draw, shape: Shape) -> Relation:
    def aliased(argument: str) -> Relation:
        alias, name = argument.split(":")
        whole = tables.relation(draw.size.prefix + name)
        columns = [dataclasses.replace(it, sql=f"{alias}.{it.sql}") for it in whole.columns]
        return Relation(name, columns, whole.rows, columns[:1])

    def first(count: str) -> str:
        draw.needs_file_order = True
        return f"{for_oracle('ORDER BY rowid')} LIMIT {count}"

    functions = {
        "where": lambda argument: predicate(draw, aliased(argument)),
        "aggregate": lambda argument: aggregate(draw, aliased(argument), is_final=False).sql,
        "frame": lambda argument: frame(draw, "RANGE", argument),
        "first": first,
    }
    def choose(found: re.Match[str]) -> str:
        return draw.pick(*found[1].split("|"))

    sql, count = shape.template, 1
    while count:
        sql, count = re.subn(r"«([^«»]*)»", choose, sql)
    sql = re.sub(r"\$(\w+)\(([^)]*)\)", lambda found: functions[found[1]](found[2]), sql)
    return Relation(re.sub(r" +", " ", sql.replace("$", draw.size.prefix)), [], 0, [])
