//! INT96 timestamps, for a new file among others that have them.
//!
//! The Arrow writer has no encoder for them. Their plain encoding is that of twelve bytes, so they
//! are encoded as such, and the column chunk is then declared as INT96.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, FixedSizeBinaryArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Int64Type, TimeUnit};
use parquet::errors::{ParquetError, Result};

const LEN_BYTES: i32 = 12;
pub(super) const BYTES: DataType = DataType::FixedSizeBinary(LEN_BYTES);
const JULIAN_DAY_OF_EPOCH: i64 = 2_440_588;
const NANOS_PER_DAY: i64 = 86_400_000_000_000;

/// Each timestamp as the nanoseconds of its day and its Julian day.
pub(super) fn encode_timestamps(column: &dyn Array, unit: TimeUnit) -> Result<ArrayRef> {
    let nanos_per_tick: i64 = match unit {
        TimeUnit::Second => 1_000_000_000,
        TimeUnit::Millisecond => 1_000_000,
        TimeUnit::Microsecond => 1_000,
        TimeUnit::Nanosecond => 1,
    };
    let ticks_per_day = NANOS_PER_DAY / nanos_per_tick;
    let encode = |ticks: i64| {
        let day = i32::try_from(ticks.div_euclid(ticks_per_day) + JULIAN_DAY_OF_EPOCH)
            .map_err(|_| ParquetError::General("a timestamp is out of range for INT96".into()))?;
        let mut bytes = [0; LEN_BYTES as usize];
        bytes[..8]
            .copy_from_slice(&(ticks.rem_euclid(ticks_per_day) * nanos_per_tick).to_le_bytes());
        bytes[8..].copy_from_slice(&day.to_le_bytes());
        Ok(bytes)
    };
    let ticks = cast(column, &DataType::Int64)?;
    let values = ticks.as_primitive::<Int64Type>().iter().map(|it| it.map(encode).transpose());
    let values = values.collect::<Result<Vec<_>>>()?.into_iter();
    Ok(Arc::new(FixedSizeBinaryArray::try_from_sparse_iter_with_size(values, LEN_BYTES)?))
}
