//! The notation of one column in one file, for datasets whose files write numbers or dates in
//! different ways.
//!
//! A [`NotationKey`] follows from the layout alone, so a scan finds the reading of a file on any
//! machine. Files with different keys never share a layout.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use swath_common::values::parse::{Conversion, DateOrder};

use crate::csv::decode::ColumnSpec;
use crate::{FileLayout, Found, ReadRequest, Wanted};

/// What the values of a file show about their notation, together with its other columns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ShownNotation {
    /// They read the same in every notation, or they are no numbers or dates.
    Nothing,
    /// They have two readings, such as `1.250` or `01/02/2024`.
    Open,
    DecimalSeparator(u8),
    /// With the set of separators.
    DateOrder(DateOrder, u8),
}

/// What the files that are read with one notation have in common.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct NotationKey {
    pub delimiter: Option<u8>,
    pub shown: ShownNotation,
}

/// How the files with one key are read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileReading {
    pub key: NotationKey,
    pub order: DateOrder,
    pub decimal: u8,
    pub conversion: Conversion,
}

impl ShownNotation {
    pub fn is_proven(self) -> bool {
        matches!(self, ShownNotation::DecimalSeparator(_) | ShownNotation::DateOrder(..))
    }
}

impl FileLayout {
    /// `None` for a column whose type the file declares.
    pub fn notation_key(&self, position: usize) -> Option<NotationKey> {
        let Found::Sniffed(evidence) = &self.columns[position].found else { return None };
        let delimiter = self.csv().and_then(|csv| csv.dialect.delimiter);
        Some(NotationKey { delimiter, shown: evidence.shown_notation() })
    }

    /// The same request, in which each column has the notation of this file.
    pub(crate) fn with_own_notation(&self, request: &Arc<ReadRequest>) -> Arc<ReadRequest> {
        let has_readings = |spec: &ColumnSpec| !spec.file_readings.is_empty();
        let is_wanted = |it: &Wanted| matches!(it, Wanted::Column(spec) if has_readings(spec));
        if !request.columns.iter().any(is_wanted) && !request.checked.iter().any(has_readings) {
            return Arc::clone(request);
        }
        let mut request = ReadRequest::clone(request);
        for wanted in &mut request.columns {
            if let Wanted::Column(spec) = wanted {
                self.apply_reading(spec);
            }
        }
        request.checked.iter_mut().for_each(|spec| self.apply_reading(spec));
        Arc::new(request)
    }

    fn apply_reading(&self, spec: &mut ColumnSpec) {
        let key = self.position_of_column(spec).and_then(|position| self.notation_key(position));
        let readings = std::mem::take(&mut spec.file_readings);
        if let Some(reading) = readings.iter().find(|reading| Some(reading.key) == key) {
            spec.order = reading.order;
            spec.notation.decimal = reading.decimal;
            spec.conversion = reading.conversion.clone();
        }
    }
}
