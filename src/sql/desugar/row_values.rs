//! Rows as values: `(a, b) IN ((1, 2), (3, 4))`, `(a, b) < (c, d)`, and `to_json(t)` of a table's row.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, DataType, Expr, Ident, Query, Select, SelectItem, TableFactor, TimezoneInfo,
    TypedString,
};

use super::aliases::put;
use super::joins::HIDDEN;
use super::{Rewriter, factors, is_volatile, joins, named, parsed};
use crate::common::error::Result;
use crate::common::units::quote_literal;
use crate::functions::registry::{Property, has_property};
use crate::sql::ast::visit::has_own;
use crate::sql::ast::visit::visit_expressions;

/// What DataFusion calls the column of a series.
pub(crate) const OF_SERIES: &str = "value";

impl Rewriter<'_> {
    /// The name of a table where a value belongs, unless a column has it: its row, and of `range(3)` the
    /// number.
    pub(crate) fn whole_rows(&self, select: &mut Select) -> Result<()> {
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
                        let fields = columns.iter().map(|column| {
                            format!("{}, {own}.{}", quote_literal(column), named(column))
                        });
                        let fields: Vec<String> = fields.collect();
                        parsed(&format!("named_struct({})", fields.join(", ")))?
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

/// The function and the list of a series whose ends are not the same for all rows, or have a zone: `range(t.x)`.
pub(crate) fn list_of(table: &TableFactor) -> Option<(String, Expr)> {
    let is_by_row = |expr: &Expr| match expr {
        Expr::Identifier(_) | Expr::CompoundIdentifier(_) => true,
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
    let args: Vec<String> = args.iter().map(ToString::to_string).collect();
    let list = parsed(&format!("{name}({})", args.join(", "))).ok()?;
    has_property(name.as_str(), Property::Series).then_some((name, list))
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

/// A comparison of rows, in comparisons of their values.
pub(crate) fn compared(expr: &Expr) -> Option<Expr> {
    let sql = match expr {
        Expr::BinaryOp { left, op, right } => {
            let (left, right) = (row(left)?, row(right)?);
            match op {
                BinaryOperator::Eq => equal(left, right)?,
                BinaryOperator::NotEq => format!("NOT ({})", equal(left, right)?),
                BinaryOperator::Lt
                | BinaryOperator::LtEq
                | BinaryOperator::Gt
                | BinaryOperator::GtEq => ordered(left, op, right)?,
                _ => return None,
            }
        }
        Expr::InList { expr, list, negated } => {
            let own = row(expr)?;
            let any: Option<Vec<String>> =
                list.iter().map(|other| equal(own, row(other)?)).collect();
            let any = any?.join(") OR (");
            format!("{}(({any}))", if *negated { "NOT " } else { "" })
        }
        Expr::InSubquery { expr, subquery, negated } => {
            let own = row(expr)?;
            let found = member(own, subquery, "")?;
            let unknown = member(own, subquery, " IS NULL")?;
            format!(
                "CASE WHEN {found} THEN {} WHEN {unknown} THEN NULL ELSE {negated} END",
                !negated
            )
        }
        _ => return None,
    };
    parsed(&format!("({sql})")).ok()
}

/// Whether a query has a row that is equal, or for which it cannot be told.
fn member(own: &[Expr], subquery: &Query, test: &str) -> Option<String> {
    let names: Vec<String> =
        (0..own.len()).map(|number| format!("{HIDDEN}value{number}")).collect();
    let same = own.iter().zip(&names).map(|(value, name)| format!("{name} = ({value})"));
    let same = same.collect::<Vec<_>>().join(" AND ");
    let names = names.join(", ");
    let same = if test.is_empty() { same } else { format!("({same}){test}") };
    Some(format!("EXISTS (SELECT 1 FROM ({subquery}) AS {HIDDEN}row ({names}) WHERE {same})"))
}

/// `(a, b) IN (SELECT ..)` as a condition of its own, where NULL and false are the same.
pub(crate) fn searched(condition: &mut Expr) {
    match condition {
        Expr::Nested(inner) => searched(inner),
        Expr::BinaryOp { left, op: BinaryOperator::And, right } => {
            searched(left);
            searched(right);
        }
        Expr::InSubquery { expr, subquery, negated: false } => {
            let found = row(expr).and_then(|own| member(own, subquery, ""));
            if let Some(exists) = found.and_then(|found| parsed(&found).ok()) {
                *condition = exists;
            }
        }
        _ => {}
    }
}

/// The values of a row.
fn row(expr: &Expr) -> Option<&[Expr]> {
    match expr {
        Expr::Tuple(values) if !values.iter().any(is_volatile) => Some(values),
        _ => None,
    }
}

fn equal(left: &[Expr], right: &[Expr]) -> Option<String> {
    let pairs = left.iter().zip(right).map(|(left, right)| format!("({left}) = ({right})"));
    (left.len() == right.len()).then(|| pairs.collect::<Vec<_>>().join(" AND "))
}

/// The first pair that differs decides.
fn ordered(left: &[Expr], op: &BinaryOperator, right: &[Expr]) -> Option<String> {
    if left.len() != right.len() {
        return None;
    }
    let strict = match op {
        BinaryOperator::Lt | BinaryOperator::LtEq => "<",
        _ => ">",
    };
    let mut pairs = left.iter().zip(right).rev();
    let (left, right) = pairs.next()?;
    let last = format!("({left}) {op} ({right})");
    Some(pairs.fold(last, |rest, (left, right)| {
        format!("({left}) {strict} ({right}) OR (({left}) = ({right}) AND ({rest}))")
    }))
}
