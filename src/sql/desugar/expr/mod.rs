//! Operators and calls that are written in another way.

use std::ops::ControlFlow;
use std::sync::LazyLock;

use chrono::Utc;
use datafusion::arrow::compute::kernels::cast_utils::string_to_datetime;
use datafusion::sql::sqlparser::ast::{
    AccessExpr, BinaryOperator, CastKind, DataType, DateTimeField, DuplicateTreatment, Expr,
    Function, FunctionArg, FunctionArgExpr, FunctionArgumentClause, FunctionArguments, Ident,
    Interval, LambdaFunction, NullTreatment, ObjectName, OrderByExpr, SetExpr, Subscript,
    TimezoneInfo, UnaryOperator, Value, ValueWithSpan, WindowFrameBound, WindowType,
};
use regex::{Captures, Regex};

use super::{
    FunctionTest, call, is_aggregate, is_volatile, only_arg, parsed, row_values, subqueries,
    to_char,
};
use crate::common::error::{Error, Result};
use crate::common::units::quote_literal;
use crate::functions::list::higher_order;
use crate::functions::operators::compares;
use crate::functions::registry::{Property, has_property};
use crate::functions::window::non_reversible;
use crate::output::JSON_WITHIN;
use crate::sql::ast::build;
use crate::sql::ast::visit::has_own;
use crate::sql::ast::visit::visit_expressions_mut;
use crate::sql::macros::part_of_date;
use crate::sql::parser::token_rewrite::LISTED;

/// Operators and calls that are written in another way.
pub(crate) fn expression(expr: &mut Expr, known: FunctionTest<'_>) {
    let is_ilike = matches!(expr, Expr::ILike { .. });
    let new = match &*expr {
        Expr::BinaryOp { left, op: BinaryOperator::BitwiseXor, right } => {
            call("power", &[left, right])
        }
        Expr::BinaryOp { left, op: BinaryOperator::PGOverlap, right } => {
            call("array_has_any", &[left, right])
        }
        Expr::BinaryOp { left, op: BinaryOperator::PGStartsWith, right } => {
            call("starts_with", &[left, right])
        }
        Expr::UnaryOp { op: UnaryOperator::BitwiseNot, expr } => {
            parsed(&format!("(-1 - ({expr}))")).ok()
        }
        Expr::Function(function) => called(function, known),
        // In a lambda the planner (55) looks for `x` of `[x]` among the columns.
        Expr::Array(array) if array.elem.iter().any(|item| !matches!(item, Expr::Value(_))) => {
            call("make_array", &array.elem.iter().collect::<Vec<_>>())
        }
        Expr::Cast { kind, expr, data_type, .. } => {
            cast_to(data_type, expr, matches!(kind, CastKind::TryCast | CastKind::SafeCast))
        }
        Expr::TypedString(typed) => {
            cast_to(&typed.data_type, &Expr::Value(typed.value.clone()), false)
        }
        Expr::AnyOp { left, compare_op: BinaryOperator::Eq, right, .. } => {
            in_subquery(left, right, false)
        }
        Expr::AllOp { left, compare_op: BinaryOperator::NotEq, right } => {
            in_subquery(left, right, true)
        }
        Expr::AnyOp { left, compare_op, right, .. } => {
            subqueries::compared(left, compare_op, right, false)
                .or_else(|| not_all(left, compare_op, right))
        }
        Expr::AllOp { left, compare_op, right } => {
            subqueries::compared(left, compare_op, right, true)
        }
        Expr::CompoundFieldAccess { root, access_chain }
            if access_chain.iter().any(is_half_open) =>
        {
            let mut access_chain = access_chain.clone();
            access_chain.iter_mut().for_each(close);
            Some(Expr::CompoundFieldAccess { root: root.clone(), access_chain })
        }
        // The planner would make it the n-th value, and forget a DISTINCT and the orders of others.
        Expr::CompoundFieldAccess { root, access_chain } => match &access_chain[..] {
            [AccessExpr::Subscript(Subscript::Index { index })] if is_aggregate(root, known) => {
                call("array_element", &[root, index])
            }
            _ => with_fields(root, access_chain),
        },
        // Of `-INTERVAL '1 day 2 hours'` the parser takes the minus for a part of the text.
        Expr::UnaryOp { op: UnaryOperator::Minus, expr }
            if matches!(&**expr, Expr::Interval(_)) =>
        {
            parsed(&format!("({expr} * -1)")).ok()
        }
        Expr::Lambda(lambda) => fields_of_parameters(lambda),
        Expr::Subquery(subquery) => subqueries::without_tables(subquery, known),
        Expr::Like { negated, any: false, expr, pattern, escape_char }
        | Expr::ILike { negated, any: false, expr, pattern, escape_char } => {
            escaped(pattern, escape_char.as_ref()).map(|pattern| {
                let (negated, any, expr) = (*negated, false, expr.clone());
                let escape_char = Some(Value::SingleQuotedString("\\".into()).into());
                match is_ilike {
                    true => Expr::ILike { negated, any, expr, pattern, escape_char },
                    false => Expr::Like { negated, any, expr, pattern, escape_char },
                }
            })
        }
        // From the end, as everywhere but in PostgreSQL.
        Expr::Substring { expr: text, substring_from: Some(from), substring_for, .. } => {
            from_end(text, from).and_then(|from| {
                let length = substring_for.as_ref().map(|length| format!(", {length}"));
                parsed(&format!("substr({text}, {from}{})", length.unwrap_or_default())).ok()
            })
        }
        Expr::AtTimeZone { timestamp, time_zone } => call("at_time_zone", &[timestamp, time_zone]),
        Expr::SimilarTo { negated, expr, pattern, escape_char } => {
            similar(expr, pattern, escape_char.as_ref(), *negated)
        }
        Expr::BinaryOp { .. } | Expr::InList { .. } | Expr::InSubquery { .. } => {
            row_values::compared(expr).or_else(|| in_list(expr)).or_else(|| in_values(expr))
        }
        Expr::Interval(interval) => with_known_units(interval),
        _ => None,
    };
    if let Some(new) = new {
        *expr = new;
    }
}

