//! JSON constructors (`json_object`, `json_array`, `to_json`), and the types of `from_json`.
//!
//! JSON values are strings in swath. An argument that is itself JSON must be embedded as a value,
//! not quoted as a string, so it is unwrapped or marked for the JSON writer.

use datafusion::sql::sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, Value,
};
use datafusion::sql::sqlparser::tokenizer::Token;

use crate::common::error::{Error, ErrorCode, Result};
use crate::functions::json::arguments::wrong_arguments;
use crate::functions::json::documents::JSON_ARRAY;
use crate::functions::json::structure::scalar_type_names;
use crate::functions::json::transform::{FROM_JSON, FROM_JSON_STRICT};
use crate::functions::registry::{Property, has_property};
use crate::output::JSON_WITHIN;
use crate::sql::ast::build;
use crate::sql::desugar::Lookups;
use crate::sql::desugar::syntax::{is_called, only_arg, parse_with, text_in};

/// `json_object('a', 1)` as `to_json(named_struct('a', 1))`.
pub(super) fn rewrite_json_object(function: &Function) -> Expr {
    let mut args = function.args.clone();
    all_within_json(args_in(&mut args));
    build::call("to_json", [Expr::Function(build::function_with("named_struct", args))])
}

/// `json_array(a, b)` as a call whose arguments are JSON.
pub(super) fn rewrite_json_array(function: &Function) -> Expr {
    let mut args = function.args.clone();
    for arg in args_in(&mut args) {
        let converted = build::function("to_json", [arg.clone()]);
        *arg = rewrite_to_json(&converted).unwrap_or(Expr::Function(converted));
    }
    Expr::Function(build::function_with(JSON_ARRAY, args))
}

/// Rewrites `from_json(json, structure)` and its aliases to a call with the structure as a literal
/// and a typed NULL for each type that it names.
///
/// # Errors
/// When the structure is not a valid constant.
pub(crate) fn rewrite_from_json(expr: &mut Expr, lookups: Lookups<'_>) -> Result<()> {
    let Expr::Function(function) = expr else { return Ok(()) };
    let name = function.name.to_string().to_lowercase();
    let rewritten = match name.as_str() {
        "from_json" | "json_transform" => FROM_JSON,
        "from_json_strict" | "json_transform_strict" => FROM_JSON_STRICT,
        _ => return Ok(()),
    };
    let usage = || wrong_arguments(&format!("{name}(json, structure)"));
    let args: Vec<Expr> = args_in(&mut function.args).map(|arg| arg.clone()).collect();
    let [json, mut structure] = <[Expr; 2]>::try_from(args).map_err(|_| usage())?;
    if !matches!(structure, Expr::Value(_)) {
        let item = build::item(structure, Ident::new("structure"));
        let values = (lookups.values)(build::select_query(build::select([item], [])));
        let values = values.map_err(|error| match error.code() {
            ErrorCode::UndefinedColumn => {
                Error::sql(format!("the structure of `{name}` must be a constant"))
                    .with_code(ErrorCode::InvalidParameterValue)
            }
            _ => error,
        })?;
        structure = values.into_iter().next().ok_or_else(usage)?;
    }
    if matches!(&structure, Expr::Value(literal) if literal.value == Value::Null) {
        *expr = structure;
        return Ok(());
    }
    let types = scalar_type_names(text_in(&structure).ok_or_else(usage)?)?;
    let nulls = types.iter().map(|name| typed_null(name)).collect::<Result<Vec<_>>>()?;
    *expr = build::call(rewritten, [json, structure].into_iter().chain(nulls));
    Ok(())
}

fn typed_null(type_name: &str) -> Result<Expr> {
    let parsed = parse_with(type_name, |parser| {
        let data_type = parser.parse_data_type()?;
        parser.expect_token(&Token::EOF)?;
        Ok(data_type)
    });
    let data_type = parsed.map_err(|_| {
        Error::sql(format!("type `{type_name}` does not exist"))
            .with_code(ErrorCode::UndefinedObject)
    })?;
    Ok(build::cast(build::null(), data_type))
}

/// A call of `to_json` whose argument contains JSON, with that JSON embedded.
pub(super) fn rewrite_to_json(function: &Function) -> Option<Expr> {
    if let Some(json) = only_arg(&function.args).filter(|arg| is_json(arg)) {
        return Some(json.clone());
    }
    let mut args = function.args.clone();
    let has_json = all_within_json(args_in(&mut args));
    has_json.then(|| Expr::Function(build::function_with("to_json", args)))
}

/// Whether an expression is a call that returns JSON.
fn is_json(expr: &Expr) -> bool {
    match expr {
        Expr::Nested(inner) => is_json(inner),
        Expr::Function(function) => {
            has_property(&function.name.to_string().to_lowercase(), Property::ReturnsJson)
        }
        _ => false,
    }
}

fn is_marked(function: &Function) -> bool {
    let FunctionArguments::List(list) = &function.args else { return false };
    matches!(list.args.first(), Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(name)))
        if text_in(name) == Some(JSON_WITHIN))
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
        // An inner constructor has marked it already.
        Expr::Function(function) if is_marked(function) => true,
        _ if is_json(expr) => {
            *expr = build::call("named_struct", [build::text(JSON_WITHIN), expr.clone()]);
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
