//! The frames of a general call: offsets that differ by row, and EXCLUDE.

use std::cmp::Ordering;
use std::ops::Range;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, make_comparator};
use datafusion::arrow::compute::{CastOptions, SortOptions, cast_with_options};
use datafusion::arrow::datatypes::{DataType, Int64Type, IntervalMonthDayNanoType};
use datafusion::common::{DataFusionError, Result, internal_err};
use swath_common::comparison_key::sort_key;
use swath_common::error::Error;
use swath_common::window::frames::{self, BoundBuilder, Partition, Positions};

use super::keys;
use super::spec::{Bound, Exclude, Spec, Units};
use crate::datetime::shift_saturating;

/// Ascending, disjoint ranges of rows: those before the excluded ones, the current row if only its
/// ties are excluded, and those after.
pub(super) type Frame = [Range<usize>; 3];

/// The number of rows in a frame.
pub(super) fn len(frame: &Frame) -> usize {
    frame.iter().map(ExactSizeIterator::len).sum()
}

/// The frames of all rows of some partitions.
pub(super) struct Frames {
    bounds: frames::Frames,
    /// The peer group of each row.
    peers: frames::Frames,
    exclude: Exclude,
}

impl Frames {
    /// Whether no bound ever moves back.
    pub(super) fn is_sliding(&self) -> bool {
        self.bounds.iter().is_sorted_by(|a, b| a.0 <= b.0 && a.1 <= b.1)
    }

    pub(super) fn get(&self, row: usize) -> Frame {
        let (start, end) = self.bounds.get(row);
        let within = |rows: Range<usize>| rows.start.clamp(start, end)..rows.end.clamp(start, end);
        let excluded = within(match self.exclude {
            Exclude::NoOthers => end..end,
            Exclude::CurrentRow => row..row + 1,
            Exclude::Group | Exclude::Ties => {
                let (first, limit) = self.peers.get(row);
                first..limit
            }
        });
        let kept = match self.exclude {
            Exclude::Ties => within(row..row + 1),
            _ => excluded.start..excluded.start,
        };
        [start..excluded.start, kept, excluded.end..end]
    }
}

/// The first row of each peer group, then the number of rows.
fn find_peers(keys: &[ArrayRef], partition_starts: &[u32]) -> Result<Vec<u32>> {
    if keys.is_empty() {
        return Ok(partition_starts.to_vec());
    }
    let rows = keys::encode(keys, &[])?;
    let differs = |at: &u32| rows.row(*at as usize) != rows.row(*at as usize - 1);
    let mut starts = vec![0];
    for ends in partition_starts.windows(2) {
        starts.extend((ends[0] + 1..ends[1]).filter(differs));
        starts.push(ends[1]);
    }
    Ok(starts)
}

/// Computes the frames of partitions that are not empty.
pub(super) fn compute(
    spec: &Spec,
    start: &ArrayRef,
    end: &ArrayRef,
    keys: &[ArrayRef],
    partition_starts: &[u32],
) -> Result<Frames> {
    let len = start.len();
    let peers = find_peers(keys, partition_starts)?;
    let partitions = Vec::from_iter(Partition::list(partition_starts, &peers));
    let edge = |bound, is_end| Edge { spec, partitions: &partitions, len, bound, is_end };
    let (first, last) = (edge(spec.start, false), edge(spec.end, true));
    let listed = |starts, ends| frames::Frames {
        starts: Positions::Listed(starts),
        ends: Positions::Listed(ends),
        len,
    };
    Ok(Frames {
        bounds: listed(first.positions(start, keys)?, last.positions(end, keys)?),
        peers: listed(first.step(Units::Groups, |_| 0), last.step(Units::Groups, |_| 0)),
        exclude: spec.exclude,
    })
}

/// The start of the frames, or their end, which is exclusive.
struct Edge<'a> {
    spec: &'a Spec,
    partitions: &'a [Partition<'a>],
    /// The number of their rows.
    len: usize,
    bound: Bound,
    is_end: bool,
}

impl Edge<'_> {
    fn positions(&self, values: &ArrayRef, keys: &[ArrayRef]) -> Result<Vec<u32>> {
        match (self.bound, self.spec.units) {
            (Bound::Unbounded, _) => Ok(self.build(BoundBuilder::add_unbounded)),
            (Bound::CurrentRow, units) => Ok(self.step(units, |_| 0)),
            (_, Units::Range) => self.search(values, keys),
            _ => {
                let Some(offsets) = values.as_primitive_opt::<Int64Type>() else {
                    return internal_err!("a frame offset is not a BIGINT");
                };
                for offset in offsets {
                    match offset {
                        None => return Err(invalid_offset("NULL")),
                        Some(..0) => return Err(invalid_offset("negative")),
                        Some(_) => {}
                    }
                }
                let sign: i64 = if self.bound == Bound::Preceding { -1 } else { 1 };
                Ok(self.step(self.spec.units, |row| sign * offsets.value(row)))
            }
        }
    }

    fn build(&self, add: impl Fn(&mut BoundBuilder, &Partition<'_>)) -> Vec<u32> {
        let mut builder = BoundBuilder::new(self.is_end, self.len);
        self.partitions.iter().for_each(|partition| add(&mut builder, partition));
        builder.finish()
    }

    /// For each row, the edge of the row or group at its offset.
    fn step(&self, units: Units, offset: impl Fn(usize) -> i64) -> Vec<u32> {
        self.build(|builder, partition| match units {
            Units::Rows => builder.add_rows(partition, &offset),
            Units::Range | Units::Groups => builder.add_groups(partition, &offset),
        })
    }

    /// Finds the boundary value of each row among the keys.
    fn search(&self, boundaries: &ArrayRef, keys: &[ArrayRef]) -> Result<Vec<u32>> {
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
        let key = sort_key(&cast_with_options(key, boundaries.data_type(), &options)?)?;
        let boundaries = sort_key(boundaries)?;
        let options = SortOptions { descending: self.spec.is_descending, nulls_first: false };
        let compare = make_comparator(&key, &boundaries, options)?;
        let is_before = |other: usize, row: usize| match compare(other, row) {
            Ordering::Equal => self.is_end,
            order => order == Ordering::Less,
        };
        let found = self.build(|builder, partition| {
            builder.add_range(partition, key.nulls(), false, is_before)
        });
        let at_peers = self.step(Units::Groups, |_| 0);
        let wrong_side =
            if self.bound == Bound::Preceding { Ordering::Less } else { Ordering::Greater };
        let position = |row: usize| {
            if key.is_null(row) {
                return Ok(found[row]);
            }
            if boundaries.is_null(row) {
                return Err(invalid_offset("NULL"));
            }
            match compare(row, row) {
                // The cast may have made the keys of other groups equal to this one.
                Ordering::Equal => Ok(at_peers[row]),
                side if side == wrong_side => Err(invalid_offset("negative")),
                _ => Ok(found[row]),
            }
        };
        (0..key.len()).map(position).collect()
    }
}

fn invalid_offset(what: &str) -> DataFusionError {
    Error::data(format!("a window frame offset cannot be {what}"))
        .hint("to use 0 for such rows: greatest(coalesce(n, 0), 0) PRECEDING")
        .into()
}
