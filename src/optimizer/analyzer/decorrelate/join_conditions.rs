//! Subqueries in join conditions. DataFusion evaluates only uncorrelated scalar subqueries there, so
//! the others move into filters.

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, Result, ScalarValue};
use datafusion::logical_expr::utils::{conjunction, split_conjunction_owned};
use datafusion::logical_expr::{Expr, Join, JoinType, LogicalPlan, Union, lit};

use super::{Decorrelator, is_constant};
use crate::common::traverse::Traverse;
use crate::optimizer::analyzer::volatile_calls::{contains_call, join_subquery_error};
use crate::plan::builders::{column, columns_of, filter, projected, seen_from_within};
use crate::plan::outer_refs::{outer_columns, subquery_from, subquery_of};

impl Decorrelator {
    /// Takes subqueries out of the condition of a join: into a filter above it, or of the side that may have no partner.
    pub(super) fn conditions(&mut self, mut join: Join) -> Result<Transformed<LogicalPlan>> {
        let parts = join.filter.clone().map(split_conjunction_owned).unwrap_or_default();
        let (asking, plain): (Vec<Expr>, Vec<Expr>) =
            parts.into_iter().partition(|part| asks(part).unwrap_or(false));
        if asking.is_empty() {
            return Ok(Transformed::no(LogicalPlan::Join(join)));
        }
        let side = match join.join_type {
            JoinType::Inner => {
                join.filter = conjunction(plain);
                return self.expressions(filter(LogicalPlan::Join(join), asking)?);
            }
            JoinType::Left | JoinType::LeftSemi | JoinType::LeftAnti => &mut join.right,
            JoinType::Right | JoinType::RightSemi | JoinType::RightAnti => &mut join.left,
            JoinType::Full if !has_only_constant_subqueries(&join)? => {
                return self.full_join(&join).map(Transformed::yes);
            }
            _ => return Ok(Transformed::no(LogicalPlan::Join(join))),
        };
        let is_own = |column: &Column| side.schema().has_column(column);
        let is_of_others = |part: &Expr| {
            Ok(match (part, subquery_of(part)) {
                (Expr::Column(column), _) => !is_own(column),
                (_, Some(subquery)) => !outer_columns(&subquery.subquery)?.iter().all(is_own),
                _ => false,
            })
        };
        let mut is_about_side = true;
        for part in &asking {
            is_about_side &= !part.exists(is_of_others)?;
        }
        if is_about_side {
            let asked = filter(side.as_ref().clone(), asking)?;
            *side = Arc::new(self.expressions(asked)?.data);
            join.filter = conjunction(plain);
            return Ok(Transformed::yes(LogicalPlan::Join(join)));
        }
        let is_outer = matches!(join.join_type, JoinType::Left | JoinType::Right);
        if !is_outer && has_only_constant_subqueries(&join)? {
            return Ok(Transformed::no(LogicalPlan::Join(join)));
        }
        self.of_both_sides(join)
    }

    /// A full join as the union of a left join and the right rows that have no partner.
    fn full_join(&mut self, join: &Join) -> Result<LogicalPlan> {
        check_not_volatile(join)?;
        let mut part = |join_type: JoinType| -> Result<LogicalPlan> {
            let part = Join::try_new(
                Arc::clone(&join.left),
                Arc::clone(&join.right),
                join.on.clone(),
                join.filter.clone(),
                join_type,
                join.join_constraint,
                join.null_equality,
                join.null_aware,
            )?;
            Ok(self.conditions(part)?.data)
        };
        let (matched, unmatched) = (part(JoinType::Left)?, part(JoinType::RightAnti)?);
        let mut padded = Vec::new();
        for field in join.left.schema().fields() {
            padded.push(lit(ScalarValue::try_from(field.data_type())?));
        }
        padded.extend(columns_of(join.right.schema()));
        // The columns of a union have no tables, so they need distinct names.
        let prefix = self.name("full");
        let name = |place: usize| format!("{prefix}_{place}");
        let numbered = |rows: LogicalPlan, items: Vec<Expr>| {
            let items = items.into_iter().enumerate().map(|(place, item)| item.alias(name(place)));
            projected(rows, items.collect()).map(Arc::new)
        };
        let parts =
            vec![numbered(matched, columns_of(&join.schema))?, numbered(unmatched, padded)?];
        let items = join.schema.iter().enumerate().map(|(place, (table, field))| {
            column(&name(place)).alias_qualified(table.cloned(), field.name())
        });
        projected(LogicalPlan::Union(Union::try_new_with_loose_types(parts)?), items.collect())
    }

    /// An outer, semi or anti join with subqueries about both of its sides: a LATERAL query has those
    /// rows that its condition lets through.
    fn of_both_sides(&mut self, mut join: Join) -> Result<Transformed<LogicalPlan>> {
        check_not_volatile(&join)?;
        if matches!(join.join_type, JoinType::Right | JoinType::RightSemi | JoinType::RightAnti) {
            std::mem::swap(&mut join.left, &mut join.right);
            join.on = join.on.into_iter().map(|(left, right)| (right, left)).collect();
            join.join_type = join.join_type.swap();
        }
        let condition = join.filter.take();
        let condition = condition.map(|given| seen_from_within(given, join.left.schema()));
        let condition = condition.transpose()?.into_iter().collect();
        let rows = filter(join.right.as_ref().clone(), condition)?;
        join.right = Arc::new(LogicalPlan::Subquery(subquery_from(rows)));
        // Its schema still has the columns as they were written.
        self.lateral(join, true)
    }
}

fn check_not_volatile(join: &Join) -> Result<()> {
    match join.filter.as_ref().is_some_and(contains_call) {
        true => Err(join_subquery_error()),
        false => Ok(()),
    }
}

/// Whether a condition has subqueries.
pub(super) fn asks(condition: &Expr) -> Result<bool> {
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
