//! `COLUMNS(..)`: an expression that is repeated for each of some columns.
//!
//! ```text
//! SELECT min(COLUMNS('a|b'))      SELECT min(a), min(b)
//! WHERE COLUMNS(*) > 0            WHERE a > 0 AND b > 0
//! coalesce(*COLUMNS(*))           coalesce(a, b)
//! ```

use std::borrow::Cow;
use std::collections::HashSet;

use datafusion::common::TableReference;
use datafusion::logical_expr::{LogicalPlanBuilder, lit};
use datafusion::sql::sqlparser::ast::{self, Ident};
use swath_common::error::{Error, ErrorCode};
use swath_functions::string::{re2, regexp_cache};

use super::identifiers::{is_same_name, name_parts, written_name};
use super::plans::filter_rows;
use super::relation::{Relation, UNNAMED};
use super::scope::{Input, Scope, ScopeColumn};
use super::select_list::{filter_wildcard, find_listed, no_column_matches};
use super::{Binder, Result};
use crate::ast::build;
use crate::ast::call_sites::forget_call_sites;
use crate::ast::inspect::{
    args_of_call, arguments, expr_of, is_called, positional, text_in, unparenthesized,
};
use crate::ast::visit::{change_outside_subqueries, has_outside_subqueries};
use crate::parser::markers::UNPACK;

/// An expression with one column in place of its `COLUMNS(..)`.
struct Instance {
    expr: ast::Expr,
    column: String,
    /// What the groups of the regular expression have matched in the name.
    captures: Vec<String>,
}

pub(crate) fn is_columns(expr: &ast::Expr) -> bool {
    matches!(expr, ast::Expr::Function(call) if is_called(call, "columns"))
}

/// Whether an expression stands for several columns of its own query.
pub(crate) fn has_columns(expr: &ast::Expr) -> bool {
    has_outside_subqueries(expr, is_columns)
}

/// The expression that `UNPACK(..)` or `*COLUMNS(..)` repeats.
fn packed(expr: &ast::Expr) -> Option<&ast::Expr> {
    match args_of_call(expr, UNPACK)?[..] {
        [template] if has_columns(template) => Some(template),
        _ => None,
    }
}

/// Whether an expression has operands to unpack. It cannot be desugared before they are known.
pub(crate) fn has_packed_operands(expr: &ast::Expr) -> bool {
    match expr {
        ast::Expr::Function(call) => {
            arguments(call).iter().filter_map(positional).any(|arg| packed(arg).is_some())
        }
        ast::Expr::Array(ast::Array { elem: list, .. }) | ast::Expr::InList { list, .. } => {
            list.iter().any(|item| packed(item).is_some())
        }
        _ => false,
    }
}

