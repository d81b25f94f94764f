//! Partition pruning: evaluates filters on the values that are the same for all rows of a file.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::array::{Array, AsArray, RecordBatch, RecordBatchOptions};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Fields, Schema};
use datafusion::catalog::Session;
use datafusion::common::ToDFSchema;
use datafusion::error::Result;
use datafusion::logical_expr::expr_rewriter::unnormalize_col;
use datafusion::logical_expr::{Expr, Operator};
use datafusion::scalar::ScalarValue;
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
pub(crate) fn matching_partitions<'a>(
    state: &dyn Session,
    fields: Fields,
    rows: &[Vec<ScalarValue>],
    filters: impl Iterator<Item = &'a Expr>,
    notes: &Notes,
) -> Result<Vec<bool>> {
    if rows.is_empty() {
        return Ok(Vec::new());
    }
    let schema = Arc::new(Schema::new(fields));
    let arrays = (0..schema.fields().len())
        .map(|idx| ScalarValue::iter_to_array(rows.iter().map(|row| row[idx].clone())))
        .collect::<Result<Vec<_>>>()?;
    let options = RecordBatchOptions::new().with_row_count(Some(rows.len()));
    let batch = RecordBatch::try_new_with_options(Arc::clone(&schema), arrays, &options)?;
    let df_schema = Arc::clone(&schema).to_dfschema()?;
    let mut keep = vec![true; rows.len()];
    for filter in filters {
        let holds = state
            .create_physical_expr(unnormalize_col(filter.clone()), &df_schema)?
            .evaluate(&batch)?
            .into_array(rows.len())?;
        let holds = cast(&holds, &DataType::Boolean)?;
        let holds = holds.as_boolean();
        if holds.true_count() == 0
            && let Some((key, text)) = equal_text(filter)
            && let Ok(idx) = schema.index_of(key)
        {
            let known: HashSet<&str> =
                rows.iter().filter_map(|row| row[idx].try_as_str().flatten()).collect();
            if let Some(nearest) = nearest(text, known) {
                let found = format!("no partition matches {key}={text}; did you mean {nearest}?");
                notes.add(NoteKind::Layout, found);
            }
        }
        for (idx, keep) in keep.iter_mut().enumerate() {
            *keep &= holds.is_valid(idx) && holds.value(idx);
        }
    }
    Ok(keep)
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
