//! Prunes one input of a join by the rows of the other.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::common::{DFSchema, NullEquality, ScalarValue};
use datafusion::logical_expr::utils::{conjunction, disjunction, split_conjunction};
use datafusion::logical_expr::{Expr, Join, JoinType, LogicalPlan, lit};

use super::keys::{find_scan_keys, prune_scans, replace_columns};
use super::subplans::Evaluated;
use super::{Pruner, compares_exactly, limit_rows};
use crate::planner::needs::Planning;

/// Up to this many rows of a join input are put into its conditions other than equalities.
const SUBSTITUTED_ROWS_MAX: usize = 32;

impl Pruner<'_> {
    pub(super) async fn prune_by_join(&mut self, mut join: Join) -> Planning<Option<LogicalPlan>> {
        // An input can be pruned if its rows without a match have no effect.
        let sides: &[bool] = match join.join_type {
            JoinType::Inner | JoinType::LeftSemi | JoinType::RightSemi => &[false, true],
            JoinType::Left | JoinType::LeftAnti if !join.null_aware => &[false],
            JoinType::Right | JoinType::RightAnti if !join.null_aware => &[true],
            _ => &[],
        };
        for &prunes_left in sides {
            let (large, small) = large_first((&mut join.left, &mut join.right), prunes_left);
            let schema = Arc::clone(small.schema());
            let find_keys = |expr: &Expr| {
                let template = substitute(expr, &schema, &|_| Some(ScalarValue::Null));
                template.map(|it| find_scan_keys(large, &it)).unwrap_or_default()
            };
            let (mut keys, mut pairs, mut others) = (Vec::new(), Vec::new(), Vec::new());
            for (left, right) in &join.on {
                let (key, value) = large_first((left, right), prunes_left);
                let found = find_scan_keys(large, key);
                pairs.extend((!found.is_empty()).then_some((key, value)));
                keys.extend(found);
            }
            for condition in join.filter.iter().flat_map(split_conjunction) {
                let found = find_keys(condition);
                others.extend((!found.is_empty()).then(|| condition.clone()));
                keys.extend(found);
            }
            if !self.is_worth_running(small, &keys) {
                continue;
            }
            let Evaluated { scan, row_count, rows } = self.evaluate(small).await?;
            // The limit tells the physical optimizer how small this input is.
            *small = Arc::new(limit_rows(scan, row_count.unwrap_or(1))?);
            if let Some(rows) = &rows {
                let lists = pairs.into_iter().filter_map(|(key, value)| {
                    let list = self.build_in_list(key, value, &schema, rows)?;
                    let matches_null = join.null_equality == NullEquality::NullEqualsNull;
                    Some(if matches_null { list.or(key.clone().is_null()) } else { list })
                });
                let other = conjunction(others).and_then(|it| match_any_row(&it, &schema, rows));
                for condition in lists.chain(other) {
                    *large = Arc::new(prune_scans(large, &condition, self.state)?);
                }
            }
            return Ok(Some(LogicalPlan::Join(join)));
        }
        Ok(None)
    }

    /// `key IN (..)`, with the results of `value` for some rows.
    fn build_in_list(
        &self,
        key: &Expr,
        value: &Expr,
        schema: &DFSchema,
        rows: &RecordBatch,
    ) -> Option<Expr> {
        let physical = self.state.create_physical_expr(value.clone(), schema).ok();
        let values = physical.filter(|_| !value.is_volatile())?.evaluate(rows).ok()?;
        let values = values.into_array(rows.num_rows()).ok()?;
        // The NULL keeps the list from being empty.
        let mut list = vec![lit(ScalarValue::try_from(values.data_type()).ok()?)];
        let mut seen = HashSet::new();
        for row in 0..values.len() {
            let value = ScalarValue::try_from_array(&values, row).ok()?;
            list.extend(seen.insert(value.clone()).then(|| lit(value)));
        }
        compares_exactly(values.data_type()).then(|| key.clone().in_list(list, false))
    }
}

fn large_first<T>((left, right): (T, T), is_left_large: bool) -> (T, T) {
    if is_left_large { (left, right) } else { (right, left) }
}

/// Replaces the columns of a schema by values, which are given by position.
fn substitute(
    expr: &Expr,
    schema: &DFSchema,
    value_at: &dyn Fn(usize) -> Option<ScalarValue>,
) -> Option<Expr> {
    let columns = schema.columns();
    replace_columns(expr, &|column| match columns.iter().position(|known| known == column) {
        Some(position) => value_at(position).map(lit),
        None => Some(Expr::Column(column.clone())),
    })
}

/// The condition that a join condition holds for one of a few rows of an input.
fn match_any_row(condition: &Expr, schema: &DFSchema, rows: &RecordBatch) -> Option<Expr> {
    let count = Some(rows.num_rows()).filter(|count| *count <= SUBSTITUTED_ROWS_MAX)?;
    let for_row = |row| {
        substitute(condition, schema, &|at| ScalarValue::try_from_array(rows.column(at), row).ok())
    };
    disjunction((0..count).map(for_row).collect::<Option<Vec<_>>>()?)
}
