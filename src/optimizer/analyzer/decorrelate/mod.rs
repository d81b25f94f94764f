//! Subquery decorrelation with dependent joins: a correlated subquery is computed once for all
//! distinct values of its outer references (its domain) and joined on them.
//!
//! ```text
//! t, LATERAL (SELECT u.x FROM u WHERE u.at < t.at ORDER BY u.x LIMIT 2) l
//!   becomes
//! t JOIN (SELECT u.x, d.at, row_number() OVER (PARTITION BY d.at ORDER BY u.x) AS place
//!         FROM u, (SELECT DISTINCT at FROM t) d WHERE u.at < d.at) l
//!   ON t.at IS NOT DISTINCT FROM l.at AND l.place <= 2
//! ```
//!
//! The method is that of Neumann and Kemper, "Unnesting Arbitrary Queries" (BTW 2015). Simple
//! subqueries are left to DataFusion (55), which has a shorter plan for them: those with outer
//! references only in filters, below inner joins and at most one aggregate without GROUP BY.
//!
//! This rule also gives IN and EXISTS their SQL semantics. DataFusion supports them only in
//! predicates, and treats NULL as false.

mod grouping_sets;
mod join_conditions;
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
    LogicalPlan, LogicalPlanBuilder, Projection, SubqueryAlias, Union, Window, cast, lit, when,
};
use datafusion::optimizer::AnalyzerRule;

use crate::common::error::Error;
use crate::common::traverse::{Traverse, TraverseSubqueries};
use crate::common::units::HIDDEN;
use crate::functions::single_row_check;
use crate::optimizer::with_expressions;
use crate::plan::builders::{column, columns_of, filter, joined, outer, projected, same};
use crate::plan::cte_marker::reads_work_table;
use crate::plan::inspect::{any_expr, any_node, schema_within};
use crate::plan::outer_refs::{
    lateral_of, outer_columns, subquery_from, subquery_of, with_subquery,
};
use join_conditions::asks;
use outer_refs::{has_plain_filters, is_plain_value};
pub(crate) use scalar_subquery::membership;
use scalar_subquery::{always_has_a_row, counted, decided, one_row};

/// The rule. It runs behind type coercion: what it compares is of one type already.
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
        let mut joiner = Decorrelator { made_count: 0 };
        plan.transform_up_deep(|node| joiner.node(node.recompute_schema()?)).data()
    }
}

/// The different values that a subquery takes from outside.
struct Domain {
    /// Their rows; the columns have no table.
    rows: LogicalPlan,
    /// What the subquery calls each column, and its name here.
    keys: Vec<(Column, String)>,
}

impl Domain {
    fn columns(&self) -> Vec<Expr> {
        self.keys.iter().map(|(_, name)| column(name)).collect()
    }

    fn is_named_in(&self, plan: &LogicalPlan) -> Result<bool> {
        let outside = outer_columns(plan)?;
        Ok(self.keys.iter().any(|(given, _)| outside.contains(given)))
    }

    /// Whether the columns outside have the values of a row here.
    fn conditions(&self) -> Vec<Expr> {
        let same =
            |(given, name): &(Column, String)| same(Expr::Column(given.clone()), column(name));
        self.keys.iter().map(same).collect()
    }

    /// An expression of a node with the columns from outside as those of the domain.
    fn put(&self, expr: Expr, node: &LogicalPlan) -> Result<Expr> {
        let within = schema_within(node)?;
        let key = |given: &Column| self.keys.iter().find(|(known, _)| known == given);
        // To what is nested deeper they are still columns from outside, unless nearer ones have their names.
        let put_nested = |part: Expr| {
            Ok(match &part {
                Expr::OuterReferenceColumn(field, given) if !within.has_column(given) => {
                    let key = key(given).map(|(_, name)| Column::new_unqualified(name));
                    key.map_or(Transformed::no(part.clone()), |key| {
                        Transformed::yes(Expr::OuterReferenceColumn(Arc::clone(field), key))
                    })
                }
                _ => Transformed::no(part),
            })
        };
        expr.transform_up(|part| {
            if let Expr::OuterReferenceColumn(_, given) = &part {
                return Ok(match key(given) {
                    Some((_, name)) => Transformed::yes(column(name)),
                    None => Transformed::no(part),
                });
            }
            let Some(subquery) = subquery_of(&part) else { return Ok(Transformed::no(part)) };
            let plan = subquery.subquery.as_ref();
            if outer_columns(plan)?
                .iter()
                .all(|given| within.has_column(given) || key(given).is_none())
            {
                return Ok(Transformed::no(part));
            }
            let plan = plan.clone().transform_up_deep(|node| with_expressions(node, put_nested));
            Ok(Transformed::yes(with_subquery(part, plan.data()?)))
        })
        .data()
    }
}

