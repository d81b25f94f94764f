//! The parts of dates, times and intervals: `year`, `date_part` and their kin.

use datafusion::sql::sqlparser::ast::BinaryOperator::{
    DuckIntegerDivide, Eq, Gt, Modulo, Multiply, Plus,
};
use datafusion::sql::sqlparser::ast::Expr;
use swath_functions::datetime::parts::{KERNEL_PARTS, PART_NAME, canonical_date_part};

use super::parts::{bigint, binary, call, choose, double, floor, number, text};
use crate::ast::build;
use crate::ast::inspect::text_in;

/// The parts that the kernel of `date_part` lacks. Each is a function of the same name.
const COMPOSED_PARTS: [&str; 9] = [
    "decade",
    "century",
    "millennium",
    "era",
    "julian",
    "yearweek",
    "timezone",
    "timezone_hour",
    "timezone_minute",
];

pub(super) fn define(name: &str, args: &[&Expr]) -> Option<Expr> {
    let time = match (name, args) {
        ("date_part" | "datepart", [part, time]) => return define_date_part(part, time),
        (_, [time]) => *time,
        _ => return None,
    };
    let part = |name: &str| call("date_part", [&text(name), time]);
    let divide = |value: &Expr, divisor: u32| binary(value, DuckIntegerDivide, &number(divisor));
    Some(match name {
        "day" | "hour" | "isoyear" | "microsecond" | "millisecond" | "minute" | "month"
        | "quarter" | "week" | "year" => bigint(&part(name)),
        "epoch" | "nanosecond" => part(name),
        "century" => count_periods(time, 100),
        "dayofweek" => bigint(&part("dow")),
        "dayofyear" => bigint(&part("doy")),
        "decade" => divide(&call("year", [time]), 10),
        "era" => bigint(&binary(&call("year", [time]), Gt, &number(0))),
        "isodow" => {
            let shifted = bigint(&binary(&part("dow"), Plus, &number(6)));
            binary(&binary(&shifted, Modulo, &number(7)), Plus, &number(1))
        }
        "julian" => call("swath_julian", [time]),
        "millennium" => count_periods(time, 1000),
        "second" => bigint(&floor(&double(&part("second")))),
        "timezone" => call("swath_timezone", [time]),
        "timezone_hour" => divide(&call("timezone", [time]), 3600),
        "timezone_minute" => divide(&binary(&call("timezone", [time]), Modulo, &number(3600)), 60),
        "yearweek" => {
            bigint(&binary(&binary(&part("isoyear"), Multiply, &number(100)), Plus, &part("week")))
        }
        _ => return None,
    })
}

/// The century or the millennium of a date, from 1, or the whole ones in an interval.
fn count_periods(time: &Expr, year_count: u32) -> Expr {
    let is_interval = binary(&call("typeof", [time]), Eq, &text("INTERVAL"));
    let shift = choose(&is_interval, &number(0), &number(year_count - 1));
    binary(&binary(&call("year", [time]), Plus, &shift), DuckIntegerDivide, &number(year_count))
}

/// `None` for a literal that the kernel takes. A part that is computed for each row becomes a CASE
/// with one call per part, so that it has exactly the meaning of the literal.
fn define_date_part(part: &Expr, time: &Expr) -> Option<Expr> {
    if let Some(written) = text_in(part) {
        let part = canonical_date_part(written);
        return COMPOSED_PARTS.contains(&part.as_str()).then(|| call(&part, [time]));
    }
    let extract = |part: &Expr| call("date_part", [part, time]);
    if let Expr::Array(parts) = part {
        let fields = parts.elem.iter().flat_map(|part| [part.clone(), extract(part)]);
        return Some(build::call("named_struct", fields));
    }
    let names = [&KERNEL_PARTS[..], &COMPOSED_PARTS[..]].concat();
    let branches = names.iter().map(|name| (text(*name), double(&extract(&text(*name)))));
    let name = call(PART_NAME, [part, &text(names.join(","))]);
    Some(build::case_of(Some(name), branches, None))
}
