//! Subquery decorrelation with dependent joins: a correlated subquery is computed once for all
//! distinct values of its outer references (its domain) and joined on them.
//!
//! ```text
//! t, LATERAL (SELECT u.x FROM u WHERE u.at < t.at ORDER BY u.x LIMIT 2) l
//!   becomes
//! t JOIN (SELECT u.x, d.at, row_number() OVER (PARTITION BY d.at ORDER BY u.x) AS rank
//!         FROM u, (SELECT DISTINCT at FROM t) d WHERE u.at < d.at) l
//!   ON t.at IS NOT DISTINCT FROM l.at AND l.rank <= 2
//! ```
//!
//! The method is that of Neumann and Kemper, "Unnesting Arbitrary Queries" (BTW 2015). Simple
//! subqueries are left to DataFusion (55), which has a shorter plan for them: those with outer
//! references only in filters, below inner joins and at most one aggregate without GROUP BY.
//!
//! This rule also gives IN and EXISTS their SQL semantics. DataFusion supports them only in
//! predicates, and treats NULL as false.

mod domain;
mod grouping_sets;
mod join_conditions;
mod outer_filters;
pub(crate) mod outer_refs;
mod scalar_subquery;

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, DFSchemaRef, Result, ScalarValue, TableReference};
use datafusion::error::DataFusionError;
use datafusion::functions::expr_fn::coalesce;
use datafusion::functions_window::expr_fn::row_number;
use datafusion::logical_expr::expr::{Exists, InSubquery, Sort as SortKey};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::logical_plan::{Subquery, Unnest};
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{
    Aggregate, Distinct, DistinctOn, Expr, ExprFunctionExt, ExprSchemable, Join, JoinType, Limit,
    LogicalPlan, Projection, SubqueryAlias, Union, Window, cast, lit, when,
};
use datafusion::optimizer::AnalyzerRule;
use domain::{Domain, OuterRows};
use join_conditions::has_subquery;
use outer_filters::{filter_early, filter_lateral_inputs};
use outer_refs::{has_plain_filters, is_simple_scalar_subquery};
pub(crate) use scalar_subquery::rewrite_in_as_counts;
use scalar_subquery::{always_has_a_row, enforce_single_row, rewrite_as_counts, rewrite_predicate};
use swath_common::error::Error;
use swath_common::traverse::{Traverse, TraverseSubqueries};
use swath_common::units::HIDDEN;
use swath_functions::single_row_check;
use swath_plan::builders::{column, columns_of, filter, joined, projected, same};
use swath_plan::cte_marker::{self, Marker};
use swath_plan::inspect::{any_expr, any_node};
use swath_plan::outer_refs::{lateral_of, outer_columns, subquery_from, subquery_of};

/// The rule. It runs after type coercion, so the operands of comparisons already have one type.
#[derive(Debug)]
pub(crate) struct Decorrelate;

impl AnalyzerRule for Decorrelate {
    fn name(&self) -> &str {
        "decorrelate"
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        let is_any = |part: &Expr| {
            Ok(subquery_of(part).is_some() || matches!(part, Expr::OuterReferenceColumn(..)))
        };
        if !any_node(&plan, |node| any_expr(node, is_any))? {
            return Ok(plan);
        }
        let mut decorrelator =
            Decorrelator { name_count: 0, last_marker_id: cte_marker::last_id(&plan)? };
        let plan = plan.transform_up_deep(filter_lateral_inputs)?.data;
        plan.transform_up_deep(|node| decorrelator.rewrite_node(node.recompute_schema()?)).data()
    }
}

struct Decorrelator {
    /// The number of generated names.
    name_count: usize,
    last_marker_id: usize,
}

impl Decorrelator {
    fn rewrite_node(&mut self, plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
        match plan {
            LogicalPlan::Join(join) => match self.rewrite_lateral(join, false)? {
                Transformed { data: LogicalPlan::Join(join), transformed: false, .. } => {
                    self.rewrite_join_condition(join)
                }
                joined => Ok(joined),
            },
            LogicalPlan::Projection(_)
            | LogicalPlan::Filter(_)
            | LogicalPlan::Aggregate(_)
            | LogicalPlan::Window(_)
            | LogicalPlan::Distinct(Distinct::On(_))
            | LogicalPlan::Sort(_) => self.rewrite_expressions(plan),
            other => Ok(Transformed::no(other)),
        }
    }

