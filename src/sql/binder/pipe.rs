//! Pipe syntax: `FROM t |> WHERE .. |> AGGREGATE ..`. Each operator reads the result of the one
//! before.

use datafusion::common::TableReference;
use datafusion::sql::sqlparser::ast;
use swath_common::error::Error;

use super::identifiers::normalize;
use super::query::Modifiers;
use super::relation::Relation;
use super::scope::{Input, Outer};
use super::{Binder, Result};
use crate::ast::build;

impl Binder<'_> {
    pub(super) fn bind_pipe(
        &mut self,
        rows: Relation,
        operators: &[ast::PipeOperator],
        outer: Outer<'_>,
    ) -> Result<Relation> {
        if operators.is_empty() {
            return Ok(rows);
        }
        let mut input = rows.into_input(outer)?;
        for operator in operators {
            input = self.bind_pipe_operator(input, operator, outer)?;
        }
        self.select_all(&input, outer)
    }

    fn bind_pipe_operator(
        &mut self,
        input: Input,
        operator: &ast::PipeOperator,
        outer: Outer<'_>,
    ) -> Result<Input> {
        use ast::PipeOperator as Pipe;
        let mut select = build::select([build::wildcard()], []);
        let mut order_by = None;
        match operator {
            Pipe::Join(join) => return self.bind_join(input, join, outer),
            Pipe::Where { expr } => select.selection = Some(expr.clone()),
            Pipe::OrderBy { exprs } => {
                order_by = Some(ast::OrderByKind::Expressions(exprs.clone()))
            }
            Pipe::Select { exprs } => select.projection.clone_from(exprs),
            Pipe::Extend { exprs } => select.projection.extend_from_slice(exprs),
            Pipe::Aggregate { full_table_exprs, group_by_expr } => {
                (select, order_by) = aggregate_as_select(group_by_expr, full_table_exprs);
            }
            Pipe::As { .. }
            | Pipe::Limit { .. }
            | Pipe::Union { .. }
            | Pipe::Intersect { .. }
            | Pipe::Except { .. } => {}
            other => return Err(Error::unsupported(format!("the pipe operator `{other}`")).into()),
        }
        let modifiers = Modifiers { order_by: order_by.as_ref(), limit_by: None };
        let rows = self.bind_select_over(&select, &input, modifiers, outer)?;
        let mut combine =
            |rows: Relation, operator, quantifier: &ast::SetQuantifier, queries: &[ast::Query]| {
                queries.iter().try_fold(rows, |left, query| {
                    let right = self.bind_query(query, outer)?;
                    self.bind_set_operation(left, operator, *quantifier, right, outer)
                })
            };
        let rows = match operator {
            Pipe::As { alias } => {
                return rows.into_table(TableReference::bare(normalize(alias)), outer);
            }
            Pipe::Union { set_quantifier, queries } => {
                combine(rows, ast::SetOperator::Union, set_quantifier, queries)?
            }
            Pipe::Intersect { set_quantifier, queries } => {
                combine(rows, ast::SetOperator::Intersect, set_quantifier, queries)?
            }
            Pipe::Except { set_quantifier, queries } => {
                combine(rows, ast::SetOperator::Except, set_quantifier, queries)?
            }
            Pipe::Limit { expr, offset } => {
                self.bind_limit(rows, Some(expr), offset.as_ref(), outer)?
            }
            _ => rows,
        };
        // Columns that are passed on can still be qualified with their tables.
        let passed = rows.plan.schema().columns();
        let mut output = rows.into_input(outer)?;
        for (column, source) in output.columns_mut().iter_mut().zip(&passed) {
            column.table = input.as_written(source).relation;
        }
        Ok(output)
    }
}

/// `AGGREGATE values GROUP BY keys`, each of which may have a sort direction.
fn aggregate_as_select(
    keys: &[ast::ExprWithAliasAndOrderBy],
    values: &[ast::ExprWithAliasAndOrderBy],
) -> (ast::Select, Option<ast::OrderByKind>) {
    let (mut items, mut order) = (Vec::new(), Vec::new());
    for ast::ExprWithAliasAndOrderBy { expr: item, order_by } in keys.iter().chain(values) {
        items.push(match &item.alias {
            Some(alias) => build::item(item.expr.clone(), alias.clone()),
            None => ast::SelectItem::UnnamedExpr(item.expr.clone()),
        });
        if order_by.asc.is_some() {
            order.push(ast::OrderByExpr {
                options: *order_by,
                ..build::sort_key(build::number(items.len()))
            });
        }
    }
    let mut select = build::select(items, []);
    select.group_by =
        ast::GroupByExpr::Expressions((1..=keys.len()).map(build::number).collect(), Vec::new());
    (select, (!order.is_empty()).then_some(ast::OrderByKind::Expressions(order)))
}
