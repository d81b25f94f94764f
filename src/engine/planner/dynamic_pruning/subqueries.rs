//! Prunes the input of a filter by the values of its scalar subqueries.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{Expr, Filter, LogicalPlan, lit};
use swath_common::traverse::{Traverse, contains_subquery};
use swath_plan::outer_refs::subquery_from;

use super::Pruner;
use super::keys::{find_scan_keys, prune_scans, replace_columns};
use super::subplans::Evaluated;
use crate::planner::needs::Planning;

/// The subqueries that have run, by the address of their plans.
#[derive(Default)]
struct Results(Vec<(Arc<LogicalPlan>, Evaluated)>);

impl Results {
    fn get(&self, plan: &Arc<LogicalPlan>) -> Option<&Evaluated> {
        self.0.iter().find(|(known, _)| Arc::ptr_eq(known, plan)).map(|(_, result)| result)
    }

    fn insert_values(&self, expr: &Expr) -> Result<Expr> {
        replace_subqueries(expr, &mut |plan| scalar_value(self.get(plan)?.rows.as_ref()?).map(lit))
    }

    fn insert_scans(&self, expr: &Expr) -> Result<Expr> {
        replace_subqueries(expr, &mut |plan| {
            Some(Expr::ScalarSubquery(subquery_from(self.get(plan)?.scan.clone())))
        })
    }
}

impl Pruner<'_> {
    pub(super) async fn prune_by_subqueries(
        &mut self,
        mut filter: Filter,
    ) -> Planning<Option<LogicalPlan>> {
        let (predicate, mut results) = (inline_subqueries(&filter), Results::default());
        for condition in split_conjunction(&predicate) {
            let mut subqueries = Vec::new();
            let template = replace_subqueries(condition, &mut |plan| {
                subqueries.push(Arc::clone(plan));
                Some(lit(ScalarValue::Null))
            })?;
            let keys = find_scan_keys(&filter.input, &template);
            if subqueries.is_empty()
                || !subqueries.iter().all(|it| self.is_worth_running(it, &keys))
            {
                continue;
            }
            for plan in subqueries {
                if results.get(&plan).is_none() {
                    let result = self.evaluate(&plan).await?;
                    results.0.push((plan, result));
                }
            }
            let known = results.insert_values(condition)?;
            filter.input = Arc::new(prune_scans(&filter.input, &known, self.state)?);
        }
        if results.0.is_empty() {
            return Ok(None);
        }
        filter.predicate = results.insert_scans(&filter.predicate)?;
        if let LogicalPlan::Projection(projection) = Arc::make_mut(&mut filter.input) {
            for value in &mut projection.expr {
                *value = results.insert_scans(value)?;
            }
        }
        Ok(Some(LogicalPlan::Filter(filter)))
    }
}

/// The predicate of a filter, with the repeated subqueries that the optimizer has moved to a
/// projection below it.
pub(super) fn inline_subqueries(filter: &Filter) -> Expr {
    let LogicalPlan::Projection(projection) = filter.input.as_ref() else {
        return filter.predicate.clone();
    };
    let inlined = replace_columns(&filter.predicate, &|column| {
        let value = projection.expr.get(projection.schema.maybe_index_of_column(column)?)?;
        Some(match contains_subquery(value) && !value.any_column_refs() {
            true => value.clone().unalias(),
            false => Expr::Column(column.clone()),
        })
    });
    inlined.unwrap_or_else(|| filter.predicate.clone())
}

/// Replaces the scalar subqueries of an expression for which `replace` has a result.
fn replace_subqueries(
    expr: &Expr,
    replace: &mut dyn FnMut(&Arc<LogicalPlan>) -> Option<Expr>,
) -> Result<Expr> {
    let replaced = expr.clone().transform_up(|part| {
        let Expr::ScalarSubquery(scalar) = &part else { return Ok(Transformed::no(part)) };
        Ok(Transformed::yes(replace(&scalar.subquery).unwrap_or(part)))
    });
    replaced.data()
}

/// The value of a scalar subquery with these rows, unless they are too many.
fn scalar_value(rows: &RecordBatch) -> Option<ScalarValue> {
    match (rows.columns(), rows.num_rows()) {
        ([only], 0) => ScalarValue::try_from(only.data_type()).ok(),
        ([only], 1) => ScalarValue::try_from_array(only, 0).ok(),
        _ => None,
    }
}
