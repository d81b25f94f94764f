"""Templates for work that a plan does once for several uses. `shapes` describes the notation."""

from .model import SMALL, Shape

SUMMARY = "SELECT store, tag, flag, $aggregate(s:sales) AS x, count(*) AS n, sum(price) AS p FROM $sales s GROUP BY store, tag, flag"
JOINED = "SELECT s.store, i.tag, s.flag, s.day AS x, s.id AS n, s.price AS p FROM $sales s «|LEFT» JOIN $items i ON s.item = i.item"
RANKED = "SELECT store, tag, flag, parts AS x, row_number() OVER (PARTITION BY item ORDER BY id) AS n, price AS p FROM $sales"
CONDITION = "«true|store = 1|store IN (2, 3)|store IS NULL|store > 4 AND flag|tag = 'a'|upper(tag) = 'AB' AND store < 9|n = 2|p > 3 OR flag»"
USE = f"SELECT store, count(«*|x|tag»), «max(n)|min(n)» FROM c WHERE {CONDITION} GROUP BY store"
TOTALS = "SELECT store, tag, flag, count(*) AS n FROM $sales GROUP BY store, tag, flag"
SIMPLE_CROSSTAB = ", ".join(f"sum(CASE store WHEN {number} THEN «price|nullif(price, price)» ELSE 0 END)" for number in range(6))
STEP = "«SELECT a.k, a.v + coalesce(b.v, 0) AS v FROM c{0} a LEFT JOIN c{0} b ON b.k = a.k - 1|SELECT k, v - m AS v FROM c{0} JOIN (SELECT k % 3 AS g, min(v) AS m FROM c{0} GROUP BY g) ON k % 3 = g»"
CLEANING = "SELECT id, CASE WHEN k > {0} THEN k - 1 ELSE k END AS k FROM c{0}"
TERM = "«note|note|note|code» «LIKE|ILIKE» '%«abc|AB%0 1|F00|e 7|KEY 1|k%2»%'"
PATTERN = "'«^(.*?)a(.*?) (.*)|([a-c]+)(f)?(.*?)1|(?i)([AB])+(.)(x)?»'"


def chain(step: str, count: int) -> str:
    return "".join(f", c{number + 1} AS ({step.format(number)})" for number in range(count))


def crosstab(function: str, condition: str, value: str) -> str:
    return ", ".join(f"{function}(CASE WHEN {condition.format(number)} THEN {value} «||ELSE 0» END)" for number in range(5))


SHAPES = {
    "copied_subquery": Shape("SELECT id, coalesce((SELECT store FROM $sales WHERE store = «1|2» LIMIT 1), id) FROM $returns"),
    "cte_with_filters": Shape(f"WITH c AS «||MATERIALIZED» («{SUMMARY}|{JOINED}|{RANKED}») {USE} UNION ALL {USE} «|UNION ALL {USE}»"),
    "cte_spilled": Shape(f"WITH c AS («{JOINED}|{RANKED}») {USE} UNION ALL SELECT store, count(x), max(n) FROM c GROUP BY store", setting="spill"),
    "cte_in_subqueries": Shape(f"WITH c AS ({SUMMARY}) SELECT store, tag, n FROM c a WHERE «n > (SELECT avg(n) FROM c b WHERE b.store = a.store)|n «|NOT» IN (SELECT n + 1 FROM c WHERE {CONDITION})|EXISTS (FROM c b WHERE b.tag = a.tag AND b.n > a.n)»"),
    "repeated_subquery": Shape(f"SELECT a.store, a.n, b.n FROM ({TOTALS}) a JOIN ({TOTALS}) b ON a.store = b.store + 1 AND a.tag = b.tag WHERE a.n > «1|5» «|AND b.flag»"),
    "shared_quantiles": Shape("SELECT «store, |flag, |cust, |»median(weight), quantile_cont(weight, «0.25|0|1»), quantile_cont(«weight|qty», 0.75), quantile_cont(qty, 0.5), count(*) FROM $sales «||WHERE id < 0» GROUP BY ALL"),
    "shared_quantiles_spilled": Shape("SELECT «flag, |»median(weight), quantile_cont(weight, 0.25) FROM $sales GROUP BY ALL", setting="spill"),
    "simple_crosstab": Shape(f"SELECT «tag, |store, |»{SIMPLE_CROSSTAB} FROM $sales «||WHERE id < 0|WHERE store = 1» GROUP BY ALL"),
    "cte_chain": Shape(f"WITH c0 AS (SELECT item AS k, count(*) AS v FROM $sales GROUP BY k){chain(STEP, 4)} SELECT k, v FROM c4 «|WHERE k < 30|WHERE v > 2»"),
    "cleaning_chain": Shape(f"WITH c0 AS (SELECT id, qty::BIGINT AS k FROM $returns){chain(CLEANING, 9)} SELECT id, k FROM c9 WHERE k > 3 «|AND id % 2 = 0|AND id < 900»"),
    "computed_crosstab": Shape(f"SELECT «tag, |flag, |»«{crosstab('sum', 'store = {}', 'qty * cust')}|{crosstab('sum', 'qty > {} AND flag', 'price * 2')}|{crosstab('max', 'id = {}', 'id + 9223372036854775803')}» FROM $sales «|WHERE id < 0» GROUP BY ALL"),
    "search_terms": Shape(f"SELECT id FROM $sales WHERE «|NOT» ({TERM} OR {TERM} «|OR {TERM}»)"),
    "regexp_groups": Shape(f"SELECT id, r.a, r.b, «r.c|length(r.c)» FROM (SELECT id, regexp_extract(«note|code», {PATTERN}, ['a', 'b', 'c']) AS r FROM $sales) «|WHERE r.b <> ''»", SMALL),
    "regexp_filter": Shape("SELECT id, regexp_extract(note, '(.*?)a(.*?) ', 1) FROM $sales WHERE «|flag AND» regexp_extract(note, '(.*?)a(.*?) ', 2) «<>|>» 'b' «|AND qty > 0»", SMALL),
    "regexp_calls": Shape("SELECT id, regexp_extract(note, '(.*?)a(.*?) ', 1), regexp_extract(note, '(.*?)a(.*?) ', «0|2») FROM $sales", SMALL),
    "latest_row": Shape("SELECT DISTINCT ON (item) item, id, tag FROM $sales ORDER BY item, «ts DESC|price|odd DESC NULLS FIRST|code», id"),
    "filter_of_outer_join": Shape("SELECT s.id, i.item FROM $sales s «LEFT|RIGHT|FULL» JOIN (FROM $items WHERE qty > 5) i ON s.item = i.item WHERE «upper(i.tag) = 'A'|concat(i.tag, 'x') = 'x'|coalesce(i.qty, 9) > «8|9»|length(i.tag) > s.store|abs(s.qty) = 2 OR i.qty = 7|greatest(i.qty, s.qty) > 20»", SMALL),
}  # fmt: skip
