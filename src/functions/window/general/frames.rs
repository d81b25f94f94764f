//! Window frames: the rows of a partition that each of its rows sees.

use std::cmp::Ordering;
use std::ops::Range;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, make_comparator};
use datafusion::arrow::compute::{CastOptions, SortOptions, cast_with_options};
use datafusion::arrow::datatypes::{DataType, Int64Type, IntervalMonthDayNanoType};
use datafusion::common::{DataFusionError, Result, internal_err};

use super::keys;
use super::spec::{Bound, Exclude, Spec, Units};
use crate::common::error::Error;
use crate::functions::datetime::shift_saturating;

/// Ascending, disjoint ranges of rows: those before the excluded ones, the current row if only its
/// ties are excluded, and those after.
pub(super) type Frame = [Range<usize>; 3];

/// The number of rows in a frame.
pub(super) fn len(frame: &Frame) -> usize {
    frame.iter().map(ExactSizeIterator::len).sum()
}

/// The frames of all rows of a partition.
pub(super) struct Frames {
    starts: Vec<usize>,
    ends: Vec<usize>,
    peers: Peers,
    exclude: Exclude,
}

impl Frames {
    pub(super) fn get(&self, row: usize) -> Frame {
        let (start, end) = (self.starts[row], self.ends[row].max(self.starts[row]));
        let within = |rows: Range<usize>| rows.start.clamp(start, end)..rows.end.clamp(start, end);
        let excluded = within(match self.exclude {
            Exclude::NoOthers => end..end,
            Exclude::CurrentRow => row..row + 1,
            Exclude::Group | Exclude::Ties => self.peers.of(row),
        });
        let kept = match self.exclude {
            Exclude::Ties => within(row..row + 1),
            _ => excluded.start..excluded.start,
        };
        [start..excluded.start, kept, excluded.end..end]
    }
}

/// The groups of rows that have equal keys.
struct Peers {
    /// The number of the group of each row.
    groups: Vec<usize>,
    /// The first row of each group, and then the number of rows.
    starts: Vec<usize>,
}

impl Peers {
    fn try_new(keys: &[ArrayRef], row_count: usize) -> Result<Peers> {
        let (mut groups, mut starts) = (vec![0; row_count], vec![0]);
        if !keys.is_empty() {
            let rows = keys::encode(keys, &[])?;
            for (row, group) in groups.iter_mut().enumerate().skip(1) {
                if rows.row(row) != rows.row(row - 1) {
                    starts.push(row);
                }
                *group = starts.len() - 1;
            }
        }
        starts.push(row_count);
        Ok(Peers { groups, starts })
    }

    fn of(&self, row: usize) -> Range<usize> {
        self.starts[self.groups[row]]..self.starts[self.groups[row] + 1]
    }
}

/// Computes the frames of a partition that is not empty.
pub(super) fn compute(
    spec: &Spec,
    start: &ArrayRef,
    end: &ArrayRef,
    keys: &[ArrayRef],
) -> Result<Frames> {
    let peers = Peers::try_new(keys, start.len())?;
    let edge = |bound, is_end| Edge { spec, peers: &peers, bound, is_end };
    let starts = edge(spec.start, false).positions(start, keys)?;
    let ends = edge(spec.end, true).positions(end, keys)?;
    Ok(Frames { starts, ends, peers, exclude: spec.exclude })
}

/// The start of the frames, or their end, which is exclusive.
struct Edge<'a> {
    spec: &'a Spec,
    peers: &'a Peers,
    bound: Bound,
    is_end: bool,
}

impl Edge<'_> {
    fn positions(&self, values: &ArrayRef, keys: &[ArrayRef]) -> Result<Vec<usize>> {
        let row_count = values.len();
        match (self.bound, self.spec.units) {
            (Bound::Unbounded, _) => Ok(vec![if self.is_end { row_count } else { 0 }; row_count]),
            (Bound::CurrentRow, _) => Ok((0..row_count).map(|row| self.step(row, 0)).collect()),
            (_, Units::Range) => self.search(values, keys),
            _ => {
                let Some(offsets) = values.as_primitive_opt::<Int64Type>() else {
                    return internal_err!("a frame offset is not a BIGINT");
                };
                let position = |(row, offset): (usize, Option<i64>)| match offset {
                    None => Err(invalid_offset("NULL")),
                    Some(..0) => Err(invalid_offset("negative")),
                    Some(count) if self.bound == Bound::Preceding => Ok(self.step(row, -count)),
                    Some(count) => Ok(self.step(row, count)),
                };
                offsets.iter().enumerate().map(position).collect()
            }
        }
    }

    /// The edge of the row or group that lies `count` after that of `row`.
    fn step(&self, row: usize, count: i64) -> usize {
        let moved = |from: usize, limit: usize| {
            let to = (from as i64 + i64::from(self.is_end)).saturating_add(count);
            to.clamp(0, limit as i64) as usize
        };
        let Peers { groups, starts } = self.peers;
        match self.spec.units {
            Units::Rows => moved(row, groups.len()),
            Units::Range | Units::Groups => starts[moved(groups[row], starts.len() - 1)],
        }
    }

    /// Finds the boundary value of each row among the keys.
    fn search(&self, boundaries: &ArrayRef, keys: &[ArrayRef]) -> Result<Vec<usize>> {
        let [key] = keys else { return internal_err!("a RANGE offset requires one key") };
        let shifted = match boundaries.as_primitive_opt::<IntervalMonthDayNanoType>() {
            Some(offset) if matches!(key.data_type(), DataType::Timestamp(..)) => {
                let is_later = (self.bound == Bound::Following) != self.spec.is_descending;
                Some(shift_saturating(key, offset.value(0), is_later)?)
            }
            _ => None,
        };
        let boundaries = shifted.as_ref().unwrap_or(boundaries);
        // The boundary is the key plus or minus an offset, so its type is the wider one.
        let options = CastOptions { safe: false, ..CastOptions::default() };
        let key = keys::comparable(&cast_with_options(key, boundaries.data_type(), &options)?);
        let boundaries = keys::comparable(boundaries);
        let options = SortOptions { descending: self.spec.is_descending, nulls_first: false };
        let compare = make_comparator(&key, &boundaries, options)?;
        let first = if key.is_null(0) { key.null_count() } else { 0 };
        let known: Vec<usize> = (first..first + key.len() - key.null_count()).collect();
        let wrong_side =
            if self.bound == Bound::Preceding { Ordering::Less } else { Ordering::Greater };
        let position = |row: usize| {
            if key.is_null(row) {
                return Ok(self.step(row, 0));
            }
            if boundaries.is_null(row) {
                return Err(invalid_offset("NULL"));
            }
            match compare(row, row) {
                Ordering::Equal => return Ok(self.step(row, 0)),
                side if side == wrong_side => return Err(invalid_offset("negative")),
                _ => {}
            }
            let is_before = |other: &usize| match compare(*other, row) {
                Ordering::Equal => self.is_end,
                order => order == Ordering::Less,
            };
            Ok(first + known.partition_point(is_before))
        };
        (0..key.len()).map(position).collect()
    }
}

fn invalid_offset(what: &str) -> DataFusionError {
    Error::data(format!("a window frame offset cannot be {what}"))
        .hint("to use 0 for such rows: greatest(coalesce(n, 0), 0) PRECEDING")
        .into()
}
