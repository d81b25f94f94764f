//! Frames with constant offsets: their definitions, and the keys that RANGE offsets lead to.
//!
//! The starts and ends of the frames only decrease where an offset depends on the calendar: at a
//! few month ends and clock changes. Sliding aggregates then start over.
//!
//! A RANGE frame needs its whole partition in memory if its offset has months, or days in a zone
//! other than UTC, or if it is over nanosecond timestamps and extends to the end where NULLs sort.

use datafusion::arrow::array::{Array, ArrayRef};
use datafusion::arrow::compute::kernels::numeric::{add, sub};
use datafusion::arrow::datatypes::{DataType, Schema, TimeUnit};
use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::logical_expr::{WindowFrameBound, WindowFrameUnits};
use datafusion::physical_expr::window::WindowExpr;
use swath_common::normalized_key::{ascending_words, native};
use swath_common::window::frames::{BoundBuilder, Frames, Positions};
use swath_functions::datetime::shift_saturating;
use swath_functions::window::general::spec::{Bound as SpecBound, Exclude, Spec};

use super::function::is_literal;
use super::sort::Chunk;

const NARROW_ROWS: i64 = 64;
const NANOSECONDS_PER_DAY: i128 = 86_400_000_000_000;

/// One end of a frame. Negative offsets precede the current row.
#[derive(Debug, Clone)]
pub(super) enum Bound {
    Unbounded,
    Rows(i64),
    /// An offset in peer groups; `RANGE CURRENT ROW` has the offset 0.
    Groups(i64),
    Range(RangeOffset),
}

/// A distance in values of the only sort key.
#[derive(Debug, Clone)]
pub(super) struct RangeOffset {
    distance: ScalarValue,
    is_preceding: bool,
    is_descending: bool,
}

#[derive(Debug, Clone)]
pub(super) struct Frame {
    pub(super) start: Bound,
    pub(super) end: Bound,
}

impl Frame {
    /// The frame of a function, if it is supported.
    pub(super) fn new(expr: &dyn WindowExpr, schema: &Schema) -> Option<Frame> {
        let frame = expr.get_window_frame();
        let by_count = |offset: i64| match frame.units {
            WindowFrameUnits::Rows => Bound::Rows(offset),
            WindowFrameUnits::Range | WindowFrameUnits::Groups => Bound::Groups(offset),
        };
        let convert = |bound: &WindowFrameBound| {
            let (distance, is_preceding) = match bound {
                WindowFrameBound::CurrentRow => return Some(by_count(0)),
                WindowFrameBound::Preceding(distance) => (distance, true),
                WindowFrameBound::Following(distance) => (distance, false),
            };
            if distance.is_null() {
                return Some(Bound::Unbounded);
            }
            if frame.units != WindowFrameUnits::Range {
                let ScalarValue::UInt64(Some(count)) = distance else { return None };
                let count = i64::from(u32::try_from(*count).unwrap_or(u32::MAX));
                return Some(by_count(if is_preceding { -count } else { count }));
            }
            let [key] = expr.order_by() else { return None };
            let fits = match key.expr.data_type(schema).ok()? {
                DataType::Date32 | DataType::Date64 | DataType::Timestamp(..) => {
                    matches!(distance, ScalarValue::IntervalMonthDayNano(_))
                }
                other => other.is_numeric() && other == distance.data_type(),
            };
            let (distance, is_descending) = (distance.clone(), key.options.descending);
            (fits && !is_literal(&key.expr)).then_some(Bound::Range(RangeOffset {
                distance,
                is_preceding,
                is_descending,
            }))
        };
        Some(Frame { start: convert(&frame.start_bound)?, end: convert(&frame.end_bound)? })
    }

    /// The frame of a general window call, if it is a RANGE frame with constant intervals.
    pub(super) fn from_spec(spec: &Spec, start: &ScalarValue, end: &ScalarValue) -> Option<Frame> {
        let convert = |bound: SpecBound, distance: &ScalarValue| match (bound, distance) {
            (SpecBound::Unbounded, _) => Some(Bound::Unbounded),
            (SpecBound::CurrentRow, _) => Some(Bound::Groups(0)),
            // The general evaluator reports a negative offset.
            (_, ScalarValue::IntervalMonthDayNano(Some(by)))
                if by.months >= 0 && by.days >= 0 && by.nanoseconds >= 0 =>
            {
                Some(Bound::Range(RangeOffset {
                    distance: distance.clone(),
                    is_preceding: bound == SpecBound::Preceding,
                    is_descending: spec.is_descending,
                }))
            }
            _ => None,
        };
        let frame = Frame { start: convert(spec.start, start)?, end: convert(spec.end, end)? };
        (spec.exclude == Exclude::NoOthers && frame.has_range_offset()).then_some(frame)
    }

    /// Whether the frame is known to have few rows.
    pub(super) fn is_narrow(&self) -> bool {
        matches!(self, Frame { start: Bound::Rows(start), end: Bound::Rows(end) } if end - start < NARROW_ROWS)
    }

    /// Whether [`Frame::evaluate`] needs the values of the sort key.
    pub(super) fn has_range_offset(&self) -> bool {
        matches!(self.start, Bound::Range(_)) || matches!(self.end, Bound::Range(_))
    }

