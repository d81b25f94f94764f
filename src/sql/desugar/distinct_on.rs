//! DISTINCT ON with positions as keys, and with any ORDER BY. DataFusion takes a position for a
//! constant, and requires the order to start with the keys.
//!
//! ```text
//! SELECT DISTINCT ON (g) v FROM t ORDER BY v
//!   SELECT v FROM t QUALIFY row_number() OVER (PARTITION BY g ORDER BY v) = 1 ORDER BY v
//! ```
//!
//! If the keys are not valid in a window of the same SELECT, they become hidden columns of a
//! subquery.

use datafusion::sql::sqlparser::ast::{
    Distinct, Expr, Ident, OrderByExpr, OrderByKind, Query, Select, SetExpr,
};

use super::joins::HIDDEN;
use super::syntax::{aliased, expr_of, is_grouped, is_window, named, position};
use super::{Rewriter, cast_names, lateral, wildcard};
use crate::common::error::{Error, ErrorCode, Result};
use crate::sql::ast::build;
use crate::sql::ast::visit::has_own;

/// Rewrites the DISTINCT ON of a query that is not desugared yet, if that needs no subquery.
pub(super) fn rewrite_in_place(query: &mut Query) {
    let (SetExpr::Select(select), Some(OrderByKind::Expressions(order))) =
        (query.body.as_mut(), query.order_by.as_ref().map(|by| &by.kind))
    else {
        return;
    };
    let Some(Distinct::On(keys)) = &select.distinct else { return };
    if starts_with(order, keys) || is_grouped(select) || select.qualify.is_some() {
        return;
    }
    let keys: Option<Vec<Expr>> = keys.iter().map(|key| item_meant(key, select)).collect();
    let resolve = |key: &OrderByExpr| {
        Some(OrderByExpr { expr: item_meant(&key.expr, select)?, ..key.clone() })
    };
    let order: Option<Vec<OrderByExpr>> = order.iter().map(resolve).collect();
    let (Some(keys), Some(order)) = (keys, order) else { return };
    if !has_own(&keys, is_window) && !has_own(&order, is_window) {
        select.distinct = None;
        select.qualify = Some(is_first_row(keys, order));
    }
}

/// Whether an order starts with these keys, none of which is a position.
fn starts_with(order: &[OrderByExpr], keys: &[Expr]) -> bool {
    order.len() >= keys.len()
        && keys
            .iter()
            .zip(order)
            .all(|(key, sorted)| *key == sorted.expr && position(key).is_none())
}

fn is_first_row(keys: Vec<Expr>, order: Vec<OrderByExpr>) -> Expr {
    build::eq(build::row_number(keys, order), build::number(1))
}

/// The expression of the item that a key names by position or alias, or else the key. `None` if a
/// position is out of range or depends on a wildcard.
pub(super) fn item_meant(key: &Expr, select: &Select) -> Option<Expr> {
    let item = match (key, position(key)) {
        (_, Some(at)) => {
            let items = select.projection.get(..=at)?;
            let is_one = |item| expr_of(item).is_some_and(|expr| !wildcard::has_columns(expr));
            expr_of(&items[at]).filter(|_| items.iter().all(is_one))?
        }
        (Expr::Identifier(name), _) => aliased(&select.projection, &name.value).unwrap_or(key),
        _ => key,
    };
    // An item that is a number must not be taken for a position.
    Some(if position(item).is_some() { build::nested(item.clone()) } else { item.clone() })
}

impl Rewriter<'_> {
    /// Replaces the positions among the keys of DISTINCT ON by their expressions.
    pub(super) fn resolve_distinct_positions(&self, select: &mut Select) -> Result<()> {
        let Some(Distinct::On(keys)) = &select.distinct else { return Ok(()) };
        let resolve = |key: &Expr| match position(key) {
            Some(_) => self.resolve_key(key, select),
            None => Ok(key.clone()),
        };
        let keys = keys.iter().map(resolve).collect::<Result<_>>()?;
        select.distinct = Some(Distinct::On(keys));
        Ok(())
    }

    /// [`item_meant`], with a lookup of the columns that wildcards stand for.
    fn resolve_key(&self, key: &Expr, select: &Select) -> Result<Expr> {
        if let Some(meant) = item_meant(key, select) {
            return Ok(meant);
        }
        let all = build::select_query(Select { distinct: None, ..select.clone() });
        let columns = self.columns_of_query(all)?;
        let name = position(key).and_then(|at| columns.get(at)).ok_or_else(|| {
            Error::sql(format!("position {key} is not in the select list"))
                .with_code(ErrorCode::UndefinedColumn)
                .hint(format!("use a position from 1 to {}", columns.len()))
        })?;
        Ok(aliased(&select.projection, name).cloned().unwrap_or_else(|| named(name)))
    }

    /// Rewrites a DISTINCT ON that [`rewrite_in_place`] has left, once its SELECT is desugared.
    pub(super) fn rewrite_distinct_on(&self, query: &mut Query) -> Result<()> {
        let (SetExpr::Select(select), Some(OrderByKind::Expressions(order))) =
            (query.body.as_mut(), query.order_by.as_mut().map(|by| &mut by.kind))
        else {
            return Ok(());
        };
        let Some(Distinct::On(keys)) = &select.distinct else { return Ok(()) };
        if starts_with(order, keys) {
            return Ok(());
        }
        let mut keys = keys.clone();
        let mut inner = Select { distinct: None, ..select.as_ref().clone() };
        let mut hidden = Vec::new();
        for key in keys.iter_mut().chain(order.iter_mut().map(|key| &mut key.expr)) {
            let name = format!("{HIDDEN}distinct{}", hidden.len());
            inner.projection.push(build::item(self.key_as_item(key, select)?, Ident::new(&name)));
            *key = build::identifier(&name);
            hidden.push(build::object_name(name));
        }
        cast_names::disambiguate_casts(&mut inner, None);
        let alias = build::alias(Ident::new(format!("{HIDDEN}distinct")));
        let rows = build::derived(build::select_query(inner), Some(alias));
        **select = build::select([build::wildcard_excluding(hidden)], [rows]);
        select.qualify = Some(is_first_row(keys, order.clone()));
        Ok(())
    }

    /// A key as an expression that is valid in the select list.
    fn key_as_item(&self, key: &Expr, select: &Select) -> Result<Expr> {
        let mut item = self.resolve_key(key, select)?;
        if item != *key {
            return Ok(item);
        }
        self.replace_outside_aggregates(&mut item, &|name| {
            let value = aliased(&select.projection, name)?;
            (!self.is_column(name, select)).then(|| build::nested(value.clone()))
        });
        if let Some(around) = self.around.last() {
            self.put_merged(&mut item, &around.merged);
            lateral::put(&mut item, &around.made);
        }
        Ok(item)
    }
}
