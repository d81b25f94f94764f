//! `unnest`, in a select list and in FROM.
//!
//! A list becomes rows and a struct becomes columns. Lists at the same depth are unnested side by
//! side. With `recursive := true` or `max_depth`, nested lists come first and then nested structs,
//! as in DuckDB; lists inside structs stay lists.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Column, NullHandling, TableReference, UnnestOptions};
use datafusion::logical_expr::expr::Unnest as UnnestExpr;
use datafusion::logical_expr::{Expr, LogicalPlan, Unnest, cast, lit};
use datafusion::sql::sqlparser::ast;
use swath_common::error::{Error, ErrorCode};
use swath_common::traverse::Traverse;
use swath_functions::errors::wrong_argument_type;

use super::from::ORDINALITY;
use super::identifiers::normalize;
use super::plans::{
    HelperNames, add_columns, contains, find_parts, helper_column, is_unnest, is_volatile, one_row,
    replace_parts,
};
use super::scope::{Input, Outer, Scope};
use super::select::{Clauses, check_no_aggregate};
use super::select_list::{Item, Naming};
use super::{Binder, Result};
use crate::ast::inspect::{arguments, is_called, positional};

#[derive(Clone, Copy)]
struct Options {
    max_depth: usize,
    keeps_parent_names: bool,
}

pub(super) fn is_unnest_call(call: &ast::Function) -> bool {
    is_called(call, "unnest") || is_called(call, "unnest_outer")
}

impl Binder<'_> {
    /// The value after its lists are unnested, and its fields if they are to be unnested too.
    pub(super) fn bind_unnest<'q>(
        &mut self,
        call: &ast::Function,
        scope: &Scope<'_>,
    ) -> Result<(Expr, Vec<Item<'q>>)> {
        let (argument, mut options) = parse_arguments(call)?;
        let mut value = self.bind_unnested_value(argument, scope)?;
        while options.max_depth > 0 && scope.type_of(&value)?.is_list() {
            value = Expr::Unnest(UnnestExpr {
                expr: Box::new(value),
                outer: !is_called(call, "unnest"),
            });
            options.max_depth -= 1;
        }
        let fields = self.flatten_struct(&value, "", options, scope)?;
        Ok((value, fields))
    }

    fn bind_unnested_value(&mut self, syntax: &ast::Expr, scope: &Scope<'_>) -> Result<Expr> {
        let value = self.bind_expr(syntax, scope)?;
        match scope.type_of(&value)? {
            DataType::Null => Ok(cast(value, DataType::new_list(DataType::Int32, true))),
            nested if nested.is_list() || matches!(nested, DataType::Struct(_)) => Ok(value),
            other => Err(wrong_argument_type("unnest", "a list or a struct", &other).into()),
        }
    }

    /// One item for each innermost field of a struct; none for other values.
    fn flatten_struct<'q>(
        &self,
        value: &Expr,
        prefix: &str,
        options: Options,
        scope: &Scope<'_>,
    ) -> Result<Vec<Item<'q>>> {
        let (Some(max_depth), DataType::Struct(fields)) =
            (options.max_depth.checked_sub(1), scope.type_of(value)?)
        else {
            return Ok(Vec::new());
        };
        let mut items = Vec::new();
        for field in &fields {
            let (value, name) = (
                self.bind_field(value.clone(), field.name(), scope)?,
                format!("{prefix}{}", field.name()),
            );
            let prefix =
                if options.keeps_parent_names { format!("{name}.") } else { String::new() };
            match self.flatten_struct(&value, &prefix, Options { max_depth, ..options }, scope)? {
                nested if nested.is_empty() => {
                    items.push(Item::new(value, name, Naming::Alias { is_quoted: false }))
                }
                nested => items.extend(nested),
            }
        }
        Ok(items)
    }

    /// `unnest(..)` in FROM. The column of a single list has the name of the table.
    pub(super) fn bind_unnest_table(
        &mut self,
        values: &[ast::Expr],
        with_ordinality: bool,
        alias: Option<&ast::TableAlias>,
        outer: Outer<'_>,
    ) -> Result<Input> {
        let input = Input::empty();
        let scope = Scope::new(&input, outer);
        let elements = |list: Expr| Expr::Unnest(UnnestExpr::new(list));
        let (mut items, mut lengths) = (Vec::new(), Vec::new());
        for syntax in values {
            let value = self.bind_unnested_value(syntax, &scope)?;
            check_no_aggregate(&value, "FROM")?;
            if !scope.type_of(&value)?.is_list() {
                items.extend(self.flatten_struct(
                    &value,
                    "",
                    Options { max_depth: 1, keeps_parent_names: false },
                    &scope,
                )?);
                lengths.push(lit(1_i64));
                continue;
            }
            lengths.push(cast(
                self.call_builtin("array_length", vec![value.clone()])?,
                DataType::Int64,
            ));
            let element = elements(value);
            let name = match alias {
                _ if values.len() > 1 => element.schema_name().to_string(),
                Some(alias) if !with_ordinality => normalize(&alias.name),
                _ => "unnest".to_string(),
            };
            items.push(Item::new(element, name, Naming::Column));
        }
        // Without outer references there is one list, whose rows can be numbered.
        let numbers_each_list = with_ordinality
            && lengths
                .iter()
                .any(|length| length.contains_outer() && !contains(length, is_volatile));
        if numbers_each_list {
            let numbers = self.call_builtin(
                "generate_series",
                vec![lit(1_i64), self.call_builtin("greatest", lengths)?],
            )?;
            let numbers = cast(numbers, DataType::new_list(DataType::UInt64, true));
            items.push(Item::new(elements(numbers), ORDINALITY.to_string(), Naming::Column));
        }
        let mut clauses = Clauses {
            items: items.iter().map(|item| item.expr.clone()).collect(),
            ..Clauses::default()
        };
        let plan = plan_unnests(
            one_row(),
            clauses.find(is_unnest),
            &mut clauses.exprs().collect::<Vec<_>>(),
        )?;
        let mut rows =
            self.plan_result(plan, clauses, false, None, &Scope { items: &items, ..scope })?;
        if with_ordinality && !numbers_each_list {
            rows = self.add_ordinality(rows)?;
        }
        if let [only] = &mut rows.columns[..] {
            only.synonym = Some("unnest".to_string());
        }
        rows.into_aliased_table(TableReference::bare("unnest"), alias, outer, self.state)
    }
}

