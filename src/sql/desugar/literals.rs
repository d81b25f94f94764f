//! Literals: numbers with an exponent, and the syntax for computed values such as variables and the
//! keys of a PIVOT.

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::arrow::util::display::array_value_to_string;
use datafusion::common::ScalarValue;
use datafusion::sql::sqlparser::ast::{
    DataType as SqlType, ExactNumberInfo, Expr, TimezoneInfo, Value,
};
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::sql_type::sql_type_name;

use crate::ast::build;

/// The literal for a value.
///
/// # Errors
/// When its type has no literals.
pub fn literal(value: &ScalarValue) -> Result<Expr> {
    if let ScalarValue::Dictionary(_, value) = value {
        return literal(value);
    }
    let data_type = value.data_type();
    let text = match data_type {
        // A scalar would print these as numbers.
        DataType::Timestamp(..) | DataType::Time64(_) => {
            array_value_to_string(&value.to_array()?, 0)
                .map_err(|error| Error::internal(error.to_string()))?
                .replacen('T', " ", 1)
        }
        _ => value.to_string(),
    };
    let no_literal = || {
        let name = sql_type_name(&data_type);
        Error::sql(format!("cannot convert a value of type {name} to a literal"))
            .with_code(ErrorCode::FeatureNotSupported)
    };
    Ok(match &data_type {
        _ if value.is_null() => build::null(),
        DataType::Utf8 | DataType::LargeUtf8 | DataType::Utf8View => build::text(text),
        DataType::Date32 => build::typed_string(SqlType::Date, text),
        DataType::Timestamp(TimeUnit::Nanosecond, None) => {
            build::cast(build::text(text), build::timestamp_ns_type())
        }
        DataType::Timestamp(_, Some(_)) => {
            build::typed_string(SqlType::Timestamp(None, TimezoneInfo::Tz), text)
        }
        DataType::Timestamp(..) => {
            build::typed_string(SqlType::Timestamp(None, TimezoneInfo::None), text)
        }
        DataType::Time64(_) => build::typed_string(SqlType::Time(None, TimezoneInfo::None), text),
        DataType::Float32 | DataType::Float64 => double(&text),
        DataType::List(_) => {
            let lists = ScalarValue::convert_array_to_scalar_vec(&value.to_array()?)?;
            let items = lists.iter().flatten().flatten().map(literal);
            build::array(items.collect::<Result<Vec<_>>>()?)
        }
        DataType::Boolean => build::boolean(*value == ScalarValue::Boolean(Some(true))),
        data_type if data_type.is_numeric() => {
            build::signed_number(&text).ok_or_else(no_literal)?
        }
        _ => return Err(no_literal()),
    })
}

/// A number as a DOUBLE.
pub(crate) fn double(text: &str) -> Expr {
    build::cast(build::text(text), SqlType::Double(ExactNumberInfo::None))
}

/// A number with an exponent is approximate (SQL:2016, 5.3).
pub(super) fn rewrite_exponent(expr: &mut Expr) -> Result<()> {
    if let Expr::Value(value) = &*expr
        && let Value::Number(text, _) = &value.value
        && text.contains(['e', 'E'])
    {
        if text.parse().is_ok_and(f64::is_infinite) {
            return Err(Error::sql(format!(
                "`{text}` is out of range for DOUBLE (the maximum is 1.8e308)"
            ))
            .with_code(ErrorCode::NumericOutOfRange)
            .hint("for infinity, use 'inf'::DOUBLE"));
        }
        *expr = double(text);
    }
    Ok(())
}
