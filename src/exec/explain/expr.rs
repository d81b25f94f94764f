//! Expression formatting for EXPLAIN: turns DataFusion's display names of expressions back into
//! SQL.

use std::borrow::Cow;
use std::sync::LazyLock;

use datafusion::arrow::array::types::{Decimal128Type, DecimalType};
use datafusion::physical_expr::PhysicalSortExpr;
use regex::{Captures, Regex};
use swath_functions::registry::{Property, has_property};

/// Column indices: `region@0`.
static INDEXES: LazyLock<Regex> = LazyLock::new(|| regex("@[0-9]+"));
/// Literals with their types: `Int64(1)`, `Utf8("a")`, `Decimal128(Some(15),2,1)`.
static LITERALS: LazyLock<Regex> = LazyLock::new(|| {
    regex(concat!(
        r"(?-u:\b)(?:Decimal128\(Some\((?<digits>-?[0-9]+)\),(?<precision>[0-9]+),(?<scale>[0-9]+)\)",
        r#"|[A-Z][A-Za-z0-9]+\((?:"(?<text>[^"]*)"|(?<plain>-?[0-9][0-9.eE+-]*|NULL|true|false))\))"#
    ))
});
/// Windows: `sum(x) PARTITION BY [a] ORDER BY [b] ROWS BETWEEN 1 PRECEDING AND CURRENT ROW`.
static WINDOWS: LazyLock<Regex> = LazyLock::new(|| {
    regex(concat!(
        r"(?: PARTITION BY \[(?<keys>.*?)\])?(?: ORDER BY \[(?<order>.*?)\])?",
        r" (?<frame>(?:ROWS|RANGE|GROUPS) BETWEEN (?:UNBOUNDED|CURRENT|[^ ]+) (?:PRECEDING|FOLLOWING|ROW)",
        r" AND (?:UNBOUNDED|CURRENT|[^ ]+) (?:PRECEDING|FOLLOWING|ROW))"
    ))
});
/// Qualifiers of generated table names: `__swath_1.amount`, `__scalar_sq_2.total`.
static TABLES: LazyLock<Regex> = LazyLock::new(|| {
    regex(r"(?-u:\b)(?:__swath_[0-9]+|__(?:scalar|correlated)_sq_[0-9]+|unnamed_subquery[0-9]*)\.")
});
/// DataFusion's alias for the argument of `count(DISTINCT x)`, after it has been rewritten to a
/// GROUP BY.
static DISTINCT: LazyLock<Regex> = LazyLock::new(|| regex(r"(?-u:\b)alias1(?-u:\b)"));
/// The default window frames, which are not shown: the first with ORDER BY, and either without it.
const DEFAULT_FRAMES: [&str; 2] = [
    "RANGE BETWEEN UNBOUNDED PRECEDING AND CURRENT ROW",
    "ROWS BETWEEN UNBOUNDED PRECEDING AND UNBOUNDED FOLLOWING",
];
/// Replacements for default sort options and for internal names.
const REPLACEMENTS: [(&str, &str); 20] = [
    ("count(1)", "count(*)"),
    (" ASC NULLS LAST", ""),
    (" DESC NULLS LAST", " DESC"),
    (" ASC NULLS FIRST", " NULLS FIRST"),
    ("__unnest_placeholder(", "unnest("),
    (",depth=1)", ")"),
    ("__common_expr_", "#"),
    ("group_alias_", "#key"),
    ("__datafusion_extracted_", "#"),
    ("__always_true", "true"),
    ("__grouping_id", "grouping"),
    ("scalar_subquery(<pending>)", "(scalar subquery)"),
    ("DynamicFilter [ empty ]", "(dynamic filter)"),
    ("DynamicFilter [", "[dynamic filter:"),
    (swath_common::units::HIDDEN, ""),
    (swath_common::row_edits::ROW_ID, "#row"),
    ("__swath_first_row_id", "#file"),
    ("__swath_text_", "#text_"),
    ("__swath_position", "#position"),
    (swath_functions::comparison::keyed::PREFIX, ""),
];

