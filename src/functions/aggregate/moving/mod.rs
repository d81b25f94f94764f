//! Moving aggregates: statistics of all frames of a window, which visit only the rows that enter
//! and leave each frame. They give the results of the accumulators of the same names.
//!
//! A frame is `N` ascending, disjoint ranges of rows; only `EXCLUDE` needs more than one. There are
//! fewer than 2^32 rows.

mod frequencies;
mod moments;
mod quantiles;
mod rank_set;

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::physical_expr::PhysicalExpr;

use super::frame_quantile::{self, fraction_of};
use super::statistical::Statistic;

type Frame<const N: usize> = [Range<usize>; N];

#[derive(Debug, Clone, Copy)]
pub struct MovingAggregate(Kind);

#[derive(Debug, Clone, Copy)]
enum Kind {
    Moments(Statistic),
    DistinctCount,
    Mode,
    Entropy,
    Median,
    Quantile(f64),
    Discrete(f64),
    Mad,
}

impl MovingAggregate {
    /// The moving form of a call, if it has one. `value` is the type of the first argument.
    pub fn new(
        name: &str,
        args: &[Arc<dyn PhysicalExpr>],
        value: &DataType,
        is_distinct: bool,
    ) -> Option<Self> {
        use DataType::{
            Boolean, Date32, Decimal128, Duration, Float32, Float64, Time64, Timestamp,
        };
        let has_quantiles = matches!(value, Float64 | Timestamp(..) | Time64(_) | Duration(_));
        let has_median =
            has_quantiles || value.is_string() || matches!(value, Float32 | Decimal128(..));
        let has_mode = has_median || value.is_integer() || matches!(value, Boolean | Date32);
        Some(MovingAggregate(match (name, args) {
            ("count", [_]) if is_distinct => Kind::DistinctCount,
            _ if is_distinct => return None,
            ("mode", [_]) if has_mode => Kind::Mode,
            ("entropy", [_]) if has_mode => Kind::Entropy,
            ("median", [_]) if has_median => Kind::Median,
            ("percentile_cont", [_, fraction]) if has_quantiles => {
                Kind::Quantile(fraction_of(fraction).filter(|fraction| *fraction >= 0.0)?)
            }
            (frame_quantile::NAME, [_, fraction]) if has_mode => {
                Kind::Discrete(fraction_of(fraction)?)
            }
            _ if *value != Float64 => return None,
            ("mad", [_]) => Kind::Mad,
            _ => Kind::Moments(Statistic::from_name(name)?),
        }))
    }

    /// Whether a function has a moving form for some types. All of these skip the rows whose first
    /// argument is NULL.
    pub fn exists_for(name: &str) -> bool {
        ["mode", "entropy", "median", "percentile_cont", "mad", frame_quantile::NAME]
            .contains(&name)
            || Statistic::from_name(name).is_some()
    }

    /// Whether the accumulator would read its whole frame for each row.
    pub fn is_holistic(self) -> bool {
        !matches!(self.0, Kind::Moments(_) | Kind::DistinctCount)
    }

    /// Whether the general evaluator has an index for it, which suits frames that jump around.
    pub(crate) fn has_index(self) -> bool {
        matches!(self.0, Kind::Moments(_) | Kind::Median)
    }

    /// One result for each frame.
    pub fn evaluate<const N: usize>(
        self,
        args: &[ArrayRef],
        frames: impl Iterator<Item = Frame<N>>,
    ) -> Result<ArrayRef> {
        let values = &args[0];
        match self.0 {
            Kind::Moments(statistic) => moments::evaluate(statistic, args, frames),
            Kind::DistinctCount => frequencies::count_distinct(values, frames),
            Kind::Mode => frequencies::mode(values, frames),
            Kind::Entropy => frequencies::entropy(values, frames),
            Kind::Median => quantiles::median(values, frames),
            Kind::Quantile(fraction) => quantiles::quantile(values, fraction, frames),
            Kind::Discrete(fraction) => quantiles::discrete(values, fraction, frames),
            Kind::Mad => quantiles::mad(values, frames),
        }
    }
}

/// The number that represents NULL.
const NO_VALUE: u32 = u32::MAX;

/// The values in a frame, by their numbers.
trait Contents {
    fn change(&mut self, number: usize, is_entering: bool);
}

/// Moves `contents` through the frames and reads each. `numbers` has the value of each row.
fn map_frames<C: Contents, T, const N: usize>(
    mut contents: C,
    numbers: &[u32],
    frames: impl Iterator<Item = Frame<N>>,
    mut read: impl FnMut(&C) -> T,
) -> impl Iterator<Item = T> {
    let mut previous: Frame<N> = std::array::from_fn(|_| 0..0);
    frames.map(move |frame| {
        // A row that passes from one range to another leaves first.
        for (from, to, is_entering) in [(&previous, &frame, false), (&frame, &previous, true)] {
            for (rows, except) in from.iter().zip(to) {
                let before = rows.start..rows.end.min(except.start);
                let after = rows.start.max(except.end)..rows.end;
                for row in before.chain(after) {
                    if numbers[row] != NO_VALUE {
                        contents.change(numbers[row] as usize, is_entering);
                    }
                }
            }
        }
        previous = frame;
        read(&contents)
    })
}

#[cfg(test)]
mod tests {
    use datafusion::common::ScalarValue;
    use datafusion::physical_expr::expressions::Literal;

    use super::*;

    #[test]
    fn statistics_of_doubles_have_a_moving_form() {
        let half: Arc<dyn PhysicalExpr> = Arc::new(Literal::new(ScalarValue::from(0.5_f64)));
        let is_chosen = |name: &str, count: usize, is_distinct: bool| {
            let args = vec![Arc::clone(&half); count];
            MovingAggregate::new(name, &args, &DataType::Float64, is_distinct).is_some()
        };
        for name in ["mode", "entropy", "median", "mad", "skewness"] {
            assert!(is_chosen(name, 1, false) && !is_chosen(name, 1, true), "{name}");
        }
        assert!(is_chosen("corr", 2, false) && is_chosen("percentile_cont", 2, false));
        assert!(is_chosen("count", 1, true) && !is_chosen("count", 1, false));
    }
}