    /// Joins the subqueries in the expressions of a node with its input.
    fn rewrite_expressions(&mut self, plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
        if !any_expr(&plan, |part| Ok(subquery_of(part).is_some()))? {
            return Ok(Transformed::no(plan));
        }
        let (is_filter, schema) =
            (matches!(plan, LogicalPlan::Filter(_)), Arc::clone(plan.schema()));
        let can_stay = is_filter || matches!(plan, LogicalPlan::Projection(_));
        // DataFusion supports subqueries in no other nodes.
        let supports_subqueries = can_stay || matches!(plan, LogicalPlan::Aggregate(_));
        let unfiltered = plan.inputs()[0].clone();
        let mut outer = OuterRows::new(match &plan {
            LogicalPlan::Filter(filter) => filter_early(unfiltered.clone(), &filter.predicate)?,
            _ => unfiltered.clone(),
        });
        let within = Arc::clone(outer.base.schema());
        let names = NamePreserver::new(&plan);
        let changed = plan.map_expressions(|expr| {
            let name = names.save(&expr);
            let expr = match is_filter {
                true => rewrite_predicate(expr, &within, &mut self.last_marker_id)?,
                false => rewrite_as_counts(expr, &within, &mut self.last_marker_id)?,
            };
            let expr = expr.transform_up(|part| match part {
                Expr::ScalarSubquery(subquery) => {
                    if supports_subqueries && is_constant(&subquery)? {
                        return Ok(Transformed::yes(constant(subquery)));
                    }
                    self.rewrite_scalar_subquery(subquery, &mut outer, can_stay)
                        .map(Transformed::yes)
                }
                Expr::Exists(Exists { subquery, negated }) => {
                    let subquery = self.rewrite_predicate_subquery(subquery, &mut outer)?;
                    Ok(Transformed::yes(Expr::Exists(Exists { subquery, negated })))
                }
                Expr::InSubquery(InSubquery { expr, subquery, negated }) => {
                    let subquery =
                        qualify_output(self.rewrite_predicate_subquery(subquery, &mut outer)?)?;
                    Ok(Transformed::yes(Expr::InSubquery(InSubquery { expr, subquery, negated })))
                }
                other => Ok(Transformed::no(other)),
            })?;
            Ok(Transformed::yes(name.restore(expr.data)))
        })?;
        let input = if outer.has_domain { outer.into_plan()? } else { unfiltered };
        let changed = match changed.data {
            LogicalPlan::Distinct(Distinct::On(on)) => {
                LogicalPlan::Distinct(Distinct::On(DistinctOn { input: Arc::new(input), ..on }))
            }
            other => other.with_new_exprs(other.expressions(), vec![input])?,
        };
        Ok(Transformed::yes(match changed.schema().fields().len() == schema.fields().len() {
            true => changed,
            false => projected(changed, columns_of(&schema))?,
        }))
    }

    /// Returns a scalar subquery itself if DataFusion can decorrelate it. Otherwise joins it with
    /// `outer`, and returns the column that has its value.
    fn rewrite_scalar_subquery(
        &mut self,
        subquery: Subquery,
        outer: &mut OuterRows,
        can_stay: bool,
    ) -> Result<Expr> {
        let outer_refs = outer_columns(&subquery.subquery)?;
        let plan = enforce_single_row(subquery.subquery.as_ref().clone())?;
        if can_stay
            && !outer_refs.is_empty()
            && outer_refs.iter().all(|outer_ref| outer.base.schema().has_column(outer_ref))
            && is_simple_scalar_subquery(&plan)?
        {
            return Ok(Expr::ScalarSubquery(subquery_from(plan)));
        }
        let (domain, rows) = self.join_with_domain(&plan, outer)?;
        let value = self.unique_name("value");
        let mut items = vec![columns_of(rows.schema()).swap_remove(0).alias(&value)];
        items.extend(domain.columns());
        outer.joins.push((projected(rows, items)?, domain.conditions()));
        Ok(column(&value))
    }

