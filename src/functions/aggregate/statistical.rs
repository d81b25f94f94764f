//! Numerically stable variance, covariance, correlation and regression aggregates.
//!
//! DataFusion 55 updates a running mean with each row, so the last digits depend on the row order
//! and the number of partitions. Its grouped `corr` uses plain sums of squares, which cancel when
//! values are large compared with their differences, as epoch timestamps are. Here the sums are
//! taken over the offsets from the first value (shifted data: Chan, Golub and LeVeque, "Algorithms
//! for Computing the Sample Variance", 1983), and they keep the rounding error of each addition and
//! multiplication (Dekker, "A Floating-Point Technique for Extending the Available Precision",
//! 1971).

use std::collections::HashSet;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, BooleanArray, Float64Array, UInt64Array};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Float64Type, UInt64Type};
use datafusion::common::utils::SingleRowListArrayBuilder;
use datafusion::common::{Result, ScalarValue};
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::format_state_name;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Documentation, EmitTo, GroupsAccumulator,
    Signature,
};
use datafusion::prelude::SessionContext;
use swath_common::cpu::with_best_instructions;
use swath_common::error::{Error, ErrorCode};

use super::compensated_sum::Sum;
use super::higher_moments::PowerSums;
use super::masked_rows::prefetch_state;
use super::moment_runs::{PendingRuns, RUN_LEN, Run, add_rows, add_terms};
use super::sum::counted_rows;

/// The divisor of a variance: the number of values, or one less.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Divisor {
    Population,
    Sample,
}

/// What is computed from the sums.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Statistic {
    Variance(Divisor),
    Deviation(Divisor),
    Covariance(Divisor),
    Correlation,
    MeanOfX,
    MeanOfY,
    SquaresOfX,
    SquaresOfY,
    Products,
    Slope,
    Intercept,
    Determination,
    StandardError,
    Skewness,
    SampleKurtosis,
    PopulationKurtosis,
}

impl Statistic {
    pub(super) fn from_name(name: &str) -> Option<Self> {
        Some(STATISTICS.into_iter().chain(ADDED).find(|(known, _)| *known == name)?.1)
    }

    /// Whether it needs the third or fourth powers.
    pub(super) fn is_higher_moment(self) -> bool {
        matches!(self, Self::Skewness | Self::SampleKurtosis | Self::PopulationKurtosis)
    }
}

/// The DataFusion functions that are replaced. As in SQL, those with two arguments take y first.
const STATISTICS: [(&str, Statistic); 15] = [
    ("corr", Statistic::Correlation),
    ("covar_pop", Statistic::Covariance(Divisor::Population)),
    ("covar_samp", Statistic::Covariance(Divisor::Sample)),
    ("regr_avgx", Statistic::MeanOfX),
    ("regr_avgy", Statistic::MeanOfY),
    ("regr_intercept", Statistic::Intercept),
    ("regr_r2", Statistic::Determination),
    ("regr_slope", Statistic::Slope),
    ("regr_sxx", Statistic::SquaresOfX),
    ("regr_sxy", Statistic::Products),
    ("regr_syy", Statistic::SquaresOfY),
    ("stddev", Statistic::Deviation(Divisor::Sample)),
    ("stddev_pop", Statistic::Deviation(Divisor::Population)),
    ("var", Statistic::Variance(Divisor::Sample)),
    ("var_pop", Statistic::Variance(Divisor::Population)),
];

/// The functions that DataFusion lacks. They accept the same arguments as `stddev_pop`.
const ADDED: [(&str, Statistic); 4] = [
    ("kurtosis", Statistic::SampleKurtosis),
    ("kurtosis_pop", Statistic::PopulationKurtosis),
    ("sem", Statistic::StandardError),
    ("skewness", Statistic::Skewness),
];

