//! Which operands an operation reads as strings, although it accepts other types.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::DFSchema;
use datafusion::logical_expr::type_coercion::functions::fields_with_udf;
use datafusion::logical_expr::{Expr, ExprSchemable, Operator, WindowFunctionDefinition};
use swath_functions::cast::implicit::as_written;
use swath_functions::registry::{Property, has_property};
use swath_functions::string::format::prints_as_string;

use super::call_parts;

/// Whether an operation converts its child at `position` to a string.
pub fn reads_as_string(expr: &Expr, position: usize, schema: &DFSchema) -> bool {
    let Some((name, args)) = call_parts(expr) else {
        return matches!(expr, Expr::Like(_) | Expr::SimilarTo(_))
            || matches!(expr, Expr::BinaryExpr(binary) if binary.op == Operator::StringConcat);
    };
    let is_declared = match position.checked_sub(1) {
        // Without a format, `to_date(x)` and its like convert any value.
        None if has_property(name, Property::ReadsString) => args.len() > 1 || name == "length",
        None => name == "array_to_string",
        Some(position) => {
            (args.first().and_then(|it| as_written(it).as_literal()?.try_as_str()?))
                .is_some_and(|template| prints_as_string(name, template, position))
        }
    };
    is_declared || is_coerced_to_string(expr, position, None, schema).unwrap_or(false)
}

/// Whether a call would take a string as its argument at `position`, without casting it.
pub fn accepts_string(call: &Expr, position: usize, schema: &DFSchema) -> bool {
    is_coerced_to_string(call, position, Some(DataType::Utf8View), schema).unwrap_or(false)
}

/// Asks the signature of a function about one argument, whose type is `assumed` or else its own.
fn is_coerced_to_string(
    call: &Expr,
    position: usize,
    assumed: Option<DataType>,
    schema: &DFSchema,
) -> Option<bool> {
    let field = |(idx, arg): (usize, &Expr)| {
        let assumed = assumed.clone().filter(|_| idx == position);
        Some(Arc::new(Field::new("", assumed.or_else(|| arg.get_type(schema).ok())?, true)))
    };
    let args = call_parts(call)?.1.iter().enumerate();
    let fields: Vec<FieldRef> = args.map(field).collect::<Option<_>>()?;
    let coerced = match call {
        Expr::ScalarFunction(call) => fields_with_udf(&fields, call.func.as_ref()),
        Expr::AggregateFunction(call) => fields_with_udf(&fields, call.func.as_ref()),
        Expr::WindowFunction(call) => match &call.fun {
            WindowFunctionDefinition::AggregateUDF(it) => fields_with_udf(&fields, it.as_ref()),
            WindowFunctionDefinition::WindowUDF(it) => fields_with_udf(&fields, it.as_ref()),
        },
        _ => return None,
    };
    Some(coerced.ok()?.get(position)?.data_type().is_string())
}
