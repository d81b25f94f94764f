//! The domain of a correlated subquery: the distinct values of its outer references.
//!
//! The domain is a second reading of the outer rows, so those are made repeatable first.
//!
//! Each row of the subquery carries the keys of its domain row, so a list as a key would be copied
//! for each of them. Two steps avoid that. A part of a nested value, such as `len(l)`, is computed
//! on the outer rows. And if the subquery unnests a value, the rows of the domain are numbered, and
//! the number replaces the large keys above the last node that uses them.

use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;

use datafusion::arrow::datatypes::FieldRef;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{Column, DFSchema, ExprSchema, Result};
use datafusion::functions_window::expr_fn::row_number;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{
    Distinct, Expr, ExprSchemable, JoinType, LogicalPlan, LogicalPlanBuilder, Window,
};
use swath_common::traverse::{Traverse, TraverseSubqueries};
use swath_plan::builders::{column, columns_of, filter, joined, projected, same};
use swath_plan::cte_marker::{Marker, Sharing};
use swath_plan::inspect::{any_expr, schema_within};
use swath_plan::outer_refs::{outer_columns, subquery_of, with_subquery};
use swath_plan::repeatable::make_repeatable;

use super::{Decorrelator, project_with_domain};
use crate::tree::{map_named_expressions, with_expressions};
use crate::workarounds::map_key_type::is_field_access;

/// An outer column, and its name in the rows of a domain.
type Key = (Column, String);

/// The rows for which the subqueries of one node are evaluated.
pub(super) struct OuterRows {
    pub(super) base: LogicalPlan,
    /// The right inputs and conditions of the left joins that add columns to `base`. They are built
    /// last, because a later subquery may cause `base` to be shared.
    pub(super) joins: Vec<(LogicalPlan, Vec<Expr>)>,
    /// Whether a subquery was joined with a domain of these rows.
    pub(super) has_domain: bool,
}

impl OuterRows {
    pub(super) fn new(base: LogicalPlan) -> Self {
        OuterRows { base, joins: Vec::new(), has_domain: false }
    }

    pub(super) fn into_plan(self) -> Result<LogicalPlan> {
        self.joins.into_iter().try_fold(self.base, |left, (right, conditions)| {
            joined(left, right, JoinType::Left, conditions)
        })
    }
}

pub(super) struct Domain {
    /// The plan that computes the keys. Its columns are unqualified.
    pub(super) rows: LogicalPlan,
    pub(super) keys: Vec<Key>,
    numbered: Option<Rc<Numbered>>,
}

/// A domain with large keys.
struct Numbered {
    rows: LogicalPlan,
    /// The first is the row number.
    small: Vec<Key>,
    large: Vec<Key>,
}

impl Numbered {
    fn domain(self: &Rc<Self>, has_large_keys: bool) -> Result<Domain> {
        let large = self.large.iter().filter(|_| has_large_keys);
        let keys: Vec<Key> = self.small.iter().chain(large).cloned().collect();
        let items = keys.iter().map(|(_, name)| column(name)).collect();
        let rows = projected(self.rows.clone(), items)?;
        Ok(Domain { rows, keys, numbered: Some(Rc::clone(self)) })
    }

    /// Whether the expressions of one node use a large key. A limit has those of its sort too.
    fn is_used_by(&self, node: &LogicalPlan) -> Result<bool> {
        let is_large = |outer_ref: &Column| self.large.iter().any(|(key, _)| key == outer_ref);
        if let LogicalPlan::Limit(limit) = node
            && matches!(*limit.input, LogicalPlan::Sort(_))
            && self.is_used_by(&limit.input)?
        {
            return Ok(true);
        }
        any_expr(node, |part| match (part, subquery_of(part)) {
            (Expr::OuterReferenceColumn(_, outer_ref), _) => Ok(is_large(outer_ref)),
            (_, Some(subquery)) => Ok(outer_columns(&subquery.subquery)?.iter().any(is_large)),
            _ => Ok(false),
        })
    }
}

impl Domain {
    pub(super) fn columns(&self) -> Vec<Expr> {
        self.keys.iter().map(|(_, name)| column(name)).collect()
    }

