//! Limits and orders that the planner does not know: LIMIT n %, LIMIT n BY, FETCH FIRST, ORDER BY ALL.

use datafusion::sql::sqlparser::ast::{
    Distinct, Expr, LimitClause, OrderByExpr, OrderByKind, Query, Select, SelectItem, SetExpr,
    Value,
};

use super::{Rewriter, aliased, both, expr_of, factors, is_grouped, only_arg, parsed};
use crate::common::error::{Error, Result};
use crate::sql::ast::build;
use crate::sql::parser::token_rewrite::PERCENT;

impl Rewriter<'_> {
    /// ORDER BY ALL as positions, which may be of any expressions: the planner would look for names in lower case.
    pub(crate) fn order_by_all(&self, query: &mut Query) -> Result<()> {
        let Some(OrderByKind::All(options)) = query.order_by.as_ref().map(|by| by.kind.clone())
        else {
            return Ok(());
        };
        let is_listed = |item: &SelectItem| {
            matches!(item, SelectItem::UnnamedExpr(_) | SelectItem::ExprWithAlias { .. })
        };
        let count = match query.body.as_ref() {
            SetExpr::Select(select) if select.projection.iter().all(is_listed) => {
                select.projection.len()
            }
            body => {
                let mut all = query.clone();
                // Its own WITH is known by now.
                (all.with, all.order_by, all.limit_clause, all.fetch) = (None, None, None, None);
                match (self.columns_of_query(all), body) {
                    // It may use columns from outside; the planner knows `*` of one table.
                    (Err(_), SetExpr::Select(select)) if factors(&select.from).nth(1).is_none() => {
                        return Ok(());
                    }
                    (columns, _) => columns?.len(),
                }
            }
        };
        let position =
            |idx: usize| OrderByExpr { expr: build::number(idx), options, with_fill: None };
        if let Some(order_by) = &mut query.order_by {
            order_by.kind = OrderByKind::Expressions((1..=count).map(position).collect());
        }
        Ok(())
    }

    /// LIMIT (subquery): its value is looked up first.
    pub(crate) fn looked_up(&self, query: &mut Query) -> Result<()> {
        let Some(LimitClause::LimitOffset { limit, offset, .. }) = &mut query.limit_clause else {
            return Ok(());
        };
        let limits = limit.iter_mut().chain(offset.iter_mut().map(|offset| &mut offset.value));
        for limit in limits {
            if let Expr::Subquery(subquery) = &*limit {
                let found = (self.lookups.values)(self.in_context(subquery.as_ref().clone()))?;
                let [found] = &found[..] else {
                    let message =
                        format!("LIMIT {limit}: {} rows, where one is wanted", found.len());
                    return Err(Error::sql(message).hint("(SELECT max(n) FROM ...) is one"));
                };
                *limit = found.clone();
            }
        }
        Ok(())
    }

    /// LIMIT n %: the rows are counted first.
    pub(crate) fn percent(&self, query: &mut Query) -> Result<()> {
        let Some(LimitClause::LimitOffset { limit: Some(Expr::Function(call)), .. }) =
            &query.limit_clause
        else {
            return Ok(());
        };
        if call.name.to_string() != PERCENT {
            return Ok(());
        }
        let share = only_arg(&call.args).map(ToString::to_string).unwrap_or_default();
        let wrong = || Error::sql(format!("LIMIT {share} %: a percentage is between 0 and 100"));
        let share: f64 =
            share.parse().ok().filter(|n| (0.0..=100.0).contains(n)).ok_or_else(wrong)?;
        let mut all = query.clone();
        (all.limit_clause, all.order_by) = (None, None);
        let count = super::query(&format!("SELECT count(*) FROM ({all}) AS rows_of_limit"))?;
        let values = (self.lookups.values)(self.in_context(count))?;
        let count: f64 = values.first().and_then(|n| n.to_string().parse().ok()).unwrap_or(0.0);
        let rows = (count * share / 100.0).floor();
        if let Some(LimitClause::LimitOffset { limit, .. }) = &mut query.limit_clause {
            *limit = Some(build::number(rows));
        }
        Ok(())
    }
}