    /// `sort_key` has the value of the sort key at each position of the chunk.
    pub(super) fn evaluate(&self, chunk: &Chunk, sort_key: Option<&ArrayRef>) -> Result<Frames> {
        Ok(Frames {
            starts: positions(&self.start, false, chunk, sort_key)?,
            ends: positions(&self.end, true, chunk, sort_key)?,
            len: chunk.len(),
        })
    }
}

fn positions(
    bound: &Bound,
    is_end: bool,
    chunk: &Chunk,
    sort_key: Option<&ArrayRef>,
) -> Result<Positions> {
    let bound = match bound {
        Bound::Groups(offset) if !chunk.has_ties() => &Bound::Rows(*offset),
        other => other,
    };
    if chunk.is_single_partition() {
        let len = chunk.len() as i64;
        match bound {
            Bound::Unbounded => return Ok(Positions::Shifted(if is_end { len } else { -len })),
            Bound::Rows(offset) => return Ok(Positions::Shifted(offset + i64::from(is_end))),
            Bound::Groups(_) | Bound::Range(_) => {}
        }
    }
    let mut builder = BoundBuilder::new(is_end, chunk.len());
    match bound {
        Bound::Unbounded => chunk.partitions().for_each(|rows| builder.add_unbounded(&rows)),
        &Bound::Rows(offset) => {
            chunk.partitions().for_each(|rows| builder.add_rows(&rows, move |_| offset))
        }
        &Bound::Groups(offset) => {
            chunk.partitions().for_each(|rows| builder.add_groups(&rows, move |_| offset))
        }
        Bound::Range(offset) => {
            let Some(values) = sort_key else {
                return internal_err!("a RANGE frame with an offset requires its sort key");
            };
            let (keys, nulls) = (offset.ordered_keys(values)?, values.nulls());
            let targets = offset.targets(values, &keys)?;
            let is_before =
                |other: usize, at: usize| keys[other] < targets[at].saturating_add(is_end.into());
            chunk.partitions().for_each(|rows| builder.add_range(&rows, nulls, true, is_before));
        }
    }
    Ok(Positions::Listed(builder.finish()))
}

impl RangeOffset {
    /// Integers that rise with the position within a partition.
    fn ordered_keys(&self, values: &ArrayRef) -> Result<Vec<i128>> {
        let mut keys: Vec<i128> = match values.data_type() {
            DataType::Decimal128(..) => native::<i128>(values.as_ref()).to_vec(),
            _ => ascending_words(values.as_ref())?.into_iter().map(i128::from).collect(),
        };
        if self.is_descending {
            keys.iter_mut().for_each(|key| *key = !*key);
        }
        Ok(keys)
    }

    /// The key at the offset from each row.
    fn targets(&self, values: &ArrayRef, keys: &[i128]) -> Result<Vec<i128>> {
        if let Some(distance) = self.fixed_distance(values.data_type())? {
            let shift = if self.is_preceding { -distance } else { distance };
            return Ok(keys.iter().map(|key| key.saturating_add(shift)).collect());
        }
        let is_later = self.is_preceding == self.is_descending;
        if let (DataType::Timestamp(..), ScalarValue::IntervalMonthDayNano(Some(by))) =
            (values.data_type(), &self.distance)
        {
            return self.ordered_keys(&shift_saturating(values, *by, is_later)?);
        }
        let distance = self.distance.to_scalar()?;
        let shift = |values: &ArrayRef| match is_later {
            true => add(values, &distance),
            false => sub(values, &distance),
        };
        if let Ok(shifted) = shift(values) {
            return self.ordered_keys(&shifted);
        }
        // A target that is out of range lies beyond all rows.
        let target = |row: usize| -> Result<i128> {
            Ok(match shift(&values.slice(row, 1)) {
                Ok(shifted) => self.ordered_keys(&shifted)?[0],
                Err(_) if self.is_preceding => i128::MIN,
                Err(_) => i128::MAX,
            })
        };
        (0..values.len()).map(target).collect()
    }

    /// The distance in units of the key, unless it depends on the calendar or on rounding.
    fn fixed_distance(&self, key_type: &DataType) -> Result<Option<i128>> {
        let interval = match &self.distance {
            ScalarValue::IntervalMonthDayNano(Some(interval)) if interval.months == 0 => interval,
            ScalarValue::Decimal128(distance, ..) => return Ok(*distance),
            distance if key_type.is_integer() => {
                let wide = distance.cast_to(&DataType::Decimal128(20, 0))?.to_array()?;
                return Ok(Some(native::<i128>(wide.as_ref())[0]));
            }
            _ => return Ok(None),
        };
        let unit = match key_type {
            DataType::Date32 => NANOSECONDS_PER_DAY,
            DataType::Timestamp(unit, zone)
                if interval.days == 0
                    || matches!(zone.as_deref(), None | Some("UTC" | "+00:00")) =>
            {
                match unit {
                    TimeUnit::Second => 1_000_000_000,
                    TimeUnit::Millisecond => 1_000_000,
                    TimeUnit::Microsecond => 1_000,
                    TimeUnit::Nanosecond => 1,
                }
            }
            _ => return Ok(None),
        };
        let nanoseconds =
            i128::from(interval.days) * NANOSECONDS_PER_DAY + i128::from(interval.nanoseconds);
        Ok((nanoseconds % unit == 0).then_some(nanoseconds / unit))
    }
}
