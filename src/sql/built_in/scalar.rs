//! Arithmetic, conditional and utility functions.

use datafusion::sql::sqlparser::ast::BinaryOperator::{
    BitwiseAnd, BitwiseOr, Divide, Lt, Minus, Modulo, NotEq, Plus,
};
use datafusion::sql::sqlparser::ast::Expr;
use swath_common::error::{Error, ErrorCode, Result};

use super::parts::{
    bigint, binary, boolean, call, choose, double, floor, is_known, minus_one, null, number,
    subscript, text,
};
use crate::ast::build;

/// PostgreSQL's tests of privileges on whole objects. Everybody has all of them.
const PRIVILEGE_TESTS: [&str; 11] = [
    "has_any_column_privilege",
    "has_database_privilege",
    "has_foreign_data_wrapper_privilege",
    "has_function_privilege",
    "has_language_privilege",
    "has_schema_privilege",
    "has_sequence_privilege",
    "has_server_privilege",
    "has_table_privilege",
    "has_tablespace_privilege",
    "pg_has_role",
];

pub(super) fn define(name: &str, args: &[&Expr]) -> Option<Expr> {
    const FAILED: &str = "assertion failed";
    Some(match (name, args) {
        ("assert_true", [condition]) => choose(condition, &null(), &call("error", [&text(FAILED)])),
        ("assert_true", [condition, message]) => {
            let message = call("concat_ws", [&text(": "), &text(FAILED), message]);
            choose(condition, &null(), &call("error", [&message]))
        }
        ("enum_first", [x]) => subscript(&call("enum_range", [x]), &number(1)),
        ("enum_last", [x]) => subscript(&call("enum_range", [x]), &minus_one()),
        ("fdiv", [a, b]) => floor(&binary(&double(a), Divide, &double(b))),
        ("fmod", [a, b]) => floored_remainder(&double(a), &double(b)),
        ("has_column_privilege", [_, _, _] | [_, _, _, _]) => boolean(true),
        ("if", [condition, a, b]) => choose(condition, a, b),
        ("ifnull", [a, b]) => call("coalesce", [a, b]),
        ("mod", [a, b]) => binary(a, Modulo, b),
        ("nvl2", [tested, a, b]) => choose(&is_known(tested), a, b),
        ("round_even", [x, digits]) => {
            call("round", [&call("swath_break_ties", [x, digits]), digits])
        }
        ("sign", [x]) => bigint(&call("signum", [&double(x)])),
        ("uuid_extract_timestamp", [x]) => {
            call("at_time_zone", [&call("swath_uuid_time", [x]), &text("UTC")])
        }
        ("xor", [a, b]) => binary(&binary(a, BitwiseOr, b), Minus, &binary(a, BitwiseAnd, b)),
        (_, [_, _] | [_, _, _]) if PRIVILEGE_TESTS.contains(&name) => boolean(true),
        _ => return None,
    })
}

/// The remainder that has the sign of the divisor.
fn floored_remainder(dividend: &Expr, divisor: &Expr) -> Expr {
    let rest = binary(dividend, Modulo, divisor);
    let is_negative = |value: &Expr| binary(value, Lt, &number(0));
    let signs_differ = binary(&is_negative(&rest), NotEq, &is_negative(divisor));
    let needs_shift = build::and(binary(&rest, NotEq, &number(0)), signs_differ);
    choose(&needs_shift, &binary(&rest, Plus, divisor), &rest)
}

/// `switch([key, ] MAP {..} [, default])` is a CASE. Without a key, the keys of the map are
/// conditions.
pub(super) fn define_switch(args: &[&Expr]) -> Result<Expr> {
    let (key, branches, default) = match args {
        [Expr::Map(map), rest @ ..] if rest.len() <= 1 => (None, map, rest.first()),
        [key, Expr::Map(map), rest @ ..] if rest.len() <= 1 => (Some(*key), map, rest.first()),
        _ => {
            return Err(Error::sql("`switch` requires its cases as a map literal")
                .with_code(ErrorCode::UndefinedFunction)
                .hint("example: switch(x, MAP {1: 'one', 2: 'two'}, 'many')"));
        }
    };
    let default = default.copied().cloned();
    if branches.entries.is_empty() {
        return Ok(default.unwrap_or_else(null));
    }
    let branches = branches.entries.iter().map(|entry| (*entry.key.clone(), *entry.value.clone()));
    Ok(build::case_of(key.cloned(), branches, default))
}
