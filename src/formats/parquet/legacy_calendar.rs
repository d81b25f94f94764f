//! Spark's legacy calendar, which is Julian before 1582-10-15 and has other time zone offsets
//! before 1900. Spark 2 writes it, and later versions do in their `LEGACY` rebase mode.
//!
//! Values are read as stored, with a warning if a column has one that is old enough to differ. It
//! comes from the bounds in the footer, because they may prune the very rows that are affected.
//! INT96 columns have no bounds, so [`super::int96`] checks their values.

use parquet::basic::{ConvertedType, LogicalType};
use parquet::file::metadata::{ColumnChunkMetaData, FileMetaData};
use parquet::file::statistics::Statistics;
use swath_common::calendar::SECONDS_PER_DAY;
use swath_common::notes::{NoteKind, NoteTag, Notes};
use swath_common::time_zone::is_utc;

use super::{Footer, ParquetLayout};

/// 1582-10-15 and 1900-01-01, in days since 1970.
const GREGORIAN_START: i64 = -141_427;
const STANDARD_ZONES_START: i64 = -25_567;

/// For the types that a file stores in the legacy calendar, the first day on which a timestamp
/// means the same in ours.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct LegacyCalendar {
    /// Dates are in the legacy calendar exactly if this is set.
    int64: Option<i64>,
    pub(super) int96: Option<i64>,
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
        let first_day = match find("timeZone").is_some_and(is_utc) {
            true => GREGORIAN_START,
            false => STANDARD_ZONES_START,
        };
        let if_legacy = |key: &str, corrected_in: (u32, u32)| {
            let is_old = version.is_some_and(|version| version < corrected_in);
            (is_old || find(key).is_some()).then_some(first_day)
        };
        LegacyCalendar {
            int64: if_legacy("legacyDateTime", (3, 0)),
            int96: if_legacy("legacyINT96", (3, 1)),
        }
    }
}

impl ParquetLayout {
    /// Whether [`Footer::report_legacy_dates`] can find anything.
    pub fn has_legacy_calendar(&self) -> bool {
        self.types.calendar.int64.is_some()
    }
}

impl Footer {
    /// Warns of old dates and timestamps in the selected columns, before any pruning.
    pub fn report_legacy_dates(&self, notes: &Notes) {
        let Some(first_day) = self.layout.types.calendar.int64 else { return };
        let chunks = self.metadata.row_groups().iter().flat_map(|group| group.columns());
        for chunk in chunks.filter(|chunk| has_old_values(chunk, first_day)) {
            report(&chunk.column_path().string(), notes);
        }
    }
}

fn has_old_values(chunk: &ColumnChunkMetaData, first_day: i64) -> bool {
    let column = chunk.column_descr();
    let first = match (column.converted_type(), column.logical_type_ref()) {
        // Spark stores timestamps without a time zone in the same way in both modes.
        (_, Some(LogicalType::Timestamp(it))) if !it.is_adjusted_to_u_t_c => return false,
        (ConvertedType::DATE, _) => GREGORIAN_START,
        (ConvertedType::TIMESTAMP_MILLIS, _) => first_day * SECONDS_PER_DAY * 1_000,
        (ConvertedType::TIMESTAMP_MICROS, _) => first_day * SECONDS_PER_DAY * 1_000_000,
        _ => return false,
    };
    let min = match chunk.statistics() {
        Some(Statistics::Int32(known)) => known.min_opt().copied().map(i64::from),
        Some(Statistics::Int64(known)) => known.min_opt().copied(),
        _ => None,
    };
    let null_count = chunk.statistics().and_then(Statistics::null_count_opt).unwrap_or(0);
    // Without a bound, any value may be old.
    min.map_or(null_count < chunk.num_values().unsigned_abs(), |min| min < first)
}

/// The tag keeps the values from being moved to a file in which Spark would read them differently.
pub(super) fn report(column: &str, notes: &Notes) {
    let message = format!(
        "Spark wrote column `{column}` in its legacy calendar, so values before 1582-10-15 may be \
         off by days, and timestamps before 1900 by minutes; rewrite the files in Spark with \
         datetimeRebaseModeInWrite and int96RebaseModeInWrite set to CORRECTED"
    );
    notes.add_tagged(NoteKind::Rounded, NoteTag::LossyRead, message);
}
