//! General window evaluation, for the calls that DataFusion's window expressions cannot describe:
//! ORDER BY among the arguments, EXCLUDE, offsets that differ by row or with the calendar, and
//! `fill`.
//!
//! Desugaring turns a call of `f` into a call of the window function `swath_window_f`, which gets a
//! whole partition and computes the frames itself. Everything that it needs is in its name and
//! arguments, so it runs unchanged in every operator and on a cluster:
//!
//! ```text
//! swath_window_f(spec, filter, start, end, struct(window keys), struct(argument keys), args...)
//! ```
//!
//! `spec` is a [`Spec`] as JSON. `start` and `end` are the offsets of a ROWS or GROUPS frame, and
//! the boundary values of a RANGE frame, or its constant intervals if the key is a timestamp. What
//! a call does not have is NULL.

mod aggregate;
mod fill;
mod frames;
pub(crate) mod keys;
mod positional;
mod selection;
pub(crate) mod spec;
mod wavelet;

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, new_empty_array};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::{Result, internal_err};
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::function::{
    ExpressionArgs, PartitionEvaluatorArgs, WindowUDFFieldArgs,
};
use datafusion::logical_expr::type_coercion::functions::fields_with_udf;
use datafusion::logical_expr::{
    AggregateUDF, PartitionEvaluator, Signature, Volatility, WindowFunctionDefinition, WindowUDF,
    WindowUDFImpl,
};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Literal;
use datafusion::prelude::SessionContext;

use crate::common::error::{Error, ErrorCode};
use crate::common::sql_type::sql_type_name;
use aggregate::Aggregator;
pub(crate) use positional::Positional;
use selection::Selection;
use spec::Spec;

/// What the names of these functions start with.
pub(crate) const PREFIX: &str = "swath_window_";
/// The name of the function that interpolates.
pub(crate) const FILL: &str = "fill";

/// The number of arguments before those of the call.
const LEADING_COUNT: usize = 6;

/// Adds the general form of each window function, and of each aggregate that the context has.
pub(crate) fn register(context: &SessionContext) {
    for name in context.udafs() {
        if let Ok(aggregate) = context.udaf(&name) {
            register_aggregate(context, &name, aggregate);
        }
    }
    // These replace the aggregates of the same names.
    for (name, positional) in Positional::ALL {
        context.register_udwf(function(name, Kind::Positional(positional)));
    }
    context.register_udwf(function(FILL, Kind::Fill));
}

/// Registers the general form of one aggregate.
pub(crate) fn register_aggregate(
    context: &SessionContext,
    name: &str,
    aggregate: Arc<AggregateUDF>,
) {
    context.register_udwf(function(name, Kind::Aggregate(aggregate)));
}

/// The general form of a function, if it reads its frame.
pub(crate) fn general_form(definition: &WindowFunctionDefinition) -> Option<Arc<WindowUDF>> {
    let name = definition.name();
    let kind = match (Positional::from_name(name), definition) {
        (Some(positional), _) if positional.reads_frame() => Kind::Positional(positional),
        (_, WindowFunctionDefinition::AggregateUDF(aggregate)) => {
            Kind::Aggregate(Arc::clone(aggregate))
        }
        _ => return None,
    };
    Some(Arc::new(function(name, kind)))
}

