//! List aggregates: an aggregate function applied to the elements of a list, as in `list_sum(x)`
//! and `list_aggregate(x, 'median')`.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, ListArray, new_empty_array};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::compute::{cast, is_null, nullif};
use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::{Result, ScalarValue};
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::type_coercion::functions::fields_with_udf;
use datafusion::logical_expr::{
    AggregateUDF, ColumnarValue, EmitTo, GroupsAccumulator, ScalarFunctionArgs, ScalarUDF,
    ScalarUDFImpl, Signature, Volatility,
};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::aggregate::AggregateExprBuilder;
use datafusion::physical_expr::expressions::{Column, Literal};
use datafusion::prelude::SessionContext;
use swath_common::error::Error;

use super::totals;
use crate::errors::wrong_argument_type;

/// The aggregates that can be applied to a list.
pub const AGGREGATES: [&str; 20] = [
    "avg",
    "bit_and",
    "bit_or",
    "bit_xor",
    "bool_and",
    "bool_or",
    "entropy",
    "histogram",
    "kurtosis",
    "kurtosis_pop",
    "mad",
    "median",
    "mode",
    "sem",
    "skewness",
    "stddev",
    "stddev_pop",
    "sum",
    "var_pop",
    "var_samp",
];

/// The list aggregate that also takes a constant.
pub const QUANTILE: &str = "quantile_cont";

/// Registers the list aggregates in a context that has the aggregates.
pub(crate) fn register(context: &SessionContext) {
    for name in AGGREGATES.into_iter().chain([QUANTILE]) {
        if let Ok(aggregate) = context.udaf(name) {
            let aliases = vec![format!("list_{name}")];
            let (name, signature) = (
                format!("array_{name}"),
                Signature::any(1 + usize::from(name == QUANTILE), Volatility::Immutable),
            );
            context.register_udf(ScalarUDF::new_from_impl(ListAggregate {
                name,
                aliases,
                aggregate,
                signature,
            }));
        }
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct ListAggregate {
    name: String,
    aliases: Vec<String>,
    aggregate: Arc<AggregateUDF>,
    signature: Signature,
}

impl ListAggregate {
    /// The type to which the elements are coerced for the aggregate.
    fn element_type(&self, list: &DataType) -> Result<DataType> {
        let item = match list {
            DataType::List(item) | DataType::LargeList(item) | DataType::FixedSizeList(item, _) => {
                item
            }
            DataType::Null => return Ok(DataType::Null),
            other => {
                let (list_function, aggregate) = (&self.aliases[0], self.aggregate.name());
                return Err(wrong_argument_type(list_function, "a list", other)
                    .hint(format!("to aggregate over rows: {aggregate}(x)"))
                    .into());
            }
        };
        // The entropy of no values is 0, so that of a list of untyped NULLs is not NULL.
        if item.data_type().is_null() && self.aggregate.name() == "entropy" {
            return Ok(DataType::Int64);
        }
        let mut fields = vec![Arc::clone(item)];
        fields.extend(self.fraction_type().map(|it| Arc::new(Field::new("fraction", it, true))));
        Ok(fields_with_udf(&fields, self.aggregate.as_ref())?[0].data_type().clone())
    }

    fn fraction_type(&self) -> Option<DataType> {
        self.name.ends_with(QUANTILE).then_some(DataType::Float64)
    }
}

/// Aggregates each list as a group.
fn aggregate_as_groups(
    accumulator: &mut dyn GroupsAccumulator,
    lists: &ListArray,
) -> Result<ArrayRef> {
    let mut groups: Vec<usize> = Vec::new();
    for (row, len) in lists.offsets().lengths().enumerate() {
        groups.extend(std::iter::repeat_n(row, len));
    }
    let items = lists.values().slice(lists.value_offsets()[0] as usize, groups.len());
    // Without a filter, accumulators assume that every group has a row. A NULL list may have items.
    let is_counted = BooleanBuffer::collect_bool(groups.len(), |item| lists.is_valid(groups[item]));
    accumulator.update_batch(&[items], &groups, Some(&is_counted.into()), lists.len())?;
    let found = accumulator.evaluate(EmitTo::All)?;
    Ok(nullif(found.as_ref(), &is_null(lists)?)?)
}

impl ScalarUDFImpl for ListAggregate {
    fn name(&self) -> &str {
        &self.name
    }

    fn aliases(&self) -> &[String] {
        &self.aliases
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        match self.element_type(&types[0])? {
            DataType::Null => Ok(DataType::Null),
            element_type => self.aggregate.return_type(&Vec::from_iter(
                [element_type].into_iter().chain(self.fraction_type()),
            )),
        }
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let element_type = self.element_type(&args.args[0].data_type())?;
        if element_type.is_null() {
            return Ok(ColumnarValue::Scalar(ScalarValue::Null));
        }
        let item = Arc::new(Field::new_list_field(element_type, true));
        let lists = args.args[0].to_array(args.number_rows)?;
        let lists = cast(&lists, &DataType::List(Arc::clone(&item)))?;
        if let Some(found) =
            totals::compute(self.aggregate.name(), lists.as_list(), args.return_type())
        {
            return found.map(ColumnarValue::Array);
        }
        let mut arguments: Vec<Arc<dyn PhysicalExpr>> = vec![Arc::new(Column::new(item.name(), 0))];
        for fraction in &args.args[1..] {
            let ColumnarValue::Scalar(fraction) = fraction else {
                return Err(Error::sql(format!(
                    "the fraction of `{}` must be a constant",
                    self.aliases[0]
                ))
                .into());
            };
            arguments.push(Arc::new(Literal::new(fraction.cast_to(&DataType::Float64)?)));
        }
        let aggregate = AggregateExprBuilder::new(Arc::clone(&self.aggregate), arguments)
            .schema(Arc::new(Schema::new(vec![item])))
            .alias(&self.name)
            .build()?;
        if args.args.len() == 1 && !lists.is_empty() && aggregate.groups_accumulator_supported() {
            let mut accumulator = aggregate.create_groups_accumulator()?;
            return aggregate_as_groups(accumulator.as_mut(), lists.as_list())
                .map(ColumnarValue::Array);
        }
        let one = |items: Option<ArrayRef>| {
            let Some(items) = items else { return ScalarValue::try_from(args.return_type()) };
            let mut accumulator = aggregate.create_accumulator()?;
            accumulator.update_batch(&[items])?;
            accumulator.evaluate()
        };
        let totals: Vec<ScalarValue> =
            lists.as_list::<i32>().iter().map(one).collect::<Result<_>>()?;
        match totals.is_empty() {
            true => Ok(ColumnarValue::Array(new_empty_array(args.return_type()))),
            false => Ok(ColumnarValue::Array(ScalarValue::iter_to_array(totals)?)),
        }
    }
}
