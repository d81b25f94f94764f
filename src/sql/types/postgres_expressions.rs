//! Operators and functions that have another meaning in PostgreSQL.
//!
//! postgres_fdw sends the parts of a query that it expects any server to evaluate alike, and does
//! not check the results. Each such expression gets the meaning of PostgreSQL, or is an error.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    AccessExpr, BinaryOperator, DataType, ExactNumberInfo, Expr, Function, FunctionArguments,
    Ident, Subscript, Visit,
};
use swath_common::error::{Error, Result};
use swath_functions::operators::POSTGRES_DIVIDE;

use crate::ast::build;
use crate::ast::inspect::{arguments, positional, text_in};
use crate::ast::visit::{flow, has, result, visit_expressions_mut};
use crate::binder::identifiers::written_name;
use crate::statement::Statement;

/// The escapes of PostgreSQL's regular expressions with their replacements, in the order of use.
const REGEX_ESCAPES: [(&str, &str); 5] =
    [(r"\\", r"\x5c"), (r"\B", r"\x5c"), (r"\b", r"\x08"), (r"\y", r"\b"), (r"\Y", r"\B")];
const DOT_MATCHES_NEWLINE: &str = "(?s)";
const ITEM: &str = "swath_item";

pub fn adapt(statement: &mut Statement) -> Result<()> {
    // Its text is stored, and so must mean the same in every session.
    if statement.is_definition() {
        return Ok(());
    }
    let visited: ControlFlow<Error> = visit_expressions_mut(statement, |it| flow(adapt_expr(it)));
    result(visited)
}

fn adapt_expr(expr: &mut Expr) -> Result<()> {
    use BinaryOperator::{Divide, PGRegexIMatch, PGRegexMatch, PGRegexNotIMatch, PGRegexNotMatch};
    match expr {
        Expr::BinaryOp { op: op @ Divide, .. } => *op = division(),
        Expr::BinaryOp {
            op: PGRegexMatch | PGRegexIMatch | PGRegexNotMatch | PGRegexNotIMatch,
            right,
            ..
        } => **right = adapt_pattern(right),
        // Unlike this syntax, the function does not count a negative start from the end.
        Expr::Substring { expr: text, substring_from: Some(from), substring_for, .. } => {
            let mut args = vec![Expr::clone(text), Expr::clone(from)];
            args.extend(substring_for.as_deref().cloned());
            *expr = build::call("substring", args);
        }
        Expr::CompoundFieldAccess { access_chain, .. } => {
            for access in access_chain {
                match access {
                    AccessExpr::Subscript(Subscript::Index { index }) => raise_to(index, 0)?,
                    AccessExpr::Subscript(Subscript::Slice {
                        lower_bound, upper_bound, ..
                    }) => {
                        lower_bound.iter_mut().try_for_each(|bound| raise_to(bound, 1))?;
                        upper_bound.iter_mut().try_for_each(|bound| raise_to(bound, 0))?;
                    }
                    AccessExpr::Dot(_) => {}
                }
            }
        }
        // A floating-point number gives the digits that it prints.
        Expr::Cast { expr: value, data_type: DataType::Numeric(_), .. }
            if !matches!(**value, Expr::Value(_)) =>
        {
            **value = build::varchar(Expr::clone(value));
        }
        Expr::Cast {
            expr: value,
            data_type: DataType::Timestamp(Some(0..6), _) | DataType::Time(Some(0..6), _),
            ..
        } if !matches!(**value, Expr::Value(_)) => {
            return Err(differs("a cast that rounds seconds"));
        }
        Expr::Function(call) => {
            if let Some(adapted) = adapt_call(call)? {
                *expr = adapted;
            }
        }
        _ => {}
    }
    Ok(())
}

