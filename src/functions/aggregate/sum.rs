//! Overflow-checked `sum`: the result is exact or an error.
//!
//! The DataFusion `sum` silently wraps around at 64 or 128 bits. Here integers and decimals are
//! added in 128 bits, so the order in which partitions finish cannot matter, and a total that does
//! not fit the result type is an error. DOUBLE is handled by [`super::compensated_sum`], and wider
//! types by [`super::sum_wide`].

use std::collections::hash_map::{Entry, HashMap};
use std::mem::size_of;
use std::sync::{Arc, LazyLock};

use datafusion::arrow::array::{
    Array, ArrayRef, ArrowPrimitiveType, AsArray, BooleanArray, BooleanBufferBuilder,
    Decimal128Array, ListArray, PrimitiveArray, UInt64Array,
};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::buffer::{NullBuffer, OffsetBuffer};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{
    DataType, Decimal32Type, Decimal64Type, Decimal128Type, Field, FieldRef, Int64Type,
    IntervalUnit, TimeUnit, TimestampMicrosecondType, UInt64Type,
};
use datafusion::common::types::{NativeType, logical_boolean, logical_int64};
use datafusion::common::{Result, ScalarValue, exec_err, internal_err};
use datafusion::functions_aggregate::count::count;
use datafusion::functions_aggregate::sum::Sum;
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::format_state_name;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Coercion, EmitTo, Expr, GroupsAccumulator,
    Operator, ReversedUDAF, Signature, TypeSignature, TypeSignatureClass,
};
use swath_common::error::{Error, ErrorCode};

use super::compensated_sum::{self, Statistic};
use super::{few_groups, masked_rows, sum_wide};
use crate::math::checked_arithmetic::checked;
use crate::window::sliding_aggregate::retracting_or_by_rows;

/// The precision of states: any sum of 2^63 numbers of 64 bits fits.
const STATE_PRECISION: u8 = 38;

