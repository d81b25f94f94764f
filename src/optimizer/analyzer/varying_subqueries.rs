//! Single evaluation of subqueries that are not [repeatable](swath_plan::repeatable).
//!
//! The binder copies expressions for aliases, macros, ANY and row comparisons, and later rules copy
//! the operands of BETWEEN, IN and functions. The copies of an uncorrelated subquery share its
//! plan. A correlated one becomes a column below the lowest node that uses it:
//!
//! ```text
//! SELECT (SELECT .. LIMIT 1) AS v FROM t WHERE v > 0
//!   becomes
//! SELECT v FROM (SELECT *, (SELECT .. LIMIT 1) AS v FROM t) WHERE v > 0
//! ```
//!
//! Equal subqueries with volatile calls are meant to differ, and are left to
//! [`super::volatile_calls`].

use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{Column, Result};
use datafusion::logical_expr::utils::split_conjunction_owned;
use datafusion::logical_expr::{Expr, ExprSchemable, Join, LogicalPlan, LogicalPlanBuilder};
use datafusion::optimizer::AnalyzerRule;
use swath_common::traverse::{Traverse, TraverseSubqueries};
use swath_common::units::HIDDEN;
use swath_plan::builders::{column, columns_of, filter, projected, to_outer_refs};
use swath_plan::cte_marker::{self, Marker, is_dependent};
use swath_plan::inspect::{any_expr, any_node, compares, schema_within};
use swath_plan::outer_refs::{lateral_of, subquery_from, subquery_of, used_columns, with_subquery};
use swath_plan::repeatable::{depends_on_row_order, is_repeatable, is_volatile, make_repeatable};

use crate::tree::with_expressions;

/// The rule. It runs before type coercion, which moves a different cast into each copy.
#[derive(Debug)]
pub(crate) struct VaryingSubqueries;

impl AnalyzerRule for VaryingSubqueries {
    fn name(&self) -> &str {
        "varying_subqueries"
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        if !any_node(&plan, |node| {
            Ok(matches!(node, LogicalPlan::Subquery(_)) && !is_repeatable(node))
        })? {
            return Ok(plan);
        }
        let mut column_count = 0;
        share_uncorrelated(plan)?.transform_down_deep(|node| hoist(node, &mut column_count)).data()
    }
}

/// The subquery expressions of a node whose copies may differ, and whether a later rule may copy
/// each. Rounding does not count for that, because such copies are not compared with each other.
fn find_varying(node: &LogicalPlan) -> Result<Vec<(Expr, bool)>> {
    let mut found = Vec::new();
    node.apply_expressions(|root| {
        root.apply(|outer| {
            let keeps_operands = match outer {
                Expr::BinaryExpr(both) => compares(both.op) || both.op.is_logic_operator(),
                other => matches!(other, Expr::Alias(_) | Expr::Cast(_) | Expr::Not(_)),
            };
            if keeps_operands {
                return Ok(TreeNodeRecursion::Continue);
            }
            outer.apply(|part| {
                if let Some(rows) = subquery_of(part).map(|it| it.subquery.as_ref())
                    && !is_repeatable(rows)
                    && !is_volatile(rows)
                    && !part.is_volatile()
                {
                    let has_ties = any_node(rows, |it| Ok(depends_on_row_order(it)))?;
                    found.push((part.clone(), has_ties && !std::ptr::eq(part, outer)));
                }
                Ok(TreeNodeRecursion::Continue)
            })?;
            Ok(TreeNodeRecursion::Jump)
        })
    })?;
    Ok(found)
}