    /// Rewrites an IN or EXISTS subquery so that only a filter at its top has outer references.
    fn rewrite_predicate_subquery(
        &mut self,
        subquery: Subquery,
        outer: &mut OuterRows,
    ) -> Result<Subquery> {
        let plan = subquery.subquery.as_ref();
        let outer_refs = outer_columns(plan)?;
        let is_in_base = |outer_ref: &&Column| outer.base.schema().has_column(outer_ref);
        if outer_refs.is_empty() || outer_refs.iter().filter(is_in_base).count() == 0 {
            return Ok(subquery);
        }
        if outer_refs.iter().all(|outer_ref| is_in_base(&outer_ref))
            && has_plain_filters(plan, &|_, _| true)?
        {
            return Ok(subquery_from(plan.clone()));
        }
        let (domain, rows) = self.join_with_domain(plan, outer)?;
        domain.correlate(rows, &self.unique_name("item")).map(subquery_from)
    }

    /// Decorrelates the join of a LATERAL subquery with the tables before it.
    fn rewrite_lateral(&mut self, join: Join, is_forced: bool) -> Result<Transformed<LogicalPlan>> {
        let Some((plan, alias)) = lateral_of(&join.right) else {
            return Ok(Transformed::no(LogicalPlan::Join(join)));
        };
        let outer_refs = outer_columns(plan)?;
        let left = join.left.schema();
        let is_plain = matches!(join.join_type, JoinType::Inner | JoinType::Left)
            && !outer_refs.is_empty()
            && outer_refs.iter().all(|outer_ref| left.has_column(outer_ref))
            && has_plain_filters(plan, &|_, _| true)?;
        let filter_has_subquery =
            join.filter.as_ref().map(has_subquery).transpose()?.unwrap_or(false);
        if is_plain && !is_forced && !filter_has_subquery {
            return Ok(Transformed::no(LogicalPlan::Join(join)));
        }
        let mut outer = OuterRows::new(join.left.as_ref().clone());
        let (domain, mut right) = self.join_with_domain(plan, &mut outer)?;
        if let Some(alias) = alias {
            right = aliased(right, alias, &domain, &self.unique_name("key"))?;
        }
        let schema = Arc::clone(&join.schema);
        let mut conditions = domain.conditions();
        conditions.extend(join.filter.clone());
        let filter = conjunction(conditions);
        let join = Join::try_new(
            Arc::new(outer.into_plan()?),
            Arc::new(right),
            join.on,
            filter,
            join.join_type,
            join.join_constraint,
            join.null_equality,
            join.null_aware,
        )?;
        projected(self.rewrite_join_condition(join)?.data, columns_of(&schema))
            .map(Transformed::yes)
    }

    fn unique_name(&mut self, what: &str) -> String {
        self.name_count += 1;
        format!("{HIDDEN}{what}{}", self.name_count)
    }

