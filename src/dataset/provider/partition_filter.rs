//! Partition pruning: evaluates filters on the values that are the same for all rows of a file.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, BooleanArray, RecordBatch, RecordBatchOptions};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Fields, Schema};
use datafusion::catalog::Session;
use datafusion::common::ToDFSchema;
use datafusion::error::Result;
use datafusion::logical_expr::expr_rewriter::unnormalize_col;
use datafusion::logical_expr::{Expr, Operator};
use swath_common::error::nearest;
use swath_common::notes::{NoteKind, Notes};
use swath_common::traverse::contains_subquery;

/// Whether the value of a filter follows from the columns that `is_known` accepts. That includes a
/// filter without columns, such as the NULL that remains of `NOT IN (1, NULL)`.
pub(crate) fn depends_only_on(filter: &Expr, is_known: impl Fn(&str) -> bool) -> bool {
    !filter.is_volatile()
        && filter.column_refs().iter().all(|column| is_known(&column.name))
        && !contains_subquery(filter)
}

/// For each of `rows`, which has one value for each of `fields`, whether all filters hold.
#[cfg(any(feature = "delta", feature = "iceberg"))]
pub(crate) fn matching_partitions<'a>(
    state: &dyn Session,
    fields: Fields,
    rows: &[Vec<datafusion::scalar::ScalarValue>],
    filters: impl Iterator<Item = &'a Expr>,
    notes: &Notes,
) -> Result<Vec<bool>> {
    use datafusion::scalar::ScalarValue;
    if rows.is_empty() {
        return Ok(Vec::new());
    }
    let column = |idx: usize| ScalarValue::iter_to_array(rows.iter().map(|row| row[idx].clone()));
    let constants = Constants { fields, file_count: rows.len(), column: Box::new(column) };
    constants.match_all(state, filters, notes)
}

/// The columns that are constant within a file, for at least one file.
pub(super) struct Constants<'a> {
    pub fields: Fields,
    pub file_count: usize,
    /// Builds the column at a position. It is called only for those that an expression uses.
    pub column: Box<dyn Fn(usize) -> Result<ArrayRef> + 'a>,
}

impl Constants<'_> {
    pub(super) fn evaluate(&self, state: &dyn Session, expr: &Expr) -> Result<ArrayRef> {
        let (used, mut fields, mut arrays) = (expr.column_refs(), Vec::new(), Vec::new());
        for (idx, field) in self.fields.iter().enumerate() {
            if used.iter().any(|column| column.name == *field.name()) {
                arrays.push((self.column)(idx)?);
                fields.push(Arc::clone(field));
            }
        }
        let options = RecordBatchOptions::new().with_row_count(Some(self.file_count));
        let batch =
            RecordBatch::try_new_with_options(Arc::new(Schema::new(fields)), arrays, &options)?;
        state
            .create_physical_expr(unnormalize_col(expr.clone()), &batch.schema().to_dfschema()?)?
            .evaluate(&batch)?
            .into_array(self.file_count)
    }

    pub(super) fn test(&self, state: &dyn Session, filter: &Expr) -> Result<BooleanArray> {
        Ok(cast(&self.evaluate(state, filter)?, &DataType::Boolean)?.as_boolean().clone())
    }

    /// For each file, whether all filters hold. Reports a string that seems to be misspelled.
    pub(super) fn match_all<'e>(
        &self,
        state: &dyn Session,
        filters: impl Iterator<Item = &'e Expr>,
        notes: &Notes,
    ) -> Result<Vec<bool>> {
        let mut keep = vec![true; self.file_count];
        for filter in filters {
            let holds = self.test(state, filter)?;
            if holds.true_count() == 0
                && let Some((key, text)) = equal_text(filter)
                && let Some((idx, _)) = self.fields.find(key)
            {
                let values = cast(&(self.column)(idx)?, &DataType::Utf8View)?;
                let known: HashSet<&str> = values.as_string_view().iter().flatten().collect();
                if let Some(nearest) = nearest(text, known) {
                    let found =
                        format!("no partition matches {key}={text}; did you mean {nearest}?");
                    notes.add(NoteKind::Layout, found);
                }
            }
            keep.iter_mut().zip(&holds).for_each(|(keep, holds)| *keep &= holds == Some(true));
        }
        Ok(keep)
    }
}

/// The column and the string of `column = 'text'`.
fn equal_text(filter: &Expr) -> Option<(&str, &str)> {
    let Expr::BinaryExpr(both) = filter else { return None };
    match (both.op, both.left.as_ref(), both.right.as_ref()) {
        (Operator::Eq, Expr::Column(column), Expr::Literal(value, _)) => {
            Some((column.name(), value.try_as_str().flatten()?))
        }
        _ => None,
    }
}
