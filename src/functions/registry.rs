//! The function registry: what the planner and the optimizer need to know about each function.

/// Something that is true of a function.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Property {
    /// An aggregate whose state does not depend on the order of its input, so that partial states
    /// can be merged in any order and cached.
    OrderInsensitive,
    /// An aggregate or window function whose result depends on the order of its input.
    OrderSensitive,
    /// A function of strings that is slow enough to memoize for repeated values.
    Expensive,
    /// An aggregate that collects its input into a list or string.
    CollectsValues,
    /// A quantile aggregate; its fraction may be a list.
    Quantile,
    /// Takes a lambda, so `->` in its arguments may not be the JSON operator.
    TakesLambda,
    /// Returns one of its arguments.
    ChoosesArgument,
    /// Coerces its arguments to one type and passes their values on unchanged.
    UnifiesArguments,
    /// Generates a series of numbers or timestamps.
    Series,
    /// Returns a string that is a JSON document.
    ReturnsJson,
    /// Builds a list or a struct from its arguments.
    Constructor,
    /// A string function to which DataFusion would pass a list after casting it to a string.
    RejectsLists,
    /// An aggregate that treats all NaN bit patterns alike.
    IgnoresNanBits,
    /// An aggregate or window function that returns no NaN other than the canonical one if its
    /// input has none.
    KeepsCanonicalNan,
    /// A list function that compares its first two arguments and returns no list item.
    SearchesList,
    /// A list function that compares items to decide which to return.
    ComparesListItems,
    /// Its first argument is the name of a date part.
    TakesDatePart,
    /// An internal function that only checks or normalizes its argument; EXPLAIN shows the argument
    /// alone.
    HiddenInExplain,
}

/// Whether the function with this lower-case name has a property.
pub(crate) fn has_property(name: &str, property: Property) -> bool {
    let names: &[&str] = match property {
        Property::OrderInsensitive => &[
            "approx_distinct",
            "avg",
            "bit_and",
            "bit_or",
            "bit_xor",
            "bool_and",
            "bool_or",
            "corr",
            "count",
            "covar_pop",
            "covar_samp",
            "max",
            "min",
            "regr_slope",
            "stddev",
            "stddev_pop",
            "sum",
            "var",
            "var_pop",
        ],
        Property::OrderSensitive => &[
            "array_agg",
            "first_value",
            "lag",
            "last_value",
            "lead",
            "nth_value",
            "ntile",
            "row_number",
            "string_agg",
            "any_value",
        ],
        Property::Expensive => &[
            "json_array_length",
            "json_as_text",
            "json_contains",
            "json_extract",
            "json_extract_string",
            "json_from_scalar",
            "json_get",
            "json_get_array",
            "json_get_bool",
            "json_get_float",
            "json_get_int",
            "json_get_json",
            "json_get_str",
            "json_group_array",
            "json_group_object",
            "json_keys",
            "json_len",
            "json_length",
            "json_object_keys",
            "json_pretty",
            "json_type",
            "json_union_to_text",
            "json_valid",
            "levenshtein",
            "md5",
            "regexp_count",
            "regexp_escape",
            "regexp_extract",
            "regexp_extract_all",
            "regexp_full_match",
            "regexp_instr",
            "regexp_like",
            "regexp_match",
            "regexp_matches",
            "regexp_replace",
            "regexp_split_to_array",
            "regexp_split_to_table",
            "sha224",
            "sha256",
            "sha384",
            "sha512",
            "to_date",
            "to_timestamp",
            "to_timestamp_micros",
            "to_timestamp_millis",
            "to_timestamp_nanos",
            "to_timestamp_seconds",
            "to_unixtime",
        ],
        Property::CollectsValues => &["array_agg", "group_concat", "list", "listagg", "string_agg"],
        Property::Quantile => &["approx_quantile", "quantile", "quantile_cont", "quantile_disc"],
        Property::TakesLambda => &[
            "any_match",
            "apply",
            "array_any_match",
            "array_apply",
            "array_filter",
            "array_first",
            "array_reduce",
            "array_transform",
            "columns",
            "filter",
            "list_any_match",
            "list_apply",
            "list_filter",
            "list_first",
            "list_reduce",
            "list_transform",
            "reduce",
            "transform",
        ],
        Property::ChoosesArgument => &["coalesce", "greatest", "ifnull", "least", "nullif", "nvl"],
        Property::UnifiesArguments => {
            &["coalesce", "greatest", "ifnull", "least", "make_array", "nullif", "nvl", "nvl2"]
        }
        Property::Series => &["range", "generate_series"],
        Property::ReturnsJson => &["swath_json", "swath_try_json", "json_get_json"],
        Property::Constructor => &["make_array", "named_struct", "struct"],
        Property::RejectsLists => {
            &["concat", "reverse", "character_length", "upper", "lower", "substr", "left", "right"]
        }
        Property::IgnoresNanBits => &["avg", "sum"],
        Property::KeepsCanonicalNan => &[
            "any_value",
            "arg_max",
            "arg_min",
            "avg",
            "first_value",
            "lag",
            "last_value",
            "lead",
            "max",
            "max_by",
            "min",
            "min_by",
            "mode",
            "nth_value",
            "percentile_disc",
            "sum",
        ],
        Property::SearchesList => {
            &["array_has", "array_has_all", "array_has_any", "array_position", "array_positions"]
        }
        Property::ComparesListItems => &[
            "array_distinct",
            "array_except",
            "array_intersect",
            "array_max",
            "array_min",
            "array_remove",
            "array_remove_all",
            "array_remove_n",
            "array_replace",
            "array_replace_all",
            "array_replace_n",
            "array_sort",
            "array_union",
        ],
        Property::TakesDatePart => {
            &["date_diff", "date_part", "date_sub", "date_trunc", "datediff", "datetrunc"]
        }
        Property::HiddenInExplain => &[
            "swath_decimal_38",
            "swath_json_of",
            "swath_kept",
            "swath_one_nan",
            "swath_real",
            "swath_shown",
            "swath_whole",
            "swath_within_reach",
        ],
    };
    names.contains(&name)
}