/// The exact `sum`, under the name of the one it replaces.
pub fn sum() -> AggregateUDF {
    let inner = Sum::new();
    let mut signature = inner.signature().clone();
    // `sum(x > 3)` counts, as in DuckDB and MySQL.
    let counted = vec![TypeSignatureClass::Native(logical_boolean())];
    let number = TypeSignatureClass::Native(logical_int64());
    let counted = Coercion::new_implicit(number, counted, NativeType::Int64);
    if let TypeSignature::OneOf(known) = &mut signature.type_signature {
        known.push(TypeSignature::Coercible(vec![counted]));
    }
    AggregateUDF::new_from_impl(ExactSum { inner, signature })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct ExactSum {
    inner: Sum,
    signature: Signature,
}

/// Whether a result type is added up in 128 bits.
fn is_exact(data_type: &DataType) -> bool {
    matches!(
        data_type,
        DataType::Int64 | DataType::UInt64 | DataType::Decimal128(..) | DataType::Duration(_)
    )
}

pub(crate) fn state_type(result: &DataType) -> DataType {
    let scale = match result {
        DataType::Decimal128(_, scale) => *scale,
        _ => 0,
    };
    DataType::Decimal128(STATE_PRECISION, scale)
}

impl AggregateUDFImpl for ExactSum {
    fn name(&self) -> &str {
        "sum"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, arg_types: &[DataType]) -> Result<DataType> {
        match arg_types {
            [DataType::Interval(_)] => Ok(DataType::Interval(IntervalUnit::MonthDayNano)),
            [DataType::Decimal32(_, scale) | DataType::Decimal64(_, scale)] => {
                Ok(DataType::Decimal128(STATE_PRECISION, *scale))
            }
            _ => self.inner.return_type(arg_types),
        }
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        Ok(match (args.return_field.data_type(), args.is_distinct) {
            (DataType::Float64, false) => compensated_sum::accumulator(Statistic::Sum),
            (result @ DataType::Float64, true) => {
                distinct_accumulator(result.clone(), self.inner.accumulator(args)?, |_| {
                    compensated_sum::accumulator(Statistic::Sum)
                })
            }
            (result, false) if !is_exact(result) => sum_wide::accumulator(result),
            (result, true) if !is_exact(result) => distinct_accumulator(
                result.clone(),
                self.inner.accumulator(args)?,
                sum_wide::accumulator,
            ),
            (result, false) => Box::new(Total::new(result.clone())),
            (result, true) => Box::new(DistinctTotal::new(args.expr_fields[0].data_type(), result)),
        })
    }

    fn create_sliding_accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        match args.return_field.data_type() {
            DataType::Float64 if !args.is_distinct => {
                Ok(compensated_sum::sliding_accumulator(Statistic::Sum))
            }
            _ if args.is_distinct => retracting_or_by_rows(sum(), args),
            _ => self.accumulator(args),
        }
    }

    fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        match args.return_type() {
            result if args.is_distinct && !is_exact(result) => self.inner.state_fields(args),
            DataType::Float64 => Ok(compensated_sum::state_fields(args.name)),
            _ if args.is_distinct => {
                Ok(distinct_state_fields(args.name, args.input_fields[0].data_type()))
            }
            result if is_exact(result) => Ok(state_fields(args.name, result)),
            result => Ok(sum_wide::state_fields(args.name, result)),
        }
    }

    fn groups_accumulator_supported(&self, args: AccumulatorArgs) -> bool {
        let result = args.return_field.data_type();
        !args.is_distinct && (is_exact(result) || *result == DataType::Float64)
    }

    fn create_groups_accumulator(
        &self,
        args: AccumulatorArgs,
    ) -> Result<Box<dyn GroupsAccumulator>> {
        Ok(match args.return_field.data_type() {
            DataType::Float64 => compensated_sum::groups_accumulator(Statistic::Sum),
            result => Box::new(GroupTotals::new(result.clone())),
        })
    }

    fn reverse_expr(&self) -> ReversedUDAF {
        ReversedUDAF::Identical
    }

    /// Rewrites `sum(x + literal)` to a sum and a count, which many such calls can share. This is
    /// safe because an integer operator is left unchecked only where it cannot overflow.
    fn simplify_expr_op_literal(
        &self,
        agg_function: &AggregateFunction,
        arg: &Expr,
        op: Operator,
        lit: &Expr,
        arg_is_left: bool,
    ) -> Result<Option<Expr>> {
        let is_shift = op == Operator::Plus || (op == Operator::Minus && arg_is_left);
        if !is_shift || !matches!(lit, Expr::Literal(ScalarValue::Int64(Some(_)), _)) {
            return Ok(None);
        }
        let mut sum = agg_function.clone();
        sum.params.args = vec![arg.clone()];
        let shifts = checked(lit, Operator::Multiply, &count(arg.clone()));
        let sum = Expr::AggregateFunction(sum);
        Ok(shifts.and_then(|shifts| checked(&sum, op, &shifts)))
    }
}

/// The type of the values in the state of a DISTINCT call. Those that keep their own type can also
/// be collected by `grouped::distinct`.
fn distinct_value_type(given: &DataType) -> DataType {
    match given {
        DataType::Int64 | DataType::UInt64 | DataType::Decimal128(..) => given.clone(),
        DataType::Decimal32(_, scale) | DataType::Decimal64(_, scale) => {
            DataType::Decimal128(STATE_PRECISION, *scale)
        }
        _ => state_type(given),
    }
}

/// The state of a DISTINCT call: its values.
pub(crate) fn distinct_state_fields(name: &str, given: &DataType) -> Vec<FieldRef> {
    let item = Field::new_list_field(distinct_value_type(given), true);
    vec![Arc::new(Field::new_list(format_state_name(name, "sum distinct"), item, false))]
}

/// The fields of a state: the total and the count.
pub(crate) fn state_fields(name: &str, result: &DataType) -> Vec<FieldRef> {
    let state = state_type(result);
    let part = |part| format_state_name(name, part);
    vec![
        Arc::new(Field::new(part("sum"), state, true)),
        Arc::new(Field::new(part("count"), DataType::UInt64, false)),
    ]
}

pub fn overflow<T>(result: &DataType) -> Result<T> {
    let (code, hint) = match result.is_numeric() {
        true => (
            ErrorCode::NumericOutOfRange,
            "cast to a wider type: sum(x::DECIMAL(38,0)) or sum(x::DOUBLE)",
        ),
        false => (ErrorCode::DatetimeOverflow, "sum the seconds instead: sum(epoch(x))"),
    };
    let name = swath_common::sql_type::sql_type_name(result);
    Err(Error::data(format!("sum is out of range for {name}")).with_code(code).hint(hint).into())
}

