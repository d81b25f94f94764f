//! Name resolution in ORDER BY. As in standard SQL, a bare name is a column of the result, and a
//! name inside an expression is a column of the input. Sort keys that DataFusion cannot plan become
//! hidden columns.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Distinct, Expr, Ident, OrderByKind, Query, Select, SelectItem, SetExpr,
};

use super::aliases::{grouping_columns, name_item, name_of, names_in, put};
use super::joins::HIDDEN;
use super::syntax::{
    aliased, expr_of, factors, is_aggregate, is_grouped, position, unparenthesized,
};
use super::{Rewriter, joins, lateral};
use crate::common::error::Result;
use crate::sql::ast::build;
use crate::sql::ast::visit::has_own;
use crate::sql::ast::visit::visit_expressions_mut;

impl Rewriter<'_> {
    /// Gives names in the ORDER BY of a SELECT their meaning.
    pub(crate) fn resolve_order_by(&self, query: &mut Query) -> Result<()> {
        let SetExpr::Select(select) = query.body.as_mut() else { return Ok(()) };
        let Some(OrderByKind::Expressions(keys)) =
            query.order_by.as_mut().map(|order_by| &mut order_by.kind)
        else {
            return Ok(());
        };
        let Some(around) = self.around.last() else { return Ok(()) };
        let is_of_groups = self.is_of_groups(select);
        let mut added = Vec::new();
        for key in keys {
            let is_shadowed = is_of_groups && self.resolve_shadowed_columns(&mut key.expr, select);
            if is_of_groups && !is_shadowed {
                of_result(&mut key.expr, select);
            }
            let is_output = |name: &str| {
                let mut names = select.projection.iter().filter_map(name_of);
                names.any(|output| output.eq_ignore_ascii_case(name))
            };
            if matches!(&key.expr, Expr::Identifier(name) if is_output(&name.value)) {
                continue;
            }
            self.put_merged(&mut key.expr, &around.merged);
            lateral::put(&mut key.expr, &around.made);
            let is_subquery = |part: &Expr| matches!(part, Expr::Subquery(_));
            if is_shadowed
                || !is_of_groups
                    && (self.of_tables(&mut key.expr, select)? || has_own(&key.expr, is_subquery))
            {
                // The planner cannot sort by a column that an alias shadows, nor by a correlated
                // subquery.
                let name = Ident::new(format!("{HIDDEN}key{}", added.len()));
                let expr = std::mem::replace(&mut key.expr, Expr::Identifier(name.clone()));
                added.push(SelectItem::ExprWithAlias { expr, alias: name });
            }
        }
        if !added.is_empty() {
            let hidden = (0..added.len()).map(|n| build::object_name(format!("{HIDDEN}key{n}")));
            let visible = build::wildcard_excluding(hidden);
            select.projection.append(&mut added);
            let alias = build::alias(Ident::new(format!("{HIDDEN}keyed")));
            let keyed = build::derived(build::select_query(select.as_ref().clone()), Some(alias));
            query.body = build::select_from([visible], keyed).body;
        }
        Ok(())
    }

    /// Whether a sort key of a grouped SELECT uses a column that an alias shadows: inside an
    /// aggregate, or as a grouping key. If so, the key becomes valid as a select item.
    fn resolve_shadowed_columns(&self, key: &mut Expr, select: &Select) -> bool {
        let is_item = |expr: &Expr| {
            select.projection.iter().any(
                |item| matches!(item, SelectItem::ExprWithAlias { expr: own, .. } if own == expr),
            )
        };
        let is_aggregate = |expr: &Expr| is_aggregate(expr, self.lookups.is_aggregate);
        let is_bare = matches!(unparenthesized(key), Expr::Identifier(_));
        if select.distinct.is_some() || is_bare || is_aggregate(key) && is_item(key) {
            return false;
        }
        let shadows = |name: &String| is_alias(name, select) && self.is_column(name, select);
        let mut grouping = grouping_columns(select);
        let used = names_in(key);
        grouping.retain(|name| used.contains(name) && shadows(name));
        let is_shadowed = !grouping.is_empty()
            || has_own(&*key, |part| {
                is_aggregate(part) && !is_item(part) && names_in(part).iter().any(shadows)
            });
        if is_shadowed {
            self.replace_outside_aggregates(key, &|name| {
                let value = aliased(&select.projection, name)?;
                (!grouping.contains(&name.to_lowercase())).then(|| build::nested(value.clone()))
            });
        }
        is_shadowed
    }

    /// Names the tables of columns that share their name with another expression of the result; whether
    /// there are any.
    fn of_tables(&self, key: &mut Expr, select: &Select) -> Result<bool> {
        if matches!(key, Expr::Identifier(_)) {
            return Ok(false);
        }
        let is_alias = |name: &str| is_alias(name, select);
        // `abs(x) AS x ... ORDER BY t.x`
        let is_of_table = has_own(key, |part| {
            let last = match part {
                Expr::CompoundIdentifier(parts) => parts.last(),
                _ => None,
            };
            last.is_some_and(|column| is_alias(&column.value))
        });
        let mut found: Vec<(String, Expr)> = Vec::new();
        for name in names_in(key) {
            if !is_alias(&name) || found.iter().any(|(known, _)| *known == name) {
                continue;
            }
            if let Some(column) = self.column_of_tables(&name, select)? {
                found.push((name, column));
            }
        }
        let value_of = |name: &str| {
            let (_, column) = found.iter().find(|(known, _)| known.eq_ignore_ascii_case(name))?;
            Some(column.clone())
        };
        if !found.is_empty() {
            put(key, &value_of);
        }
        Ok(is_of_table || !found.is_empty())
    }

    /// Whether the rows of a SELECT are not those of its tables.
    pub(crate) fn is_of_groups(&self, select: &Select) -> bool {
        is_grouped(select)
            || select.having.is_some()
            || matches!(select.distinct, Some(Distinct::Distinct | Distinct::On(_)))
            || has_own(&select.projection, |expr| is_aggregate(expr, self.lookups.is_aggregate))
    }

    /// The column of a name in the first table of a FROM that has one.
    fn column_of_tables(&self, name: &str, select: &Select) -> Result<Option<Expr>> {
        for table in factors(&select.from) {
            let Some(own) = joins::name_of(table) else { continue };
            let columns = self.columns_of_table(table)?;
            if let Some(column) = columns.iter().find(|column| column.eq_ignore_ascii_case(name)) {
                let parts = vec![own, build::name(column)];
                return Ok(Some(Expr::CompoundIdentifier(parts)));
            }
        }
        Ok(None)
    }
}

