//! DISTINCT for an aggregate whose own accumulator ignores or rejects it.
//!
//! The state holds the distinct rows of the arguments, and the same call without DISTINCT gets them
//! at the end.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::arrow::row::{OwnedRow, RowConverter, SortField};
use datafusion::common::utils::SingleRowListArrayBuilder;
use datafusion::common::{Result, ScalarValue};
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::expr::{AggregateFunctionParams, WindowFunctionParams};
use datafusion::logical_expr::function::{
    AccumulatorArgs, AggregateFunctionSimplification, StateFieldsArgs,
};
use datafusion::logical_expr::utils::{AggregateOrderSensitivity, format_state_name};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Documentation, GroupsAccumulator, ReversedUDAF,
    SetMonotonicity, Signature, StatisticsArgs,
};
use datafusion::prelude::SessionContext;

use crate::window::sliding_aggregate::{AccumulatorFactory, by_rows};

/// The built-in aggregates that need it.
const WRAPPED: [&str; 5] = [
    "approx_median",
    "approx_percentile_cont",
    "approx_percentile_cont_with_weight",
    "bit_xor",
    "distribution",
];

pub(crate) fn register(context: &mut SessionContext) {
    for name in WRAPPED {
        if let Ok(inner) = context.udaf(name) {
            SessionContext::register_udaf(context, with_distinct(inner.as_ref().clone()));
        }
    }
}

/// The same function, which removes repeated rows itself if a call has DISTINCT.
pub fn with_distinct(inner: AggregateUDF) -> AggregateUDF {
    AggregateUDF::new_from_impl(Deduplicating { inner })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Deduplicating {
    inner: AggregateUDF,
}

impl Deduplicating {
    /// The set does not keep the order of rows. That of WITHIN GROUP only gives a direction.
    fn removes_rows(&self, is_distinct: bool, key_count: usize) -> bool {
        is_distinct && (key_count == 0 || self.inner.supports_within_group_clause())
    }

    fn applies_to(&self, args: &AccumulatorArgs) -> bool {
        self.removes_rows(args.is_distinct, args.order_bys.len())
    }
}

impl AggregateUDFImpl for Deduplicating {
    as_inner! {
        fn name(&self) -> &str;
        fn aliases(&self) -> &[String];
        fn schema_name(&self, params: &AggregateFunctionParams) -> Result<String>;
        fn human_display(&self, params: &AggregateFunctionParams) -> Result<String>;
        fn window_function_schema_name(&self, params: &WindowFunctionParams) -> Result<String>;
        fn display_name(&self, params: &AggregateFunctionParams) -> Result<String>;
        fn window_function_display_name(&self, params: &WindowFunctionParams) -> Result<String>;
        fn signature(&self) -> &Signature;
        fn coerce_types(&self, arg_types: &[DataType]) -> Result<Vec<DataType>>;
        fn return_type(&self, arg_types: &[DataType]) -> Result<DataType>;
        fn return_field(&self, arg_fields: &[FieldRef]) -> Result<FieldRef>;
        fn is_nullable(&self) -> bool;
        fn create_groups_accumulator(&self, args: AccumulatorArgs)
            -> Result<Box<dyn GroupsAccumulator>>;
        fn order_sensitivity(&self) -> AggregateOrderSensitivity;
        fn simplify(&self) -> Option<AggregateFunctionSimplification>;
        fn is_descending(&self) -> Option<bool>;
        fn value_from_stats(&self, args: &StatisticsArgs) -> Option<ScalarValue>;
        fn default_value(&self, data_type: &DataType) -> Result<ScalarValue>;
        fn supports_null_handling_clause(&self) -> bool;
        fn supports_within_group_clause(&self) -> bool;
        fn documentation(&self) -> Option<&Documentation>;
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        if !self.applies_to(&args) {
            return self.inner.accumulator(args);
        }
        let types = Vec::from_iter(args.expr_fields.iter().map(|it| it.data_type().clone()));
        let converter = RowConverter::new(types.iter().cloned().map(SortField::new).collect())?;
        let plain = AccumulatorArgs { is_distinct: false, ..args };
        let factory = AccumulatorFactory::new(self.inner.clone(), &plain);
        let rows = BTreeSet::new();
        Ok(Box::new(DistinctRows { factory, types, converter, rows, len_bytes: 0 }))
    }

    fn create_sliding_accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        if self.applies_to(&args) {
            return by_rows(with_distinct(self.inner.clone())).create_sliding_accumulator(args);
        }
        self.inner.create_sliding_accumulator(args)
    }

    fn groups_accumulator_supported(&self, args: AccumulatorArgs) -> bool {
        !self.applies_to(&args) && self.inner.groups_accumulator_supported(args)
    }

    fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        if !self.removes_rows(args.is_distinct, args.ordering_fields.len()) {
            return self.inner.state_fields(args);
        }
        let list = |(idx, argument): (usize, &FieldRef)| {
            let name = format_state_name(args.name, &format!("distinct {idx}"));
            let item = Field::new_list_field(argument.data_type().clone(), true);
            Arc::new(Field::new_list(name, item, true))
        };
        Ok(args.input_fields.iter().enumerate().map(list).collect())
    }

    fn with_beneficial_ordering(
        self: Arc<Self>,
        beneficial_ordering: bool,
    ) -> Result<Option<Arc<dyn AggregateUDFImpl>>> {
        let changed = self.inner.clone().with_beneficial_ordering(beneficial_ordering)?;
        Ok(changed.map(|inner| -> Arc<dyn AggregateUDFImpl> { Arc::new(Deduplicating { inner }) }))
    }

    fn reverse_expr(&self) -> ReversedUDAF {
        match self.inner.reverse_udf() {
            ReversedUDAF::Reversed(inner) => {
                ReversedUDAF::Reversed(Arc::new(with_distinct(inner.as_ref().clone())))
            }
            other => other,
        }
    }

    fn set_monotonicity(&self, data_type: &DataType) -> SetMonotonicity {
        self.inner.inner().set_monotonicity(data_type)
    }
}

