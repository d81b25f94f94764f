//! Other names for a function, which take the same arguments and clauses.

/// The function that a lower-case name stands for, if it is only an alias.
pub(super) fn resolve(name: &str) -> Option<&'static str> {
    Some(match name {
        // Aggregate and window functions.
        "approx_count_distinct" => "approx_distinct",
        "arbitrary" => "any_value",
        "argmax" | "max_by" => "arg_max",
        "argmin" | "min_by" => "arg_min",
        "countif" => "count_if",
        "geometric_mean" => "geomean",
        "group_concat" | "listagg" => "string_agg",
        "grouping_id" => "grouping",
        "kahan_sum" | "sumkahan" => "fsum",
        "list" => "array_agg",
        "quantile" => "quantile_disc",
        "rank_dense" => "dense_rank",
        "variance" => "var_samp",
        "wavg" => "weighted_avg",
        // Dates and times.
        "current_localtime" | "get_current_time" => "current_time",
        "dayofmonth" => "day",
        "get_current_timestamp" | "transaction_timestamp" => "now",
        "today" => "current_date",
        "weekday" => "dayofweek",
        "weekofyear" => "week",
        // Lists, structs and JSON.
        "aggregate" => "list_aggregate",
        "apply" | "array_apply" | "list_apply" => "list_transform",
        "array_reverse_sort" => "list_reverse_sort",
        "array_to_json" | "json_quote" | "row_to_json" => "to_json",
        "array_unique" => "list_unique",
        "array_value" | "list_pack" | "list_value" => "make_array",
        "array_zip" | "list_zip" => "arrays_zip",
        "filter" | "list_filter" => "array_filter",
        "list_distinct" => "array_distinct",
        "list_max" => "array_max",
        "list_min" => "array_min",
        "list_sort" => "array_sort",
        "list_stddev_samp" => "list_stddev",
        "struct_has" => "struct_contains",
        // Numbers.
        "greatest_common_divisor" => "gcd",
        "least_common_multiple" => "lcm",
        "roundbankers" => "round_even",
        // Strings.
        "base64" => "to_base64",
        "editdist3" => "levenshtein",
        "from_binary" => "unbin",
        "from_hex" => "unhex",
        "lcase" => "lower",
        "ord" => "unicode",
        "prefix" => "starts_with",
        "regexp_matches" => "regexp_like",
        "split" | "str_split" | "string_split" => "split_text",
        "str_split_regex" | "string_split_regex" => "regexp_split_to_array",
        "strlen" => "octet_length",
        "suffix" => "ends_with",
        "ucase" => "upper",
        // Others.
        "gen_random_uuid" | "uuidv4" => "uuid",
        "iff" => "if",
        "pg_typeof" => "typeof",
        _ => return None,
    })
}