    pub(super) fn is_referenced_in(&self, plan: &LogicalPlan) -> Result<bool> {
        let outer_refs = outer_columns(plan)?;
        let large = self.numbered.iter().flat_map(|numbered| &numbered.large);
        Ok(self.keys.iter().chain(large).any(|(outer_ref, _)| outer_refs.contains(outer_ref)))
    }

    /// The conditions that join the outer rows with the domain.
    pub(super) fn conditions(&self) -> Vec<Expr> {
        let condition =
            |(outer_ref, name): &Key| same(Expr::Column(outer_ref.clone()), column(name));
        self.keys.iter().map(condition).collect()
    }

    /// The rows of a dependent join that belong to the current outer row, without the keys. Its
    /// columns are renamed with `prefix`, because they may have the names of outer columns.
    pub(super) fn correlate(&self, rows: LogicalPlan, prefix: &str) -> Result<LogicalPlan> {
        let name = |idx: usize| format!("{prefix}_{idx}");
        let width = rows.schema().fields().len() - self.keys.len();
        let items = columns_of(rows.schema()).into_iter().enumerate();
        let items = items.map(|(idx, item)| item.alias(name(idx))).collect();
        let keys = self.keys.iter().zip(self.rows.schema().fields().iter()).enumerate();
        let conditions = keys.map(|(idx, ((outer_ref, _), field))| {
            let field = field.as_ref().clone().with_name(&outer_ref.name).with_nullable(true);
            let value = Expr::OuterReferenceColumn(Arc::new(field), outer_ref.clone());
            same(value, column(&name(width + idx)))
        });
        let rows = filter(projected(rows, items)?, conditions.collect())?;
        projected(rows, (0..width).map(|idx| column(&name(idx))).collect())
    }

    /// Replaces the outer references in an expression of `node` by the columns of the domain.
    pub(super) fn replace_outer_refs(&self, expr: Expr, node: &LogicalPlan) -> Result<Expr> {
        let within = schema_within(node)?;
        let key = |outer_ref: &Column| self.keys.iter().find(|(known, _)| known == outer_ref);
        // In nested subqueries they remain outer references, unless nearer columns shadow them.
        let replace_nested = |part: Expr| {
            Ok(match &part {
                Expr::OuterReferenceColumn(field, outer_ref) if !within.has_column(outer_ref) => {
                    let key = key(outer_ref).map(|(_, name)| Column::new_unqualified(name));
                    key.map_or(Transformed::no(part.clone()), |key| {
                        Transformed::yes(Expr::OuterReferenceColumn(Arc::clone(field), key))
                    })
                }
                _ => Transformed::no(part),
            })
        };
        expr.transform_up(|part| {
            if let Expr::OuterReferenceColumn(_, outer_ref) = &part {
                return Ok(match key(outer_ref) {
                    Some((_, name)) => Transformed::yes(column(name)),
                    None => Transformed::no(part),
                });
            }
            let Some(subquery) = subquery_of(&part) else { return Ok(Transformed::no(part)) };
            let plan = subquery.subquery.as_ref();
            if outer_columns(plan)?
                .iter()
                .all(|outer_ref| within.has_column(outer_ref) || key(outer_ref).is_none())
            {
                return Ok(Transformed::no(part));
            }
            let plan =
                plan.clone().transform_up_deep(|node| with_expressions(node, replace_nested));
            Ok(Transformed::yes(with_subquery(part, plan.data()?)))
        })
        .data()
    }
}

impl Decorrelator {
    /// The domain of a subquery, and its dependent join with that.
    pub(super) fn join_with_domain(
        &mut self,
        subquery: &LogicalPlan,
        outer: &mut OuterRows,
    ) -> Result<(Domain, LogicalPlan)> {
        outer.has_domain = true;
        let subquery = self.hoist_parts(subquery.clone(), &mut outer.base)?;
        let domain = self.build_domain(&subquery, outer)?;
        let subquery = self.share_dependent_plans(&subquery, &domain)?;
        let rows = self.push_dependent_join(&subquery, &domain)?;
        Ok((domain, rows))
    }

