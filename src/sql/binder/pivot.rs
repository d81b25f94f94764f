//! PIVOT is one filtered aggregate for each value, and UNPIVOT a union with one branch for each
//! column. For many columns, see `wide_unpivot.rs`.

use std::collections::{HashMap, HashSet};
use std::slice::from_ref;
use std::sync::Arc;

use datafusion::common::ScalarValue;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::{Aggregate, Expr, LogicalPlan, SortExpr, lit};
use datafusion::sql::sqlparser::ast::{self, Ident};
use datafusion::sql::sqlparser::tokenizer::Token;
use swath_common::error::{Error, ErrorCode};
use swath_plan::repeatable::is_repeatable;

use super::columns::column_references;
use super::expr::check_one_column;
use super::identifiers::normalize;
use super::plans::{
    HelperNames, column_at, contains, filter_rows, find_parts, helper_column, is_aggregate,
    last_column, limit_rows, replace_parts, sort_rows, used_columns,
};
use super::query::Modifiers;
use super::relation::Relation;
use super::scope::{Input, Outer, Scope, ScopeColumn};
use super::{Binder, Result};
use crate::ast::build;
use crate::ast::inspect::{as_identifier, expr_of, pivot_value_name, row_fields, text_in};
use crate::ast::visit::change_outside_subqueries;
use crate::desugar::{self, Functions};
use crate::parser::grammar::parse_items;
use crate::parser::markers::{GROUP_BY, PIVOT_VALUE, UNPIVOTED, marker_args, without_markers};
use crate::parser::parse_with;
use crate::types::logical::LogicalType::Variant;

