//! Comparisons of row values, such as `(a, b) IN ((1, 2), (3, 4))` and `(a, b) < (c, d)`.
//!
//! A row comparison becomes comparisons of the fields, with the three-valued logic of the standard.
//! Fields are repeated, so a row is left as it is if their copies could differ. If a subquery has
//! one struct column, rows are compared as structs, in which NULL fields are equal.

use datafusion::sql::sqlparser::ast::{BinaryOperator, Expr, Ident, Query, SelectItem};
use swath_common::units::HIDDEN;

use super::Functions;
use crate::ast::build::{self, nested};
use crate::ast::visit::has;

/// The alias of a subquery that is compared with a row. Its column list must be complete.
pub(crate) const COMPARED_ROWS: &str = "__swath_compared";
/// Holds two conditions on such a subquery, of which the binder takes one: the first if it has a
/// column for each field, the second if it has one struct column.
pub(crate) const BY_ROW_SHAPE: &str = "__swath_by_row_shape";
/// Holds a comparison of fields, on which the binder remarks if it can be NULL.
pub(crate) const ROW_COMPARISON: &str = "__swath_row_comparison";
/// Holds the CASE of [`swath_plan::row_search`].
pub(crate) const ROW_SEARCH: &str = "__swath_row_search";

/// A comparison of rows as comparisons of their fields.
pub(super) fn rewrite_row_comparison(expr: &Expr, functions: Functions<'_>) -> Option<Expr> {
    use BinaryOperator::Eq;
    let condition = match expr {
        Expr::BinaryOp { left, op, right } => {
            compare_rows(row(left, functions)?, op, row(right, functions)?)?
        }
        Expr::InList { expr, list, negated } => {
            let fields = row(expr, functions)?;
            let matches = list.iter().map(|other| {
                let other = row(other, functions).filter(|other| other.len() == fields.len())?;
                Some(nested(equal(fields, other)))
            });
            let matches: Vec<Expr> = matches.collect::<Option<_>>()?;
            build::not_if(*negated, any_of(matches))
        }
        Expr::InSubquery { expr, subquery, negated } if !functions.has_volatile_call(expr) => {
            any_row(row(expr, functions)?, &Eq, subquery, *negated)?
        }
        Expr::AnyOp { left, compare_op, right, .. } | Expr::AllOp { left, compare_op, right }
            if !functions.has_volatile_call(left) =>
        {
            let Expr::Subquery(subquery) = right.as_ref() else { return None };
            let is_all = matches!(expr, Expr::AllOp { .. });
            // ALL holds if the opposite comparison holds for no row.
            let op = if is_all { opposite(compare_op)? } else { compare_op.clone() };
            any_row(row(left, functions)?, &op, subquery, is_all)?
        }
        _ => return None,
    };
    // A search for constants finds the same rows in DuckDB, and subqueries follow the standard there.
    let varies = |it: &Expr| matches!(it, Expr::Identifier(_) | Expr::CompoundIdentifier(_));
    let has_null = || has(expr, |it| *it == build::null());
    let may_differ = match expr {
        Expr::BinaryOp { op: Eq, right, .. } => has(&**right, varies) || has_null(),
        Expr::InList { list, negated, .. } => *negated || has(list, varies) || has_null(),
        _ => matches!(expr, Expr::BinaryOp { .. }),
    };
    Some(if may_differ { build::call(ROW_COMPARISON, [condition]) } else { nested(condition) })
}

/// The disjunction of conditions. Rules take quadratic time for a deep tree, so a long one is
/// balanced.
fn any_of(mut conditions: Vec<Expr>) -> Expr {
    const CHAIN_LEN_MAX: usize = 16;
    if conditions.len() > CHAIN_LEN_MAX {
        let later = conditions.split_off(conditions.len() / 2);
        conditions = vec![any_of(conditions), any_of(later)];
    }
    nested(build::disjunction(conditions))
}

fn compare_rows(left: &[Expr], op: &BinaryOperator, right: &[Expr]) -> Option<Expr> {
    use BinaryOperator::{Eq, Gt, GtEq, Lt, LtEq, NotEq};
    match op {
        _ if left.len() != right.len() => None,
        Eq => Some(equal(left, right)),
        NotEq => Some(build::not(nested(equal(left, right)))),
        Lt | LtEq | Gt | GtEq => Some(ordered(left, op, right)),
        _ => None,
    }
}

fn opposite(op: &BinaryOperator) -> Option<BinaryOperator> {
    use BinaryOperator::{Eq, Gt, GtEq, Lt, LtEq, NotEq};
    Some(match op {
        Eq => NotEq,
        NotEq => Eq,
        Lt => GtEq,
        LtEq => Gt,
        Gt => LtEq,
        GtEq => Lt,
        _ => return None,
    })
}