/// The name prefix of the functions with which optimizer rules replace SQL operators.
const INTERNAL_PREFIX: &str = "swath_";

fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("the pattern is a valid constant")
}

/// Rewrites DataFusion's display form or name of an expression as SQL.
pub(crate) fn to_sql(text: &str) -> String {
    let text = as_operators(&INDEXES.replace_all(text, ""));
    let text = TABLES.replace_all(&text, "");
    let text = DISTINCT.replace_all(&text, "#distinct");
    let text = LITERALS.replace_all(&text, |literal: &Captures<'_>| {
        let part = |name| literal.name(name).map(|part| part.as_str());
        if let Some(text) = part("text") {
            return format!("'{text}'");
        }
        let decimal = || {
            let value = part("digits")?.parse().ok()?;
            let (precision, scale) =
                (part("precision")?.parse().ok()?, part("scale")?.parse().ok()?);
            Some(Decimal128Type::format_decimal(value, precision, scale))
        };
        part("plain").map(str::to_string).or_else(decimal).unwrap_or_else(|| literal[0].to_string())
    });
    let text = WINDOWS.replace_all(&text, |window: &Captures<'_>| {
        let part =
            |word: &str, name| window.name(name).map(|part| format!("{word}{}", part.as_str()));
        let frame = part("", "frame").filter(|frame| match part("", "order") {
            Some(_) => frame != DEFAULT_FRAMES[0],
            None => !DEFAULT_FRAMES.contains(&frame.as_str()),
        });
        let parts = [part("PARTITION BY ", "keys"), part("ORDER BY ", "order"), frame];
        format!(" OVER ({})", parts.into_iter().flatten().collect::<Vec<_>>().join(" "))
    });
    REPLACEMENTS
        .iter()
        .fold(text, |text, (from, to)| match text.contains(from) {
            true => Cow::Owned(text.replace(from, to)),
            false => text,
        })
        .into_owned()
}

/// Formats expressions as a comma-separated list.
pub(crate) fn list<T: ToString>(exprs: impl IntoIterator<Item = T>) -> String {
    let strings: Vec<_> = exprs.into_iter().map(|expr| to_sql(&expr.to_string())).collect();
    strings.join(", ")
}

/// Formats a sort order as in ORDER BY.
pub(crate) fn order<'a>(exprs: impl IntoIterator<Item = &'a PhysicalSortExpr>) -> String {
    list(exprs.into_iter().map(|sort| {
        let nulls = if sort.options.nulls_first { " NULLS FIRST" } else { "" };
        let direction = if sort.options.descending { " DESC" } else { "" };
        format!("{}{direction}{nulls}", sort.expr)
    }))
}

/// Turns the calls of internal functions back into the operators that they replace.
fn as_operators(text: &str) -> String {
    let (mut shown, mut rest) = (String::with_capacity(text.len()), text);
    while let Some(start) = rest.find(INTERNAL_PREFIX) {
        shown.push_str(&rest[..start]);
        let call = &rest[start + INTERNAL_PREFIX.len()..];
        rest = match as_operator(call) {
            Some((operator, after)) => {
                shown.push_str(&operator);
                after
            }
            None => {
                shown.push_str(INTERNAL_PREFIX);
                call
            }
        };
    }
    shown + rest
}

