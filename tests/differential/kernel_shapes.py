"""Templates for the kernels of dates, time zones and decimals. `shapes` describes the notation."""

from .model import Shape

TIME = "«day|due|clock|moment»"
FORMATS = ["%d/%m/%Y %H:%M:%S", "%b %d, %Y %I:%M %p", "%y%m%d", "%Y-%m-%dT%H:%M:%S.%f"]
ROUND_TRIP = "|".join(f"strptime(strftime(clock, '{it}'), '{it}')" for it in FORMATS)

SHAPES = {
    "calendar_kernels": Shape(f"SELECT cust, date_part('«year|quarter|month|week|day|doy|dow|isodow|hour|minute»', {TIME}), date_trunc('«year|quarter|month|week|day»', {TIME})::DATE FROM $customers"),
    "interval_kernels": Shape("SELECT cust, due «+|-» «30|(cust % 400)::INTEGER», clock «+|-» INTERVAL '«13 months|1 month 1 day|90 minutes»', moment AT TIME ZONE '«America/New_York|Australia/Lord_Howe»' FROM $customers"),
    "parsing_kernels": Shape(f"SELECT cust, «{ROUND_TRIP}», «due|clock»::VARCHAR::«DATE|TIMESTAMP» FROM $customers"),
    "dictionary_functions": Shape("SELECT cust, «length(trim(tag))|replace(tag, 'a', '')|coalesce(left(tag, 2), 'none')» FROM $customers"),
    "decimal_parsing": Shape("SELECT cust, TRY_CAST(price::VARCHAR AS DECIMAL(«9, 1|12, 2|30, 6»)) FROM $customers"),
    "shift_by_table": Shape("SELECT cust, (TIMESTAMP '2024-01-28' + to_hours(cust % 900)) «+|-» INTERVAL '«1 month|13 months 2 days»' FROM $customers"),
    "decimal_kernels": Shape("SELECT cust, round(«price|price * price», «0|1»), «floor|ceil»(price), price::«INTEGER|BIGINT|DOUBLE|DECIMAL(9, 1)» FROM $customers"),
    "masked_sums": Shape("SELECT cust % «3|40», sum(nullif(cust % 50, 7))::BIGINT, sum(price) FILTER (WHERE cust % «2|40» <> 1) FROM $customers GROUP BY 1"),
}  # fmt: skip
