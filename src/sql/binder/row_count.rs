//! The argument of `count(*)` and `count(t.*)`.
//!
//! `count(t.*)` counts the rows of `t`, even those whose columns are all NULL, but not the padding
//! of an outer join. Only a marker column tells the two apart, so each table that a join can pad
//! gets one if the statement has such a call.

use datafusion::logical_expr::utils::COUNT_STAR_EXPANSION;
use datafusion::logical_expr::{Expr, lit, when};
use datafusion::sql::sqlparser::ast;
use swath_common::units::HIDDEN;

use super::identifiers::{name_parts, written_name};
use super::plans::{add_columns, helper_column};
use super::scope::{Input, Scope, ScopeColumn, Visibility};
use super::select_list::table_not_in_from;
use super::{Binder, Result};
use crate::ast::inspect::arguments;

/// Whether an expression is a call whose only argument is `t.*`.
pub(crate) fn has_table_argument(expr: &ast::Expr) -> bool {
    matches!(expr, ast::Expr::Function(call) if table_argument(call).is_some())
}

fn table_argument(call: &ast::Function) -> Option<&ast::ObjectName> {
    match arguments(call) {
        [ast::FunctionArg::Unnamed(ast::FunctionArgExpr::QualifiedWildcard(table))] => Some(table),
        _ => None,
    }
}

fn marker_name() -> String {
    format!("{HIDDEN}is_present")
}

impl Binder<'_> {
    /// Adds the markers to the sides that a join can pad.
    pub(super) fn mark_padded_sides(
        &self,
        left: &mut Input,
        right: &mut Input,
        join: &ast::JoinOperator,
    ) -> Result<()> {
        use ast::JoinOperator as Kind;
        match join {
            _ if !self.statement.survey().counts_table_rows => Ok(()),
            Kind::Left(_) | Kind::LeftOuter(_) | Kind::OuterApply => add_marker(right),
            Kind::Right(_) | Kind::RightOuter(_) => add_marker(left),
            Kind::FullOuter(_) | Kind::AsOf { .. } => {
                add_marker(left)?;
                add_marker(right)
            }
            _ => Ok(()),
        }
    }

    /// A value that is NULL for the rows that a call with a wildcard skips. With DISTINCT, it is
    /// the row itself.
    pub(super) fn bind_counted_row(&self, call: &ast::Function, scope: &Scope<'_>) -> Result<Expr> {
        let Some(table) = table_argument(call) else { return Ok(lit(COUNT_STAR_EXPANSION)) };
        let columns = scope.input.columns_in(&name_parts(table));
        let first = columns.first().ok_or_else(|| table_not_in_from(&written_name(table)))?;
        let marker = find_marker(scope.input, first);
        let is_distinct = matches!(&call.args, ast::FunctionArguments::List(list)
            if list.duplicate_treatment == Some(ast::DuplicateTreatment::Distinct));
        if !is_distinct {
            return Ok(marker.unwrap_or(lit(COUNT_STAR_EXPANSION)));
        }
        let values = columns.iter().map(|column| column.expr.clone());
        let row = self.call_builtin("struct", values.collect())?;
        Ok(match marker {
            Some(marker) => when(marker.is_not_null(), row).end()?,
            None => row,
        })
    }
}

/// The marker of the table that a column belongs to.
fn find_marker(input: &Input, column: &ScopeColumn) -> Option<Expr> {
    let name = marker_name();
    let marker = input
        .columns()
        .iter()
        .find(|candidate| candidate.name == name && candidate.table == column.table);
    marker.map(|marker| marker.expr.clone())
}

/// The tables of a side share a marker, unless an earlier join has given them one.
fn add_marker(side: &mut Input) -> Result<()> {
    let (name, column_count) = (side.helper_name("is_present"), side.columns().len());
    let mut tables = side.columns().to_vec();
    tables.dedup_by(|one, other| one.table == other.table);
    for column in tables {
        if column.table.is_some() && find_marker(side, &column).is_none() {
            side.columns_mut().push(ScopeColumn {
                name: marker_name(),
                expr: helper_column(&name),
                visibility: Visibility::Virtual,
                ..column
            });
        }
    }
    if side.columns().len() > column_count {
        side.plan = add_columns(std::mem::take(&mut side.plan), vec![lit(true).alias(name)])?;
    }
    Ok(())
}