/// `x > ANY(list)` as `NOT (x <= ALL(list))`: of the first the planner forgets that a NULL might have been the one.
fn not_all(left: &Expr, operator: &BinaryOperator, list: &Expr) -> Option<Expr> {
    let opposite = match operator {
        _ if matches!(list, Expr::Subquery(_)) => return None,
        BinaryOperator::NotEq => "=",
        BinaryOperator::Lt => ">=",
        BinaryOperator::LtEq => ">",
        BinaryOperator::Gt => "<=",
        BinaryOperator::GtEq => "<",
        _ => return None,
    };
    parsed(&format!("(NOT (({left}) {opposite} ALL({list})))")).ok()
}

/// Calls that are written in another way.
fn called(function: &Function, known: FunctionTest<'_>) -> Option<Expr> {
    match function.name.to_string().to_ascii_lowercase().as_str() {
        "try" => only_arg(&function.args).and_then(|arg| tried(arg, known)),
        "struct_pack" => struct_of(&function.args),
        "regexp_replace" => with_arg(function, 2, |replacement| match text_in(replacement) {
            Some(text) => Some(build::text(replacement_of(text))),
            None => parsed(&format!("replace({replacement}, '$', '$$')")).ok(),
        }),
        "to_char" | "date_format" | "to_date" | "to_timestamp" => to_char::with_formats(function),
        // `date_trunc('months', d)`
        "date_trunc" | "datetrunc" | "date_part" | "datepart" => with_arg(function, 0, |part| {
            let part = text_in(part)?;
            let known = part_of_date(part);
            (known != part).then(|| parsed(&quote_literal(&known)).ok()).flatten()
        }),
        "json_object" => {
            let mut args = function.args.clone();
            all_within_json(args_in(&mut args));
            parsed(&format!("to_json(named_struct{args})")).ok()
        }
        "to_json" => {
            let mut args = function.args.clone();
            all_within_json(args_in(&mut args))
                .then(|| parsed(&format!("to_json{args}")).ok())
                .flatten()
        }
        "sum" | "avg" if only_arg(&function.args).is_some_and(is_condition) => {
            with_arg(function, 0, |condition| {
                parsed(&format!("CAST(({condition}) AS BIGINT)")).ok()
            })
        }
        "array_has" | "array_contains" | "list_has" | "list_contains" => {
            known_not_to_be_there(function)
        }
        "list_transform" | "array_transform" | "array_filter" => with_numbers(function),
        "lag" | "lead" => as_lag(function).or_else(|| with_default(function)),
        _ => any_of_moving_frame(function).or_else(|| sorted_distinct(function)),
    }
}

/// An interval whose units the planner knows, and whose number is a text.
fn with_known_units(interval: &Interval) -> Option<Expr> {
    let unit = interval.leading_field.as_ref();
    let text = match interval.value.as_ref() {
        // `INTERVAL '2' QUARTER`
        value if unit == Some(&DateTimeField::Quarter) => {
            let count = text_in(value).map_or_else(|| value.to_string(), str::to_string);
            return parsed(&format!("(INTERVAL '3 months' * ({count}))")).ok();
        }
        Expr::Value(value) => match &value.value {
            Value::SingleQuotedString(text) if unit.is_none() => units_in(text)?,
            Value::Number(number, _) => number.clone(),
            _ => return None,
        },
        value => return parsed(&format!("(INTERVAL '1 {}' * ({value}))", unit?)).ok(),
    };
    let value = Box::new(Expr::Value(Value::SingleQuotedString(text).into()));
    Some(Expr::Interval(Interval { value, ..interval.clone() }))
}