/// Formats the call at the start of `call` as an operator, and returns the text after it.
fn as_operator(call: &str) -> Option<(String, &str)> {
    let (name, after) = call.split_once('(')?;
    let (mut args, mut start, mut depth) = (Vec::new(), 0, 0);
    let end = after.char_indices().find_map(|(idx, c)| {
        match c {
            '(' | '[' | '{' => depth += 1,
            ')' if depth == 0 => return Some(idx),
            ')' | ']' | '}' => depth -= 1,
            ',' if depth == 0 => {
                args.push(&after[start..idx]);
                start = idx + 1;
            }
            _ => {}
        }
        None
    })?;
    args.push(&after[start..end]);
    let args: Vec<String> = args.iter().map(|arg| as_operators(arg.trim())).collect();
    let operator = match (name, &args[..]) {
        (name, [arg])
            if has_property(&format!("swath_{name}"), Property::HiddenInExplain)
                && arg.contains(' ') =>
        {
            format!("({arg})")
        }
        (name, [arg]) if has_property(&format!("swath_{name}"), Property::HiddenInExplain) => {
            arg.clone()
        }
        ("cast" | "try_cast", [value, target, _]) => {
            format!("{}({value} AS {})", name.to_uppercase(), target.trim_matches('\''))
        }
        ("only_value" | "decode_with_key", [value, _]) => value.clone(),
        ("negative", [arg]) => format!("(- {arg})"),
        (symbols, [first, others @ ..])
            if symbols.len() == others.len() && symbols.chars().all(|c| "+-*".contains(c)) =>
        {
            let others =
                symbols.chars().zip(others).map(|(symbol, arg)| format!(" {symbol} {arg}"));
            format!("({first}{})", others.collect::<String>())
        }
        _ => return None,
    };
    Some((operator, &after[end + 1..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn internal_functions_are_shown_as_operators() {
        for (text, shown) in [
            ("swath_*(k@0, 2) > 3 AND b@1", "(k * 2) > 3 AND b"),
            ("swath_+-(a@0, swath_negative(b@1), f(c, 2))", "(a + (- b) - f(c, 2))"),
            ("swath_one_nan(x@0) > 5 OR swath_one_nan(x@0 / y@1) > 1", "x > 5 OR (x / y) > 1"),
            ("swath_sort_key(l@0) <= swath_sort_key(m@2) AND b@1", "l <= m AND b"),
            ("swath_keyed_greatest(l@0, swath_whole(b@1)) < 3", "greatest(l, b) < 3"),
            ("a@0 = swath_+(b", "a = swath_+(b"),
            ("swath_x(1, 2) swath_", "swath_x(1, 2) swath_"),
        ] {
            assert_eq!(to_sql(text), shown);
        }
    }

    #[test]
    fn plan_names_are_shown_as_sql() {
        for (name, shown) in [
            ("count(Int64(1))", "count(*)"),
            (r#"t.a = Utf8("x") AND b@2 > Decimal128(Some(150),3,2)"#, "t.a = 'x' AND b > 1.50"),
            ("CAST(a AS Int64) IS NOT NULL", "CAST(a AS Int64) IS NOT NULL"),
            ("__swath_12.a = __scalar_sq_1.max(t.b)", "a = max(t.b)"),
            ("count(alias1) + group_alias_0", "count(#distinct) + #key0"),
            ("x ASC NULLS LAST, y DESC NULLS LAST", "x, y DESC"),
            (
                "sum(t.x) ORDER BY [t.y ASC NULLS LAST] RANGE BETWEEN UNBOUNDED PRECEDING AND CURRENT ROW",
                "sum(t.x) OVER (ORDER BY t.y)",
            ),
            (
                "lag(x) PARTITION BY [a, b] ORDER BY [c DESC NULLS LAST] ROWS BETWEEN 1 PRECEDING AND CURRENT ROW > 1",
                "lag(x) OVER (PARTITION BY a, b ORDER BY c DESC ROWS BETWEEN 1 PRECEDING AND CURRENT ROW) > 1",
            ),
            (
                "sum(x) ORDER BY [y ASC NULLS LAST] ROWS BETWEEN UNBOUNDED PRECEDING AND UNBOUNDED FOLLOWING",
                "sum(x) OVER (ORDER BY y ROWS BETWEEN UNBOUNDED PRECEDING AND UNBOUNDED FOLLOWING)",
            ),
            (
                "count(*) ROWS BETWEEN UNBOUNDED PRECEDING AND UNBOUNDED FOLLOWING",
                "count(*) OVER ()",
            ),
        ] {
            assert_eq!(to_sql(name), shown);
        }
    }
}
