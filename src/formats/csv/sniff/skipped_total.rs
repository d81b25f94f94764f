//! Lets a total that is skipped after the last row show whether periods separate thousands.

use super::sample::{Record, read_records, values_of};
use crate::csv::dialect::Dialect;
use crate::text::type_inference::Evidence;

/// A total is among this many records after the last row.
const RECORDS_MAX: usize = 4;

/// `text` is a whole file, and `data` are its rows.
pub(super) fn observe_skipped_total(
    evidence: &mut [Evidence],
    data: &[Record<'_>],
    dialect: &Dialect,
    text: &[u8],
) {
    if !evidence.iter().any(Evidence::has_open_periods) {
        return;
    }
    let Some(rest) = data.last().and_then(|last| text.get(last.end..)) else { return };
    let records = read_records(dialect, rest, false, RECORDS_MAX);
    for (idx, column) in evidence.iter_mut().enumerate() {
        if column.has_open_periods()
            && let Some(total) = values_of(&records, idx).next()
        {
            column.observe_total(values_of(data, idx), total);
        }
    }
}