/// Computes calls of `unnest`, the most deeply nested first, and replaces them in `exprs`.
pub(super) fn plan_unnests(
    mut plan: LogicalPlan,
    calls: Vec<Expr>,
    exprs: &mut [&mut Expr],
) -> Result<LogicalPlan> {
    let mut calls: Vec<UnnestExpr> = calls
        .into_iter()
        .filter_map(|call| if let Expr::Unnest(call) = call { Some(call) } else { None })
        .collect();
    // A call that is also the argument of another is computed with the inner ones.
    let inner = find_parts(calls.iter().map(|call| call.expr.as_ref()), is_unnest);
    calls.retain(|call| {
        !inner.iter().any(|nested| {
            nested
                .exists(|part| Ok(matches!(part, Expr::Unnest(candidate) if candidate == call)))
                .unwrap_or_default()
        })
    });
    if !inner.is_empty() {
        let lists = calls.iter_mut().map(|call| call.expr.as_mut());
        plan = plan_unnests(
            plan,
            inner,
            &mut exprs.iter_mut().map(|expr| &mut **expr).chain(lists).collect::<Vec<_>>(),
        )?;
    }
    let Some(is_outer) = calls.first().map(|call| call.outer) else { return Ok(plan) };
    if calls.iter().any(|call| call.outer != is_outer) {
        return Err(Error::unsupported("unnest beside unnest_outer").into());
    }
    let mut helper_names = HelperNames::new(&plan, "item");
    let lists: Vec<(Expr, String)> =
        calls.iter().map(|call| (call.expr.as_ref().clone(), helper_names.take())).collect();
    for expr in exprs {
        replace_parts(expr, &|part| {
            let Expr::Unnest(call) = part else { return None };
            Some(helper_column(&lists[calls.iter().position(|candidate| candidate == call)?].1))
        })?;
    }
    unnest_lists(
        plan,
        lists,
        if is_outer { NullHandling::PreserveAndExpandEmpty } else { NullHandling::Drop },
    )
}

/// Adds one column for the elements of each named list.
pub(super) fn unnest_lists(
    plan: LogicalPlan,
    lists: Vec<(Expr, String)>,
    nulls: NullHandling,
) -> Result<LogicalPlan> {
    let columns = lists.iter().map(|(_, name)| Column::new_unqualified(name)).collect();
    let input =
        add_columns(plan, lists.into_iter().map(|(list, name)| list.alias(name)).collect())?;
    Ok(LogicalPlan::Unnest(Unnest::try_new(
        Arc::new(input),
        columns,
        UnnestOptions::new().with_null_handling(nulls),
    )?))
}

fn parse_arguments(call: &ast::Function) -> Result<(&ast::Expr, Options)> {
    let invalid = |argument: &dyn std::fmt::Display| {
        Error::sql(format!("invalid argument of `unnest`: {argument}"))
            .with_code(ErrorCode::InvalidParameterValue)
            .hint("use unnest(x, recursive := true), max_depth := 2 or keep_parent_names := true")
    };
    let (value, named) = arguments(call).split_first().ok_or_else(|| invalid(call))?;
    let (mut is_recursive, mut max_depth, mut keeps_parent_names) = (false, None, false);
    for argument in named {
        let ast::FunctionArg::Named {
            name,
            arg: ast::FunctionArgExpr::Expr(ast::Expr::Value(given)),
            ..
        } = argument
        else {
            return Err(invalid(argument).into());
        };
        match (name.value.to_lowercase().as_str(), &given.value) {
            ("recursive", ast::Value::Boolean(flag)) => is_recursive = *flag,
            ("keep_parent_names", ast::Value::Boolean(flag)) => keeps_parent_names = *flag,
            ("max_depth", ast::Value::Number(depth, _))
                if let Ok(depth @ 1..) = depth.parse::<usize>() =>
            {
                max_depth = Some(depth)
            }
            _ => return Err(invalid(argument).into()),
        }
    }
    let max_depth = max_depth.unwrap_or(if is_recursive { usize::MAX } else { 1 });
    Ok((
        positional(value).ok_or_else(|| invalid(value))?,
        Options { max_depth, keeps_parent_names },
    ))
}
