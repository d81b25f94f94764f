//! GROUP BY and aggregation.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use datafusion::common::{Column, get_target_functional_dependencies};
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::{Aggregate, Expr, GroupingSet, LogicalPlan, SortExpr};
use datafusion::sql::sqlparser::ast;
use swath_common::error::{Error, ErrorCode, Place};
use swath_common::row_edits::ROW_ID;
use swath_functions::registry::{Property, has_property};
use swath_plan::dependencies;

use super::identifiers::{is_same_name, normalize};
use super::plans::{
    HelperNames, add_columns, contains, find_parts, helper_column, is_aggregate, is_subquery,
    is_unnest, is_volatile, is_window, used_columns,
};
use super::scope::{Input, Key, Scope, prefer};
use super::select::{Clauses, check_no_aggregate};
use super::select_list::find_item;
use super::unnest::plan_unnests;
use super::{Binder, Interrupt, Result};
use crate::ast::inspect::{args_of_call, as_identifier, unparenthesized};

/// The grouping sets double with each key.
/// Limit (Queries): Keys in a `CUBE`
pub(crate) const CUBE_KEYS_MAX: usize = 12;
const SETS_MAX: usize = 1 << CUBE_KEYS_MAX;

/// A bound GROUP BY. The default is one group of all rows.
#[derive(Default)]
pub(super) struct Grouping<'q> {
    /// The distinct keys.
    pub(super) keys: Vec<Key<'q>>,
    /// The grouping sets as positions in `keys`, if there are several.
    sets: Sets,
}

type Sets = Vec<Vec<usize>>;

impl<'q> Grouping<'q> {
    fn add_key(&mut self, key: Key<'q>) -> usize {
        self.keys.iter().position(|known| known.expr == key.expr).unwrap_or_else(|| {
            self.keys.push(key);
            self.keys.len() - 1
        })
    }
}

