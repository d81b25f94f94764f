//! SUMMARIZE: column statistics of a query, one row for each column.
//!
//! All statistics are aggregates of a single SELECT, so the input is read once. Each statistic is
//! collected in a list with one element per column, and the lists are unnested into rows. Rounding
//! and formatting come after that, so they are planned once: for every expression over the
//! aggregates, each rule of DataFusion searches all of them by name.

use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::sql::sqlparser::ast::DataType as SqlType;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, ExactNumberInfo, Expr, Ident, Query, TimezoneInfo,
};
use swath_common::sql_type::sql_type_name;

use crate::ast::build;

/// The names of the values of [`column_statistics`].
const STATISTICS: [&str; 14] = [
    "column_name",
    "column_type",
    "kind",
    "min",
    "max",
    "approx_unique",
    "avg",
    "std",
    "q25",
    "q50",
    "q75",
    "count",
    "non_null",
    "distribution",
];

/// Builds the query that summarizes `source`, whose rows have this schema. If `is_small`, all
/// values may be held in memory, which makes the quantiles exact.
pub fn build_query(source: Query, schema: &Schema, is_small: bool) -> Query {
    let mut lists: [Vec<Expr>; STATISTICS.len()] = Default::default();
    for field in schema.fields() {
        for (list, value) in lists.iter_mut().zip(column_statistics(field, is_small)) {
            list.push(value);
        }
    }
    let lists = STATISTICS.into_iter().zip(lists.map(|list| build::call("make_array", list)));
    let lists = select(lists, source, "summarized");
    let rows = STATISTICS.into_iter().map(|name| (name, build::call("unnest", [reference(name)])));
    let rows = select(rows, lists, "lists");
    select(result_columns(), rows, "statistics")
}

fn select(
    items: impl IntoIterator<Item = (&'static str, Expr)>,
    input: Query,
    alias: &str,
) -> Query {
    let items = items.into_iter().map(|(name, value)| build::item(value, build::name(name)));
    build::select_from(items, build::derived(input, Some(build::alias(Ident::new(alias)))))
}

/// The columns of the result, computed from the unnested statistics.
fn result_columns() -> [(&'static str, Expr); 13] {
    let unchanged = |name: &'static str| (name, reference(name));
    let moment = |name: &'static str| (name, format_number(name));
    let quantile = |name: &'static str| (name, format_quantile(name));
    [
        unchanged("column_name"),
        unchanged("column_type"),
        unchanged("min"),
        unchanged("max"),
        unchanged("approx_unique"),
        moment("avg"),
        moment("std"),
        quantile("q25"),
        quantile("q50"),
        quantile("q75"),
        unchanged("count"),
        ("null_percentage", null_percentage()),
        unchanged("distribution"),
    ]
}

fn format_number(name: &str) -> Expr {
    to_string(round(reference(name), 6))
}

fn format_quantile(name: &str) -> Expr {
    let time_types =
        [("date", SqlType::Date), ("timestamp", SqlType::Timestamp(None, TimezoneInfo::None))];
    let branches = time_types.map(|(kind, time_type)| {
        let seconds = build::cast(reference(name), SqlType::BigInt(None));
        let time = build::cast(build::call("to_timestamp_seconds", [seconds]), time_type);
        (build::eq(reference("kind"), build::text(kind)), to_string(time))
    });
    build::case(branches, Some(format_number(name)))
}

/// The aggregates that describe one column.
fn column_statistics(field: &Field, is_small: bool) -> [Expr; STATISTICS.len()] {
    let data_type = field.data_type();
    let column = || reference(field.name());
    let is_number = data_type.is_numeric();
    let is_date = matches!(data_type, DataType::Date32 | DataType::Date64);
    let is_time = is_date || matches!(data_type, DataType::Timestamp(..));
    let has_order = !data_type.is_nested() && !matches!(data_type, DataType::Interval(_));
    let has_hash = has_order && *data_type != DataType::Null;
    // Dates and timestamps are measured in seconds.
    let measure = || match is_time {
        true => to_double(build::call("date_part", [build::text("epoch"), column()])),
        false => to_double(column()),
    };
    let string_if =
        |applies: bool, value: Expr| to_string(if applies { value } else { build::null() });
    let double_if =
        |applies: bool, value: Expr| if applies { value } else { to_double(build::null()) };
    let moment = |name| double_if(is_number, build::call(name, [measure()]));
    let quantile =
        |fraction| double_if(is_number || is_time, percentile(measure(), fraction, is_small));
    let distinct =
        if has_hash { build::call("approx_distinct", [column()]) } else { build::null() };
    let kind = match (is_date, is_time) {
        (true, _) => "date",
        (false, true) => "timestamp",
        (false, false) => "other",
    };
    [
        build::text(field.name()),
        build::text(sql_type_name(data_type)),
        build::text(kind),
        string_if(has_order, build::call("min", [column()])),
        string_if(has_order, build::call("max", [column()])),
        build::cast_to_bigint(distinct),
        moment("avg"),
        moment("stddev"),
        quantile("0.25"),
        quantile("0.5"),
        quantile("0.75"),
        build::count_star(),
        build::call("count", [column()]),
        match is_number || is_time {
            true => build::call("distribution", [measure()]),
            false => to_string(build::null()),
        },
    ]
}

fn percentile(value: Expr, fraction: &str, is_exact: bool) -> Expr {
    if is_exact {
        return build::call("percentile_cont", [value, build::number(fraction)]);
    }
    let mut estimate = build::function("approx_percentile_cont", [build::number(fraction)]);
    let mut ascending = build::sort_key(value);
    ascending.options.asc = Some(true);
    estimate.within_group.push(ascending);
    Expr::Function(estimate)
}

fn null_percentage() -> Expr {
    use BinaryOperator::{Divide, Minus, Multiply};
    let nulls = build::binary(reference("count"), Minus, reference("non_null"));
    let scaled = build::binary(build::number("100.0"), Multiply, to_double(nulls));
    let rows = build::call("nullif", [reference("count"), build::number(0)]);
    round(build::binary(scaled, Divide, rows), 2)
}

fn reference(name: &str) -> Expr {
    Expr::Identifier(build::name(name))
}

fn round(value: Expr, decimals: u8) -> Expr {
    build::call("round", [value, build::number(decimals)])
}

fn to_double(value: Expr) -> Expr {
    build::cast(value, SqlType::Double(ExactNumberInfo::None))
}

fn to_string(value: Expr) -> Expr {
    build::cast(value, SqlType::Varchar(None))
}
