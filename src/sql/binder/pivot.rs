//! PIVOT is one filtered aggregate for each value, and UNPIVOT a union with one branch for each column.
//! For many columns, see `wide_unpivot.rs`.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::common::ScalarValue;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::{Aggregate, Expr, LogicalPlan, lit};
use datafusion::sql::sqlparser::ast::{self, Ident};
use datafusion::sql::sqlparser::tokenizer::Token;

use super::columns::column_references;
use super::expr::check_one_column;
use super::identifiers::{normalize, written_name};
use super::plans::{column_at, filter_rows, last_column, limit_rows, sort_rows, used_columns};
use super::query::Modifiers;
use super::relation::Relation;
use super::scope::{Input, Outer, Scope, ScopeColumn};
use super::{Binder, Result};
use crate::common::error::{Error, ErrorCode};
use crate::sql::ast::build;
use crate::sql::ast::inspect::{as_identifier, expr_of, text_in};
use crate::sql::ast::visit::change_own;
use crate::sql::desugar;
use crate::sql::parser::markers::{marker_args, without_markers};
use crate::sql::parser::parse_with;
use crate::sql::parser::token_rewrite::{GROUP_BY, PIVOT_VALUE, UNPIVOTED};

/// The most combinations of values that become columns.
const VALUES_MAX: usize = 1000;

