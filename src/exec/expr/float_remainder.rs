//! A kernel for `%` of DOUBLE values. The general algorithm is a long division in software.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, Float64Array};
use datafusion::arrow::compute::binary;
use datafusion::arrow::datatypes::{DataType, Float64Type};
use datafusion::logical_expr::{ColumnarValue, Operator};
use datafusion::physical_expr::expressions::BinaryExpr;

use super::kernel::Kernel;
use crate::Expr;

/// A smaller quotient is rounded by less than one.
const QUOTIENT_MAX: f64 = (1_u64 << 52) as f64;

/// The kernel for an expression of the type `result`, if there is one.
pub(super) fn find_kernel(expr: &Expr, result: &DataType) -> Option<Kernel> {
    let is_remainder = *expr.downcast_ref::<BinaryExpr>()?.op() == Operator::Modulo;
    (is_remainder && *result == DataType::Float64).then(|| Box::new(compute) as Kernel)
}

fn compute(operands: &[ColumnarValue]) -> Option<ArrayRef> {
    let [ColumnarValue::Array(dividends), divisors] = operands else { return None };
    let divisors = divisors.to_array(dividends.len()).ok()?;
    let dividends = dividends.as_primitive_opt::<Float64Type>()?;
    let divisors = divisors.as_primitive_opt::<Float64Type>()?;
    let remainders: Float64Array = binary(dividends, divisors, remainder).ok()?;
    Some(Arc::new(remainders))
}

/// The same bits as `dividend % divisor`.
fn remainder(dividend: f64, divisor: f64) -> f64 {
    let step = divisor.abs();
    let quotient = dividend.abs() / step;
    if !(0.0..QUOTIENT_MAX).contains(&quotient) || step.is_infinite() {
        return dividend % divisor;
    }
    // The result is representable, and `mul_add` does not round the product.
    let rest = (-(quotient as i64 as f64)).mul_add(step, dividend.abs());
    // The division may have rounded up to the next integer.
    let rest = if rest < 0.0 { rest + step } else { rest };
    rest.copysign(dividend)
}

#[cfg(test)]
mod tests {
    use swath_common::hash_index::{HASH_START, mix};

    use super::*;

    #[test]
    fn remainders_have_the_bits_of_the_operator() {
        let check = |dividend: f64, divisor: f64| {
            let expected = dividend % divisor;
            let found = remainder(dividend, divisor);
            let are_nan = found.is_nan() && expected.is_nan();
            assert!(are_nan || found.to_bits() == expected.to_bits(), "{dividend:e} % {divisor:e}");
        };
        let edges =
            [0.0, 5e-324, f64::MIN_POSITIVE, 0.1, 1.0, 3.0, f64::MAX, f64::INFINITY, f64::NAN];
        let edges = Vec::from_iter(edges.into_iter().flat_map(|edge| [edge, -edge]));
        for dividend in &edges {
            edges.iter().for_each(|divisor| check(*dividend, *divisor));
        }
        for seed in 0..50_000 {
            let random = |draw: u64| mix(mix(HASH_START, seed), draw);
            let divisor = f64::from_bits(random(0) >> (seed % 3 * 6));
            check(f64::from_bits(random(1)), divisor);
            // The quotients of these are next to integers of any size.
            let multiple = divisor * (random(2) >> (8 + seed % 56)) as f64;
            for dividend in [multiple.next_down(), multiple, multiple.next_up(), multiple * 1.3] {
                check(dividend, divisor);
            }
        }
    }
}
