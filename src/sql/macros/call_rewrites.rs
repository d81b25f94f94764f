//! Call rewrites that a macro definition cannot express: method chaining, variadic aliases,
//! ordered-set aggregates, and calls in which a literal selects the function.
//!
//! They run during macro expansion because their results may be calls of macros.

use datafusion::sql::sqlparser::ast::{
    AccessExpr, DataType as SqlType, DuplicateTreatment, Expr, Function, FunctionArg,
    FunctionArgExpr, FunctionArgumentClause, FunctionArguments, Ident, ObjectName,
};
use swath_common::error::{Error, ErrorCode, Result};
use swath_functions::list::aggregate::{AGGREGATES, QUANTILE};
use swath_functions::registry::{Property, has_property};
use swath_functions::string::regexp_extract::NAMED_GROUPS;
use swath_functions::window::general::Positional;

use super::builtin::find_builtin;
use crate::ast::build;
use crate::ast::inspect::{text_in, unparenthesized};
use crate::binder::identifiers::name_parts;

/// Rewrites method chaining: `g.upper().lower()` becomes `lower(upper(g))`.
pub(super) fn rewrite_method_chain(expr: &mut Expr) {
    let called_on = |root: Expr, function: &Function| {
        let mut function = function.clone();
        if let FunctionArguments::List(list) = &mut function.args {
            list.args.insert(0, FunctionArg::Unnamed(FunctionArgExpr::Expr(root)));
        }
        function
    };
    match expr {
        Expr::Function(function) if function.name.0.len() > 1 => {
            let parts = name_parts(&function.name);
            let Some((last, before)) = parts.split_last() else { return };
            let root = match before {
                [only] => Expr::Identifier(only.clone()),
                many => Expr::CompoundIdentifier(many.to_vec()),
            };
            let mut call = called_on(root, function);
            call.name = ObjectName::from(vec![last.clone()]);
            *expr = Expr::Function(call);
        }
        Expr::CompoundFieldAccess { root, access_chain } => {
            let is_call =
                |access: &AccessExpr| matches!(access, AccessExpr::Dot(Expr::Function(_)));
            if !access_chain.iter().any(is_call) {
                return;
            }
            let mut value = root.as_ref().clone();
            let mut fields = Vec::new();
            let with_fields = |value: Expr, fields: Vec<AccessExpr>| match fields.is_empty() {
                true => value,
                false => Expr::CompoundFieldAccess { root: Box::new(value), access_chain: fields },
            };
            for access in access_chain.drain(..) {
                if let AccessExpr::Dot(Expr::Function(function)) = &access {
                    let root = with_fields(value, std::mem::take(&mut fields));
                    value = Expr::Function(called_on(root, function));
                } else {
                    fields.push(access);
                }
            }
            *expr = with_fields(value, fields);
        }
        _ => {}
    }
}

/// Moves the IGNORE NULLS of `lead(1 + abs(x) IGNORE NULLS)` to `lead`: the parser gives it to the
/// call that it follows. An aggregate keeps it, unless a window function picks one of its results.
pub(super) fn hoist_null_treatment(
    function: &mut Function,
    is_aggregate: impl Fn(&Function) -> bool,
) {
    let FunctionArguments::List(list) = &mut function.args else { return };
    let Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(last))) = list.args.last_mut() else {
        return;
    };
    let Some(inner) = last_call(last).filter(|inner| inner.over.is_none()) else { return };
    let Some(treatment) = inner.null_treatment else { return };
    let name = function.name.to_string().to_lowercase();
    if function.over.is_some() && Positional::from_name(&name).is_some() || !is_aggregate(inner) {
        inner.null_treatment = None;
        list.clauses.insert(0, FunctionArgumentClause::IgnoreOrRespectNulls(treatment));
    }
}