/// DISTINCT ON with an order that does not begin with its keys: the first row of each by a numbering.
pub(crate) fn distinct_on(query: &mut Query) -> Result<()> {
    let (SetExpr::Select(select), Some(OrderByKind::Expressions(order))) =
        (query.body.as_mut(), query.order_by.as_ref().map(|by| &by.kind))
    else {
        return Ok(());
    };
    let Some(Distinct::On(keys)) = &select.distinct else { return Ok(()) };
    let begins_with = |keys: &[Expr], order: &[OrderByExpr]| {
        order.len() >= keys.len() && order[..keys.len()].iter().all(|key| keys.contains(&key.expr))
    };
    let is_written_so = begins_with(keys, order);
    // Positions and aliases, as the numbering needs them.
    let Some(keys) =
        keys.iter().map(|key| item_meant(key, select, false)).collect::<Option<Vec<Expr>>>()
    else {
        return Ok(());
    };
    let mut order = order.clone();
    for key in &mut order {
        let Some(expr) = item_meant(&key.expr, select, true) else { return Ok(()) };
        key.expr = expr;
    }
    let begins_with_keys = is_written_so || begins_with(&keys, &order);
    let keys: Vec<String> = keys.iter().map(ToString::to_string).collect();
    if begins_with_keys || order.is_empty() || is_grouped(select) {
        return Ok(());
    }
    let order: Vec<String> = order.iter().map(ToString::to_string).collect();
    let first = parsed(&format!(
        "row_number() OVER (PARTITION BY {} ORDER BY {}) = 1",
        keys.join(", "),
        order.join(", ")
    ))?;
    select.distinct = None;
    select.qualify = Some(both(select.qualify.take(), first));
    Ok(())
}

/// What a key stands for, where it is the position of an item or its alias; nothing if a wildcard hides it.
fn item_meant(key: &Expr, select: &Select, knows_aliases: bool) -> Option<Expr> {
    match key {
        Expr::Value(value) => {
            let Value::Number(position, _) = &value.value else { return Some(key.clone()) };
            let position: usize = position.parse().ok()?;
            let items = select.projection.get(..position)?;
            items.iter().map(expr_of).collect::<Option<Vec<_>>>()?.pop().cloned()
        }
        Expr::Identifier(name) if knows_aliases => {
            Some(aliased(&select.projection, &name.value).unwrap_or(key).clone())
        }
        _ => Some(key.clone()),
    }
}

/// FETCH FIRST and LIMIT n BY.
pub(crate) fn limits(query: &mut Query) -> Result<()> {
    if let Some(fetch) = query.fetch.take() {
        let offset = match query.limit_clause.take() {
            None => None,
            Some(LimitClause::LimitOffset { limit: None, offset, limit_by })
                if limit_by.is_empty() =>
            {
                offset
            }
            Some(_) => {
                return Err(
                    Error::sql("LIMIT and FETCH say the same twice").hint("leave one of them out")
                );
            }
        };
        if fetch.with_ties || fetch.percent {
            return Err(Error::sql(format!("{fetch} is not supported")).hint("use LIMIT"));
        }
        let limit = Some(fetch.quantity.unwrap_or_else(|| build::number(1)));
        query.limit_clause = Some(LimitClause::LimitOffset { limit, offset, limit_by: Vec::new() });
    }
    let Some(LimitClause::LimitOffset { limit, offset, limit_by }) = &mut query.limit_clause else {
        return Ok(());
    };
    if limit_by.is_empty() {
        return Ok(());
    }
    let (SetExpr::Select(select), None, Some(count)) = (query.body.as_mut(), &offset, &limit)
    else {
        return Err(Error::sql("LIMIT ... BY goes with one SELECT and without OFFSET")
            .hint("SELECT * FROM (SELECT .. LIMIT 2 BY x) OFFSET 5"));
    };
    let keys: Vec<String> = limit_by.iter().map(ToString::to_string).collect();
    let order = match query.order_by.as_ref().map(|order| &order.kind) {
        Some(OrderByKind::Expressions(exprs)) => {
            let exprs: Vec<String> = exprs.iter().map(ToString::to_string).collect();
            format!(" ORDER BY {}", exprs.join(", "))
        }
        _ => String::new(),
    };
    let first =
        parsed(&format!("row_number() OVER (PARTITION BY {}{order}) <= {count}", keys.join(", ")))?;
    select.qualify = Some(both(select.qualify.take(), first));
    query.limit_clause = None;
    Ok(())
}
