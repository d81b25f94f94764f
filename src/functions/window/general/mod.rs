//! General window evaluation, for the calls that DataFusion's window expressions cannot describe:
//! ORDER BY among the arguments, EXCLUDE, offsets that differ by row or with the calendar, and
//! `fill`.
//!
//! The binder turns such a call into one of a [`GeneralWindow`], which holds its options, gets a
//! whole partition and computes the frames itself. So it runs unchanged in every window operator.
//! Ours passes it many partitions at once. Its arguments are:
//!
//! ```text
//! filter, start, end, struct(window keys), struct(argument keys), args...
//! ```
//!
//! `start` and `end` are the offsets of a ROWS or GROUPS frame, and the boundary values of a RANGE
//! frame, or its constant intervals if the key is a timestamp. What a call does not have is NULL.
//!
//! The offset of a RANGE frame is not rounded to the type of the sort key.

mod aggregate;
mod fill;
mod frames;
pub(crate) mod keys;
mod positional;
mod selection;
pub mod spec;
mod wavelet;

use std::sync::Arc;

use aggregate::Aggregator;
use datafusion::arrow::array::{Array, ArrayRef, AsArray, RecordBatch, new_empty_array};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::{Result, internal_err};
use datafusion::logical_expr::expr::WindowFunction;
use datafusion::logical_expr::function::{PartitionEvaluatorArgs, WindowUDFFieldArgs};
use datafusion::logical_expr::type_coercion::functions::fields_with_udf;
use datafusion::logical_expr::{
    AggregateUDF, Expr, PartitionEvaluator, Signature, Volatility, WindowFunctionDefinition,
    WindowUDF, WindowUDFImpl,
};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr_common::utils::evaluate_expressions_to_arrays;
pub use positional::Positional;
use selection::Selection;
use spec::Spec;
use swath_common::error::{Error, ErrorCode};
use swath_common::sql_type::sql_type_name;

/// What the names of these functions start with.
pub(crate) const PREFIX: &str = "swath_window_";
/// The name of the function that interpolates.
pub const FILL: &str = "fill";

/// The number of arguments before those of the call.
pub const LEADING_COUNT: usize = 5;

/// The arguments of a window call, without those that a general one has before them.
pub fn written_arguments(call: &WindowFunction) -> &[Expr] {
    let skipped = if GeneralWindow::in_call(call).is_some() { LEADING_COUNT } else { 0 };
    &call.params.args[skipped..]
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Kind {
    Aggregate(Arc<AggregateUDF>),
    Positional(Positional),
    Fill,
}

/// A window function or an aggregate, with the options of one call.
#[derive(Debug, PartialEq, Eq, Hash)]
pub struct GeneralWindow {
    /// The name of the function that it evaluates.
    pub function_name: String,
    pub spec: Spec,
    /// Includes the options, because DataFusion names the result of a call after its function.
    name: String,
    kind: Kind,
    signature: Signature,
}

impl GeneralWindow {
    /// `aggregate` is the aggregate with this name, if there is one. Returns `None` for a function
    /// without a general form.
    pub fn new(
        name: &str,
        aggregate: Option<&Arc<AggregateUDF>>,
        spec: Spec,
    ) -> Option<GeneralWindow> {
        let kind = match Positional::from_name(name) {
            Some(positional) => Kind::Positional(positional),
            None if name == FILL => Kind::Fill,
            None => Kind::Aggregate(Arc::clone(aggregate?)),
        };
        Some(GeneralWindow {
            function_name: name.to_string(),
            name: format!("{PREFIX}{name} {spec:?}"),
            spec,
            kind,
            signature: Signature::user_defined(Volatility::Immutable),
        })
    }

    /// The general form of a function, if it reads its frame.
    pub fn from_function(
        function: &WindowFunctionDefinition,
        spec: Spec,
    ) -> Option<WindowFunctionDefinition> {
        let aggregate = match function {
            WindowFunctionDefinition::AggregateUDF(aggregate) => Some(aggregate),
            _ if Positional::from_name(function.name())?.reads_frame() => None,
            _ => return None,
        };
        let general = GeneralWindow::new(function.name(), aggregate, spec)?;
        Some(WindowFunctionDefinition::WindowUDF(Arc::new(general.into())))
    }

    pub fn downcast(function: &WindowUDF) -> Option<&GeneralWindow> {
        function.inner().downcast_ref()
    }

    pub fn in_call(call: &WindowFunction) -> Option<&GeneralWindow> {
        match &call.fun {
            WindowFunctionDefinition::WindowUDF(function) => GeneralWindow::downcast(function),
            WindowFunctionDefinition::AggregateUDF(_) => None,
        }
    }

    /// The results of a call with these arguments for sorted rows. `starts` has the first row of
    /// each partition, and then the number of rows. No partition is empty.
    ///
    /// # Errors
    /// Those of the arguments and of the function.
    pub fn evaluate_partitions(
        &self,
        args: &[Arc<dyn PhysicalExpr>],
        rows: &RecordBatch,
        starts: &[u32],
    ) -> Result<ArrayRef> {
        let fields = args.iter().map(|arg| arg.return_field(rows.schema_ref()));
        let evaluator = self.create_evaluator(args, &fields.collect::<Result<Vec<_>>>()?)?;
        evaluator.evaluate_partitions(&evaluate_expressions_to_arrays(args, rows)?, starts)
    }

    fn create_evaluator(
        &self,
        exprs: &[Arc<dyn PhysicalExpr>],
        fields: &[FieldRef],
    ) -> Result<Evaluator> {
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
        Ok(Evaluator { spec: self.spec.clone(), function, result_type })
    }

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
            let name = &self.function_name;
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
        all[0] = DataType::Boolean;
        all.extend(self.coerce_arguments(given).unwrap_or_else(|| given.to_vec()));
        Ok(all)
    }

    fn field(&self, args: WindowUDFFieldArgs) -> Result<FieldRef> {
        Ok(Arc::new(Field::new(args.name(), self.result_type(args.input_fields())?, true)))
    }

    fn partition_evaluator(
        &self,
        args: PartitionEvaluatorArgs,
    ) -> Result<Box<dyn PartitionEvaluator>> {
        Ok(Box::new(self.create_evaluator(args.input_exprs(), args.input_fields())?))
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
        match u32::try_from(row_count) {
            Ok(0) => Ok(new_empty_array(&self.result_type)),
            Ok(row_count) => self.evaluate_partitions(values, &[0, row_count]),
            Err(_) => Err(Error::unsupported("this window function over 2^32 rows or more").into()),
        }
    }
}

impl Evaluator {
    fn evaluate_partitions(&self, values: &[ArrayRef], starts: &[u32]) -> Result<ArrayRef> {
        let [filter, start, end, window_keys, argument_keys, args @ ..] = values else {
            return internal_err!("a general window function has too few arguments");
        };
        let spec = &self.spec;
        let frames = || frames::compute(spec, start, end, columns_of(window_keys), starts);
        let select = || {
            let filter = filter.as_boolean();
            let nulls = args.first().filter(|_| spec.ignores_nulls).and_then(|x| x.logical_nulls());
            let is_selected = |row: usize| {
                filter.is_valid(row)
                    && filter.value(row)
                    && nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row))
            };
            Selection::try_new(starts, is_selected, columns_of(argument_keys), &spec.order)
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