/// The call that the text of an expression ends with.
fn last_call(mut expr: &mut Expr) -> Option<&mut Function> {
    loop {
        expr = match expr {
            Expr::Function(call) => return Some(call),
            Expr::BinaryOp { right: last, .. }
            | Expr::UnaryOp { expr: last, .. }
            | Expr::IsDistinctFrom(_, last)
            | Expr::IsNotDistinctFrom(_, last)
            | Expr::Between { high: last, .. }
            | Expr::Like { pattern: last, .. }
            | Expr::ILike { pattern: last, .. }
            | Expr::SimilarTo { pattern: last, .. }
            | Expr::AtTimeZone { time_zone: last, .. } => last.as_mut(),
            Expr::CompoundFieldAccess { access_chain, .. } => match access_chain.last_mut()? {
                AccessExpr::Dot(last) => last,
                AccessExpr::Subscript(_) => return None,
            },
            _ => return None,
        };
    }
}

/// Resolves the aliases of variadic functions, which cannot be macros.
pub(super) fn resolve_variadic_alias(function: &mut Function) {
    let name = match function.name.to_string().to_lowercase().as_str() {
        "array_value" | "list_value" | "list_pack" => "make_array",
        "array_zip" | "list_zip" => "arrays_zip",
        "grouping_id" => "grouping",
        "ucase" => "upper",
        "lcase" => "lower",
        _ => return,
    };
    function.name = ObjectName::from(vec![Ident::new(name)]);
}

/// Rewrites the ordered-set aggregates that DataFusion accepts only in another form:
/// `percentile_disc(q) WITHIN GROUP (ORDER BY x)`, `listagg(x, ', ') WITHIN GROUP (ORDER BY y)`,
/// `mode() WITHIN GROUP (ORDER BY x)`, `mode(x ORDER BY y)`, and `percentile_cont` as a window
/// function.
pub(super) fn rewrite_ordered_set(function: &mut Function) {
    let name = function.name.to_string().to_lowercase();
    if let ("mode", [ordered], FunctionArguments::List(list)) =
        (name.as_str(), &function.within_group[..], &mut function.args)
        && list.args.is_empty()
    {
        list.args.push(FunctionArg::Unnamed(FunctionArgExpr::Expr(ordered.expr.clone())));
        if ordered.options.asc == Some(false) {
            // The order decides between values that are equally frequent.
            list.clauses.push(FunctionArgumentClause::OrderBy(vec![ordered.clone()]));
        }
        function.within_group.clear();
    }
    if let ("mode", FunctionArguments::List(list)) = (name.as_str(), &function.args)
        && let ([_], [FunctionArgumentClause::OrderBy(_)]) = (&list.args[..], &list.clauses[..])
    {
        function.name = build::object_name("mode_in_order");
        return;
    }
    if has_property(name.as_str(), Property::CollectsValues)
        && !function.within_group.is_empty()
        && let FunctionArguments::List(list) = &mut function.args
    {
        let order = std::mem::take(&mut function.within_group);
        list.clauses.push(FunctionArgumentClause::OrderBy(order));
        return;
    }
    if let ("quantile_disc", FunctionArguments::List(list)) = (name.as_str(), &mut function.args)
        && let [FunctionArgumentClause::OrderBy(order)] = &list.clauses[..]
    {
        // The values are the sort key, so only the direction matters.
        if matches!(&order[..], [one] if one.options.asc == Some(false)) {
            function.name = ObjectName::from(vec![Ident::new("quantile_disc_from_above")]);
        }
        list.clauses.clear();
        return;
    }
    let is_down = matches!(&function.within_group[..], [one] if one.options.asc == Some(false));
    let new = match (name.as_str(), &function.over) {
        ("percentile_disc", _) if is_down => "quantile_disc_from_above",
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
        function.name = ObjectName::from(vec![Ident::new(new)]);
        function.within_group.clear();
    }
}