/// Calls `take` with the row and the value of each non-NULL value that passes the filter.
pub(crate) fn for_each_value(
    values: &ArrayRef,
    filter: Option<&BooleanArray>,
    mut take: impl FnMut(usize, i128) -> Result<()>,
) -> Result<()> {
    let rows = counted_rows(values, filter);
    macro_rules! each {
        ($array:expr) => {{
            let numbers = &$array.values()[..];
            match &rows {
                Some(rows) => {
                    for row in rows.set_indices() {
                        take(row, i128::from(numbers[row]))?;
                    }
                }
                None => {
                    for (row, value) in numbers.iter().enumerate() {
                        take(row, i128::from(*value))?;
                    }
                }
            }
        }};
    }
    match values.data_type() {
        DataType::Int64 => each!(values.as_primitive::<Int64Type>()),
        DataType::UInt64 => each!(values.as_primitive::<UInt64Type>()),
        DataType::Decimal32(..) => each!(values.as_primitive::<Decimal32Type>()),
        DataType::Decimal64(..) => each!(values.as_primitive::<Decimal64Type>()),
        DataType::Decimal128(..) => each!(values.as_primitive::<Decimal128Type>()),
        DataType::Timestamp(TimeUnit::Microsecond, _) => {
            each!(values.as_primitive::<TimestampMicrosecondType>());
        }
        DataType::Duration(_) | DataType::Time64(_) => {
            let numbers = cast(values, &DataType::Int64)?;
            each!(numbers.as_primitive::<Int64Type>());
        }
        other => return internal_err!("unexpected input type for sum: {other}"),
    }
    Ok(())
}

/// Totals as an array of the result's type.
pub fn to_result(
    result: &DataType,
    sums: impl ExactSizeIterator<Item = Option<i128>>,
) -> Result<ArrayRef> {
    match result {
        DataType::Int64 | DataType::Duration(_) => match narrow::<Int64Type>(sums) {
            Some(array) => Ok(cast(&array, result)?),
            None => overflow(result),
        },
        DataType::UInt64 => match narrow::<UInt64Type>(sums) {
            Some(array) => Ok(Arc::new(array)),
            None => overflow(result),
        },
        DataType::Decimal128(precision, scale) => {
            let Some(array) = narrow::<Decimal128Type>(sums) else { return overflow(result) };
            // Arrow refuses a precision below the scale of the array, which is 10 by default.
            let array = array.with_precision_and_scale(*precision, *scale)?;
            if array.validate_decimal_precision(*precision).is_err() {
                return overflow(result);
            }
            Ok(Arc::new(array))
        }
        other => exec_err!("unexpected result type for sum: {other}"),
    }
}

/// The sums as an array, or `None` if one does not fit its type.
fn narrow<T>(sums: impl ExactSizeIterator<Item = Option<i128>>) -> Option<PrimitiveArray<T>>
where
    T: ArrowPrimitiveType<Native: TryFrom<i128>>,
{
    let (len, mut null_rows, mut fits) = (sums.len(), Vec::new(), true);
    let convert = |(row, sum): (usize, Option<i128>)| {
        if sum.is_none() {
            null_rows.push(row);
        }
        let value = T::Native::try_from(sum.unwrap_or(0));
        fits &= value.is_ok();
        value.unwrap_or_default()
    };
    let values: Vec<T::Native> = sums.enumerate().map(convert).collect();
    let nulls = (!null_rows.is_empty()).then(|| {
        let mut validity = BooleanBufferBuilder::new(len);
        validity.append_n(len, true);
        null_rows.iter().for_each(|row| validity.set_bit(*row, false));
        validity.finish().into()
    });
    fits.then(|| PrimitiveArray::new(values.into(), nulls))
}

/// One total.
#[derive(Debug)]
pub(crate) struct Total {
    result: DataType,
    pub(crate) sum: i128,
    pub(crate) count: u64,
}

