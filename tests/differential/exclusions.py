"""The functions and calls that are not compared with DuckDB, each with its reason."""

import re

# By reason: patterns for the names of the functions that are never called. One alias stands for all.
EXCLUDED = {
    "depends on the time or on chance": "random setseed uuid uuidv7 now ago current_.*",
    "describes the system, or has no value": "version typeof has_.*_privilege getenv getvariable error assert_true columns",
    "reads files or runs a query": """
        read_.* parquet_.* sniff.* check diff files glob loads partitions rejects sheets query query_table summary file_row_index
        input_file_name
    """,
    "has another algorithm, as documented": "hash approx_(distinct|quantile|top_k) list_approx_count_distinct",
    "is not in DuckDB, and has no short equivalent there": """
        approx_(median|percentile_.*) array_(any_match|dims|first|ndims|normalize) arrow_.* distribution from_unixtime get_field
        initcap json_(from_scalar|get|get_array|union_to_text) named_struct regexp_(instr|match) seeded_random sha(224|384|512)
        decimal_div sparkline struct substr_index to_timestamp_.* try_cast_to_type union_.* with_metadata
    """,
}

# For the conditions below.
MACROS = [
    "has_type(x, pattern) AS regexp_matches(typeof(x), pattern)",
    "shows(x, pattern) AS regexp_matches(x::VARCHAR, pattern)",
    "number(x) AS TRY_CAST(x::VARCHAR AS DOUBLE)",
    "utc_offset(x) AS timezone(TRY_CAST(x::VARCHAR AS TIMESTAMPTZ))",
    "is_skipped_time(x) AS x::VARCHAR::TIMESTAMPTZ::TIMESTAMP <> x::VARCHAR::TIMESTAMP",
    "has_equal_interval(x) AS has_type(x, 'INTERVAL') AND x::VARCHAR <> normalized_interval(x::VARCHAR::INTERVAL)::VARCHAR",
]
TO_STRING = "cast to string|concatenate|concat(_ws)?|format|printf|(list_)?string_agg|listagg|array_to_string"
TO_JSON = "to_json|json_(array|object|group_array|group_object)"
INTERPOLATING = "(list_)?(avg|median|mad|quantile_cont)|percentile_cont|fill"
STATISTICS = "corr|covar_.*|regr_.*|stddev.*|var.*|sem|skewness|kurtosis.*|fill|wavg|lttb"