/// Rewrites `list_aggregate(x, 'sum')` to `list_sum(x)`.
pub(super) fn rewrite_list_aggregate(function: &mut Function) -> Result<()> {
    let name = function.name.to_string().to_lowercase();
    let is_list_aggregate =
        ["list_aggregate", "list_aggr", "array_aggregate", "array_aggr"].contains(&name.as_str());
    let (true, FunctionArguments::List(list)) = (is_list_aggregate, &mut function.args) else {
        return Ok(());
    };
    let [_, FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Value(aggregate))), rest @ ..] =
        &list.args[..]
    else {
        return Ok(());
    };
    let aggregate = aggregate.value.clone().into_string().unwrap_or_default().to_lowercase();
    let list_function = match aggregate.as_str() {
        "group_concat" | "listagg" => "list_string_agg".to_string(),
        other => format!("list_{other}"),
    };
    let is_known = rest.is_empty() && AGGREGATES.contains(&aggregate.as_str())
        || rest.len() == 1 && aggregate == QUANTILE
        || find_builtin(&list_function, 1 + rest.len()).is_some();
    if !is_known {
        return Err(Error::sql(format!("{name} does not support the aggregate '{aggregate}'"))
            .with_code(ErrorCode::InvalidParameterValue)
            .hint(
                "use 'sum', 'avg', 'median', 'min', 'max', 'count', 'string_agg' or 'any_value'",
            ));
    }
    list.args.remove(1);
    function.name = ObjectName::from(vec![Ident::new(list_function)]);
    Ok(())
}

/// Gives a call with DISTINCT the macro for that, if its function has one. The ordinary macro of
/// `weighted_avg` would remove repeated products instead of repeated rows.
pub(super) fn choose_distinct_macro(function: &mut Function) {
    let FunctionArguments::List(list) = &function.args else { return };
    if list.duplicate_treatment != Some(DuplicateTreatment::Distinct) {
        return;
    }
    let name = format!("swath_distinct_{}", function.name.to_string().to_lowercase());
    if find_builtin(&name, list.args.len()).is_some() {
        function.name = build::object_name(&name);
    }
}

/// Rewrites `quantile_cont(x, [0.1, 0.9])` to a list with one call per fraction. Without values,
/// the result is NULL instead of a list of NULLs.
pub(super) fn split_quantile_list(function: &Function) -> Option<Expr> {
    let FunctionArguments::List(list) = &function.args else { return None };
    let FunctionArg::Unnamed(FunctionArgExpr::Expr(last)) = list.args.last()? else { return None };
    let Expr::Array(fractions) = last else { return None };
    let is_quantile = has_property(&function.name.to_string().to_lowercase(), Property::Quantile);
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

/// Rewrites `regexp_extract(string, pattern, ['a', 'b'] [, options])` to a struct with one field
/// per group, and the same call of `regexp_extract_all` to a list of such structs.
pub(super) fn extract_named_groups(function: &str, args: &[Expr], names: &[Expr]) -> Expr {
    const MATCH: &str = "__swath_match";
    let group = |idx: usize| {
        let mut args = args.to_vec();
        args[2] = build::number(idx + 1);
        build::call(function, args)
    };
    let record = |value: &dyn Fn(usize) -> Expr| {
        let fields = names.iter().enumerate().flat_map(|(idx, name)| [name.clone(), value(idx)]);
        build::call("named_struct", fields)
    };
    if function == "regexp_extract" {
        return build::call(NAMED_GROUPS, [record(&group)]);
    }
    let matches = build::call("arrays_zip", (0..names.len()).map(group));
    let field = |idx: usize| {
        build::call("struct_extract", [build::identifier(MATCH), build::number(idx + 1)])
    };
    build::call("list_transform", [matches, build::lambda(MATCH, record(&field))])
}

/// Gives its type to a step of `range` or `generate_series` that is written as `'1 day'`.
pub(super) fn cast_series_step(args: &mut [FunctionArg]) {
    if let [_, _, FunctionArg::Unnamed(FunctionArgExpr::Expr(step))] = args
        && text_in(unparenthesized(step)).is_some_and(|text| text.ends_with(char::is_alphabetic))
    {
        *step = build::cast(step.clone(), SqlType::Interval { fields: None, precision: None });
    }
}
