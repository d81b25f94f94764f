//! VALUES lists.

use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, lit};
use datafusion::sql::sqlparser::ast;
use swath_common::error::Error;
use swath_common::units::HIDDEN;
use swath_functions::cast::common_type::Context;

use super::expr::searched_case;
use super::plans::{column_at, contains, is_subquery, project};
use super::relation::{Relation, ResultColumn};
use super::scope::{Input, Outer, Scope};
use super::select::check_scalar;
use super::set_operation::cast_and_rename;
use super::{Binder, Result};
use crate::statement::change::is_default;
use crate::types::assignment::{TargetColumn, check_width};
use crate::types::propagation;

impl Binder<'_> {
    /// With `targets`, each value is cast to its target directly, so a column needs no common type.
    pub(super) fn bind_values(
        &mut self,
        values: &ast::Values,
        targets: &[TargetColumn],
        outer: Outer<'_>,
    ) -> Result<Relation> {
        let input = Input::empty();
        let scope = Scope::new(&input, outer);
        let rows =
            values.rows.iter().map(|row| self.bind_values_row(&row.content, targets, &scope));
        let mut rows = rows.collect::<Result<Vec<_>>>()?;
        let width = rows.first().map_or(0, Vec::len);
        if rows.iter().any(|row| row.len() != width) {
            return Err(Error::sql("VALUES lists must all have the same length").into());
        }
        rows.iter().flatten().try_for_each(|value| check_scalar(value, "VALUES"))?;
        if !targets.is_empty() {
            check_width(width, targets.len())?;
        }
        let mut columns = Vec::new();
        for position in 0..width {
            let mut cells: Vec<&mut Expr> = rows.iter_mut().map(|row| &mut row[position]).collect();
            let target = targets.get(position).filter(|it| !it.is_inferred);
            if let Some(target) = target {
                for cell in &mut cells {
                    **cell = scope.convert_json(std::mem::take(*cell), target.sql_type())?;
                }
            } else {
                let cells = cells.iter_mut().map(|cell| &mut **cell);
                self.unify(cells, Context::Arguments, "a column of `VALUES`", &scope)?;
            }
            let logical_type =
                propagation::unify(cells.iter().map(|cell| &**cell), scope.schema(), &|cell| {
                    scope.logical_type_of(cell)
                });
            let mentioned = &self.statement.survey().mentioned;
            let synonym = Some(format!("col{position}")).filter(|name| mentioned.contains(name));
            columns.push(ResultColumn { logical_type, is_quoted: false, synonym });
            let Some(target) = target else { continue };
            for cell in cells {
                let value = std::mem::take(cell);
                *cell = target.cast(value, scope.schema(), self.state.config())?;
            }
        }
        let plan = match rows.iter().flatten().any(|value| contains(value, is_subquery)) {
            true => select_by_row_number(&rows, width)?,
            false => LogicalPlanBuilder::values(rows)?.build()?,
        };
        Ok(Relation { columns, ..Relation::new(plan) })
    }

    fn bind_values_row(
        &mut self,
        row: &[ast::Expr],
        targets: &[TargetColumn],
        scope: &Scope<'_>,
    ) -> Result<Vec<Expr>> {
        let bind = |(position, cell): (usize, &ast::Expr)| match targets.get(position) {
            Some(target) if is_default(cell) => Ok(target.default.clone().unwrap_or_default()),
            _ => self.bind_expr(cell, scope),
        };
        row.iter().enumerate().map(bind).collect()
    }
}

/// DataFusion evaluates subqueries only in a projection. Unlike a union, this keeps the row order.
fn select_by_row_number(rows: &[Vec<Expr>], width: usize) -> Result<LogicalPlan> {
    let numbers = (0..rows.len()).map(|number| vec![lit(number as i64)]).collect();
    let numbers = cast_and_rename(
        LogicalPlanBuilder::values(numbers)?.build()?,
        &[],
        &[format!("{HIDDEN}row_number")],
    )?;
    let column = |position: usize| {
        let branches = rows
            .iter()
            .zip(0_i64..)
            .map(|(row, number)| (column_at(&numbers, 0).eq(lit(number)), row[position].clone()));
        searched_case(branches, None).alias(format!("column{}", position + 1))
    };
    let exprs = (0..width).map(column).collect();
    project(numbers, exprs)
}
