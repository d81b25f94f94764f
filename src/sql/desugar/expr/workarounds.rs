//! Workarounds for DataFusion 55: expressions that it accepts but plans or evaluates incorrectly.
//!
//! Each function names the defect that it avoids, and can be deleted once that defect is fixed.

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, DuplicateTreatment, Expr, Function, FunctionArg, FunctionArgExpr,
    FunctionArgumentClause, FunctionArguments, OrderByExpr, Value,
};
use swath_common::error::{Error, ErrorCode, Result};

use crate::ast::build::{self, nested};
use crate::ast::inspect::positional_args;
use crate::desugar::Functions;

/// Rejects aggregate clauses on a function that is not an aggregate, because the planner silently
/// drops them.
///
/// # Errors
/// When a call has such a clause.
pub(in crate::desugar) fn check_clauses(
    function: &Function,
    functions: Functions<'_>,
) -> Result<()> {
    let in_list = match &function.args {
        FunctionArguments::List(list) => {
            list.duplicate_treatment == Some(DuplicateTreatment::Distinct)
                || list.clauses.iter().any(|clause| {
                    matches!(
                        clause,
                        FunctionArgumentClause::OrderBy(_)
                            | FunctionArgumentClause::IgnoreOrRespectNulls(_)
                    )
                })
        }
        _ => false,
    };
    let has_clauses = in_list
        || function.over.is_some()
        || function.filter.is_some()
        || function.null_treatment.is_some();
    if !has_clauses || !functions.is_scalar(&function.name.to_string().to_lowercase()) {
        return Ok(());
    }
    Err(Error::sql(format!("`{}` is not an aggregate function", function.name)).with_code(ErrorCode::GroupingError)
        .hint("OVER, FILTER, DISTINCT, ORDER BY and IGNORE NULLS require an aggregate or window function"))
}

/// `-INTERVAL '1 day 2 hours'` as a product: the planner makes the minus part of the string.
pub(super) fn negate_interval(interval: &Expr) -> Expr {
    nested(build::binary(interval.clone(), BinaryOperator::Multiply, build::minus_one()))
}

/// `lag` or `lead` with the offset 0 or NULL, which are the current row and no row. DataFusion
/// takes NULL for 0, and with IGNORE NULLS returns the default for a current row that is NULL.
pub(super) fn shift_without_offset(function: &Function) -> Option<Expr> {
    let [value, mut offset, ..] = positional_args(function)?[..] else { return None };
    while let Expr::Nested(inner) | Expr::Cast { expr: inner, .. } = offset {
        offset = inner;
    }
    let Expr::Value(offset) = offset else { return None };
    let value = match &offset.value {
        Value::Null => build::case([(build::boolean(false), value.clone())], None),
        Value::Number(digits, _) if digits == "0" => value.clone(),
        _ => return None,
    };
    let call = build::function("lag", [value, build::number(0)]);
    Some(Expr::Function(Function { over: Some(function.over.clone()?), ..call }))
}

/// `5 IN (x, 7)` as `5 = x OR 5 = 7`: DataFusion (55) compares a literal only with the first row.
pub(super) fn literal_in_list_as_or(expr: &Expr) -> Option<Expr> {
    let Expr::InList { expr, list, negated } = expr else { return None };
    let is_literal = |expr: &Expr| matches!(expr, Expr::Value(_));
    if !is_literal(expr) || list.iter().all(is_literal) {
        return None;
    }
    let same = list.iter().map(|item| build::eq(expr.as_ref().clone(), nested(item.clone())));
    Some(nested(build::not_if(*negated, nested(build::disjunction(same)))))
}

/// Rewrites `array_agg(DISTINCT x ORDER BY x)` and the same form of `string_agg` to sort after
/// aggregating. The planner gives two such calls with different orders the same order.
pub(super) fn sort_distinct_aggregate(function: &Function) -> Option<Expr> {
    let FunctionArguments::List(list) = &function.args else { return None };
    let [FunctionArgumentClause::OrderBy(keys)] = &list.clauses[..] else { return None };
    let (
        [OrderByExpr { expr: key, options, with_fill: None }],
        Some(DuplicateTreatment::Distinct),
        None,
        [FunctionArg::Unnamed(FunctionArgExpr::Expr(value)), rest @ ..],
    ) = (&keys[..], list.duplicate_treatment, &function.over, &list.args[..])
    else {
        return None;
    };
    if key.to_string() != value.to_string() {
        return None;
    }
    let is_up = options.asc != Some(false);
    let direction = if is_up { "ASC" } else { "DESC" };
    let nulls = if options.nulls_first == Some(true) { "NULLS FIRST" } else { "NULLS LAST" };
    let filter = function.filter.as_ref().map(|filter| Expr::Nested(filter.clone()));
    let sorted = |filter: Option<Expr>| {
        let mut args = build::argument_list([build::argument(value.clone())]);
        args.duplicate_treatment = Some(DuplicateTreatment::Distinct);
        let mut distinct = build::function_with("array_agg", FunctionArguments::List(args));
        distinct.filter = filter.map(Box::new);
        build::call(
            "array_sort",
            [Expr::Function(distinct), build::text(direction), build::text(nulls)],
        )
    };
    match (function.name.to_string().to_lowercase().as_str(), rest) {
        ("array_agg", []) => Some(sorted(filter)),
        ("string_agg", [FunctionArg::Unnamed(FunctionArgExpr::Expr(separator))]) => {
            let has_value = build::is_not_null(nested(value.clone()));
            let filter = build::conjunction(filter.into_iter().chain([has_value]));
            Some(build::call("array_to_string", [sorted(Some(filter)), separator.clone()]))
        }
        _ => None,
    }
}