/// Adds the functions to a context, or replaces them.
pub(crate) fn register(context: &mut SessionContext) {
    let added = ADDED.map(|(name, statistic)| (name, "stddev_pop", statistic));
    let replaced = STATISTICS.map(|(name, statistic)| (name, name, statistic));
    for (name, model, statistic) in added.into_iter().chain(replaced) {
        if let Ok(inner) = context.udaf(model) {
            let inner = inner.as_ref().clone();
            let moments = AggregateUDF::new_from_impl(Moments { name, inner, statistic });
            SessionContext::register_udaf(context, moments);
        }
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Moments {
    name: &'static str,
    inner: AggregateUDF,
    statistic: Statistic,
}

impl Moments {
    fn is_univariate(&self) -> bool {
        matches!(
            self.statistic,
            Statistic::Variance(_) | Statistic::Deviation(_) | Statistic::StandardError
        )
    }
}

impl AggregateUDFImpl for Moments {
    fn name(&self) -> &str {
        self.name
    }

    as_inner! {
        fn aliases(&self) -> &[String];
        fn signature(&self) -> &Signature;
        fn return_type(&self, arg_types: &[DataType]) -> Result<DataType>;
        fn documentation(&self) -> Option<&Documentation>;
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        let statistic = self.statistic;
        Ok(match (self.is_univariate(), args.is_distinct) {
            (_, false) if statistic.is_higher_moment() => {
                Box::new(MomentsAccumulator { statistic, sums: PowerSums::default() })
            }
            (_, true) if statistic.is_higher_moment() => {
                Box::new(Distinct::<PowerSums>::new(statistic))
            }
            (true, false) => {
                Box::new(MomentsAccumulator { statistic, sums: UnivariateSums::default() })
            }
            (false, false) => {
                Box::new(MomentsAccumulator { statistic, sums: BivariateSums::default() })
            }
            (true, true) => Box::new(Distinct::<UnivariateSums>::new(statistic)),
            (false, true) => Box::new(Distinct::<BivariateSums>::new(statistic)),
        })
    }

    fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        if args.is_distinct {
            let column = |part| {
                let item = Field::new_list_field(DataType::Float64, true);
                Arc::new(Field::new_list(format_state_name(args.name, part), item, false))
            };
            let names = ["distinct y", "distinct x"].into_iter().take(args.input_fields.len());
            return Ok(names.map(column).collect());
        }
        let parts = match self.is_univariate() {
            _ if self.statistic.is_higher_moment() => PowerSums::PARTS,
            true => UnivariateSums::PARTS,
            false => BivariateSums::PARTS,
        };
        let field = |part: &str, data_type| {
            Arc::new(Field::new(format_state_name(args.name, part), data_type, false))
        };
        let parts = parts.iter().map(|part| field(part, DataType::Float64));
        Ok(std::iter::once(field("count", DataType::UInt64)).chain(parts).collect())
    }

    fn groups_accumulator_supported(&self, args: AccumulatorArgs) -> bool {
        !args.is_distinct
    }

    fn create_groups_accumulator(
        &self,
        _args: AccumulatorArgs,
    ) -> Result<Box<dyn GroupsAccumulator>> {
        let statistic = self.statistic;
        Ok(match self.is_univariate() {
            _ if statistic.is_higher_moment() => {
                Box::new(MomentsGroupsAccumulator::<PowerSums>::new(statistic))
            }
            true => Box::new(MomentsGroupsAccumulator::<UnivariateSums>::new(statistic)),
            false => Box::new(MomentsGroupsAccumulator::<BivariateSums>::new(statistic)),
        })
    }
}

/// The rounding error of a product, computed from the high and low halves of its factors.
#[inline]
fn product_error(a: f64, b: f64, product: f64) -> f64 {
    let halves = |value: f64| {
        let high = f64::from_bits(value.to_bits() & !0x07ff_ffff);
        (high, value - high)
    };
    let ((a, a_low), (b, b_low)) = (halves(a), halves(b));
    (((a * b - product) + a * b_low) + a_low * b) + a_low * b_low
}

#[inline]
pub(super) fn exactly(total: f64) -> Sum {
    Sum { total, rest: 0.0 }
}

#[inline]
pub(super) fn difference(a: f64, b: f64) -> Sum {
    let mut difference = exactly(a);
    difference.add(-b);
    difference
}

#[inline]
pub(super) fn product(a: Sum, b: Sum) -> Sum {
    let total = a.total * b.total;
    let rest = product_error(a.total, b.total, total);
    Sum { total, rest: rest + (a.total * b.rest + a.rest * b.total) }
}

/// Adds a value. `EXACT` means that neither this addition nor an earlier one has a rounding error.
#[inline]
fn add<const EXACT: bool>(sum: &mut Sum, value: Sum) {
    if EXACT { sum.total += value.total } else { sum.merge(value) }
}

/// The sum of (a - mean of a) * (b - mean of b), from the sums of a * b, a and b.
fn centered_product_sum(count: u64, products: Sum, a: Sum, b: Sum) -> f64 {
    // The division comes last, because for integers everything before it is exact.
    let mut all = product(products.rounded(), exactly(count as f64));
    let Sum { total, rest } = product(a.rounded(), b.rounded());
    all.merge(Sum { total: -total, rest: -rest });
    all.value() / count as f64
}

/// A sum before and after its values are shifted to another origin.
#[derive(Clone, Copy)]
struct Shift {
    /// What is added to each value.
    by: Sum,
    before: Sum,
    after: Sum,
}

/// The sum of a * b, when both are shifted.
fn shifted(mut products: Sum, a: Shift, b: Shift) -> Sum {
    products.merge(product(a.before, b.by));
    products.merge(product(a.by, b.after));
    products
}

/// The sums of the offsets of one column from an origin, and of their squares.
#[derive(Debug, Clone, Copy, Default)]
struct Values {
    /// The first value, if that is a number.
    origin: f64,
    sum: Sum,
    squares: Sum,
}

impl Values {
    /// The origin, which the first value sets.
    #[inline]
    fn origin_for(&mut self, value: f64, is_first: bool) -> f64 {
        if is_first && value.is_finite() {
            self.origin = value;
        }
        self.origin
    }

    /// Adds a value, and returns its offset from the origin.
    #[inline(always)]
    fn add<const EXACT: bool>(&mut self, value: f64, is_first: bool) -> Sum {
        let offset = difference(value, self.origin_for(value, is_first));
        add::<EXACT>(&mut self.sum, offset);
        add::<EXACT>(&mut self.squares, product(offset, offset));
        offset
    }

    /// Shifts the sum of `count` values to another origin.
    fn shift(&self, origin: f64, count: u64) -> Shift {
        let by = difference(self.origin, origin);
        let mut after = product(by, exactly(count as f64));
        after.merge(self.sum);
        Shift { by, before: self.sum.rounded(), after: after.rounded() }
    }

    /// Merges the sums of `count` other values.
    fn merge(&mut self, other: &Values, count: u64, is_first: bool) -> Shift {
        if is_first {
            self.origin = other.origin;
        }
        let shift = other.shift(self.origin, count);
        self.sum.merge(shift.after);
        self.squares.merge(shifted(other.squares, shift, shift));
        shift
    }

    fn mean(&self, count: u64) -> f64 {
        self.shift(0.0, count).after.value() / count as f64
    }

    /// The sum of the squared deviations from the mean.
    fn squared_deviations(&self, count: u64) -> f64 {
        match centered_product_sum(count, self.squares, self.sum, self.sum) {
            squared_deviations if squared_deviations < 0.0 => 0.0,
            squared_deviations => squared_deviations,
        }
    }

    /// Whether the squares overflow a DOUBLE although the values do not.
    fn overflow(&self, count: u64) -> bool {
        self.sum.total.is_finite() && !(self.squares.total * count as f64).is_finite()
    }

    fn parts(&self) -> [f64; 5] {
        [self.sum.total, self.sum.rest, self.squares.total, self.squares.rest, self.origin]
    }

    fn from_parts(parts: &[f64]) -> Self {
        let sum = |at: usize| Sum { total: parts[at], rest: parts[at + 1] };
        Values { sum: sum(0), squares: sum(2), origin: parts[4] }
    }
}

pub(super) const PARTS_MAX: usize = 12;

/// Sums over rows of one or two columns.
pub(super) trait Sums: fmt::Debug + Clone + Copy + Default + Send + Sync + 'static {
    /// The names of the state fields that follow the row count.
    const PARTS: &'static [&'static str];
    const ARGUMENTS: usize = 1;
    /// Whether a row costs enough to repay collecting the runs of each group.
    const IS_COSTLY: bool = true;

    fn add<const EXACT: bool>(&mut self, y: f64, x: f64);
    fn add_run(&mut self, y: &Run, x: &Run);
    fn merge(&mut self, other: &Self);
    fn count(&self) -> u64;
    fn parts(&self) -> [f64; PARTS_MAX];
    fn from_parts(count: u64, parts: &[f64; PARTS_MAX]) -> Self;
    fn overflow(&self) -> bool;
    fn value(&self, statistic: Statistic) -> Option<f64>;
}

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct UnivariateSums {
    count: u64,
    y: Values,
}

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct BivariateSums {
    count: u64,
    y: Values,
    x: Values,
    products: Sum,
}