fn adapt_call(call: &Function) -> Result<Option<Expr>> {
    let name = written_name(&call.name).to_lowercase();
    let args: Vec<&Expr> = arguments(call).iter().filter_map(positional).collect();
    let copies = || args.iter().copied().cloned();
    Ok(Some(match (name.as_str(), args.as_slice()) {
        ("avg", &[value]) => {
            check_copyable(call)?;
            let one = build::cast(build::number(1), DataType::Numeric(ExactNumberInfo::None));
            // As a wide decimal, the sum cannot overflow.
            let sum = with_argument(call, "sum", divide(value.clone(), one));
            divide(sum, with_argument(call, "count", value.clone()))
        }
        // A `numeric` arrives with a second argument.
        ("round", &[value]) => {
            let value = build::cast(value.clone(), DataType::DoublePrecision);
            build::call("round_even", [value, build::number(0)])
        }
        ("array_length", _) => {
            build::call("nullif", [build::call(&name, copies()), build::number(0)])
        }
        ("array_remove", &[list, item]) => {
            let stays = Expr::IsDistinctFrom(build::identifier(ITEM).into(), item.clone().into());
            build::call("array_filter", [list.clone(), build::lambda(ITEM, stays)])
        }
        ("array_replace", _) => build::call("array_replace_all", copies()),
        ("sha256", _) => build::call("unhex", [build::call(&name, copies())]),
        ("array_dims" | "array_ndims" | "to_hex", _) => return Err(differs(&format!("`{name}`"))),
        (_, &[_, pattern, ..]) if name.starts_with("regexp_") => {
            let options = args.iter().skip(if name == "regexp_replace" { 3 } else { 2 });
            let mut flags = options.copied().filter_map(constant).flat_map(str::chars);
            if let Some(flag) = flags.find(|flag| !"cgi".contains(*flag)) {
                return Err(differs(&format!("the flag '{flag}' of `{name}`")));
            }
            let mut adapted: Vec<Expr> = copies().collect();
            adapted[1] = adapt_pattern(pattern);
            build::call(&name, adapted)
        }
        _ => return Ok(None),
    }))
}

/// Another aggregate with the DISTINCT and FILTER clauses of a call.
fn with_argument(call: &Function, name: &str, value: Expr) -> Expr {
    let mut call = Function { name: Ident::new(name).into(), ..call.clone() };
    if let FunctionArguments::List(list) = &mut call.args {
        list.args = vec![build::argument(value)];
    }
    Expr::Function(call)
}

fn division() -> BinaryOperator {
    BinaryOperator::Custom(POSTGRES_DIVIDE.to_string())
}

fn divide(left: Expr, right: Expr) -> Expr {
    build::nested(build::binary(left, division(), right))
}

/// Keeps a negative subscript from counting from the end.
fn raise_to(subscript: &mut Expr, least: u8) -> Result<()> {
    check_copyable(&*subscript)?;
    let is_less = build::binary(subscript.clone(), BinaryOperator::Lt, build::number(least));
    *subscript = build::case([(is_less, build::number(least))], Some(subscript.clone()));
    Ok(())
}

/// Keeps nested copies of expressions from growing exponentially.
fn check_copyable(expr: &impl Visit) -> Result<()> {
    const NODES_MAX: usize = 1000;
    let mut count = 0;
    let is_large = has(expr, |_| {
        count += 1;
        count > NODES_MAX
    });
    if is_large { Err(differs("an expression of this size")) } else { Ok(()) }
}

fn constant(expr: &Expr) -> Option<&str> {
    match expr {
        Expr::Cast { expr, data_type: DataType::Text, .. } => text_in(expr),
        other => text_in(other),
    }
}

fn adapt_pattern(pattern: &Expr) -> Expr {
    let escapes = REGEX_ESCAPES.into_iter();
    if let Some(text) = constant(pattern) {
        let text = format!("{DOT_MATCHES_NEWLINE}{text}");
        return build::text(escapes.fold(text, |text, (from, to)| text.replace(from, to)));
    }
    let flag = build::text(DOT_MATCHES_NEWLINE);
    let text = build::binary(flag, BinaryOperator::StringConcat, pattern.clone());
    escapes.fold(text, |text, (from, to)| {
        build::call("replace", [text, build::text(from), build::text(to)])
    })
}

fn differs(what: &str) -> Error {
    Error::unsupported(format!("{what} in a query from postgres_fdw"))
        .hint("to evaluate it in PostgreSQL, read the table as (SELECT * FROM t OFFSET 0)")
}