impl Total {
    pub(crate) fn new(result: DataType) -> Self {
        Total { result, sum: 0, count: 0 }
    }

    fn add(&mut self, value: i128) -> Result<()> {
        match self.sum.checked_add(value) {
            Some(sum) => {
                self.sum = sum;
                self.count += 1;
                Ok(())
            }
            None => overflow(&self.result),
        }
    }
}

impl Accumulator for Total {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        let column = &values[0];
        let Some(numbers) =
            column.as_primitive_opt::<Int64Type>().filter(|it| it.null_count() == 0)
        else {
            return for_each_value(column, None, |_, value| self.add(value));
        };
        if !numbers.is_empty() {
            // No array is long enough for this to overflow.
            let add = |sum: i128, value: &i64| sum.wrapping_add(i128::from(*value));
            self.add(numbers.values().iter().fold(0, add))?;
            self.count += numbers.len() as u64 - 1;
        }
        Ok(())
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        for_each_value(&values[0], None, |_, value| match self.sum.checked_sub(value) {
            Some(sum) => {
                self.sum = sum;
                self.count -= 1;
                Ok(())
            }
            None => overflow(&self.result),
        })
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        let counts = states[1].as_primitive::<UInt64Type>();
        for_each_value(&states[0], None, |row, sum| {
            self.add(sum)?;
            self.count += counts.value(row);
            self.count -= 1;
            Ok(())
        })
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let DataType::Decimal128(precision, scale) = state_type(&self.result) else {
            return internal_err!("the state of sum must be a decimal");
        };
        let sum = (self.count > 0).then_some(self.sum);
        Ok(vec![ScalarValue::Decimal128(sum, precision, scale), ScalarValue::from(self.count)])
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let sum = (self.count > 0).then_some(self.sum);
        ScalarValue::try_from_array(&to_result(&self.result, std::iter::once(sum))?, 0)
    }

    fn size(&self) -> usize {
        size_of::<Self>()
    }
}

/// Creates the accumulator that adds up values of a type.
type Adder = fn(&DataType) -> Box<dyn Accumulator>;

/// A DISTINCT aggregate from two parts: `values` collects the distinct values as its state, and
/// `adder` aggregates them.
pub(crate) fn distinct_accumulator(
    given: DataType,
    values: Box<dyn Accumulator>,
    adder: Adder,
) -> Box<dyn Accumulator> {
    Box::new(DistinctAccumulator { given, values, adder })
}

#[derive(Debug)]
struct DistinctAccumulator {
    given: DataType,
    values: Box<dyn Accumulator>,
    adder: Adder,
}

impl Accumulator for DistinctAccumulator {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.values.update_batch(values)
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.values.merge_batch(states)
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        self.values.state()
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let Some(ScalarValue::List(values)) = self.state()?.pop() else {
            return internal_err!("the state of a distinct aggregate must be a list");
        };
        let mut total = (self.adder)(&self.given);
        total.update_batch(&[values.value(0)])?;
        total.evaluate()
    }

    fn size(&self) -> usize {
        self.values.size()
    }
}

/// The total of distinct values.
#[derive(Debug)]
pub(crate) struct DistinctTotal {
    value_type: DataType,
    result: DataType,
    /// How often each value occurs in the current frame.
    values: HashMap<i128, u64>,
}

impl DistinctTotal {
    pub(crate) fn new(given: &DataType, result: &DataType) -> Self {
        let value_type = distinct_value_type(given);
        DistinctTotal { value_type, result: result.clone(), values: HashMap::new() }
    }

    fn total(&self) -> Result<Total> {
        let mut total = Total::new(self.result.clone());
        self.values.keys().try_for_each(|value| total.add(*value))?;
        Ok(total)
    }
}