fn divide_by_count(sum: f64, count: u64, divisor: Divisor) -> Option<f64> {
    let count = match divisor {
        Divisor::Population => count,
        Divisor::Sample => count.saturating_sub(1),
    };
    (count > 0).then(|| sum / count as f64)
}

impl Sums for UnivariateSums {
    const IS_COSTLY: bool = false;
    const PARTS: &'static [&'static str] = &["sum", "rest", "squares", "squares rest", "origin"];

    #[inline(always)]
    fn add<const EXACT: bool>(&mut self, y: f64, _x: f64) {
        self.y.add::<EXACT>(y, self.count == 0);
        self.count += 1;
    }

    fn add_run(&mut self, y: &Run, _x: &Run) {
        let origin = self.y.origin_for(y[0], self.count == 0);
        add_terms(
            [&mut self.y.sum, &mut self.y.squares],
            #[inline(always)]
            move |row| {
                let y = difference(y[row], origin);
                [y, product(y, y)]
            },
        );
        self.count += RUN_LEN as u64;
    }

    fn merge(&mut self, other: &Self) {
        self.y.merge(&other.y, other.count, self.count == 0);
        self.count += other.count;
    }

    fn count(&self) -> u64 {
        self.count
    }

    fn parts(&self) -> [f64; PARTS_MAX] {
        let mut parts = [0.0; PARTS_MAX];
        parts[..5].copy_from_slice(&self.y.parts());
        parts
    }

    fn from_parts(count: u64, parts: &[f64; PARTS_MAX]) -> Self {
        UnivariateSums { count, y: Values::from_parts(parts) }
    }

    fn overflow(&self) -> bool {
        self.y.overflow(self.count)
    }

    fn value(&self, statistic: Statistic) -> Option<f64> {
        let squared_deviations = self.y.squared_deviations(self.count);
        match statistic {
            Statistic::Variance(divisor) => {
                divide_by_count(squared_deviations, self.count, divisor)
            }
            Statistic::Deviation(divisor) => {
                divide_by_count(squared_deviations, self.count, divisor).map(f64::sqrt)
            }
            Statistic::StandardError => {
                divide_by_count(squared_deviations, self.count, Divisor::Population)
                    .map(|variance| variance.sqrt() / (self.count as f64).sqrt())
            }
            _ => None,
        }
    }
}

