//! Type inference for the typed cells of a spreadsheet, which are given in SQL notation.
//!
//! Such a cell has one reading, so it neither supports nor rules out a notation for the text cells
//! in its column.

use datafusion::arrow::datatypes::{DataType, IntervalUnit};

use super::{Decision, Evidence};

impl Evidence {
    /// INTERVAL, if at least `count` of the values are durations, or times of day beside them.
    pub(super) fn decide_for_durations(&self, count: u64) -> Option<Decision> {
        (self.duration_count > 0 && self.duration_count + self.time_count >= count)
            .then(|| Decision::plain(DataType::Interval(IntervalUnit::MonthDayNano)))
    }
}

#[cfg(feature = "excel")]
impl Evidence {
    /// Observes a numeric cell.
    pub(crate) fn observe_typed_number(&mut self, text: &str) {
        if !self.numbers.observe_typed(text.as_bytes()) {
            return self.force_text();
        }
        self.value_count += 1;
        self.spellings.get_or_insert_default().observe(text, false);
    }

    /// Observes a cell that holds a date or a timestamp.
    pub(crate) fn observe_typed_date(&mut self, text: &str) {
        if !self.dates.observe_typed(text.as_bytes()) {
            return self.force_text();
        }
        self.value_count += 1;
    }

    /// Observes a cell that holds a duration.
    pub(crate) fn observe_duration(&mut self) {
        self.value_count += 1;
        self.duration_count += 1;
    }
}