    /// Turns the parts of nested outer values that a subquery uses into columns of `base`.
    fn hoist_parts(
        &mut self,
        subquery: LogicalPlan,
        base: &mut LogicalPlan,
    ) -> Result<LogicalPlan> {
        let (schema, mut items) = (Arc::clone(base.schema()), Vec::new());
        let mut hoist = |part: Expr| -> Result<Transformed<Expr>> {
            if matches!(part, Expr::Lambda(_)) {
                return Ok(Transformed::new(part, false, TreeNodeRecursion::Jump));
            }
            let Some(value) = as_part_of_nested(&part, &schema)? else {
                return Ok(Transformed::no(part));
            };
            let name = self.unique_name("part");
            let item = value.alias(&name);
            let (_, field) = item.to_field(schema.as_ref())?;
            items.push(item);
            Ok(Transformed::yes(Expr::OuterReferenceColumn(field, Column::new_unqualified(name))))
        };
        let subquery = subquery.transform_down(|node| {
            // A name may mean another column in a LATERAL subquery, and copies must stay equal.
            if matches!(node, LogicalPlan::Subquery(_)) || Marker::from_plan(&node).is_some() {
                return Ok(Transformed::new(node, false, TreeNodeRecursion::Jump));
            }
            if !node.contains_outer_reference() {
                return Ok(Transformed::no(node));
            }
            let names = NamePreserver::new(&node);
            map_named_expressions(node, |expr| {
                let name = names.save(&expr);
                Ok(Transformed::yes(name.restore(expr.transform_down(&mut hoist)?.data)))
            })
        })?;
        if !items.is_empty() {
            *base = projected(std::mem::take(base), [columns_of(&schema), items].concat())?;
        }
        Ok(subquery.data)
    }

    /// The domain of those outer references that `outer` provides.
    fn build_domain(&mut self, subquery: &LogicalPlan, outer: &mut OuterRows) -> Result<Domain> {
        let mut outer_refs = outer_columns(subquery)?;
        outer_refs.retain(|outer_ref| outer.base.schema().has_column(outer_ref));
        if outer_refs.is_empty() {
            let rows = LogicalPlanBuilder::empty(true).build()?;
            return Ok(Domain { rows, keys: Vec::new(), numbered: None });
        }
        outer.base = make_repeatable(std::mem::take(&mut outer.base), &mut self.last_marker_id)?;
        let name = self.unique_name("outer");
        let keys = outer_refs.into_iter().enumerate();
        let keys: Vec<Key> = keys.map(|(idx, key)| (key, format!("{name}_{idx}"))).collect();
        let items = keys.iter().map(|(key, name)| Expr::Column(key.clone()).alias(name));
        let rows = projected(outer.base.clone(), items.collect())?;
        let rows = LogicalPlan::Distinct(Distinct::All(Arc::new(rows)));

        let unnested = find_unnested_columns(subquery)?;
        let (large, mut small): (Vec<Key>, Vec<Key>) = keys.into_iter().partition(|(key, _)| {
            outer.base.schema().data_type(key).is_ok_and(|data_type| match data_type.is_nested() {
                true => !unnested.is_empty(),
                false => !data_type.is_primitive() && unnested.contains(key),
            })
        });
        if large.is_empty() {
            return Ok(Domain { rows, keys: small, numbered: None });
        }
        let (number, outer_number) = (format!("{name}_number"), format!("{name}_row"));
        let rows = Window::try_new(vec![row_number().alias(&number)], Arc::new(rows))?;
        let rows = make_repeatable(LogicalPlan::Window(rows), &mut self.last_marker_id)?;
        // Each outer row finds its number, which is the only comparison of the large keys.
        let (mut items, mut conditions) = (vec![column(&number).alias(&outer_number)], Vec::new());
        for (key, name) in small.iter().chain(&large) {
            let renamed = format!("{name}_value");
            conditions.push(same(Expr::Column(key.clone()), column(&renamed)));
            items.push(column(name).alias(renamed));
        }
        outer.joins.push((projected(rows.clone(), items)?, conditions));
        small.insert(0, (Column::new_unqualified(outer_number), number));
        Rc::new(Numbered { rows, small, large }).domain(false)
    }