impl Binder<'_> {
    pub(super) fn expand_columns<'q>(
        &mut self,
        select: &'q ast::Select,
        input: &Input,
    ) -> Result<Cow<'q, ast::Select>> {
        if !self.statement.survey().expands_columns || !has_outside_subqueries(select, is_columns) {
            return Ok(Cow::Borrowed(select));
        }
        let mut select = ast::Select { from: Vec::new(), ..select.clone() };
        for item in select
            .projection
            .iter_mut()
            .filter(|item| has_outside_subqueries(&**item, has_packed_operands))
        {
            change_outside_subqueries(item, |expr| self.unpack_operands(expr, input))?;
            if let ast::SelectItem::UnnamedExpr(expr) = item
                && !has_columns(expr)
            {
                *item = build::item(expr.clone(), build::name(title(expr)));
            }
        }
        change_outside_subqueries(&mut select, |expr| self.unpack_operands(expr, input))?;
        if has_outside_subqueries(&select, |expr| packed(expr).is_some()) {
            return Err(Error::sql("*COLUMNS(...) must be an argument or an element of a list")
                .with_code(ErrorCode::SyntaxError)
                .hint("use coalesce(*COLUMNS(*)) or [*COLUMNS(*)]; to select columns, omit the *")
                .into());
        }
        if let Some(condition) =
            select.selection.as_mut().filter(|condition| has_columns(condition))
        {
            *condition = build::conjunction(
                self.instantiate(condition, input)?.into_iter().map(|instance| instance.expr),
            );
        }
        if let Some(ast::Distinct::On(keys)) = &mut select.distinct {
            for key in std::mem::take(keys) {
                keys.extend_from_slice(&self.expand_key(&key, input)?);
            }
        }
        select.projection = self.expand_items(select.projection, input)?;
        Ok(Cow::Owned(select))
    }

    /// The keys that one item of ORDER BY or DISTINCT ON stands for.
    pub(super) fn expand_key<'q>(
        &mut self,
        key: &'q ast::Expr,
        input: &Input,
    ) -> Result<Cow<'q, [ast::Expr]>> {
        if !self.statement.survey().expands_columns || !has_columns(key) {
            return Ok(Cow::Borrowed(std::slice::from_ref(key)));
        }
        Ok(self.instantiate(key, input)?.into_iter().map(|instance| instance.expr).collect())
    }

    pub(super) fn expand_items(
        &mut self,
        items: Vec<ast::SelectItem>,
        input: &Input,
    ) -> Result<Vec<ast::SelectItem>> {
        // In a subquery, `COLUMNS(*) + 1` keeps the names of its columns, as in DuckDB, unless they
        // would repeat or the statement refers to them by their expressions.
        let keeps_names = self.query_depth > 1
            && items.iter().filter(|item| expr_of(item).is_none_or(has_columns)).count() == 1;
        let mut expanded = Vec::new();
        for item in items {
            let Some(template) = expr_of(&item).filter(|expr| has_columns(expr)) else {
                expanded.push(item);
                continue;
            };
            let mut aliases = HashSet::new();
            for Instance { expr, column, captures } in self.instantiate(template, input)? {
                expanded.push(if let ast::SelectItem::ExprWithAlias { alias, .. } = &item {
                    let groups = captures.iter().enumerate();
                    let name = groups.fold(alias.value.clone(), |name, (number, text)| name.replace(&format!("\\{number}"), text));
                    if !aliases.insert(name.clone()) {
                        return Err(Error::sql(format!("COLUMNS(...) expands to several columns, which cannot share the alias {alias}"))
                            .hint("remove the alias, or use a capture group: COLUMNS('(.*)_id') AS '\\1'")
                            .into());
                    }
                    build::item(expr, build::name(name))
                } else if is_columns(template) && matches!(expr, ast::Expr::Nested(_)) {
                    build::item(expr, build::name(column))
                } else if is_columns(template) {
                    ast::SelectItem::UnnamedExpr(expr)
                } else {
                    let text = title(&expr);
                    let mentioned = &self.statement.survey().mentioned;
                    let keeps_name = keeps_names && !mentioned.contains(&text.to_lowercase());
                    build::item(expr, build::name(if keeps_name { column } else { text }))
                });
            }
        }
        Ok(expanded)
    }

    fn unpack_operands(&mut self, expr: &mut ast::Expr, input: &Input) -> Result<()> {
        if !has_packed_operands(expr) {
            return Ok(());
        }
        match expr {
            ast::Expr::Function(ast::Function {
                name,
                args: ast::FunctionArguments::List(list),
                ..
            }) => {
                let takes_names = is_same_name(&written_name(name), "struct_pack");
                let argument = |Instance { expr, column, .. }| match takes_names {
                    true => ast::FunctionArg::Named {
                        name: build::name(column),
                        arg: ast::FunctionArgExpr::Expr(expr),
                        operator: ast::FunctionArgOperator::Assignment,
                    },
                    false => build::argument(expr),
                };
                for arg in std::mem::take(&mut list.args) {
                    match positional(&arg).and_then(packed) {
                        Some(template) => list
                            .args
                            .extend(self.instantiate(template, input)?.into_iter().map(argument)),
                        None => list.args.push(arg),
                    }
                }
            }
            ast::Expr::Array(ast::Array { elem: list, .. }) | ast::Expr::InList { list, .. } => {
                for item in std::mem::take(list) {
                    match packed(&item) {
                        Some(template) => list.extend(
                            self.instantiate(template, input)?
                                .into_iter()
                                .map(|instance| instance.expr),
                        ),
                        None => list.push(item),
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// One copy of an expression for each column that all its `COLUMNS(..)` select.
    fn instantiate(&mut self, template: &ast::Expr, input: &Input) -> Result<Vec<Instance>> {
        let columns: Vec<&ScopeColumn> = input.visible().collect();
        let mut calls = Vec::new();
        has_outside_subqueries(template, |part| {
            calls.extend((is_columns(part) && !calls.contains(part)).then(|| part.clone()));
            false
        });
        let matches = calls
            .iter()
            .map(|call| self.match_columns(call, &columns, input))
            .collect::<Result<Vec<_>>>()?;
        let mut instances = Vec::new();
        for (position, reference) in column_references(&columns).into_iter().enumerate() {
            let captures: Option<Vec<_>> =
                matches.iter().map(|of_call| of_call[position].clone()).collect();
            let Some(captures) = captures else { continue };
            let mut expr = template.clone();
            // Each column draws its own `random()`.
            forget_call_sites(&mut expr);
            change_outside_subqueries(&mut expr, |part| -> Result<()> {
                if is_columns(part) {
                    *part =
                        replacement(part, columns[position]).unwrap_or_else(|| reference.clone());
                }
                Ok(())
            })?;
            let (column, mut captures) = (columns[position].name.clone(), captures.concat());
            if captures.is_empty() {
                captures.push(column.clone());
            }
            instances.push(Instance { expr, column, captures });
        }
        if instances.is_empty() {
            return Err(no_column_matches(&template.to_string(), &columns).into());
        }
        Ok(instances)
    }

    /// For each column its captures, or `None` if a `COLUMNS(..)` does not select it.
    fn match_columns(
        &mut self,
        call: &ast::Expr,
        columns: &[&ScopeColumn],
        input: &Input,
    ) -> Result<Vec<Option<Vec<String>>>> {
        let invalid = || {
            Error::sql(format!(
                "COLUMNS requires a regular expression, a list of names or *, got {call}"
            ))
            .subject("columns")
            .hint("use COLUMNS('^price_'), COLUMNS(['a', 'b']) or COLUMNS(*)")
        };
        let ast::Expr::Function(function) = call else { return Err(invalid().into()) };
        let [ast::FunctionArg::Unnamed(argument)] = arguments(function) else {
            return Err(invalid().into());
        };
        let selected: Vec<bool> = match argument {
            ast::FunctionArgExpr::Wildcard => vec![true; columns.len()],
            ast::FunctionArgExpr::QualifiedWildcard(table) => {
                columns.iter().map(|column| column.is_in(&name_parts(table))).collect()
            }
            ast::FunctionArgExpr::WildcardWithOptions(options) if options.opt_rename.is_some() => {
                return Err(invalid().into());
            }
            ast::FunctionArgExpr::WildcardWithOptions(options) => {
                for item in options.opt_replace.iter().flat_map(|replace| &replace.items) {
                    find_listed(columns, &[], &item.column_name)?;
                }
                filter_wildcard(self, columns, options, input)?
            }
            ast::FunctionArgExpr::Expr(expr) => match unparenthesized(expr) {
                ast::Expr::Lambda(lambda) => self.filter_names(lambda, columns)?,
                ast::Expr::Array(names) => {
                    let mut selected = vec![false; columns.len()];
                    for name in &names.elem {
                        let name = build::name(text_in(name).ok_or_else(invalid)?);
                        find_listed(columns, &[], &name)?
                            .into_iter()
                            .for_each(|position| selected[position] = true);
                    }
                    selected
                }
                pattern => return match_pattern(text_in(pattern).ok_or_else(invalid)?, columns),
            },
        };
        Ok(selected.into_iter().map(|is_selected| is_selected.then(Vec::new)).collect())
    }

    /// For each column, whether the lambda of `COLUMNS(name -> ..)` holds for its name.
    fn filter_names(
        &mut self,
        lambda: &ast::LambdaFunction,
        columns: &[&ScopeColumn],
    ) -> Result<Vec<bool>> {
        let names = columns.iter().map(|column| vec![lit(column.name.as_str())]).collect();
        let alias = build::alias_with_columns(
            Ident::new("names"),
            lambda.params.iter().take(1).map(|parameter| parameter.name.clone()),
        );
        let names = Relation::new(LogicalPlanBuilder::values(names)?.build()?).into_aliased_table(
            TableReference::bare(UNNAMED),
            Some(&alias),
            None,
            self.state,
        )?;
        let condition = self.bind_condition(&lambda.body, &Scope::new(&names, None))?;
        let selected = self.values_of(filter_rows(names.plan, Some(condition))?, "COLUMNS")?;
        let selected: HashSet<&str> =
            selected.iter().filter_map(|name| name.try_as_str().flatten()).collect();
        Ok(columns.iter().map(|column| selected.contains(column.name.as_str())).collect())
    }
}

/// The value that `COLUMNS(* REPLACE (..))` has for a column, in parentheses.
fn replacement(call: &ast::Expr, column: &ScopeColumn) -> Option<ast::Expr> {
    let ast::Expr::Function(call) = call else { return None };
    let [ast::FunctionArg::Unnamed(ast::FunctionArgExpr::WildcardWithOptions(options))] =
        arguments(call)
    else {
        return None;
    };
    let mut items = options.opt_replace.as_ref()?.items.iter();
    let item = items.find(|item| is_same_name(&item.column_name.value, &column.name))?;
    Some(ast::Expr::Nested(Box::new(item.expr.clone())))
}

fn match_pattern(pattern: &str, columns: &[&ScopeColumn]) -> Result<Vec<Option<Vec<String>>>> {
    let regex = regexp_cache::compile("COLUMNS", &format!("(?i){}", re2::translate(pattern)))?;
    let text =
        |group: Option<regex::Match<'_>>| group.map_or("", |group| group.as_str()).to_string();
    Ok(columns
        .iter()
        .map(|column| Some(regex.captures(&column.name)?.iter().map(text).collect()))
        .collect())
}

/// Syntax that refers to each of some columns. It names their tables only if names repeat.
pub(super) fn column_references(columns: &[&ScopeColumn]) -> Vec<ast::Expr> {
    let mut seen = HashSet::new();
    let are_distinct = columns.iter().all(|column| seen.insert(column.name.to_lowercase()));
    let reference = |column: &&ScopeColumn| match &column.table {
        Some(table) if !are_distinct => ast::Expr::CompoundIdentifier(vec![
            build::name(table.table()),
            build::name(&column.name),
        ]),
        _ => ast::Expr::Identifier(build::name(&column.name)),
    };
    columns.iter().map(reference).collect()
}

/// An expanded expression as a user would write it.
fn title(expr: &ast::Expr) -> String {
    expr.to_string().replace('"', "")
}