/// Limit (Queries): Values of a `PIVOT`, or their combinations for several keys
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
        let mut guards = Vec::new();
        for (names, conditions) in self.combine_values(keys, source, &scope, &mut guards)? {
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
            selection: (!guards.is_empty()).then(|| build::conjunction(guards)),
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
            !column.expr.column_refs().into_iter().all(|referenced| used.contains(referenced))
        });
        Ok(others.map(|(_, reference)| reference).collect())
    }

    /// For each combination of key values, their names and the conditions that select its rows.
    fn combine_values(
        &mut self,
        keys: &[ast::Expr],
        source: &ast::PivotValueSource,
        scope: &Scope<'_>,
        guards: &mut Vec<ast::Expr>,
    ) -> Result<Vec<(Vec<String>, Vec<ast::Expr>)>> {
        let mut combinations = vec![(Vec::new(), Vec::new())];
        let key_count = keys.len();
        let has_rows = key_count > 1 && matches!(source, ast::PivotValueSource::List(_));
        for keys in keys.chunks(if has_rows { key_count } else { 1 }) {
            // Values that a query finds come back as literals, and a VARIANT has none.
            let mut keys = keys.to_vec();
            if !matches!(source, ast::PivotValueSource::List(_))
                && scope.logical_type_of(&self.bind_expr(&keys[0], scope)?) == Some(Variant)
            {
                keys[0] = build::varchar(keys[0].clone());
            }
            let key = &keys[0];
            let values = match source {
                ast::PivotValueSource::Any(order) => {
                    let value = self.bind_expr(key, scope)?;
                    let order = self.bind_value_order(order, key, scope)?;
                    let rows = scope.input.plan.clone();
                    let values = self.distinct_values(rows, value, order, key)?;
                    if !is_repeatable(&scope.input.plan) {
                        guards.push(reject_other_values(key, &values, scope));
                    }
                    values
                }
                ast::PivotValueSource::List(values)
                    if !has_rows
                        || values.iter().all(|it| row_fields(&it.expr).len() == key_count) =>
                {
                    values.clone()
                }
                ast::PivotValueSource::Subquery(query) if key_count == 1 => {
                    self.listed_values(query, key)?
                }
                _ => {
                    return Err(Error::sql(
                        "PIVOT with IN (...) requires one value for each FOR column",
                    )
                    .with_code(ErrorCode::FeatureNotSupported)
                    .hint("give each column its own list: FOR a IN (1, 2) b IN ('x', 'y')")
                    .hint("omit IN (...) to get a column for every value")
                    .into());
                }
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
                for value in &values {
                    let (mut names, mut conditions) = before.clone();
                    let fields =
                        if has_rows { row_fields(&value.expr) } else { from_ref(&value.expr) };
                    // A struct value is named by its text, by which stored views refer to it.
                    names.push(match (&value.expr, &value.alias) {
                        (row @ ast::Expr::Tuple(_), None) if !has_rows => row.to_string(),
                        _ => pivot_value_name(value),
                    });
                    let equal = |(key, field): (&ast::Expr, _)| {
                        build::eq(key.clone(), as_key_value(field, scope))
                    };
                    conditions.extend(keys.iter().zip(fields).map(equal));
                    combinations.push((names, conditions));
                }
            }
        }
        Ok(combinations)
    }

    /// The ORDER BY of `IN (ANY ...)`, which is that of a query that selects only the key.
    fn bind_value_order(
        &mut self,
        order: &[ast::OrderByExpr],
        key: &ast::Expr,
        scope: &Scope<'_>,
    ) -> Result<Vec<SortExpr>> {
        if order.is_empty() {
            return Ok(Vec::new());
        }
        let select = build::select([ast::SelectItem::UnnamedExpr(key.clone())], []);
        let items = self.bind_select_list(&select, scope)?;
        // The node has only expressions, so the keyword ALL arrives as a name.
        let is_all =
            |name: &Ident| name.quote_style.is_none() && name.value.eq_ignore_ascii_case("all");
        let order = match order {
            [only] if as_identifier(&only.expr).is_some_and(is_all) => {
                ast::OrderByKind::All(only.options)
            }
            _ => ast::OrderByKind::Expressions(order.to_vec()),
        };
        self.bind_order_by(&order, &Scope { items: &items, ..*scope })
    }

    /// The distinct values of an expression, whose syntax is `key`. They are sorted by `order`, and
    /// then by themselves. Outside an aggregate, the least of their rows counts.
    fn distinct_values(
        &mut self,
        rows: LogicalPlan,
        value: Expr,
        mut order: Vec<SortExpr>,
        key: &ast::Expr,
    ) -> Result<Vec<ast::ExprWithAlias>> {
        let mut names = HelperNames::new(&rows, "order");
        let mut aggregates = Vec::new();
        let mut computed = HashMap::new();
        for part in find_parts(order.iter().map(|sort| &sort.expr), reads_rows) {
            let aggregate = match is_aggregate(&part) {
                true => part.clone(),
                false => self.state.udaf("min")?.call(vec![part.clone()]),
            };
            let name = names.take();
            computed.insert(part, helper_column(&name));
            aggregates.push(aggregate.alias(name));
        }
        for sort in &mut order {
            replace_parts(&mut sort.expr, &|part| computed.get(part).cloned())?;
        }
        // Without the count, the LIMIT would select DataFusion's top-k aggregation, which is far
        // slower.
        aggregates.push(self.state.udaf("count")?.call(vec![value.clone()]));
        let groups =
            LogicalPlan::Aggregate(Aggregate::try_new(Arc::new(rows), vec![value], aggregates)?);
        let (value, is_present) = (column_at(&groups, 0), last_column(&groups).gt(lit(0_i64)));
        order.push(value.sort(true, false));
        let sorted = sort_rows(filter_rows(groups, Some(is_present))?, order);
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

    /// The distinct values of `IN (subquery)`, in the order of its rows. If it has very many rows
    /// and no order, they are sorted instead.
    fn listed_values(
        &mut self,
        query: &ast::Query,
        key: &ast::Expr,
    ) -> Result<Vec<ast::ExprWithAlias>> {
        const ROWS_MAX: usize = 100 * VALUES_MAX;
        let may_sort = query.order_by.is_none() && query.limit_clause.is_none();
        let rows = self.bind_query(query, None)?;
        let (types, mut rows) = (rows.logical_types(), rows.into_result()?);
        check_one_column(rows.schema().fields().len())?;
        if types == [Some(Variant)] {
            let content = swath_functions::json::unquote::call(column_at(&rows, 0), &[]);
            rows = super::plans::project(rows, vec![content])?;
        }
        let mut values = self.values_of(
            limit_rows(rows.clone(), None, may_sort.then(|| lit(ROWS_MAX as i64))),
            "PIVOT",
        )?;
        if may_sort && values.len() == ROWS_MAX {
            let value = column_at(&rows, 0);
            return self.distinct_values(rows, value, Vec::new(), key);
        }
        let mut seen = HashSet::new();
        values.retain(|value| !value.is_null() && seen.insert(value.clone()));
        as_literals(&values)
    }

    /// An expression whose aggregates see only the rows that meet a condition.
    fn filter_aggregates(&self, expr: &ast::Expr, condition: &ast::Expr) -> Result<ast::Expr> {
        let mut filtered = expr.clone();
        change_outside_subqueries(&mut filtered, |part| -> Result<()> {
            if Functions(self.state).is_aggregate_call(part)
                && let ast::Expr::Function(call) = part
            {
                let conditions = call
                    .filter
                    .take()
                    .map(|existing| *existing)
                    .into_iter()
                    .chain([condition.clone()]);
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
        let value_name = |value: &ast::Expr| {
            let name =
                as_identifier(value).map(normalize).or_else(|| text_in(value).map(str::to_string));
            name.map(build::name).ok_or_else(|| Error::unsupported("this form of UNPIVOT"))
        };
        let value_names = row_fields(value).iter().map(value_name);
        let value_names = value_names.collect::<std::result::Result<Vec<_>, _>>()?;
        let scope = Scope::new(input, outer);
        let single = match value_names.len() {
            1 => self.unpivoted_columns(columns, &scope)?,
            _ => Vec::new(),
        };
        let rows = match value_names.len() {
            1 => single.iter().map(|(label, expr)| (label.clone(), from_ref(expr))).collect(),
            width => unpivoted_rows(columns, width)?,
        };
        let others = self.other_columns(rows.iter().flat_map(|(_, values)| *values), &scope)?;
        let items = |label: &str, values: &[ast::Expr]| -> Vec<ast::SelectItem> {
            let label = build::item(build::text(label), build::name(normalize(name)));
            let values = values.iter().zip(&value_names);
            let values = values.map(|(value, name)| build::item(value.clone(), name.clone()));
            others
                .iter()
                .cloned()
                .map(ast::SelectItem::UnnamedExpr)
                .chain([label])
                .chain(values)
                .collect()
        };
        if let Some((label, expr)) = single.first()
            && let Some(rows) = self.bind_wide_unpivot(
                input,
                items(label, from_ref(expr)),
                &single,
                keeps_nulls,
                outer,
            )?
        {
            return Ok(rows);
        }
        let mut union = None;
        for (label, values) in rows {
            let mut select = build::select(items(&label, values), []);
            let are_known = values.iter().cloned().map(build::is_not_null);
            select.selection = (!keeps_nulls).then(|| build::conjunction(are_known));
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
            // The node has no room for a wildcard, so a marker holds the text of a select list.
            [only] if let Some([list]) = marker_args(&only.expr, UNPIVOTED).as_deref() => {
                parse_with(text_in(list).unwrap_or_default(), |parser| {
                    let items = parse_items(parser)?;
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

/// Whether a part of a sort key is an aggregate, or reads columns and contains no aggregate.
fn reads_rows(part: &Expr) -> bool {
    let has_columns = || used_columns(part).is_ok_and(|columns| !columns.is_empty());
    is_aggregate(part) || !contains(part, is_aggregate) && has_columns()
}

/// A listed value of a PIVOT. As in T-SQL, a name that is not a column stands for a string.
fn as_key_value(value: &ast::Expr, scope: &Scope<'_>) -> ast::Expr {
    match value {
        ast::Expr::Identifier(name)
            if scope.chain().all(|it| it.input.find(&[], name).is_empty()) =>
        {
            build::text(&name.value)
        }
        other => other.clone(),
    }
}

/// The label and the values of each item of an UNPIVOT into several columns, such as `(a, b) AS p`.
fn unpivoted_rows(
    items: &[ast::ExprWithAlias],
    width: usize,
) -> Result<Vec<(String, &[ast::Expr])>> {
    let mut rows = Vec::new();
    for item in items {
        let values = row_fields(&item.expr);
        if values.len() != width {
            return Err(Error::sql(format!("UNPIVOT into {width} values requires lists of {width} columns, got {}", item.expr))
                .hint("example: ON (jan, feb) AS q1, (apr, may) AS q2 INTO NAME quarter VALUE first, second")
                .into());
        }
        rows.push((pivot_value_name(item), values));
    }
    Ok(rows)
}

fn as_literals(values: &[ScalarValue]) -> Result<Vec<ast::ExprWithAlias>> {
    values
        .iter()
        .map(|value| Ok(ast::ExprWithAlias { expr: desugar::literal(value)?, alias: None }))
        .collect()
}

/// A condition that fails for a row whose key has no column. The values come from an earlier
/// evaluation of the input, which may have had other rows.
fn reject_other_values(
    key: &ast::Expr,
    values: &[ast::ExprWithAlias],
    scope: &Scope<'_>,
) -> ast::Expr {
    const MESSAGE: &str = "PIVOT found other values when it read its input again; \
        list them with IN (...), or store the input in a table first";
    let list = values.iter().map(|it| as_key_value(&it.expr, scope)).collect::<Vec<_>>();
    let is_other = match list.is_empty() {
        true => ast::Expr::IsNotNull(Box::new(key.clone())),
        false => ast::Expr::InList { expr: Box::new(key.clone()), list, negated: true },
    };
    let failure = build::call("error", [build::text(MESSAGE)]);
    build::case([(is_other, failure)], Some(build::boolean(true)))
}