    /// The dependent join: the rows of a plan for each row of the domain. The result has the
    /// columns of the plan, followed by those of the domain.
    fn push_dependent_join(&mut self, plan: &LogicalPlan, domain: &Domain) -> Result<LogicalPlan> {
        if domain.keys.is_empty() {
            return Ok(plan.clone());
        }
        if !domain.is_referenced_in(plan)? {
            return match plan {
                LogicalPlan::EmptyRelation(empty) if empty.produce_one_row => {
                    Ok(domain.rows.clone())
                }
                _ => joined(plan.clone(), domain.rows.clone(), JoinType::Inner, Vec::new()),
            };
        }
        if let Some(rows) = self.switch_large_keys(plan, domain)? {
            return Ok(rows);
        }
        let replace_outer_refs = |expr: Expr| domain.replace_outer_refs(expr, plan);
        let names = NamePreserver::new(plan);
        let replace_keeping_name =
            |expr: &Expr| Ok(names.save(expr).restore(replace_outer_refs(expr.clone())?));
        let rows = match plan {
            LogicalPlan::Subquery(subquery) => {
                return self.push_dependent_join(&subquery.subquery, domain);
            }
            LogicalPlan::SubqueryAlias(named) => {
                let rows = self.push_dependent_join(&named.input, domain)?;
                return aliased(rows, &named.alias, domain, &self.unique_name("key"));
            }
            LogicalPlan::Projection(projection) => {
                let mut items =
                    projection.expr.iter().map(replace_keeping_name).collect::<Result<Vec<_>>>()?;
                items.extend(domain.columns());
                projected(self.push_dependent_join(&projection.input, domain)?, items)?
            }
            LogicalPlan::Filter(filter_node) => {
                let condition = replace_outer_refs(filter_node.predicate.clone())?;
                filter(self.push_dependent_join(&filter_node.input, domain)?, vec![condition])?
            }
            // The order matters only below a limit.
            LogicalPlan::Sort(sort) if sort.fetch.is_none() => {
                return self.push_dependent_join(&sort.input, domain);
            }
            LogicalPlan::Limit(limit) => self.push_through_limit(limit, domain)?,
            LogicalPlan::Distinct(Distinct::All(input)) => LogicalPlan::Distinct(Distinct::All(
                Arc::new(self.push_dependent_join(input, domain)?),
            )),
            LogicalPlan::Aggregate(aggregate)
                if aggregate
                    .group_expr
                    .iter()
                    .any(|group| matches!(group, Expr::GroupingSet(_))) =>
            {
                let sets = grouping_sets::as_union(aggregate, &mut self.last_marker_id)?;
                let sets = self.share_dependent_plans(&sets, domain)?;
                return self.push_dependent_join(&sets, domain);
            }
            LogicalPlan::Aggregate(aggregate) => {
                let aggregates = aggregate
                    .aggr_expr
                    .iter()
                    .map(replace_keeping_name)
                    .collect::<Result<Vec<_>>>()?;
                let mut groups = aggregate
                    .group_expr
                    .iter()
                    .map(replace_keeping_name)
                    .collect::<Result<Vec<_>>>()?;
                let input = Arc::new(self.push_dependent_join(&aggregate.input, domain)?);
                let is_ungrouped = groups.is_empty();
                groups.extend(domain.columns());
                let grouped = Aggregate::try_new(input, groups, aggregates)?;
                match is_ungrouped {
                    true => with_defaults(aggregate, LogicalPlan::Aggregate(grouped), domain)?,
                    false => LogicalPlan::Aggregate(grouped),
                }
            }
            LogicalPlan::Window(window) => {
                let by_key = |expr: &Expr| -> Result<Expr> {
                    let parts = replace_outer_refs(expr.clone())?.transform_up(|part| {
                        Ok(match part {
                            Expr::WindowFunction(mut call) => {
                                call.params.partition_by.extend(domain.columns());
                                Transformed::yes(Expr::WindowFunction(call))
                            }
                            other => Transformed::no(other),
                        })
                    });
                    Ok(names.save(expr).restore(parts.data()?))
                };
                let calls = window.window_expr.iter().map(by_key).collect::<Result<Vec<_>>>()?;
                let input = Arc::new(self.push_dependent_join(&window.input, domain)?);
                LogicalPlan::Window(Window::try_new(calls, input)?)
            }
            LogicalPlan::Union(union) => {
                let inputs = union.inputs.iter().map(|input| {
                    let rows = self.push_dependent_join(input, domain)?;
                    project_with_domain(rows, input.schema(), domain).map(Arc::new)
                });
                let inputs = inputs.collect::<Result<Vec<_>>>()?;
                let rows = LogicalPlan::Union(Union::try_new_with_loose_types(inputs)?);
                // Columns are matched by position, because a union has its own names.
                let found = columns_of(rows.schema());
                let names =
                    union.schema.iter().map(|(table, field)| (table.cloned(), field.name()));
                let keys = domain.keys.iter().map(|(_, name)| (None, name));
                let items = found.into_iter().zip(names.chain(keys));
                let items = items.map(|(item, (table, name))| item.alias_qualified(table, name));
                projected(rows, items.collect())?
            }
            LogicalPlan::Join(join) => return self.push_through_join(join, domain),
            LogicalPlan::Unnest(unnest) => {
                let input = Arc::new(self.push_dependent_join(&unnest.input, domain)?);
                let columns = unnest.exec_columns.clone();
                LogicalPlan::Unnest(Unnest::try_new(input, columns, unnest.options.clone())?)
            }
            LogicalPlan::Values(values) => {
                let rows = values.values.iter().map(|row| {
                    let items = row.iter().zip(values.schema.fields());
                    let items = items.map(|(value, field)| {
                        Ok(replace_outer_refs(value.clone())?.alias(field.name()))
                    });
                    let mut items = items.collect::<Result<Vec<_>>>()?;
                    items.extend(domain.columns());
                    projected(domain.rows.clone(), items).map(Arc::new)
                });
                let rows = rows.collect::<Result<Vec<_>>>()?;
                match &rows[..] {
                    [only] => only.as_ref().clone(),
                    _ => LogicalPlan::Union(Union::try_new_with_loose_types(rows)?),
                }
            }
            LogicalPlan::RecursiveQuery(_) => {
                return Err(unsupported_in_subquery("WITH RECURSIVE"));
            }
            other => {
                return Err(unsupported_in_subquery(
                    other.display().to_string().trim_end_matches(':'),
                ));
            }
        };
        let rows = project_with_domain(rows, plan.schema(), domain)?;
        // Nested subqueries that refer to the domain can now be decorrelated.
        self.rewrite_node(rows).data()
    }

