//! COLLATE: strings are compared and sorted by a normalized form.
//!
//! ```text
//! a COLLATE NOCASE = b            lower(a) = lower(b)
//! ORDER BY a COLLATE NOACCENT     ORDER BY strip_accents(a)
//! ```
//!
//! A collation is not part of a type, so it cannot travel with a value. Anywhere but in a
//! comparison or a sort key it would be ignored, and is an error.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, Ident, ObjectName, OrderByKind, Query, Select, SelectItem, SetExpr,
    Value, VisitorMut,
};
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::units::HIDDEN;
use swath_functions::operators::compares;

use crate::ast::build;
use crate::ast::inspect::expr_of;
use crate::ast::sort_keys::change_sort_keys;
use crate::ast::visit::{flow, result, visit_expressions_mut, walk_mut};
use crate::binder::has_columns;
use crate::binder::identifiers::written_name;
use crate::statement::Statement;

/// What a comparison ignores. The default compares bytes.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
struct Collation {
    ignores_case: bool,
    ignores_accents: bool,
}

impl Collation {
    /// Parses a name such as `NOCASE` or `NOCASE.NOACCENT`.
    fn parse(name: &ObjectName) -> Result<Self> {
        let mut collation = Collation::default();
        for part in written_name(name).to_lowercase().split('.') {
            match part {
                "nocase" => collation.ignores_case = true,
                "noaccent" => collation.ignores_accents = true,
                "binary" | "c" | "posix" => {}
                _ => {
                    return Err(Error::sql(format!("collation `{part}` does not exist"))
                        .with_code(ErrorCode::UndefinedObject)
                        .hint("valid collations: NOCASE, NOACCENT, NOCASE.NOACCENT, \"C\""));
                }
            }
        }
        Ok(collation)
    }

    /// Replaces a string by the form in which it is compared.
    fn normalize(self, value: &mut Expr) {
        if self == Collation::default() {
            return;
        }
        let string = std::mem::replace(value, build::null());
        *value = match self.ignores_case {
            // `lower` has another form for a sigma at the end of a word.
            true => {
                let lower = build::call("lower", [string]);
                build::call("replace", [lower, build::text("ς"), build::text("σ")])
            }
            // This changes nothing, but rejects the other types that `strip_accents` would cast.
            false => build::call("repeat", [string, build::number(1)]),
        };
        if self.ignores_accents {
            *value = build::call("strip_accents", [value.clone()]);
        }
    }

    /// Normalizes the column of a subquery.
    fn normalize_rows(self, subquery: &mut Query) {
        let mut member = build::identifier("member");
        self.normalize(&mut member);
        let alias = build::alias_with_columns(
            Ident::new(format!("{HIDDEN}collated")),
            [Ident::new("member")],
        );
        let rows = build::derived(subquery.clone(), Some(alias));
        *subquery = build::select_from([SelectItem::UnnamedExpr(member)], rows);
    }
}

/// Rewrites every COLLATE of a statement.
pub(super) fn rewrite_collations(statement: &mut Statement) -> Result<()> {
    result(walk_mut(statement, &mut Comparisons))?;
    result(change_sort_keys::<Error>(statement, &mut |key| {
        flow(normalize_operands(key.expr.into_iter().collect()).map(drop))
    }))?;
    result(visit_expressions_mut(statement, |expr| flow(remove_binary_collation(expr))))
}

fn remove_binary_collation(expr: &mut Expr) -> Result<()> {
    let Expr::Collate { expr: value, collation } = expr else { return Ok(()) };
    if Collation::parse(collation)? != Collation::default() {
        return Err(Error::unsupported("COLLATE outside of a comparison or ORDER BY")
            .hint("put it on an operand of the comparison: lower(a) COLLATE NOACCENT = b")
            .hint("to group or deduplicate, use lower(a) or strip_accents(a) as the key"));
    }
    *expr = std::mem::replace(value.as_mut(), build::null());
    Ok(())
}

struct Comparisons;

impl VisitorMut for Comparisons {
    type Break = Error;

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        flow(resolve_collated_keys(query))
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        flow(rewrite_comparison(expr))
    }
}

/// In `ORDER BY 1 COLLATE NOCASE` and `ORDER BY alias COLLATE NOCASE`, the key is a result column.
fn resolve_collated_keys(query: &mut Query) -> Result<()> {
    let Some(OrderByKind::Expressions(keys)) = query.order_by.as_mut().map(|by| &mut by.kind)
    else {
        return Ok(());
    };
    for key in keys {
        let Expr::Collate { expr: value, .. } = &mut key.expr else { continue };
        let is_position = position(value).is_some();
        let meant = match query.body.as_ref() {
            // Under DISTINCT, names can only be those of the result.
            SetExpr::Select(select) if is_position || select.distinct.is_none() => {
                item_meant(value, select)
            }
            _ => None,
        };
        match meant {
            Some(meant) => **value = meant,
            None if is_position => {
                return Err(Error::unsupported(format!("COLLATE on the position {value} here"))
                    .hint("name the column: ORDER BY name COLLATE NOCASE"));
            }
            None => {}
        }
    }
    Ok(())
}

