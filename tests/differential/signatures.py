"""What the parameters of functions take, and the forms of operators and of calls with unusual syntax.

The registry gives only the names of parameters. One that is not listed here takes any type for which
DuckDB binds the call, so a new function usually needs no entry.
"""

import dataclasses
import re

from .tables import TIME_ZONES


@dataclasses.dataclass(frozen=True)
class Parameter:
    """It takes one of the `constants`, or else a value whose type matches `types` and that meets `condition`."""

    types: str = ""
    condition: str = "true"
    constants: tuple[str, ...] = ()


def strings(*values: str) -> Parameter:
    return Parameter(constants=tuple(f"'{value}'" for value in values))


def constants(*values: object) -> Parameter:
    return Parameter(constants=tuple(map(str, values)))


ANY = ".*"
INTEGER = "U?(TINY|SMALL|BIG|HUGE)INT|INTEGER"
NUMBER = rf"{INTEGER}|DECIMAL\(\d+,\d+\)|FLOAT|DOUBLE"
DATE = r"DATE|TIMESTAMP\w*"
LIST = r".*\]"
# A value of these types may meet one of another type in the same group.
GROUPS = [NUMBER, DATE, "VARCHAR|ENUM.*", rf"({NUMBER})\[\]", r"STRUCT.*\)"]
UNITS = ["decade", "year", "quarter", "month", "week", "day", "hour", "minute", "second", "millisecond", "microsecond"]

# By the name of the parameter, or by `function.parameter`. The first pattern that matches counts.
PARAMETERS = {
    r".*like_escape\.pattern|like": strings("a%", "%b%", "_", "%$%_", "b$%$_", "%É", "", "%"),
    r"(parse_.*|path_join)\.path": strings("", "a", "/a/b.c", "a/b/", "a\\b.tar.gz", "/", "../.x"),
    r"parse_.*\.separator": strings("both_slash", "forward_slash", "backslash"),
    r"parse_formatted_bytes\.string": strings("1.5 KiB", "12 MB", "0 bytes", "3GB"),
    r"(unhex|from_base64)\.string": strings("", "6869", "00ff", "C3A9"),
    r"to_time\.value": strings("02:30:00", "23:59:59.999999"),
    r"unbin\.string": strings("", "01100001", "1", "1111111100000000"),
    r"(try_)?strptime\.string": strings("2024-02-29", "31/01/2024 23:59:58", "Mar 10, 2024 02:30 PM", "2024-02-30"),
    r"format\.template": strings("{}", "{} and {}", "{1}{0}", "{:>6}|", "{:.2f}", "{:05d}"),
    r"printf\.template": strings("%s", "%d%%", "%5s|%-5s|", "%.2f", "%05d %x"),
    r"list_aggregate\.name": strings("sum", "min", "max", "count", "avg", "first", "last", "median", "string_agg"),
    r"array_quantile_cont\.fraction": constants(0, 0.25, 0.5, 0.9, 1),
    r"struct_extract\.field": strings("a", "b", "c"),
    r"(time_bucket|date_bin)\.width": constants(*(f"INTERVAL '{it}'" for it in ["15 minutes", "1 day", "1 week", "3 months"])),
    r"time_bucket\.start": constants("DATE '2000-01-05'", "TIMESTAMP '2024-02-01 00:10:00'", "INTERVAL 5 MINUTE", "'Asia/Kolkata'"),
    r"(age|date_?(diff|sub))\.(start|end)": Parameter(f"{DATE}|TIME"),
    r"(list_resize)\.fill": Parameter(ANY),
    r"(arg_?m.*|lttb|m(in|ax)|ntile|nth_value|approx_top_k)\.[nk]": constants(1, 2, 3, 7),
    r"json_(get_.*|as_text|keys)\.key": strings("a", "b", "z"),
    r"array_replace.*\.(old|new)": Parameter(ANY),
    r"(array_(add|subtract)|.*(distance|product)|list_cosine_similarity)\.[ab]": Parameter(rf"({NUMBER})\[3?\]"),
    r"(timezone.*|to_local_time)\.timestamp": Parameter(r"TIMESTAMP\w*"),
    r"bar\.width": constants(1, 8, 20),
    r"(json_group_object|map_.*)\.key": Parameter("VARCHAR"),
    r"map_.*\.value": Parameter(INTEGER),
    r"json_(contains|insert|replace|set)\.value": Parameter("JSON"),
    r"date\.value": Parameter(f"{DATE}|VARCHAR"),
    r"(arg_?m.*|array_agg|first|last|string_agg)\.key|map\.values": Parameter(".+"),
    r"date_part\.part": strings(*UNITS, "dow", "isodow", "doy", "isoyear", "epoch"),
    "part": strings(*UNITS),
    "format": strings("%Y-%m-%d", "%d/%m/%Y %H:%M:%S", "%b %d, %Y %I:%M %p", "%y%j %a %A %B", "%H:%M:%S.%f", "%G-%V-%u %U %W"),
    "zone": strings(*TIME_ZONES, "Asia/Kolkata"),
    "pattern": strings("a", "", "[a-c]+", "(a)(b)?", "^.", r"\d+", r"\s", r"(\w)\W", "b*", "a|$", "[^,]*", "(?i)É"),
    "flags": strings("i", "g", "s", "c", "gi"),
    "group": constants(0, 1, 2),
    "names": constants("['x']", "['x', 'y']"),
    "algorithm": strings("md5", "sha256"),
    "escape": strings("$", ""),
    "path": strings("$", "a", "$.a", "$.b.a", "$[0]", "$[#-1]", "$.a[2].b", "/a/1", "$.z"),
    "structure": strings('"VARCHAR"', '["BIGINT"]', '{"a": "BIGINT"}', '{"a": "VARCHAR", "b": {"a": "DOUBLE"}}'),
    "direction": strings("ASC", "DESC"),
    "nulls": strings("NULLS FIRST", "NULLS LAST"),
    "fraction": constants(0, 0.25, 0.5, 0.9, 1, "[0.25, 0.5]"),
    "number_type": constants("TINYINT", "BIGINT", "UBIGINT", "DECIMAL(9, 1)", "FLOAT", "DOUBLE"),
    "time_type": constants("DATE", "TIME", "TIMESTAMP", "TIMESTAMPTZ"),
    "radix": constants(2, 10, 16, 36),
    "dimension": constants(1),
    "sample_size": constants(1000),
    "year": constants(1969, 2000, 2024),
    "month": constants(1, 2, 12),
    "day": constants(1, 10, 29),
    "hour|minute": constants(0, 2, 23),
    "second": constants(0, 30, 59.5),
    # Large values would make huge results.
    "n|k|count|length|min_length|start|stop|step|first|last|index|offset|decimals|bits": Parameter(INTEGER, "{} BETWEEN -20 AND 20"),
    "string|search|characters|separator|replacement|null_string|fill|from|to|items": Parameter("VARCHAR"),
    "json|patch|old|new": Parameter("JSON"),
    "date|timestamp": Parameter(f"{DATE}|TIME|INTERVAL"),
    "blob": Parameter("BLOB"),
    "interval": Parameter("INTERVAL"),
    "condition|trim_extension": Parameter("BOOLEAN"),
    "list|keys|values": Parameter(LIST),
    "indexes": Parameter(rf"({INTEGER})\[\]"),
    "mask": Parameter(r"BOOLEAN\[\]"),
    "struct": Parameter(r"STRUCT.*\)"),
    "map": Parameter(r"MAP.*\)"),
    "number": Parameter(NUMBER),
    "integer": Parameter(INTEGER),
}  # fmt: skip