/// Refuses clauses of aggregates on what is none: the planner drops them without a word.
///
/// # Errors
/// When there are some.
pub(crate) fn check_clauses(expr: &Expr, is_scalar: FunctionTest<'_>) -> Result<()> {
    let Expr::Function(function) = expr else { return Ok(()) };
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
    if !has_clauses || !is_scalar(&function.name.to_string().to_lowercase()) {
        return Ok(());
    }
    Err(Error::sql(format!("{} is no aggregate", function.name))
        .hint("OVER, FILTER, DISTINCT, ORDER BY and IGNORE NULLS go with aggregates"))
}

/// A field of a struct.
fn field_of(value: &Expr, field: &Ident) -> Option<Expr> {
    call("get_field", &[value, &build::text(&field.value)])
}

/// `items[1].name`: what stands behind a point is a field.
fn with_fields(root: &Expr, access_chain: &[AccessExpr]) -> Option<Expr> {
    if !access_chain.iter().any(|access| matches!(access, AccessExpr::Dot(_))) {
        return None;
    }
    // `t.x[1]`: what stands before the brackets is one name.
    let mut names = match root {
        Expr::Identifier(name) => vec![name.clone()],
        Expr::CompoundIdentifier(names) => names.clone(),
        _ => Vec::new(),
    };
    let dots = access_chain.iter().map_while(|access| match access {
        AccessExpr::Dot(Expr::Identifier(field)) if !names.is_empty() => Some(field.clone()),
        _ => None,
    });
    let dots: Vec<Ident> = dots.collect();
    let (root, access_chain) = match dots.len() {
        0 => (root.clone(), access_chain),
        count => {
            names.extend(dots);
            (Expr::CompoundIdentifier(names), &access_chain[count..])
        }
    };
    access_chain.iter().try_fold(root, |value, access| match access {
        AccessExpr::Dot(Expr::Identifier(field)) => field_of(&value, field),
        AccessExpr::Dot(_) => None,
        item => {
            let access_chain = vec![item.clone()];
            Some(Expr::CompoundFieldAccess { root: Box::new(value), access_chain })
        }
    })
}

/// `i -> i.name`: the planner would look for a table `i`.
fn fields_of_parameters(lambda: &LambdaFunction) -> Option<Expr> {
    let mut lambda = lambda.clone();
    let parameters = lambda.params.clone();
    let mut count = 0;
    let _ = visit_expressions_mut(lambda.body.as_mut(), |expr| {
        if let Expr::CompoundIdentifier(names) = &*expr
            && let Some((first, fields)) = names.split_first()
            && parameters
                .iter()
                .any(|parameter| parameter.name.value.eq_ignore_ascii_case(&first.value))
        {
            let value = Some(Expr::Identifier(first.clone()));
            let field = fields.iter().fold(value, |value, field| field_of(&value?, field));
            *expr = field.unwrap_or_else(|| expr.clone());
            count += 1;
        }
        ControlFlow::<()>::Continue(())
    });
    (count > 0).then_some(Expr::Lambda(lambda))
}

fn args_in(args: &mut FunctionArguments) -> impl Iterator<Item = &mut Expr> {
    let args = match args {
        FunctionArguments::List(list) => &mut list.args[..],
        _ => &mut [],
    };
    args.iter_mut().filter_map(|arg| match arg {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr),
        _ => None,
    })
}

/// [`within_json`] of each of them: whether there was any.
fn all_within_json<'e>(exprs: impl Iterator<Item = &'e mut Expr>) -> bool {
    let mut found = false;
    for expr in exprs {
        found |= within_json(expr);
    }
    found
}

/// Puts what JSON is made of in the place of its text, in lists and structs too: an object within another one is no text there.
/// Whether there was any.
fn within_json(expr: &mut Expr) -> bool {
    match expr {
        Expr::Nested(inner) => within_json(inner),
        Expr::Dictionary(fields) => {
            all_within_json(fields.iter_mut().map(|field| &mut *field.value))
        }
        Expr::Function(function) if is_called(function, "to_json") => {
            let made = only_arg(&function.args).cloned();
            *expr = made.unwrap_or_else(|| expr.clone());
            within_json(expr);
            true
        }
        Expr::Function(function)
            if has_property(&function.name.to_string().to_lowercase(), Property::ReturnsJson) =>
        {
            let within = parsed(&format!("named_struct('{JSON_WITHIN}', {function})"));
            *expr = within.unwrap_or_else(|_| expr.clone());
            true
        }
        Expr::Function(function)
            if has_property(&function.name.to_string().to_lowercase(), Property::Constructor) =>
        {
            all_within_json(args_in(&mut function.args))
        }
        _ => false,
    }
}

/// Whether an expression is true or false, as far as its form tells.
fn is_condition(expr: &Expr) -> bool {
    match expr {
        Expr::Nested(inner) => is_condition(inner),
        Expr::BinaryOp { op, .. } => {
            compares(op) || matches!(op, BinaryOperator::And | BinaryOperator::Or)
        }
        Expr::UnaryOp { op, .. } => *op == UnaryOperator::Not,
        Expr::IsNull(_)
        | Expr::IsNotNull(_)
        | Expr::IsTrue(_)
        | Expr::IsFalse(_)
        | Expr::InList { .. }
        | Expr::Between { .. }
        | Expr::Like { .. }
        | Expr::ILike { .. } => true,
        _ => false,
    }
}

