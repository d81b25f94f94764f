//! DataFusion's nested loop join, with a filter that sees each left row as constants.
//!
//! The join compares one left row with a batch of right rows, and would first copy the values of
//! that row once for each of them. Here it copies only the number of the row. A pattern is then
//! compiled once for the batch, and a list is not copied at all.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, RecordBatch, UInt32Array};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Schema, UInt32Type};
use datafusion::common::{JoinSide, JoinType, Result, ScalarValue};
use datafusion::logical_expr::ColumnarValue;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::joins::NestedLoopJoinExec;
use datafusion::physical_plan::joins::utils::JoinFilter;
use futures::{StreamExt, stream};
use swath_common::gather::take;
use swath_functions::bounds::Bounds;

use crate::expr::cancelable::cancelable;
use crate::expr::with_fast_parts;
use crate::spill::stream_source;
use crate::{Expr, substitute_columns};

type Plan = Arc<dyn ExecutionPlan>;

/// The same join of other inputs. Its filter checks the bounds, because the join does not yield
/// while that rejects all pairs.
pub(crate) fn join_with_rows(
    join: &NestedLoopJoinExec,
    left: &RecordBatch,
    right: Plan,
    bounds: &Bounds,
) -> Result<Plan> {
    let filter = join.filter().map(|filter| read_left_by_number(filter, left, bounds));
    let outputs_left = !matches!(
        join.join_type(),
        JoinType::RightSemi | JoinType::RightAnti | JoinType::RightMark
    );
    let skip_number =
        |index: usize| index + usize::from(outputs_left && index >= left.num_columns());
    let projection = match join.projection().as_deref() {
        Some(columns) => columns.iter().copied().map(skip_number).collect(),
        None => (0..join.schema().fields().len()).map(skip_number).collect(),
    };
    let numbered = append_row_numbers(left)?;
    let left = stream_source(&numbered.schema(), vec![stream::iter([Ok(numbered)]).boxed()], None)?;
    let filter = filter.transpose()?;
    let join = NestedLoopJoinExec::try_new(left, right, filter, join.join_type(), Some(projection));
    Ok(Arc::new(join?))
}

fn number_field() -> FieldRef {
    Arc::new(Field::new("left_row", DataType::UInt32, false))
}

fn append_row_numbers(rows: &RecordBatch) -> Result<RecordBatch> {
    let mut fields = rows.schema().fields().to_vec();
    fields.push(number_field());
    let mut columns = rows.columns().to_vec();
    columns.push(Arc::new(UInt32Array::from_iter_values(0..rows.num_rows() as u32)));
    let schema = Schema::new_with_metadata(fields, rows.schema().metadata().clone());
    Ok(RecordBatch::try_new(Arc::new(schema), columns)?)
}

/// The filter with the row number in place of each left column.
fn read_left_by_number(
    filter: &JoinFilter,
    left: &RecordBatch,
    bounds: &Bounds,
) -> Result<JoinFilter> {
    let mut sources = filter.column_indices().to_vec();
    let mut fields = filter.schema().fields().to_vec();
    let mut values: Vec<Expr> = Vec::new();
    for (index, (source, field)) in sources.iter_mut().zip(&mut fields).enumerate() {
        if source.side != JoinSide::Left {
            values.push(Arc::new(Column::new(field.name(), index)));
            continue;
        }
        values.push(Arc::new(LeftValueExpr {
            values: Arc::clone(left.column(source.index)),
            field: std::mem::replace(field, number_field()),
            row_number: Arc::new(Column::new(field.name(), index)),
        }));
        source.index = left.num_columns();
    }
    let schema = Arc::new(Schema::new(fields));
    let predicate = with_fast_parts(substitute_columns(filter.expression(), &values)?, &schema)?;
    Ok(JoinFilter::new(cancelable(&predicate, bounds), sources, schema))
}

/// The value of a left column in the rows whose numbers a batch has.
#[derive(Debug, Clone)]
struct LeftValueExpr {
    values: ArrayRef,
    field: FieldRef,
    row_number: Expr,
}

as_wrapped!(LeftValueExpr, row_number);

impl PhysicalExpr for LeftValueExpr {
    fn return_field(&self, _: &Schema) -> Result<FieldRef> {
        Ok(Arc::clone(&self.field))
    }

    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        let rows = self.row_number.evaluate(batch)?.into_array(batch.num_rows())?;
        let rows = rows.as_primitive::<UInt32Type>();
        // With few right rows, the join compares several left rows at once.
        if let [first, others @ ..] = &rows.values()[..]
            && others.iter().fold(true, |are_equal, row| are_equal & (row == first))
        {
            return Ok(ScalarValue::try_from_array(&self.values, *first as usize)?.into());
        }
        Ok(take(&self.values, rows)?.into())
    }

    fn children(&self) -> Vec<&Expr> {
        vec![&self.row_number]
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<Expr>) -> Result<Expr> {
        let Some(row_number) = children.pop() else { return Ok(self) };
        Ok(Arc::new(LeftValueExpr { row_number, ..Self::clone(&self) }))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.field.name())
    }
}
