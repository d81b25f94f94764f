//! Functions of lists, structs, maps and JSON documents.

use datafusion::sql::sqlparser::ast::BinaryOperator::{Eq, Gt};
use datafusion::sql::sqlparser::ast::{CastKind, DataType, Expr};
use swath_common::error::{Error, ErrorCode, Result};
use swath_functions::list::aggregate::{AGGREGATES, QUANTILE};

use super::aliases;
use super::parts::{
    are_known, bigint, binary, boolean, by_type, call, empty_slice, is_known, minus_one, number,
    subscript, text, transform, varchar, when, without_nulls,
};
use crate::ast::build;
use crate::ast::inspect::text_in;

pub(super) fn define(name: &str, args: &[&Expr]) -> Option<Expr> {
    define_for_lists(name, args).or_else(|| define_for_records(name, args))
}

fn define_for_lists(name: &str, args: &[&Expr]) -> Option<Expr> {
    let nulls_last = || text("NULLS LAST");
    Some(match (name, args) {
        ("array_distinct", [list]) => {
            without_nulls(&call("array_union", [list, &empty_slice(list)]))
        }
        ("array_sort", [list]) => call("array_sort", [list, &text("ASC"), &nulls_last()]),
        ("array_sort", [list, direction]) => call("array_sort", [list, direction, &nulls_last()]),
        ("generate_subscripts", [list, dimension]) => {
            let length = call("array_length", [list, dimension]);
            call("unnest", [&call("generate_series", [&number(1), &length])])
        }
        ("list_any_value", [list]) => call("array_element", [&without_nulls(list), &number(1)]),
        ("list_approx_count_distinct", [list]) => bigint(&call("list_unique", [list])),
        ("list_count", [list]) => call("array_length", [&without_nulls(list)]),
        ("list_first", [list]) => subscript(list, &number(1)),
        ("list_last", [list]) => subscript(list, &minus_one()),
        ("list_reverse_sort", [list]) => call("array_sort", [list, &text("DESC"), &nulls_last()]),
        ("list_reverse_sort", [list, nulls]) => call("array_sort", [list, &text("DESC"), nulls]),
        ("list_string_agg", [list]) => call("list_string_agg", [list, &text(",")]),
        ("list_string_agg", [list, separator]) => {
            let has_values = binary(&call("list_count", [list]), Gt, &number(0));
            when(&has_values, &call("array_to_string", [list, separator]))
        }
        ("list_unique", [list]) => call("array_length", [&call("array_distinct", [list])]),
        _ => return None,
    })
}

fn define_for_records(name: &str, args: &[&Expr]) -> Option<Expr> {
    Some(match (name, args) {
        ("element_at" | "map_extract", [map, key]) => {
            let found = (call("map_contains", [map, key]), build::array([subscript(map, key)]));
            build::case([found, (is_known(map), build::array([]))], None)
        }
        ("json_array_length", [json]) => json_array_length(json),
        ("json_array_length", [json, path]) => {
            let found = call("swath_json_extract", [&call("swath_json_of", [json]), path]);
            by_type(path, "list", &transform(&found, json_array_length), &json_array_length(&found))
        }
        ("json_valid", [value]) => {
            let mut parsed = build::cast((*value).clone(), DataType::JSON);
            if let Expr::Cast { kind, .. } = &mut parsed {
                *kind = CastKind::TryCast;
            }
            when(&is_known(value), &is_known(&parsed))
        }
        ("map_contains", [map, key]) => call("array_has", [&call("map_keys", [map]), key]),
        ("map_contains_entry", [map, key, value]) => {
            let has_key = call("coalesce", [&call("map_contains", [map, key]), &boolean(false)]);
            let found = Box::new(subscript(map, key));
            let has_value = Expr::IsNotDistinctFrom(found, Box::new((*value).clone()));
            when(&is_known(map), &build::and(has_key, has_value))
        }
        ("map_contains_value", [map, value]) => {
            call("array_has", [&call("map_values", [map]), value])
        }
        ("map_extract_value" | "struct_extract", [record, key]) => subscript(record, key),
        ("struct_contains", [record, value]) => {
            when(&are_known(record, value), &is_known(&call("struct_position", [record, value])))
        }
        ("struct_extract_at", [record, position]) => {
            subscript(&call("struct_values", [record]), position)
        }
        _ => return None,
    })
}

/// The test of the first character spares most arrays a second parse.
fn json_array_length(json: &Expr) -> Expr {
    let length = bigint(&call("json_length", [&varchar(json)]));
    let starts_array = Expr::Like {
        negated: false,
        any: false,
        expr: Box::new(call("ltrim", [&varchar(json)])),
        pattern: Box::new(text("[%")),
        escape_char: None,
    };
    let is_array = binary(&call("json_type", [json]), Eq, &text("ARRAY"));
    let branches =
        [(starts_array, length.clone()), (is_array, length), (is_known(json), number(0))];
    build::case(branches, None)
}

/// `list_aggregate(x, 'sum')` is `list_sum(x)`. `name` is the spelling in the call.
pub(super) fn define_list_aggregate(name: &str, args: &[&Expr]) -> Result<Option<Expr>> {
    let [list, aggregate @ Expr::Value(_), rest @ ..] = args else { return Ok(None) };
    let aggregate = text_in(aggregate).unwrap_or_default().to_lowercase();
    let function = match aggregate.as_str() {
        "group_concat" | "listagg" => "list_string_agg".to_string(),
        other => format!("list_{other}"),
    };
    let args = [&[*list], rest].concat();
    let has_kernel = match rest {
        [] => AGGREGATES.contains(&aggregate.as_str()) || aliases::resolve(&function).is_some(),
        [_] => aggregate == QUANTILE,
        _ => false,
    };
    if !has_kernel && define_for_lists(&function, &args).is_none() {
        return Err(Error::sql(format!("{name} does not support the aggregate '{aggregate}'"))
            .with_code(ErrorCode::InvalidParameterValue)
            .hint(
                "use 'sum', 'avg', 'median', 'min', 'max', 'count', 'string_agg' or 'any_value'",
            ));
    }
    Ok(Some(build::call(&function, args.into_iter().cloned())))
}
