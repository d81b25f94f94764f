//! CAST and TRY_CAST between Arrow types.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::logical_expr::{Expr, ExprSchemable, cast, try_cast};
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::sql_type::sql_type_name;
use swath_functions::cast::table::{cast_level, find_time_from_number};
use swath_functions::json;

use super::implicit_casts::nearest_double;

/// The ways from a number to a date.
pub(crate) const DATE_HINT: &str = "for 20240105, use strptime(x::VARCHAR, '%Y%m%d')::DATE; for days \
                                    since 1970, make_date(x); for seconds, to_timestamp(x)::DATE";
const TIME_HINT: &str =
    "use make_time(h, m, s), or for seconds since midnight TIME '00:00' + to_seconds(x)";
const TIMESTAMP_HINT: &str = "for seconds since 1970, use to_timestamp(x); for milliseconds, \
                              epoch_ms(x); for microseconds, make_timestamp(x); for 20240105, \
                              strptime(x::VARCHAR, '%Y%m%d')";

pub(crate) fn explicit_cast(
    value: Expr,
    target: DataType,
    is_try: bool,
    schema: &DFSchema,
) -> Result<Expr> {
    if let Some(double) = nearest_double(&value, &target) {
        return Ok(double);
    }
    // An invalid value is reported later.
    let source = value.get_type(schema).unwrap_or(DataType::Null);
    if json::union::is_union(&source) && source != target {
        return explicit_cast(json::union::unquote(value), target, is_try, schema);
    }
    check_no_time_from_number(&source, &target)?;
    if cast_level(&source, &target).is_none() {
        let hint = format!("to read its text as that type: x::VARCHAR::{}", sql_type_name(&target));
        return Err(undefined_cast(&source, &target).hint(hint));
    }
    Ok(if is_try { try_cast(value, target) } else { cast(value, target) })
}

/// Rejects a cast that would turn a number into a date, a time or a timestamp.
pub(crate) fn check_no_time_from_number(source: &DataType, target: &DataType) -> Result<()> {
    let hint = match find_time_from_number(source, target) {
        None => return Ok(()),
        Some(DataType::Timestamp(..)) => TIMESTAMP_HINT,
        Some(DataType::Date32 | DataType::Date64) => DATE_HINT,
        Some(_) => TIME_HINT,
    };
    Err(undefined_cast(source, target).hint(hint))
}

fn undefined_cast(source: &DataType, target: &DataType) -> Error {
    Error::sql(format!("cannot cast {} to {}", sql_type_name(source), sql_type_name(target)))
        .with_code(ErrorCode::DatatypeMismatch)
}
