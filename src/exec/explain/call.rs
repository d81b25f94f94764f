//! Prints calls of scalar, aggregate and window functions. An internal function is shown as the SQL
//! that it stands for.

use datafusion::common::ScalarValue;
use datafusion::logical_expr::{WindowFrame, WindowFrameBound, WindowFrameUnits};
use datafusion::physical_expr::ScalarFunctionExpr;
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;
use datafusion::physical_expr::expressions::Literal;
use datafusion::physical_expr::window::{
    PlainAggregateWindowExpr, SlidingAggregateWindowExpr, StandardWindowExpr, WindowExpr,
};
use datafusion::physical_plan::windows::WindowUDFExpr;
use swath_common::sql_type::sql_type_name;
use swath_common::values::display::json::JSON_WITHIN;
use swath_functions::aggregate::partial_state::{Decomposed, is_merge};
use swath_functions::registry::{Property, has_property};
use swath_functions::window::general::{GeneralWindow, LEADING_COUNT};
use swath_functions::window::navigation::Navigation;

use super::expr::{Precedence, Sql, list, order, print, print_all};
use super::{literal, names};
use crate::Expr;

pub(super) fn scalar(call: &ScalarFunctionExpr, columns: &[Sql]) -> Sql {
    let args = print_all(call.args(), columns);
    let is_hidden = has_property(call.name(), Property::HiddenInExplain)
        || Decomposed::of_finalizer(call.fun()).is_some();
    if is_hidden && let Some(value) = args.first() {
        return value.clone();
    }
    let name = names::function(call.name());
    let as_operator = match name {
        "get_field" => field_access(call.args(), &args),
        "named_struct" => embedded_json(call.args(), &args),
        _ if name != call.name() => internal_operator(name, call, &args),
        _ => None,
    };
    as_operator.unwrap_or_else(|| Sql::call(name, &args))
}

/// The operator that an optimizer rule has replaced by an internal function.
fn internal_operator(name: &str, call: &ScalarFunctionExpr, args: &[Sql]) -> Option<Sql> {
    let cast = |keyword, value| Sql::cast(keyword, value, &sql_type_name(call.return_type()));
    Some(match (name, args) {
        ("try_cast" | "try_bytea_cast", [value, ..]) => cast("TRY_CAST", value),
        (_, [value, ..]) if name.ends_with("cast") => cast("CAST", value),
        ("only_value" | "decode_with_key" | "check_rounding", [value, ..]) => value.clone(),
        ("negative", [value]) => value.negative(),
        ("decimal_product", [left, right, ..]) => left.binary("*", Precedence::Product, right),
        ("later", [left, right]) => left.binary("+", Precedence::Sum, right),
        ("shift_right", [left, right]) => left.binary(">>", Precedence::Other, right),
        ("field", _) => field_access(call.args(), args)?,
        ("lookup" | "map_lookup", [map, key]) => {
            Sql::atom(format!("{}[{key}]", map.at_least(Precedence::Atom)))
        }
        // The name of checked arithmetic consists of its operators.
        (symbols, [first, others @ ..]) if symbols.chars().all(|c| "+-*".contains(c)) => {
            symbols.chars().zip(others).fold(first.clone(), |left, (symbol, right)| {
                let precedence = if symbol == '*' { Precedence::Product } else { Precedence::Sum };
                left.binary(&symbol.to_string(), precedence, right)
            })
        }
        _ => return None,
    })
}

/// The value of the struct that marks JSON within a nested value.
fn embedded_json(args: &[Expr], printed: &[Sql]) -> Option<Sql> {
    let [name, _] = args else { return None };
    let name = name.downcast_ref::<Literal>()?.value().try_as_str()??;
    (name == JSON_WITHIN).then(|| printed[1].clone())
}

/// `value.a.b`, if the arguments are a value and the names of fields.
fn field_access(args: &[Expr], printed: &[Sql]) -> Option<Sql> {
    let mut text = printed.first()?.at_least(Precedence::Atom);
    for field in &args[1..] {
        let name = field.downcast_ref::<Literal>()?.value().try_as_str()??;
        text = format!("{text}.{}", names::stored(name));
    }
    Some(Sql::atom(text))
}

