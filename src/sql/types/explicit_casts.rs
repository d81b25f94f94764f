//! CAST and TRY_CAST between Arrow types.

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::DFSchema;
use datafusion::logical_expr::{Expr, ExprSchemable, cast, try_cast};
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::sql_type::sql_type_name;
use swath_functions::cast::epoch_check;
use swath_functions::cast::table::{TypeClass, cast_level, counts_seconds};

use super::implicit_casts::nearest_double;

pub(crate) fn explicit_cast(
    mut value: Expr,
    target: DataType,
    is_try: bool,
    schema: &DFSchema,
) -> Result<Expr> {
    if let Some(double) = nearest_double(&value, &target) {
        return Ok(double);
    }
    // An invalid value is reported later.
    let source = value.get_type(schema).unwrap_or(DataType::Null);
    if cast_level(&source, &target).is_none() {
        let (from, to) = (sql_type_name(&source), sql_type_name(&target));
        return Err(Error::sql(format!("cannot cast {from} to {to}"))
            .with_code(ErrorCode::DatatypeMismatch)
            .hint(format!("to read its text as that type: x::VARCHAR::{to}")));
    }
    let needs_check = TypeClass::from_type(&source).is_some_and(TypeClass::is_number)
        && match target {
            DataType::Date32 => !has_16_bits(&value, schema),
            _ => matches!(target, DataType::Timestamp(..)),
        };
    // CAST also counts seconds for TIMESTAMP_NS, as in DataFusion.
    if let (DataType::Int64, DataType::Timestamp(TimeUnit::Nanosecond, zone)) = (&source, &target)
        && (!is_try || counts_seconds(&source, &target))
    {
        value = cast(value, DataType::Timestamp(TimeUnit::Second, zone.clone()));
    }
    let result = if is_try { try_cast(value, target) } else { cast(value, target) };
    Ok(if needs_check { epoch_check::function().call(vec![result]) } else { result })
}

/// Such a number can only count days, and without the check a scan can prune by it.
fn has_16_bits(value: &Expr, schema: &DFSchema) -> bool {
    matches!(value.get_type(schema), Ok(DataType::Int16 | DataType::UInt16))
        || matches!(value, Expr::Cast(wider) if has_16_bits(&wider.expr, schema))
}
