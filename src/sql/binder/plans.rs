//! Constructors for plan nodes, and traversals of bound expressions.
//!
//! Unlike `LogicalPlanBuilder`, these take columns as they are and resolve no name again.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{Column, DFSchema, DFSchemaRef, NullEquality, TableReference};
use datafusion::logical_expr::{
    EmptyRelation, Expr, Filter, Join, JoinConstraint, JoinType, Limit, LogicalPlan, Sort,
    SortExpr, Subquery, SubqueryAlias,
};
use swath_common::traverse::Traverse;
use swath_common::units::HIDDEN;
use swath_plan::builders::projected;
use swath_plan::expr_properties::is_volatile_call;
pub(super) use swath_plan::inspect::is_subquery;
use swath_plan::outer_refs::{outer_columns, subquery_of};
use swath_plan::repeatable;

use super::Result;

/// The input of a SELECT without FROM.
pub(super) fn one_row() -> LogicalPlan {
    let schema = Arc::new(DFSchema::empty());
    LogicalPlan::EmptyRelation(EmptyRelation { produce_one_row: true, schema })
}

pub(super) fn project(input: LogicalPlan, exprs: Vec<Expr>) -> Result<LogicalPlan> {
    Ok(projected(input, exprs)?)
}

/// All columns of a plan, followed by new ones.
pub(super) fn add_columns(input: LogicalPlan, added: Vec<Expr>) -> Result<LogicalPlan> {
    if added.is_empty() {
        return Ok(input);
    }
    let exprs = plan_columns(&input).into_iter().chain(added).collect();
    project(input, exprs)
}

pub(super) fn filter_rows(input: LogicalPlan, condition: Option<Expr>) -> Result<LogicalPlan> {
    let Some(condition) = condition else { return Ok(input) };
    Ok(LogicalPlan::Filter(Filter::try_new(condition, Arc::new(input))?))
}

pub(super) fn sort_rows(input: LogicalPlan, keys: Vec<SortExpr>) -> LogicalPlan {
    match keys.is_empty() {
        true => input,
        false => LogicalPlan::Sort(Sort { expr: keys, input: Arc::new(input), fetch: None }),
    }
}

pub(super) fn limit_rows(
    input: LogicalPlan,
    skip: Option<Expr>,
    fetch: Option<Expr>,
) -> LogicalPlan {
    let (skip, fetch) = (skip.map(Box::new), fetch.map(Box::new));
    LogicalPlan::Limit(Limit { skip, fetch, input: Arc::new(input) })
}

pub(super) fn qualify(input: LogicalPlan, qualifier: &str) -> Result<LogicalPlan> {
    let alias = SubqueryAlias::try_new(Arc::new(input), TableReference::bare(qualifier))?;
    Ok(LogicalPlan::SubqueryAlias(alias))
}

pub(super) fn join_plans(
    left: LogicalPlan,
    right: LogicalPlan,
    kind: JoinType,
    condition: Option<Expr>,
) -> Result<LogicalPlan> {
    let (left, right, nulls) = (Arc::new(left), Arc::new(right), NullEquality::NullEqualsNothing);
    let join =
        Join::try_new(left, right, Vec::new(), condition, kind, JoinConstraint::On, nulls, false)?;
    Ok(LogicalPlan::Join(join))
}

pub(super) fn as_subquery(plan: LogicalPlan) -> Subquery {
    let outer_ref_columns = plan.all_out_ref_exprs();
    Subquery { subquery: Arc::new(plan), outer_ref_columns, spans: Default::default() }
}

pub(super) fn plan_columns(plan: &LogicalPlan) -> Vec<Expr> {
    plan.schema().columns().into_iter().map(Expr::Column).collect()
}

pub(super) fn column_at(plan: &LogicalPlan, position: usize) -> Expr {
    Expr::Column(Column::from(plan.schema().qualified_field(position)))
}

pub(super) fn last_column(plan: &LogicalPlan) -> Expr {
    column_at(plan, plan.schema().fields().len() - 1)
}

/// A reference to a helper column, which has no qualifier.
pub(super) fn helper_column(name: &str) -> Expr {
    Expr::Column(Column::new_unqualified(name))
}

