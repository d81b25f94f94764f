//! Positional window functions over general frames: those that pick a row, and those that rank one.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, Float64Array, UInt64Array, new_null_array,
};
use datafusion::arrow::compute::interleave;
use datafusion::arrow::datatypes::{DataType, Int64Type};
use datafusion::common::Result;
use swath_common::error::Error;

use super::frames::{self, Frames};
use super::selection::Selection;

/// A window function that is not an aggregate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Positional {
    FirstValue,
    LastValue,
    NthValue,
    Lag,
    Lead,
    RowNumber,
    Rank,
    PercentRank,
    CumeDist,
    Ntile,
}

use Positional::{
    CumeDist, FirstValue, Lag, LastValue, Lead, NthValue, Ntile, PercentRank, Rank, RowNumber,
};

impl Positional {
    const ALL: [(&str, Positional); 10] = [
        ("first_value", FirstValue),
        ("last_value", LastValue),
        ("nth_value", NthValue),
        ("lag", Lag),
        ("lead", Lead),
        ("row_number", RowNumber),
        ("rank", Rank),
        ("percent_rank", PercentRank),
        ("cume_dist", CumeDist),
        ("ntile", Ntile),
    ];

    /// The function of a lower-case name.
    pub fn from_name(name: &str) -> Option<Positional> {
        Self::ALL
            .into_iter()
            .find(|(candidate, _)| *candidate == name)
            .map(|(_, function)| function)
    }

    /// Whether it reads its frame even without an ORDER BY among its arguments.
    pub fn reads_frame(self) -> bool {
        matches!(self, FirstValue | LastValue | NthValue)
    }

    /// The position of the argument that DataFusion requires to be constant.
    pub fn offset_position(self) -> Option<usize> {
        match self {
            NthValue | Lag | Lead => Some(1),
            Ntile => Some(0),
            _ => None,
        }
    }

    pub(super) fn coerce_arguments(self, types: &[DataType]) -> Option<Vec<DataType>> {
        let count = |arg_type: &DataType| {
            (arg_type.is_numeric() || arg_type.is_null()).then_some(DataType::Int64)
        };
        Some(match (self, types) {
            (FirstValue | LastValue | Lag | Lead, [value]) => vec![value.clone()],
            (NthValue | Lag | Lead, [value, n]) => vec![value.clone(), count(n)?],
            (Lag | Lead, [value, n, default]) => {
                let value = if value.is_null() { default } else { value };
                vec![value.clone(), count(n)?, value.clone()]
            }
            (RowNumber | Rank | PercentRank | CumeDist, []) => Vec::new(),
            (Ntile, [n]) => vec![count(n)?],
            _ => return None,
        })
    }

    /// The type of the result, for arguments that have been coerced.
    pub(super) fn result_type(self, types: &[DataType]) -> DataType {
        match self {
            FirstValue | LastValue | NthValue | Lag | Lead => types[0].clone(),
            RowNumber | Rank | Ntile => DataType::UInt64,
            PercentRank | CumeDist => DataType::Float64,
        }
    }

    pub(super) fn evaluate(
        self,
        args: &[ArrayRef],
        selection: &Selection,
        frames: &Frames,
    ) -> Result<ArrayRef> {
        let offsets = self.offset_position().and_then(|position| args.get(position));
        let offsets = offsets.map(|offsets| offsets.as_primitive::<Int64Type>());
        let offset = |row: usize| match offsets {
            Some(offsets) => offsets.is_valid(row).then(|| offsets.value(row)),
            None => Some(1),
        };
        let rows = (0..selection.row_count()).map(|row| (row, selection.narrow(frames.get(row))));
        let before = |frame: &frames::Frame, rank: usize| selection.count_before(frame, rank);
        Ok(match self {
            FirstValue | LastValue | NthValue => {
                let picks = rows.map(|(row, frame)| {
                    let n = offset(row).map(|n| if self == LastValue { -1 } else { n });
                    // A negative position counts from the end.
                    let n = n.map(|n| if n < 0 { frames::len(&frame) as i64 + n } else { n - 1 });
                    let found = n.and_then(|n| selection.nth(&frame, usize::try_from(n).ok()?));
                    found.map_or(NULL, |row| (VALUES, row))
                });
                gather(args, &picks.collect::<Vec<_>>())?
            }
            Lag | Lead => {
                let picks = rows.map(|(row, frame)| {
                    let Some(offset) = offset(row) else { return NULL };
                    let step = i128::from(offset) * if self == Lag { -1 } else { 1 };
                    let rank = selection.rank(row);
                    let n = match step {
                        0 => return (VALUES, row),
                        ..0 => before(&frame, rank) as i128 + step,
                        _ => before(&frame, rank + 1) as i128 + step - 1,
                    };
                    match usize::try_from(n).ok().and_then(|n| selection.nth(&frame, n)) {
                        Some(found) => (VALUES, found),
                        None if args.len() > 2 => (DEFAULTS, row),
                        None => NULL,
                    }
                });
                gather(args, &picks.collect::<Vec<_>>())?
            }
            RowNumber | Rank => {
                Arc::new(UInt64Array::from_iter_values(rows.map(|(row, frame)| {
                    let rank =
                        if self == Rank { selection.ties(row).start } else { selection.rank(row) };
                    before(&frame, rank) as u64 + 1
                })))
            }
            PercentRank | CumeDist => {
                Arc::new(Float64Array::from_iter_values(rows.map(|(row, frame)| {
                    let (ties, len) = (selection.ties(row), frames::len(&frame));
                    let (rank, total) = match self {
                        CumeDist => (ties.end, len),
                        _ => (ties.start, len.saturating_sub(1)),
                    };
                    if total == 0 { 0.0 } else { before(&frame, rank) as f64 / total as f64 }
                })))
            }
            Ntile => {
                let buckets = rows.map(|(row, frame)| {
                    let position = before(&frame, selection.rank(row)) as u64;
                    let len = frames::len(&frame) as u64;
                    offset(row).map(|count| bucket(position, len, count)).transpose()
                });
                Arc::new(buckets.collect::<Result<UInt64Array>>()?)
            }
        })
    }
}

// The sources of [`gather`].
const NULL: (usize, usize) = (0, 0);
const VALUES: usize = 1;
const DEFAULTS: usize = 2;

/// Builds a result from pairs of a source and a row.
fn gather(args: &[ArrayRef], picks: &[(usize, usize)]) -> Result<ArrayRef> {
    let null = new_null_array(args[0].data_type(), 1);
    let mut sources: Vec<&dyn Array> = vec![null.as_ref(), args[0].as_ref()];
    sources.extend(args.get(2).map(|defaults| &**defaults));
    Ok(interleave(&sources, picks)?)
}

/// The bucket of a position among `len` rows, from 1. The first buckets take the remainder.
fn bucket(position: u64, len: u64, count: i64) -> Result<u64> {
    if count < 1 {
        return Err(Error::data(format!("`ntile` requires a positive count, got {count}")).into());
    }
    let len = len.max(position + 1);
    let count = count.unsigned_abs().min(len);
    let (size, larger_count) = (len / count, len % count);
    Ok(match position.checked_sub(larger_count * (size + 1)) {
        Some(rest) => 1 + larger_count + rest / size,
        None => 1 + position / (size + 1),
    })
}