impl Accumulator for DistinctTotal {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        for_each_value(&values[0], None, |_, value| {
            *self.values.entry(value).or_default() += 1;
            Ok(())
        })
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        for_each_value(&values[0], None, |_, value| {
            if let Entry::Occupied(count) = self.values.entry(value).and_modify(|count| *count -= 1)
                && *count.get() == 0
            {
                count.remove();
            }
            Ok(())
        })
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        let lists = states[0].as_list::<i32>();
        for row in 0..lists.len() {
            self.update_batch(&[lists.value(row)])?;
        }
        Ok(())
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let values = to_result(&self.value_type, self.values.keys().copied().map(Some))?;
        let offsets = OffsetBuffer::from_lengths([values.len()]);
        let item = Arc::new(Field::new_list_field(values.data_type().clone(), true));
        let list = ListArray::try_new(item, offsets, values, None)?;
        Ok(vec![ScalarValue::List(Arc::new(list))])
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        self.total()?.evaluate()
    }

    fn size(&self) -> usize {
        size_of::<Self>() + self.values.capacity() * size_of::<(i128, u64)>() * 2
    }
}

/// A 128-bit total for each group, stored as two halves. The upper halves are allocated only once a
/// sum overflows its lower half, so most sums take eight bytes and one addition.
#[derive(Debug)]
pub(crate) struct GroupTotals {
    result: DataType,
    lows: Vec<i64>,
    /// The upper halves, in units of 2^64. Empty while all are zero.
    highs: Vec<i64>,
    /// Which groups have a value; the others are NULL. Empty while all have one.
    has_value: Vec<bool>,
}

impl GroupTotals {
    pub(crate) fn new(result: DataType) -> Self {
        GroupTotals { result, lows: Vec::new(), highs: Vec::new(), has_value: Vec::new() }
    }

    /// Makes room for groups. `all_have_values` means that each new group is certain to get a
    /// value.
    pub(crate) fn resize(&mut self, group_count: usize, all_have_values: bool) {
        if !all_have_values && self.has_value.is_empty() {
            self.has_value.resize(self.lows.len(), true);
        }
        if !all_have_values || !self.has_value.is_empty() {
            self.has_value.resize(group_count, false);
        }
        if !self.highs.is_empty() {
            self.highs.resize(group_count, 0);
        }
        self.lows.resize(group_count, 0);
    }

    #[inline]
    pub(crate) fn add(&mut self, group: usize, value: i128) -> Result<()> {
        let low = value as i64;
        let (sum, carries) = self.lows[group].overflowing_add(low);
        self.lows[group] = sum;
        if carries || value != i128::from(low) {
            self.add_high(group, value, carries)?;
        }
        if !self.has_value.is_empty() {
            self.has_value[group] = true;
        }
        Ok(())
    }

    /// Adds the values of some rows, or of all, to their groups.
    pub(crate) fn add_rows(
        &mut self,
        values: &ArrayRef,
        groups: &[usize],
        rows: Option<&BooleanBuffer>,
    ) -> Result<()> {
        match values.data_type() {
            DataType::Int64 => {
                self.add_slice(values.as_primitive::<Int64Type>().values(), groups, rows)
            }
            DataType::Decimal128(..) => {
                self.add_slice(values.as_primitive::<Decimal128Type>().values(), groups, rows)
            }
            _ => {
                let filter = rows.cloned().map(BooleanArray::from);
                for_each_value(values, filter.as_ref(), |row, value| self.add(groups[row], value))
            }
        }
    }

    /// The loop touches only the lower halves. The rare rows that need more are added after it.
    fn add_slice<T: Copy + Into<i128>>(
        &mut self,
        values: &[T],
        groups: &[usize],
        rows: Option<&BooleanBuffer>,
    ) -> Result<()> {
        match rows {
            Some(rows) => self.mark_groups(rows.set_indices().map(|row| groups[row]), groups.len()),
            None => self.mark_groups(groups.iter().copied(), groups.len()),
        }
        if size_of::<T>() > size_of::<i64>() && !self.highs.is_empty() {
            return self.add_wide(values, groups, rows);
        }
        if let Some(sums) = few_groups::sums(values, groups, rows, self.lows.len()) {
            // Adding zero would mark a group that has no value.
            let mut sums = sums.enumerate().filter(|(_, sum)| *sum != 0);
            return sums.try_for_each(|(group, sum)| self.add(group, sum.into()));
        }
        let mut deferred = Vec::new();
        let wide_rows = &mut deferred;
        masked_rows::for_each(
            &mut self.lows,
            values,
            groups,
            rows,
            #[inline(always)]
            move |total: &mut i64, group, value: T| {
                let value: i128 = value.into();
                let (low, (sum, carries)) = (value as i64, total.overflowing_add(value as i64));
                match carries | (value != i128::from(low)) {
                    true => defer(wide_rows, group, value),
                    false => *total = sum,
                }
            },
        );
        deferred.into_iter().try_for_each(|(group, value)| self.add(group, value))
    }

