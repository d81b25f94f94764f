//! Labels: strings among the results of a CASE that are evidently not meant as the type of the
//! others, such as `'n/a'` or `n || '%'`. The others then become strings.

use datafusion::arrow::datatypes::DataType;
use datafusion::logical_expr::{Expr, Operator};

use super::implicit;

const FORMATTERS: [&str; 6] = ["concat", "concat_ws", "format", "lpad", "printf", "to_char"];

/// Whether a string expression can give a label beside `other`. `is_label` decides for a literal.
pub fn has_label(value: &Expr, other: &DataType, is_label: &dyn Fn(&str) -> bool) -> bool {
    let has = |result: &Expr| has_label(result, other, is_label);
    match value {
        Expr::Literal(text, _) => text.try_as_str().flatten().is_some_and(is_label),
        Expr::Cast(cast) if cast.expr.as_literal().is_some() || implicit::is_cast(value) => {
            has(&cast.expr)
        }
        Expr::Case(case) => {
            let results = case.when_then_expr.iter().map(|(_, result)| result);
            results.chain(&case.else_expr).map(Box::as_ref).any(has)
        }
        Expr::ScalarFunction(call) if call.name() == "coalesce" => call.args.iter().any(has),
        // Dates are often put together from their parts.
        _ if other.is_temporal() => false,
        Expr::ScalarFunction(call) => FORMATTERS.contains(&call.name()),
        Expr::BinaryExpr(both) => both.op == Operator::StringConcat,
        _ => matches!(value, Expr::Cast(_)),
    }
}
