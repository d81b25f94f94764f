//! Aggregates. The clauses of a call, such as FILTER and OVER, go to each aggregate in its
//! definition.

use datafusion::sql::sqlparser::ast::BinaryOperator::{Divide, Multiply, StringConcat};
use datafusion::sql::sqlparser::ast::{
    DataType, DuplicateTreatment, Expr, FunctionArgumentClause, FunctionArguments, OrderByExpr,
};

use super::parts::{
    are_known, binary, boolean, call, cast, double, field, is_known, number, record, text,
    transform, varchar,
};
use crate::ast::build;

/// `mode` with an ORDER BY, which decides between values that are equally frequent.
pub(super) const MODE_IN_ORDER: &str = "swath_mode_in_order";
/// `quantile_disc` over values in descending order.
pub(super) const QUANTILE_FROM_ABOVE: &str = "swath_quantile_from_above";

pub(super) fn define(name: &str, args: &[&Expr]) -> Option<Expr> {
    Some(match (name, args) {
        ("any_value", [x]) => filtered(call("first_value", [x]), is_known(x)),
        ("approx_quantile", [x, fraction]) => {
            let mut estimate = build::function("approx_percentile_cont", [(*fraction).clone()]);
            estimate.within_group.push(sort_key(x, Direction::Ascending));
            Expr::Function(estimate)
        }
        ("approx_top_k", [x, count]) => {
            let entries = call("map_entries", [&call("histogram", [x])]);
            let counted = transform(&entries, |entry| {
                record([("n", &field(entry, "value")), ("x", &field(entry, "key"))])
            });
            transform(&head(&sorted(&counted, Direction::Descending), count), |it| field(it, "x"))
        }
        ("count_if", [condition]) => filtered(build::count_star(), (*condition).clone()),
        ("count_star", []) => build::count_star(),
        ("favg", [x]) => call("avg", [&double(x)]),
        ("first", [x]) => call("first_value", [x]),
        ("fsum", [x]) => call("sum", [&double(x)]),
        ("geomean", [x]) => call("exp", [&call("avg", [&call("ln", [&double(x)])])]),
        ("histogram" | "histogram_exact", [x, bins]) => {
            call("swath_all_bins", [&call("histogram", [&find_bin(name, x, bins)]), bins])
        }
        ("json_group_array", [x]) => join_json("[", &json_text(x), "]"),
        ("json_group_object", [key, value]) => {
            let key = call("to_json", [&varchar(key)]);
            join_json("{", &call("concat", [&key, &text(":"), &json_text(value)]), "}")
        }
        ("json_group_structure", [x]) => {
            let documents = call("json_group_array", [&call("json", [x])]);
            call("json_get_json", [&call("json_structure", [&documents]), &number(0)])
        }
        ("last", [x]) => call("last_value", [x]),
        ("listagg", [x]) => call("string_agg", [x, &text("")]),
        ("lttb", [x, y, count]) => {
            let point = call("named_struct", [&text("x"), x, &text("y"), y]);
            call("swath_lttb", [&filtered(call("array_agg", [&point]), are_known(x, y)), count])
        }
        ("max", [x, count]) => head(&ordered(known_values(x), x, Direction::Descending), count),
        ("min", [x, count]) => head(&ordered(known_values(x), x, Direction::Ascending), count),
        (MODE_IN_ORDER, [x]) => call("swath_first_mode", [&known_values(x)]),
        ("product", [x]) => call("swath_product", [&double(x)]),
        ("quantile_cont", [x, fraction]) => call("percentile_cont", [x, fraction]),
        ("quantile_disc" | QUANTILE_FROM_ABOVE, [x, fraction]) => {
            let is_from_above = boolean(name == QUANTILE_FROM_ABOVE);
            call("swath_quantile_disc", [&known_values(x), fraction, &is_from_above])
        }
        ("regr_count", [y, x]) => count_pairs(&double(y), y, x),
        // The third argument is the size of the sample, but the result is exact.
        ("reservoir_quantile", [x, fraction, _]) => call("reservoir_quantile", [x, fraction]),
        ("reservoir_quantile", [x, fraction]) => {
            call("swath_quantile_lower", [&known_values(x), fraction, &boolean(false)])
        }
        ("string_agg", [x]) => call("string_agg", [x, &text(",")]),
        ("weighted_avg", [x, weight]) => {
            let total = call("sum", [&binary(x, Multiply, weight)]);
            binary(&total, Divide, &filtered(call("sum", [weight]), is_known(x)))
        }
        _ => return define_by_key(name, args),
    })
}

/// `arg_max`, `arg_min` and their variants, which pick values by a key.
fn define_by_key(name: &str, args: &[&Expr]) -> Option<Expr> {
    let (direction, variant) = split_direction(name)?;
    let first_in_list = |value: &Expr, key| {
        ordered(call("first_value", [&build::array([value.clone()])]), key, direction)
    };
    Some(match (variant, args) {
        ("", [value, key]) => {
            filtered(ordered(call("first_value", [value]), key, direction), are_known(key, value))
        }
        ("", [value, key, count]) => {
            let values = ordered(call("array_agg", [value]), key, direction);
            head(&filtered(values, are_known(key, value)), count)
        }
        ("_null", [value, key]) => {
            call("array_element", [&filtered(first_in_list(value, key), is_known(key)), &number(1)])
        }
        ("_nulls_last", [value, key]) => {
            call("array_element", [&first_in_list(value, key), &number(1)])
        }
        ("_nulls_last", [value, key, count]) => {
            head(&ordered(call("array_agg", [value]), key, direction), count)
        }
        _ => return None,
    })
}