fn share_uncorrelated(plan: LogicalPlan) -> Result<LogicalPlan> {
    let mut last_id = cte_marker::last_id(&plan)?;
    let (mut seen, mut shared) = (Vec::new(), Vec::<(Arc<LogicalPlan>, LogicalPlan)>::new());
    any_node(&plan, |node| {
        for (expr, may_be_copied) in find_varying(node)? {
            let Some(rows) = subquery_of(&expr).map(|it| Arc::clone(&it.subquery)) else {
                continue;
            };
            if !may_be_copied && !seen.contains(&rows) {
                seen.push(rows);
            } else if !is_dependent(&rows)? && shared.iter().all(|(known, _)| *known != rows) {
                let marked = make_repeatable(rows.as_ref().clone(), &mut last_id)?;
                shared.extend(is_repeatable(&marked).then_some((rows, marked)));
            }
        }
        Ok(false)
    })?;
    if shared.is_empty() {
        return Ok(plan);
    }
    // Marking a subquery changes those within it, which may have copies elsewhere. They go first.
    let all = Vec::from_iter(shared.iter().map(|(rows, _)| Arc::clone(rows)));
    let is_shared = |node: &LogicalPlan| {
        Ok(matches!(node, LogicalPlan::Subquery(it) if all.contains(&it.subquery)))
    };
    shared.retain(|(rows, _)| !any_node(rows, is_shared).unwrap_or(false));
    let replace = |part: Expr| {
        let rows = subquery_of(&part).map(|it| &it.subquery);
        Ok(match shared.iter().find(|(known, _)| Some(known) == rows) {
            Some((_, marked)) => Transformed::yes(with_subquery(part, marked.clone())),
            None => Transformed::no(part),
        })
    };
    let plan = plan.transform_down_deep(|node| with_expressions(node, replace))?;
    if plan.transformed && shared.len() < all.len() {
        share_uncorrelated(plan.data)
    } else {
        Ok(plan.data)
    }
}

/// Moves the correlated subqueries of one node that have copies below it. The schema stays the same.
fn hoist(mut node: LogicalPlan, column_count: &mut usize) -> Result<Transformed<LogicalPlan>> {
    use LogicalPlan::{Aggregate, Filter, Projection, Sort, Window};
    let (schema, mut is_changed) = (Arc::clone(node.schema()), false);
    for (value, may_be_copied) in find_varying(&node)? {
        if !subquery_of(&value).map_or(Ok(false), |it| is_dependent(&it.subquery))? {
            continue;
        }
        *column_count += 1;
        let name = format!("{HIDDEN}subquery{column_count}");
        let (_, field) = value.clone().alias(&name).to_field(schema_within(&node)?.as_ref())?;
        let field = Arc::new(field.as_ref().clone().with_nullable(true));
        let outer_ref = Expr::OuterReferenceColumn(field, Column::new_unqualified(&name));
        let hoisted = Hoisted { operands: used_columns(&value)?, value, name, outer_ref };
        let count = hoisted.count_uses(&node)?;
        if count == 0 || count + hoisted.count_uses_below(&node)? == 1 && !may_be_copied {
            continue;
        }
        node = match node {
            LogicalPlan::Join(join) => hoisted.compute_for_join(join)?,
            Aggregate(_) | Filter(_) | Projection(_) | Sort(_) | Window(_) => {
                hoisted.compute_below(node)?
            }
            other => other,
        };
        is_changed = true;
    }
    if node.schema().fields().len() != schema.fields().len() {
        node = projected(node, columns_of(&schema))?;
    }
    Ok(Transformed::new_transformed(node, is_changed))
}

/// A subquery expression that becomes a column.
struct Hoisted {
    value: Expr,
    operands: Vec<Column>,
    name: String,
    /// The column as other subqueries refer to it.
    outer_ref: Expr,
}

impl Hoisted {
    fn has_operand(&self, rows: &LogicalPlan) -> bool {
        self.operands.iter().any(|it| rows.schema().has_column(it))
    }

    /// Whether the expression means the same within a subquery, which may be changed.
    fn is_visible_in(&self, subquery: &LogicalPlan) -> Result<bool> {
        let hides = |node: &LogicalPlan| {
            let is_scope = matches!(node, LogicalPlan::Join(_))
                || any_expr(node, |part| Ok(subquery_of(part).is_some()))?;
            Ok(is_scope && node.inputs().into_iter().any(|it| self.has_operand(it))
                || Marker::from_plan(node).is_some() && is_dependent(node)?)
        };
        Ok(!any_node(subquery, hides)?)
    }

    /// The copies in one node and its subqueries.
    fn count_uses(&self, node: &LogicalPlan) -> Result<usize> {
        let mut count = 0;
        any_expr(node, |part| {
            if *part == self.value {
                count += 1;
            } else if let Some(other) = subquery_of(part)
                && self.is_visible_in(&other.subquery)?
            {
                other.subquery.apply(|inner| {
                    count += self.count_uses(inner)?;
                    Ok(TreeNodeRecursion::Continue)
                })?;
            }
            Ok(false)
        })?;
        Ok(count)
    }