impl Sums for BivariateSums {
    const ARGUMENTS: usize = 2;
    const PARTS: &'static [&'static str] = &[
        "y sum",
        "y rest",
        "y squares",
        "y squares rest",
        "y origin",
        "x sum",
        "x rest",
        "x squares",
        "x squares rest",
        "x origin",
        "products",
        "products rest",
    ];

    #[inline(always)]
    fn add<const EXACT: bool>(&mut self, y: f64, x: f64) {
        let is_first = self.count == 0;
        let (y, x) = (self.y.add::<EXACT>(y, is_first), self.x.add::<EXACT>(x, is_first));
        add::<EXACT>(&mut self.products, product(y, x));
        self.count += 1;
    }

    fn add_run(&mut self, y: &Run, x: &Run) {
        let BivariateSums { count, y: y_sums, x: x_sums, products } = self;
        let origins = (y_sums.origin_for(y[0], *count == 0), x_sums.origin_for(x[0], *count == 0));
        add_terms(
            [&mut y_sums.sum, &mut y_sums.squares, &mut x_sums.sum, &mut x_sums.squares, products],
            #[inline(always)]
            move |row| {
                let (y, x) = (difference(y[row], origins.0), difference(x[row], origins.1));
                [y, product(y, y), x, product(x, x), product(y, x)]
            },
        );
        *count += RUN_LEN as u64;
    }

    fn merge(&mut self, other: &Self) {
        let is_first = self.count == 0;
        let y = self.y.merge(&other.y, other.count, is_first);
        let x = self.x.merge(&other.x, other.count, is_first);
        self.products.merge(shifted(other.products, y, x));
        self.count += other.count;
    }

    fn count(&self) -> u64 {
        self.count
    }

    fn parts(&self) -> [f64; PARTS_MAX] {
        let mut parts = [0.0; PARTS_MAX];
        parts[..5].copy_from_slice(&self.y.parts());
        parts[5..10].copy_from_slice(&self.x.parts());
        parts[10..].copy_from_slice(&[self.products.total, self.products.rest]);
        parts
    }

    fn from_parts(count: u64, parts: &[f64; PARTS_MAX]) -> Self {
        let products = Sum { total: parts[10], rest: parts[11] };
        BivariateSums {
            count,
            y: Values::from_parts(parts),
            x: Values::from_parts(&parts[5..]),
            products,
        }
    }

    fn overflow(&self) -> bool {
        self.y.overflow(self.count) || self.x.overflow(self.count)
    }

    fn value(&self, statistic: Statistic) -> Option<f64> {
        let (count, x, y) = (self.count, &self.x, &self.y);
        if count == 0 {
            return None;
        }
        let co_moment = || centered_product_sum(count, self.products, x.sum, y.sum);
        // The slope is undefined for a single point, or if all points have the same x.
        let slope = || match x.squared_deviations(count) {
            0.0 => None,
            squared_deviations => Some(co_moment() / squared_deviations),
        };
        match statistic {
            Statistic::Covariance(divisor) => divide_by_count(co_moment(), count, divisor),
            Statistic::Correlation => {
                match (x.squared_deviations(count), y.squared_deviations(count)) {
                    (0.0, _) | (_, 0.0) => None,
                    (x, y) => Some((co_moment() / x.sqrt() / y.sqrt()).clamp(-1.0, 1.0)),
                }
            }
            Statistic::MeanOfX => Some(x.mean(count)),
            Statistic::MeanOfY => Some(y.mean(count)),
            Statistic::SquaresOfX => Some(x.squared_deviations(count)),
            Statistic::SquaresOfY => Some(y.squared_deviations(count)),
            Statistic::Products => Some(co_moment()),
            Statistic::Slope => slope(),
            Statistic::Intercept => slope().map(|slope| y.mean(count) - slope * x.mean(count)),
            Statistic::Determination => {
                match (x.squared_deviations(count), y.squared_deviations(count)) {
                    (0.0, _) => None,
                    // A horizontal line fits exactly.
                    (_, 0.0) => Some(1.0),
                    (x, y) => Some((co_moment() / x * co_moment() / y).min(1.0)),
                }
            }
            _ => None,
        }
    }
}