impl Binder<'_> {
    pub(super) fn bind_pivot(
        &mut self,
        input: &Input,
        aggregates: &[ast::ExprWithAlias],
        keys: &[ast::Expr],
        source: &ast::PivotValueSource,
        outer: Outer<'_>,
    ) -> Result<Relation> {
        let group_by =
            aggregates.iter().find_map(|aggregate| marker_args(&aggregate.expr, GROUP_BY));
        let aggregates =
            aggregates.iter().filter(|aggregate| marker_args(&aggregate.expr, GROUP_BY).is_none());
        let aggregates: Vec<(&ast::Expr, &Option<Ident>)> = aggregates
            .map(|ast::ExprWithAlias { expr, alias }| {
                (
                    marker_args(expr, PIVOT_VALUE)
                        .and_then(|mut value| value.pop())
                        .unwrap_or(expr),
                    alias,
                )
            })
            .collect();
        let scope = Scope::new(input, outer);
        let groups = match group_by {
            Some(groups) => groups.into_iter().cloned().collect(),
            None => self.other_columns(
                keys.iter().chain(aggregates.iter().map(|(expr, _)| *expr)),
                &scope,
            )?,
        };
        let mut items: Vec<_> = groups.iter().cloned().map(ast::SelectItem::UnnamedExpr).collect();
        for (names, conditions) in self.combine_values(keys, source, &scope)? {
            let (name, condition) = (names.join("_"), build::conjunction(conditions));
            for (value, alias) in &aggregates {
                let name = match alias {
                    Some(alias) => format!("{name}_{}", alias.value),
                    None if aggregates.len() == 1 => name.clone(),
                    None => without_markers(&format!("{name}_{value}")),
                };
                items.push(build::item(
                    self.filter_aggregates(value, &condition)?,
                    build::name(name),
                ));
            }
        }
        let select = ast::Select {
            group_by: ast::GroupByExpr::Expressions(groups, Vec::new()),
            ..build::select(items, [])
        };
        self.bind_select_over(&select, input, Modifiers::default(), outer)
    }

    /// References to the columns that none of some expressions uses.
    fn other_columns<'q>(
        &mut self,
        exprs: impl Iterator<Item = &'q ast::Expr>,
        scope: &Scope<'_>,
    ) -> Result<Vec<ast::Expr>> {
        let mut used = HashSet::new();
        for expr in exprs {
            used.extend(used_columns(&self.bind_expr(expr, scope)?)?);
        }
        let columns: Vec<&ScopeColumn> = scope.input.visible().collect();
        let references = columns.iter().zip(column_references(&columns));
        let others = references.filter(|(column, _)| {
            !column.expr.column_refs().into_iter().all(|own| used.contains(own))
        });
        Ok(others.map(|(_, reference)| reference).collect())
    }

    /// For each combination of key values, their names and the conditions that select its rows.
    fn combine_values(
        &mut self,
        keys: &[ast::Expr],
        source: &ast::PivotValueSource,
        scope: &Scope<'_>,
    ) -> Result<Vec<(Vec<String>, Vec<ast::Expr>)>> {
        let mut combinations = vec![(Vec::new(), Vec::new())];
        for key in keys {
            let values = match source {
                ast::PivotValueSource::Any(_) => {
                    let value = self.bind_expr(key, scope)?;
                    self.distinct_values(scope.input.plan.clone(), value, key)?
                }
                _ if keys.len() > 1 => {
                    return Err(Error::sql("PIVOT with IN (...) requires exactly one FOR column")
                        .with_code(ErrorCode::FeatureNotSupported)
                        .hint("omit IN (...) to get a column for every value")
                        .into());
                }
                ast::PivotValueSource::List(values) => values.clone(),
                ast::PivotValueSource::Subquery(query) => self.listed_values(query, key)?,
            };
            if combinations.len().saturating_mul(values.len()) > VALUES_MAX {
                return Err(Error::sql(format!(
                    "PIVOT has more than {VALUES_MAX} combinations of values"
                ))
                .with_code(ErrorCode::LimitExceeded)
                .hint("to use only the combinations that occur: ON a || '_' || b")
                .into());
            }
            for before in std::mem::take(&mut combinations) {
                for ast::ExprWithAlias { expr, alias } in &values {
                    let (mut names, mut conditions) = before.clone();
                    let given = alias.as_ref().map(|alias| alias.value.as_str()).or(text_in(expr));
                    names.push(given.map_or_else(|| expr.to_string(), str::to_string));
                    conditions.push(build::eq(key.clone(), expr.clone()));
                    combinations.push((names, conditions));
                }
            }
        }
        Ok(combinations)
    }

    /// The distinct values of an expression, in order. `key` is its syntax.
    fn distinct_values(
        &mut self,
        rows: LogicalPlan,
        value: Expr,
        key: &ast::Expr,
    ) -> Result<Vec<ast::ExprWithAlias>> {
        // Without the count, the LIMIT would select DataFusion's top-k aggregation, which is far slower.
        let count = self.state.udaf("count")?.call(vec![value.clone()]);
        let groups =
            LogicalPlan::Aggregate(Aggregate::try_new(Arc::new(rows), vec![value], vec![count])?);
        let (value, is_present) = (column_at(&groups, 0), last_column(&groups).gt(lit(0_i64)));
        let sorted =
            sort_rows(filter_rows(groups, Some(is_present))?, vec![value.sort(true, false)]);
        let values =
            self.values_of(limit_rows(sorted, None, Some(lit(VALUES_MAX as i64 + 1))), "PIVOT")?;
        if values.len() > VALUES_MAX {
            return Err(Error::sql(format!("PIVOT key {key} has more than {VALUES_MAX} values"))
                .with_code(ErrorCode::LimitExceeded)
                .hint(format!("list the values that become columns: ON {key} IN ('a', 'b')"))
                .into());
        }
        as_literals(&values)
    }

    /// The distinct values of `IN (subquery)`, in the order of its rows. If it has very many rows and
    /// no order, they are sorted instead.
    fn listed_values(
        &mut self,
        query: &ast::Query,
        key: &ast::Expr,
    ) -> Result<Vec<ast::ExprWithAlias>> {
        const ROWS_MAX: usize = 100 * VALUES_MAX;
        let may_sort = query.order_by.is_none() && query.limit_clause.is_none();
        let rows = self.bind_query(query, None)?.into_result()?;
        check_one_column(rows.schema().fields().len())?;
        let mut values = self.values_of(
            limit_rows(rows.clone(), None, may_sort.then(|| lit(ROWS_MAX as i64))),
            "PIVOT",
        )?;
        if may_sort && values.len() == ROWS_MAX {
            let value = column_at(&rows, 0);
            return self.distinct_values(rows, value, key);
        }
        let mut seen = HashSet::new();
        values.retain(|value| !value.is_null() && seen.insert(value.clone()));
        as_literals(&values)
    }

    /// An expression whose aggregates see only the rows that meet a condition.
    fn filter_aggregates(&self, expr: &ast::Expr, condition: &ast::Expr) -> Result<ast::Expr> {
        let mut filtered = expr.clone();
        change_own(&mut filtered, |part| -> Result<()> {
            if let ast::Expr::Function(call) = part
                && call.over.is_none()
                && self
                    .state
                    .aggregate_functions()
                    .contains_key(&written_name(&call.name).to_lowercase())
            {
                let conditions =
                    call.filter.take().map(|own| *own).into_iter().chain([condition.clone()]);
                call.filter = Some(Box::new(build::conjunction(conditions)));
            }
            Ok(())
        })?;
        if filtered == *expr {
            return Err(Error::sql(without_markers(&format!(
                "PIVOT requires an aggregate, got {expr}"
            )))
            .with_code(ErrorCode::GroupingError)
            .hint("use PIVOT t ON key USING sum(x)")
            .into());
        }
        Ok(filtered)
    }

    /// `(name, value)` are the names of the two new columns.
    pub(super) fn bind_unpivot(
        &mut self,
        input: &Input,
        columns: &[ast::ExprWithAlias],
        (name, value): (&Ident, &ast::Expr),
        keeps_nulls: bool,
        outer: Outer<'_>,
    ) -> Result<Relation> {
        let value =
            as_identifier(value).map(normalize).or_else(|| text_in(value).map(str::to_string));
        let value = build::name(value.ok_or_else(|| Error::unsupported("this form of UNPIVOT"))?);
        let scope = Scope::new(input, outer);
        let columns = self.unpivoted_columns(columns, &scope)?;
        let others = self.other_columns(columns.iter().map(|(_, expr)| expr), &scope)?;
        let items = |label: &str, expr: &ast::Expr| -> Vec<ast::SelectItem> {
            let pair = [
                build::item(build::text(label), build::name(normalize(name))),
                build::item(expr.clone(), value.clone()),
            ];
            others.iter().cloned().map(ast::SelectItem::UnnamedExpr).chain(pair).collect()
        };
        if let Some((label, expr)) = columns.first()
            && let Some(rows) =
                self.bind_wide_unpivot(input, items(label, expr), &columns, keeps_nulls, outer)?
        {
            return Ok(rows);
        }
        let mut union = None;
        for (label, expr) in columns {
            let mut select = build::select(items(&label, &expr), []);
            select.selection = (!keeps_nulls).then(|| build::is_not_null(expr));
            let rows = self.bind_select_over(&select, input, Modifiers::default(), outer)?;
            let rows = Relation { order: Vec::new(), ..rows };
            union = Some(match union {
                Some(left) => self.bind_set_operation(
                    left,
                    ast::SetOperator::Union,
                    ast::SetQuantifier::All,
                    rows,
                    outer,
                )?,
                None => rows,
            });
        }
        Ok(union.ok_or_else(|| Error::sql("UNPIVOT requires at least one column"))?)
    }

    /// The label and the value of each column of an UNPIVOT.
    fn unpivoted_columns(
        &mut self,
        columns: &[ast::ExprWithAlias],
        scope: &Scope<'_>,
    ) -> Result<Vec<(String, ast::Expr)>> {
        let item = |column: &ast::ExprWithAlias| match &column.alias {
            Some(alias) => build::item(column.expr.clone(), alias.clone()),
            None => ast::SelectItem::UnnamedExpr(column.expr.clone()),
        };
        let items = match columns {
            // The token rewriter passes a select list as a string, because the parser accepts only names.
            [only] if let Some([list]) = marker_args(&only.expr, UNPIVOTED).as_deref() => {
                parse_with(text_in(list).unwrap_or_default(), |parser| {
                    let items = parser.parse_projection()?;
                    parser.expect_token(&Token::EOF).map(|_| items)
                })?
            }
            _ => columns.iter().map(item).collect(),
        };
        let mut labeled = Vec::new();
        for item in items {
            if expr_of(&item).is_none() {
                let select = build::select([item], []);
                let names =
                    self.bind_select_list(&select, scope)?.into_iter().map(|item| item.name);
                labeled.extend(
                    names.map(|name| (name.clone(), ast::Expr::Identifier(build::name(name)))),
                );
                continue;
            }
            let has_alias = matches!(item, ast::SelectItem::ExprWithAlias { .. });
            for item in self.expand_items(vec![item], scope.input)? {
                let Some(expr) = expr_of(&item) else { continue };
                // An expression, such as `COLUMNS(*)::VARCHAR`, has the name of its first column.
                let label = match (&item, used_columns(&self.bind_expr(expr, scope)?)?.first()) {
                    (ast::SelectItem::ExprWithAlias { alias, .. }, _) if has_alias => {
                        alias.value.clone()
                    }
                    (_, Some(column)) => scope.input.as_written(column).name,
                    (_, None) => expr.to_string(),
                };
                labeled.push((label, expr.clone()));
            }
        }
        Ok(labeled)
    }
}

fn as_literals(values: &[ScalarValue]) -> Result<Vec<ast::ExprWithAlias>> {
    values
        .iter()
        .map(|value| Ok(ast::ExprWithAlias { expr: desugar::literal(value)?, alias: None }))
        .collect()
}
