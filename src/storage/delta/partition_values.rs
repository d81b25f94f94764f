//! Parses the partition values of a log, in the same way for reads and writes.

use datafusion::arrow::datatypes::TimeUnit;
use delta_kernel::expressions::Scalar;
use delta_kernel::schema::{DataType, PrimitiveType};
use delta_kernel::{KernelError, KernelResult};
use swath_common::time_zone::local_to_utc;
use swath_common::zone::Zone;

/// An empty string is NULL. As in Spark, a time without an offset is in the session time zone.
pub(super) fn parse(data_type: &DataType, text: &str, zone: &str) -> KernelResult<Scalar> {
    let DataType::Primitive(primitive) = data_type else {
        return Err(KernelError::generic("a partition column is nested"));
    };
    let Some(local) = local_time(data_type, text) else { return primitive.parse_scalar(text) };
    let instant = local_to_utc(local, TimeUnit::Microsecond, &zone.parse::<Zone>()?);
    let out_of_range = || KernelError::generic(format!("partition value '{text}' is out of range"));
    instant.map(Scalar::Timestamp).ok_or_else(out_of_range)
}

/// Whether a value is an instant in the unrecorded time zone of its writer.
pub(super) fn lacks_offset(data_type: &DataType, text: &str) -> bool {
    local_time(data_type, text).is_some()
}

fn local_time(data_type: &DataType, text: &str) -> Option<i64> {
    if *data_type != DataType::TIMESTAMP || text.contains(['T', 'Z', '+']) {
        return None;
    }
    match PrimitiveType::TimestampNtz.parse_scalar(text) {
        Ok(Scalar::TimestampNtz(micros)) => Some(micros),
        _ => None,
    }
}
