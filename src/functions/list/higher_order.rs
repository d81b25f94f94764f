//! Higher-order functions, which take lambdas: the implementation of `TRY(x)`, `list_reduce(l,
//! (total, x) -> total + x)`, and the binding of values to names.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, Int64Array, ListArray, StructArray, UInt32Array,
    new_null_array,
};
use datafusion::arrow::compute::{
    CastOptions, cast, cast_with_options, concat, interleave, take, take_arrays,
};
use datafusion::arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType, Field, FieldRef, Fields};
use datafusion::common::utils::{adjust_offsets_for_slice, list_values};
use datafusion::common::{DataFusionError, Result, exec_err, plan_err};
use datafusion::logical_expr::{
    ColumnarValue, HigherOrderFunctionArgs, HigherOrderReturnFieldArgs, HigherOrderSignature,
    HigherOrderUDF, HigherOrderUDFImpl, LambdaArgument, LambdaParametersProgress,
    ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, ValueOrLambda, Volatility,
};
use swath_common::error::{Detail, Error, ErrorCode, ErrorKind};

use crate::bounds::Bounds;
use crate::bounds::size::{Views, array_bytes};

/// `swath_caught(given -> x)`, which implements TRY: x, or NULL for the rows in which it fails. The
/// lambda's parameter is always true.
pub const CAUGHT: &str = "swath_caught";
/// The name of that parameter.
pub const GIVEN: &str = "swath_given";
/// `swath_named(1, 2, (a, b) -> a + b)`: applies a lambda to values.
pub const NAMED: &str = "swath_named";
pub(crate) const REDUCE: &str = "list_reduce";
const BOUND: &str = "swath_bound";
/// The function that wraps each list item in a struct of its `value` and its 1-based `number`.
pub const NUMBERED: &str = "swath_numbered";

/// The higher-order functions of this module.
pub fn functions() -> [HigherOrderUDF; 4] {
    [
        function(LambdaKind::Catch, CAUGHT, &[]),
        function(LambdaKind::Name, NAMED, &[]),
        function(LambdaKind::Reduce, REDUCE, &["array_reduce", "reduce"]),
        bound(),
    ]
}

/// Like [`NAMED`], but nullable only if its lambda is, so that it can wrap a bound expression.
pub fn bound() -> HigherOrderUDF {
    function(LambdaKind::Name, BOUND, &[])
}

