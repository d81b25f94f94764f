//! The first values of an ordered `array_agg`, for which only that many rows of each group are
//! kept.

use std::sync::{Arc, LazyLock};

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::{Result, ScalarValue, plan_err};
use datafusion::functions_aggregate::array_agg::ArrayAgg;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::AggregateOrderSensitivity;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, GroupsAccumulator, Signature, Volatility,
};
use datafusion::physical_expr::expressions::Literal;

use super::ordered::{OrderedAccumulator, OrderedCall, Output, SingleGroup};
use super::{is_collectable, ordered_call};

/// `swath_list_head(x, n ORDER BY key)`, where `n` is a positive BIGINT constant.
pub fn function() -> Arc<AggregateUDF> {
    static FUNCTION: LazyLock<Arc<AggregateUDF>> = LazyLock::new(|| {
        let signature = Signature::any(2, Volatility::Immutable);
        Arc::new(AggregateUDF::new_from_impl(ListHead { inner: ArrayAgg::default(), signature }))
    });
    Arc::clone(&FUNCTION)
}

/// Whether the function accepts values and keys of a type.
pub fn supports(data_type: &DataType) -> bool {
    is_collectable(data_type)
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct ListHead {
    inner: ArrayAgg,
    signature: Signature,
}

fn call(args: &AccumulatorArgs) -> Result<Arc<OrderedCall>> {
    let limit = match args.exprs[1].downcast_ref::<Literal>().map(Literal::value) {
        Some(ScalarValue::Int64(Some(limit @ 1..))) => usize::try_from(*limit).ok(),
        _ => None,
    };
    let is_valid = limit.is_some() && !args.is_distinct;
    match ordered_call(args, Output::List { limit }, false) {
        Some(call) if is_valid => Ok(call),
        _ => plan_err!("unsupported arguments of `swath_list_head`"),
    }
}

impl AggregateUDFImpl for ListHead {
    as_inner! {
        fn return_type(&self, arg_types: &[DataType]) -> Result<DataType>;
        fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>>;
        fn order_sensitivity(&self) -> AggregateOrderSensitivity;
        fn supports_null_handling_clause(&self) -> bool;
    }

    fn name(&self) -> &str {
        "swath_list_head"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    /// It sorts its rows whether or not the input is ordered.
    fn with_beneficial_ordering(
        self: Arc<Self>,
        _: bool,
    ) -> Result<Option<Arc<dyn AggregateUDFImpl>>> {
        Ok(Some(self))
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        Ok(Box::new(SingleGroup::new(call(&args)?)))
    }

    fn groups_accumulator_supported(&self, _: AccumulatorArgs) -> bool {
        true
    }

    fn create_groups_accumulator(
        &self,
        args: AccumulatorArgs,
    ) -> Result<Box<dyn GroupsAccumulator>> {
        Ok(Box::new(OrderedAccumulator::new(call(&args)?)))
    }
}
