//! Lateral joins. A right side that reads no table, such as `unnest(t.list)` or `(SELECT t.x + 1)`,
//! needs no join: it is computed on the rows of the left side. The analyzer decorrelates the
//! others.

use std::sync::Arc;

use datafusion::common::{Column, NullHandling};
use datafusion::logical_expr::{Expr, LogicalPlan, Projection, SubqueryAlias};

use super::Result;
use super::plans::{
    add_columns, as_subquery, contains, helper_column, is_subquery, is_volatile, qualify,
    replace_parts, to_local_references,
};
use super::scope::Input;
use super::unnest::unnest_lists;

/// Marks the right side of a join as lateral.
pub(super) fn as_lateral_subquery(plan: LogicalPlan) -> Result<LogicalPlan> {
    match plan {
        LogicalPlan::SubqueryAlias(SubqueryAlias { input, alias, .. }) => {
            qualify(LogicalPlan::Subquery(as_subquery(Arc::unwrap_or_clone(input))), alias.table())
        }
        plan => Ok(LogicalPlan::Subquery(as_subquery(plan))),
    }
}

/// The rows of `left` with the columns of `right`, if that needs no join. `right` then refers to
/// the new columns. With `is_outer`, a row with an empty list is kept.
pub(super) fn inline_lateral(
    left: &LogicalPlan,
    right: &mut Input,
    is_outer: bool,
) -> Result<Option<LogicalPlan>> {
    let mut inliner = Inliner {
        plan: left.clone(),
        prefix: right.helper_name("column"),
        column_count: 0,
        is_outer,
        elements: Vec::new(),
    };
    let Some(mut values) = inliner.inline(&right.plan)? else { return Ok(None) };
    // Anything but an element might not be NULL for a row that has none.
    if is_outer
        && !inliner.elements.is_empty()
        && !values.iter().all(|value| inliner.elements.contains(value))
    {
        return Ok(None);
    }
    let mut added = Vec::new();
    for value in values.iter_mut().filter(|value| value.try_as_col().is_none()) {
        let name = inliner.next_name();
        added.push(std::mem::replace(value, helper_column(&name)).alias(name));
    }
    let schema = Arc::clone(right.plan.schema());
    let moved = |column: &Column| Some(values[schema.maybe_index_of_column(column)?].clone());
    for column in right.columns_mut() {
        replace_parts(&mut column.expr, &|part| moved(part.try_as_col()?))?;
    }
    let types = right.logical_types.drain().filter_map(|(column, logical_type)| {
        Some((moved(&column)?.try_as_col()?.clone(), logical_type))
    });
    right.logical_types = types.collect();
    add_columns(inliner.plan, added).map(Some)
}

struct Inliner {
    /// The left side, with the columns that have been added.
    plan: LogicalPlan,
    prefix: String,
    column_count: usize,
    is_outer: bool,
    /// The columns that hold unnested elements.
    elements: Vec<Expr>,
}

impl Inliner {
    fn next_name(&mut self) -> String {
        self.column_count += 1;
        format!("{}{}", self.prefix, self.column_count)
    }

    /// The columns of `node` as expressions over `self.plan`.
    fn inline(&mut self, node: &LogicalPlan) -> Result<Option<Vec<Expr>>> {
        match node {
            LogicalPlan::EmptyRelation(empty) if empty.produce_one_row => Ok(Some(Vec::new())),
            LogicalPlan::SubqueryAlias(alias) => self.inline(&alias.input),
            LogicalPlan::Projection(Projection { expr, input, .. }) => {
                let Some(values) = self.inline(input)? else { return Ok(None) };
                // Subqueries are not rewritten.
                let has_subquery = expr.iter().any(|expr| contains(expr, is_subquery));
                let has_volatile = expr.iter().any(|expr| contains(expr, is_volatile));
                if has_subquery && (has_volatile || !values.is_empty()) {
                    return Ok(None);
                }
                let substitute = |expr: &Expr| {
                    let mut expr = expr.clone().unalias();
                    replace_parts(&mut expr, &|part| {
                        Some(
                            values[input.schema().maybe_index_of_column(part.try_as_col()?)?]
                                .clone(),
                        )
                    })?;
                    to_local_references(expr, self.plan.schema())
                };
                let mut items = expr.iter().map(substitute).collect::<Result<Vec<_>>>()?;
                // A volatile value must not be repeated, so it becomes a column.
                let mut added = Vec::new();
                for item in items.iter_mut().filter(|item| contains(item, is_volatile)) {
                    let name = self.next_name();
                    added.push(std::mem::replace(item, helper_column(&name)).alias(name));
                }
                self.plan = add_columns(std::mem::take(&mut self.plan), added)?;
                Ok(Some(items))
            }
            LogicalPlan::Unnest(unnest) => {
                let values = self
                    .inline(&unnest.input)?
                    .filter(|_| !self.is_outer || self.elements.is_empty());
                let Some(mut values) = values else { return Ok(None) };
                let mut lists = Vec::new();
                for (position, _) in &unnest.list_type_columns {
                    let name = self.next_name();
                    self.elements.push(helper_column(&name));
                    lists.push((
                        std::mem::replace(&mut values[*position], helper_column(&name)),
                        name,
                    ));
                }
                let nulls = if self.is_outer {
                    NullHandling::PreserveAndExpandEmpty
                } else {
                    unnest.options.null_handling
                };
                self.plan = unnest_lists(std::mem::take(&mut self.plan), lists, nulls)?;
                Ok(Some(values))
            }
            _ => Ok(None),
        }
    }
}