/// Of a list in a column with NULL in it, DataFusion does not say that it has no other value.
fn known_not_to_be_there(function: &Function) -> Option<Expr> {
    let FunctionArguments::List(list) = &function.args else { return None };
    let [
        FunctionArg::Unnamed(FunctionArgExpr::Expr(list)),
        FunctionArg::Unnamed(FunctionArgExpr::Expr(value)),
    ] = &list.args[..]
    else {
        return None;
    };
    let are_there = format!("{list} IS NOT NULL AND {value} IS NOT NULL");
    let text = format!("coalesce({function}, CASE WHEN {are_there} THEN false END)");
    parsed(&text).ok().filter(|_| !is_volatile(list) && !is_volatile(value))
}

/// `lead(x, 2 IGNORE NULLS) OVER (ORDER BY k)` as `lag` in the other direction: DataFusion's own (55) stops at a NULL.
fn as_lag(function: &Function) -> Option<Expr> {
    let FunctionArguments::List(list) = &function.args else { return None };
    let in_args = list.clauses.iter().any(|clause| {
        matches!(clause, FunctionArgumentClause::IgnoreOrRespectNulls(NullTreatment::IgnoreNulls))
    });
    let ignores_nulls = in_args || function.null_treatment == Some(NullTreatment::IgnoreNulls);
    if !is_called(function, "lead") || !ignores_nulls || list.args.len() < 2 {
        return None;
    }
    let mut lag = function.clone();
    let Some(WindowType::WindowSpec(window)) = &mut lag.over else { return None };
    for key in &mut window.order_by {
        key.options.asc = Some(!key.options.asc.unwrap_or(true));
        key.options.nulls_first = Some(!key.options.nulls_first.unwrap_or(false));
    }
    lag.name = ObjectName::from(vec![Ident::new(non_reversible::LAG)]);
    Some(Expr::Function(lag))
}

/// `lag(x, 1, y)` where y is no literal: where there is no such row, `lag(true, 1)` is NULL.
fn with_default(function: &Function) -> Option<Expr> {
    let FunctionArguments::List(list) = &function.args else { return None };
    let [value, count, FunctionArg::Unnamed(FunctionArgExpr::Expr(default))] = &list.args[..]
    else {
        return None;
    };
    let over = function.over.as_ref()?;
    let literal = match default {
        Expr::UnaryOp { expr, .. } => expr.as_ref(),
        other => other,
    };
    if matches!(literal, Expr::Value(_)) {
        return None;
    }
    let name = &function.name;
    parsed(&format!(
        "CASE WHEN {name}(true, {count}) OVER {over} IS NULL THEN {default} \
         ELSE {name}({value}, {count}) OVER {over} END"
    ))
    .ok()
}

/// A cast to a type that the planner has under another name, or checks too little.
fn cast_to(data_type: &DataType, value: &Expr, is_try: bool) -> Option<Expr> {
    let attempt = if is_try { "try_" } else { "" };
    match data_type {
        DataType::Timestamp(None, TimezoneInfo::None | TimezoneInfo::WithoutTimeZone) => {
            fine_timestamp(value)
        }
        DataType::Blob(_) | DataType::Bytea => bytes_of_escapes(value),
        DataType::JSON | DataType::JSONB => call(&format!("swath_{attempt}json"), &[value]),
        DataType::Uuid => call(&format!("swath_{attempt}uuid"), &[value]),
        _ => None,
    }
}

/// `last_value(coalesce(x, y) IGNORE NULLS)`: the parser gives the words to the inner call.
pub(crate) fn own_null_treatment(expr: &mut Expr) {
    let Expr::Function(function) = expr else { return };
    let FunctionArguments::List(list) = &mut function.args else { return };
    if function.over.is_some()
        && let Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Function(inner)))) =
            list.args.last_mut()
        && inner.over.is_none()
        && let Some(treatment) = inner.null_treatment.take()
    {
        function.null_treatment = Some(treatment);
    }
}

/// `-x ^ 2` is `(-x) ^ 2`: a sign binds before a power.
pub(crate) fn negate_base(expr: &mut Expr) {
    let is_power =
        |expr: &Expr| matches!(expr, Expr::BinaryOp { op: BinaryOperator::BitwiseXor, .. });
    let Expr::UnaryOp { op: op @ UnaryOperator::Minus, expr: inner } = expr else { return };
    if !is_power(inner) {
        return;
    }
    let (op, mut power) = (*op, inner.as_ref().clone());
    let mut base = &mut power;
    while let Expr::BinaryOp { left, op: BinaryOperator::BitwiseXor, .. } = base {
        base = left;
    }
    let own = std::mem::replace(base, Expr::Identifier(Ident::new("")));
    *base = Expr::Nested(Box::new(Expr::UnaryOp { op, expr: Box::new(own) }));
    *expr = power;
}

