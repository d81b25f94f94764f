//! Discrete quantiles: `quantile_disc` is a macro that collects the values with `array_agg` and
//! selects one of them with the function here.

use std::sync::Arc;

use datafusion::arrow::array::{Array, AsArray, UInt64Array};
use datafusion::arrow::compute::{cast, take};
use datafusion::arrow::datatypes::{DataType, Float64Type};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use swath_common::comparison_key::comparator;

use super::order_statistics::invalid_fraction;

/// `swath_quantile_disc(list, fraction, descending)`. As in DuckDB, a negative fraction counts from
/// the other end.
pub(crate) fn function() -> ScalarUDF {
    discrete_quantile(false)
}

/// `swath_quantile_lower(list, fraction, descending)`: the lower of the two values between which
/// `quantile_cont` interpolates, which is what DuckDB's `reservoir_quantile` selects.
pub(crate) fn lower_quantile() -> ScalarUDF {
    discrete_quantile(true)
}

fn discrete_quantile(is_lower: bool) -> ScalarUDF {
    let signature = Signature::any(3, Volatility::Immutable);
    ScalarUDF::new_from_impl(DiscreteQuantile { is_lower, signature })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct DiscreteQuantile {
    is_lower: bool,
    signature: Signature,
}

impl ScalarUDFImpl for DiscreteQuantile {
    fn name(&self) -> &str {
        if self.is_lower { "swath_quantile_lower" } else { "swath_quantile_disc" }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        crate::errors::require_cast("quantile_disc", &types[1], &DataType::Float64)?;
        Ok(match &types[0] {
            DataType::List(item) => item.data_type().clone(),
            _ => DataType::Null,
        })
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let descends =
            matches!(args.args[2], ColumnarValue::Scalar(ScalarValue::Boolean(Some(true))));
        let lists = args.args[0].to_array(args.number_rows)?;
        let Some(lists) = lists.as_list_opt::<i32>() else {
            return Ok(ColumnarValue::Scalar(ScalarValue::Null));
        };
        let fractions = cast(&args.args[1].to_array(args.number_rows)?, &DataType::Float64)?;
        let values = Arc::clone(lists.values());
        let compare = comparator(&values)?;
        let mut chosen = Vec::with_capacity(lists.len());
        for (row, fraction) in fractions.as_primitive::<Float64Type>().iter().enumerate() {
            let fraction = match fraction {
                Some(fraction) if fraction.abs() <= 1.0 => fraction,
                Some(fraction) => return Err(invalid_fraction(&fraction.to_string()).into()),
                None => return Err(invalid_fraction("NULL").into()),
            };
            let offsets = lists.value_offsets();
            let mut items: Vec<usize> =
                (offsets[row] as usize..offsets[row + 1] as usize).collect();
            chosen.push((lists.is_valid(row) && !items.is_empty()).then(|| {
                let rank = match self.is_lower {
                    true => (fraction.abs() * (items.len() - 1) as f64) as usize,
                    false => rank_of(fraction.abs(), items.len()),
                };
                let rank = if descends == (fraction < 0.0) { rank } else { items.len() - 1 - rank };
                *items.select_nth_unstable_by(rank, |a, b| compare(*a, *b)).1 as u64
            }));
        }
        Ok(ColumnarValue::Array(take(&values, &UInt64Array::from(chosen), None)?))
    }
}

/// The 0-based rank of the first of `count` values at or beyond a fraction of them.
pub(super) fn rank_of(fraction: f64, count: usize) -> usize {
    // 0.07 * 100 is slightly more than 7 as a DOUBLE, and must not select the eighth value.
    let position = (fraction * count as f64 * (1.0 - 4.0 * f64::EPSILON)).ceil() as usize;
    position.clamp(1, count) - 1
}