    /// Applies a limit separately for each row of the domain.
    fn push_through_limit(&mut self, limit: &Limit, domain: &Domain) -> Result<LogicalPlan> {
        let below = |input: &Arc<LogicalPlan>| {
            Arc::new(LogicalPlan::Limit(Limit { input: Arc::clone(input), ..limit.clone() }))
        };
        let (order, input) = match limit.input.as_ref() {
            LogicalPlan::Sort(sort) if sort.fetch.is_none() => (&sort.expr[..], &sort.input),
            // The limit moves below the projection, which may drop the sort keys.
            LogicalPlan::Projection(projection) => {
                let input = below(&projection.input);
                let plan = Projection::try_new(projection.expr.clone(), input)?;
                return self.push_dependent_join(&LogicalPlan::Projection(plan), domain);
            }
            LogicalPlan::SubqueryAlias(named) if Marker::from_plan(&limit.input).is_none() => {
                let plan = SubqueryAlias::try_new(below(&named.input), named.alias.clone())?;
                return self.push_dependent_join(&LogicalPlan::SubqueryAlias(plan), domain);
            }
            _ => (&[][..], &limit.input),
        };
        let replace_outer_refs =
            |expr: &Expr| domain.replace_outer_refs(expr.clone(), &limit.input);
        let order = order
            .iter()
            .map(|key| Ok(SortKey { expr: replace_outer_refs(&key.expr)?, ..key.clone() }));
        let order = order.collect::<Result<Vec<_>>>()?;
        let rank = self.unique_name("place");
        let number = row_number().partition_by(domain.columns());
        let number = match order.is_empty() {
            true => number.build()?,
            false => number.order_by(order).build()?,
        };
        let rows = Arc::new(self.push_dependent_join(input, domain)?);
        let rows = LogicalPlan::Window(Window::try_new(vec![number.alias(&rank)], rows)?);
        // The per-group top-N recognizes only a comparison of the row number itself with a
        // constant.
        if let Some(skipped) = limit.skip.as_deref().map_or(Some(0), literal_count)
            && let Some(count) = limit.fetch.as_deref().and_then(literal_count)
        {
            let last = lit(skipped.saturating_add(count));
            return filter(rows, vec![column(&rank).gt(lit(skipped)), column(&rank).lt_eq(last)]);
        }
        let count = |expr: &Option<Box<Expr>>| -> Result<Option<Expr>> {
            let count = expr.as_ref().map(|expr| replace_outer_refs(expr)).transpose()?;
            Ok(count.map(|count| cast(count, DataType::Int64)))
        };
        let rank = cast(column(&rank), DataType::Int64);
        let skipped = count(&limit.skip)?.unwrap_or_else(|| lit(0_i64));
        let mut conditions = vec![rank.clone().gt(skipped.clone())];
        if let Some(count) = count(&limit.fetch)? {
            conditions.push((rank - skipped).lt_eq(count));
        }
        filter(rows, conditions)
    }

