//! The table properties that are durations, as Spark reads them.
//!
//! The kernel knows only `interval N unit`. It ignores further units, and takes its default for any
//! other form, so it would keep removed files for a shorter time than the table asks.

use std::time::Duration;

use delta_kernel::table_properties::TableProperties;
use swath_common::error::Result;

use super::DAY_MS;
use crate::delta::write::DeltaTable;

const DELETED_FILES: &str = "delta.deletedFileRetentionDuration";
const TRANSACTIONS: &str = "delta.setTransactionRetentionDuration";
const DELETED_FILES_DEFAULT: Duration = Duration::from_millis(7 * DAY_MS.unsigned_abs());
const LOG_DEFAULT: Duration = Duration::from_millis(30 * DAY_MS.unsigned_abs());

/// Months and years have no fixed length, and Spark rejects them too.
const UNITS: [(&str, u64); 7] = [
    ("week", 604_800_000_000),
    ("day", 86_400_000_000),
    ("hour", 3_600_000_000),
    ("minute", 60_000_000),
    ("second", 1_000_000),
    ("millisecond", 1_000),
    ("microsecond", 1),
];

/// Parses `interval 1 week 23 days` or `30 days`.
fn parse_duration(text: &str) -> Option<Duration> {
    let text = text.to_lowercase();
    let words: Vec<&str> = text.split_whitespace().collect();
    let words = words.strip_prefix(&["interval"]).unwrap_or(&words);
    let (parts @ [_, ..], []) = words.as_chunks::<2>() else { return None };
    let micros = parts.iter().try_fold(0_i64, |total, [count, unit]| {
        let unit = unit.strip_suffix('s').unwrap_or(unit);
        let len = UNITS.iter().find(|(name, _)| *name == unit)?.1.cast_signed();
        let micros = match count.parse::<i64>() {
            Ok(count) => count.checked_mul(len)?,
            Err(_) if unit == "second" && count.contains('.') => {
                (count.parse::<f64>().ok()? * len as f64) as i64
            }
            Err(_) => return None,
        };
        total.checked_add(micros)
    })?;
    Some(Duration::from_micros(micros.try_into().ok()?))
}

/// The duration in the one form that every reader understands.
fn format_duration(duration: Duration) -> String {
    let micros = duration.as_micros() as u64;
    let (unit, len) =
        UNITS[1..].iter().find(|(_, len)| micros.is_multiple_of(*len)).unwrap_or(&UNITS[6]);
    format!("interval {} {unit}s", micros / len)
}

fn read_as_kernel(text: &str) -> Option<Duration> {
    TableProperties::from([(DELETED_FILES, text)]).deleted_file_retention_duration
}

/// The value to store for a duration; `None` if it is not one.
pub(super) fn normalize_duration(text: &str) -> Option<String> {
    let duration = parse_duration(text)?;
    let is_portable = read_as_kernel(text) == Some(duration);
    Some(if is_portable { text.to_string() } else { format_duration(duration) })
}

impl DeltaTable {
    /// For how long the table keeps removed files.
    pub fn retention(&self) -> Result<Duration> {
        self.duration(DELETED_FILES, DELETED_FILES_DEFAULT)
    }

    /// For how long the log keeps a version.
    pub(super) fn log_retention(&self) -> Result<Duration> {
        self.duration("delta.logRetentionDuration", LOG_DEFAULT)
    }

    fn duration(&self, key: &str, default: Duration) -> Result<Duration> {
        let Some(text) = self.property(key) else { return Ok(default) };
        parse_duration(text).ok_or_else(|| self.unsupported(&format!("`{key}` is '{text}'")))
    }

    /// Fails if the kernel would drop actions from a checkpoint that the table asks to keep.
    pub(in crate::delta::write) fn check_checkpoint_retention(&self) -> Result<()> {
        for (key, default) in
            [(DELETED_FILES, DELETED_FILES_DEFAULT), (TRANSACTIONS, Duration::MAX)]
        {
            let Some(text) = self.property(key) else { continue };
            if let Some(wanted) = parse_duration(text)
                && read_as_kernel(text).unwrap_or(default) < wanted
            {
                let portable = format_duration(wanted);
                return Err(self.invalid(format!(
                    "checkpoints need `{key}` in the form '{portable}', which ALTER TABLE ... SET TBLPROPERTIES can set"
                )));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_of_a_duration_is_stored_in_one_that_the_kernel_reads() {
        for (text, stored) in [
            ("interval 30 days", Some("interval 30 days")),
            ("interval 1 week 23 days", Some("interval 30 days")),
            ("30 DAYS", Some("interval 30 days")),
            ("1 day -1 hour", Some("interval 23 hours")),
            ("1.5 seconds", Some("interval 1500 milliseconds")),
            ("interval 1 month", None),
            ("interval 1 week 23", None),
            ("-1 day", None),
            ("interval", None),
        ] {
            assert_eq!(normalize_duration(text).as_deref(), stored, "{text}");
            assert_eq!(stored.and_then(read_as_kernel), parse_duration(text), "{text}");
        }
    }
}
