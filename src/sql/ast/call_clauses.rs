//! The clauses of a call of a macro, or of a built-in function that is composed of aggregates.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgumentClause, FunctionArguments,
    NullTreatment, WindowFrame, WindowFrameBound, WindowFrameUnits, WindowType,
};
use swath_common::error::{Error, ErrorCode, Result};

use super::build;
use super::inspect::is_called;
use super::visit::{has, visit_expressions_mut};

/// Moves the OVER, FILTER, DISTINCT and ORDER BY clauses of a call to the aggregates in the
/// `body` that it stands for. The calls in the `given` arguments must not get them.
pub(crate) fn push_down_clauses(
    body: &mut Expr,
    call: &Function,
    given: &[&Expr],
    is_aggregate: &dyn Fn(&Function) -> bool,
) -> Result<()> {
    let (distinct, order) = match &call.args {
        FunctionArguments::List(list) => (list.duplicate_treatment, list.clauses.clone()),
        _ => (None, Vec::new()),
    };
    if distinct.is_none() && order.is_empty() && call.over.is_none() && call.filter.is_none() {
        return Ok(());
    }
    let mut count = 0;
    let mut give = |part: &mut Expr| {
        let Expr::Function(inner) = part else { return };
        let is_inner = |it: &Expr| matches!(it, Expr::Function(call) if *call == *inner);
        let is_given = || given.iter().any(|it| has(*it, is_inner));
        if inner.over.is_some() || !is_aggregate(inner) || is_given() {
            return;
        }
        count += 1;
        // Repeated rows do not change which is the first, and its window accepts no DISTINCT.
        let distinct = if is_called(inner, "first_value") { None } else { distinct };
        if let FunctionArguments::List(list) = &mut inner.args {
            order.iter().for_each(|clause| add_clause(&mut list.clauses, clause));
            list.duplicate_treatment = list.duplicate_treatment.or(distinct);
        }
        inner.over.clone_from(&call.over);
        if inner.over.is_some() && is_called(call, "any_value") {
            // `first_value` accepts no FILTER as a window function.
            (inner.filter, inner.null_treatment) = (None, Some(NullTreatment::IgnoreNulls));
        }
        if let Some(filter) = call.filter.clone() {
            let all = inner.filter.take().into_iter().chain([filter]).map(|it| *it);
            inner.filter = all.reduce(build::and).map(Box::new);
        }
        move_order_into_window(inner);
    };
    let _: ControlFlow<()> = visit_expressions_mut(body, |part| {
        give(part);
        ControlFlow::Continue(())
    });
    if count == 0 {
        return Err(Error::sql(format!("`{}` is not an aggregate function", call.name))
            .with_code(ErrorCode::GroupingError)
            .hint("OVER, FILTER, DISTINCT and ORDER BY apply only to aggregate functions"));
    }
    Ok(())
}

/// Adds a clause of a call to an aggregate in its body. If that has an order, as the one of
/// `arg_max` does, the keys of the call break its ties.
fn add_clause(clauses: &mut Vec<FunctionArgumentClause>, clause: &FunctionArgumentClause) {
    use FunctionArgumentClause::OrderBy;
    match (clauses.iter_mut().find(|existing| matches!(existing, OrderBy(_))), clause) {
        (Some(OrderBy(existing)), OrderBy(keys)) => existing.extend(keys.iter().cloned()),
        _ => clauses.push(clause.clone()),
    }
}

/// Moves the order of `first_value(a ORDER BY b) FILTER (WHERE c) OVER (PARTITION BY g)` into the
/// window, and turns its filter into IGNORE NULLS.
fn move_order_into_window(function: &mut Function) {
    let name = function.name.to_string().to_lowercase();
    let (true, Some(WindowType::WindowSpec(window)), FunctionArguments::List(list)) = (
        ["first_value", "last_value"].contains(&name.as_str()),
        &mut function.over,
        &mut function.args,
    ) else {
        return;
    };
    let is_whole = window.order_by.is_empty() && window.window_frame.is_none();
    let ([FunctionArgumentClause::OrderBy(order)], true) = (&list.clauses[..], is_whole) else {
        return;
    };
    window.order_by.clone_from(order);
    window.window_frame = Some(WindowFrame {
        units: WindowFrameUnits::Rows,
        start_bound: WindowFrameBound::Preceding(None),
        end_bound: Some(WindowFrameBound::Following(None)),
    });
    list.clauses.clear();
    if let (Some(condition), [FunctionArg::Unnamed(FunctionArgExpr::Expr(value))]) =
        (function.filter.take(), &mut list.args[..])
    {
        *value = build::case([(*condition, value.clone())], None);
        function.null_treatment = Some(NullTreatment::IgnoreNulls);
    }
}
