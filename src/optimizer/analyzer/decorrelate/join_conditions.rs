//! Subqueries in join conditions. DataFusion evaluates only uncorrelated scalar subqueries there,
//! so the others move into filters.

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, Result, ScalarValue};
use datafusion::functions_window::expr_fn::row_number;
use datafusion::logical_expr::utils::{conjunction, split_conjunction_owned};
use datafusion::logical_expr::{Expr, Join, JoinType, LogicalPlan, Union, Window, lit};
use swath_common::traverse::Traverse;
use swath_plan::builders::{column, columns_of, filter, joined, projected, to_outer_refs};
use swath_plan::outer_refs::{outer_columns, subquery_from, subquery_of};
use swath_plan::repeatable::{is_repeatable, make_repeatable};

use super::{Decorrelator, is_constant};
use crate::analyzer::volatile_calls::{contains_call, join_subquery_error};

impl Decorrelator {
    /// Moves subqueries out of a join condition, into a filter above an inner join or on the input
    /// whose unmatched rows are dropped.
    pub(super) fn rewrite_join_condition(
        &mut self,
        mut join: Join,
    ) -> Result<Transformed<LogicalPlan>> {
        let parts = join.filter.clone().map(split_conjunction_owned).unwrap_or_default();
        let (with_subqueries, plain): (Vec<Expr>, Vec<Expr>) =
            parts.into_iter().partition(|part| has_subquery(part).unwrap_or(false));
        if with_subqueries.is_empty() {
            return Ok(Transformed::no(LogicalPlan::Join(join)));
        }
        let side = match join.join_type {
            JoinType::Inner => {
                join.filter = conjunction(plain);
                return self.rewrite_expressions(filter(LogicalPlan::Join(join), with_subqueries)?);
            }
            JoinType::Left | JoinType::LeftSemi | JoinType::LeftAnti => &mut join.right,
            JoinType::Right | JoinType::RightSemi | JoinType::RightAnti => &mut join.left,
            JoinType::Full if !has_only_constant_subqueries(&join)? => {
                return self.rewrite_full_join(&join).map(Transformed::yes);
            }
            _ => return Ok(Transformed::no(LogicalPlan::Join(join))),
        };
        let is_in_side = |column: &Column| side.schema().has_column(column);
        let refers_to_other_side = |part: &Expr| {
            Ok(match (part, subquery_of(part)) {
                (Expr::Column(column), _) => !is_in_side(column),
                (_, Some(subquery)) => !outer_columns(&subquery.subquery)?.iter().all(is_in_side),
                _ => false,
            })
        };
        let mut refers_only_to_side = true;
        for part in &with_subqueries {
            refers_only_to_side &= !part.exists(refers_to_other_side)?;
        }
        if refers_only_to_side {
            let filtered_side = filter(side.as_ref().clone(), with_subqueries)?;
            *side = Arc::new(self.rewrite_expressions(filtered_side)?.data);
            join.filter = conjunction(plain);
            return Ok(Transformed::yes(LogicalPlan::Join(join)));
        }
        let is_outer = matches!(join.join_type, JoinType::Left | JoinType::Right);
        if !is_outer && has_only_constant_subqueries(&join)? {
            return Ok(Transformed::no(LogicalPlan::Join(join)));
        }
        self.rewrite_as_lateral(join)
    }

    /// A full join as the union of a left join and the unmatched right rows.
    fn rewrite_full_join(&mut self, join: &Join) -> Result<LogicalPlan> {
        check_not_volatile(join)?;
        let (matched, unmatched) = self.split_full_join(join)?;
        let mut padded = Vec::new();
        for field in join.left.schema().fields() {
            padded.push(lit(ScalarValue::try_from(field.data_type())?));
        }
        padded.extend(columns_of(join.right.schema()));
        // The columns of a union are unqualified, so they need distinct names.
        let prefix = self.unique_name("full");
        let name = |idx: usize| format!("{prefix}_{idx}");
        let numbered = |rows: LogicalPlan, items: Vec<Expr>| {
            let items = items.into_iter().enumerate().map(|(idx, item)| item.alias(name(idx)));
            projected(rows, items.collect()).map(Arc::new)
        };
        let parts =
            vec![numbered(matched, columns_of(&join.schema))?, numbered(unmatched, padded)?];
        let items = join.schema.iter().enumerate().map(|(idx, (table, field))| {
            column(&name(idx)).alias_qualified(table.cloned(), field.name())
        });
        projected(LogicalPlan::Union(Union::try_new_with_loose_types(parts)?), items.collect())
    }