/// Whether a name is the alias of something other than the column of that name.
fn is_alias(name: &str, select: &Select) -> bool {
    select.projection.iter().any(|item| {
        let SelectItem::ExprWithAlias { expr, alias } = item else { return false };
        let own = match expr {
            Expr::Identifier(own) => Some(own),
            Expr::CompoundIdentifier(parts) => parts.last(),
            _ => None,
        };
        let is_same = own.is_some_and(|own| own.value.eq_ignore_ascii_case(name));
        alias.value.eq_ignore_ascii_case(name) && !is_same
    })
}

/// Names items of groups by their aliases: by their places, or within expressions, the planner does not
/// always find them.
fn of_result(key: &mut Expr, select: &mut Select) {
    let is_distinct = select.distinct == Some(Distinct::Distinct);
    let place = match &*key {
        number @ Expr::Value(_) => position(number),
        // `SELECT DISTINCT month(d) .. ORDER BY month(d)`
        key if select.distinct.is_some() && !matches!(key, Expr::Identifier(_)) => {
            let text = key.to_string();
            let is_key =
                |item: &SelectItem| expr_of(item).is_some_and(|own| own.to_string() == text);
            select.projection.iter().position(is_key)
        }
        _ => None,
    };
    if let Some(item) = place.and_then(|at| select.projection.get_mut(at)) {
        if let SelectItem::UnnamedExpr(expr) = item
            && !matches!(expr, Expr::Identifier(_) | Expr::CompoundIdentifier(_))
        {
            let title = expr.to_string();
            *key = Expr::Identifier(build::name(&title));
            name_item(item, &title);
        } else if let SelectItem::ExprWithAlias { alias, .. } = item
            && position(key).is_none()
            && is_distinct
        {
            *key = Expr::Identifier(alias.clone());
        }
        return;
    }
    let _ = visit_expressions_mut(key, |part| {
        let alias = select.projection.iter().find_map(|item| match item {
            SelectItem::ExprWithAlias { expr, alias }
                if matches!(part, Expr::Function(_)) && expr.to_string() == part.to_string() =>
            {
                Some(alias.clone())
            }
            _ => None,
        });
        if let Some(alias) = alias {
            *part = Expr::Identifier(alias);
        }
        ControlFlow::<()>::Continue(())
    });
}

/// Writes the key of `SELECT a.id FROM a, b ORDER BY id` as `a.id`. If both tables have the name,
/// DataFusion looks for it in the outer query before it looks in the select list.
pub(super) fn qualify_output_keys(query: &mut Query) {
    let (SetExpr::Select(select), Some(OrderByKind::Expressions(keys))) =
        (query.body.as_ref(), query.order_by.as_mut().map(|order| &mut order.kind))
    else {
        return;
    };
    if factors(&select.from).count() < 2 {
        return;
    }
    for key in keys {
        let Expr::Identifier(name) = &key.expr else { continue };
        let column = select.projection.iter().find_map(|item| {
            let expr = match item {
                SelectItem::UnnamedExpr(expr) => expr,
                SelectItem::ExprWithAlias { expr, alias } if alias.value == name.value => expr,
                _ => return None,
            };
            let Expr::CompoundIdentifier(parts) = expr else { return None };
            (parts.last()?.value == name.value).then(|| expr.clone())
        });
        if let Some(column) = column {
            key.expr = column;
        }
    }
}
