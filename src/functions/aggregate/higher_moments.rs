//! Skewness and kurtosis, from the sums of the first four powers.
//!
//! As in [`super::statistical`], the powers are those of the offsets from the first value, and the
//! sums keep their rounding errors. So large values that differ by little lose no digits, and
//! states can be merged in any order.

use super::compensated_sum::Sum;
use super::moment_runs::{Run, add_terms};
use super::statistical::{PARTS_MAX, Statistic, Sums, difference, exactly, product};

/// A skewness below this is the rounding error of symmetric values, which depends on their order.
const SKEWNESS_MIN: f64 = 1e-20;
/// A sum of fourth powers below this has lost digits to underflow.
const FOURTH_POWERS_MIN: f64 = 1e-280;

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct PowerSums {
    count: u64,
    /// The first value, if that is a number.
    origin: f64,
    /// The sums of the first to fourth powers of the offsets from the origin.
    powers: [Sum; 4],
}

/// The power sums of `count` values after adding `by` to each value, by the binomial theorem.
fn shift(powers: [Sum; 4], count: u64, by: Sum) -> [Sum; 4] {
    let mut powers = powers.map(Sum::rounded);
    for lowest in 0..powers.len() {
        for index in (lowest..powers.len()).rev() {
            let lower = if index == 0 { exactly(count as f64) } else { powers[index - 1] };
            powers[index].merge(product(lower, by));
            powers[index] = powers[index].rounded();
        }
    }
    powers
}

#[inline(always)]
fn powers_of(offset: Sum) -> [Sum; 4] {
    let square = product(offset, offset);
    [offset, square, product(square, offset), product(square, square)]
}

impl PowerSums {
    /// The means of the powers of the offsets from the mean.
    fn central_moments(&self) -> [f64; 4] {
        let count = self.count as f64;
        let center =
            |powers: [Sum; 4]| shift(powers, self.count, exactly(-powers[0].value() / count));
        // The second shift corrects the rounding error of the mean.
        center(center(self.powers)).map(|sum| sum.value() / count)
    }
}

impl Sums for PowerSums {
    const PARTS: &'static [&'static str] = &[
        "sum",
        "rest",
        "squares",
        "squares rest",
        "cubes",
        "cubes rest",
        "fourth powers",
        "fourth powers rest",
        "origin",
    ];

    #[inline]
    fn add<const EXACT: bool>(&mut self, value: f64, _x: f64) {
        if self.count == 0 && value.is_finite() {
            self.origin = value;
        }
        let powers = powers_of(difference(value, self.origin));
        self.powers.iter_mut().zip(powers).for_each(|(sum, power)| sum.merge(power));
        self.count += 1;
    }

    fn add_run(&mut self, values: &Run, _x: &Run) {
        if self.count == 0 && values[0].is_finite() {
            self.origin = values[0];
        }
        let origin = self.origin;
        add_terms(
            self.powers.each_mut(),
            #[inline(always)]
            move |row| powers_of(difference(values[row], origin)),
        );
        self.count += values.len() as u64;
    }

    fn merge(&mut self, other: &Self) {
        if self.count == 0 {
            *self = *other;
            return;
        }
        let powers = shift(other.powers, other.count, difference(other.origin, self.origin));
        self.powers.iter_mut().zip(powers).for_each(|(sum, power)| sum.merge(power));
        self.count += other.count;
    }

    fn count(&self) -> u64 {
        self.count
    }

    fn parts(&self) -> [f64; PARTS_MAX] {
        let mut parts = [0.0; PARTS_MAX];
        for (index, sum) in self.powers.iter().enumerate() {
            (parts[2 * index], parts[2 * index + 1]) = (sum.total, sum.rest);
        }
        parts[8] = self.origin;
        parts
    }

    fn from_parts(count: u64, parts: &[f64; PARTS_MAX]) -> Self {
        let sum = |index: usize| Sum { total: parts[2 * index], rest: parts[2 * index + 1] };
        PowerSums { count, origin: parts[8], powers: std::array::from_fn(sum) }
    }

    fn overflow(&self) -> bool {
        let [sum, squares, _, fourth_powers] = self.powers.map(|sum| sum.total);
        // Centering multiplies by binomial coefficients.
        let is_too_large = !(fourth_powers * 16.0).is_finite();
        let is_too_small = (sum != 0.0 || squares > 0.0) && fourth_powers < FOURTH_POWERS_MIN;
        sum.is_finite() && (is_too_large || is_too_small)
    }

    fn value(&self, statistic: Statistic) -> Option<f64> {
        let n = self.count as f64;
        let [_, variance, third, fourth] = self.central_moments();
        if variance <= 0.0 {
            return None;
        }
        let kurtosis = fourth / (variance * variance);
        match (statistic, self.count) {
            (Statistic::Skewness, 3..) => {
                let skewness = (n * (n - 1.0)).sqrt() / (n - 2.0) * third / variance.powf(1.5);
                Some(if skewness.abs() < SKEWNESS_MIN { 0.0 } else { skewness })
            }
            (Statistic::SampleKurtosis, 4..) => {
                Some((n - 1.0) * ((n + 1.0) * kurtosis - 3.0 * (n - 1.0)) / ((n - 2.0) * (n - 3.0)))
            }
            (Statistic::PopulationKurtosis, 2..) => Some(kurtosis - 3.0),
            _ => None,
        }
    }
}