    /// The left join and the unmatched right rows. If two evaluations of the condition may differ,
    /// the right rows are numbered, and the unmatched ones are those that the left join lacks.
    fn split_full_join(&mut self, join: &Join) -> Result<(LogicalPlan, LogicalPlan)> {
        let varies =
            |part: &Expr| Ok(subquery_of(part).is_some_and(|it| !is_repeatable(&it.subquery)));
        let with_inputs = |left: &LogicalPlan, right: &LogicalPlan, join_type: JoinType| {
            Join::try_new(
                Arc::new(left.clone()),
                Arc::new(right.clone()),
                join.on.clone(),
                join.filter.clone(),
                join_type,
                join.join_constraint,
                join.null_equality,
                join.null_aware,
            )
        };
        if !join.filter.as_ref().map_or(Ok(false), |it| it.exists(varies))? {
            let left = make_repeatable(join.left.as_ref().clone(), &mut self.last_marker_id)?;
            let right = make_repeatable(join.right.as_ref().clone(), &mut self.last_marker_id)?;
            let matched =
                self.rewrite_join_condition(with_inputs(&left, &right, JoinType::Left)?)?;
            let unmatched = with_inputs(&left, &right, JoinType::RightAnti)?;
            return Ok((matched.data, self.rewrite_join_condition(unmatched)?.data));
        }
        let (number, found) = (self.unique_name("row"), self.unique_name("found"));
        let right = Window::try_new(vec![row_number().alias(&number)], Arc::clone(&join.right))?;
        let right = make_repeatable(LogicalPlan::Window(right), &mut self.last_marker_id)?;
        let matched =
            self.rewrite_join_condition(with_inputs(&join.left, &right, JoinType::Left)?)?;
        let matched = make_repeatable(matched.data, &mut self.last_marker_id)?;
        let numbers = projected(matched.clone(), vec![column(&number).alias(&found)])?;
        let is_found = column(&number).eq(column(&found));
        Ok((matched, joined(right, numbers, JoinType::LeftAnti, vec![is_found])?))
    }

    /// Rewrites an outer, semi or anti join whose subqueries refer to both inputs. One input
    /// becomes a LATERAL subquery that is filtered by the join condition.
    fn rewrite_as_lateral(&mut self, mut join: Join) -> Result<Transformed<LogicalPlan>> {
        check_not_volatile(&join)?;
        if matches!(join.join_type, JoinType::Right | JoinType::RightSemi | JoinType::RightAnti) {
            std::mem::swap(&mut join.left, &mut join.right);
            join.on = join.on.into_iter().map(|(left, right)| (right, left)).collect();
            join.join_type = join.join_type.swap();
        }
        let condition = join.filter.take();
        let condition = condition.map(|predicate| to_outer_refs(predicate, join.left.schema()));
        let condition = condition.transpose()?.into_iter().collect();
        let rows = filter(join.right.as_ref().clone(), condition)?;
        join.right = Arc::new(LogicalPlan::Subquery(subquery_from(rows)));
        // The schema of the join still has the columns in their original order.
        self.rewrite_lateral(join, true)
    }
}

fn check_not_volatile(join: &Join) -> Result<()> {
    match join.filter.as_ref().is_some_and(contains_call) {
        true => Err(join_subquery_error()),
        false => Ok(()),
    }
}

/// Whether a condition has subqueries.
pub(super) fn has_subquery(condition: &Expr) -> Result<bool> {
    condition.exists(|part| Ok(subquery_of(part).is_some()))
}

/// Whether DataFusion can evaluate all subqueries in the condition of a join.
fn has_only_constant_subqueries(join: &Join) -> Result<bool> {
    let Some(condition) = &join.filter else { return Ok(true) };
    let has_other = condition.exists(|part| match part {
        Expr::ScalarSubquery(subquery) => Ok(!is_constant(subquery)?),
        other => Ok(subquery_of(other).is_some()),
    })?;
    Ok(!has_other)
}
