//! Spark's legacy calendar, which is Julian before 1582-10-15 and has other time zone offsets
//! before 1900. Spark 2 writes it, and later versions do in their `LEGACY` rebase mode.
//!
//! An old value is rebased: it becomes the one with the same local date and time in our calendar.
//! Its field is marked with the time zone of the writer, and converted by [`super::raw_types`].
//!
//! Invariant: a column chunk that may have old values has no bounds to prune with.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayData, Date32Array, Int64Array};
use datafusion::arrow::datatypes::{DataType, Date32Type, FieldRef, Int64Type, TimeUnit};
use datafusion::arrow::error::ArrowError;
use parquet::basic::{ConvertedType, LogicalType, Type as PhysicalType};
use parquet::file::metadata::{ColumnChunkMetaData, FileMetaData};
use parquet::file::statistics::Statistics;
use parquet::schema::types::{ColumnDescriptor, SchemaDescriptor};
use swath_common::calendar::SECONDS_PER_DAY;
use swath_common::time_zone::{UTC, local_to_utc, ticks_per_second, utc_to_local};
use swath_common::zone::Zone;

use super::raw_types::{children, map_leaves, with_mark};

pub(super) const MARK: &str = "swath:legacy_calendar";
/// 1582-10-15 and 1900-01-01, in days since 1970.
const GREGORIAN_START: i64 = -141_427;
const STANDARD_ZONES_START: i64 = -25_567;
/// The days from 0000-03-01 of the Julian calendar to 1970-01-01.
const JULIAN_EPOCH: i64 = 719_470;
const DAYS_PER_4_YEARS: i64 = 1_461;
/// 2024-01-01 and 2024-07-01 in seconds since 1970. Every zone has standard time on one of them.
const WINTER_AND_SUMMER: [i64; 2] = [1_704_067_200, 1_719_792_000];

/// Which types a file stores in the legacy calendar.
#[derive(Debug, Clone)]
pub(super) struct LegacyCalendar {
    /// Dates, and timestamps in 64 bits.
    has_integers: bool,
    has_int96: bool,
    /// The time zone of the writer. It is UTC if the file does not record one.
    zone: String,
}

impl LegacyCalendar {
    pub(super) fn from_footer(file: &FileMetaData) -> Self {
        let find = |key: &str| {
            let mut pairs = file.key_value_metadata()?.iter();
            let pair = pairs.find(|it| it.key.strip_prefix("org.apache.spark.") == Some(key))?;
            Some(pair.value.as_deref().unwrap_or_default())
        };
        let version = find("version").and_then(|version| {
            let mut parts = version.split('.').map(|part| part.parse::<u32>().ok());
            Some((parts.next()??, parts.next()??))
        });
        let is_legacy = |key: &str, corrected_in: (u32, u32)| {
            version.is_some_and(|version| version < corrected_in) || find(key).is_some()
        };
        LegacyCalendar {
            has_integers: is_legacy("legacyDateTime", (3, 0)),
            has_int96: is_legacy("legacyINT96", (3, 1)),
            zone: find("timeZone").unwrap_or(UTC).to_string(),
        }
    }

    fn applies_to(&self, column: &ColumnDescriptor) -> bool {
        use ConvertedType::{DATE, TIMESTAMP_MICROS, TIMESTAMP_MILLIS};
        if column.physical_type() == PhysicalType::INT96 {
            return self.has_int96;
        }
        self.has_integers
            && match column.logical_type_ref() {
                // Spark stores timestamps without a time zone in the same way in both modes.
                Some(LogicalType::Timestamp(it)) if !it.is_adjusted_to_u_t_c => false,
                _ => matches!(column.converted_type(), DATE | TIMESTAMP_MILLIS | TIMESTAMP_MICROS),
            }
    }

    /// Marks the leaves that are in the legacy calendar, among all columns of a file.
    pub(super) fn mark(&self, fields: &mut [FieldRef], stored: &SchemaDescriptor) {
        if !self.has_integers && !self.has_int96 {
            return;
        }
        let mut columns = stored.columns().iter();
        let mut mark_leaf = |leaf: &FieldRef| {
            if columns.next().is_some_and(|column| self.applies_to(column)) {
                with_mark(leaf, MARK, &self.zone)
            } else {
                Arc::clone(leaf)
            }
        };
        for field in fields {
            *field = map_leaves(field, &mut mark_leaf);
        }
    }

