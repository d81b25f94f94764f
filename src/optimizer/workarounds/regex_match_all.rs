//! Workarounds for the regular expressions that `simplify_expressions` rewrites incorrectly.
//!
//! It turns a match of `.*` into IS NOT NULL, which is false instead of NULL for a NULL string. The
//! empty pattern matches the same strings and is simplified correctly, so it takes the place of
//! `.*`.
//!
//! It also turns literal text into a LIKE pattern, in which a backslash escapes the next character.
//! A pattern that may match a backslash gets an empty group, which prevents that rewrite.

use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result};
use datafusion::functions::string::expr_fn::contains;
use datafusion::logical_expr::{Expr, ExprSchemable, Operator, binary_expr, lit, when};
use swath_common::traverse::Traverse;

use crate::rule::ExprRule;

/// The rule. It runs before type coercion, which then gives the new pattern its type.
pub(crate) const RULE: ExprRule =
    ExprRule { name: "regex_match_all", is_wanted: is_match, change: replace_pattern };

const EMPTY_GROUP: &str = "()";

fn is_match(expr: &Expr) -> bool {
    use Operator::{RegexIMatch, RegexMatch, RegexNotIMatch, RegexNotMatch};
    match expr {
        Expr::BinaryExpr(both) => {
            matches!(both.op, RegexMatch | RegexIMatch | RegexNotMatch | RegexNotIMatch)
        }
        Expr::ScalarFunction(call) => call.name() == "regexp_like" && call.args.len() > 1,
        _ => false,
    }
}

fn replace_pattern(mut expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    if !is_match(&expr) {
        return Ok(Transformed::no(expr));
    }
    let pattern = match &mut expr {
        Expr::BinaryExpr(both) => both.right.as_mut(),
        Expr::ScalarFunction(call) => &mut call.args[1],
        _ => return Ok(Transformed::no(expr)),
    };
    *pattern = match &*pattern {
        Expr::Literal(value, _) => match value.try_as_str().flatten() {
            Some(".*") => lit(""),
            Some(text) if has_backslash(text) => lit(format!("{text}{EMPTY_GROUP}")),
            _ => return Ok(Transformed::no(expr)),
        },
        // Even a column can become a constant when projections are merged.
        other if can_repeat(other, schema)? => {
            let guarded = binary_expr(other.clone(), Operator::StringConcat, lit(EMPTY_GROUP));
            when(other.clone().eq(lit(".*")), lit(""))
                .when(contains(other.clone(), lit("\\")), guarded)
                .otherwise(other.clone())?
        }
        _ => return Ok(Transformed::no(expr)),
    };
    Ok(Transformed::yes(expr))
}

/// Whether a pattern may have a literal backslash, escaped or as a hexadecimal code.
fn has_backslash(pattern: &str) -> bool {
    pattern.contains('\\') && [r"\\", "5c", "5C"].iter().any(|form| pattern.contains(form))
}

fn can_repeat(pattern: &Expr, schema: &DFSchema) -> Result<bool> {
    Ok(pattern.get_type(schema).is_ok_and(|data_type| data_type.is_string())
        && !pattern.is_volatile()
        && !pattern.exists(|part| Ok(matches!(part, Expr::ScalarSubquery(_))))?)
}