fn function(name: &str, kind: Kind) -> WindowUDF {
    let signature = Signature::user_defined(Volatility::Immutable);
    WindowUDF::new_from_impl(GeneralWindow { name: format!("{PREFIX}{name}"), kind, signature })
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Kind {
    Aggregate(Arc<AggregateUDF>),
    Positional(Positional),
    Fill,
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct GeneralWindow {
    name: String,
    kind: Kind,
    signature: Signature,
}

impl GeneralWindow {
    /// The types that the arguments of the call are cast to, or `None` if they do not fit.
    fn coerce_arguments(&self, types: &[DataType]) -> Option<Vec<DataType>> {
        match &self.kind {
            Kind::Aggregate(aggregate) => {
                let field = |arg_type: &DataType| Arc::new(Field::new("", arg_type.clone(), true));
                let fields: Vec<FieldRef> = types.iter().map(field).collect();
                let coerced = match (aggregate.name(), types) {
                    // Conditions are counted.
                    ("sum" | "avg", [DataType::Boolean]) => {
                        fields_with_udf(&[field(&DataType::Int64)], aggregate.as_ref()).ok()?
                    }
                    _ => fields_with_udf(&fields, aggregate.as_ref()).ok()?,
                };
                Some(coerced.iter().map(|field| field.data_type().clone()).collect())
            }
            Kind::Positional(positional) => positional.coerce_arguments(types),
            Kind::Fill => {
                matches!(types, [value] if fill::is_supported(value)).then(|| types.to_vec())
            }
        }
    }

    fn result_type(&self, fields: &[FieldRef]) -> Result<DataType> {
        let fields = fields.get(LEADING_COUNT..).unwrap_or_default();
        let types: Vec<DataType> = fields.iter().map(|field| field.data_type().clone()).collect();
        let Some(types) = self.coerce_arguments(&types) else {
            let name = &self.name[PREFIX.len()..];
            let types = types.iter().map(sql_type_name).collect::<Vec<_>>().join(", ");
            let message = format!("`{name}` does not accept the argument types ({types})");
            return Err(Error::sql(message).with_code(ErrorCode::UndefinedFunction).into());
        };
        match &self.kind {
            Kind::Aggregate(aggregate) => aggregate::result_type(aggregate, fields),
            Kind::Positional(positional) => Ok(positional.result_type(&types)),
            Kind::Fill => Ok(types[0].clone()),
        }
    }
}

impl WindowUDFImpl for GeneralWindow {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    /// Arguments that do not fit are reported by `field`, whose errors DataFusion does not reword.
    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        let Some((leading, given)) = types.split_at_checked(LEADING_COUNT) else {
            return Ok(types.to_vec());
        };
        let mut all = leading.to_vec();
        all[1] = DataType::Boolean;
        all.extend(self.coerce_arguments(given).unwrap_or_else(|| given.to_vec()));
        Ok(all)
    }

    fn field(&self, args: WindowUDFFieldArgs) -> Result<FieldRef> {
        Ok(Arc::new(Field::new(args.name(), self.result_type(args.input_fields())?, true)))
    }

    /// The specification is not repeated for each row.
    fn expressions(&self, args: ExpressionArgs) -> Vec<Arc<dyn PhysicalExpr>> {
        args.input_exprs().iter().skip(1).cloned().collect()
    }

    fn partition_evaluator(
        &self,
        args: PartitionEvaluatorArgs,
    ) -> Result<Box<dyn PartitionEvaluator>> {
        let (exprs, fields) = (args.input_exprs(), args.input_fields());
        let spec = exprs.first().filter(|_| exprs.len() >= LEADING_COUNT).and_then(|spec| {
            Spec::decode(spec.downcast_ref::<Literal>()?.value().try_as_str().flatten()?)
        });
        let Some(spec) = spec else {
            return Err(Error::sql(format!("`{}` cannot be called directly", self.name)).into());
        };
        let result_type = self.result_type(fields)?;
        let function = match &self.kind {
            Kind::Aggregate(aggregate) => Function::Aggregate(Aggregator::try_new(
                Arc::clone(aggregate),
                &exprs[LEADING_COUNT..],
                &fields[LEADING_COUNT..],
                &result_type,
            )?),
            Kind::Positional(positional) => Function::Positional(*positional),
            Kind::Fill => Function::Fill,
        };
        Ok(Box::new(Evaluator { spec, function, result_type }))
    }
}

#[derive(Debug)]
enum Function {
    Aggregate(Aggregator),
    Positional(Positional),
    Fill,
}

#[derive(Debug)]
struct Evaluator {
    spec: Spec,
    function: Function,
    result_type: DataType,
}

impl PartitionEvaluator for Evaluator {
    fn evaluate_all(&mut self, values: &[ArrayRef], row_count: usize) -> Result<ArrayRef> {
        let [filter, start, end, window_keys, argument_keys, args @ ..] = values else {
            return internal_err!("a general window function has too few arguments");
        };
        if row_count == 0 {
            return Ok(new_empty_array(&self.result_type));
        }
        let spec = &self.spec;
        let frames = || frames::compute(spec, start, end, columns_of(window_keys));
        let select = || {
            let filter = filter.as_boolean();
            let nulls = args.first().filter(|_| spec.ignores_nulls).and_then(|x| x.logical_nulls());
            let is_selected = |row: usize| {
                filter.is_valid(row)
                    && filter.value(row)
                    && nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row))
            };
            Selection::try_new(row_count, is_selected, columns_of(argument_keys), &spec.order)
        };
        match &self.function {
            Function::Aggregate(aggregator) => {
                aggregator.evaluate(args, &select()?, &frames()?, spec.is_distinct)
            }
            Function::Positional(positional) => positional.evaluate(args, &select()?, &frames()?),
            Function::Fill => fill::evaluate(&args[0], columns_of(argument_keys), &select()?),
        }
    }
}

/// The keys in a struct; none if the argument is NULL.
fn columns_of(keys: &ArrayRef) -> &[ArrayRef] {
    keys.as_struct_opt().map_or(&[][..], |keys| keys.columns())
}