/// A call that has been split in two is shown as the whole call at both steps.
pub(super) fn aggregate(
    call: &AggregateFunctionExpr,
    filter: Option<&Expr>,
    columns: &[Sql],
) -> Sql {
    let args = call.expressions();
    if is_merge(call.fun())
        && let [states] = &args[..]
    {
        return print(states, columns);
    }
    let whole = Decomposed::of_combinator(call.fun()).map(|whole| whole.signature().0);
    let name = names::function(whole.unwrap_or(call.fun().name()));
    let is_value =
        |arg: &Expr| arg.downcast_ref::<Literal>().is_some_and(|it| !it.value().is_null());
    let mut inner = match &args[..] {
        [arg] if name == "count" && is_value(arg) && !call.is_distinct() => "*".to_string(),
        _ => list(print_all(&args, columns)),
    };
    if call.is_distinct() {
        inner = format!("DISTINCT {inner}");
    }
    if !call.order_bys().is_empty() {
        inner = format!("{inner} ORDER BY {}", order(call.order_bys(), columns));
    }
    let filter = filter.map(|filter| format!(" FILTER ({})", print(filter, columns)));
    Sql::atom(format!("{name}({inner}){}", filter.unwrap_or_default()))
}

pub(super) fn window(expr: &dyn WindowExpr, columns: &[Sql]) -> Sql {
    let any = expr.as_any();
    let standard = any.downcast_ref::<StandardWindowExpr>();
    let function = standard
        .and_then(|it| it.get_standard_func_expr().as_any().downcast_ref::<WindowUDFExpr>());
    let plain = any.downcast_ref().map(PlainAggregateWindowExpr::get_aggregate_expr);
    let sliding = any.downcast_ref().map(SlidingAggregateWindowExpr::get_aggregate_expr);
    let call = match (function, plain.or(sliding)) {
        (Some(function), _) => {
            let options = Navigation::downcast(function.fun()).map(|it| it.options);
            let options = options.unwrap_or_default();
            // It runs on the reverse order, under the name that it has for the written one.
            if options.is_reversed
                && let Some(written) = expr.get_reverse_expr()
            {
                return window(written.as_ref(), columns);
            }
            let is_general = GeneralWindow::downcast(function.fun()).is_some();
            let args = function.args().iter().skip(if is_general { LEADING_COUNT } else { 0 });
            let call = Sql::call(names::function(function.fun().name()), &print_all(args, columns));
            format!("{call}{}", if options.ignores_nulls { " IGNORE NULLS" } else { "" })
        }
        (None, Some(call)) => aggregate(call, None, columns).to_string(),
        (None, None) => Sql::call("window", &print_all(&expr.expressions(), columns)).to_string(),
    };
    let mut clauses = Vec::new();
    if !expr.partition_by().is_empty() {
        clauses.push(format!("PARTITION BY {}", list(print_all(expr.partition_by(), columns))));
    }
    let keys = Vec::from_iter(expr.order_by().iter().filter(|key| !key.expr.is::<Literal>()));
    if !keys.is_empty() {
        clauses.push(format!("ORDER BY {}", order(keys.iter().copied(), columns)));
    }
    clauses.extend(print_frame(expr.get_window_frame(), !keys.is_empty()));
    Sql::atom(format!("{call} OVER ({})", clauses.join(" ")))
}

/// `None` for the default frame.
fn print_frame(frame: &WindowFrame, has_order: bool) -> Option<String> {
    let is_default = match (&frame.start_bound, &frame.end_bound) {
        (start, _) if !start.is_unbounded() => false,
        (_, WindowFrameBound::CurrentRow) => frame.units == WindowFrameUnits::Range,
        (_, end) => end.is_unbounded() && !has_order,
    };
    let offset = |value: &ScalarValue| {
        if value.is_null() { "UNBOUNDED".to_string() } else { literal::print(value).to_string() }
    };
    let [start, end] = [&frame.start_bound, &frame.end_bound].map(|bound| match bound {
        WindowFrameBound::Preceding(value) => format!("{} PRECEDING", offset(value)),
        WindowFrameBound::CurrentRow => "CURRENT ROW".to_string(),
        WindowFrameBound::Following(value) => format!("{} FOLLOWING", offset(value)),
    });
    (!is_default).then(|| format!("{} BETWEEN {start} AND {end}", frame.units))
}
