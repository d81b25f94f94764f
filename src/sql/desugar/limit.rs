//! LIMIT and ORDER BY variants that DataFusion does not support: LIMIT n %, LIMIT n BY, a subquery
//! in LIMIT, FETCH FIRST and ORDER BY ALL.

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, Ident, LimitClause, OrderBy, OrderByExpr, OrderByKind, Query, Select,
    SelectItem, SetExpr,
};

use super::Rewriter;
use super::syntax::{both, factors, only_arg};
use crate::common::error::{Error, ErrorCode, Result};
use crate::sql::ast::build;
use crate::sql::parser::token_rewrite::PERCENT;

impl Rewriter<'_> {
    /// ORDER BY ALL as positions, which may be of any expressions: the planner would look for names in lower case.
    pub(crate) fn expand_order_by_all(&self, query: &mut Query) -> Result<()> {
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
    pub(crate) fn evaluate_limit_subqueries(&self, query: &mut Query) -> Result<()> {
        let Some(LimitClause::LimitOffset { limit, offset, .. }) = &mut query.limit_clause else {
            return Ok(());
        };
        let limits = limit.iter_mut().chain(offset.iter_mut().map(|offset| &mut offset.value));
        for limit in limits {
            if let Expr::Subquery(subquery) = &*limit {
                let found = (self.lookups.values)(self.in_context(subquery.as_ref().clone()))?;
                let [found] = &found[..] else {
                    let message = format!(
                        "LIMIT {limit}: the subquery must return one row, got {}",
                        found.len()
                    );
                    return Err(Error::sql(message)
                        .with_code(ErrorCode::CardinalityViolation)
                        .hint("use an aggregate: (SELECT max(n) FROM ...)"));
                };
                *limit = found.clone();
            }
        }
        Ok(())
    }

    /// LIMIT n %: the rows are counted first.
    pub(crate) fn rewrite_limit_percent(&self, query: &mut Query) -> Result<()> {
        let Some(LimitClause::LimitOffset { limit: Some(Expr::Function(call)), .. }) =
            &query.limit_clause
        else {
            return Ok(());
        };
        if call.name.to_string() != PERCENT {
            return Ok(());
        }
        let share = only_arg(&call.args).map(ToString::to_string).unwrap_or_default();
        let wrong = || {
            Error::sql(format!("LIMIT {share} %: the percentage must be between 0 and 100"))
                .with_code(ErrorCode::InvalidParameterValue)
        };
        let share: f64 =
            share.parse().ok().filter(|n| (0.0..=100.0).contains(n)).ok_or_else(wrong)?;
        let mut all = query.clone();
        (all.limit_clause, all.order_by) = (None, None);
        let all = build::derived(all, Some(build::alias(Ident::new("rows_of_limit"))));
        let count = build::select_from([SelectItem::UnnamedExpr(build::count_star(None))], all);
        let values = (self.lookups.values)(self.in_context(count))?;
        let count: f64 = values.first().and_then(|n| n.to_string().parse().ok()).unwrap_or(0.0);
        let rows = (count * share / 100.0).floor();
        if let Some(LimitClause::LimitOffset { limit, .. }) = &mut query.limit_clause {
            *limit = Some(build::number(rows));
        }
        Ok(())
    }
}

/// FETCH FIRST and LIMIT n BY.
pub(crate) fn rewrite_limits(query: &mut Query) -> Result<()> {
    if let Some(fetch) = query.fetch.take() {
        let offset = match query.limit_clause.take() {
            None => None,
            Some(LimitClause::LimitOffset { limit: None, offset, limit_by })
                if limit_by.is_empty() =>
            {
                offset
            }
            Some(_) => {
                return Err(Error::sql("LIMIT and FETCH cannot be used together")
                    .with_code(ErrorCode::SyntaxError)
                    .hint("remove one of them"));
            }
        };
        if fetch.with_ties || fetch.percent {
            return Err(Error::unsupported(fetch.to_string()).hint("use LIMIT"));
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
        return Err(Error::sql("LIMIT ... BY requires a single SELECT without OFFSET")
            .with_code(ErrorCode::FeatureNotSupported)
            .hint("use a subquery: SELECT * FROM (SELECT .. LIMIT 2 BY x) OFFSET 5"));
    };
    let order = match query.order_by.as_ref().map(|order| &order.kind) {
        Some(OrderByKind::Expressions(keys)) => keys.clone(),
        _ => Vec::new(),
    };
    let number = build::row_number(limit_by.clone(), order);
    let first = build::binary(number, BinaryOperator::LtEq, count.clone());
    select.qualify = Some(both(select.qualify.take(), first));
    query.limit_clause = None;
    Ok(())
}

/// `select ORDER BY key LIMIT count`
pub(super) fn first_rows(select: Select, key: OrderByExpr, count: Expr) -> Query {
    let kind = OrderByKind::Expressions(vec![key]);
    let limit = LimitClause::LimitOffset { limit: Some(count), offset: None, limit_by: Vec::new() };
    Query {
        order_by: Some(OrderBy { kind, interpolate: None }),
        limit_clause: Some(limit),
        ..build::select_query(select)
    }
}