    /// The copies in the nodes below that pass the operands on unchanged.
    fn count_uses_below(&self, node: &LogicalPlan) -> Result<usize> {
        let [input] = node.inputs()[..] else { return Ok(0) };
        let is_passed = |operand: &Column| match input {
            LogicalPlan::Projection(it) => {
                it.expr.iter().any(|item| item.try_as_col() == Some(operand))
                    || !it.schema.has_column(operand) && !it.input.schema().has_column(operand)
            }
            LogicalPlan::Unnest(unnest) => !unnest.exec_columns.contains(operand),
            _ => true,
        };
        use LogicalPlan::{Filter, Projection, Sort, Unnest, Window};
        if !matches!(input, Filter(_) | Projection(_) | Sort(_) | Unnest(_) | Window(_))
            || !self.operands.iter().all(is_passed)
        {
            return Ok(0);
        }
        Ok(self.count_uses(input)? + self.count_uses_below(input)?)
    }

    fn replace_uses(&self, node: LogicalPlan, by: &Expr) -> Result<Transformed<LogicalPlan>> {
        with_expressions(node, |part| {
            if part == self.value {
                return Ok(Transformed::yes(by.clone()));
            }
            let rows = match subquery_of(&part) {
                Some(other) if self.is_visible_in(&other.subquery)? => {
                    other.subquery.as_ref().clone()
                }
                _ => return Ok(Transformed::no(part)),
            };
            let rows = rows.transform_up(|inner| self.replace_uses(inner, &self.outer_ref))?;
            Ok(match rows.transformed {
                true => Transformed::yes(with_subquery(part, rows.data)),
                false => Transformed::no(part),
            })
        })
    }

    fn add_column(&self, rows: LogicalPlan) -> Result<LogicalPlan> {
        let mut items = columns_of(rows.schema());
        items.push(self.value.clone().alias(&self.name));
        projected(rows, items)
    }

    fn compute_below(&self, node: LogicalPlan) -> Result<LogicalPlan> {
        let is_lowest = self.count_uses_below(&node)? == 0;
        let node = self.replace_uses(node, &column(&self.name))?.data;
        let input = node.inputs()[0].clone();
        let input = match &node {
            // The other conditions stay next to the tables, where they may become join keys.
            LogicalPlan::Filter(it) if is_lowest => {
                let own = Column::new_unqualified(&self.name);
                let (mut above, mut below) = (Vec::new(), Vec::new());
                for part in split_conjunction_owned(it.predicate.clone()) {
                    match part.is_volatile() || used_columns(&part)?.contains(&own) {
                        true => above.push(part),
                        false => below.push(part),
                    }
                }
                return filter(self.add_column(filter(input, below)?)?, above);
            }
            _ if is_lowest => self.add_column(input)?,
            _ => match self.compute_below(input)? {
                LogicalPlan::Projection(mut it) => {
                    it.expr.push(column(&self.name));
                    projected(Arc::unwrap_or_clone(it.input), it.expr)?
                }
                other => other,
            },
        };
        node.map_children(|_| Ok(Transformed::yes(input.clone())))?.data.recompute_schema()
    }

    /// An input computes the column if it has all operands. Otherwise the conditions that use it
    /// become a subquery, within which it is computed for each pair of rows.
    fn compute_for_join(&self, mut join: Join) -> Result<LogicalPlan> {
        let side = match (self.has_operand(&join.left), self.has_operand(&join.right)) {
            (_, false) => &mut join.left,
            (false, true) if lateral_of(&join.right).is_none() => &mut join.right,
            _ => {
                let pair = join.left.schema().join(join.right.schema())?;
                let parts = join.filter.take().into_iter().flat_map(split_conjunction_owned);
                let (users, mut others): (Vec<_>, Vec<_>) = parts
                    .partition(|it| it.exists(|part| Ok(*part == self.value)).unwrap_or(false));
                if let Some(condition) = users.into_iter().reduce(Expr::and) {
                    let item = to_outer_refs(condition, &pair)?.alias(&self.name);
                    let row = projected(LogicalPlanBuilder::empty(true).build()?, vec![item])?;
                    others.push(Expr::ScalarSubquery(subquery_from(row)));
                }
                join.filter = others.into_iter().reduce(Expr::and);
                return Ok(LogicalPlan::Join(join));
            }
        };
        *side = Arc::new(self.add_column(side.as_ref().clone())?);
        self.replace_uses(LogicalPlan::Join(join), &column(&self.name))?.data.recompute_schema()
    }
}
