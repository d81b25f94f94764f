//! `median` and `percentile_cont` for all orderable types.
//!
//! DataFusion accepts only numbers, and truncates the median of HUGEINT. Numbers go to the wrapped
//! function; other values are collected here and selected by [`super::order_statistics`]. Strings
//! are refused: they are mostly numbers that were not recognized, whose median would look right.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, ListArray, UInt64Array, new_empty_array,
};
use datafusion::arrow::buffer::OffsetBuffer;
use datafusion::arrow::compute::{concat, take};
use datafusion::arrow::datatypes::{
    DECIMAL128_MAX_PRECISION, DataType, Field, FieldRef, IntervalUnit, TimeUnit,
};
use datafusion::common::{Result, ScalarValue};
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::function::{
    AccumulatorArgs, AggregateFunctionSimplification, StateFieldsArgs,
};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Documentation, EmitTo, Expr, GroupsAccumulator,
    Signature, TypeSignature,
};
use datafusion::physical_expr::expressions::Literal;
use datafusion::prelude::SessionContext;

use super::order_statistics::{continuous_quantiles, invalid_fraction};
use crate::common::error::{Error, ErrorCode};
use crate::functions::errors::wrong_argument_type;

/// Wraps the `median` and `percentile_cont` of a context.
pub(crate) fn register(context: &mut SessionContext) {
    for (name, has_fraction) in [("median", false), ("percentile_cont", true)] {
        if let Ok(inner) = context.udaf(name) {
            let inner = inner.as_ref().clone();
            let signature = Signature {
                type_signature: TypeSignature::UserDefined,
                ..inner.signature().clone()
            };
            let function = ContinuousQuantile { inner, has_fraction, signature };
            SessionContext::register_udaf(context, AggregateUDF::new_from_impl(function));
        }
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct ContinuousQuantile {
    inner: AggregateUDF,
    has_fraction: bool,
    signature: Signature,
}

impl ContinuousQuantile {
    /// A type that has room for the values between those of the given one.
    fn coerce_value(&self, given: &DataType) -> DataType {
        use TimeUnit::{Microsecond, Millisecond, Second};
        match given {
            DataType::Dictionary(_, values) => self.coerce_value(values),
            DataType::Null | DataType::Decimal128(DECIMAL128_MAX_PRECISION, 0) => DataType::Float64,
            _ if given.is_integer() || given.is_decimal() && self.has_fraction => DataType::Float64,
            DataType::Date32 | DataType::Date64 => DataType::Timestamp(Microsecond, None),
            DataType::Timestamp(Second | Millisecond, zone) => {
                DataType::Timestamp(Microsecond, zone.clone())
            }
            DataType::Duration(Second | Millisecond) => DataType::Duration(Microsecond),
            DataType::Time32(_) => DataType::Time64(Microsecond),
            DataType::Interval(_) => DataType::Interval(IntervalUnit::MonthDayNano),
            other => other.clone(),
        }
    }

    /// The accumulator for values that are not numbers.
    fn collector(&self, args: &AccumulatorArgs) -> Result<Option<Collector>> {
        let data_type = args.expr_fields[0].data_type().clone();
        if data_type.is_numeric() {
            return Ok(None);
        }
        let fraction = match args.exprs.get(1) {
            None => 0.5,
            Some(expr) => match expr.downcast_ref::<Literal>().map(Literal::value) {
                Some(ScalarValue::Float64(Some(value))) if (0.0..=1.0).contains(value) => *value,
                Some(other) => return Err(invalid_fraction(&other.to_string()).into()),
                None => return Err(invalid_fraction("an expression that is not constant").into()),
            },
        };
        let descends =
            self.has_fraction && args.order_bys.first().is_some_and(|key| key.options.descending);
        let fraction = if descends { 1.0 - fraction } else { fraction };
        Ok(Some(Collector::new(data_type, fraction, args.is_distinct)))
    }
}

impl AggregateUDFImpl for ContinuousQuantile {
    as_inner! {
        fn name(&self) -> &str;
        fn aliases(&self) -> &[String];
        fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>>;
        fn groups_accumulator_supported(&self, args: AccumulatorArgs) -> bool;
        fn supports_within_group_clause(&self) -> bool;
        fn documentation(&self) -> Option<&Documentation>;
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    // DataFusion keeps only the text of an error from here, so `return_type` does the checks.
    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        let coerce = |(index, given): (usize, &DataType)| match index {
            0 => self.coerce_value(given),
            _ => DataType::Float64,
        };
        Ok(types.iter().enumerate().map(coerce).collect())
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        let name = self.name();
        if types.len() != 1 + usize::from(self.has_fraction) {
            let usage = if self.has_fraction { "quantile_cont(x, 0.25)" } else { "median(x)" };
            return Err(Error::sql(format!("`{name}` does not accept these arguments"))
                .with_code(ErrorCode::UndefinedFunction)
                .hint(format!("example: {usage}"))
                .into());
        }
        if types[0].is_string() {
            return Err(wrong_argument_type(name, "numeric arguments", &types[0])
                .hint(
                    "add a cast: x::DOUBLE, or TRY_CAST(x AS DOUBLE) to get NULL for values that \
                     are not numbers",
                )
                .into());
        }
        Ok(self.coerce_value(&types[0]))
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        match self.collector(&args)? {
            Some(collector) => Ok(Box::new(SingleGroup(collector))),
            None => self.inner.accumulator(args),
        }
    }

    fn create_groups_accumulator(
        &self,
        args: AccumulatorArgs,
    ) -> Result<Box<dyn GroupsAccumulator>> {
        match self.collector(&args)? {
            Some(collector) => Ok(Box::new(collector)),
            None => self.inner.create_groups_accumulator(args),
        }
    }

    // The fractions 0 and 1 become DataFusion's `min` and `max`, which misorder intervals.
    fn simplify(&self) -> Option<AggregateFunctionSimplification> {
        let simplify = self.inner.simplify()?;
        Some(Box::new(move |call, info| {
            match info.get_data_type(&call.params.args[0])?.is_numeric() {
                true => simplify(call, info),
                false => Ok(Expr::AggregateFunction(call)),
            }
        }))
    }
}

/// The non-NULL values of all groups, in the order of their arrival.
#[derive(Debug)]
struct Collector {
    data_type: DataType,
    fraction: f64,
    is_distinct: bool,
    chunks: Vec<ArrayRef>,
    chunk_bytes: usize,
    /// The group of each value in `chunks`.
    group_of_value: Vec<usize>,
    group_count: usize,
}

impl Collector {
    fn new(data_type: DataType, fraction: f64, is_distinct: bool) -> Self {
        let (chunks, group_of_value) = (Vec::new(), Vec::new());
        Collector {
            data_type,
            fraction,
            is_distinct,
            chunks,
            chunk_bytes: 0,
            group_of_value,
            group_count: 0,
        }
    }

    /// Copies the values of the given pairs of a row and a group, unless they are NULL.
    fn add(&mut self, values: &ArrayRef, rows: impl Iterator<Item = (usize, usize)>) -> Result<()> {
        let mut kept = Vec::new();
        for (row, group) in rows.filter(|(row, _)| values.is_valid(*row)) {
            kept.push(row as u64);
            self.group_of_value.push(group);
        }
        let chunk = take(values, &UInt64Array::from(kept), None)?;
        self.chunk_bytes += chunk.get_array_memory_size();
        self.chunks.push(chunk);
        Ok(())
    }

    /// All values, and the rows of each group among them.
    fn grouped(&self) -> Result<(ArrayRef, Vec<Vec<usize>>)> {
        let chunks: Vec<&dyn Array> = self.chunks.iter().map(AsRef::as_ref).collect();
        let values =
            if chunks.is_empty() { new_empty_array(&self.data_type) } else { concat(&chunks)? };
        let mut groups = vec![Vec::new(); self.group_count];
        for (row, group) in self.group_of_value.iter().enumerate() {
            groups[*group].push(row);
        }
        Ok((values, groups))
    }

    /// Like [`Self::grouped`] for the emitted groups, which are removed.
    fn emit(&mut self, emit_to: EmitTo) -> Result<(ArrayRef, Vec<Vec<usize>>)> {
        let (values, mut remaining) = self.grouped()?;
        let emitted = emit_to.take_needed(&mut remaining);
        *self = Collector::new(self.data_type.clone(), self.fraction, self.is_distinct);
        self.group_count = remaining.len();
        let groups = remaining.iter().enumerate();
        self.add(
            &values,
            groups.flat_map(|(group, rows)| rows.iter().map(move |row| (*row, group))),
        )?;
        Ok((values, emitted))
    }
}

impl GroupsAccumulator for Collector {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        group_indices: &[usize],
        filter: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        self.group_count = group_count;
        let passes = |row| filter.is_none_or(|filter| filter.is_valid(row) && filter.value(row));
        let rows = group_indices.iter().copied().enumerate();
        self.add(&values[0], rows.filter(|(row, _)| passes(*row)))
    }

    fn merge_batch(
        &mut self,
        states: &[ArrayRef],
        group_indices: &[usize],
        group_count: usize,
    ) -> Result<()> {
        self.group_count = group_count;
        let lists = states[0].as_list::<i32>();
        let offsets = lists.value_offsets();
        let valid = group_indices.iter().enumerate().filter(|(list, _)| lists.is_valid(*list));
        let rows = valid.flat_map(|(list, group)| {
            (offsets[list]..offsets[list + 1]).map(move |row| (row as usize, *group))
        });
        self.add(lists.values(), rows)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        let (values, groups) = self.emit(emit_to)?;
        continuous_quantiles(&values, groups, self.fraction, self.is_distinct)
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        let (values, groups) = self.emit(emit_to)?;
        let rows = UInt64Array::from_iter_values(groups.iter().flatten().map(|row| *row as u64));
        let offsets = OffsetBuffer::from_lengths(groups.iter().map(Vec::len));
        let item = Arc::new(Field::new_list_field(self.data_type.clone(), true));
        Ok(vec![Arc::new(ListArray::try_new(item, offsets, take(&values, &rows, None)?, None)?)])
    }

    fn convert_to_state(
        &self,
        values: &[ArrayRef],
        filter: Option<&BooleanArray>,
    ) -> Result<Vec<ArrayRef>> {
        let mut rows = Collector::new(self.data_type.clone(), self.fraction, self.is_distinct);
        let groups: Vec<usize> = (0..values[0].len()).collect();
        rows.update_batch(values, &groups, filter, groups.len())?;
        rows.state(EmitTo::All)
    }

    fn size(&self) -> usize {
        self.chunk_bytes + self.group_of_value.capacity() * size_of::<usize>()
    }
}

/// A [`Collector`] for one group. A window evaluates it repeatedly, so it keeps its values.
#[derive(Debug)]
struct SingleGroup(Collector);

impl Accumulator for SingleGroup {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.0.update_batch(values, &vec![0; values[0].len()], None, 1)
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.0.merge_batch(states, &vec![0; states[0].len()], 1)
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        self.0.group_count = 1;
        let (values, groups) = self.0.grouped()?;
        let found = continuous_quantiles(&values, groups, self.0.fraction, self.0.is_distinct)?;
        ScalarValue::try_from_array(&found, 0)
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        self.0.group_count = 1;
        Ok(vec![ScalarValue::try_from_array(&self.0.state(EmitTo::All)?[0], 0)?])
    }

    fn size(&self) -> usize {
        size_of::<Self>() + self.0.size()
    }
}
