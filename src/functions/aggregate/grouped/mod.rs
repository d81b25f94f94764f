//! Vectorized grouped accumulators for `first_value`, `last_value`, `array_agg` and `string_agg`,
//! and so for `arg_max`, `any_value` and the other macros that are defined by them.
//!
//! With ORDER BY or DISTINCT, DataFusion keeps an accumulator for each group or a `ScalarValue` for
//! each key. The functions here wrap DataFusion's and have the same state fields.

mod arrays;
mod dense_pairs;
mod digests;
pub mod distinct;
pub mod list_head;
pub mod merged_counts;
pub mod one_group;
mod ordered;
mod pair_set;
mod retained_strings;
mod sort;
pub(super) mod value_counts;
mod value_keys;

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, BooleanArray, make_comparator, new_empty_array};
use datafusion::arrow::compute::SortOptions;
use datafusion::arrow::datatypes::{DataType, FieldRef, SchemaRef};
use datafusion::common::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::functions_aggregate::count::Count;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::AggregateOrderSensitivity;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Documentation, EmitTo, GroupsAccumulator,
    ReversedUDAF, Signature,
};
use datafusion::physical_expr::GroupsAccumulatorAdapter;
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;
use datafusion::physical_expr::expressions::Literal;
use datafusion::prelude::SessionContext;
use datafusion_functions_aggregate_common::utils::ordering_fields;
use ordered::{OrderedAccumulator, OrderedCall, Output, SingleGroup};
use retained_strings::RetainedStrings;
use sort::RowOrder;
use value_counts::{Summary, ValueCounts};

/// Wraps the functions of a context.
pub(crate) fn register(context: &mut SessionContext) {
    let kinds = [
        ("first_value", Kind::First),
        ("last_value", Kind::Last),
        ("array_agg", Kind::List),
        ("string_agg", Kind::Joined),
    ];
    for (name, kind) in kinds {
        if let Ok(inner) = context.udaf(name) {
            let function = Vectorized { inner: inner.as_ref().clone(), kind };
            SessionContext::register_udaf(context, AggregateUDF::new_from_impl(function));
        }
    }
    for name in digests::NAMES {
        if let Ok(inner) = context.udaf(name) {
            SessionContext::register_udaf(context, digests::with_digests(inner.as_ref().clone()));
        }
    }
    SessionContext::register_udaf(context, list_head::function().as_ref().clone());
}

/// Whether [`create_accumulator`] does without an accumulator for each group. `input` has the columns
/// that the arguments refer to.
pub fn has_accumulator(call: &AggregateFunctionExpr, input: &SchemaRef) -> bool {
    call.groups_accumulator_supported() || distinct::summary(call, input).is_some()
}

/// The grouped accumulator of a call. Unlike the call's own method, it also serves DISTINCT.
///
/// # Errors
/// Those of creating the call's accumulators.
pub fn create_accumulator(
    call: &AggregateFunctionExpr,
    input: &SchemaRef,
) -> Result<Box<dyn GroupsAccumulator>> {
    match distinct::summary(call, input) {
        Some((summary, value_type)) => Ok(Box::new(ValueCounts::new(summary, &value_type))),
        None if call.groups_accumulator_supported() => call.create_groups_accumulator(),
        None => {
            let call = call.clone();
            Ok(Box::new(GroupsAccumulatorAdapter::new(move || call.create_accumulator())))
        }
    }
}

/// The type of `x` in `count(DISTINCT x)`, if its values can be counted here.
pub fn distinct_count_type(call: &AggregateFunctionExpr) -> Option<DataType> {
    if !call.is_distinct() || !call.fun().inner().is::<Count>() || call.expressions().len() != 1 {
        return None;
    }
    let states = call.state_fields().ok()?;
    let DataType::List(item) = states.first()?.data_type() else { return None };
    let item_type = item.data_type();
    has_equal_bytes(item_type).then(|| item_type.clone())
}

/// Whether values of a type are equal exactly if their encoded bytes are. The analyzer has replaced
/// nested floats and intervals by their keys.
fn has_equal_bytes(data_type: &DataType) -> bool {
    match data_type {
        DataType::Struct(fields) => {
            !fields.is_empty() && fields.iter().all(|field| has_equal_bytes(field.data_type()))
        }
        DataType::List(item) => has_equal_bytes(item.data_type()),
        other => other.is_binary() || ValueCounts::supports(other),
    }
}

/// The states of groups that have one row each, from an accumulator without groups.
fn state_of_each_row(
    empty: &mut dyn GroupsAccumulator,
    values: &[ArrayRef],
    filter: Option<&BooleanArray>,
) -> Result<Vec<ArrayRef>> {
    let groups: Vec<usize> = (0..values[0].len()).collect();
    empty.update_batch(values, &groups, filter, groups.len())?;
    empty.state(EmitTo::All)
}

/// Whether values of a type can be collected and sorted. Concatenated dictionaries could overflow
/// their keys.
fn is_collectable(data_type: &DataType) -> bool {
    use DataType::{Dictionary, RunEndEncoded, Union};
    let empty = new_empty_array(data_type);
    !matches!(data_type, Dictionary(..) | RunEndEncoded(..) | Union(..))
        && make_comparator(&empty, &empty, SortOptions::default()).is_ok()
}