/// A timestamp that microseconds would cut.
fn fine_timestamp(text: &Expr) -> Option<Expr> {
    let time = string_to_datetime(&Utc, text_in(text)?).ok()?;
    let is_fine = !time.timestamp_subsec_nanos().is_multiple_of(1_000);
    is_fine.then(|| parsed(&format!("CAST({text} AS TIMESTAMP_NS)")).ok()).flatten()
}

/// The bytes of `'\x41b'`, where bytes may be written in hexadecimal digits.
fn bytes_of_escapes(text: &Expr) -> Option<Expr> {
    let text = text_in(text)?;
    if !text.contains("\\x") {
        return None;
    }
    let mut digits = String::new();
    let mut rest = text;
    while let Some(next) = rest.chars().next() {
        let escaped = rest.strip_prefix("\\x").and_then(|rest| rest.get(..2));
        match escaped.filter(|pair| pair.bytes().all(|byte| byte.is_ascii_hexdigit())) {
            Some(pair) => {
                digits.push_str(pair);
                rest = &rest[4..];
            }
            None => {
                let len = next.len_utf8();
                rest[..len].bytes().for_each(|byte| digits.push_str(&format!("{byte:02x}")));
                rest = &rest[len..];
            }
        }
    }
    parsed(&format!("X'{digits}'")).ok()
}

/// Where the third character from the end of a text is, for the literal -3; before the text if it is shorter.
fn from_end(text: &Expr, from: &Expr) -> Option<String> {
    match from {
        Expr::Value(_) => None,
        Expr::UnaryOp { op: UnaryOperator::Minus, expr: count }
            if matches!(count.as_ref(), Expr::Value(_)) =>
        {
            Some(format!("character_length({text}) + 1 - {count}"))
        }
        // Which way it counts is known row by row.
        _ if is_volatile(text) || is_volatile(from) => None,
        _ => Some(format!(
            "CASE WHEN ({from}) < 0 THEN character_length({text}) + 1 + ({from}) ELSE {from} END"
        )),
    }
}

/// `TRY(x)`: NULL where x fails. For casts and the like there are functions that do not fail, which are faster than
/// catching what does.
fn tried(expr: &Expr, known: FunctionTest<'_>) -> Option<Expr> {
    let is_elsewhere = |part: &Expr| {
        matches!(part, Expr::Subquery(_) | Expr::Exists { .. } | Expr::InSubquery { .. })
            || is_aggregate(part, known) && has_own(part, can_fail)
    };
    if has_own(expr, is_elsewhere) {
        return None;
    }
    let mut tried = expr.clone();
    let (mut passes_null_on, mut may_fail) = (true, false);
    let _ = visit_expressions_mut(&mut tried, |part| {
        match part {
            // One that tries has an answer for what cannot be.
            Expr::Cast { kind, .. } => *kind = CastKind::TryCast,
            Expr::BinaryOp {
                op: BinaryOperator::Modulo | BinaryOperator::DuckIntegerDivide,
                right,
                ..
            } => {
                if let Some(divisor) = call("nullif", &[right, &build::number(0)]) {
                    **right = divisor;
                }
            }
            Expr::Function(function) if is_called(function, "strptime") => {
                function.name = ObjectName::from(vec![Ident::new("try_strptime")]);
            }
            // Of `/` there is always an answer: infinity.
            Expr::Identifier(_)
            | Expr::CompoundIdentifier(_)
            | Expr::Value(_)
            | Expr::Nested(_)
            | Expr::BinaryOp { op: BinaryOperator::Divide, .. } => {}
            Expr::UnaryOp { .. }
            | Expr::BinaryOp {
                op: BinaryOperator::Plus | BinaryOperator::Minus | BinaryOperator::Multiply,
                ..
            } => may_fail = true,
            // Another one may have an answer for NULL.
            _ => passes_null_on = false,
        }
        ControlFlow::<()>::Continue(())
    });
    match (passes_null_on, may_fail) {
        (true, false) => Some(Expr::Nested(Box::new(tried))),
        (true, true) => caught(tried),
        (false, _) => caught(expr.clone()),
    }
}

/// An expression that is NULL for rows of which it fails.
fn caught(mut expr: Expr) -> Option<Expr> {
    // What is constant is cast when a statement is planned, where nothing is caught.
    let _ = visit_expressions_mut(&mut expr, |part| {
        if can_fail(part)
            && let Expr::Cast { expr, .. } = part
            && let Ok(value) = parsed(&format!("CASE WHEN {} THEN {expr} END", higher_order::GIVEN))
        {
            **expr = value;
        }
        ControlFlow::<()>::Continue(())
    });
    parsed(&format!("{}({} -> ({expr}))", higher_order::CAUGHT, higher_order::GIVEN)).ok()
}