fn function(work: LambdaKind, name: &'static str, aliases: &[&str]) -> HigherOrderUDF {
    HigherOrderUDF::new_from_impl(LambdaFunction {
        work,
        name,
        aliases: aliases.iter().map(ToString::to_string).collect(),
        signature: HigherOrderSignature::user_defined(Volatility::Immutable),
    })
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum LambdaKind {
    Catch,
    Name,
    Reduce,
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct LambdaFunction {
    work: LambdaKind,
    name: &'static str,
    aliases: Vec<String>,
    signature: HigherOrderSignature,
}

impl LambdaFunction {
    fn usage_error(&self) -> DataFusionError {
        Error::sql(format!("`{}` requires a list and a lambda", self.name))
            .with_code(ErrorCode::UndefinedFunction)
            .hint("example: list_reduce([1, 2], (total, x) -> total + x, 0)")
            .into()
    }
}

impl HigherOrderUDFImpl for LambdaFunction {
    fn name(&self) -> &str {
        self.name
    }

    fn aliases(&self) -> &[String] {
        &self.aliases
    }

    fn signature(&self) -> &HigherOrderSignature {
        &self.signature
    }

    /// A repeated subexpression must not be moved out of TRY, where its errors would not be caught.
    fn short_circuits(&self) -> bool {
        self.work == LambdaKind::Catch
    }

    fn coerce_value_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        let mut types = types.to_vec();
        if self.work == LambdaKind::Reduce {
            match types.first_mut() {
                Some(DataType::List(_)) => {}
                Some(
                    list @ (DataType::LargeList(_)
                    | DataType::FixedSizeList(..)
                    | DataType::ListView(_)
                    | DataType::LargeListView(_)),
                ) => *list = DataType::List(item_of(list)?),
                Some(list @ DataType::Null) => *list = DataType::new_list(DataType::Null, true),
                _ => return Err(self.usage_error()),
            }
        }
        Ok(types)
    }

    fn coerce_values_for_lambdas(
        &self,
        fields: &[ValueOrLambda<DataType, DataType>],
    ) -> Result<Option<Vec<DataType>>> {
        let [
            ValueOrLambda::Value(list),
            ValueOrLambda::Lambda(result),
            ValueOrLambda::Value(first),
        ] = fields
        else {
            return Ok(None);
        };
        Ok(Some(vec![list.clone(), total_type(list, Some(first), Some(result))?]))
    }

    fn lambda_parameters(
        &self,
        _step: usize,
        fields: &[ValueOrLambda<FieldRef, Option<FieldRef>>],
    ) -> Result<LambdaParametersProgress> {
        let field = |data_type| Arc::new(Field::new("", data_type, true));
        let parameters = match self.work {
            LambdaKind::Catch => vec![field(DataType::Boolean)],
            LambdaKind::Name => fields
                .iter()
                .filter_map(|value| match value {
                    ValueOrLambda::Value(value) => Some(Arc::clone(value)),
                    ValueOrLambda::Lambda(_) => None,
                })
                .collect(),
            LambdaKind::Reduce => {
                let (list, result, first) = match fields {
                    [ValueOrLambda::Value(list), ValueOrLambda::Lambda(result)] => {
                        (list, result, None)
                    }
                    [
                        ValueOrLambda::Value(list),
                        ValueOrLambda::Lambda(result),
                        ValueOrLambda::Value(first),
                    ] => (list, result, Some(first.data_type())),
                    _ => return Err(self.usage_error()),
                };
                let result = result.as_ref().map(|result| result.data_type());
                let total = total_type(list.data_type(), first, result)?;
                let item = item_of(list.data_type())?.data_type().clone();
                let parameters = vec![field(total), field(item), field(DataType::Int64)];
                if result.is_none() {
                    return Ok(LambdaParametersProgress::Partial(vec![Some(parameters)]));
                }
                parameters
            }
        };
        Ok(LambdaParametersProgress::Complete(vec![parameters]))
    }

    fn return_field_from_args(&self, args: HigherOrderReturnFieldArgs<'_>) -> Result<FieldRef> {
        if let (BOUND, [.., ValueOrLambda::Lambda(result)]) = (self.name, args.arg_fields) {
            return Ok(Arc::clone(result));
        }
        let result = args.arg_fields.iter().find_map(|field| match field {
            ValueOrLambda::Lambda(result) => Some(result.data_type()),
            ValueOrLambda::Value(_) => None,
        });
        let Some(result) = result else { return plan_err!("`{}` requires a lambda", self.name) };
        let data_type = match (self.work, args.arg_fields) {
            (LambdaKind::Reduce, [ValueOrLambda::Value(list), _, rest @ ..]) => {
                let first = match rest {
                    [ValueOrLambda::Value(first)] => Some(first.data_type()),
                    _ => None,
                };
                total_type(list.data_type(), first, Some(result))?
            }
            _ => result.clone(),
        };
        Ok(Arc::new(Field::new("", data_type, true)))
    }

    fn invoke_with_args(&self, args: HigherOrderFunctionArgs) -> Result<ColumnarValue> {
        let (row_count, bounds) = (args.number_rows, Bounds::from_options(&args.config_options));
        match (self.work, &args.args[..]) {
            (LambdaKind::Catch, [ValueOrLambda::Lambda(lambda)]) => {
                evaluate_try(lambda, 0, row_count, args.return_type(), bounds)
                    .map(ColumnarValue::Array)
            }
            (LambdaKind::Name, [values @ .., ValueOrLambda::Lambda(lambda)]) => {
                let values = values.iter().map(|value| match value {
                    ValueOrLambda::Value(value) => value.to_array(row_count),
                    ValueOrLambda::Lambda(_) => exec_err!("expected a value, got a lambda"),
                });
                let values = values.collect::<Result<Vec<_>>>()?;
                evaluate_lambda(lambda, &values, |columns| Ok(columns.to_vec()))
                    .map(ColumnarValue::Array)
            }
            (
                LambdaKind::Reduce,
                [ValueOrLambda::Value(lists), ValueOrLambda::Lambda(lambda), rest @ ..],
            ) => {
                let first = match rest {
                    [ValueOrLambda::Value(first)] => Some(first.to_array(row_count)?),
                    _ => None,
                };
                let lists = lists.to_array(row_count)?;
                reduce_lists(lists.as_list(), lambda, first, args.return_type(), bounds)
                    .map(ColumnarValue::Array)
            }
            _ => exec_err!("`{}` requires a lambda", self.name),
        }
    }
}

/// Evaluates a lambda for the values of its parameters. `spread` aligns the columns that it
/// captures with the rows of `values`.
fn evaluate_lambda(
    lambda: &LambdaArgument,
    values: &[ArrayRef],
    spread: impl FnOnce(&[ArrayRef]) -> Result<Vec<ArrayRef>>,
) -> Result<ArrayRef> {
    let row_count = values.first().map_or(0, |value| value.len());
    let given: Vec<_> = values.iter().map(|value| || Ok(Arc::clone(value))).collect();
    let given: Vec<&dyn Fn() -> Result<ArrayRef>> =
        given.iter().map(|value| value as &dyn Fn() -> Result<ArrayRef>).collect();
    lambda.evaluate(&given, spread)?.into_array(row_count)
}

/// Evaluates TRY. An error does not identify its row, so a failing range is bisected down to single
/// rows. If k of n rows fail, the lambda is evaluated about k log n times.
fn evaluate_try(
    lambda: &LambdaArgument,
    start: usize,
    row_count: usize,
    data_type: &DataType,
    bounds: &Bounds,
) -> Result<ArrayRef> {
    let given: ArrayRef = Arc::new(BooleanArray::from(vec![true; row_count]));
    let values = evaluate_lambda(lambda, &[given], |columns| {
        Ok(columns.iter().map(|column| column.slice(start, row_count)).collect())
    });
    match values {
        Err(error) if is_data_error(&error) => {}
        other => return other,
    }
    if row_count < 2 {
        return Ok(new_null_array(data_type, row_count));
    }
    bounds.check_running()?;
    let half = row_count / 2;
    let first = evaluate_try(lambda, start, half, data_type, bounds)?;
    let second = evaluate_try(lambda, start + half, row_count - half, data_type, bounds)?;
    Ok(concat(&[&first, &second])?)
}

/// Whether an error comes from invalid values, and not from a limit or a cancellation.
fn is_data_error(error: &DataFusionError) -> bool {
    match error.find_root() {
        DataFusionError::ArrowError(..) | DataFusionError::Execution(_) => true,
        DataFusionError::External(cause) => cause.downcast_ref::<Error>().is_some_and(|cause| {
            matches!(cause.kind(), ErrorKind::Data | ErrorKind::Sql)
                && !cause.has_detail(&Detail::FarTimestamp)
        }),
        _ => false,
    }
}

fn item_of(list: &DataType) -> Result<FieldRef> {
    match list {
        DataType::List(item)
        | DataType::LargeList(item)
        | DataType::FixedSizeList(item, _)
        | DataType::ListView(item)
        | DataType::LargeListView(item) => Ok(Arc::clone(item)),
        other => {
            plan_err!("expected a list, got {}", swath_common::sql_type::sql_type_name(other))
        }
    }
}

/// The type of the accumulator of `list_reduce`: that of the initial value, or of the lambda's
/// result.
fn total_type(
    list: &DataType,
    first: Option<&DataType>,
    result: Option<&DataType>,
) -> Result<DataType> {
    let item = item_of(list)?;
    let (item, first) = (item.data_type(), first.unwrap_or(item.data_type()));
    // Sums of decimals keep their scale; products would get a longer one with each item.
    let start = match (scale(first), scale(item)) {
        (Some(first), Some(item)) if first.max(item) > 0 => {
            DataType::Decimal128(DECIMAL128_MAX_PRECISION, first.max(item))
        }
        _ => first.clone(),
    };
    Ok(match result {
        None | Some(DataType::Null) => start,
        Some(result) if *result == start => start,
        Some(DataType::Decimal128(..) | DataType::Decimal256(..)) => DataType::Float64,
        Some(result) => result.clone(),
    })
}

/// The scale of an integer or DECIMAL type.
fn scale(number: &DataType) -> Option<i8> {
    match number {
        DataType::Decimal128(_, scale) => Some(*scale),
        integer if integer.is_integer() => Some(0),
        _ => None,
    }
}

/// Reduces all lists together, one position at a time. Finished lists leave the batch.
fn reduce_lists(
    lists: &ListArray,
    lambda: &LambdaArgument,
    first: Option<ArrayRef>,
    data_type: &DataType,
    bounds: &Bounds,
) -> Result<ArrayRef> {
    let strict = CastOptions { safe: false, ..CastOptions::default() };
    let as_total = |values: &ArrayRef| cast_with_options(values, data_type, &strict);
    let items = lists.values();
    let starts = lists.value_offsets();
    let len_of = |row: u32| lists.value_length(row as usize) as usize;
    let item_at = |rows: &[u32], number: usize| {
        let positions = rows.iter().map(|row| starts[*row as usize] as u32 + number as u32);
        take(items, &UInt32Array::from_iter_values(positions), None)
    };

    let mut rows: Vec<u32> =
        (0..lists.len() as u32).filter(|row| lists.is_valid(*row as usize)).collect();
    let mut number = 0;
    let mut totals = match first {
        Some(first) => take(&as_total(&first)?, &UInt32Array::from(rows.clone()), None)?,
        None if rows.iter().any(|row| len_of(*row) == 0) => {
            return Err(Error::data("cannot reduce an empty list without an initial value")
                .hint("pass an initial value: list_reduce(l, (total, x) -> total + x, 0)")
                .into());
        }
        None => {
            number = 1;
            as_total(&item_at(&rows, 0)?)?
        }
    };
    // The part and the index in it of each row's result. The first part is a single NULL.
    let mut parts = vec![new_null_array(data_type, 1)];
    let mut positions = vec![(0, 0); lists.len()];
    while !rows.is_empty() {
        if rows.iter().any(|row| len_of(*row) <= number) {
            let mut unfinished = Vec::new();
            for (position, row) in rows.iter().enumerate() {
                match len_of(*row) <= number {
                    true => positions[*row as usize] = (parts.len(), position),
                    false => unfinished.push(position as u32),
                }
            }
            rows = unfinished.iter().map(|position| rows[*position as usize]).collect();
            let rest = take(&totals, &UInt32Array::from(unfinished), None)?;
            parts.push(std::mem::replace(&mut totals, rest));
            continue;
        }
        let numbers = Int64Array::from(vec![number as i64 + 1; rows.len()]);
        let values = [totals, item_at(&rows, number)?, Arc::new(numbers)];
        let active_rows = UInt32Array::from(rows.clone());
        let results = evaluate_lambda(lambda, &values, |columns| {
            Ok(take_arrays(columns, &active_rows, None)?)
        })?;
        totals = as_total(&results)?;
        bounds.check_running()?;
        // A total can double with each element.
        let views = if data_type.is_nested() { Views::Shared } else { Views::Copied };
        bounds.check_size(REDUCE, array_bytes(totals.as_ref(), views))?;
        number += 1;
    }
    let parts: Vec<&dyn Array> = parts.iter().map(AsRef::as_ref).collect();
    Ok(interleave(&parts, &positions)?)
}

/// The function that numbers items.
pub(crate) fn numbered() -> ScalarUDF {
    ScalarUDF::new_from_impl(Numbered { signature: Signature::any(1, Volatility::Immutable) })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Numbered {
    signature: Signature,
}

impl ScalarUDFImpl for Numbered {
    fn name(&self) -> &str {
        NUMBERED
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        let item = DataType::Struct(numbered_fields(&types[0])?);
        Ok(DataType::new_list(item, true))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let lists = args.args[0].to_array(args.number_rows)?;
        let lists = cast(&lists, &DataType::List(item_of(lists.data_type())?))?;
        let lists = lists.as_list::<i32>();
        let offsets = adjust_offsets_for_slice(lists);
        let numbers = offsets.lengths().flat_map(|len| 1..=len as i64);
        let numbers: Int64Array = numbers.collect::<Vec<_>>().into();
        let columns = vec![list_values(lists)?, Arc::new(numbers)];
        let items = StructArray::try_new(numbered_fields(lists.data_type())?, columns, None)?;
        let field = Arc::new(Field::new_list_field(items.data_type().clone(), true));
        let nulls = lists.nulls().cloned();
        Ok(ColumnarValue::Array(Arc::new(ListArray::try_new(
            field,
            offsets,
            Arc::new(items),
            nulls,
        )?)))
    }
}

fn numbered_fields(list: &DataType) -> Result<Fields> {
    let value = Field::new("value", item_of(list)?.data_type().clone(), true);
    Ok(vec![value, Field::new("number", DataType::Int64, true)].into())
}