def parameter(names: tuple[str, ...], name: str) -> Parameter:
    keys = [name, *(f"{function}.{name}" for function in names)]
    matching = (it for pattern, it in PARAMETERS.items() if any(re.fullmatch(pattern, key) for key in keys))
    return next(matching, Parameter(ANY))


# These replace the forms of the registry. A form that is a query reads `$rows`; its result must be exact.
IRREGULAR = {
    "list_transform": ["@(<list>, lambda x: [x, <element>])", "@(<list>, lambda x, i: i + <integer>)"],
    "list_filter": ["@(<list>, lambda x: x >= <element>)", "@(<list>, lambda x, i: i > 1 OR <condition>)"],
    "list_reduce": ["@(<list>, lambda total, x: greatest(total, x))", "@(<list>, lambda total, x: total + x, <element>)"],
    "list_first": ["@(<list>)"],
    "json_object": ["@('a', <value>, 'b', <value>)"],
    "struct_pack": ["@(a := <value>, b := <value>)"],
    "struct_insert": ["@(<struct>, z := <value>)"],
    "struct_update": ["@(<struct>, b := <value>)"],
    "struct_contains": ["@(row(<a>, <b>), <c>)"],
    "struct_position": ["@(row(<a>, <b>), <c>)"],
    "switch": ["@(<integer>, MAP {1: 'one', 2: 'two'}, <string>)", "@(<string>, MAP {'a': 1, '': 2})"],
    "try": ["@(<string>::INTEGER)", "@(<integer>::TINYINT)"],
    "age": ["@(<end>, <start>)"],
    "decode": ["@(<blob>)"],
    "histogram": ["@(<x>)", "@(<integer>::BIGINT, [0, 2, 100])"],
    "histogram_exact": ["@(<integer>::BIGINT, [1, 2, 12])"],
    "listagg": ["@(<x>, <separator>)"],
    "mode": ["WITH t AS (SELECT <x> AS x FROM $rows) SELECT count(*) FROM t WHERE x IN (SELECT @(x) FROM t)"],
    "struct_extract_at": ["@(<struct>, 1)", "@(<struct>, 2)"],
    "regexp_escape": ["regexp_full_match(<string>, @(<search>))"],
    "count": ["@(<x>)", "@(*)"],
    "percentile_cont": ["SELECT @(0.25) WITHIN GROUP (ORDER BY <number>) FROM $rows"],
    "percentile_disc": ["SELECT @(<fraction>) WITHIN GROUP (ORDER BY <number>) FROM $rows"],
    "grouping": ["SELECT @(k), count(*) FROM (SELECT <x> AS k FROM $rows) GROUP BY ROLLUP (k)"],
    "grouping_id": ["SELECT @(k, l), count(*) FROM (SELECT <x> AS k, <y> AS l FROM $rows) GROUP BY CUBE (k, l)"],
    "unnest": ["SELECT id, @(<list>) FROM $rows"],
    "generate_subscripts": ["SELECT id, @(<list>, 1) FROM $rows"],
    "regexp_split_to_table": ["SELECT id, @(<string>, <pattern>) FROM $rows"],
    "json_each": ["SELECT s.id, key, value, type FROM (SELECT id, <json> AS j FROM $rows) s, @(j)"],
    "json_tree": ["SELECT s.id, fullkey, atom, type FROM (SELECT id, <json> AS j FROM $rows) s, @(j)"],
}  # fmt: skip

