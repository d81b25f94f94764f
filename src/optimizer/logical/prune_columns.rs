//! Early column pruning: scans and `SELECT *` lose the columns that nothing above them names.
//!
//! DataFusion prunes with its last rule, so the analyzer and a whole pass of the optimizer would
//! build, hash and search schemas with every column of every table. This pass only saves that work.
//! It compares names without their tables and keeps every computed column, whose errors the
//! analyzer must still report; DataFusion's rule removes the rest.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::logical_expr::{Expr, LogicalPlan, Projection, TableScanBuilder};
use swath_common::traverse::Traverse;
use swath_plan::cte_marker::{Marker, Sharing};
use swath_plan::inspect::{any_expr, any_node};

use crate::tree::recurse;

type Names = HashSet<String>;

/// Prunes a bound plan, whose own columns stay.
pub(crate) fn prune(plan: LogicalPlan) -> Result<LogicalPlan> {
    let mut correlated = Names::new();
    any_node(&plan, |node| {
        any_expr(node, |expr| {
            if let Expr::OuterReferenceColumn(_, column) = expr {
                correlated.insert(column.name.clone());
            }
            Ok(false)
        })
    })?;
    Pruner { correlated }.prune(plan, None).data()
}

struct Pruner {
    /// The names of all outer references, which are kept everywhere.
    correlated: Names,
}

impl Pruner {
    /// `used` has at least the names that the nodes above use; `None` means all columns.
    fn prune(
        &self,
        plan: LogicalPlan,
        used: Option<&mut Names>,
    ) -> Result<Transformed<LogicalPlan>> {
        recurse(|| self.prune_node(plan, used))
    }

    fn prune_node(
        &self,
        mut plan: LogicalPlan,
        used: Option<&mut Names>,
    ) -> Result<Transformed<LogicalPlan>> {
        if let Some(used) = used.as_deref() {
            plan =
                keep_columns(plan, |name| used.contains(name) || self.correlated.contains(name))?;
        }
        let mut node_names = Names::new();
        let mut used = match &plan {
            // One copy will replace the others.
            _ if Marker::from_plan(&plan).is_some_and(|it| it.sharing == Sharing::Dependent) => {
                None
            }
            LogicalPlan::Projection(_) | LogicalPlan::Aggregate(_) => Some(&mut node_names),
            LogicalPlan::Filter(_)
            | LogicalPlan::Join(_)
            | LogicalPlan::Limit(_)
            | LogicalPlan::Sort(_)
            | LogicalPlan::SubqueryAlias(_)
            | LogicalPlan::Window(_) => used,
            LogicalPlan::RecursiveQuery(_) => return Ok(Transformed::no(plan)),
            _ => None,
        };
        if let Some(used) = used.as_deref_mut() {
            any_expr(&plan, |expr| {
                used.extend(expr.try_as_col().map(|column| column.name.clone()));
                Ok(false)
            })?;
        }
        let width = input_width(&plan);
        let plan = plan.map_subqueries(|subquery| self.prune(subquery, None))?.data;
        let plan = plan.map_children(|input| self.prune(input, used.as_deref_mut()))?.data;
        let is_stale = input_width(&plan) != width
            && matches!(
                plan,
                LogicalPlan::Join(_) | LogicalPlan::SubqueryAlias(_) | LogicalPlan::Window(_)
            );
        Ok(Transformed::yes(if is_stale { plan.recompute_schema()? } else { drop_wildcard(plan) }))
    }
}

/// Removes a projection of exactly the columns of a wide table. Each rule that rebuilds it would
/// search the schema for every column, which takes quadratic time.
fn drop_wildcard(plan: LogicalPlan) -> LogicalPlan {
    const WIDTH_MIN: usize = 32;
    match plan {
        LogicalPlan::Projection(Projection { expr, input, schema, .. })
            if expr.len() >= WIDTH_MIN
                && expr.iter().all(|it| it.try_as_col().is_some())
                && schema.iter().eq(input.schema().iter()) =>
        {
            Arc::unwrap_or_clone(input)
        }
        other => other,
    }
}