impl Binder<'_> {
    /// `None` if neither GROUP BY, HAVING nor the select list makes this an aggregation.
    pub(super) fn bind_group_by<'q>(
        &mut self,
        select: &'q ast::Select,
        scope: &Scope<'q>,
    ) -> Result<Option<Grouping<'q>>> {
        let aggregates =
            select.having.is_some() || scope.items.iter().any(|item| item.has_aggregate);
        let mut grouping = Grouping::default();
        let ast::GroupByExpr::Expressions(elements, _) = &select.group_by else {
            let varies = |part: &Expr| {
                matches!(part, Expr::Column(_))
                    || is_unnest(part)
                    || is_subquery(part)
                    || is_volatile(part)
            };
            for item in scope
                .items
                .iter()
                .filter(|item| !item.has_aggregate && !contains(&item.expr, is_window))
            {
                if !aggregates || contains(&item.expr, varies) {
                    grouping.add_key(item.as_key());
                }
            }
            return Ok((aggregates || !grouping.keys.is_empty()).then_some(grouping));
        };
        let sets = self.bind_product(elements, &mut grouping, scope)?;
        if sets.len() > 1 {
            grouping.sets = sets;
        }
        let of_subqueries = self.take_outer_aggregates(scope);
        for key in grouping.keys.iter().map(|key| &key.expr).chain(&of_subqueries) {
            check_no_aggregate(key, "GROUP BY")?;
        }
        Ok((aggregates || !elements.is_empty()).then_some(grouping))
    }

    /// The grouping sets of a list of elements: each combination of one set from each.
    fn bind_product<'q>(
        &mut self,
        elements: &'q [ast::Expr],
        grouping: &mut Grouping<'q>,
        scope: &Scope<'q>,
    ) -> Result<Sets> {
        let mut product = vec![Vec::new()];
        for element in elements {
            let sets = self.bind_grouping_element(element, grouping, scope)?;
            check_set_count(product.len() * sets.len())?;
            product = product
                .iter()
                .flat_map(|left| sets.iter().map(move |right| merge_sets([left, right])))
                .collect();
        }
        Ok(product)
    }

    fn bind_grouping_element<'q>(
        &mut self,
        element: &'q ast::Expr,
        grouping: &mut Grouping<'q>,
        scope: &Scope<'q>,
    ) -> Result<Sets> {
        let element = unparenthesized(element);
        let lists =
            |lists: &'q [Vec<ast::Expr>]| lists.iter().map(Vec::as_slice).collect::<Vec<_>>();
        // Inside GROUPING SETS, the parser takes ROLLUP and CUBE for calls.
        let call = |name| {
            Some(
                args_of_call(element, name)?
                    .into_iter()
                    .map(std::slice::from_ref)
                    .collect::<Vec<_>>(),
            )
        };
        let (parts, expand): (_, fn(Sets) -> Result<Sets>) = match element {
            ast::Expr::Tuple(keys) => (vec![&keys[..]], Ok),
            ast::Expr::GroupingSets(sets) => (lists(sets), Ok),
            ast::Expr::Rollup(groups) => (lists(groups), rollup_sets),
            ast::Expr::Cube(groups) => (lists(groups), cube_sets),
            _ if let Some(groups) = call("rollup") => (groups, rollup_sets),
            _ if let Some(groups) = call("cube") => (groups, cube_sets),
            key => return Ok(vec![vec![grouping.add_key(self.bind_grouping_key(key, scope)?)]]),
        };
        let mut sets = Vec::new();
        for part in parts {
            sets.extend(self.bind_product(part, grouping, scope)?);
            check_set_count(sets.len())?;
        }
        expand(sets)
    }

    /// A column takes precedence over an alias.
    fn bind_grouping_key<'q>(&mut self, key: &'q ast::Expr, scope: &Scope<'q>) -> Result<Key<'q>> {
        // The select list also settles which of several columns with the name is meant.
        if let Some(name) = as_identifier(key).filter(|name| scope.input.find(&[], name).len() != 1)
        {
            let mut found: Vec<_> =
                scope.items.iter().filter(|item| is_same_name(&item.name, &name.value)).collect();
            prefer(&mut found, |item| item.name == normalize(name));
            if let [item] = found[..]
                && (item.expr.try_as_col().is_some() || scope.input.find(&[], name).is_empty())
            {
                return Ok(item.as_key());
            }
        }
        match find_item(key, scope.items)? {
            Some(item) => Ok(item.as_key()),
            None => Ok(Key { syntax: Some(key), expr: self.bind_expr(key, scope)? }),
        }
    }

    /// Adds the aggregation to a plan. `of_subqueries` are the named aggregates that subqueries
    /// use.
    pub(super) fn plan_grouping(
        &self,
        plan: LogicalPlan,
        grouping: Grouping<'_>,
        of_subqueries: Vec<Expr>,
        clauses: &mut Clauses,
        input: &Input,
    ) -> Result<LogicalPlan> {
        let mut keys: Vec<Expr> = grouping.keys.into_iter().map(|key| key.expr).collect();
        let plan = plan_unnests(
            plan,
            find_parts(&keys, is_unnest),
            &mut clauses.exprs().chain(&mut keys).collect::<Vec<_>>(),
        )?;
        let (plan, mut names) = name_keys(plan, &mut keys, clauses)?;
        let output = |expr: &Expr| {
            let (table, name) = expr.qualified_name();
            Expr::Column(Column::new(table, name))
        };
        // A literal is the key only as a whole item. Elsewhere it may have to remain a constant.
        for item in clauses
            .items
            .iter_mut()
            .filter(|item| item.as_literal().is_some() && keys.contains(item))
        {
            *item = output(item);
        }
        let variable_keys = keys.iter().filter(|key| key.as_literal().is_none());
        let mut computed: HashMap<Expr, Expr> =
            variable_keys.map(|key| (key.clone(), output(key))).collect();
        let (mut aggregates, mut helper_names) = (Vec::new(), HelperNames::new(&plan, "aggregate"));
        for call in clauses.find(is_aggregate) {
            if contains(&call, is_unnest) {
                return Err(Error::unsupported("unnest inside an aggregate")
                    .hint("move it to FROM: FROM t, unnest(t.list) AS u(x)")
                    .into());
            }
            let mut aggregate = with_input_order(call.clone(), &input.order);
            if !names.insert(aggregate.schema_name().to_string()) {
                aggregate = aggregate.alias(helper_names.take());
            }
            computed.insert(call, output(&aggregate));
            aggregates.push(aggregate);
        }
        aggregates.extend(of_subqueries);
        clauses.replace(&computed)?;

        let outputs: HashSet<Expr> = keys.iter().chain(&aggregates).map(output).collect();
        for expr in clauses.exprs() {
            for column in used_columns(expr)? {
                let used = Expr::Column(column.clone());
                if outputs.contains(&used)
                    || !plan.schema().has_column(&column)
                    || keys.contains(&used)
                {
                    continue;
                }
                if !grouping.sets.is_empty() || !is_determined_by(&column, &keys, &plan)? {
                    return Err(ungrouped_column(&column, input));
                }
                keys.push(used);
            }
        }
        if keys.is_empty() && aggregates.is_empty() {
            aggregates.push(self.count_rows()?);
        }
        if !grouping.sets.is_empty() {
            let sets = grouping
                .sets
                .iter()
                .map(|set| set.iter().map(|position| keys[*position].clone()).collect());
            keys = vec![Expr::GroupingSet(GroupingSet::GroupingSets(sets.collect()))];
        }
        Ok(LogicalPlan::Aggregate(Aggregate::try_new(Arc::new(plan), keys, aggregates)?))
    }
}