struct Decorrelator {
    /// How many names are given.
    made_count: usize,
}

impl Decorrelator {
    fn node(&mut self, plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
        match plan {
            LogicalPlan::Join(join) => match self.lateral(join, false)? {
                Transformed { data: LogicalPlan::Join(join), transformed: false, .. } => {
                    self.conditions(join)
                }
                joined => Ok(joined),
            },
            LogicalPlan::Projection(_)
            | LogicalPlan::Filter(_)
            | LogicalPlan::Aggregate(_)
            | LogicalPlan::Window(_)
            | LogicalPlan::Distinct(Distinct::On(_))
            | LogicalPlan::Sort(_) => self.expressions(plan),
            other => Ok(Transformed::no(other)),
        }
    }

    /// Joins the subqueries in the expressions of a node with its input.
    fn expressions(&mut self, plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
        if !any_expr(&plan, |part| Ok(subquery_of(part).is_some()))? {
            return Ok(Transformed::no(plan));
        }
        let (is_filter, schema) =
            (matches!(plan, LogicalPlan::Filter(_)), Arc::clone(plan.schema()));
        let can_stay = is_filter || matches!(plan, LogicalPlan::Projection(_));
        // No others know subqueries at all.
        let knows_any = can_stay || matches!(plan, LogicalPlan::Aggregate(_));
        let base = plan.inputs()[0].clone();
        let mut input = base.clone();
        let names = NamePreserver::new(&plan);
        let changed = plan.map_expressions(|expr| {
            let name = names.save(&expr);
            let expr = match is_filter {
                true => decided(expr, base.schema())?,
                false => counted(expr, base.schema())?,
            };
            let expr = expr.transform_up(|part| match part {
                Expr::ScalarSubquery(subquery) => {
                    if knows_any && is_constant(&subquery)? {
                        return Ok(Transformed::yes(constant(subquery)));
                    }
                    self.value(subquery, &base, &mut input, can_stay).map(Transformed::yes)
                }
                Expr::Exists(Exists { subquery, negated }) => {
                    let subquery = self.filtered(subquery, &base)?;
                    Ok(Transformed::yes(Expr::Exists(Exists { subquery, negated })))
                }
                Expr::InSubquery(InSubquery { expr, subquery, negated }) => {
                    let subquery = of_a_table(self.filtered(subquery, &base)?)?;
                    Ok(Transformed::yes(Expr::InSubquery(InSubquery { expr, subquery, negated })))
                }
                other => Ok(Transformed::no(other)),
            })?;
            Ok(Transformed::yes(name.restore(expr.data)))
        })?;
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

    /// A subquery that stands for a value: itself, or the column of what is joined with the input.
    fn value(
        &mut self,
        subquery: Subquery,
        base: &LogicalPlan,
        input: &mut LogicalPlan,
        can_stay: bool,
    ) -> Result<Expr> {
        let given = outer_columns(&subquery.subquery)?;
        let plan = one_row(subquery.subquery.as_ref().clone())?;
        if can_stay
            && !given.is_empty()
            && given.iter().all(|given| base.schema().has_column(given))
            && is_plain_value(&plan)?
        {
            return Ok(Expr::ScalarSubquery(subquery_from(plan)));
        }
        let domain = self.domain(&given, base)?;
        let rows = self.dependent(&plan, &domain)?;
        let value = self.name("value");
        let mut items = vec![columns_of(rows.schema()).swap_remove(0).alias(&value)];
        items.extend(domain.columns());
        let (left, right) = (std::mem::take(input), projected(rows, items)?);
        *input = joined(left, right, JoinType::Left, domain.conditions())?;
        Ok(column(&value))
    }

    /// A subquery of which only a filter at its end names columns from outside.
    fn filtered(&mut self, subquery: Subquery, base: &LogicalPlan) -> Result<Subquery> {
        let plan = subquery.subquery.as_ref();
        let given = outer_columns(plan)?;
        let own = |given: &&Column| base.schema().has_column(given);
        if given.is_empty() || given.iter().filter(own).count() == 0 {
            return Ok(subquery);
        }
        if given.iter().all(|given| own(&given)) && has_plain_filters(plan, &|_, _| true)? {
            return Ok(subquery_from(plan.clone()));
        }
        let domain = self.domain(&given, base)?;
        // Its columns may be those from outside, and would have their names.
        let name = self.name("item");
        let rows = self.dependent(plan, &domain)?;
        let own = columns_of(plan.schema()).into_iter().enumerate();
        let own = own.map(|(place, item)| item.alias(format!("{name}_{place}")));
        let rows = projected(rows, own.chain(domain.columns()).collect())?;
        let items = columns_of(rows.schema()).into_iter().take(plan.schema().fields().len());
        let items = items.collect();
        let same =
            |(given, name): &(Column, String)| Ok(same(outer(given, base.schema())?, column(name)));
        let conditions = domain.keys.iter().map(same).collect::<Result<Vec<_>>>()?;
        let rows = filter(rows, conditions)?;
        Ok(subquery_from(projected(rows, items)?))
    }

    /// A LATERAL query joined with the tables before it.
    fn lateral(&mut self, join: Join, is_forced: bool) -> Result<Transformed<LogicalPlan>> {
        let Some((plan, alias)) = lateral_of(&join.right) else {
            return Ok(Transformed::no(LogicalPlan::Join(join)));
        };
        let given = outer_columns(plan)?;
        let left = join.left.schema();
        let is_plain = matches!(join.join_type, JoinType::Inner | JoinType::Left)
            && !given.is_empty()
            && given.iter().all(|given| left.has_column(given))
            && has_plain_filters(plan, &|_, _| true)?;
        let is_asking = join.filter.as_ref().map(asks).transpose()?.unwrap_or(false);
        if is_plain && !is_forced && !is_asking {
            return Ok(Transformed::no(LogicalPlan::Join(join)));
        }
        let domain = self.domain(&given, &join.left)?;
        let mut right = self.dependent(plan, &domain)?;
        if let Some(alias) = alias {
            right = aliased(right, alias, &domain, &self.name("key"))?;
        }
        let schema = Arc::clone(&join.schema);
        let mut conditions = domain.conditions();
        conditions.extend(join.filter.clone());
        let filter = conjunction(conditions);
        let join = Join::try_new(
            join.left,
            Arc::new(right),
            join.on,
            filter,
            join.join_type,
            join.join_constraint,
            join.null_equality,
            join.null_aware,
        )?;
        projected(self.conditions(join)?.data, columns_of(&schema)).map(Transformed::yes)
    }

    /// The different values of those of these columns that a plan has.
    fn domain(&mut self, given: &[Column], base: &LogicalPlan) -> Result<Domain> {
        let given: Vec<Column> =
            given.iter().filter(|given| base.schema().has_column(given)).cloned().collect();
        if given.is_empty() {
            let rows = LogicalPlanBuilder::empty(true).build()?;
            return Ok(Domain { rows, keys: Vec::new() });
        }
        // Volatile columns that the subquery does not use are no part of its domain.
        let base = match base {
            LogicalPlan::Projection(own)
                if own.expr.iter().any(Expr::is_volatile)
                    && given.iter().all(|used| own.expr.contains(&Expr::Column(used.clone()))) =>
            {
                own.input.as_ref()
            }
            other => other,
        };
        if any_node(base, |node| any_expr(node, |part| Ok(part.is_volatile_node())))? {
            let error = Error::unsupported(
                "a correlated subquery over rows computed with a volatile function",
            );
            return Err(error.hint("store the outer rows first: CREATE TABLE t AS ...").into());
        }
        let name = self.name("outer");
        let keys: Vec<(Column, String)> = given
            .into_iter()
            .enumerate()
            .map(|(place, given)| (given, format!("{name}_{place}")))
            .collect();
        let items = keys.iter().map(|(given, name)| Expr::Column(given.clone()).alias(name));
        let rows = projected(base.clone(), items.collect())?;
        let rows = LogicalPlan::Distinct(Distinct::All(Arc::new(rows)));
        Ok(Domain { rows, keys })
    }

    fn name(&mut self, what: &str) -> String {
        self.made_count += 1;
        format!("{HIDDEN}{what}{}", self.made_count)
    }

    /// The rows of a plan for each of the values that it takes from outside: its columns, and then those.
    fn dependent(&mut self, plan: &LogicalPlan, domain: &Domain) -> Result<LogicalPlan> {
        if domain.keys.is_empty() {
            return Ok(plan.clone());
        }
        if !domain.is_named_in(plan)? {
            return match plan {
                LogicalPlan::EmptyRelation(empty) if empty.produce_one_row => {
                    Ok(domain.rows.clone())
                }
                _ => joined(plan.clone(), domain.rows.clone(), JoinType::Inner, Vec::new()),
            };
        }
        let put = |expr: Expr| domain.put(expr, plan);
        let names = NamePreserver::new(plan);
        let put_named = |expr: &Expr| Ok(names.save(expr).restore(put(expr.clone())?));
        let rows = match plan {
            LogicalPlan::Subquery(subquery) => return self.dependent(&subquery.subquery, domain),
            LogicalPlan::SubqueryAlias(named) => {
                let rows = self.dependent(&named.input, domain)?;
                return aliased(rows, &named.alias, domain, &self.name("key"));
            }
            LogicalPlan::Projection(projection) => {
                let mut items =
                    projection.expr.iter().map(put_named).collect::<Result<Vec<_>>>()?;
                items.extend(domain.columns());
                projected(self.dependent(&projection.input, domain)?, items)?
            }
            LogicalPlan::Filter(given) => {
                let condition = put(given.predicate.clone())?;
                filter(self.dependent(&given.input, domain)?, vec![condition])?
            }
            // Only a limit asks for the order.
            LogicalPlan::Sort(sort) if sort.fetch.is_none() => {
                return self.dependent(&sort.input, domain);
            }
            LogicalPlan::Limit(limit) => self.limited(limit, domain)?,
            LogicalPlan::Distinct(Distinct::All(input)) => {
                LogicalPlan::Distinct(Distinct::All(Arc::new(self.dependent(input, domain)?)))
            }
            LogicalPlan::Aggregate(aggregate)
                if aggregate
                    .group_expr
                    .iter()
                    .any(|group| matches!(group, Expr::GroupingSet(_))) =>
            {
                return self.dependent(&grouping_sets::as_union(aggregate)?, domain);
            }
            LogicalPlan::Aggregate(aggregate) => {
                let aggregates =
                    aggregate.aggr_expr.iter().map(put_named).collect::<Result<Vec<_>>>()?;
                let mut groups =
                    aggregate.group_expr.iter().map(put_named).collect::<Result<Vec<_>>>()?;
                let input = Arc::new(self.dependent(&aggregate.input, domain)?);
                let is_of_all = groups.is_empty();
                groups.extend(domain.columns());
                let grouped = Aggregate::try_new(input, groups, aggregates)?;
                match is_of_all {
                    true => with_defaults(aggregate, LogicalPlan::Aggregate(grouped), domain)?,
                    false => LogicalPlan::Aggregate(grouped),
                }
            }
            LogicalPlan::Window(window) => {
                let by_key = |expr: &Expr| -> Result<Expr> {
                    let parts = put(expr.clone())?.transform_up(|part| {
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
                let input = Arc::new(self.dependent(&window.input, domain)?);
                LogicalPlan::Window(Window::try_new(calls, input)?)
            }
            LogicalPlan::Union(union) => {
                let inputs = union.inputs.iter().map(|input| {
                    let rows = self.dependent(input, domain)?;
                    in_order(rows, input.schema(), domain).map(Arc::new)
                });
                let inputs = inputs.collect::<Result<Vec<_>>>()?;
                let rows = LogicalPlan::Union(Union::try_new_with_loose_types(inputs)?);
                // By their places: a union has names of its own.
                let found = columns_of(rows.schema());
                let names =
                    union.schema.iter().map(|(table, field)| (table.cloned(), field.name()));
                let keys = domain.keys.iter().map(|(_, name)| (None, name));
                let items = found.into_iter().zip(names.chain(keys));
                let items = items.map(|(item, (table, name))| item.alias_qualified(table, name));
                projected(rows, items.collect())?
            }
            LogicalPlan::Join(join) => return self.inner_join(join, domain),
            LogicalPlan::Unnest(unnest) => {
                let input = Arc::new(self.dependent(&unnest.input, domain)?);
                let columns = unnest.exec_columns.clone();
                LogicalPlan::Unnest(Unnest::try_new(input, columns, unnest.options.clone())?)
            }
            LogicalPlan::Values(values) => {
                let rows = values.values.iter().map(|row| {
                    let items = row.iter().zip(values.schema.fields());
                    let items =
                        items.map(|(value, field)| Ok(put(value.clone())?.alias(field.name())));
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
        let rows = in_order(rows, plan.schema(), domain)?;
        // Subqueries within it that only it could join know its columns now.
        self.node(rows).data()
    }

    /// So many rows for each of the values from outside.
    fn limited(&mut self, limit: &Limit, domain: &Domain) -> Result<LogicalPlan> {
        let below = |input: &Arc<LogicalPlan>| {
            Arc::new(LogicalPlan::Limit(Limit { input: Arc::clone(input), ..limit.clone() }))
        };
        let (order, input) = match limit.input.as_ref() {
            LogicalPlan::Sort(sort) if sort.fetch.is_none() => (&sort.expr[..], &sort.input),
            // The order is known below: it may be by columns that are not shown.
            LogicalPlan::Projection(given) => {
                let input = below(&given.input);
                let plan = Projection::try_new(given.expr.clone(), input)?;
                return self.dependent(&LogicalPlan::Projection(plan), domain);
            }
            LogicalPlan::SubqueryAlias(named) => {
                let plan = SubqueryAlias::try_new(below(&named.input), named.alias.clone())?;
                return self.dependent(&LogicalPlan::SubqueryAlias(plan), domain);
            }
            _ => (&[][..], &limit.input),
        };
        let put = |expr: &Expr| domain.put(expr.clone(), &limit.input);
        let order = order.iter().map(|key| Ok(SortKey { expr: put(&key.expr)?, ..key.clone() }));
        let order = order.collect::<Result<Vec<_>>>()?;
        let place = self.name("place");
        let number = row_number().partition_by(domain.columns());
        let number = match order.is_empty() {
            true => number.build()?,
            false => number.order_by(order).build()?,
        };
        let rows = Arc::new(self.dependent(input, domain)?);
        let rows = LogicalPlan::Window(Window::try_new(vec![number.alias(&place)], rows)?);
        // The per-group top-N recognizes only a comparison of the row number itself with a constant.
        if let Some(skipped) = limit.skip.as_deref().map_or(Some(0), literal_count)
            && let Some(count) = limit.fetch.as_deref().and_then(literal_count)
        {
            let last = lit(skipped.saturating_add(count));
            return filter(rows, vec![column(&place).gt(lit(skipped)), column(&place).lt_eq(last)]);
        }
        let count = |expr: &Option<Box<Expr>>| -> Result<Option<Expr>> {
            let count = expr.as_ref().map(|expr| put(expr)).transpose()?;
            Ok(count.map(|count| cast(count, DataType::Int64)))
        };
        let place = cast(column(&place), DataType::Int64);
        let skipped = count(&limit.skip)?.unwrap_or_else(|| lit(0_i64));
        let mut conditions = vec![place.clone().gt(skipped.clone())];
        if let Some(count) = count(&limit.fetch)? {
            conditions.push((place - skipped).lt_eq(count));
        }
        filter(rows, conditions)
    }

    /// A join in a subquery. One side has the values from outside; where rows without a partner matter, the side that they
    /// come from.
    fn inner_join(&mut self, join: &Join, domain: &Domain) -> Result<LogicalPlan> {
        use JoinType::{Full, Inner, Right, RightAnti, RightMark, RightSemi};
        let join = match self.lateral(join.clone(), true)?.data {
            LogicalPlan::Join(join) => join,
            other => return self.dependent(&other, domain),
        };
        let plan = LogicalPlan::Join(join.clone());
        let (in_left, in_right) =
            (domain.is_named_in(&join.left)?, domain.is_named_in(&join.right)?);
        let is_right = match join.join_type {
            Right | RightAnti | RightMark | RightSemi => true,
            Inner => in_right && !in_left,
            _ => false,
        };
        let is_full = join.join_type == Full;
        let has_values = |is_main: bool, is_named: bool| is_main || is_named || is_full;
        let mut sides = Vec::new();
        // The same values by other names, where both sides have them.
        let mut others: Vec<Expr> = Vec::new();
        for (side, is_main, is_named) in
            [(&join.left, !is_right, in_left), (&join.right, is_right, in_right)]
        {
            if !has_values(is_main, is_named) {
                sides.push(side.as_ref().clone());
                continue;
            }
            let mut rows = self.dependent(side, domain)?;
            if !is_main {
                let name = self.name("same");
                let names = (0..domain.keys.len()).map(|place| format!("{name}_{place}"));
                let mut items = columns_of(side.schema());
                for (key, name) in domain.columns().into_iter().zip(names) {
                    items.push(key.alias(&name));
                    others.push(column(&name));
                }
                rows = projected(rows, items)?;
            }
            sides.push(rows);
        }
        let put = |expr: &Expr| domain.put(expr.clone(), &plan);
        let on = join.on.iter().map(|(left, right)| Ok((put(left)?, put(right)?)));
        let on = on.collect::<Result<Vec<_>>>()?;
        let own = join.filter.as_ref().map(put).transpose()?;
        let same = domain.columns().into_iter().zip(others.clone());
        let filter = conjunction(
            own.into_iter().chain(same.map(|(one, other)| crate::plan::builders::same(one, other))),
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
            return in_order(rows, plan.schema(), domain);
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

/// The subquery of an IN with a table for its column: of one without, DataFusion (55) takes two below OR.
pub(super) fn of_a_table(subquery: Subquery) -> Result<Subquery> {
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
    Ok(outer_columns(&subquery.subquery)?.is_empty() && !reads_work_table(&subquery.subquery))
}

/// A subquery without columns from outside.
fn constant(subquery: Subquery) -> Expr {
    let may_be_null =
        !subquery.subquery.schema().field(0).is_nullable() && !always_has_a_row(&subquery.subquery);
    let value = Expr::ScalarSubquery(subquery);
    // The planner takes 1 for no NULL, and knows of no other way to say that it may be one.
    match may_be_null {
        true => single_row_check::function().call(vec![value, lit(1_i64)]),
        false => value,
    }
}

/// An aggregate of all rows for each of the values from outside, also for those without any row.
fn with_defaults(of_all: &Aggregate, grouped: LogicalPlan, domain: &Domain) -> Result<LogicalPlan> {
    let found = format!("{}found", domain.keys[0].1);
    let same_name = |name: &str| format!("{name}_same");
    let mut items = columns_of(&of_all.schema);
    let (mut conditions, mut results) = (Vec::new(), Vec::new());
    for (_, key) in &domain.keys {
        items.push(column(key).alias(same_name(key)));
        conditions.push(same(column(key), column(&same_name(key))));
    }
    items.push(lit(true).alias(&found));
    for (result, expr) in columns_of(&of_all.schema).into_iter().zip(&of_all.aggr_expr) {
        let default = match expr.clone().unalias() {
            Expr::AggregateFunction(call) => {
                let data_type = expr.get_type(of_all.input.schema())?;
                call.func.default_value(&data_type)?
            }
            _ => ScalarValue::Null,
        };
        if default.is_null() {
            results.push(result);
            continue;
        }
        let (table, name) = result.qualified_name();
        let given = when(column(&found).is_null(), lit(default)).otherwise(result)?;
        results.push(given.alias_qualified(table, name));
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
        let items = rows.schema().columns().into_iter().map(|own| {
            let key = domain
                .keys
                .iter()
                .find(|(_, key)| own.name.strip_prefix(from) == Some(key.as_str()));
            match key {
                Some((_, key)) => Expr::Column(own).alias(format!("{to}{key}")),
                None => Expr::Column(own),
            }
        });
        let items = items.collect();
        projected(rows, items)
    };
    let rows = SubqueryAlias::try_new(Arc::new(rename(rows, "", prefix)?), alias.clone())?;
    rename(LogicalPlan::SubqueryAlias(rows), prefix, "")
}

/// The columns of a plan, and then the values from outside.
fn in_order(rows: LogicalPlan, schema: &DFSchemaRef, domain: &Domain) -> Result<LogicalPlan> {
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