/// Computes a statistic from the sums. It is NULL if there are too few rows.
pub(super) fn value_of<S: Sums>(sums: &S, statistic: Statistic) -> Result<Option<f64>> {
    if sums.overflow() {
        let (powers, hint) = match statistic.is_higher_moment() {
            true => ("fourth powers", "scale the values first: skewness(x / 1e100)"),
            false => ("squares", "scale the values down first: stddev(x / 1e100) * 1e100"),
        };
        return Err(Error::data(format!("the sum of {powers} is out of range for DOUBLE"))
            .with_code(ErrorCode::NumericOutOfRange)
            .hint(hint)
            .into());
    }
    Ok(sums.value(statistic))
}

/// One of `var`, `var_pop`, `stddev` and `stddev_pop`.
#[derive(Debug, Clone, Copy)]
pub struct VarianceKind(Statistic);

impl VarianceKind {
    pub fn from_name(name: &str) -> Option<Self> {
        let (_, statistic) = STATISTICS.into_iter().find(|(known, _)| *known == name)?;
        matches!(statistic, Statistic::Variance(_) | Statistic::Deviation(_))
            .then_some(VarianceKind(statistic))
    }
}

/// The state of a variance, for operators that aggregate without accumulators.
#[derive(Debug, Clone, Copy, Default)]
pub struct Variance(UnivariateSums);

impl Variance {
    #[inline]
    pub fn add(&mut self, value: f64) {
        self.0.add::<false>(value, value);
    }

    #[inline]
    pub fn merge(&mut self, other: &Variance) {
        if other.0.count > 0 {
            self.0.merge(&other.0);
        }
    }

    pub fn value(&self, kind: VarianceKind) -> Result<Option<f64>> {
        value_of(&self.0, kind.0)
    }
}

/// Calls `take` with each row that has no NULL and passes the filter.
fn for_each_row(
    values: &[ArrayRef],
    filter: Option<&BooleanArray>,
    mut take: impl FnMut(usize, f64, f64),
) {
    let [y, x] = [values.first(), values.last()]
        .map(|column| column.map(|column| column.as_primitive::<Float64Type>()));
    let (Some(y), Some(x)) = (y, x) else { return };
    let masks = counted_rows(y, filter).into_iter().chain(counted_rows(x, None));
    let rows = masks.reduce(|all, mask| &all & &mask);
    let (y, x) = (&y.values()[..], &x.values()[..]);
    with_best_instructions(
        #[inline(always)]
        move || match rows {
            Some(rows) => {
                for row in rows.set_indices() {
                    take(row, y[row], x[row]);
                }
            }
            None => {
                for row in 0..y.len().min(x.len()) {
                    take(row, y[row], x[row]);
                }
            }
        },
    );
}

