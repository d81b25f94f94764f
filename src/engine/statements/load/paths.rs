//! Follows the values that depend on the paths of loaded files through the query of a COPY INTO.
//!
//! A condition on such a value can drop the rows of a file because of where the file lies.

use datafusion::common::{Column, DFSchema};
use datafusion::logical_expr::{Distinct, Expr, LogicalPlan};
use swath_common::traverse::Traverse;
use swath_plan::inspect::{any_expr, any_node};
use swath_plan::outer_refs::subquery_of;

/// The columns of a plan node that depend on partition keys or `filename`.
#[derive(Clone, Default)]
pub(super) struct PathColumns(Vec<Column>);

impl PathColumns {
    pub(super) fn add_all(&mut self, schema: &DFSchema) {
        self.0.extend(schema.columns());
    }

    pub(super) fn extend(&mut self, other: &PathColumns) {
        self.0.extend_from_slice(&other.0);
    }

    fn contains(&self, column: &Column) -> bool {
        self.0.iter().any(|it| {
            it.name == column.name && (it.relation == column.relation || column.relation.is_none())
        })
    }

    pub(super) fn are_used_by(&self, value: &Expr) -> bool {
        match value {
            Expr::Alias(alias) => self.are_used_by(&alias.expr),
            // The latest row of each key is chosen by the data, but the latest day by the paths.
            Expr::WindowFunction(call) => {
                let params = &call.params;
                let is_data = |key: &Expr| key.any_column_refs() && !self.are_used_by(key);
                params.args.iter().any(|it| self.are_used_by(it))
                    || params.filter.as_ref().is_some_and(|it| self.are_used_by(it))
                    || params.order_by.iter().any(|it| self.are_used_by(&it.expr))
                        && !params.partition_by.iter().any(is_data)
            }
            _ => {
                let is_use = |part: &Expr| {
                    Ok(matches!(part, Expr::Column(column) if self.contains(column))
                        || subquery_of(part).is_some_and(|it| self.correlate(&it.subquery)))
                };
                value.exists(is_use).unwrap_or(true)
            }
        }
    }

    /// Whether a subquery refers to one of them.
    pub(super) fn correlate(&self, subquery: &LogicalPlan) -> bool {
        let is_use = |part: &Expr| {
            Ok(matches!(part, Expr::OuterReferenceColumn(_, it) if self.contains(it)))
        };
        any_node(subquery, |node| any_expr(node, is_use)).unwrap_or(true)
    }

    /// Those of `node`, if these are those of its `input`.
    pub(super) fn after(&self, node: &LogicalPlan, input: &LogicalPlan) -> Self {
        let columns = |plan: &LogicalPlan| plan.schema().columns().into_iter().map(Expr::Column);
        let values: Vec<Expr> = match node {
            LogicalPlan::Projection(projection) => projection.expr.clone(),
            LogicalPlan::Distinct(Distinct::On(on)) => on.select_expr.clone(),
            LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_) => columns(input).collect(),
            LogicalPlan::Window(window) => {
                columns(input).chain(window.window_expr.clone()).collect()
            }
            LogicalPlan::Aggregate(_) => node.expressions(),
            _ => Vec::new(),
        };
        let mut found = node.schema().columns();
        if values.len() == found.len() {
            let mut values = values.iter();
            found.retain(|_| values.next().is_some_and(|it| self.are_used_by(it)));
        } else {
            let are_used = matches!(node, LogicalPlan::RecursiveQuery(_))
                || node.expressions().iter().any(|it| self.are_used_by(it));
            found.retain(|it| self.contains(it) || are_used && !input.schema().has_column(it));
        }
        PathColumns(found)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
