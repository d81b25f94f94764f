//! Which operands an operation reads as strings, although it accepts other types.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::DFSchema;
use datafusion::logical_expr::type_coercion::functions::fields_with_udf;
use datafusion::logical_expr::{Expr, ExprSchemable, Operator, WindowFunctionDefinition};
use swath_functions::cast::implicit::as_written;
use swath_functions::registry::{Property, has_property};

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

/// Whether the template of a function prints the value at `position`, counted from 0, as a string
/// and not in a numeric format such as `%02d` or `{:.2f}`.
fn prints_as_string(function: &str, template: &str, position: usize) -> bool {
    match function {
        "printf" => {
            let template = template.replace("%%", "");
            let placeholder = template.split('%').nth(position + 1).unwrap_or_default();
            placeholder.chars().find(char::is_ascii_alphabetic) == Some('s')
        }
        "format" => {
            let template = template.replace("{{", "");
            let placeholders = template.split('{').skip(1).filter_map(|rest| rest.split_once('}'));
            placeholders.enumerate().any(|(idx, (placeholder, _))| {
                let (argument, format) = placeholder.split_once(':').unwrap_or((placeholder, ""));
                argument.parse().unwrap_or(idx) == position
                    && (format.is_empty() || format.ends_with('s'))
            })
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numeric_formats_are_not_string_uses() {
        let check = |function, template, expected: [bool; 2]| {
            assert_eq!([0, 1].map(|idx| prints_as_string(function, template, idx)), expected);
        };
        check("printf", "%d%% %-5s", [false, true]);
        check("format", "{{}} {}-{:02d}", [true, false]);
        check("format", "{1} {0:.2f}", [false, true]);
        check("upper", "%s {}", [false, false]);
    }
}