    /// Adds to both halves at once. With a large scale, most decimals need both.
    fn add_wide<T: Copy + Into<i128>>(
        &mut self,
        values: &[T],
        groups: &[usize],
        rows: Option<&BooleanBuffer>,
    ) -> Result<()> {
        let mut has_overflowed = false;
        let (highs, flag) = (&mut self.highs[..], &mut has_overflowed);
        masked_rows::for_each(
            &mut self.lows,
            values,
            groups,
            rows,
            #[inline(always)]
            move |lower: &mut i64, group, value: T| {
                // Flipping the sign bit makes the lower half unsigned, by adding 2^63 to the total.
                let low = (*lower ^ i64::MIN).cast_unsigned();
                match (i128::from(highs[group]) << 64 | i128::from(low)).checked_add(value.into()) {
                    Some(sum) => {
                        (*lower, highs[group]) = (sum as i64 ^ i64::MIN, (sum >> 64) as i64);
                    }
                    None => *flag = true,
                }
            },
        );
        if has_overflowed { overflow(&self.result) } else { Ok(()) }
    }

    /// Records that these groups, from a batch of `row_count` rows, have a value.
    fn mark_groups(&mut self, mut groups: impl Iterator<Item = usize>, row_count: usize) {
        let has_value = &mut self.has_value[..];
        if has_value.len() > row_count {
            groups.for_each(|group| has_value[group] = true);
            return;
        }
        // Few groups soon all have a value.
        let mut missing = has_value.iter().filter(|has_value| !**has_value).count();
        while missing > 0
            && let Some(group) = groups.next()
        {
            missing -= usize::from(!std::mem::replace(&mut has_value[group], true));
        }
    }

    /// Adds what does not fit into the lower half.
    #[inline(never)]
    fn add_high(&mut self, group: usize, value: i128, carries: bool) -> Result<()> {
        if self.highs.is_empty() {
            self.highs.resize(self.lows.len(), 0);
        }
        let low = value as i64;
        // A negative lower half has borrowed from the upper one.
        let high = ((value >> 64) as i64).checked_add(i64::from(low < 0));
        let carry = match (carries, low < 0) {
            (false, _) => 0,
            (true, true) => -1,
            (true, false) => 1,
        };
        let sum = high
            .and_then(|high| high.checked_add(carry))
            .and_then(|high| self.highs[group].checked_add(high));
        match sum {
            Some(sum) => {
                self.highs[group] = sum;
                Ok(())
            }
            None => overflow(&self.result),
        }
    }

    /// Removes and returns the totals, and which groups have a value. The latter is empty if all
    /// do.
    pub(crate) fn take(&mut self, emit_to: EmitTo) -> Result<(Vec<i128>, Vec<bool>)> {
        let mut sums: Vec<i128> =
            emit_to.take_needed(&mut self.lows).into_iter().map(i128::from).collect();
        if !self.highs.is_empty() {
            for (sum, high) in sums.iter_mut().zip(emit_to.take_needed(&mut self.highs)) {
                match (i128::from(high) << 64).checked_add(*sum) {
                    Some(total) => *sum = total,
                    None => return overflow(&self.result),
                }
            }
        }
        let has_value = match self.has_value.is_empty() {
            true => Vec::new(),
            false => emit_to.take_needed(&mut self.has_value),
        };
        Ok((sums, has_value))
    }
}

#[cold]
fn defer(deferred: &mut Vec<(usize, i128)>, group: usize, value: i128) {
    deferred.push((group, value));
}

/// The rows that are not NULL and pass the filter; `None` if there is no filter and no NULL.
pub(crate) fn counted_rows(
    values: &dyn Array,
    filter: Option<&BooleanArray>,
) -> Option<BooleanBuffer> {
    let nulls = [values.nulls(), filter.and_then(Array::nulls)].into_iter().flatten();
    let masks = nulls.filter(|nulls| nulls.null_count() > 0).map(NullBuffer::inner);
    masks.chain(filter.map(BooleanArray::values)).cloned().reduce(|all, mask| &all & &mask)
}

