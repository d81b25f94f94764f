//! SUMMARIZE: column statistics of a query, one row for each column.
//!
//! All statistics are aggregates of a single SELECT, so the input is read once. Those of each
//! column are collected in a struct, and the list of structs is unnested into rows.

use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::sql::sqlparser::ast::DataType as SqlType;
use datafusion::sql::sqlparser::ast::{
    AccessExpr, BinaryOperator, ExactNumberInfo, Expr, Ident, Query, Subscript, TimezoneInfo,
};

use crate::common::sql_type::sql_type_name;
use crate::sql::ast::build;

/// The columns of the result, in the order of [`column_statistics`].
const COLUMNS: [&str; 13] = [
    "column_name",
    "column_type",
    "min",
    "max",
    "approx_unique",
    "avg",
    "std",
    "q25",
    "q50",
    "q75",
    "count",
    "null_percentage",
    "distribution",
];

/// Builds the query that summarizes `source`, whose rows have this schema. If `is_small`, all
/// values may be held in memory, which makes the quantiles exact.
pub(crate) fn build_query(source: Query, schema: &Schema, is_small: bool) -> Query {
    const ROW: &str = "of";
    let structs = schema.fields().iter().map(|field| {
        let pairs = COLUMNS.into_iter().zip(column_statistics(field, is_small));
        build::call("named_struct", pairs.flat_map(|(name, value)| [build::text(name), value]))
    });
    let rows = build::call("unnest", [build::call("make_array", structs)]);
    let source = build::derived(source, Some(build::alias(Ident::new("summarized"))));
    let rows = build::select_from([build::item(rows, Ident::new(ROW))], source);
    let items = COLUMNS.map(|name| {
        let access = AccessExpr::Subscript(Subscript::Index { index: build::text(name) });
        let root = Box::new(build::identifier(ROW));
        build::item(
            Expr::CompoundFieldAccess { root, access_chain: vec![access] },
            build::name(name),
        )
    });
    build::select_from(items, build::derived(rows, None))
}

/// The aggregates that describe one column.
fn column_statistics(field: &Field, is_small: bool) -> [Expr; COLUMNS.len()] {
    let data_type = field.data_type();
    let column = || Expr::Identifier(build::name(field.name()));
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
    let moment = |name| string_if(is_number, round(build::call(name, [measure()]), 6));
    let quantile = |fraction| {
        let value = percentile(measure(), fraction, is_small);
        if !is_time {
            return string_if(is_number, round(value, 6));
        }
        let time = build::call("to_timestamp_seconds", [build::cast(value, SqlType::BigInt(None))]);
        let time_type =
            if is_date { SqlType::Date } else { SqlType::Timestamp(None, TimezoneInfo::None) };
        to_string(build::cast(time, time_type))
    };
    [
        build::text(field.name()),
        build::text(sql_type_name(data_type)),
        string_if(has_order, build::call("min", [column()])),
        string_if(has_order, build::call("max", [column()])),
        string_if(has_hash, build::call("approx_distinct", [column()])),
        moment("avg"),
        moment("stddev"),
        quantile("0.25"),
        quantile("0.5"),
        quantile("0.75"),
        build::count_star(None),
        null_percentage(column()),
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

fn null_percentage(column: Expr) -> Expr {
    use BinaryOperator::{Divide, Minus, Multiply};
    let nulls = build::binary(build::count_star(None), Minus, build::call("count", [column]));
    let scaled = build::binary(build::number("100.0"), Multiply, to_double(nulls));
    let rows = build::call("nullif", [build::count_star(None), build::number(0)]);
    round(build::binary(scaled, Divide, rows), 2)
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
