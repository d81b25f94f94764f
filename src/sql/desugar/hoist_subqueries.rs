//! Subquery hoisting: a scalar subquery in GROUP BY or inside an aggregate, which DataFusion
//! rejects, becomes a hidden column of the table and is computed before grouping.
//!
//! ```text
//! SELECT (SELECT d.title FROM d WHERE d.id = e.d) AS t, count(*) FROM e WHERE e.x > 1 GROUP BY t
//!   SELECT value0 AS t, count(*) FROM (SELECT *, (SELECT d.title ..) AS value0 FROM e WHERE e.x > 1) AS e GROUP BY t
//! ```

use datafusion::sql::sqlparser::ast::{Expr, GroupByExpr, Select, SelectItem, TableWithJoins};

use super::aliases::{name_item, name_of};
use super::syntax::{expr_of, is_aggregate, named, position};
use super::{Rewriter, joins};
use crate::common::error::Result;
use crate::sql::ast::build;
use crate::sql::ast::visit::{change_own, has_own};

impl Rewriter<'_> {
    /// Computes what a SELECT needs of each row before it makes groups.
    pub(crate) fn hoist_subqueries(&self, select: &mut Select) -> Result<()> {
        let subqueries = self.deciding(select);
        let [TableWithJoins { relation, joins }] = &select.from[..] else { return Ok(()) };
        let (false, true, Some(table)) =
            (subqueries.is_empty(), joins.is_empty(), joins::name_of(relation))
        else {
            return Ok(());
        };
        let mut values: Vec<Expr> = Vec::new();
        for subquery in subqueries {
            if !values.contains(&subquery) {
                values.push(subquery);
            }
        }
        let column = |place: usize| format!("{}value{place}", joins::HIDDEN);
        let mut inner = Select {
            projection: vec![build::wildcard()],
            distinct: None,
            group_by: GroupByExpr::Expressions(Vec::new(), Vec::new()),
            having: None,
            qualify: None,
            named_window: Vec::new(),
            ..select.clone()
        };
        for (place, value) in values.iter().enumerate() {
            let mut item = SelectItem::UnnamedExpr(value.clone());
            name_item(&mut item, &column(place));
            inner.projection.push(item);
        }
        let relation =
            build::derived(build::select_query(inner), Some(build::alias(table.clone())));
        select.from = vec![TableWithJoins { relation, joins: Vec::new() }];
        select.selection = None;
        let put = |expr: &mut Expr| {
            if let Some(place) = values.iter().position(|value| value == expr) {
                *expr = named(&column(place));
            }
            Ok::<(), crate::common::error::Error>(())
        };
        for item in &mut select.projection {
            let written = item.to_string();
            change_own(item, put)?;
            if item.to_string() != written {
                name_item(item, &written);
            }
        }
        change_own(&mut select.group_by, put)?;
        change_own(&mut select.having, put)?;
        let hidden: Vec<String> = (0..values.len()).map(column).collect();
        joins::hide(select, &hidden, &[table]);
        Ok(())
    }

    /// The subqueries by which groups are made, and those within aggregates.
    fn deciding(&self, select: &Select) -> Vec<Expr> {
        let mut found = Vec::new();
        let mut add = |expr: &Expr| {
            has_own(expr, |part| {
                found.extend(matches!(part, Expr::Subquery(_)).then(|| part.clone()));
                false
            });
        };
        let is_aggregate = |expr: &Expr| is_aggregate(expr, self.lookups.is_aggregate);
        match &select.group_by {
            GroupByExpr::Expressions(keys, _) => keys.iter().for_each(|key| {
                let item = item_of(key, &select.projection).filter(|item| {
                    // A column takes precedence over an alias.
                    has_own(*item, |part| matches!(part, Expr::Subquery(_)))
                        && !matches!(key, Expr::Identifier(name) if self.is_column(&name.value, select))
                });
                add(item.unwrap_or(key));
            }),
            GroupByExpr::All(_) => {
                let keys = select.projection.iter().filter(|item| !has_own(*item, is_aggregate));
                keys.filter_map(expr_of).for_each(&mut add);
            }
        }
        let items = select.projection.iter().filter_map(expr_of);
        for expr in items.chain(&select.having) {
            has_own(expr, |part| {
                if is_aggregate(part) {
                    add(part);
                }
                false
            });
        }
        found
    }
}

/// The item that a key of GROUP BY stands for, by its name or its place.
fn item_of<'a>(key: &Expr, items: &'a [SelectItem]) -> Option<&'a Expr> {
    match key {
        Expr::Identifier(name) => {
            let is_it = |item: &&SelectItem| {
                name_of(item).is_some_and(|alias| alias.eq_ignore_ascii_case(&name.value))
            };
            items.iter().find(is_it).and_then(expr_of)
        }
        key => expr_of(items.get(position(key)?)?),
    }
}
