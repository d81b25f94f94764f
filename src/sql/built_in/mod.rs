//! The built-in functions that are composed of others, such as `year` and `arg_max`.
//!
//! Each is a Rust function from the arguments of a call to the expression that the binder binds in
//! its place. The names of users are resolved before that, so none can reach into a definition. The
//! kernels, and the documentation of all functions, are in `swath-functions`.

mod aggregate;
mod aliases;
mod date_parts;
mod datetime;
mod nested;
mod ordered_sets;
mod parts;
mod scalar;
mod text;

use datafusion::sql::sqlparser::ast::{
    DuplicateTreatment, Expr, Function, FunctionArguments, Ident, ObjectNamePart, WindowType,
};
use swath_common::error::{Error, ErrorCode, Result};

use crate::ast::build;
use crate::ast::call_clauses::push_down_clauses;
use crate::ast::inspect::{arguments, called_functions, positional, positional_args};

/// The expression that a call stands for, if its function is composed of others. `is_aggregate`
/// tells by lower-case name whether a kernel is an aggregate or a window function.
///
/// # Errors
/// When the call has an invalid constant, or a clause that its function does not take.
pub(crate) fn expand_call(
    call: &Function,
    is_aggregate: &dyn Fn(&str) -> bool,
) -> Result<Option<Expr>> {
    let ([ObjectNamePart::Identifier(written)], FunctionArguments::List(list)) =
        (&call.name.0[..], &call.args)
    else {
        return Ok(None);
    };
    let name = written.value.to_lowercase();
    if let Some(rewritten) = ordered_sets::rewrite(&name, call) {
        return Ok(Some(rewritten));
    }
    let is_plain = call.within_group.is_empty() && call.null_treatment.is_none();
    if is_plain && let Some(args) = positional_args(call) {
        let is_distinct = list.duplicate_treatment == Some(DuplicateTreatment::Distinct);
        let distinct_form = is_distinct.then(|| aggregate::define_distinct(&name, &args)).flatten();
        let has_frames = matches!(&call.over, Some(WindowType::WindowSpec(window))
            if !window.order_by.is_empty() || window.window_frame.is_some());
        let framed_form = has_frames.then(|| aggregate::define_over_frames(&name, &args)).flatten();
        if let Some(mut definition) = distinct_form.or(framed_form).or(define(&name, &args)?) {
            let takes_clauses =
                |inner: &Function| list_called(inner).iter().any(|it| is_aggregate(it));
            push_down_clauses(&mut definition, call, &args, &takes_clauses)?;
            return Ok(Some(definition));
        }
    }
    // The span is the site of the call.
    let renamed =
        |other| Function { name: Ident::with_span(written.span, other).into(), ..call.clone() };
    Ok(aliases::resolve(&name).map(renamed).map(Expr::Function))
}

/// Makes the error of a call that no definition takes about the alias that it was written with.
pub(crate) fn blame_alias(call: &Expr, error: Error) -> Error {
    let Expr::Function(call) = call else { return error };
    let written = call.name.to_string().to_lowercase();
    let is_about_target =
        aliases::resolve(&written).is_some_and(|target| error.subjects().next() == Some(target));
    let is_about_call =
        matches!(error.code(), ErrorCode::UndefinedFunction | ErrorCode::InvalidParameterValue);
    if !is_about_call || !is_about_target {
        return error;
    }
    let error = Error::sql(format!("function `{written}` does not exist"));
    error.with_code(ErrorCode::UndefinedFunction).subject(written)
}

fn define(name: &str, args: &[&Expr]) -> Result<Option<Expr>> {
    let definition = match name {
        "array_aggr" | "array_aggregate" | "list_aggr" | "list_aggregate" => {
            return nested::define_list_aggregate(name, args);
        }
        "switch" => Some(scalar::define_switch(args)?),
        _ => aggregate::define(name, args),
    };
    let topics =
        [date_parts::define, datetime::define, nested::define, scalar::define, text::define];
    Ok(definition.or_else(|| topics.iter().find_map(|define| define(name, args))))
}

/// The lower-case name of a call, and those of the functions that its definition calls. The
/// arguments of the call do not count.
pub(crate) fn list_called(call: &Function) -> Vec<String> {
    let name = call.name.to_string().to_lowercase();
    // A literal may select the definition, as the part of `date_part` does.
    let literal = |argument| match positional(argument) {
        Some(literal @ Expr::Value(_)) => literal.clone(),
        _ => build::null(),
    };
    let mut bare = build::function(&name, arguments(call).iter().map(literal));
    bare.within_group = call.within_group.iter().map(|_| build::sort_key(build::null())).collect();
    let definition = expand_call(&bare, &|_| false).ok().flatten();
    std::iter::once(name).chain(called_functions(&definition)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_includes_the_functions_of_its_definition_but_not_its_arguments() {
        let latest = build::call("max", [build::identifier("d")]);
        assert_eq!(list_called(&build::function("year", [latest])), ["year", "date_part"]);
        let call = build::function("argmax", [build::null(), build::null()]);
        assert_eq!(list_called(&call), ["argmax", "arg_max", "first_value"]);
        assert_eq!(list_called(&build::function("uuidv4", [])), ["uuidv4", "uuid"]);
    }
}