    /// The dependent join of a join within a subquery. One input always gets the domain columns:
    /// the one whose unmatched rows are preserved, if there is one.
    fn push_through_join(&mut self, join: &Join, domain: &Domain) -> Result<LogicalPlan> {
        use JoinType::{Full, Inner, Right, RightAnti, RightMark, RightSemi};
        let join = match self.rewrite_lateral(join.clone(), true)?.data {
            LogicalPlan::Join(join) => join,
            other => {
                let other = self.share_dependent_plans(&other, domain)?;
                return self.push_dependent_join(&other, domain);
            }
        };
        let plan = LogicalPlan::Join(join.clone());
        let (in_left, in_right) =
            (domain.is_referenced_in(&join.left)?, domain.is_referenced_in(&join.right)?);
        let is_right = match join.join_type {
            Right | RightAnti | RightMark | RightSemi => true,
            Inner => in_right && !in_left,
            _ => false,
        };
        let is_full = join.join_type == Full;
        let has_values = |is_main: bool, is_referenced: bool| is_main || is_referenced || is_full;
        let mut sides = Vec::new();
        // The renamed domain columns of the other input, if both inputs have them.
        let mut others: Vec<Expr> = Vec::new();
        for (side, is_main, is_referenced) in
            [(&join.left, !is_right, in_left), (&join.right, is_right, in_right)]
        {
            if !has_values(is_main, is_referenced) {
                sides.push(side.as_ref().clone());
                continue;
            }
            let mut rows = self.push_dependent_join(side, domain)?;
            if !is_main {
                let name = self.unique_name("same");
                let names = (0..domain.keys.len()).map(|idx| format!("{name}_{idx}"));
                let mut items = columns_of(side.schema());
                for (key, name) in domain.columns().into_iter().zip(names) {
                    items.push(key.alias(&name));
                    others.push(column(&name));
                }
                rows = projected(rows, items)?;
            }
            sides.push(rows);
        }
        let replace_outer_refs = |expr: &Expr| domain.replace_outer_refs(expr.clone(), &plan);
        let on = join
            .on
            .iter()
            .map(|(left, right)| Ok((replace_outer_refs(left)?, replace_outer_refs(right)?)));
        let on = on.collect::<Result<Vec<_>>>()?;
        let join_filter = join.filter.as_ref().map(replace_outer_refs).transpose()?;
        let same = domain.columns().into_iter().zip(others.clone());
        let filter = conjunction(
            join_filter
                .into_iter()
                .chain(same.map(|(one, other)| swath_plan::builders::same(one, other))),
        );
        let right = sides.pop().map(Arc::new).unwrap_or_default();
        let left = sides.pop().map(Arc::new).unwrap_or_default();
        let rows = LogicalPlan::Join(Join::try_new(
            left,
            right,
            on,
            filter,
            join.join_type,
            join.join_constraint,
            join.null_equality,
            join.null_aware,
        )?);
        if !is_full {
            return project_with_domain(rows, plan.schema(), domain);
        }
        let mut items = columns_of(plan.schema());
        let keys = domain.keys.iter().zip(others);
        items.extend(keys.map(|((_, key), other)| coalesce(vec![column(key), other]).alias(key)));
        projected(rows, items)
    }
}

/// The value of a LIMIT or OFFSET that is written as an integer.
fn literal_count(expr: &Expr) -> Option<u64> {
    match expr {
        Expr::Literal(ScalarValue::Int64(Some(count)), _) => u64::try_from(*count).ok(),
        Expr::Literal(ScalarValue::Int32(Some(count)), _) => u64::try_from(*count).ok(),
        Expr::Cast(cast) if *cast.field.data_type() == DataType::Int64 => literal_count(&cast.expr),
        _ => None,
    }
}

/// Qualifies the output column of an IN subquery. Below OR, DataFusion (55) takes an unqualified
/// one for two columns.
pub(super) fn qualify_output(subquery: Subquery) -> Result<Subquery> {
    let (table, field) = subquery.subquery.schema().qualified_field(0);
    if table.is_some() {
        return Ok(subquery);
    }
    let table = format!("{HIDDEN}in");
    let item = column(field.name()).alias_qualified(Some(table.clone()), field.name());
    let named = projected(subquery.subquery.as_ref().clone(), vec![item])?;
    let item = Expr::Column(Column::new(Some(table), field.name()));
    projected(named, vec![item]).map(subquery_from)
}

