//! JSON extraction: the operators `->`, `->>`, `#>` and `#>>`, and `json_extract` and its aliases,
//! as calls with one argument for each step of the path.
//!
//! ```text
//! j -> 'a', json_extract(j, 'a')             json_get_json(j, 'a'): JSON, `"x"` or `{"b":1}`
//! j ->> 'a', json_extract_string(j, 'a')     json_as_text(j, 'a'): `x`
//! j -> '$.a.b[0]'                            json_get_json(j, 'a', 'b', 0)
//! j -> '$.a[*]'                              swath_json_matches(j, '$.a[*]'): a list
//! ```
//!
//! The parser reads `j -> 'a' > 1` as the lambda `j -> ('a' > 1)`, so arrows that are operators are
//! marked in the tokens before it runs. DataFusion would plan `->` as a value of a union type,
//! which other functions cannot use: `'n: ' || (j -> 'n')` would be NULL.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, DataType, Expr, FunctionArguments, VisitMut,
};
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};
use swath_common::error::{Error, Result};
use swath_functions::cast::nested_to_string::JSON_OF;
use swath_functions::json::computed_path::{COMPUTED_JSON, COMPUTED_TEXT, is_path};
use swath_functions::json::lookup::{JSON_AT, JSON_MATCHES, TEXT_AT, TYPE_AT};
use swath_functions::json::path::{
    counts_from_end, has_wildcard, split_quoted_key, starts_at_root,
};
use swath_functions::registry::{Property, has_property};

use super::BY_TYPE;
use crate::ast::build;
use crate::ast::inspect::{args_of_call, positional_args, text_in, unparenthesized};
use crate::ast::visit::visit_expressions_mut;
use crate::parser::dialect::ARROW;

/// The names that other engines have for the functions that extract JSON or a string.
const GETTERS: [(&str, &str); 4] = [
    ("json_extract", AS_JSON),
    ("json_extract_path", AS_JSON),
    ("json_extract_path_text", AS_TEXT),
    ("json_extract_string", AS_TEXT),
];
const AS_JSON: &str = "json_get_json";
const AS_TEXT: &str = "json_as_text";
const AS_TYPE: &str = "json_type";
const AS_KEYS: &str = "json_keys";
/// The parameter of the lambdas that are built here.
const ITEM: &str = "swath_item";

/// Marks the arrows that are JSON operators for the parser: all but those of lambda arguments.
pub(crate) fn mark_operators(tokens: &mut [TokenWithSpan]) {
    // For each open parenthesis, its position and whether its function takes a lambda.
    let mut open: Vec<(usize, bool)> = Vec::new();
    let is_whitespace = |token: &Token| matches!(token, Token::Whitespace(_));
    let mut significant: Vec<usize> = Vec::new();
    let mut closed = None;
    for idx in 0..tokens.len() {
        let before = |back: usize| {
            significant.len().checked_sub(back).map(|at| &tokens[significant[at]].token)
        };
        match &tokens[idx].token {
            token if is_whitespace(token) => continue,
            Token::LParen => {
                let takes_lambda = matches!(before(1), Some(Token::Word(word))
                    if has_property(word.value.to_lowercase().as_str(), Property::TakesLambda));
                open.push((significant.len(), takes_lambda));
            }
            Token::RParen => closed = open.pop().map(|(at, _)| at),
            Token::Arrow => {
                // `x -> ..` and `(x, y) -> ..`, after a parenthesis or a comma.
                let start = match before(1) {
                    Some(Token::Word(_)) => significant.len().checked_sub(1),
                    Some(Token::RParen) => closed,
                    _ => None,
                };
                let begins = start.and_then(|start| start.checked_sub(1)).is_some_and(|at| {
                    matches!(tokens[significant[at]].token, Token::LParen | Token::Comma)
                });
                let is_function =
                    begins && open.last().is_some_and(|(_, takes_lambda)| *takes_lambda);
                if !is_function {
                    tokens[idx].token = Token::CustomBinaryOperator(ARROW.to_string());
                }
            }
            _ => {}
        }
        significant.push(idx);
    }
}

/// Replaces the marked operators with the JSON arrow operator.
pub(crate) fn unmark_operators(statement: &mut impl VisitMut) {
    let _ = visit_expressions_mut(statement, |expr| {
        if let Expr::BinaryOp { op, .. } = expr
            && matches!(op, BinaryOperator::Custom(custom) if custom == ARROW)
        {
            *op = BinaryOperator::Arrow;
        }
        ControlFlow::<()>::Continue(())
    });
}