    /// Computes each correlated plan that has a marker once for the whole domain. Its copies then
    /// select the rows of their outer row from that.
    pub(super) fn share_dependent_plans(
        &mut self,
        subquery: &LogicalPlan,
        domain: &Domain,
    ) -> Result<LogicalPlan> {
        let mut replacements: HashMap<usize, LogicalPlan> = HashMap::new();
        let replaced = subquery.clone().transform_up_deep(|node| {
            let id = match Marker::from_plan(&node) {
                Some(Marker { id, sharing: Sharing::Dependent })
                    if domain.is_referenced_in(&node)? =>
                {
                    id
                }
                _ => return Ok(Transformed::no(node)),
            };
            if let Some(known) = replacements.get(&id) {
                return Ok(Transformed::yes(known.clone()));
            }
            let rows = self.push_dependent_join(node.inputs()[0], domain)?;
            let rows = make_repeatable(rows, &mut self.last_marker_id)?;
            let rows = domain.correlate(rows, &self.unique_name("item"))?;
            let items = columns_of(rows.schema()).into_iter().zip(node.schema().iter());
            let items = items
                .map(|(item, (table, field))| item.alias_qualified(table.cloned(), field.name()));
            let rows = projected(rows, items.collect())?;
            replacements.insert(id, rows.clone());
            Ok(Transformed::yes(rows))
        });
        replaced.data()
    }

    /// The dependent join of a node that needs the large keys where `domain` lacks them, or that
    /// must not carry them where it has them. `None` if `domain` suits the node.
    pub(super) fn switch_large_keys(
        &mut self,
        node: &LogicalPlan,
        domain: &Domain,
    ) -> Result<Option<LogicalPlan>> {
        let Some(numbered) = &domain.numbered else { return Ok(None) };
        let has_large_keys = domain.keys.len() > numbered.small.len();
        // They are looked up again only for groups: a join would lose the order of unnested items.
        // DataFusion (55) repeats columns when it pushes a field access into that join.
        let has_fields = |key: &FieldRef| key.data_type().is_nested() && !key.data_type().is_list();
        let may_look_up = matches!(node, LogicalPlan::Aggregate(_))
            && !numbered.rows.schema().fields().iter().any(has_fields);
        let wants_large_keys = numbered.is_used_by(node)? || has_large_keys && !may_look_up;
        if wants_large_keys == has_large_keys {
            return Ok(None);
        }
        let mut rows = self.push_dependent_join(node, &numbered.domain(wants_large_keys)?)?;
        if has_large_keys {
            let (number, renamed) = (column(&numbered.small[0].1), self.unique_name("same"));
            let mut items = vec![number.clone().alias(&renamed)];
            items.extend(numbered.large.iter().map(|(_, name)| column(name)));
            let values = projected(numbered.rows.clone(), items)?;
            rows = joined(rows, values, JoinType::Inner, vec![number.eq(column(&renamed))])?;
        }
        project_with_domain(rows, node.schema(), domain).map(Some)
    }
}

/// A call as an expression over `rows`, if it reads only one nested column of them and returns a
/// field or a scalar. Casts and arithmetic stay in the subquery, whose conditions may guard them.
fn as_part_of_nested(expr: &Expr, rows: &DFSchema) -> Result<Option<Expr>> {
    let Expr::ScalarFunction(call) = expr else { return Ok(None) };
    let Some((first, others)) = call.args.split_first() else { return Ok(None) };
    let is_constant = |arg: &Expr| match arg {
        Expr::Cast(cast) => cast.expr.as_literal().is_some(),
        other => other.as_literal().is_some(),
    };
    let source = match first {
        _ if expr.is_volatile_node() || !others.iter().all(is_constant) => None,
        Expr::OuterReferenceColumn(_, it) if rows.has_column(it) => Some(Expr::Column(it.clone())),
        other => as_part_of_nested(other, rows)?,
    };
    let Some(source) = source else { return Ok(None) };
    let is_nested = source.get_type(rows)?.is_nested();
    let value = call.func.call([&[source][..], others].concat());
    let is_part = is_nested && (is_field_access(expr) || !value.get_type(rows)?.is_nested());
    Ok(is_part.then_some(value))
}

/// The outer columns that the inputs of the UNNESTs of a subquery use.
fn find_unnested_columns(subquery: &LogicalPlan) -> Result<Vec<Column>> {
    let mut found = Vec::new();
    subquery.apply_deep(|node| {
        if let LogicalPlan::Unnest(unnest) = node {
            found.extend(outer_columns(&unnest.input)?);
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(found)
}