#[derive(Debug)]
struct DistinctRows {
    factory: AccumulatorFactory,
    /// Those of the arguments.
    types: Vec<DataType>,
    converter: RowConverter,
    /// Sorted, so that an approximate result does not depend on the order of the input.
    rows: BTreeSet<OwnedRow>,
    len_bytes: usize,
}

impl DistinctRows {
    fn columns(&self) -> Result<Vec<ArrayRef>> {
        let columns = self.converter.convert_rows(self.rows.iter().map(OwnedRow::row))?;
        // The converter decodes dictionaries.
        columns.iter().zip(&self.types).map(|(column, to)| Ok(cast(column, to)?)).collect()
    }
}

impl Accumulator for DistinctRows {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        // Sort keys may follow the arguments.
        for row in &self.converter.convert_columns(&values[..self.types.len()])? {
            if self.rows.insert(row.owned()) {
                self.len_bytes += size_of::<OwnedRow>() + row.data().len();
            }
        }
        Ok(())
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        for idx in (0..states[0].len()).filter(|idx| states[0].is_valid(*idx)) {
            let values = Vec::from_iter(states.iter().map(|it| it.as_list::<i32>().value(idx)));
            self.update_batch(&values)?;
        }
        Ok(())
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let list = |column| SingleRowListArrayBuilder::new(column).build_list_scalar();
        Ok(self.columns()?.into_iter().map(list).collect())
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let mut plain = self.factory.accumulator()?;
        if !self.rows.is_empty() {
            plain.update_batch(&self.columns()?)?;
        }
        plain.evaluate()
    }

    fn size(&self) -> usize {
        size_of_val(self) + self.converter.size() + self.len_bytes
    }
}
