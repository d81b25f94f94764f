//! `median` and `percentile_cont` for all orderable types.
//!
//! DataFusion accepts only numbers, and truncates the median of HUGEINT. Numbers go to the wrapped
//! function or to [`super::value_lists`]; other values are collected and then selected by
//! [`super::order_statistics`]. As in DuckDB, strings have a median but no interpolated quantile.
//!
//! The fractions 0 and 1 do not become DataFusion's `min` and `max`, which mishandle NaN and
//! infinities.

use datafusion::arrow::datatypes::{
    DECIMAL128_MAX_PRECISION, DataType, Decimal128Type, FieldRef, Float64Type, IntervalUnit,
    TimeUnit,
};
use datafusion::common::{Result, ScalarValue};
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Documentation, GroupsAccumulator, Signature,
    TypeSignature,
};
use datafusion::physical_expr::expressions::Literal;
use datafusion::prelude::SessionContext;
use swath_common::error::{Error, ErrorCode};

use super::collector::{Collector, SingleGroup, Summary};
use super::order_statistics::invalid_fraction;
use super::value_lists::ValueLists;
use super::{mad, percentile};
use crate::errors::wrong_argument_type;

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

pub(crate) fn median_of_doubles(values: &mut [f64]) -> Option<f64> {
    percentile::percentile(values, 0.5)
}

/// The median, rounded towards zero.
pub(crate) fn median_of_decimals(values: &mut [i128]) -> Option<i128> {
    mad::median(values, i128::cmp, i128::midpoint)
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

    /// The accumulator for values that are not numbers, and for the floats that DataFusion would
    /// interpolate: it keeps six digits of the weight, and its midpoint can overflow.
    fn collector(&self, args: &AccumulatorArgs) -> Result<Option<Collector>> {
        let data_type = args.expr_fields[0].data_type().clone();
        let is_imprecise = match data_type {
            DataType::Float32 => true,
            DataType::Float64 => args.is_distinct,
            _ => false,
        };
        if data_type.is_numeric() && !is_imprecise {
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
        Ok(Some(Collector::new(data_type, Summary::Quantile(fraction), args.is_distinct)))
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
        if self.has_fraction && types[0].is_string() {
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
            None if !self.has_fraction && *args.return_type() == DataType::Float64 => {
                Ok(percentile::accumulator(0.5))
            }
            None => self.inner.accumulator(args),
        }
    }

    fn create_groups_accumulator(
        &self,
        args: AccumulatorArgs,
    ) -> Result<Box<dyn GroupsAccumulator>> {
        match self.collector(&args)? {
            Some(collector) => Ok(Box::new(collector)),
            None if self.has_fraction => self.inner.create_groups_accumulator(args),
            None => match args.expr_fields[0].data_type() {
                given @ DataType::Float64 => {
                    Ok(ValueLists::<Float64Type>::boxed(given, median_of_doubles))
                }
                given @ DataType::Decimal128(..) => {
                    Ok(ValueLists::<Decimal128Type>::boxed(given, median_of_decimals))
                }
                _ => self.inner.create_groups_accumulator(args),
            },
        }
    }
}
