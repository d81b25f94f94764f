"""Templates for scans: nested columns, dictionaries and repeated strings. See `shapes` for the notation."""

from .model import LARGE, SMALL, Shape

WHERE = "«|WHERE qty > 25|WHERE buyer.home.city = 'c7'|WHERE buyer.age < 30 AND buyer.home IS NOT NULL|WHERE buyer IS NULL|WHERE labels['os'] = 'v2'|WHERE lines[1].units > 4»"
ON_CODES = (
    "«sensor «=|<>|>» 2|level «=|<>|<|>=» «14|150»|level «|NOT» IN (7, 28, 299)|«level|state» IS «|NOT» NULL|level IS DISTINCT FROM 14"
    "|state «=|<>|>» '«|a|thirteen byte»'|state «|NOT» LIKE '%prefix%'|coalesce(state, 'a') = 'a'|code LIKE 'k1%'|$where(t:readings)»"
)
FILTERED = f"SELECT count(*), sum(id), count(level), «sum(level)|max(state)|min(code)» FROM $readings t WHERE {ON_CODES} «||AND {ON_CODES}|OR {ON_CODES}»"

SHAPES = {
    "dictionary_filters": Shape(" UNION ALL ".join([f"SELECT COLUMNS(*)::VARCHAR FROM ({FILTERED})"] * 4), LARGE),
    "dictionary_rows": Shape(f"SELECT id, «level, state|sensor, code|price» FROM $readings t WHERE {ON_CODES} «|AND {ON_CODES}»", SMALL),
    "repeated_csv_strings": Shape(f"SELECT «state|tag|code|state, tag|tag, sensor|upper(state)», count(*), «sum(qty)|max(state)|count(DISTINCT tag)» FROM $readings t «|WHERE {ON_CODES}» GROUP BY ALL", LARGE, "csv"),
    "memory_table": Shape("SELECT id, code FROM $sales WHERE qty > «0|20» «|$first(900)»", SMALL, "memory-tables"),
    "divided_row_groups": Shape("SELECT id, «qty|md5(code)» FROM «$events|$returns» WHERE md5(code || id) LIKE '«0|a1»%' «|AND qty > 0»", LARGE, "threads-64"),
    "divided_for_aggregate": Shape("SELECT «tag, |»count(*), max(md5(code)) FROM «$events|$returns» GROUP BY ALL", LARGE, "threads-64"),
    "shared_scan": Shape("SELECT count(*), sum(id), max(code) FROM «$events|$returns|$sales» WHERE id «>|<|>=» «0|5000|20000» «|AND qty > 0»", LARGE, "low-thresholds"),
    "proven_ranges": Shape("SELECT count(*), sum(id) FROM $sales WHERE «id >= 0|id BETWEEN 3000 AND 90000|day > DATE '1990-01-01'|day IS NOT NULL|code >= ''|qty < 1000|price <= 100000» «|AND id < 50000|AND tag IS NOT NULL»", LARGE),
    "strings_of_ranges": Shape("SELECT «strftime(day, '%Y-%m')|strftime(day, '%d.%m.%Y')|concat('n', qty)|md5(store::VARCHAR)», count(*), sum(id) FROM $sales GROUP BY 1", LARGE),
    "struct_leaves": Shape(f"SELECT «buyer.home.city|labels['os']|lines[2].sku», count(«buyer|buyer.home|labels»), max(«buyer.home.area|buyer.age|buyer.visits[2]») FROM $baskets {WHERE} GROUP BY 1"),
    "unnested_leaves": Shape(f"SELECT «x.sku|buyer.home.city|x IS NULL», count(*), max(«x.units|len(x.sizes)») FROM (SELECT buyer, unnest(lines) AS x FROM $baskets {WHERE}) GROUP BY 1"),
    "lambda_leaves": Shape(f"SELECT id, «len(lines)|[x.units + buyer.age FOR x IN lines][1]|[x.sku FOR x IN lines IF x.units > 3][1]|[len([y FOR y IN lines IF y.sku < x.sku]) FOR x IN lines][1]» FROM $baskets {WHERE}"),
    "window_leaves": Shape(f"SELECT id, «buyer.home.area|lines[1].sku», «rank()|max(lines[1].units)» OVER (PARTITION BY buyer.home.city ORDER BY buyer.age, id) AS r FROM $baskets {WHERE} «|QUALIFY r <= 2»"),
    "sorted_leaves": Shape(f"SELECT id, lines[1].sku, buyer.home.city FROM (FROM $baskets {WHERE} ORDER BY «lines[1].units|buyer.age», id LIMIT «5|700»)"),
    "joined_leaves": Shape("SELECT a.id, a.lines[1].sku, b.«lines[1].units|buyer.home.city» FROM $baskets a «|LEFT|RIGHT» JOIN $baskets b ON a.buyer.age + a.id = b.id «|AND a.lines[2].units > b.lines[2].units»"),
    "whole_nested": Shape(f"SELECT id, to_json(«buyer|buyer.home|lines|lines[1]|labels»)::VARCHAR FROM $baskets {WHERE}"),
}  # fmt: skip