/// An array of ones. Those of about the size of a pre-aggregation table share their memory, because
/// hundreds of such tables may wait to be merged.
fn ones(len: usize) -> UInt64Array {
    const SHARED_LEN: usize = 1 << 17;
    static SHARED: LazyLock<UInt64Array> = LazyLock::new(|| vec![1; SHARED_LEN].into());
    match (SHARED_LEN / 2..=SHARED_LEN).contains(&len) {
        true => SHARED.slice(0, len),
        false => vec![1; len].into(),
    }
}

fn validity(has_value: Vec<bool>) -> Option<NullBuffer> {
    (!has_value.is_empty()).then(|| NullBuffer::from(has_value))
}

impl GroupsAccumulator for GroupTotals {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        group_indices: &[usize],
        filter: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        let rows = counted_rows(&values[0], filter);
        self.resize(group_count, rows.is_none());
        self.add_rows(&values[0], group_indices, rows.as_ref())
    }

    fn merge_batch(
        &mut self,
        states: &[ArrayRef],
        group_indices: &[usize],
        group_count: usize,
    ) -> Result<()> {
        self.update_batch(&states[..1], group_indices, None, group_count)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        let (sums, has_value) = self.take(emit_to)?;
        let valid = validity(has_value);
        let is_valid = |group: usize| valid.as_ref().is_none_or(|valid| valid.is_valid(group));
        let sums = sums.into_iter().enumerate();
        to_result(&self.result, sums.map(|(group, sum)| is_valid(group).then_some(sum)))
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        let (sums, has_value) = self.take(emit_to)?;
        // The merge only needs to know whether there was a value, so the counts are 0 or 1.
        let counts: UInt64Array = match has_value.is_empty() {
            true => ones(sums.len()),
            false => has_value.iter().map(|has_value| u64::from(*has_value)).collect(),
        };
        let sums = Decimal128Array::new(sums.into(), validity(has_value))
            .with_data_type(state_type(&self.result));
        Ok(vec![Arc::new(sums), Arc::new(counts)])
    }

    fn convert_to_state(
        &self,
        values: &[ArrayRef],
        filter: Option<&BooleanArray>,
    ) -> Result<Vec<ArrayRef>> {
        let mut totals = GroupTotals::new(self.result.clone());
        let groups: Vec<usize> = (0..values[0].len()).collect();
        totals.update_batch(values, &groups, filter, groups.len())?;
        totals.state(EmitTo::All)
    }

    fn size(&self) -> usize {
        (self.lows.capacity() + self.highs.capacity()) * size_of::<i64>()
            + self.has_value.capacity()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn totals_in_halves_equal_those_in_128_bits() {
        let (mut totals, mut expected) = (GroupTotals::new(DataType::Decimal128(38, 0)), [0; 7]);
        let (groups, mut state) = (Vec::from_iter((0..100_usize).map(|row| row % 7)), 1_i128);
        totals.resize(7, true);
        for bits in (40..110).chain(60..70) {
            let values = Vec::from_iter(groups.iter().map(|group| {
                state =
                    state.wrapping_mul(0x2360_ed05_1fc6_5da4_4385_df64_9fcc_f645).wrapping_add(1);
                expected[*group] += state >> (128 - bits);
                state >> (128 - bits)
            }));
            totals.add_slice(&values, &groups, None).expect("in range");
        }
        assert_eq!(totals.take(EmitTo::First(6)).expect("in range").0, expected[..6]);
        assert!(totals.add_slice(&[i128::MAX / 2; 3], &[0; 3], None).is_err());
    }

    #[test]
    fn narrow_decimals_overflow_only_beyond_their_precision() -> Result<()> {
        let given = DataType::Decimal128(3, 1);
        assert!(to_result(&given, [Some(1000)].into_iter()).is_err());
        let mut mean = crate::aggregate::avg::distinct(&given);
        mean.update_batch(&[to_result(&given, [Some(999), Some(1), Some(1)].into_iter())?])?;
        assert_eq!(mean.evaluate()?, ScalarValue::from(50.0));
        Ok(())
    }
}