# The rows in which a call is not compared: a pattern for the function or operator, and a condition that
# DuckDB evaluates. `$1` is the first argument, `$*` any argument, and `$0` the result.
DIFFERENCES = [
    # Several results are right.
    ("arg_?m(in|ax).*", "row_number() OVER (PARTITION BY $2 ORDER BY id) > 1"),
    ("lttb", "row_number() OVER (PARTITION BY $1 ORDER BY id) > 1 OR $1 = $2"),
    ("list_mode", "list_mode($1) IS DISTINCT FROM list_mode(list_sort($1))"),
    ("min|max|greatest|least|median|quantile_disc|histogram|entropy|set operation", "has_equal_interval($*)"),
    ("case|if|nvl2", "has_type($2, 'STRUCT') AND typeof($2) <> typeof($3)"),
    ("age", "is_skipped_time($*)"),
    ("(list_)?(avg|median|mad|quantile_cont)", "has_type($1, 'INTERVAL') AND shows($1, 'year|month|day')"),
    ("signbit", "isnan($1)"),
    ("add|subtract", "has_type($1, 'INTERVAL') AND has_equal_interval($0)"),
    # The rounding errors are large.
    (STATISTICS, "abs(number($*)) > 1e6"),
    ("fill", "has_type($1, 'DATE|TIMESTAMP_M?S')"),

    # docs/reference/duckdb-differences.md or a comment at the function lists these.
    ("sum|wavg", "abs(number($*)) > 1e16"),
    ("list_sum", "abs(number($0)) > 9e18"),
    ("corr|regr_slope", "isnan($0)"),
    ("json_keys", "json_type($1) <> 'OBJECT'"),
    ("json_keys", "json_type($1, $2) <> 'OBJECT'"),
    ("list_(concat|zip|intersect|resize)|concat(enate)?|add", "$* IS NULL"),
    ("string_split|string_to_array|array_to_string|(list_)?string_agg|listagg", "$2 IS NULL"),
    ("string_split|string_to_array|regexp_split_to_.*", "$1 = ''"),
    ("array_to_string", "list_count($1) = 0"),
    ("split_part|string_to_array", "$2 = ''"),
    ("overlay", "$4 < 0"),
    ("nth_value", "$2 < 0"),
    ("levenshtein|damerau_levenshtein|jaro_.*|hamming", "shows($*, '[^ -~]|^$')"),
    ("jaccard", "shows($*, '^$')"),
    ("regexp_.*|match", "shows($1, '[^ -~]') AND shows($2, '\\\\w')"),
    ("format", "has_type($*, 'DECIMAL')"),
    ("printf", "shows($1, '%x') AND number($3) < 0"),
    ("printf", "has_type($*, 'DECIMAL') AND shows($1, '%[.0-9]*f')"),
    (TO_STRING, "has_type($*, 'BLOB|TIME ZONE|MAP|STRUCT') OR shows($*, 'nan')"),
    (TO_JSON, "has_type($*, 'DECIMAL|BLOB|TIME|INTERVAL') OR shows($*, 'nan|inf')"),
    ("subtract", "has_type($*, 'TIME ZONE') AND utc_offset($1) <> utc_offset($2)"),
    ("date_?sub", "has_type($*, 'TIME ZONE') AND utc_offset($2) <> utc_offset($3)"),
    ("date_format|to_char", "shows($2, '%f')"),
    ("less|greatest|least", "has_type($*, 'ENUM') AND 'VARCHAR' IN (typeof($1), typeof($2))"),
    ("less|greatest|least", "has_type($*, 'ENUM') AND typeof($3) = 'VARCHAR'"),
    ("time_bucket", "shows($1, 'month|year') AND shows($3, '^\\d{4}-\\d\\d-(0[2-9]|[1-3]|01 .*[1-9])')"),
    ("time_bucket", "shows($1, 'month|year') AND has_type($2, 'TIME ZONE') AND has_type($3, 'DATE|TIMESTAMP')"),
    ("lead|lag", "has_type($1, 'STRUCT|TIMESTAMP_M?S') AND typeof($3) <> typeof($1)"),
    ("time_bucket", "has_type($2, 'DATE') AND has_type($3, 'INTERVAL') AND shows($3, ':')"),
    ("array_to_string|list_string_agg|list_aggregate", "has_type($1, 'DOUBLE|\\]\\[')"),
    ("list_aggregate", "has_type($1, 'STRUCT|MAP') AND shows($2, 'string_agg')"),
    ("any_value", "$1 IS NULL"),
    ("subtract", "has_type($1, 'TIME ZONE') AND has_type($2, 'INTERVAL') AND utc_offset($1) <> utc_offset($1 - INTERVAL 1 DAY)"),
    ("nullif", "has_type($1, 'DATE|STRUCT|TIMESTAMP') AND typeof($1) <> typeof($2)"),
    ("nullif", "has_type($2, 'FLOAT|DOUBLE') AND typeof($1) <> typeof($2) AND abs(number($1)) > 1e3"),
    ("f?mod|fdiv|divide|wavg", "has_type($*, 'FLOAT') AND typeof($1) <> typeof($2)"),
    ("bitwise", "$1 < 0 AND $2 >= 8 AND typeof($1) <> typeof($2)"),
    ("count_if", "$0 IS NULL"),
    ("array_(remove|replace).*", "has_type($1, 'DATE|STRUCT|\\]\\[') AND typeof([$2]) <> typeof($1)"),
    ("cosine_distance", "isnan($0)"),
    ("cast_to_type", "has_type($2, 'TIMESTAMP_M?S') AND typeof($1) <> typeof($2)"),
    ("concat_ws", "has_type($*, '\\[3')"),
    ("list_resize", "typeof([$3]) <> typeof($1)"),
    ("cardinality", "has_type($1, '\\]\\[')"),

    # swath reports an error where DuckDB returns something.
    ("gcd|lcm|xor|bitwise|divide|mod", "has_type($*, 'UBIGINT')"),
    ("sqrt", "$1 < 0"),
    ("power", "$1 = 0 AND $2 < 0"),
    ("binom", "$* < 0"),
    ("overlay", "$3 < 1"),
    ("split_part", "$3 = 0"),
    ("list_resize", "$2 < 0"),
    ("map|time_bucket", "$* IS NULL"),
    ("regexp_(like|replace)", "$*::VARCHAR = 'c'"),
    ("format|printf", "has_type($*, 'BOOLEAN')"),
    ("array_(add|subtract)", "len($1) <> len($2)"),
    ("sign", "isnan($1)"),
    ("to_timestamp", "has_type($1, 'VARCHAR') OR abs(number($1)) > 9e9"),
    ("epoch_(ms|us)", "has_type($1, 'INTERVAL') AND shows($1, '\\d{3} year')"),
    ("array_slice|subscript", "$4 = 0"),
    ("make_timestamptz", "$3 IS NOT NULL AND TRY(make_date($1, $2, $3)) IS NULL"),
    ("make_date", "abs(number($1)) > 90000000"),
    ("round(_even)?", "has_type($1, 'INT') AND abs(number($1)) > 100 AND $2 < 0"),
    ("arg_?m(in|ax).*", "has_type($*, 'ENUM')"),
    ("min|max", "has_type($1, 'ENUM') AND $2 IS NOT NULL"),
    ("regexp_extract_all", "$3 > length($2) - length(replace($2, '(', '')) - shows($2, '\\(\\?')::INT"),

    # DuckDB is wrong.
    ("in subquery", "has_type($1, 'TIME ZONE') <> has_type($2, 'TIME ZONE')"),
    ("json_merge_patch", "json_type($*) <> 'OBJECT'"),
    ("date_?sub", "has_type($*, 'TIME ZONE') AND (shows($2, '-(2[89]|3.)') OR shows($3, '-(2[89]|3.)'))"),
    ("epoch_ms", "shows($1, '\\.\\d{4}')"),
    ("struct_(contains|position)", "has_type($3, 'STRUCT') AND typeof($*) <> typeof($3)"),
    ("median|mad", "has_type($1, 'DECIMAL') AND abs(number($1)) > 1e12"),
    ("reservoir_quantile", "isnan($1)"),
    ("(list_)?(quantile|percentile)_cont", "has_type($1, 'FLOAT') AND isinf(number($1))"),
    ("bar", "$2 >= $3 OR NOT isfinite(number($*))"),
    ("map_contains.*|array_has", "$2 IS NULL"),
    # Its Arrow results have no unsigned 128-bit integers.
    ("md5_number", "$0 >= 2 ** 126"),

    # Differences without a good reason.
    ("date_?diff", "shows($1, 'hour') AND 'TIMESTAMP WITH TIME ZONE' IN (typeof($2), typeof($3)) AND utc_offset($*) % 3600 <> 0"),
    (TO_STRING, "has_type($*, '\\]') AND shows($*, '\\\\')"),
    ("regexp_(count|extract_all|split_to_.*)", "$2 <> '' AND regexp_matches('', $2)"),
    ("formatreadabledecimalsize|format_bytes", "abs($1::DOUBLE) >= 1e18"),
    ("regexp_extract", "$1 IS NULL AND has_type($3, '\\]')"),
    ("concat_ws", "$2 IS NULL"),
    ("cosh|sinh|exp", "has_type($1, 'FLOAT') AND $1 > 80"),
]  # fmt: skip

# These results are compared after a step that removes an unspecified order or a documented difference.
NORMALIZED = {
    "(array|list)_(distinct|intersect)": "list_sort({})",
    "to_hex": "upper({})",
    "json_pretty": "replace({}, '  ', '')",
}


def is_excluded(name: str) -> bool:
    return any(re.fullmatch(pattern, name) for patterns in EXCLUDED.values() for pattern in patterns.split())


def is_interpolating(names: tuple[str, ...]) -> bool:
    return any(re.fullmatch(INTERPOLATING, name) for name in names)


def is_inexact(names: tuple[str, ...], result_type: str) -> bool:
    """Whether the last digits may differ. DuckDB truncates an interpolated decimal to the scale of its type."""
    pattern = INTERPOLATING if result_type.startswith("DECIMAL") else f"(list_)?({STATISTICS})"
    return any(re.fullmatch(pattern, name) for name in names)


def conditions(names: tuple[str, ...]) -> list[str]:
    return [condition for pattern, condition in DIFFERENCES if any(re.fullmatch(pattern, name) for name in names)]


def normalized(name: str, call: str) -> str:
    return next((it for pattern, it in NORMALIZED.items() if re.fullmatch(pattern, name)), "{}").format(call)
