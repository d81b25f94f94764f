//! Prints values as SQL literals. Their text is that of results and casts.

use datafusion::arrow::array::Array;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use swath_common::sql_type::sql_type_name;
use swath_common::terminal::escape_control;
use swath_common::units::quote_literal;
use swath_common::values::display::Values;

use super::expr::{Precedence, Sql, list};
use swath_common::values::display::json::JSON_WITHIN;

/// Later items of a list are left out.
const ITEMS_MAX: usize = 100;

pub(super) fn print(value: &ScalarValue) -> Sql {
    match value {
        _ if value.is_null() => Sql::atom("NULL"),
        ScalarValue::Dictionary(_, value) => print(value),
        ScalarValue::List(lists) => print_list(&lists.value(0)),
        ScalarValue::LargeList(lists) => print_list(&lists.value(0)),
        ScalarValue::FixedSizeList(lists) => print_list(&lists.value(0)),
        ScalarValue::Struct(row) if row.column_names() == [JSON_WITHIN] => {
            Sql::atom(format!("JSON {}", item(row.column(0), 0)))
        }
        ScalarValue::Struct(row) => {
            let fields = row.fields().iter().zip(row.columns());
            let fields = fields
                .map(|(field, column)| format!("{}: {}", quote(field.name()), item(column, 0)));
            Sql::atom(format!("{{{}}}", list(fields)))
        }
        ScalarValue::Map(map) => {
            let entries = map.value(0);
            let [keys, values] = [0, 1].map(|idx| print_list(entries.column(idx)));
            Sql::call("map", &[keys, values])
        }
        _ => print_scalar(value),
    }
}

fn print_list(items: &dyn Array) -> Sql {
    let shown = (0..items.len().min(ITEMS_MAX)).map(|idx| item(items, idx));
    let rest = if items.len() > ITEMS_MAX { ", …" } else { "" };
    Sql::atom(format!("[{}{rest}]", list(shown)))
}

fn item(items: &dyn Array, idx: usize) -> Sql {
    ScalarValue::try_from_array(items, idx).map_or_else(|_| Sql::atom("…"), |item| print(&item))
}

fn print_scalar(value: &ScalarValue) -> Sql {
    let formatted =
        value.to_array().ok().and_then(|array| Values::new(&array).ok()?.get(0).ok()?);
    let text = formatted.unwrap_or_else(|| value.to_string());
    let data_type = value.data_type();
    // NaN and the infinities need quotes.
    let is_numeral = data_type.is_numeric() && text.ends_with(|c: char| c.is_ascii_digit());
    match data_type {
        _ if is_numeral && text.starts_with('-') => Sql::new(text, Precedence::Sign),
        _ if is_numeral => Sql::atom(text),
        DataType::Boolean => Sql::atom(text),
        DataType::Utf8 | DataType::LargeUtf8 | DataType::Utf8View => Sql::atom(quote(&text)),
        _ if data_type.is_temporal() => {
            Sql::atom(format!("{} {}", sql_type_name(&data_type), quote(&text)))
        }
        _ => Sql::atom(format!("{}::{}", quote(&text), sql_type_name(&data_type))),
    }
}

/// A line break would end the line of the plan.
fn quote(text: &str) -> String {
    quote_literal(&escape_control(text, &[]))
}
