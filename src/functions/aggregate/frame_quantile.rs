//! `swath_frame_quantile(x, fraction)`: `quantile_disc` as an aggregate, which windows use in place
//! of a list for each frame. A fraction with a minus sign, even -0.0, counts from the top.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, UInt64Array};
use datafusion::arrow::compute::take;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::format_state_name;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Signature, Volatility,
};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Literal;
use swath_common::comparison_key::comparator;

use super::collector::{Collector, SingleGroup, Summary};
use super::order_statistics::invalid_fraction;
use super::quantile_disc::rank_of;
use crate::window::sliding_aggregate;

pub(super) const NAME: &str = "swath_frame_quantile";

pub fn function() -> AggregateUDF {
    let signature = Signature::any(2, Volatility::Immutable);
    sliding_aggregate::by_rows(AggregateUDF::new_from_impl(FrameQuantile { signature }))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct FrameQuantile {
    signature: Signature,
}

impl AggregateUDFImpl for FrameQuantile {
    fn name(&self) -> &str {
        NAME
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(types[0].clone())
    }

    fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        let item = Field::new_list_field(args.input_fields[0].data_type().clone(), true);
        Ok(vec![Arc::new(Field::new_list(format_state_name(args.name, "values"), item, true))])
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        let Some(fraction) = fraction_of(&args.exprs[1]) else {
            return Err(invalid_fraction(&args.exprs[1].to_string()).into());
        };
        let data_type = args.expr_fields[0].data_type().clone();
        Ok(Box::new(SingleGroup(Collector::new(data_type, Summary::Discrete(fraction), false))))
    }
}

/// The value of a DOUBLE literal from -1 to 1.
pub(super) fn fraction_of(expr: &Arc<dyn PhysicalExpr>) -> Option<f64> {
    match expr.downcast_ref::<Literal>()?.value() {
        ScalarValue::Float64(fraction) => fraction.filter(|fraction| fraction.abs() <= 1.0),
        _ => None,
    }
}

/// The position of the quantile among `count` sorted values.
pub(super) fn position(fraction: f64, count: usize) -> Option<usize> {
    let last = count.checked_sub(1)?;
    let rank = rank_of(fraction.abs(), count);
    Some(if fraction.is_sign_negative() { last - rank } else { rank })
}

/// The quantile of each group of rows of `values`; NULL for an empty group.
pub(super) fn discrete_quantiles(
    values: &ArrayRef,
    groups: Vec<Vec<usize>>,
    fraction: f64,
) -> Result<ArrayRef> {
    let compare = comparator(values)?;
    let chosen = groups.into_iter().map(|mut rows| {
        let rank = position(fraction, rows.len())?;
        Some(*rows.select_nth_unstable_by(rank, |a, b| compare(*a, *b)).1 as u64)
    });
    Ok(take(values, &chosen.collect::<UInt64Array>(), None)?)
}