/// Whether results of this scalar function may be stored in the aggregate cache: it is built in, so
/// it means the same in another process. The caller checks its volatility.
pub(crate) fn is_cacheable(name: &str) -> bool {
    static BUILT_IN: std::sync::LazyLock<std::collections::HashSet<String>> =
        std::sync::LazyLock::new(|| {
            let functions = datafusion::execution::SessionStateDefaults::default_scalar_functions();
            functions.iter().map(|function| function.name().to_string()).collect()
        });
    name.starts_with("swath_") || BUILT_IN.contains(name)
}

/// A function as `.functions` and the manual describe it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FunctionDoc {
    pub(crate) name: String,
    /// The heading that it appears under, such as "String".
    pub(crate) category: &'static str,
    /// Such as `round(number [, decimals])`.
    pub(crate) syntax: String,
    pub(crate) description: String,
    /// A complete SELECT statement.
    pub(crate) example: String,
}

/// Describes every function of a session, sorted by name.
pub(crate) fn describe(state: &datafusion::execution::SessionState) -> Vec<FunctionDoc> {
    use super::signatures::CALLS;
    use datafusion::logical_expr::Documentation;
    use std::collections::BTreeMap;
    let documented = |name: &String, documentation: Option<&Documentation>| {
        let signature = documentation.map(|of| of.syntax_example.trim().to_string());
        let signature = signature.filter(|text| !text.is_empty() && !text.contains('\n'));
        let signature = signature.unwrap_or_else(|| format!("{name}(...)"));
        // A function of several names is described under one of them.
        let signature = match signature.split_once('(') {
            Some((_, arguments)) => format!("{name}({arguments}"),
            None => signature,
        };
        (name.clone(), signature)
    };
    let scalars = state.scalar_functions().iter();
    let aggregates = state.aggregate_functions().iter();
    let windows = state.window_functions().iter();
    let of_lambdas = state.higher_order_functions().iter();
    let mut signatures: BTreeMap<String, String> = scalars
        .map(|(name, function)| documented(name, function.documentation()))
        .chain(aggregates.map(|(name, function)| documented(name, function.documentation())))
        .chain(windows.map(|(name, function)| documented(name, function.documentation())))
        .chain(of_lambdas.map(|(name, function)| documented(name, function.documentation())))
        .collect();
    // What only rewritten statements call.
    signatures.retain(|name, _| !name.starts_with("swath_"));
    for (name, signature) in &mut signatures {
        let called = name.replacen("array_", "list_", 1);
        let is_it = |call: &&&str| call.split('(').next() == Some(&called);
        if let (true, Some(call)) = (signature.ends_with("(...)"), CALLS.iter().find(is_it)) {
            *signature = call.replacen(&called, name, 1);
        }
    }
    signatures
        .into_iter()
        .map(|(name, syntax)| FunctionDoc {
            name,
            syntax,
            category: "",
            description: String::new(),
            example: String::new(),
        })
        .collect()
}