fn can_fail(expr: &Expr) -> bool {
    match expr {
        Expr::Cast { kind, .. } => !matches!(kind, CastKind::TryCast | CastKind::SafeCast),
        Expr::BinaryOp { op, .. } => {
            matches!(op, BinaryOperator::Modulo | BinaryOperator::DuckIntegerDivide)
        }
        Expr::Function(function) => is_called(function, "strptime"),
        _ => false,
    }
}

/// `list_transform(l, (x, i) -> ..)`, where i is the number of the item.
fn with_numbers(function: &Function) -> Option<Expr> {
    let FunctionArguments::List(list) = &function.args else { return None };
    let [
        FunctionArg::Unnamed(FunctionArgExpr::Expr(list)),
        FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Lambda(lambda))),
    ] = &list.args[..]
    else {
        return None;
    };
    if lambda.params.len() != 2 {
        return None;
    }
    let (name, numbered) = (&function.name, higher_order::NUMBERED);
    let call = format!("{name}({numbered}({list}), {}{lambda}))", higher_order::OF_NUMBERED);
    match is_called(function, "array_filter") {
        true => parsed(&format!("list_transform({call}, {})", higher_order::VALUE_ONLY)).ok(),
        false => parsed(&call).ok(),
    }
}

/// The text that a literal is.
pub(crate) fn text_in(expr: &Expr) -> Option<&str> {
    let Expr::Value(value) = expr else { return None };
    build::text_of(&value.value)
}

pub(crate) fn is_called(function: &Function, name: &str) -> bool {
    function.name.to_string().eq_ignore_ascii_case(name)
}

/// `5 IN (x, 7)` as `5 = x OR 5 = 7`: DataFusion (55) asks of a literal only the first row.
fn in_values(expr: &Expr) -> Option<Expr> {
    let Expr::InList { expr, list, negated } = expr else { return None };
    let is_literal = |expr: &Expr| matches!(expr, Expr::Value(_));
    if !is_literal(expr) || list.iter().all(is_literal) {
        return None;
    }
    let same: Vec<String> = list.iter().map(|item| format!("{expr} = ({item})")).collect();
    let not = if *negated { "NOT " } else { "" };
    parsed(&format!("({not}({}))", same.join(" OR "))).ok()
}

/// `x IN (VALUES (1), (2))` as `x IN (1, 2)`, which may also stand beside an OR.
fn in_list(expr: &Expr) -> Option<Expr> {
    let Expr::InSubquery { expr, subquery, negated } = expr else { return None };
    let SetExpr::Values(values) = subquery.body.as_ref() else { return None };
    if subquery.order_by.is_some() || subquery.limit_clause.is_some() || subquery.fetch.is_some() {
        return None;
    }
    let only = |row: &[Expr]| if let [value] = row { Some(value.clone()) } else { None };
    let list = values.rows.iter().map(|row| only(&row.content)).collect::<Option<_>>()?;
    Some(Expr::InList { expr: expr.clone(), list, negated: *negated })
}

/// What stands for matches of a pattern, as the engine writes it: `\\` is a backslash, `\&` the whole match, `$` a letter.
fn replacement_of(text: &str) -> String {
    let (mut written, mut rest) = (String::with_capacity(text.len()), text.chars().peekable());
    while let Some(c) = rest.next() {
        match (c, rest.peek()) {
            ('$', _) => written.push_str("$$"),
            ('\\', Some('&')) => {
                rest.next();
                written.push_str("${0}");
            }
            ('\\', Some('\\')) => {
                rest.next();
                written.push('\\');
                if rest.peek().is_some_and(char::is_ascii_digit) {
                    // No group has this name; else the digit would be one.
                    written.push_str("${_}");
                }
            }
            _ => written.push(c),
        }
    }
    written
}

/// A call with an argument changed.
fn with_arg(
    function: &Function,
    at: usize,
    change: impl FnOnce(&Expr) -> Option<Expr>,
) -> Option<Expr> {
    let mut function = function.clone();
    let FunctionArguments::List(list) = &mut function.args else { return None };
    let FunctionArg::Unnamed(FunctionArgExpr::Expr(arg)) = list.args.get_mut(at)? else {
        return None;
    };
    *arg = change(arg)?;
    Some(Expr::Function(function))
}