/// The definition for a call with DISTINCT, where the ordinary one would remove the wrong repeats:
/// that of `weighted_avg` would remove repeated products instead of repeated rows.
pub(super) fn define_distinct(name: &str, args: &[&Expr]) -> Option<Expr> {
    Some(match (name, args) {
        ("histogram" | "histogram_exact", [x, bins]) => {
            let found = transform(&call("array_agg", [x]), |value| find_bin(name, value, bins));
            call("swath_all_bins", [&call("list_histogram", [&found]), bins])
        }
        ("regr_count", [y, x]) => {
            count_pairs(&record([("y", &double(y)), ("x", &double(x))]), y, x)
        }
        ("weighted_avg", [x, weight]) => {
            let rows = call("array_agg", [&record([("x", x), ("w", weight)])]);
            let products =
                transform(&rows, |it| binary(&field(it, "x"), Multiply, &field(it, "w")));
            let weights = transform(&filtered(rows, is_known(x)), |it| field(it, "w"));
            binary(&call("list_sum", [&products]), Divide, &call("list_sum", [&weights]))
        }
        (_, [value, key, count]) => {
            let (direction, variant) = split_direction(name)?;
            let rows = match variant {
                "" => {
                    let row = record([("b", key), ("a", value)]);
                    filtered(call("array_agg", [&row]), are_known(key, value))
                }
                "_nulls_last" => {
                    let rank = match direction {
                        Direction::Ascending => build::is_null((*key).clone()),
                        Direction::Descending => is_known(key),
                    };
                    call("array_agg", [&record([("rank", &rank), ("b", key), ("a", value)])])
                }
                _ => return None,
            };
            transform(&head(&sorted(&rows, direction), count), |row| field(row, "a"))
        }
        _ => return None,
    })
}

/// The definition for a call whose window has an order or a frame. An estimate would read all
/// registers of its sketch for each row, and take far longer than the exact count.
pub(super) fn define_over_frames(name: &str, args: &[&Expr]) -> Option<Expr> {
    let ("approx_distinct" | "approx_count_distinct", [x]) = (name, args) else { return None };
    let mut count = build::function("count", [(*x).clone()]);
    if let FunctionArguments::List(list) = &mut count.args {
        list.duplicate_treatment = Some(DuplicateTreatment::Distinct);
    }
    Some(cast(&Expr::Function(count), DataType::UBigInt))
}

/// Counts a value in the rows in which two numbers are known.
fn count_pairs(counted: &Expr, y: &Expr, x: &Expr) -> Expr {
    let count = filtered(call("count", [counted]), are_known(&double(y), &double(x)));
    cast(&count, DataType::UBigInt)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    Ascending,
    Descending,
}

/// The order in which `arg_max` or `arg_min` takes rows, and the rest of its name.
fn split_direction(name: &str) -> Option<(Direction, &str)> {
    let largest = name.strip_prefix("arg_max").map(|rest| (Direction::Descending, rest));
    largest.or_else(|| Some((Direction::Ascending, name.strip_prefix("arg_min")?)))
}

/// A key with NULLs last.
fn sort_key(value: &Expr, direction: Direction) -> OrderByExpr {
    let mut key = build::sort_key(value.clone());
    key.options.asc = Some(direction == Direction::Ascending);
    key.options.nulls_first = Some(false);
    key
}

/// Adds an ORDER BY to a call.
fn ordered(mut aggregate: Expr, key: &Expr, direction: Direction) -> Expr {
    if let Expr::Function(call) = &mut aggregate
        && let FunctionArguments::List(list) = &mut call.args
    {
        list.clauses.push(FunctionArgumentClause::OrderBy(vec![sort_key(key, direction)]));
    }
    aggregate
}

/// Adds a FILTER to a call.
fn filtered(mut aggregate: Expr, condition: Expr) -> Expr {
    if let Expr::Function(call) = &mut aggregate {
        call.filter = Some(Box::new(condition));
    }
    aggregate
}

fn known_values(value: &Expr) -> Expr {
    filtered(call("array_agg", [value]), is_known(value))
}

fn sorted(list: &Expr, direction: Direction) -> Expr {
    let direction = text(if direction == Direction::Ascending { "ASC" } else { "DESC" });
    call("array_sort", [list, &direction])
}

fn head(list: &Expr, count: &Expr) -> Expr {
    call("array_slice", [list, &number(1), &call("swath_top_count", [count])])
}

fn find_bin(histogram: &str, value: &Expr, bins: &Expr) -> Expr {
    call(
        if histogram == "histogram" { "swath_upper_bin" } else { "swath_exact_bin" },
        [value, bins],
    )
}

fn json_text(value: &Expr) -> Expr {
    call("coalesce", [&call("to_json", [value]), &text("null")])
}

/// The document that has a member from each row between two brackets.
fn join_json(opening: &str, member: &Expr, closing: &str) -> Expr {
    let start = binary(&text(opening), StringConcat, &call("string_agg", [member, &text(",")]));
    call("swath_json", [&binary(&start, StringConcat, &text(closing))])
}