/// Calls `take` with each state that is not empty.
fn for_each_state<S: Sums>(states: &[ArrayRef], mut take: impl FnMut(usize, S)) {
    let counts = states[0].as_primitive::<UInt64Type>();
    let columns: Vec<&Float64Array> =
        states[1..].iter().map(|column| column.as_primitive::<Float64Type>()).collect();
    for (row, count) in counts.values().iter().enumerate().filter(|(_, count)| **count > 0) {
        let mut parts = [0.0; PARTS_MAX];
        parts.iter_mut().zip(&columns).for_each(|(part, column)| *part = column.value(row));
        take(row, S::from_parts(*count, &parts));
    }
}

/// The sums of all rows.
#[derive(Debug)]
struct MomentsAccumulator<S> {
    statistic: Statistic,
    sums: S,
}

impl<S: Sums> Accumulator for MomentsAccumulator<S> {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        let [y, x] = [0, S::ARGUMENTS - 1].map(|at| values[at].as_primitive::<Float64Type>());
        if y.null_count() + x.null_count() == 0 {
            add_rows(&mut self.sums, y.values(), x.values());
        } else {
            let mut valid = (Vec::with_capacity(y.len()), Vec::with_capacity(x.len()));
            for_each_row(values, None, |_, y, x| {
                valid.0.push(y);
                valid.1.push(x);
            });
            add_rows(&mut self.sums, &valid.0, &valid.1);
        }
        Ok(())
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        for_each_state(states, |_, sums| self.sums.merge(&sums));
        Ok(())
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let parts = self.sums.parts();
        let parts = parts[..S::PARTS.len()].iter().map(|part| ScalarValue::from(*part));
        Ok(std::iter::once(ScalarValue::from(self.sums.count())).chain(parts).collect())
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        Ok(ScalarValue::Float64(value_of(&self.sums, self.statistic)?))
    }

    fn size(&self) -> usize {
        size_of::<Self>()
    }
}

/// The distinct rows, by the bits of their values.
#[derive(Debug)]
struct Distinct<S> {
    statistic: Statistic,
    rows: HashSet<[u64; 2]>,
    sums: PhantomData<S>,
}

impl<S: Sums> Distinct<S> {
    fn new(statistic: Statistic) -> Self {
        Distinct { statistic, rows: HashSet::new(), sums: PhantomData }
    }
}

impl<S: Sums> Accumulator for Distinct<S> {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        // Adding zero turns -0.0 into 0.0.
        for_each_row(values, None, |_, y, x| {
            self.rows.insert([y + 0.0, x + 0.0].map(f64::to_bits));
        });
        Ok(())
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        let [y, x] = [0, S::ARGUMENTS - 1].map(|column| states[column].as_list::<i32>());
        (0..y.len()).try_for_each(|row| self.update_batch(&[y.value(row), x.value(row)]))
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let column = |idx: usize| {
            let values = self.rows.iter().map(|row| f64::from_bits(row[idx]));
            let values: ArrayRef = Arc::new(Float64Array::from_iter_values(values));
            ScalarValue::List(Arc::new(SingleRowListArrayBuilder::new(values).build_list_array()))
        };
        Ok((0..S::ARGUMENTS).map(column).collect())
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let mut sums = S::default();
        for [y, x] in &self.rows {
            sums.add::<false>(f64::from_bits(*y), f64::from_bits(*x));
        }
        Ok(ScalarValue::Float64(value_of(&sums, self.statistic)?))
    }

    fn size(&self) -> usize {
        size_of::<Self>() + self.rows.capacity() * size_of::<[u64; 2]>() * 2
    }
}

/// The sums of the rows of each group.
#[derive(Debug)]
struct MomentsGroupsAccumulator<S> {
    statistic: Statistic,
    sums: Vec<S>,
    pending: PendingRuns,
    /// The greatest magnitude so far and the number of rows, as long as all values are integers.
    integer_range: Option<(f64, usize)>,
}

impl<S: Sums> MomentsGroupsAccumulator<S> {
    fn new(statistic: Statistic) -> Self {
        MomentsGroupsAccumulator {
            statistic,
            sums: Vec::new(),
            pending: PendingRuns::default(),
            integer_range: Some((0.0, 0)),
        }
    }

