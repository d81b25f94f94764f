//! Row values: comparisons such as `(a, b) IN ((1, 2), (3, 4))` and `(a, b) < (c, d)`, and
//! whole-row references such as `to_json(t)`.
//!
//! A row comparison becomes comparisons of the fields, with the three-valued logic of the standard.
//! Fields are repeated, so a row is left as it is if their copies could differ.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, DataType, Expr, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, Query,
    Select, SelectItem, TableFactor, TimezoneInfo, TypedString,
};

use super::aliases::put;
use super::joins::HIDDEN;
use super::syntax::{factors, is_subquery};
use super::{Lookups, Rewriter, joins};
use crate::common::error::Result;
use crate::functions::registry::{Property, has_property};
use crate::sql::ast::build::{self, nested};
use crate::sql::ast::visit::{has_own, visit_expressions};

/// What DataFusion calls the column of a series.
pub(crate) const OF_SERIES: &str = "value";

impl Rewriter<'_> {
    /// The name of a table where a value belongs, unless a column has it: its row, and of `range(3)` the
    /// number.
    pub(crate) fn resolve_row_references(&self, select: &mut Select) -> Result<()> {
        let is_used = |name: &str| {
            let is_it = |expr: &Expr| matches!(expr, Expr::Identifier(own) if own.value.eq_ignore_ascii_case(name));
            has_own(&select.projection, is_it)
                || has_own(&select.selection, is_it)
                || has_own(&select.group_by, is_it)
        };
        let bound = parameters(select);
        let mut meant: Vec<(String, Expr)> = Vec::new();
        for table in factors(&select.from) {
            let Some(own) = joins::name_of(table) else { continue };
            let series = series_of(table);
            let function = series.as_ref().map(|(function, _)| function.clone());
            let names = [Some(own.value.clone()), function];
            for name in names.into_iter().flatten() {
                if bound.contains(&name.to_lowercase()) || !is_used(&name) {
                    continue;
                }
                let value = match &series {
                    Some((_, column)) => Expr::Identifier(Ident::new(column)),
                    None => {
                        let columns = self.columns_of_table(table)?;
                        let fields = columns.iter().flat_map(|column| {
                            let parts = vec![own.clone(), build::name(column)];
                            [build::text(column), Expr::CompoundIdentifier(parts)]
                        });
                        build::call("named_struct", fields)
                    }
                };
                meant.push((name, value));
            }
        }
        if meant.is_empty() {
            return Ok(());
        }
        let columns = self.columns_of(select)?;
        meant.retain(|(name, _)| !columns.iter().any(|column| column.eq_ignore_ascii_case(name)));
        let value_of = |name: &str| {
            let found = meant.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
            found.map(|(_, value)| value.clone())
        };
        for item in &mut select.projection {
            if let SelectItem::UnnamedExpr(Expr::Identifier(name)) = item
                && let Some(expr) = value_of(&name.value)
            {
                *item = SelectItem::ExprWithAlias { expr, alias: name.clone() };
            }
        }
        put(&mut select.projection, &value_of);
        put(&mut select.selection, &value_of);
        put(&mut select.group_by, &value_of);
        Ok(())
    }
}

/// The names that functions within a SELECT, such as `x -> x + 1`, give to their own values.
fn parameters(select: &Select) -> Vec<String> {
    let mut found = Vec::new();
    let _: ControlFlow<()> = visit_expressions(select, |part| {
        if let Expr::Lambda(lambda) = part {
            let names = lambda.params.iter().map(|parameter| parameter.name.value.to_lowercase());
            found.extend(names);
        }
        ControlFlow::Continue(())
    });
    found
}

/// The function and the list of a series whose bounds the table function does not accept: columns,
/// subqueries and timestamps with a time zone.
pub(crate) fn list_of(table: &TableFactor) -> Option<(String, Expr)> {
    let is_by_row = |expr: &Expr| match expr {
        Expr::Identifier(_) | Expr::CompoundIdentifier(_) | Expr::Subquery(_) => true,
        // The planner's tables of times know no zones.
        Expr::TypedString(TypedString { data_type, .. }) | Expr::Cast { data_type, .. } => {
            matches!(
                data_type,
                DataType::Timestamp(_, TimezoneInfo::Tz | TimezoneInfo::WithTimeZone)
            )
        }
        _ => false,
    };
    let (name, args) = match table {
        TableFactor::Table { name, args: Some(given), .. } if has_own(&given.args, is_by_row) => {
            (name, &given.args)
        }
        TableFactor::Function { name, args, lateral: true, .. } => (name, args),
        _ => return None,
    };
    let name = name.to_string().to_lowercase();
    let mut args = args.clone();
    if let [
        FunctionArg::Unnamed(FunctionArgExpr::Expr(start)),
        FunctionArg::Unnamed(FunctionArgExpr::Expr(stop)),
        step,
    ] = &mut args[..]
        && has_own(&*step, |part| matches!(part, Expr::Interval(_)))
        && (has_own(&*start, is_subquery) || has_own(&*stop, is_subquery))
    {
        (*start, *stop) = (as_timestamp(start), as_timestamp(stop));
    }
    let args = FunctionArguments::List(build::argument_list(args));
    let list = Expr::Function(build::function_with(&name, args));
    has_property(name.as_str(), Property::Series).then_some((name, list))
}