PAIRS = "WITH t AS (SELECT id, <a> AS a, <b> AS b FROM $rows)"
OPERATORS = {
    "add": ["(<a> + <b>)", "(<date> + <interval>)", "(<date> + <n>)"],
    "subtract": ["(<a> - <b>)", "(<date> - <interval>)", "(- <x>)"],
    "multiply": ["(<a> * <b>)", "(<interval> * <n>)"],
    "divide": ["(<a> / <b>)", "(<integer> // <integer>)", "(<a> % <b>)"],
    "bitwise": ["(<a> & <b>)", "(<a> | <b>)", "(<integer> << <n>)", "(<integer> >> <n>)"],
    "concatenate": ["(<a> || <b>)"],
    "equal": ["(<a> = <b>)", "(<a> <> <b>)", "(<a> IS DISTINCT FROM <b>)"],
    "less": ["(<a> < <b>)", "(<a> >= <b>)", "(<a> BETWEEN <b> AND <c>)"],
    "in": ["(<a> IN (<b>, <c>))", "(<a> NOT IN (<b>, <c>))"],
    "logic": ["(<condition> AND <condition>)", "(<condition> OR NOT <condition>)", "(<x> IS NULL)"],
    "match": ["(<string> LIKE <like>)", "(<string> NOT ILIKE <like>)", "(<string> ~ <pattern>)"],
    "case": ["CASE WHEN <condition> THEN <a> ELSE <b> END", "CASE <a> WHEN <b> THEN 1 WHEN <c> THEN 2 END"],
    "list": ["[<a>, <b>]"],
    "subscript": ["(<list>)[<index>]", "(<string>)[<index>]", "(<list>)[<first>:<last>]", "(<string>)[<first>:<last>]",
                  "(<map>)[<string>]", "(<struct>).b"],
    "arrow": ["(<json> -> <path>)", "(<json> ->> <path>)"],
    "at time zone": ["(<timestamp> AT TIME ZONE <zone>)"],
    "cast to string": ["CAST(<x> AS VARCHAR)"],
    "cast": ["CAST(<number> AS <number_type>)", "TRY_CAST(<number> AS <number_type>)", "TRY_CAST(<string> AS <number_type>)",
             "CAST(<timestamp> AS <time_type>)", "CAST([<number>] AS <number_type>[])"],
    "set operation": [f"{PAIRS} SELECT a FROM t WHERE id % 7 < 2 {it} SELECT b FROM t WHERE id % 11 = 0"
                      for it in ("UNION ALL", "UNION", "EXCEPT", "INTERSECT", "EXCEPT ALL")],
    "join": [f"{PAIRS} SELECT l.id, count(r.id), sum(r.id) FROM t l LEFT JOIN t r ON l.a {it} r.b GROUP BY l.id"
             for it in ("=", "IS NOT DISTINCT FROM", "<")],
    "in subquery": [f"{PAIRS} SELECT id, a IN (SELECT b FROM t r WHERE r.id {it}) FROM t l" for it in ("< 9", "< l.id")],
    "group": ["SELECT min(id), count(*) FROM $rows GROUP BY <x>", "SELECT id, count(*) OVER (PARTITION BY <x>) FROM $rows"],
    "sort": ["SELECT id, rank() OVER (ORDER BY <x>) FROM $rows", "SELECT id FROM $rows ORDER BY <x> DESC, id LIMIT 25"],
    "distinct on": ["SELECT DISTINCT ON (a) id FROM (SELECT id, <x> AS a, <y> AS b FROM $rows) ORDER BY a, b, id"],
}  # fmt: skip