    /// Whether all sums remain integers that a DOUBLE holds exactly, so that nothing is rounded.
    fn stays_exact(&mut self, values: &[ArrayRef]) -> bool {
        const HELD_MAX: f64 = (1_u64 << f64::MANTISSA_DIGITS) as f64;
        // Adding this to a smaller number rounds its fraction away.
        const NO_FRACTION: f64 = HELD_MAX * 0.75;
        let Some((mut greatest, row_count)) = self.integer_range else { return false };
        let mut are_exact = true;
        for column in values {
            let numbers = &column.as_primitive::<Float64Type>().values()[..];
            (are_exact, greatest) = with_best_instructions(
                #[inline(always)]
                move || {
                    // Magnitudes are ordered as their bits, whose maximum can be vectorized.
                    let (mut differences, mut bits) = (0, greatest.to_bits().cast_signed());
                    for value in numbers {
                        differences |= u64::from((value + NO_FRACTION) - NO_FRACTION != *value);
                        bits = bits.max(value.abs().to_bits().cast_signed());
                    }
                    (are_exact && differences == 0, f64::from_bits(bits.cast_unsigned()))
                },
            );
        }
        let row_count = row_count + values.first().map_or(0, |column| column.len());
        // Two values differ by at most twice the greatest magnitude.
        are_exact &= (2.0 * greatest).powi(2) * (row_count as f64) < HELD_MAX;
        self.integer_range = are_exact.then_some((greatest, row_count));
        are_exact
    }
}