fn input_width(plan: &LogicalPlan) -> usize {
    plan.inputs().iter().map(|input| input.schema().fields().len()).sum()
}

/// Drops the unused columns that a scan reads or a projection passes on.
fn keep_columns(plan: LogicalPlan, is_used: impl Fn(&str) -> bool) -> Result<LogicalPlan> {
    Ok(match plan {
        LogicalPlan::TableScan(scan) if scan.projection.is_none() && scan.filters.is_empty() => {
            let kept =
                kept_positions(&scan.projected_schema.fields()[..], |field| is_used(field.name()));
            LogicalPlan::TableScan(match kept {
                Some(kept) => TableScanBuilder::from(scan).with_projection(Some(kept)).build()?,
                None => scan,
            })
        }
        LogicalPlan::Projection(mut projection) => {
            let is_kept =
                |expr: &Expr| expr.try_as_col().is_none_or(|column| is_used(&column.name));
            if let Some(kept) = kept_positions(&projection.expr, is_kept) {
                let exprs =
                    kept.into_iter().map(|at| std::mem::take(&mut projection.expr[at])).collect();
                projection = Projection::try_new(exprs, projection.input)?;
            }
            LogicalPlan::Projection(projection)
        }
        other => other,
    })
}

/// `None` if all columns stay. One always does, because rules expect a table to have columns.
fn kept_positions<T>(columns: &[T], is_kept: impl Fn(&T) -> bool) -> Option<Vec<usize>> {
    let mut kept: Vec<usize> = (0..columns.len()).filter(|&at| is_kept(&columns[at])).collect();
    if kept.is_empty() {
        kept.push(0);
    }
    (kept.len() < columns.len()).then_some(kept)
}

#[cfg(test)]
mod tests {
    use datafusion::prelude::SessionContext;

    use super::*;

    /// Checks the columns of each scan, and that the optimized plan is the same without the pass.
    async fn check(sql: &str, expected: &[&str]) {
        let context = SessionContext::new();
        for table in ["t (a INT, b INT, c INT)", "u (x INT, y INT, z INT)"] {
            context.sql(&format!("CREATE TABLE {table}")).await.expect("a table");
        }
        let state = context.state();
        let plan = state.create_logical_plan(sql).await.expect("a plan");
        let pruned = prune(plan.clone()).expect("a pruned plan");
        let mut scans = Vec::new();
        any_node(&pruned, |node| {
            if let LogicalPlan::TableScan(scan) = node {
                scans.push(scan.projected_schema.field_names().join(" "));
            }
            Ok(false)
        })
        .expect("a traversal");
        scans.sort();
        assert_eq!(scans, expected, "{sql}");
        // A new session numbers its subqueries from the start.
        let optimized = |plan: &LogicalPlan| {
            SessionContext::new().state().optimize(plan).expect("a plan").to_string()
        };
        assert_eq!(optimized(&pruned), optimized(&plan), "{sql}");
    }

    #[tokio::test]
    async fn scans_keep_the_columns_that_are_used() {
        check("SELECT c FROM (SELECT * FROM t) s WHERE b > 1", &["t.b t.c"]).await;
        check("SELECT sum(z) FROM t JOIN u ON b = y", &["t.b", "u.y u.z"]).await;
        check("SELECT count(*) FROM t", &["t.a"]).await;
        check("SELECT a FROM (SELECT a, c + 1 AS d FROM t) s", &["t.a t.c"]).await;
        check("SELECT a FROM (SELECT DISTINCT * FROM t) s", &["t.a t.b t.c"]).await;
        check("SELECT a FROM t WHERE EXISTS (SELECT 1 FROM u WHERE y = c)", &["t.a t.c", "u.y"])
            .await;
    }
}