/// A bound of a series as a timestamp, as the table function has it. Unlike a cast, this keeps a
/// time zone.
fn as_timestamp(bound: &Expr) -> Expr {
    let timestamp = build::cast(build::null(), DataType::Timestamp(None, TimezoneInfo::None));
    build::call("coalesce", [bound.clone(), timestamp])
}

/// The function that a table without names of its own is a series of, and the name of its column.
pub(crate) fn series_of(table: &TableFactor) -> Option<(String, String)> {
    let TableFactor::Table { name, alias, args: Some(_), .. } = table else { return None };
    let name = name.to_string().to_lowercase();
    if !has_property(name.as_str(), Property::Series) {
        return None;
    }
    let alias = alias.as_ref();
    match alias.map_or(&[][..], |alias| &alias.columns) {
        [] => Some((name, OF_SERIES.into())),
        [own] if own.name.value == name || alias.is_some_and(|alias| alias.name == own.name) => {
            Some((name, own.name.value.clone()))
        }
        _ => None,
    }
}

/// A comparison of rows as comparisons of their fields.
pub(crate) fn rewrite_row_comparison(expr: &Expr, lookups: Lookups<'_>) -> Option<Expr> {
    use BinaryOperator::Eq;
    let condition = match expr {
        Expr::BinaryOp { left, op, right } => {
            compare_rows(row(left, lookups)?, op, row(right, lookups)?)?
        }
        Expr::InList { expr, list, negated } => {
            let own = row(expr, lookups)?;
            let matches = list.iter().map(|other| {
                let other = row(other, lookups).filter(|other| other.len() == own.len())?;
                Some(nested(equal(own, other)))
            });
            let matches: Vec<Expr> = matches.collect::<Option<_>>()?;
            build::not_if(*negated, nested(build::disjunction(matches)))
        }
        Expr::InSubquery { expr, subquery, negated } if !lookups.has_volatile_call(expr) => {
            any_row(row(expr, lookups)?, &Eq, subquery, *negated)?
        }
        Expr::AnyOp { left, compare_op, right, .. } | Expr::AllOp { left, compare_op, right }
            if !lookups.has_volatile_call(left) =>
        {
            let Expr::Subquery(subquery) = right.as_ref() else { return None };
            let is_all = matches!(expr, Expr::AllOp { .. });
            // ALL holds if the opposite comparison holds for no row.
            let op = if is_all { opposite(compare_op)? } else { compare_op.clone() };
            any_row(row(left, lookups)?, &op, subquery, is_all)?
        }
        _ => return None,
    };
    Some(nested(condition))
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
fn any_row(own: &[Expr], op: &BinaryOperator, subquery: &Query, negated: bool) -> Option<Expr> {
    let holds = compare_rows(own, op, &subquery_row(own.len()))?;
    let unknown = exists_row(own.len(), subquery, build::is_null(nested(holds.clone())));
    let found = exists_row(own.len(), subquery, holds);
    let branches = [(found, build::boolean(!negated)), (unknown, build::null())];
    Some(build::case(branches, Some(build::boolean(negated))))
}

fn field_names(width: usize) -> impl Iterator<Item = Ident> {
    (0..width).map(|number| Ident::new(format!("{HIDDEN}value{number}")))
}

/// The fields of a row of the subquery, as the condition of [`exists_row`] names them.
fn subquery_row(width: usize) -> Vec<Expr> {
    field_names(width).map(Expr::Identifier).collect()
}

/// Whether a query has a row that meets a condition.
fn exists_row(width: usize, subquery: &Query, condition: Expr) -> Expr {
    let alias = build::alias_with_columns(Ident::new(format!("{HIDDEN}row")), field_names(width));
    let rows = build::derived(subquery.clone(), Some(alias));
    let mut select = build::select([SelectItem::UnnamedExpr(build::number(1))], [rows]);
    select.selection = Some(condition);
    Expr::Exists { subquery: Box::new(build::select_query(select)), negated: false }
}

/// `(a, b) IN (SELECT ..)` as EXISTS, in a condition where NULL and false are the same.
pub(crate) fn rewrite_in_as_exists(condition: &mut Expr, lookups: Lookups<'_>) {
    match condition {
        Expr::Nested(inner) => rewrite_in_as_exists(inner, lookups),
        Expr::BinaryOp { left, op: BinaryOperator::And, right } => {
            rewrite_in_as_exists(left, lookups);
            rewrite_in_as_exists(right, lookups);
        }
        Expr::InSubquery { expr, subquery, negated: false } if !lookups.has_volatile_call(expr) => {
            if let Some(own) = row(expr, lookups) {
                *condition = exists_row(own.len(), subquery, equal(&subquery_row(own.len()), own));
            }
        }
        _ => {}
    }
}

/// The fields of a row, if it has any and they may be repeated.
fn row<'e>(expr: &'e Expr, lookups: Lookups<'_>) -> Option<&'e [Expr]> {
    match expr {
        Expr::Tuple(values) if !values.is_empty() && lookups.is_repeatable(expr) => Some(values),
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
