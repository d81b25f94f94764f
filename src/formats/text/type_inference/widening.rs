//! Suggests a type for a column whose given type is too narrow for a value.

use datafusion::arrow::datatypes::{DataType, TimeUnit};

use super::Evidence;
use crate::csv::decode::ColumnSpec;

/// The type that holds both the values of a column and `text`, unless that is more likely a mistake.
pub(crate) fn wider_type(spec: &ColumnSpec, text: &str) -> Option<DataType> {
    use DataType::{Date32, Decimal128, Int64, Timestamp, Utf8View};
    let (own, text) = (&spec.data_type, text.trim());
    if spec.rejects_code(text.as_bytes()) {
        return Some(Utf8View);
    }
    let mut evidence = Evidence::default();
    evidence.observe(text, &spec.notation);
    let found = evidence.decide().data_type;
    let wider = match (own, found) {
        (Decimal128(precision, scale), _) => evidence.decimal_with(*precision, *scale)?,
        (_, found) if own.is_integer() && found.is_numeric() => found,
        (DataType::Float32, _) if text.parse::<f64>().is_ok() => DataType::Float64,
        (Date32, found @ Timestamp(..)) => found,
        (Timestamp(unit, zone), Timestamp(found_unit, found_zone)) => {
            let unit = found_unit.max(*unit).max(TimeUnit::Microsecond);
            Timestamp(unit, zone.clone().or(found_zone))
        }
        _ => return None,
    };
    let is_narrower = wider == Int64 && *own == DataType::UInt64;
    (wider != *own && !is_narrower).then_some(wider)
}
