//! Grouped `min` and `max` that handle infinity and NaN in DOUBLE and REAL.
//!
//! The versions in DataFusion 55 start from the largest finite number instead of infinity, and
//! ignore NaN: the maximum of a group with only -inf is -1.8e308, and that of 5 and NaN is 5. Here
//! NaN is the greatest value, as it is without GROUP BY and in ORDER BY.

use datafusion::arrow::datatypes::{DataType, FieldRef, Float32Type, Float64Type};
use datafusion::common::{Result, ScalarValue};
use datafusion::functions_aggregate::min_max::{Max, Min};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::AggregateOrderSensitivity;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Documentation, GroupsAccumulator, ReversedUDAF,
    SetMonotonicity, Signature, StatisticsArgs,
};
use datafusion_functions_aggregate_common::aggregate::groups_accumulator::bool_op::BooleanGroupsAccumulator;
use datafusion_functions_aggregate_common::aggregate::groups_accumulator::prim_op::PrimitiveGroupsAccumulator;

use super::min_max_strings::StringExtremes;

/// `max`, under the name of the one it replaces.
pub(crate) fn max() -> AggregateUDF {
    AggregateUDF::new_from_impl(MinMax { inner: Max::new(), is_max: true })
}

/// `min`, under the name of the one it replaces.
pub(crate) fn min() -> AggregateUDF {
    AggregateUDF::new_from_impl(MinMax { inner: Min::new(), is_max: false })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct MinMax<F> {
    inner: F,
    is_max: bool,
}

/// Creates the grouped accumulator for a floating-point type.
macro_rules! float_accumulator {
    ($type:ty, $native:ty, $data_type:expr, $is_max:expr) => {{
        if $is_max {
            let take = |greatest: &mut $native, value: $native| {
                if value > *greatest || value.is_nan() {
                    *greatest = value;
                }
            };
            let start = <$native>::NEG_INFINITY;
            let groups = PrimitiveGroupsAccumulator::<$type, _>::new($data_type, take);
            Ok(Box::new(groups.with_starting_value(start)))
        } else {
            let take = |least: &mut $native, value: $native| {
                if value < *least || least.is_nan() {
                    *least = value;
                }
            };
            let groups = PrimitiveGroupsAccumulator::<$type, _>::new($data_type, take);
            Ok(Box::new(groups.with_starting_value(<$native>::NAN)))
        }
    }};
}

impl<F: AggregateUDFImpl + PartialEq + Eq + std::hash::Hash + 'static> AggregateUDFImpl
    for MinMax<F>
{
    as_inner! {
        fn name(&self) -> &str;
        fn signature(&self) -> &Signature;
        fn coerce_types(&self, arg_types: &[DataType]) -> Result<Vec<DataType>>;
        fn return_type(&self, arg_types: &[DataType]) -> Result<DataType>;
        fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>>;
        fn create_sliding_accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>>;
        fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>>;
        fn is_descending(&self) -> Option<bool>;
        fn order_sensitivity(&self) -> AggregateOrderSensitivity;
        fn value_from_stats(&self, args: &StatisticsArgs) -> Option<ScalarValue>;
        fn set_monotonicity(&self, data_type: &DataType) -> SetMonotonicity;
        fn documentation(&self) -> Option<&Documentation>;
    }

    /// In DataFusion 55, the one for structs indexes out of bounds, as in a grouped `max((x, y))`.
    fn groups_accumulator_supported(&self, args: AccumulatorArgs) -> bool {
        match args.return_field.data_type() {
            DataType::Boolean => true,
            DataType::Struct(_) => false,
            _ => self.inner.groups_accumulator_supported(args),
        }
    }

    fn create_groups_accumulator(
        &self,
        args: AccumulatorArgs,
    ) -> Result<Box<dyn GroupsAccumulator>> {
        match args.return_field.data_type() {
            DataType::Float64 => {
                float_accumulator!(Float64Type, f64, &DataType::Float64, self.is_max)
            }
            DataType::Float32 => {
                float_accumulator!(Float32Type, f32, &DataType::Float32, self.is_max)
            }
            DataType::Boolean if self.is_max => {
                Ok(Box::new(BooleanGroupsAccumulator::new(|known, value| known || value, false)))
            }
            DataType::Boolean => {
                Ok(Box::new(BooleanGroupsAccumulator::new(|known, value| known && value, true)))
            }
            DataType::Utf8View => Ok(Box::new(StringExtremes::new(self.is_max))),
            _ => self.inner.create_groups_accumulator(args),
        }
    }

    fn reverse_expr(&self) -> ReversedUDAF {
        ReversedUDAF::Identical
    }
}