/// Whether a subquery has one result for the whole statement. DataFusion evaluates an uncorrelated
/// scalar subquery only once, so one that reads the work table of a recursion must become a join.
fn is_constant(subquery: &Subquery) -> Result<bool> {
    Ok(!cte_marker::is_dependent(&subquery.subquery)?)
}

/// The expression for an uncorrelated scalar subquery.
fn constant(subquery: Subquery) -> Expr {
    let may_be_null =
        !subquery.subquery.schema().field(0).is_nullable() && !always_has_a_row(&subquery.subquery);
    let value = Expr::ScalarSubquery(subquery);
    // DataFusion considers `(SELECT 1 ...)` non-nullable even if it may have no row. A function
    // call is the only way to make it nullable.
    match may_be_null {
        true => single_row_check::function().call(vec![value, lit(1_i64)]),
        false => value,
    }
}

/// Completes an ungrouped aggregate with its default values for the domain rows that have no input.
fn with_defaults(
    ungrouped: &Aggregate,
    grouped: LogicalPlan,
    domain: &Domain,
) -> Result<LogicalPlan> {
    let found = format!("{}found", domain.keys[0].1);
    let same_name = |name: &str| format!("{name}_same");
    let mut items = columns_of(&ungrouped.schema);
    let (mut conditions, mut results) = (Vec::new(), Vec::new());
    for (_, key) in &domain.keys {
        items.push(column(key).alias(same_name(key)));
        conditions.push(same(column(key), column(&same_name(key))));
    }
    items.push(lit(true).alias(&found));
    for (result, expr) in columns_of(&ungrouped.schema).into_iter().zip(&ungrouped.aggr_expr) {
        let default = match expr.clone().unalias() {
            Expr::AggregateFunction(call) => {
                let data_type = expr.get_type(ungrouped.input.schema())?;
                call.func.default_value(&data_type)?
            }
            _ => ScalarValue::Null,
        };
        if default.is_null() {
            results.push(result);
            continue;
        }
        let (table, name) = result.qualified_name();
        let or_default = when(column(&found).is_null(), lit(default)).otherwise(result)?;
        results.push(or_default.alias_qualified(table, name));
    }
    results.extend(domain.columns());
    let right = projected(grouped, items)?;
    let rows = joined(domain.rows.clone(), right, JoinType::Left, conditions)?;
    projected(rows, results)
}

/// Gives a plan an alias, which does not qualify the columns of the domain. Below the alias they
/// have `prefix`, because DataFusion (55) cannot push a field access through `t.x AS x`.
fn aliased(
    rows: LogicalPlan,
    alias: &TableReference,
    domain: &Domain,
    prefix: &str,
) -> Result<LogicalPlan> {
    let rename = |rows: LogicalPlan, from: &str, to: &str| {
        let items = rows.schema().columns().into_iter().map(|output| {
            let key = domain
                .keys
                .iter()
                .find(|(_, key)| output.name.strip_prefix(from) == Some(key.as_str()));
            match key {
                Some((_, key)) => Expr::Column(output).alias(format!("{to}{key}")),
                None => Expr::Column(output),
            }
        });
        let items = items.collect();
        projected(rows, items)
    };
    let rows = SubqueryAlias::try_new(Arc::new(rename(rows, "", prefix)?), alias.clone())?;
    rename(LogicalPlan::SubqueryAlias(rows), prefix, "")
}

/// Projects the columns of `schema`, followed by those of the domain.
fn project_with_domain(
    rows: LogicalPlan,
    schema: &DFSchemaRef,
    domain: &Domain,
) -> Result<LogicalPlan> {
    let mut items = columns_of(schema);
    items.extend(domain.columns());
    match columns_of(rows.schema()) == items {
        true => Ok(rows),
        false => projected(rows, items),
    }
}

fn unsupported_in_subquery(what: &str) -> DataFusionError {
    Error::unsupported(format!("{what} in a correlated subquery"))
        .hint("compute it for all rows in the FROM clause, and join on the correlated columns")
        .into()
}

#[cfg(test)]
mod tests;