fn rewrite_comparison(expr: &mut Expr) -> Result<()> {
    let operands: Vec<&mut Expr> = match expr {
        Expr::BinaryOp { left, op, right } if compares(op) => vec![left, right],
        Expr::IsDistinctFrom(left, right) | Expr::IsNotDistinctFrom(left, right) => {
            vec![left, right]
        }
        Expr::Like { expr, pattern, escape_char, .. }
        | Expr::ILike { expr, pattern, escape_char, .. } => {
            // Normalizing the pattern could change an escape character that is a letter.
            if escape_char.iter().any(|escape| escape.to_string().contains(char::is_alphabetic)) {
                return Ok(());
            }
            vec![expr, pattern]
        }
        Expr::Between { expr, low, high, .. } => vec![expr, low, high],
        Expr::InList { expr, list, .. } => std::iter::once(expr.as_mut()).chain(list).collect(),
        Expr::Case { operand: Some(operand), conditions, .. } => {
            let values = conditions.iter_mut().map(|branch| &mut branch.condition);
            std::iter::once(operand.as_mut()).chain(values).collect()
        }
        Expr::InSubquery { expr, subquery, .. } => return normalize_with_rows(expr, subquery),
        Expr::AnyOp { left, right, .. } | Expr::AllOp { left, right, .. } => {
            let Expr::Subquery(subquery) = right.as_mut() else { return Ok(()) };
            return normalize_with_rows(left, subquery);
        }
        _ => return Ok(()),
    };
    normalize_operands(operands).map(drop)
}

fn normalize_with_rows(value: &mut Expr, subquery: &mut Query) -> Result<()> {
    if let Some(collation) = normalize_operands(vec![value])? {
        collation.normalize_rows(subquery);
    }
    Ok(())
}

/// Normalizes all operands by the collation that any of them has, and returns it.
fn normalize_operands(mut operands: Vec<&mut Expr>) -> Result<Option<Collation>> {
    let mut found = Vec::new();
    for operand in &mut operands {
        take_collations(operand, &mut found)?;
    }
    let Some(&collation) = found.first() else { return Ok(None) };
    if found.iter().any(|other| *other != collation) {
        return Err(Error::sql("cannot compare strings with different collations")
            .with_code(ErrorCode::DatatypeMismatch)
            .hint("use COLLATE on one operand; to ignore case and accents: NOCASE.NOACCENT"));
    }
    operands.into_iter().for_each(|operand| collation.normalize(operand));
    Ok(Some(collation))
}

/// Removes the collations of an operand. COLLATE binds more tightly than `||` and `->>`, whose
/// results have the collation of their operands.
fn take_collations(operand: &mut Expr, found: &mut Vec<Collation>) -> Result<()> {
    match operand {
        Expr::Collate { expr: value, collation } => {
            found.push(Collation::parse(collation)?);
            *operand = std::mem::replace(value.as_mut(), build::null());
        }
        Expr::Nested(inner) => take_collations(inner, found)?,
        Expr::BinaryOp {
            left,
            op: BinaryOperator::StringConcat | BinaryOperator::LongArrow,
            right,
        } => {
            take_collations(left, found)?;
            take_collations(right, found)?;
        }
        _ => {}
    }
    Ok(())
}

/// The expression of the item that a key names by position or alias, or else the key. `None` if a
/// position is out of range or depends on a wildcard.
fn item_meant(key: &Expr, select: &Select) -> Option<Expr> {
    let item = match (key, position(key)) {
        (_, Some(at)) => {
            let items = select.projection.get(..=at)?;
            let is_one = |item| expr_of(item).is_some_and(|expr| !has_columns(expr));
            expr_of(&items[at]).filter(|_| items.iter().all(is_one))?
        }
        (Expr::Identifier(name), _) => aliased(&select.projection, &name.value).unwrap_or(key),
        _ => key,
    };
    // An item that is a number must not be taken for a position.
    Some(if position(item).is_some() { build::nested(item.clone()) } else { item.clone() })
}

/// The index of the item that a key of GROUP BY or ORDER BY names by its number, from 0.
fn position(key: &Expr) -> Option<usize> {
    let Expr::Value(value) = key else { return None };
    let Value::Number(number, _) = &value.value else { return None };
    number.parse::<usize>().ok()?.checked_sub(1)
}

/// The expression of the select item with this alias.
fn aliased<'a>(items: &'a [SelectItem], name: &str) -> Option<&'a Expr> {
    items.iter().find_map(|item| match item {
        SelectItem::ExprWithAlias { expr, alias } if alias.value.eq_ignore_ascii_case(name) => {
            Some(expr)
        }
        _ => None,
    })
}