/// The description of a call for [`OrderedAccumulator`], if that supports its types.
fn ordered_call(args: &AccumulatorArgs, output: Output, is_last: bool) -> Option<Arc<OrderedCall>> {
    let value_type = args.expr_fields.first()?.data_type().clone();
    let key_types = args.order_bys.iter().map(|key| key.expr.data_type(args.schema).ok());
    let key_types: Vec<DataType> = key_types.collect::<Option<_>>()?;
    if !is_collectable(&value_type) || !key_types.iter().all(is_collectable) {
        return None;
    }
    // Among rows with equal keys, `last_value` too takes the one that arrives first.
    let options = args.order_bys.iter().map(|key| if is_last { !key.options } else { key.options });
    let order = match (args.order_bys, is_last) {
        ([], false) => RowOrder::Arrival,
        ([], true) => RowOrder::ReverseArrival,
        _ => RowOrder::Keys(options.collect()),
    };
    let key_fields = ordering_fields(args.order_bys, &key_types).into();
    let skips_nulls = args.ignore_nulls || matches!(output, Output::Joined(_));
    Some(Arc::new(OrderedCall { output, order, value_type, key_fields, skips_nulls }))
}

/// The separator of `string_agg`, if it is a constant.
fn separator(args: &AccumulatorArgs) -> Option<String> {
    let value = args.exprs.get(1)?.downcast_ref::<Literal>()?.value();
    let separator = if value.is_null() { "" } else { value.try_as_str()?? };
    Some(separator.to_string())
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Kind {
    First,
    Last,
    List,
    Joined,
}

/// The accumulator that computes a call.
enum Method {
    Ordered(Arc<OrderedCall>),
    Distinct(Summary),
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Vectorized {
    inner: AggregateUDF,
    kind: Kind,
}

impl Vectorized {
    /// None leaves a call to the wrapped function.
    fn method(&self, args: &AccumulatorArgs) -> Option<Method> {
        let is_ordered = !args.order_bys.is_empty();
        let is_countable = ValueCounts::supports(args.expr_fields.first()?.data_type());
        let output = match (self.kind, args.is_distinct, is_ordered) {
            (Kind::First | Kind::Last, ..) => Output::First,
            (Kind::List, false, true) => Output::List { limit: None },
            (Kind::Joined, false, true) => Output::Joined(separator(args)?),
            (Kind::List, true, false) if is_countable => {
                return Some(Method::Distinct(Summary::List { skips_nulls: args.ignore_nulls }));
            }
            (Kind::Joined, true, false) if is_countable => {
                return Some(Method::Distinct(Summary::Joined(separator(args)?)));
            }
            _ => return None,
        };
        ordered_call(args, output, self.kind == Kind::Last).map(Method::Ordered)
    }
}

impl AggregateUDFImpl for Vectorized {
    as_inner! {
        fn name(&self) -> &str;
        fn aliases(&self) -> &[String];
        fn signature(&self) -> &Signature;
        fn return_type(&self, arg_types: &[DataType]) -> Result<DataType>;
        fn return_field(&self, arg_fields: &[FieldRef]) -> Result<FieldRef>;
        fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>>;
        fn create_sliding_accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>>;
        fn order_sensitivity(&self) -> AggregateOrderSensitivity;
        fn supports_null_handling_clause(&self) -> bool;
        fn documentation(&self) -> Option<&Documentation>;
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        match (self.kind, self.method(&args)) {
            (Kind::List | Kind::Joined, Some(Method::Ordered(call))) => {
                Ok(Box::new(SingleGroup::new(call)))
            }
            _ => self.inner.accumulator(args),
        }
    }

    fn groups_accumulator_supported(&self, args: AccumulatorArgs) -> bool {
        self.method(&args).is_some() || self.inner.groups_accumulator_supported(args)
    }

    fn create_groups_accumulator(
        &self,
        args: AccumulatorArgs,
    ) -> Result<Box<dyn GroupsAccumulator>> {
        match self.method(&args) {
            Some(Method::Ordered(call)) => Ok(Box::new(OrderedAccumulator::new(call))),
            Some(Method::Distinct(summary)) => {
                Ok(Box::new(ValueCounts::new(summary, args.expr_fields[0].data_type())))
            }
            None => match self.inner.create_groups_accumulator(args)? {
                lists if self.kind == Kind::List => Ok(RetainedStrings::wrap(lists)),
                other => Ok(other),
            },
        }
    }

    fn with_beneficial_ordering(
        self: Arc<Self>,
        beneficial_ordering: bool,
    ) -> Result<Option<Arc<dyn AggregateUDFImpl>>> {
        let changed = self.inner.clone().with_beneficial_ordering(beneficial_ordering)?;
        Ok(changed.map(|inner| -> Arc<dyn AggregateUDFImpl> {
            Arc::new(Vectorized { inner, kind: self.kind })
        }))
    }

    fn reverse_expr(&self) -> ReversedUDAF {
        let (kind, inner) = match (self.kind, self.inner.reverse_udf()) {
            (Kind::First, ReversedUDAF::Reversed(inner)) => (Kind::Last, inner),
            (Kind::Last, ReversedUDAF::Reversed(inner)) => (Kind::First, inner),
            _ => return ReversedUDAF::NotSupported,
        };
        let reversed = Vectorized { inner: inner.as_ref().clone(), kind };
        ReversedUDAF::Reversed(Arc::new(AggregateUDF::new_from_impl(reversed)))
    }
}

#[cfg(test)]
mod tests;
