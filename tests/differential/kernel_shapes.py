"""Templates for the kernels of dates, time zones and decimals. `shapes` describes the notation."""

from .model import Shape

TIME = "«day|due|clock|moment»"
FORMATS = ["%d/%m/%Y %H:%M:%S", "%b %d, %Y %I:%M %p", "%y%m%d", "%Y-%m-%dT%H:%M:%S.%f"]
ROUND_TRIP = "|".join(f"strptime(strftime(clock, '{it}'), '{it}')" for it in FORMATS)

ROWS = ", ".join(f"({number}, {('NULL', '2', '1.25', '-0.5')[number % 4]}, 'row {number}')" for number in range(120))

SHAPES = {
    "calendar_kernels": Shape(f"SELECT cust, date_part('«year|quarter|month|week|day|doy|dow|isodow|hour|minute»', {TIME}), date_trunc('«year|quarter|month|week|day»', {TIME})::DATE FROM $customers"),
    "interval_kernels": Shape("SELECT cust, due «+|-» «30|(cust % 400)::INTEGER», clock «+|-» INTERVAL '«13 months|1 month 1 day|90 minutes»', moment AT TIME ZONE '«America/New_York|Australia/Lord_Howe»' FROM $customers"),
    "parsing_kernels": Shape(f"SELECT cust, «{ROUND_TRIP}», «due|clock»::VARCHAR::«DATE|TIMESTAMP» FROM $customers"),
    "dictionary_functions": Shape("SELECT cust, «length(trim(tag))|replace(tag, 'a', '')|coalesce(left(tag, 2), 'none')» FROM $customers"),
    "decimal_parsing": Shape("SELECT cust, TRY_CAST(price::VARCHAR AS DECIMAL(«9, 1|12, 2|30, 6»)) FROM $customers"),
    "shift_by_table": Shape("SELECT cust, (TIMESTAMP '2024-01-28' + to_hours(cust % 900)) «+|-» INTERVAL '«1 month|13 months 2 days»' FROM $customers"),
    "decimal_kernels": Shape("SELECT cust, round(«price|price * price», «0|1»), «floor|ceil»(price), price::«INTEGER|BIGINT|DOUBLE|DECIMAL(9, 1)» FROM $customers"),
    "cheap_case": Shape("SELECT id, «CASE WHEN tag = 'a' THEN note WHEN qty > 3 THEN «code|'a constant of some length'|NULL» «|ELSE note|ELSE 'x'» END|CASE WHEN flag THEN «price|NULL» WHEN store IN (1, 2) THEN 0.50 «|ELSE price» END|CASE WHEN flag THEN day ELSE DATE '2024-01-01' END» FROM $sales"),
    "time_buckets": Shape("SELECT id, time_bucket(INTERVAL «1 SECOND|7 MINUTE|1 HOUR|3 DAY», ts) FROM $sales"),
    "bucket_dates": Shape("SELECT id, time_bucket(INTERVAL «1|7» DAY, day)::DATE FROM $sales"),
    "constant_rows": Shape(f"SELECT «k, x, s|count(*), sum(x), max(s)» FROM (VALUES {ROWS}) v(k, x, s) «|JOIN $stores t ON t.store = k|WHERE x > 1»"),
    "remainders_and_branches": Shape("SELECT cust, «price % «7|0.25»|CASE WHEN cust % 3 = 0 THEN price * «2|price» «ELSE 0|» END|CASE store WHEN 1 THEN 'one' WHEN 2 THEN 'two' ELSE tag END|store::VARCHAR|flag::VARCHAR|microsecond(clock)» FROM $customers"),
    "left_constants": Shape("SELECT count(*), sum(c.cust)::BIGINT, sum(s.store)::BIGINT FROM $stores s «|LEFT|FULL» JOIN $customers c ON «c.note LIKE concat('%', s.tag, '%')|starts_with(c.tag, s.tag)|list_contains([s.store, s.qty], c.store)»"),
    "masked_sums": Shape("SELECT cust % «3|40», sum(nullif(cust % 50, 7))::BIGINT, sum(price) FILTER (WHERE cust % «2|40» <> 1) FROM $customers GROUP BY 1"),
}  # fmt: skip