/// A pattern of LIKE whose escape is a backslash, the only one that the planner takes, if it is none as
/// it stands. Without ESCAPE a backslash is a character like others.
fn escaped(pattern: &Expr, escape: Option<&ValueWithSpan>) -> Option<Box<Expr>> {
    let escape = match escape {
        Some(escape) => build::text_of(&escape.value)?,
        None => "",
    };
    if matches!(pattern, Expr::Value(value) if value.value == Value::Null) {
        return None;
    }
    let Some(pattern) = text_in(pattern) else {
        let spelled = format!(
            "CASE WHEN contains({pattern}, '\\') THEN replace({pattern}, '\\', '\\\\') ELSE {pattern} END"
        );
        return escape.is_empty().then(|| parsed(&spelled).ok()).flatten().map(Box::new);
    };
    if escape == "\\" || escape.is_empty() && !pattern.contains('\\') {
        return None;
    }
    let mut spelled = String::new();
    let mut rest = pattern.chars();
    while let Some(part) = rest.next() {
        let next = escape.starts_with(part).then(|| rest.next()).flatten();
        match next {
            Some(next) => spelled.extend(['\\', next]),
            None if part == '\\' => spelled.push_str("\\\\"),
            None => spelled.push(part),
        }
    }
    parsed(&quote_literal(&spelled)).ok().map(Box::new)
}

/// `bool_or` and `bool_and` over frames whose start moves, by the greatest or the least of 1 and 0.
fn any_of_moving_frame(function: &Function) -> Option<Expr> {
    let bound = match function.name.to_string().to_lowercase().as_str() {
        "bool_or" => "max",
        "bool_and" => "min",
        _ => return None,
    };
    let Some(WindowType::WindowSpec(window)) = &function.over else { return None };
    let frame = window.window_frame.as_ref()?;
    if matches!(frame.start_bound, WindowFrameBound::Preceding(None)) {
        return None;
    }
    let condition = only_arg(&function.args)?;
    let filter = function.filter.as_ref();
    let filter = filter.map_or(String::new(), |filter| format!(" FILTER (WHERE {filter})"));
    parsed(&format!("({bound}(CAST({condition} AS INT)){filter} OVER ({window}) = 1)")).ok()
}

/// `array_agg(DISTINCT x ORDER BY x)` and `string_agg` of the kind, sorted when they are there: the planner gives two
/// of them with different orders the same one.
fn sorted_distinct(function: &Function) -> Option<Expr> {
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
    let nulls = if options.nulls_first == Some(true) { "FIRST" } else { "LAST" };
    let filter = function.filter.as_ref().map(|filter| format!("({filter})"));
    let sorted = |filter: Option<String>| {
        let filter = filter.map_or(String::new(), |filter| format!(" FILTER (WHERE {filter})"));
        format!("array_sort(array_agg(DISTINCT {value}){filter}, '{direction}', 'NULLS {nulls}')")
    };
    match (function.name.to_string().to_lowercase().as_str(), rest) {
        ("array_agg", []) => parsed(&sorted(filter)).ok(),
        ("string_agg", [FunctionArg::Unnamed(FunctionArgExpr::Expr(separator))]) => {
            let there = format!("({value}) IS NOT NULL");
            let filter = filter.map_or(there.clone(), |filter| format!("{filter} AND {there}"));
            parsed(&format!("array_to_string({}, {separator})", sorted(Some(filter)))).ok()
        }
        _ => None,
    }
}

/// `ARRAY(SELECT x FROM t)` as an aggregate, which is rewritten in turn.
pub(crate) fn array_of_rows(expr: &Expr, known: FunctionTest<'_>) -> Option<Expr> {
    let Expr::Function(function) = expr else { return None };
    let FunctionArguments::Subquery(subquery) = &function.args else { return None };
    let is_array = function.name.to_string().eq_ignore_ascii_case("array");
    if let Some(list) = subqueries::as_list(subquery, known).filter(|_| is_array) {
        return Some(Expr::Subquery(Box::new(list)));
    }
    let items = format!("({subquery}) AS items (item)");
    is_array
        .then(|| parsed(&format!("(SELECT coalesce(array_agg(item), []) FROM {items})")).ok())
        .flatten()
}

/// Whether a slice leaves out where it begins or ends.
fn is_half_open(access: &AccessExpr) -> bool {
    matches!(access, AccessExpr::Subscript(Subscript::Slice { lower_bound, upper_bound, .. })
        if lower_bound.is_none() || upper_bound.is_none())
}

/// Says where a slice begins and ends.
fn close(access: &mut AccessExpr) {
    if let AccessExpr::Subscript(Subscript::Slice { lower_bound, upper_bound, .. }) = access {
        lower_bound.get_or_insert_with(|| build::number(1));
        upper_bound.get_or_insert_with(|| build::number(-1));
    }
}

/// `struct_pack(a := 1)` as `named_struct('a', 1)`.
fn struct_of(args: &FunctionArguments) -> Option<Expr> {
    let FunctionArguments::List(list) = args else { return None };
    let fields = list.args.iter().map(|arg| match arg {
        FunctionArg::Named { name, arg: FunctionArgExpr::Expr(value), .. } => {
            Some(format!("{}, {value}", quote_literal(&name.value)))
        }
        _ => None,
    });
    let fields: Vec<String> = fields.collect::<Option<_>>()?;
    parsed(&format!("named_struct({})", fields.join(", "))).ok()
}

