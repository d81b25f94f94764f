//! Functions of strings, blobs and regular expressions.

use datafusion::sql::sqlparser::ast::BinaryOperator::{Eq, StringConcat};
use datafusion::sql::sqlparser::ast::{DataType, Expr};
use swath_functions::string::regexp_extract::NAMED_GROUPS;

use super::parts::{binary, call, cast, choose, minus_one, number, text, transform, varchar};
use crate::ast::build;

pub(super) fn define(name: &str, args: &[&Expr]) -> Option<Expr> {
    Some(match (name, args) {
        ("bar", [x, low, high]) => call("bar", [x, low, high, &number(80)]),
        ("decode", [x]) => call("arrow_cast", [&cast(x, DataType::Blob(None)), &text("Utf8View")]),
        ("encode", [x]) => call("arrow_cast", [&varchar(x), &text("Binary")]),
        ("from_base64", [x]) => call("decode", [x, &text("base64")]),
        ("not_ilike_escape", [x, pattern, escape]) => {
            build::not(call("ilike_escape", [x, pattern, escape]))
        }
        ("not_like_escape", [x, pattern, escape]) => {
            build::not(call("like_escape", [x, pattern, escape]))
        }
        ("regexp_extract" | "regexp_extract_all", [_, _, Expr::Array(names), ..]) => {
            extract_named_groups(name, args, &names.elem)
        }
        ("regexp_full_match", [x, pattern]) => {
            let start = binary(&text("^(?:"), StringConcat, &call("swath_from_re2", [pattern]));
            call("regexp_like", [x, &binary(&start, StringConcat, &text(")$"))])
        }
        ("regexp_full_match", [x, pattern, options]) => {
            call("regexp_full_match", [x, &call("swath_regexp_options", [pattern, options])])
        }
        ("regexp_split_to_table", [x, pattern]) => {
            call("unnest", [&call("regexp_split_to_array", [x, pattern])])
        }
        ("sha256", [x]) => call("encode", [&call("digest", [x, &text("sha256")]), &text("hex")]),
        ("to_base64", [x]) => call("encode", [x, &text("base64pad")]),
        ("unicode", [x]) => {
            let is_empty = binary(&varchar(x), Eq, &text(""));
            choose(&is_empty, &cast(&minus_one(), DataType::Integer(None)), &call("ascii", [x]))
        }
        _ => return None,
    })
}

/// `regexp_extract(string, pattern, ['a', 'b'] [, options])` is a struct with one field per group,
/// and the same call of `regexp_extract_all` a list of such structs.
fn extract_named_groups(function: &str, args: &[&Expr], names: &[Expr]) -> Expr {
    let group = |idx: usize| {
        let mut args = Vec::from_iter(args.iter().copied().cloned());
        args[2] = number(idx + 1);
        build::call(function, args)
    };
    let record = |value: &dyn Fn(usize) -> Expr| {
        let fields = names.iter().enumerate().flat_map(|(idx, name)| [name.clone(), value(idx)]);
        build::call("named_struct", fields)
    };
    if function == "regexp_extract" {
        return call(NAMED_GROUPS, [&record(&group)]);
    }
    let matches = build::call("arrays_zip", (0..names.len()).map(group));
    transform(&matches, |found| record(&|idx| call("struct_extract", [found, &number(idx + 1)])))
}
