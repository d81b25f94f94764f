//! SUMMARIZE: one row about each column of a query, in one pass.

use datafusion::arrow::datatypes::{DataType, Schema};

use crate::common::sql_type::sql_type_name;
use crate::common::units::quote_literal;

/// The query that tells about the columns of `query`, whose rows have this schema; `is_small` if it may keep all
/// their values, for exact quantiles.
pub(crate) fn query(query: &str, schema: &Schema, is_small: bool) -> String {
    let columns: Vec<String> = schema
        .fields()
        .iter()
        .map(|field| {
            let data_type = field.data_type();
            let name = format!("\"{}\"", field.name().replace('"', "\"\""));
            let if_so = |is_so: bool, text: String| {
                if is_so { text } else { "CAST(NULL AS VARCHAR)".to_string() }
            };
            let text = |call: String| format!("CAST({call} AS VARCHAR)");
            let number = |call: String| text(format!("round({call}, 6)"));
            let is_number = data_type.is_numeric();
            let has_order = !data_type.is_nested() && !matches!(data_type, DataType::Interval(_));
            let parts = [
                ("column_name", quote_literal(field.name())),
                ("column_type", quote_literal(&sql_type_name(data_type))),
                ("min", if_so(has_order, text(format!("min({name})")))),
                ("max", if_so(has_order, text(format!("max({name})")))),
                ("approx_unique", if_so(has_hash(data_type), text(format!("approx_distinct({name})")))),
                ("avg", if_so(is_number, number(format!("avg(CAST({name} AS DOUBLE))")))),
                ("std", if_so(is_number, number(format!("stddev(CAST({name} AS DOUBLE))")))),
                ("q25", quantile(&name, data_type, "0.25", is_small)),
                ("q50", quantile(&name, data_type, "0.5", is_small)),
                ("q75", quantile(&name, data_type, "0.75", is_small)),
                ("count", "count(*)".to_string()),
                ("distribution", match data_type {
                    data_type if data_type.is_numeric() => {
                        format!("distribution(CAST({name} AS DOUBLE))")
                    }
                    DataType::Date32 | DataType::Date64 | DataType::Timestamp(..) => {
                        format!("distribution(CAST(date_part('epoch', {name}) AS DOUBLE))")
                    }
                    _ => "CAST(NULL AS VARCHAR)".to_string(),
                }),
                ("null_percentage", format!(
                    "round(100.0 * CAST(count(*) - count({name}) AS DOUBLE) / nullif(count(*), 0), 2)"
                )),
            ];
            let parts: Vec<String> =
                parts.into_iter().map(|(name, value)| format!("'{name}', {value}")).collect();
            format!("named_struct({})", parts.join(", "))
        })
        .collect();
    let fields = [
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
    let fields: Vec<String> =
        fields.iter().map(|name| format!("of['{name}'] AS \"{name}\"")).collect();
    format!(
        "SELECT {} FROM (SELECT unnest(make_array({})) AS of FROM ({query}) AS summarized)",
        fields.join(", "),
        columns.join(", ")
    )
}

fn quantile(name: &str, data_type: &DataType, share: &str, is_small: bool) -> String {
    let of = |value: String| match is_small {
        true => format!("percentile_cont({value}, {share})"),
        false => format!("approx_percentile_cont({share}) WITHIN GROUP (ORDER BY {value})"),
    };
    match data_type {
        data_type if data_type.is_numeric() => {
            format!("CAST(round({}, 6) AS VARCHAR)", of(format!("CAST({name} AS DOUBLE)")))
        }
        DataType::Date32 | DataType::Date64 | DataType::Timestamp(..) => {
            let seconds = of(format!("CAST(date_part('epoch', {name}) AS DOUBLE)"));
            let time = format!("to_timestamp_seconds(CAST({seconds} AS BIGINT))");
            let wanted = if matches!(data_type, DataType::Date32 | DataType::Date64) {
                "DATE"
            } else {
                "TIMESTAMP"
            };
            format!("CAST(CAST({time} AS {wanted}) AS VARCHAR)")
        }
        _ => "CAST(NULL AS VARCHAR)".to_string(),
    }
}

/// Whether distinct values of a type can be counted by sketches.
fn has_hash(data_type: &DataType) -> bool {
    !data_type.is_nested() && !matches!(data_type, DataType::Interval(_) | DataType::Null)
}
