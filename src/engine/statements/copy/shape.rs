//! Adapts the plan of a query to a target directory: casts to its columns, and sorts by partition
//! key if there are too many partitions to keep a file open for each.

use std::sync::Arc;

use datafusion::common::Column;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::logical_expr::expr::Sort as SortExpr;
use datafusion::logical_expr::{Distinct, DistinctOn, Expr, LogicalPlan, LogicalPlanBuilder, col};

use super::Target;
use crate::common::error::{Error, ErrorCode, Result};
use crate::common::notes::{NoteKind, Notes};
use crate::engine::statements::append_check::{are_reordered, cast_to};
use crate::optimizer::logical::tie_break::last_sort;

impl Target {
    /// The plan with the directory's columns. Within a partition, rows keep the order of the query.
    pub(super) fn shape(
        &self,
        logical: LogicalPlan,
        into: &[String],
        headers: Option<&[Option<String>]>,
        notes: &Notes,
    ) -> Result<LogicalPlan> {
        let Some(folder) = &self.folder else { return Ok(logical) };
        let own = names(&logical, headers);
        // Partition keys come last in a directory, wherever they were in the query that wrote it.
        let is_reordered = into.is_empty()
            && folder.columns.as_ref().is_some_and(|columns| are_reordered(columns, &own));
        if is_reordered {
            let message = "the query has the columns of the directory in a different order; matched them by name";
            notes.add(NoteKind::Layout, message.to_string());
        }
        let by_name = is_reordered
            || matches!(into, [only] if only == crate::sql::parser::token_rewrite::BY_NAME);
        let into = if by_name { &own[..] } else { into };
        let logical = match &folder.columns {
            Some(columns) => cast_to(logical, columns, into)?,
            None => logical,
        };
        if folder.keys.is_empty() || !folder.options.is_sorted {
            return Ok(logical);
        }
        let headers = if folder.columns.is_some() { None } else { headers };
        let names = names(&logical, headers);
        let column = |at| Expr::Column(Column::from(logical.schema().qualified_field(at)));
        Ok(sorted(&logical, positions(&folder.keys, &names)?.into_iter().map(column).collect())?)
    }
}

/// Sorts a plan by some keys, keeping its own order among rows with equal keys.
fn sorted(logical: &LogicalPlan, keys: Vec<Expr>) -> datafusion::error::Result<LogicalPlan> {
    let (input, within) = match logical {
        // The order may go by columns that are not written.
        LogicalPlan::Projection(projection)
            if last_sort(logical).is_some() && !projection.expr.iter().any(Expr::is_volatile) =>
        {
            let computed = |expr: Expr| {
                let Expr::Column(column) = &expr else { return Ok(Transformed::no(expr)) };
                let at = projection.schema.index_of_column(column)?;
                Ok(Transformed::yes(projection.expr[at].clone().unalias()))
            };
            let keys = keys.into_iter().map(|key| key.transform_up(computed).data());
            let input = sorted(&projection.input, keys.collect::<Result<_, _>>()?)?;
            return logical.with_new_exprs(projection.expr.clone(), vec![input]);
        }
        // It has its ORDER BY within.
        LogicalPlan::Distinct(Distinct::On(first @ DistinctOn { sort_expr: Some(order), .. })) => {
            let (mut columns, mut outside) = (first.select_expr.clone(), Vec::new());
            for (idx, key) in order.iter().enumerate() {
                let name = format!("swath_order_{idx}");
                columns.push(key.expr.clone().alias(&name));
                outside.push(key.with_expr(col(name)));
            }
            let rows = LogicalPlanBuilder::from(Arc::clone(&first.input))
                .distinct_on(first.on_expr.clone(), columns, Some(order.clone()))?
                .sort(outside)?
                .project(logical.schema().columns().into_iter().map(Expr::Column))?;
            return sorted(&rows.build()?, keys);
        }
        LogicalPlan::Sort(sort) if sort.fetch.is_none() => (sort.input.as_ref(), &sort.expr[..]),
        LogicalPlan::Limit(limit) => match limit.input.as_ref() {
            LogicalPlan::Sort(sort) => (logical, &sort.expr[..]),
            _ => (logical, &[][..]),
        },
        _ => (logical, &[][..]),
    };
    let order =
        keys.into_iter().map(|key| SortExpr::new(key, true, true)).chain(within.iter().cloned());
    LogicalPlanBuilder::from(input.clone()).sort(order)?.build()
}

/// The column names of a plan as the user knows them.
pub(super) fn names(logical: &LogicalPlan, headers: Option<&[Option<String>]>) -> Vec<String> {
    let fields = logical.schema().fields();
    let header = |at: usize| headers.filter(|headers| headers.len() == fields.len())?[at].clone();
    (0..fields.len()).map(|at| header(at).unwrap_or_else(|| fields[at].name().clone())).collect()
}

/// The positions of columns, matched without regard to case.
pub(super) fn positions(wanted: &[String], names: &[String]) -> Result<Vec<usize>> {
    let position = |wanted: &String| {
        names.iter().position(|name| name.eq_ignore_ascii_case(wanted)).ok_or_else(|| {
            Error::sql(format!("partition column `{wanted}` does not exist"))
                .with_code(ErrorCode::UndefinedColumn)
                .hint(format!("available columns: {}", names.join(", ")))
        })
    };
    wanted.iter().map(position).collect()
}