impl<S: Sums> GroupsAccumulator for MomentsGroupsAccumulator<S> {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        group_indices: &[usize],
        filter: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        let stays_exact = !self.statistic.is_higher_moment() && self.stays_exact(values);
        self.sums.resize(group_count, S::default());
        let (sums, pending) = (self.sums.as_mut_slice(), &mut self.pending);
        if stays_exact {
            for_each_row(
                values,
                filter,
                #[inline(always)]
                move |row, y, x| {
                    prefetch_state(sums, group_indices, row);
                    sums[group_indices[row]].add::<true>(y, x);
                },
            );
        } else if S::IS_COSTLY && pending.prepare(sums, group_indices.len()) {
            for_each_row(
                values,
                filter,
                #[inline(always)]
                |row, y, x| pending.push(sums, group_indices[row], y, x),
            );
        } else {
            for_each_row(
                values,
                filter,
                #[inline(always)]
                move |row, y, x| {
                    prefetch_state(sums, group_indices, row);
                    sums[group_indices[row]].add::<false>(y, x);
                },
            );
        }
        Ok(())
    }

    fn merge_batch(
        &mut self,
        states: &[ArrayRef],
        group_indices: &[usize],
        group_count: usize,
    ) -> Result<()> {
        self.integer_range = None;
        self.sums.resize(group_count, S::default());
        for_each_state(states, |row, sums| self.sums[group_indices[row]].merge(&sums));
        Ok(())
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        self.pending.flush(&mut self.sums);
        let sums = emit_to.take_needed(&mut self.sums);
        let values = sums.iter().map(|sums| value_of(sums, self.statistic));
        Ok(Arc::new(values.collect::<Result<Float64Array>>()?))
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        self.pending.flush(&mut self.sums);
        let sums = emit_to.take_needed(&mut self.sums);
        let counts = UInt64Array::from_iter_values(sums.iter().map(Sums::count));
        let part = |idx: usize| -> ArrayRef {
            Arc::new(Float64Array::from_iter_values(sums.iter().map(|sums| sums.parts()[idx])))
        };
        let parts = (0..S::PARTS.len()).map(part);
        Ok(std::iter::once(Arc::new(counts) as ArrayRef).chain(parts).collect())
    }

    fn convert_to_state(
        &self,
        values: &[ArrayRef],
        filter: Option<&BooleanArray>,
    ) -> Result<Vec<ArrayRef>> {
        let mut rows = MomentsGroupsAccumulator::<S>::new(self.statistic);
        let each: Vec<usize> = (0..values[0].len()).collect();
        rows.update_batch(values, &each, filter, each.len())?;
        rows.state(EmitTo::All)
    }

    fn size(&self) -> usize {
        self.sums.capacity() * size_of::<S>() + self.pending.size()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn compute(pairs: &[(f64, f64)], part_len: usize, statistic: Statistic) -> Option<f64> {
        let mut all = BivariateSums::default();
        for part in pairs.chunks(part_len) {
            let mut sums = BivariateSums::default();
            part.iter().for_each(|(y, x)| sums.add::<false>(*y, *x));
            all.merge(&sums);
        }
        all.value(statistic)
    }

    #[test]
    fn large_values_that_differ_by_little() {
        // Each value, its deviation from the mean and the square of that are exact here.
        let pairs: Vec<_> =
            (0..1001).map(|x| (f64::from(x) * 2.0, 1.7e12 + f64::from(x))).collect();
        let (squares, count) = (83_583_500.0, 1001.0);
        for part_len in [1, 7, 1001] {
            let compute = |statistic| compute(&pairs, part_len, statistic).expect("a value");
            assert_eq!(compute(Statistic::SquaresOfX), squares);
            assert_eq!(compute(Statistic::Covariance(Divisor::Population)), 2.0 * squares / count);
            assert_eq!(compute(Statistic::Correlation), 1.0);
            assert_eq!(compute(Statistic::Slope), 2.0);
            assert_eq!(compute(Statistic::MeanOfX), 1.7e12 + 500.0);
        }
    }

    #[test]
    fn many_values_that_differ_in_their_last_bit() {
        let pairs: Vec<_> = (0..100_000).map(|x| (0.0, 1e15 + f64::from(x % 2) / 8.0)).collect();
        for part_len in [1, 777, pairs.len()] {
            assert_eq!(compute(&pairs, part_len, Statistic::SquaresOfX), Some(100_000.0 / 256.0));
        }
    }

    #[test]
    fn the_order_and_the_parts_do_not_matter() {
        let mut pairs: Vec<_> = (1..5000)
            .map(|x| (f64::from(x).sqrt() + 1e6, f64::from(x * 7919 % 4999).ln_1p()))
            .collect();
        let statistics = STATISTICS.map(|(_, statistic)| statistic);
        let all = |pairs: &[_], len| statistics.map(|statistic| compute(pairs, len, statistic));
        let expected = all(&pairs, pairs.len());
        assert_eq!(all(&pairs, 3), expected);
        pairs.sort_by(|a, b| a.1.total_cmp(&b.1));
        assert_eq!(all(&pairs, 100), expected);
    }

    #[test]
    fn equal_values_have_zero_variance() {
        let pairs = [(0.1, 1.0 / 3.0); 1000];
        assert_eq!(compute(&pairs, 10, Statistic::SquaresOfY), Some(0.0));
        assert_eq!(compute(&pairs, 10, Statistic::Correlation), None);
        assert_eq!(
            compute(&[(f64::NAN, 1.0)], 1, Statistic::SquaresOfY).map(f64::is_nan),
            Some(true)
        );
        assert_eq!(compute(&[], 1, Statistic::Slope), None);
    }

    fn check_runs<S: Sums>(statistic: Statistic) {
        let y: Vec<f64> = (0..1000).map(|row| f64::from(row).sqrt() + 1e6).collect();
        let x: Vec<f64> = (0..1000).map(|row| f64::from(row % 77).ln_1p()).collect();
        let groups: Vec<usize> = (0..1000).map(|row| row % 3).collect();
        let mut expected = [S::default(); 3];
        (0..1000).for_each(|row| expected[row % 3].add::<false>(y[row], x[row]));
        let columns = [y, x].map(|values| Arc::new(Float64Array::from(values)) as ArrayRef);
        let mut runs = MomentsGroupsAccumulator::<S>::new(statistic);
        runs.update_batch(&columns[..S::ARGUMENTS], &groups, None, 3).expect("an update");
        assert_eq!(runs.pending.size() > 0, S::IS_COSTLY);
        let found = runs.evaluate(EmitTo::All).expect("results");
        let found: Vec<_> = found.as_primitive::<Float64Type>().iter().collect();
        assert_eq!(found, expected.map(|sums| sums.value(statistic)));
    }

    #[test]
    fn runs_agree_with_single_rows() {
        check_runs::<UnivariateSums>(Statistic::Variance(Divisor::Sample));
        check_runs::<BivariateSums>(Statistic::Correlation);
        check_runs::<PowerSums>(Statistic::Skewness);
        check_runs::<PowerSums>(Statistic::SampleKurtosis);
    }

    #[test]
    fn small_integers_take_the_exact_path() {
        let column = |values: Vec<f64>| Arc::new(Float64Array::from(values)) as ArrayRef;
        let mut many = MomentsGroupsAccumulator::<UnivariateSums>::new(Statistic::Variance(
            Divisor::Population,
        ));
        assert!(many.stays_exact(&[column(vec![1.0, -2.0, 3e6])]));
        assert!(!many.stays_exact(&[column(vec![1.5])]));
        assert!(!many.stays_exact(&[column(vec![1.0])]), "what is there has a fraction");
        let mut many = MomentsGroupsAccumulator::<UnivariateSums>::new(Statistic::Variance(
            Divisor::Population,
        ));
        assert!(!many.stays_exact(&[column(vec![1e8])]), "its square is too long");
    }
}
