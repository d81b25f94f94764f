//! Ordered `string_agg` that sorts its own input.
//!
//! The version in DataFusion 55 also sorts, but it additionally requires its input in that order,
//! so two calls with different orderings are an error.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::Result;
use datafusion::functions_aggregate::string_agg::StringAgg;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::AggregateOrderSensitivity;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Documentation, GroupsAccumulator, Signature,
};

/// `string_agg`, under the name of the one it replaces.
pub(crate) fn string_agg() -> AggregateUDF {
    AggregateUDF::new_from_impl(OrderedStringAgg { inner: StringAgg::new() })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct OrderedStringAgg {
    inner: StringAgg,
}

impl AggregateUDFImpl for OrderedStringAgg {
    as_inner! {
        fn name(&self) -> &str;
        fn signature(&self) -> &Signature;
        fn return_type(&self, arguments: &[DataType]) -> Result<DataType>;
        fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>>;
        fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>>;
        fn groups_accumulator_supported(&self, args: AccumulatorArgs) -> bool;
        fn create_groups_accumulator(&self, args: AccumulatorArgs)
            -> Result<Box<dyn GroupsAccumulator>>;
        fn documentation(&self) -> Option<&Documentation>;
    }

    fn order_sensitivity(&self) -> AggregateOrderSensitivity {
        AggregateOrderSensitivity::SoftRequirement
    }

    // It sorts in any case.
    fn with_beneficial_ordering(
        self: Arc<Self>,
        _: bool,
    ) -> Result<Option<Arc<dyn AggregateUDFImpl>>> {
        Ok(Some(self))
    }
}