/// `x = ANY (subquery)` and `x <> ALL (subquery)`.
fn in_subquery(left: &Expr, right: &Expr, negated: bool) -> Option<Expr> {
    let Expr::Subquery(subquery) = right else {
        // Behind IN a list is asked for what it holds.
        if let Expr::Function(listed) = right
            && is_called(listed, LISTED)
            && let Some(list) = only_arg(&listed.args)
        {
            let has = call("array_has", &[list, left])?;
            let Expr::Function(has) = &has else { return None };
            let has = known_not_to_be_there(has)?;
            return parsed(&if negated { format!("(NOT {has})") } else { has.to_string() }).ok();
        }
        // Of a list with NULL in it nobody knows that the value is not there.
        let not = if negated { "NOT " } else { "" };
        let is_known = format!("{left} IS NOT NULL AND {right} IS NOT NULL");
        let text = format!(
            "({not}CASE WHEN array_has({right}, {left}) THEN true \
             WHEN {is_known} AND array_position({right}, NULL) IS NULL THEN false END)"
        );
        return parsed(&text).ok().filter(|_| !is_volatile(left) && !is_volatile(right));
    };
    Some(Expr::InSubquery { expr: Box::new(left.clone()), subquery: subquery.clone(), negated })
}

/// An interval in units that the planner has no names for, or with a time, in those that it has.
fn units_in(text: &str) -> Option<String> {
    static QUARTERS: LazyLock<Option<Regex>> =
        LazyLock::new(|| Regex::new(r"(?i)(-?[0-9]+(?:\.[0-9]+)?)\s*quarters?").ok());
    let months = QUARTERS.as_ref()?.replace_all(text, |found: &Captures<'_>| {
        found[1]
            .parse::<f64>()
            .map_or_else(|_| found[0].to_string(), |count| format!("{} months", count * 3.0))
    });
    clock_in(&months).or_else(|| (months != text).then(|| months.into_owned()))
}

/// `1 day 04:05:06` as `1 day 4 hours 5 minutes 6 seconds`.
fn clock_in(text: &str) -> Option<String> {
    static CLOCK: LazyLock<Option<Regex>> =
        LazyLock::new(|| Regex::new(r"^(.*?)(-?)(\d+):(\d+)(?::(\d+(?:\.\d+)?))?\s*$").ok());
    let found = CLOCK.as_ref()?.captures(text)?;
    let (before, sign) = (found[1].trim(), &found[2]);
    let seconds = found.get(5).map_or("0", |seconds| seconds.as_str());
    let (hours, minutes) = (&found[3], &found[4]);
    let clock = format!("{sign}{hours} hours {sign}{minutes} minutes {sign}{seconds} seconds");
    Some(if before.is_empty() { clock } else { format!("{before} {clock}") })
}

/// A regular expression that only whole texts match.
fn of_whole(pattern: &Expr) -> String {
    match text_in(pattern) {
        Some(pattern) => quote_literal(&format!("^(?:{pattern})$")),
        None => format!("('^(?:' || ({pattern}) || ')$')"),
    }
}

/// SIMILAR TO: a regular expression of whole texts as in DuckDB, and where it has a `%` one of SQL's patterns.
fn similar(
    expr: &Expr,
    pattern: &Expr,
    escape: Option<&ValueWithSpan>,
    negated: bool,
) -> Option<Expr> {
    let not = if negated { "NOT " } else { "" };
    let Some(pattern) =
        text_in(pattern).filter(|pattern| escape.is_some() || pattern.contains('%'))
    else {
        return parsed(&format!("({not}regexp_like({expr}, {}))", of_whole(pattern))).ok();
    };
    let escape = match escape {
        Some(escape) => build::text_of(&escape.value)?.chars().next(),
        None => Some('\\'),
    };
    let mut regex = String::from("(?s)^(?:");
    let (mut rest, mut in_class) = (pattern.chars(), false);
    while let Some(part) = rest.next() {
        match part {
            part if Some(part) == escape => {
                regex.push_str(&regex::escape(&rest.next()?.to_string()));
            }
            '[' | ']' => {
                in_class = part == '[';
                regex.push(part);
            }
            part if in_class => regex.push(part),
            '%' => regex.push_str(".*"),
            '_' => regex.push('.'),
            '.' | '^' | '$' | '\\' => regex.push_str(&regex::escape(&part.to_string())),
            part => regex.push(part),
        }
    }
    regex.push_str(")$");
    parsed(&format!("({not}regexp_like({expr}, {}))", quote_literal(&regex))).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_may_end_with_a_time() {
        let check = |text: &str, expected: Option<&str>| {
            assert_eq!(units_in(text).as_deref(), expected, "{text}");
        };
        check("1 day 04:05:06.5", Some("1 day 04 hours 05 minutes 06.5 seconds"));
        check("-4:05", Some("-4 hours -05 minutes -0 seconds"));
        check("1 day", None);
        check("1 quarter 1:00", Some("3 months 1 hours 00 minutes 0 seconds"));
        check("0.5 quarters", Some("1.5 months"));
    }
}
