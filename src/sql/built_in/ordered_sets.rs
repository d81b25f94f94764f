//! Aggregates over sorted values: WITHIN GROUP, and quantiles with a list of fractions.

use datafusion::sql::sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgumentClause, FunctionArguments,
};
use swath_functions::registry::{Property, has_property};

use super::aggregate::{MODE_IN_ORDER, QUANTILE_FROM_ABOVE};
use crate::ast::build;

/// A call of the function with this lower-case name in a simpler form, if it has one.
pub(super) fn rewrite(name: &str, call: &Function) -> Option<Expr> {
    if let Some(list) = split_quantile_list(name, call) {
        return Some(list);
    }
    let has_clauses = matches!(&call.args, FunctionArguments::List(it) if !it.clauses.is_empty());
    if !has_clauses && call.within_group.is_empty() {
        return None;
    }
    let mut rewritten = call.clone();
    rewrite_order(name, &mut rewritten);
    (rewritten != *call).then_some(Expr::Function(rewritten))
}

/// Rewrites the ordered-set aggregates that DataFusion accepts only in another form:
/// `percentile_disc(q) WITHIN GROUP (ORDER BY x)`, `listagg(x, ', ') WITHIN GROUP (ORDER BY y)`,
/// `mode() WITHIN GROUP (ORDER BY x)`, `mode(x ORDER BY y)`, and `percentile_cont` as a window
/// function.
fn rewrite_order(name: &str, function: &mut Function) {
    if let ("mode", [ordered], FunctionArguments::List(list)) =
        (name, &function.within_group[..], &mut function.args)
        && list.args.is_empty()
    {
        list.args.push(FunctionArg::Unnamed(FunctionArgExpr::Expr(ordered.expr.clone())));
        if ordered.options.asc == Some(false) {
            // The order decides between values that are equally frequent.
            list.clauses.push(FunctionArgumentClause::OrderBy(vec![ordered.clone()]));
        }
        function.within_group.clear();
    }
    if let ("mode", FunctionArguments::List(list)) = (name, &function.args)
        && let ([_], [FunctionArgumentClause::OrderBy(_)]) = (&list.args[..], &list.clauses[..])
    {
        function.name = build::object_name(MODE_IN_ORDER);
        return;
    }
    if has_property(name, Property::CollectsValues)
        && !function.within_group.is_empty()
        && let FunctionArguments::List(list) = &mut function.args
    {
        let order = std::mem::take(&mut function.within_group);
        list.clauses.push(FunctionArgumentClause::OrderBy(order));
        return;
    }
    if let ("quantile_disc", FunctionArguments::List(list)) = (name, &mut function.args)
        && let [FunctionArgumentClause::OrderBy(order)] = &list.clauses[..]
    {
        // The values are the sort key, so only the direction matters.
        if matches!(&order[..], [one] if one.options.asc == Some(false)) {
            function.name = build::object_name(QUANTILE_FROM_ABOVE);
        }
        list.clauses.clear();
        return;
    }
    let is_down = matches!(&function.within_group[..], [one] if one.options.asc == Some(false));
    let new = match (name, &function.over) {
        ("percentile_disc", _) if is_down => QUANTILE_FROM_ABOVE,
        ("percentile_disc", _) => "quantile_disc",
        ("percentile_cont", Some(_)) if !is_down => "percentile_cont",
        _ => return,
    };
    if let ([ordered], FunctionArguments::List(list)) =
        (&function.within_group[..], &mut function.args)
        && list.args.len() == 1
    {
        let values = FunctionArg::Unnamed(FunctionArgExpr::Expr(ordered.expr.clone()));
        list.args.insert(0, values);
        function.name = build::object_name(new);
        function.within_group.clear();
    }
}

/// Rewrites `quantile_cont(x, [0.1, 0.9])` to a list with one call per fraction. Without values,
/// the result is NULL instead of a list of NULLs.
fn split_quantile_list(name: &str, function: &Function) -> Option<Expr> {
    let FunctionArguments::List(list) = &function.args else { return None };
    let FunctionArg::Unnamed(FunctionArgExpr::Expr(last)) = list.args.last()? else { return None };
    let Expr::Array(fractions) = last else { return None };
    let is_quantile = has_property(name, Property::Quantile);
    if !is_quantile || list.args.len() + function.within_group.len() != 2 {
        return None;
    }
    let call = |fraction: &Expr| {
        let mut call = function.clone();
        if let FunctionArguments::List(list) = &mut call.args {
            list.args.pop();
            list.args.push(build::argument(fraction.clone()));
        }
        Expr::Function(call)
    };
    // This call also makes the query an aggregation if the list is empty.
    let has_values =
        build::is_not_null(call(fractions.elem.first().unwrap_or(&build::number(0.5))));
    Some(build::case([(has_values, build::array(fractions.elem.iter().map(call)))], None))
}