/// Makes names for helper columns. Equal queries get equal names, so the optimizer can share them.
pub(super) struct HelperNames {
    schema: DFSchemaRef,
    prefix: String,
    count: usize,
}

impl HelperNames {
    pub(super) fn new(input: &LogicalPlan, purpose: &str) -> Self {
        HelperNames {
            schema: Arc::clone(input.schema()),
            prefix: format!("{HIDDEN}{purpose}"),
            count: 0,
        }
    }

    /// A name that the input does not have.
    pub(super) fn take(&mut self) -> String {
        loop {
            let name = format!("{}{}", self.prefix, self.count);
            self.count += 1;
            if !self.schema.has_column_with_unqualified_name(&name) {
                return name;
            }
        }
    }
}

/// An expression as a column with this name.
pub(super) fn with_name(expr: Expr, name: &str) -> Expr {
    match &expr {
        Expr::Column(column) if column.name == name => expr,
        _ => expr.alias(name),
    }
}

/// Whether a part of an expression matches. Subqueries are not searched.
pub(super) fn contains(expr: &Expr, is_wanted: impl Fn(&Expr) -> bool) -> bool {
    expr.exists(|part| Ok(is_wanted(part))).unwrap_or_default()
}

/// The distinct outermost parts of some expressions that match, in order.
pub(super) fn find_parts<'e>(
    exprs: impl IntoIterator<Item = &'e Expr>,
    is_wanted: fn(&Expr) -> bool,
) -> Vec<Expr> {
    let (mut found, mut seen) = (Vec::new(), HashSet::new());
    for expr in exprs {
        // The closure does not fail.
        let _ = expr.apply(|part| {
            if !is_wanted(part) {
                return Ok(TreeNodeRecursion::Continue);
            }
            found.extend(seen.insert(part).then(|| part.clone()));
            Ok(TreeNodeRecursion::Jump)
        });
    }
    found
}

/// Replaces the outermost parts of an expression for which there is a replacement.
pub(super) fn replace_parts(
    expr: &mut Expr,
    replacement: &dyn Fn(&Expr) -> Option<Expr>,
) -> Result<()> {
    let replaced = std::mem::take(expr).transform_down(|part| {
        Ok(match replacement(&part) {
            Some(new) => Transformed::new(new, true, TreeNodeRecursion::Jump),
            None => Transformed::no(part),
        })
    });
    *expr = replaced?.data;
    Ok(())
}

/// Turns references to the columns of `schema` into outer references.
pub(super) fn to_outer_references(mut expr: Expr, schema: &DFSchema) -> Result<Expr> {
    replace_parts(&mut expr, &|part| {
        let column = part.try_as_col()?;
        let field = schema.field(schema.maybe_index_of_column(column)?);
        Some(Expr::OuterReferenceColumn(Arc::clone(field), column.clone()))
    })?;
    Ok(expr)
}

/// Turns outer references to the columns of `schema` into plain ones.
pub(super) fn to_local_references(mut expr: Expr, schema: &DFSchema) -> Result<Expr> {
    replace_parts(&mut expr, &|part| match part {
        Expr::OuterReferenceColumn(_, column) if schema.has_column(column) => {
            Some(Expr::Column(column.clone()))
        }
        _ => None,
    })?;
    Ok(expr)
}

/// The columns that an expression reads, directly or as outer references of its subqueries.
pub(super) fn used_columns(expr: &Expr) -> Result<Vec<Column>> {
    let mut used = Vec::new();
    expr.apply(|part| {
        used.extend(part.try_as_col().cloned());
        if let Some(subquery) = subquery_of(part) {
            used.extend(outer_columns(&subquery.subquery)?);
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(used)
}

pub(super) fn is_aggregate(expr: &Expr) -> bool {
    matches!(expr, Expr::AggregateFunction(_))
}

pub(super) fn is_window(expr: &Expr) -> bool {
    matches!(expr, Expr::WindowFunction(_))
}

pub(super) fn is_unnest(expr: &Expr) -> bool {
    matches!(expr, Expr::Unnest(_))
}

/// Whether a call or a subquery may return another value each time it is evaluated.
pub(super) fn is_volatile(expr: &Expr) -> bool {
    match subquery_of(expr) {
        Some(subquery) => repeatable::is_volatile(&subquery.subquery),
        None => is_volatile_call(expr),
    }
}
