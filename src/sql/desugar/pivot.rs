//! PIVOT and UNPIVOT as subqueries: one filtered aggregate for each pivot value, and a UNION ALL
//! with one SELECT for each unpivoted column. A PIVOT without an IN list queries the table for its
//! values while the statement is rewritten.

use std::collections::HashSet;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, ExprWithAlias, FunctionArg, FunctionArgExpr, FunctionArguments,
    GroupByExpr, Ident, LimitClause, NullInclusion, PivotValueSource, Query, SelectItem, SetExpr,
    SetOperator, SetQuantifier, TableFactor,
};
use datafusion::sql::sqlparser::tokenizer::Token;

use super::Rewriter;
use super::aliases::names_in;
use super::limit::first_rows;
use super::syntax::{both, expr_of, is_aggregate, named, only_arg, parse_with, text_in};
use crate::common::error::{Error, ErrorCode, Result};
use crate::sql::ast::build;
use crate::sql::ast::visit::{has_own, visit_expressions_mut};
use crate::sql::parser::token_rewrite::{GROUP_BY, PIVOT_VALUE, UNPIVOTED};

/// More columns than this are no table that anyone reads.
const VALUES_MAX: usize = 1000;

impl Rewriter<'_> {
    /// PIVOT (sum(x) FOR key IN (a, b)): one filtered aggregate for each value.
    pub(crate) fn rewrite_pivot(&self, pivot: &TableFactor) -> Result<TableFactor> {
        let TableFactor::Pivot {
            table,
            aggregate_functions,
            value_column,
            value_source,
            default_on_null: None,
            alias,
        } = pivot
        else {
            return Err(Error::unsupported("this form of PIVOT")
                .hint("use PIVOT (sum(x) FOR key IN ('a', 'b'))"));
        };
        // Each combination of values, with the name of its column.
        let mut places = vec![(String::new(), Vec::new())];
        for key in value_column {
            let values = match value_source {
                PivotValueSource::List(values) if value_column.len() == 1 => values.clone(),
                PivotValueSource::Subquery(query) if value_column.len() == 1 => {
                    self.values_of_query(query)?
                }
                PivotValueSource::List(_) | PivotValueSource::Subquery(_) => {
                    return Err(Error::sql("PIVOT with IN (...) requires exactly one FOR column")
                        .with_code(ErrorCode::FeatureNotSupported)
                        .hint("omit IN (...) to get a column for every value"));
                }
                PivotValueSource::Any(_) => self.values_of_key(table, key)?,
            };
            if places.len().saturating_mul(values.len()) > VALUES_MAX {
                let error = format!("PIVOT has more than {VALUES_MAX} combinations of values");
                return Err(Error::sql(error)
                    .with_code(ErrorCode::LimitExceeded)
                    .hint("to use only the combinations that occur: ON a || '_' || b"));
            }
            places = combined(&places, key, &values);
        }
        let (groups, aggregate_functions): (Vec<_>, Vec<_>) =
            aggregate_functions.iter().partition(|function| is_call_of(&function.expr, GROUP_BY));
        let mut used: Vec<String> = value_column.iter().flat_map(names_in).collect();
        used.extend(aggregate_functions.iter().flat_map(|function| names_in(&function.expr)));
        let columns = self.columns_of_table(table)?;
        let others: Vec<Expr> = match groups.first() {
            Some(group_by) => args_of(&group_by.expr),
            None => columns
                .iter()
                .filter(|name| !used.contains(&name.to_lowercase()))
                .map(|name| named(name))
                .collect(),
        };
        let mut items: Vec<_> = others.iter().cloned().map(SelectItem::UnnamedExpr).collect();
        for (name, conditions) in places {
            let condition = build::conjunction(conditions);
            for function in &aggregate_functions {
                let value = match &function.expr {
                    all @ Expr::Function(call) if is_call_of(all, PIVOT_VALUE) => {
                        only_arg(&call.args).unwrap_or(all)
                    }
                    all => all,
                };
                let title = match (&function.alias, aggregate_functions.len()) {
                    (Some(alias), _) => format!("{name}_{}", alias.value),
                    (None, 1) => name.clone(),
                    (None, _) => format!("{name}_{value}"),
                };
                items.push(build::item(self.filtered(value, &condition)?, build::name(title)));
            }
        }
        let mut select = build::select(items, [table.as_ref().clone()]);
        select.group_by = GroupByExpr::Expressions(others, Vec::new());
        Ok(build::derived(build::select_query(select), alias.clone()))
    }

    /// An expression whose aggregates are about the rows alone for which a condition holds.
    fn filtered(&self, expr: &Expr, condition: &Expr) -> Result<Expr> {
        let (mut filtered, mut count) = (expr.clone(), 0);
        let _ = visit_expressions_mut(&mut filtered, |expr| {
            if is_aggregate(expr, self.lookups.is_aggregate)
                && let Expr::Function(function) = expr
            {
                let own = function.filter.take().map(|own| *own);
                function.filter = Some(Box::new(both(own, condition.clone())));
                count += 1;
            }
            ControlFlow::<()>::Continue(())
        });
        if count == 0 {
            return Err(Error::sql(format!("PIVOT requires an aggregate, got {expr}"))
                .with_code(ErrorCode::GroupingError)
                .hint("use PIVOT t ON key USING sum(x)"));
        }
        Ok(filtered)
    }

    /// UNPIVOT (value FOR name IN (a, b)): one SELECT for each column.
    pub(crate) fn rewrite_unpivot(&self, unpivot: &TableFactor) -> Result<TableFactor> {
        let TableFactor::Unpivot { table, value, name, columns, null_inclusion, alias } = unpivot
        else {
            return Err(Error::unsupported("this form of UNPIVOT"));
        };
        let value = value_name(value).ok_or_else(|| Error::unsupported("this form of UNPIVOT"))?;
        let expanded;
        let columns = match &columns[..] {
            [only] if is_call_of(&only.expr, UNPIVOTED) => {
                expanded = self.listed_columns(table, &only.expr)?;
                &expanded
            }
            _ => columns,
        };
        let used: Vec<String> = columns.iter().flat_map(|column| names_in(&column.expr)).collect();
        let others: Vec<SelectItem> = self
            .columns_of_table(table)?
            .iter()
            .filter(|name| !used.contains(&name.to_lowercase()))
            .map(|name| SelectItem::UnnamedExpr(named(name)))
            .collect();
        let keeps_nulls = matches!(null_inclusion, Some(NullInclusion::IncludeNulls));
        let part = |column: &ExprWithAlias| {
            let title = match &column.alias {
                Some(alias) => alias.value.clone(),
                None => column.expr.to_string().replace('"', ""),
            };
            let pair = [
                build::item(build::text(title), name.clone()),
                build::item(column.expr.clone(), value.clone()),
            ];
            let items = others.iter().cloned().chain(pair);
            let mut select = build::select(items, [table.as_ref().clone()]);
            select.selection = (!keeps_nulls).then(|| build::is_not_null(column.expr.clone()));
            SetExpr::Select(Box::new(select))
        };
        let union =
            |left, right| build::set_operation(left, SetOperator::Union, SetQuantifier::All, right);
        let rows = columns.iter().map(part).reduce(union);
        let rows = rows.ok_or_else(|| Error::sql("UNPIVOT requires at least one column"))?;
        Ok(build::derived(build::query(rows), alias.clone()))
    }

    /// All values of a key, which are found by asking the table.
    fn values_of_key(&self, table: &TableFactor, key: &Expr) -> Result<Vec<ExprWithAlias>> {
        let limit = VALUES_MAX + 1;
        let mut select = build::select([SelectItem::UnnamedExpr(key.clone())], [table.clone()]);
        // With DISTINCT, the LIMIT would select DataFusion's top-k aggregation, which is far slower.
        select.group_by = GroupByExpr::Expressions(vec![build::number(1)], Vec::new());
        let count = build::call("count", [key.clone()]);
        select.having = Some(build::binary(count, BinaryOperator::Gt, build::number(0)));
        let distinct = first_rows(select, build::sort_key(build::number(1)), build::number(limit));
        let values = (self.lookups.values)(self.in_context(distinct))?;
        if values.len() == limit {
            return Err(Error::sql(format!("PIVOT key {key} has more than {VALUES_MAX} values"))
                .with_code(ErrorCode::LimitExceeded)
                .hint(format!("list the values that become columns: ON {key} IN ('a', 'b')")));
        }
        Ok(values.into_iter().map(|expr| ExprWithAlias { expr, alias: None }).collect())
    }

    /// The distinct values of `IN (subquery)`, in the order of its rows. If it has very many rows
    /// and no order, they are sorted instead.
    fn values_of_query(&self, query: &Query) -> Result<Vec<ExprWithAlias>> {
        const ROWS_MAX: usize = 100 * VALUES_MAX;
        let mut limited = query.clone();
        let may_sort = query.order_by.is_none() && query.limit_clause.is_none();
        if may_sort {
            let (limit, limit_by) = (Some(build::number(ROWS_MAX)), Vec::new());
            limited.limit_clause = Some(LimitClause::LimitOffset { limit, offset: None, limit_by });
        }
        let mut values = (self.lookups.values)(self.in_context(limited))?;
        if may_sort && values.len() == ROWS_MAX {
            let alias = build::alias_with_columns(Ident::new("pivot_keys"), [Ident::new("key")]);
            return self.values_of_key(&build::derived(query.clone(), Some(alias)), &named("key"));
        }
        let mut seen = HashSet::new();
        values.retain(|value| *value != build::null() && seen.insert(value.to_string()));
        Ok(values.into_iter().map(|expr| ExprWithAlias { expr, alias: None }).collect())
    }

    /// The columns of an UNPIVOT that are written as the items of a SELECT: `* EXCLUDE (a)`.
    fn listed_columns(&self, table: &TableFactor, call: &Expr) -> Result<Vec<ExprWithAlias>> {
        let list = match call {
            Expr::Function(function) => only_arg(&function.args).and_then(text_in),
            _ => None,
        };
        // The token rewriter passes them as a string, because the parser accepts only names there.
        let items = parse_with(list.unwrap_or_default(), |parser| {
            let items = parser.parse_projection()?;
            parser.expect_token(&Token::EOF).map(|_| items)
        })?;
        let is_aliased = items.iter().any(|item| matches!(item, SelectItem::ExprWithAlias { .. }));
        let mut listed = build::select(items, [table.clone()]);
        self.rewrite_select(&mut listed)?;
        // An expression, such as `COLUMNS(*)::VARCHAR`, has the name of its first column.
        let computed = |item: &SelectItem| {
            let expr = expr_of(item)?;
            let mut alias = match item {
                SelectItem::ExprWithAlias { alias, .. } if is_aliased => Some(alias.clone()),
                _ => None,
            };
            has_own(expr, |part| {
                if let (None, Expr::Identifier(column)) = (&alias, part) {
                    alias = Some(column.clone());
                }
                alias.is_some()
            });
            Some(ExprWithAlias { expr: expr.clone(), alias })
        };
        let is_computed = |item: &SelectItem| {
            expr_of(item).is_some_and(|expr| {
                !matches!(expr, Expr::Identifier(_) | Expr::CompoundIdentifier(_))
            })
        };
        if listed.projection.iter().any(is_computed)
            && let Some(columns) = listed.projection.iter().map(computed).collect()
        {
            return Ok(columns);
        }
        let columns = self.columns_of_query(build::select_query(listed))?;
        Ok(columns.iter().map(|name| ExprWithAlias { expr: named(name), alias: None }).collect())
    }
}