/// Rewrites a JSON operator, or another engine's function, to a call of a built-in function.
///
/// # Errors
/// When a path has unsupported steps.
pub(crate) fn rewrite_extraction(expr: &Expr) -> Result<Option<Expr>> {
    let (name, args) = match expr {
        Expr::BinaryOp { left, op: BinaryOperator::Arrow, right } => {
            (AS_JSON, vec![left.as_ref(), right.as_ref()])
        }
        Expr::BinaryOp { left, op: BinaryOperator::LongArrow, right } => {
            (AS_TEXT, vec![left.as_ref(), right.as_ref()])
        }
        Expr::BinaryOp {
            left,
            op: op @ (BinaryOperator::HashArrow | BinaryOperator::HashLongArrow),
            right,
        } => {
            let name = if *op == BinaryOperator::HashArrow { AS_JSON } else { AS_TEXT };
            let Some(steps) = path_of_braces(right) else {
                return Ok(extract_by_steps(name, left, right));
            };
            let args = std::iter::once(left.as_ref().clone()).chain(steps);
            return Ok(Some(build::call(name, args)));
        }
        _ if let Some(args) = args_of_call(expr, AS_TYPE).filter(|args| args.len() == 2) => {
            (AS_TYPE, args)
        }
        _ if let Some(args) = args_of_call(expr, AS_KEYS)
            .or_else(|| args_of_call(expr, "json_object_keys"))
            .filter(|args| has_paths(args)) =>
        {
            (AS_KEYS, args)
        }
        Expr::Function(call) => {
            let getter = call.name.to_string().to_lowercase();
            let getter = GETTERS.iter().find(|(alias, _)| *alias == getter);
            let Some(((_, name), args)) = getter.zip(positional_args(call)) else {
                return Ok(None);
            };
            (*name, args)
        }
        _ => return Ok(None),
    };
    let Some((json, keys)) = args.split_first() else { return Ok(None) };
    if let [Expr::Array(paths)] = keys {
        // The binder would accept the list too, but only literal paths may have wildcards.
        let each = paths.elem.iter().map(|path| extract_call(name, json, &[path]));
        let list = build::array(each.collect::<Result<Vec<_>>>()?);
        return Ok(Some(build::case([(build::is_not_null((*json).clone()), list)], None)));
    }
    extract_call(name, json, keys).map(Some)
}

/// Whether the arguments are a document and what may be a path, rather than plain keys.
fn has_paths(args: &[&Expr]) -> bool {
    match args {
        [_, key @ Expr::Value(_)] => text_in(key).is_some_and(is_path),
        _ => args.len() == 2,
    }
}

/// Builds the extraction call for arguments that are keys, positions or paths.
fn extract_call(name: &str, json: &Expr, keys: &[&Expr]) -> Result<Expr> {
    if let (AS_KEYS, [path]) = (name, keys) {
        let found = build::call(COMPUTED_JSON, [json.clone(), (*path).clone()]);
        return Ok(for_each_path(AS_KEYS, found, path));
    }
    if let [key] = keys
        && let Some(path) = path_in(unparenthesized(key))
        && (has_wildcard(path) || counts_from_end(path))
    {
        let name = match name {
            AS_TEXT => TEXT_AT,
            AS_TYPE => TYPE_AT,
            _ if has_wildcard(path) => JSON_MATCHES,
            _ => JSON_AT,
        };
        return Ok(build::call(name, [json.clone(), build::text(path)]));
    }
    let name = match (name, keys) {
        (AS_TYPE, [path]) => {
            return Ok(for_each_path(AS_TYPE, extract_call(AS_JSON, json, keys)?, path));
        }
        (_, [Expr::Value(_)]) => name,
        (AS_JSON, [_]) => COMPUTED_JSON,
        (AS_TEXT, [_]) => COMPUTED_TEXT,
        _ => name,
    };
    // A column may be a struct, as those of JSON files are; `user` is a function to the parser.
    let is_column = match json {
        Expr::Function(function) => matches!(function.args, FunctionArguments::None),
        json => matches!(json, Expr::Identifier(_) | Expr::CompoundIdentifier(_)),
    };
    let mut steps =
        vec![if is_column { build::call(JSON_OF, [json.clone()]) } else { json.clone() }];
    for key in keys {
        match (path_in(key), text_in(key).and_then(|text| text.strip_prefix('/'))) {
            (Some(path), _) => steps.extend(steps_of(path)?),
            (_, Some(pointer)) => steps.extend(pointer.split('/').map(step_of_pointer)),
            _ => steps.push((*key).clone()),
        }
    }
    Ok(build::call(name, steps))
}