    /// Whether rebasing may change a value of a column chunk.
    pub(super) fn has_old_values(&self, chunk: &ColumnChunkMetaData) -> bool {
        let column = chunk.column_descr();
        if !self.applies_to(column) {
            return false;
        }
        let first = match column.converted_type() {
            ConvertedType::DATE => GREGORIAN_START,
            ConvertedType::TIMESTAMP_MILLIS => find_first_tick(TimeUnit::Millisecond),
            _ => find_first_tick(TimeUnit::Microsecond),
        };
        let min = match chunk.statistics() {
            Some(Statistics::Int32(known)) => known.min_opt().copied().map(i64::from),
            Some(Statistics::Int64(known)) => known.min_opt().copied(),
            _ => None,
        };
        // Without a bound, any value may be old.
        min.is_none_or(|min| min < first)
    }

    /// Whether rebasing changes a date or a timestamp in some values, at any depth.
    pub(super) fn changes_any(&self, data: &ArrayData) -> bool {
        if data.data_type().is_temporal() {
            return rebase(data.clone(), &self.zone).is_ok_and(|rebased| rebased != *data);
        }
        data.child_data().iter().any(|child| self.changes_any(child))
    }
}

/// Whether a column is or contains a date or a timestamp in the legacy calendar.
pub(super) fn is_used_in(field: &FieldRef) -> bool {
    field.metadata().contains_key(MARK) || children(field.data_type()).iter().any(is_used_in)
}

/// Converts the dates or timestamps that a writer in this time zone has stored.
pub(super) fn rebase(data: ArrayData, zone: &str) -> Result<ArrayData, ArrowError> {
    let data_type = data.data_type().clone();
    match data_type {
        DataType::Date32 => {
            let to_date = |days: i32| days + count_shifted_days(days.into()) as i32;
            Ok(Date32Array::from(data).unary::<_, Date32Type>(to_date).into_data())
        }
        DataType::Timestamp(unit, _) => {
            let zone = zone.parse::<Zone>().or_else(|_| UTC.parse::<Zone>())?;
            let first = find_first_tick(unit);
            let to_instant = |time: i64| {
                if time < first { rebase_instant(time, unit, &zone).unwrap_or(time) } else { time }
            };
            let ticks = Int64Array::from(data.into_builder().data_type(DataType::Int64).build()?);
            let rebased = ticks.unary::<_, Int64Type>(to_instant);
            rebased.into_data().into_builder().data_type(data_type).build()
        }
        _ => Ok(data),
    }
}

/// The first timestamp that means the same in both calendars, in every time zone.
fn find_first_tick(unit: TimeUnit) -> i64 {
    STANDARD_ZONES_START * SECONDS_PER_DAY * ticks_per_second(unit)
}

/// What must be added to a stored day. The Julian calendar has a leap day in every century year.
fn count_shifted_days(days: i64) -> i64 {
    if days >= GREGORIAN_START {
        return 0;
    }
    // A year that starts in March has its leap day last.
    let year = (4 * (days + JULIAN_EPOCH) + 3).div_euclid(DAYS_PER_4_YEARS);
    2 - year.div_euclid(100) + year.div_euclid(400)
}

/// Before 1900, the writer gave a zone its present standard offset. `None` if it is out of range.
fn rebase_instant(time: i64, unit: TimeUnit, zone: &Zone) -> Option<i64> {
    let offset_at = |at: i64| Some(utc_to_local(at, TimeUnit::Second, zone)? - at);
    let offset = WINTER_AND_SUMMER.into_iter().filter_map(offset_at).min()?;
    let ticks_per_day = SECONDS_PER_DAY * ticks_per_second(unit);
    let local = time.checked_add(offset * ticks_per_second(unit))?;
    let shift = count_shifted_days(local.div_euclid(ticks_per_day)).checked_mul(ticks_per_day)?;
    local_to_utc(local.checked_add(shift)?, unit, zone)
}