/// Each place with each value of one more key.
fn combined(
    places: &[(String, Vec<Expr>)],
    key: &Expr,
    values: &[ExprWithAlias],
) -> Vec<(String, Vec<Expr>)> {
    let add = |(name, conditions): &(String, Vec<Expr>), value: &ExprWithAlias| {
        let own = match (&value.alias, &value.expr) {
            (Some(alias), _) => alias.value.clone(),
            (None, Expr::Value(text)) => {
                text.value.clone().into_string().unwrap_or_else(|| text.to_string())
            }
            (None, other) => other.to_string(),
        };
        let name = if conditions.is_empty() { own } else { format!("{name}_{own}") };
        let condition = build::eq(key.clone(), value.expr.clone());
        (name, conditions.iter().cloned().chain([condition]).collect())
    };
    places.iter().flat_map(|place| values.iter().map(move |value| add(place, value))).collect()
}

/// The name of the value column of an UNPIVOT, which the parser reads as an expression.
fn value_name(value: &Expr) -> Option<Ident> {
    match value {
        Expr::Identifier(name) => Some(name.clone()),
        // A keyword such as `user`.
        Expr::Function(function) if function.args == FunctionArguments::None => {
            function.name.0.last()?.as_ident().cloned()
        }
        value => text_in(value).map(build::name),
    }
}

fn is_call_of(expr: &Expr, name: &str) -> bool {
    matches!(expr, Expr::Function(function) if function.name.to_string() == name)
}

fn args_of(expr: &Expr) -> Vec<Expr> {
    let Expr::Function(function) = expr else { return Vec::new() };
    let FunctionArguments::List(list) = &function.args else { return Vec::new() };
    let args = list.args.iter().filter_map(|arg| match arg {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr.clone()),
        _ => None,
    });
    args.collect()
}