/// `[NOT] (own op ANY (subquery))`, with three-valued logic.
fn any_row(fields: &[Expr], op: &BinaryOperator, subquery: &Query, negated: bool) -> Option<Expr> {
    let holds = compare_rows(fields, op, &subquery_row(fields.len()))?;
    let is_unknown = [nested(holds.clone()), subquery_struct()].map(build::is_null);
    let unknown = exists_row(fields.len(), subquery, is_unknown);
    let found = exists_row(fields.len(), subquery, [holds, compare_structs(fields, op.clone())]);
    let branches = [(found, build::boolean(!negated)), (unknown, build::null())];
    Some(build::call(ROW_SEARCH, [build::case(branches, Some(build::boolean(negated)))]))
}

fn field_names(width: usize) -> impl Iterator<Item = Ident> {
    (0..width).map(|number| Ident::new(format!("{HIDDEN}compared{number}")))
}

/// The fields of a row of the subquery, as the condition of [`exists_row`] names them.
fn subquery_row(width: usize) -> Vec<Expr> {
    field_names(width).map(Expr::Identifier).collect()
}

/// The only column of a subquery of structs.
fn subquery_struct() -> Expr {
    subquery_row(1).remove(0)
}

fn compare_structs(fields: &[Expr], op: BinaryOperator) -> Expr {
    build::binary(Expr::Tuple(fields.to_vec()), op, subquery_struct())
}

/// Whether a query has a row that meets a condition, which has the two forms of [`BY_ROW_SHAPE`].
fn exists_row(width: usize, subquery: &Query, [on_fields, on_struct]: [Expr; 2]) -> Expr {
    let condition =
        if width == 1 { on_fields } else { build::call(BY_ROW_SHAPE, [on_fields, on_struct]) };
    let alias = build::alias_with_columns(Ident::new(COMPARED_ROWS), field_names(width));
    let rows = build::derived(subquery.clone(), Some(alias));
    let mut select = build::select([SelectItem::UnnamedExpr(build::number(1))], [rows]);
    select.selection = Some(condition);
    Expr::Exists { subquery: Box::new(build::select_query(select)), negated: false }
}

/// A condition in which NULL and false are the same, with `(a, b) IN (SELECT ..)` as EXISTS. `None`
/// if it has no such part.
pub(crate) fn rewrite_in_as_exists(condition: &Expr, functions: Functions<'_>) -> Option<Expr> {
    match condition {
        Expr::Nested(inner) => rewrite_in_as_exists(inner, functions),
        Expr::BinaryOp { left, op: BinaryOperator::And, right } => {
            match [left, right].map(|side| rewrite_in_as_exists(side, functions)) {
                [None, None] => None,
                [new_left, new_right] => Some(build::and(
                    new_left.unwrap_or_else(|| left.as_ref().clone()),
                    new_right.unwrap_or_else(|| right.as_ref().clone()),
                )),
            }
        }
        Expr::InSubquery { expr, subquery, negated: false } => {
            let fields = row(expr, functions).filter(|_| !functions.has_volatile_call(expr))?;
            let on_fields = equal(&subquery_row(fields.len()), fields);
            let on_struct = compare_structs(fields, BinaryOperator::Eq);
            Some(exists_row(fields.len(), subquery, [on_fields, on_struct]))
        }
        _ => None,
    }
}

/// The fields of a row, if it has any and they may be repeated.
fn row<'e>(expr: &'e Expr, functions: Functions<'_>) -> Option<&'e [Expr]> {
    match expr {
        Expr::Tuple(values) if !values.is_empty() && functions.is_repeatable(expr) => Some(values),
        _ => None,
    }
}

fn compare_fields(left: &Expr, op: BinaryOperator, right: &Expr) -> Expr {
    build::binary(nested(left.clone()), op, nested(right.clone()))
}

fn equal(left: &[Expr], right: &[Expr]) -> Expr {
    let pairs = left.iter().zip(right);
    build::conjunction(pairs.map(|(left, right)| compare_fields(left, BinaryOperator::Eq, right)))
}

/// Lexicographic comparison of two non-empty rows of the same length.
fn ordered(left: &[Expr], op: &BinaryOperator, right: &[Expr]) -> Expr {
    /// Longer rows are split in half, which keeps the tree shallow.
    const CHAIN_LEN_MAX: usize = 16;
    if let ([left], [right]) = (left, right) {
        return compare_fields(left, op.clone(), right);
    }
    let strict = match op {
        BinaryOperator::Lt | BinaryOperator::LtEq => BinaryOperator::Lt,
        _ => BinaryOperator::Gt,
    };
    let at = if left.len() <= CHAIN_LEN_MAX { 1 } else { left.len() / 2 };
    let ((left, left_rest), (right, right_rest)) = (left.split_at(at), right.split_at(at));
    let by_rest = build::and(equal(left, right), nested(ordered(left_rest, op, right_rest)));
    build::or(ordered(left, &strict, right), nested(by_rest))
}
