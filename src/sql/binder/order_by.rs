//! The clauses that refer to the result of a SELECT: ORDER BY, DISTINCT, DISTINCT ON and LIMIT BY.
//!
//! As in standard SQL, a bare name is a column of the result, and a name inside an expression is a
//! column of the input. A key that is not a result column becomes a helper column.

use std::sync::Arc;

use datafusion::logical_expr::{
    Distinct, DistinctOn, Expr, ExprSchemable, LogicalPlan, SortExpr, lit,
};
use datafusion::sql::planner::NullOrdering;
use datafusion::sql::sqlparser::ast;
use swath_common::error::Error;
use swath_common::normalized_key;
use swath_plan::outer_refs::outer_columns;

use super::expr::sortable;
use super::identifiers::{is_same_name, normalize};
use super::plans::{
    HelperNames, column_at, filter_rows, helper_column, plan_columns, project, replace_parts,
    used_columns, with_name,
};
use super::relation::{OrderKey, Relation, ResultColumn};
use super::scope::{Scope, prefer};
use super::select::Clauses;
use super::select_list::{Item, Naming, compute_long_aliases, find_item, result_names};
use super::{Binder, Result, error_at};
use crate::ast::build;
use crate::ast::inspect::as_identifier;

impl Binder<'_> {
    pub(super) fn bind_order_by(
        &mut self,
        order_by: &ast::OrderByKind,
        scope: &Scope<'_>,
    ) -> Result<Vec<SortExpr>> {
        match order_by {
            ast::OrderByKind::All(options) => Ok(scope
                .items
                .iter()
                .map(|item| self.sort_key(sortable(item.expr.clone(), scope), *options))
                .collect()),
            ast::OrderByKind::Expressions(keys) => {
                let mut bound = Vec::new();
                for key in keys {
                    for syntax in self.expand_key(&key.expr, scope.input)?.iter() {
                        let expr = self.bind_result_key(syntax, scope)?;
                        bound.push(self.sort_key(sortable(expr, scope), key.options));
                    }
                }
                Ok(bound)
            }
        }
    }

    /// The ORDER BY of a window or an aggregate, in which a number is a constant.
    pub(super) fn bind_sort_keys(
        &mut self,
        keys: &[ast::OrderByExpr],
        scope: &Scope<'_>,
    ) -> Result<Vec<SortExpr>> {
        let bind = |key: &ast::OrderByExpr| {
            let expr = self.bind_expr(&key.expr, scope)?;
            Ok(self.sort_key(sortable(expr, scope), key.options))
        };
        keys.iter().map(bind).collect()
    }

    fn sort_key(&self, expr: Expr, options: ast::OrderByOptions) -> SortExpr {
        let asc = options.asc.unwrap_or(true);
        let default = NullOrdering::from(
            self.state.config_options().sql_parser.default_null_ordering.as_str(),
        );
        expr.sort(asc, options.nulls_first.unwrap_or(default.nulls_first(asc)))
    }

    pub(super) fn bind_result_keys(
        &mut self,
        keys: &[ast::Expr],
        scope: &Scope<'_>,
    ) -> Result<Vec<Expr>> {
        keys.iter().map(|key| self.bind_result_key(key, scope)).collect()
    }

    fn bind_result_key(&mut self, key: &ast::Expr, scope: &Scope<'_>) -> Result<Expr> {
        if let Some(name) = as_identifier(key) {
            let mut found: Vec<_> =
                scope.items.iter().filter(|item| is_same_name(&item.name, &name.value)).collect();
            prefer(&mut found, |item| item.name == normalize(name));
            if let [first, rest @ ..] = &found[..] {
                if found.iter().all(|item| !item.is_alias())
                    && rest.iter().any(|item| item.expr != first.expr)
                    && scope.input.find(&[], name).len() > 1
                {
                    return Err(error_at(Error::ambiguous(&name.value), name));
                }
                return Ok(first.expr.clone());
            }
            // Here `#2` counts the columns of the result.
            if let Some(Ok(number)) = name.value.strip_prefix('#').map(str::parse::<u32>)
                && scope.input.find(&[], name).is_empty()
            {
                return self.bind_result_key(&build::number(number), scope);
            }
        }
        match find_item(key, scope.items)? {
            Some(item) => Ok(item.expr.clone()),
            None => self.bind_expr(key, scope),
        }
    }

    /// Computes the select list and removes duplicates. `count` is that of LIMIT BY.
    pub(super) fn plan_result(
        &self,
        mut plan: LogicalPlan,
        mut clauses: Clauses,
        mut is_distinct: bool,
        count: Option<Expr>,
        scope: &Scope<'_>,
    ) -> Result<Relation> {
        let mut values = std::mem::take(&mut clauses.items);
        let names = result_names(scope.items, &values);
        // As in DuckDB, each distinct row then sorts by the first of its keys.
        if is_distinct && has_other_keys(&clauses.order, &values, &plan)? {
            (is_distinct, clauses.distinct_on) = (false, values.clone());
        }
        if !is_distinct && clauses.distinct_on.is_empty() {
            plan = compute_long_aliases(plan, &mut values, scope.items)?;
        }
        if is_distinct {
            plan = plan_distinct(plan, values, &names, &mut clauses)?;
            values = plan_columns(&plan);
        }
        let mut output = Output { values, names, helper_names: HelperNames::new(&plan, "key") };
        let order = clauses.order.into_iter().filter(|key| key.expr.as_literal().is_none());
        let order = order
            .map(|SortExpr { expr, asc, nulls_first }| OrderKey {
                position: output.add(expr),
                asc,
                nulls_first,
            })
            .collect();
        let distinct_on: Vec<usize> =
            clauses.distinct_on.into_iter().map(|key| output.add(key)).collect();
        let limit_by: Vec<usize> =
            clauses.limit_by.into_iter().map(|key| output.add(key)).collect();
        if !is_distinct || output.values.len() > scope.items.len() {
            plan = project(
                plan,
                output
                    .values
                    .into_iter()
                    .zip(&output.names)
                    .map(|(value, name)| with_name(value, name))
                    .collect(),
            )?;
        }
        let column = |item: &Item<'_>| ResultColumn {
            logical_type: scope.logical_type_of(&item.expr),
            is_quoted: item.naming == Naming::Alias { is_quoted: true },
            synonym: None,
        };
        let mut rows = Relation {
            plan,
            columns: scope.items.iter().map(column).collect(),
            order,
            is_sorted: false,
        };
        if !distinct_on.is_empty() {
            rows = self.keep_first_rows(rows, &distinct_on, None)?;
        }
        if count.is_some() { self.keep_first_rows(rows, &limit_by, count) } else { Ok(rows) }
    }

    /// Keeps the first row, or the first `count` rows, of those with equal keys.
    fn keep_first_rows(
        &self,
        rows: Relation,
        positions: &[usize],
        count: Option<Expr>,
    ) -> Result<Relation> {
        let keys: Vec<Expr> =
            positions.iter().map(|position| column_at(&rows.plan, *position)).collect();
        let (order, columns) = (rows.sort_keys(), plan_columns(&rows.plan));
        let is_sorted_by_keys = order.iter().map(|key| &key.expr).take(keys.len()).eq(&keys);
        // The keys are constant within a group.
        let mut order_in_group = order.clone();
        order_in_group.retain(|key| !keys.contains(&key.expr));
        // A window keeps only the first rows of each group if their first sort key has a fixed
        // width. Otherwise it would sort all rows.
        let is_top_n = order_in_group.first().is_some_and(|key| {
            key.expr.get_type(rows.plan.schema()).is_ok_and(|it| normalized_key::is_supported(&it))
        });
        // This form needs no window, but cannot be decorrelated.
        if count.is_none()
            && (order.is_empty() || is_sorted_by_keys && !is_top_n)
            && outer_columns(&rows.plan)?.is_empty()
        {
            let distinct = DistinctOn::try_new(
                keys,
                columns,
                is_sorted_by_keys.then_some(order),
                Arc::new(rows.plan),
            )?;
            return Ok(Relation { plan: LogicalPlan::Distinct(Distinct::On(distinct)), ..rows });
        }
        let name = HelperNames::new(&rows.plan, "row").take();
        let numbered = self.number_rows(rows.plan, keys, order_in_group, &name)?;
        let is_first = match count {
            Some(count) => helper_column(&name).lt_eq(count),
            None => helper_column(&name).eq(lit(1_i64)),
        };
        Ok(Relation { plan: project(filter_rows(numbered, Some(is_first))?, columns)?, ..rows })
    }
}