/// Applies a function to the JSON that was found at a path, or at each path of a list.
fn for_each_path(function: &str, found: Expr, path: &Expr) -> Expr {
    let of_one = build::call(function, [found.clone()]);
    if matches!(path, Expr::Value(_)) {
        return of_one;
    }
    let each = build::lambda(ITEM, build::call(function, [build::identifier(ITEM)]));
    let of_list = build::call("list_transform", [found, each]);
    build::call(BY_TYPE, [path.clone(), build::text("list"), of_list, of_one])
}

/// The steps of PostgreSQL's `'{a,0,b}'`.
fn path_of_braces(path: &Expr) -> Option<Vec<Expr>> {
    let text = text_in(unparenthesized(path))?;
    let steps = text.trim().strip_prefix('{')?.strip_suffix('}')?.split(',').map(|step| {
        let step = step.trim();
        match step.parse::<u32>() {
            Ok(index) => build::number(index),
            Err(_) => build::text(step),
        }
    });
    Some(steps.collect())
}

/// `json #> steps` for steps that are computed. A list of them becomes a JSON Pointer.
fn extract_by_steps(name: &str, json: &Expr, steps: &Expr) -> Option<Expr> {
    if matches!(steps, Expr::Value(_)) {
        return None;
    }
    let replace = |step: Expr, (from, to): (&str, &str)| {
        build::call("replace", [step, build::text(from), build::text(to)])
    };
    let step = build::cast(build::identifier(ITEM), DataType::Varchar(None));
    let escaped = [("~", "~0"), ("/", "~1")].into_iter().fold(step, replace);
    let each = build::lambda(ITEM, build::call("concat", [build::text("/"), escaped]));
    let parts = build::call("list_transform", [steps.clone(), each]);
    let pointer = build::call("array_to_string", [parts, build::text("")]);
    let path = build::call(BY_TYPE, [steps.clone(), build::text("list"), pointer, steps.clone()]);
    let name = if name == AS_JSON { COMPUTED_JSON } else { COMPUTED_TEXT };
    Some(build::call(name, [json.clone(), path]))
}

/// A step of a JSON Pointer (RFC 6901), such as `/a/0`.
fn step_of_pointer(step: &str) -> Expr {
    match step.parse::<u32>() {
        Ok(index) => build::number(index),
        Err(_) => build::text(step.replace("~1", "/").replace("~0", "~")),
    }
}

/// The JSONPath in a literal such as `$.a.b`.
fn path_in(key: &Expr) -> Option<&str> {
    text_in(key).filter(|text| starts_at_root(text))
}

/// The keys and positions of a path such as `$.a."b c"[0]`.
fn steps_of(path: &str) -> Result<Vec<Expr>> {
    let wrong = || {
        Error::sql(format!("invalid or unsupported JSON path `{path}`"))
            .hint("use keys, indexes and wildcards, such as '$.items[0].name' or '$.\"a key\"'")
    };
    let (mut steps, mut rest) = (Vec::new(), path.strip_prefix('$').unwrap_or_default());
    while !rest.is_empty() {
        if let Some(quoted) = rest.strip_prefix(".\"") {
            let (key, behind) = split_quoted_key(quoted).ok_or_else(wrong)?;
            steps.push(build::text(key));
            rest = behind;
        } else if let Some(named) = rest.strip_prefix('.') {
            let end = named.find(['.', '[']).unwrap_or(named.len());
            let (key, behind) = named.split_at(end);
            if key.is_empty() || key.contains(['*', '"', '?', '(']) {
                return Err(wrong());
            }
            steps.push(build::text(key));
            rest = behind;
        } else {
            let (position, behind) =
                rest.strip_prefix('[').and_then(|rest| rest.split_once(']')).ok_or_else(wrong)?;
            if position.is_empty() || !position.bytes().all(|byte| byte.is_ascii_digit()) {
                return Err(wrong());
            }
            steps.push(build::number(position));
            rest = behind;
        }
    }
    Ok(steps)
}