/// Computes keys below the aggregation if they contain subqueries, or have the name of another key
/// as `x::TEXT` has that of `x`. Also returns the names that are taken.
fn name_keys(
    plan: LogicalPlan,
    keys: &mut [Expr],
    clauses: &mut Clauses,
) -> Result<(LogicalPlan, HashSet<String>)> {
    let columns = keys.iter().filter_map(Expr::try_as_col);
    let mut names: HashSet<String> =
        columns.flat_map(|column| [column.flat_name(), column.name.clone()]).collect();
    let (mut helper_names, mut added, mut computed) =
        (HelperNames::new(&plan, "value"), Vec::new(), HashMap::new());
    for key in keys.iter_mut().filter(|key| key.try_as_col().is_none()) {
        if contains(key, is_subquery) || !names.insert(key.schema_name().to_string()) {
            let name = helper_names.take();
            added.push(key.clone().alias(&name));
            computed.insert(std::mem::replace(key, helper_column(&name)), helper_column(&name));
        } else {
            // It must stay whole, even if another key is a part of it.
            computed.insert(key.clone(), key.clone());
        }
    }
    if !added.is_empty() {
        clauses.replace(&computed)?;
    }
    Ok((add_columns(plan, added)?, names))
}

/// Gives an aggregate that depends on the order of its input, and has no ORDER BY, that order.
fn with_input_order(mut aggregate: Expr, order: &[SortExpr]) -> Expr {
    if let Expr::AggregateFunction(AggregateFunction { func, params }) = &mut aggregate
        && params.order_by.is_empty()
        && !params.distinct
        && has_property(func.name(), Property::OrderSensitive)
    {
        params.order_by = order.to_vec();
    }
    aggregate
}

/// Whether a column has one value for each group, as the result of an inner GROUP BY with these
/// keys has.
fn is_determined_by(column: &Column, keys: &[Expr], input: &LogicalPlan) -> Result<bool> {
    let input = dependencies::recompute(input.clone())?.data;
    let schema = input.schema();
    let keys: Vec<String> =
        keys.iter().filter_map(Expr::try_as_col).map(Column::flat_name).collect();
    let determined = get_target_functional_dependencies(schema, &keys).unwrap_or_default();
    Ok(schema.maybe_index_of_column(column).is_some_and(|position| determined.contains(&position)))
}

fn ungrouped_column(column: &Column, input: &Input) -> Interrupt {
    // The statement was lowered to this query, so the user cannot add a GROUP BY.
    if input.columns().iter().any(|candidate| candidate.name == ROW_ID) {
        let error = Error::sql("aggregate functions are not allowed in UPDATE or MERGE")
            .with_code(ErrorCode::GroupingError)
            .hint("use a subquery: SET n = (SELECT sum(n) FROM t)");
        return Interrupt::Invalid(error);
    }
    let name = input.as_written(column).flat_name();
    let error = Error::sql(format!(
        "column `{name}` must appear in GROUP BY or be used in an aggregate function"
    ))
    .with_code(ErrorCode::GroupingError)
    .hint("GROUP BY ALL groups by every column that is not aggregated");
    Interrupt::Invalid(match column.spans().first() {
        Some(span) => error.at(Place::Sql { line: span.start.line, column: span.start.column }),
        None => error,
    })
}

fn merge_sets<'s>(sets: impl IntoIterator<Item = &'s Vec<usize>>) -> Vec<usize> {
    let mut seen = HashSet::new();
    sets.into_iter().flatten().copied().filter(|key| seen.insert(*key)).collect()
}

/// Each prefix of the groups, from all to none.
fn rollup_sets(groups: Sets) -> Result<Sets> {
    Ok((0..=groups.len()).rev().map(|count| merge_sets(&groups[..count])).collect())
}

/// Each subset of the groups.
fn cube_sets(groups: Sets) -> Result<Sets> {
    check_set_count(1 << groups.len().min(CUBE_KEYS_MAX + 1))?;
    let subset = |bits: usize| {
        merge_sets((0..groups.len()).filter(|at| bits >> at & 1 == 1).map(|at| &groups[at]))
    };
    Ok((0..1_usize << groups.len()).rev().map(subset).collect())
}

fn check_set_count(count: usize) -> Result<()> {
    if count <= SETS_MAX {
        return Ok(());
    }
    Err(Error::sql(format!("GROUP BY has more than {SETS_MAX} grouping sets"))
        .with_code(ErrorCode::LimitExceeded)
        .hint("list the combinations that you need in GROUPING SETS")
        .into())
}