/// The columns of the final projection.
struct Output {
    values: Vec<Expr>,
    names: Vec<String>,
    helper_names: HelperNames,
}

impl Output {
    /// The position of a key, which is added unless it is there.
    fn add(&mut self, key: Expr) -> usize {
        self.values.iter().position(|value| *value == key).unwrap_or_else(|| {
            self.names.push(match &key {
                Expr::Column(column)
                    if !self.names.contains(&column.name)
                        && !self.names.contains(&column.flat_name()) =>
                {
                    column.name.clone()
                }
                _ => self.helper_names.take(),
            });
            self.values.push(key);
            self.values.len() - 1
        })
    }
}

/// Whether a sort key needs more of the input than the selected values.
fn has_other_keys(order: &[SortExpr], values: &[Expr], input: &LogicalPlan) -> Result<bool> {
    for key in order {
        let mut rest = key.expr.clone();
        replace_parts(&mut rest, &|part| values.contains(part).then(Expr::default))?;
        if used_columns(&rest)?.iter().any(|column| input.schema().has_column(column)) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// SELECT DISTINCT. The remaining clauses become expressions over its result.
fn plan_distinct(
    input: LogicalPlan,
    values: Vec<Expr>,
    names: &[String],
    clauses: &mut Clauses,
) -> Result<LogicalPlan> {
    let schema = Arc::clone(input.schema());
    let plan = project(
        input,
        values.iter().zip(names).map(|(value, name)| with_name(value.clone(), name)).collect(),
    )?;
    let computed = values.into_iter().zip(plan_columns(&plan));
    clauses.replace(&computed.filter(|(value, _)| value.as_literal().is_none()).collect())?;
    for key in clauses.exprs() {
        if let Some(column) = used_columns(key)?
            .iter()
            .find(|used| schema.has_column(used) && !plan.schema().has_column(used))
        {
            return Err(Error::sql(format!(
                "for SELECT DISTINCT, LIMIT BY expressions must appear in the select list: `{}`",
                column.name
            ))
            .hint("add the column to the select list")
            .into());
        }
    }
    Ok(LogicalPlan::Distinct(Distinct::All(Arc::new(plan))))
}
