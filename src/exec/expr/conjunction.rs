//! Short-circuit evaluation of conjunctions: in `a AND b AND c`, cheap conjuncts run first and the
//! others only on the remaining rows.
//!
//! Conjuncts that cannot fail are ordered by cost: numeric comparisons, string comparisons, lists,
//! patterns. Those that can fail (arithmetic, casts, functions) come last, in the order written,
//! and never see a row that another conjunct has rejected: `10 / x > 1 AND x <> 0` does not fail
//! where `x` is 0.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, BooleanArray, BooleanBufferBuilder, RecordBatch, RecordBatchOptions,
};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::compute::FilterBuilder;
use datafusion::arrow::datatypes::{DataType, Schema, SchemaRef};
use datafusion::common::Result;
use datafusion::common::cast::as_boolean_array;
use datafusion::logical_expr::{ColumnarValue, Operator};
use datafusion::physical_expr::expressions::{
    BinaryExpr, Column, InListExpr, IsNotNullExpr, IsNullExpr, LikeExpr, Literal, NotExpr,
};
use datafusion::physical_expr::{PhysicalExpr, split_conjunction};
use datafusion::physical_expr_common::physical_expr::is_volatile;
use swath_common::values::canonical_nan;

use super::compare::compare_with_constant;
use super::field_usage::field_access;
use super::memoize::MemoizedExpr;
use super::substring_search::SubstringSearchExpr;
use crate::{column_indices, remap_columns};

/// A conjunct that cannot fail is evaluated for all rows if more than this share remains.
const ALL_ROWS_SHARE_MIN: f64 = 0.7;

/// The cost of evaluating a conjunct for a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cost {
    /// Cheaper than selecting the remaining rows.
    Number,
    Text,
    List,
    Pattern,
    /// It may raise an error.
    MayFail,
}

#[derive(Debug)]
struct Condition {
    cost: Cost,
    original: Arc<dyn PhysicalExpr>,
    /// The conjunct over a batch that has only its columns.
    narrow: Arc<dyn PhysicalExpr>,
    columns: Vec<usize>,
    schema: SchemaRef,
}

/// A filter that is a conjunction. It returns false instead of NULL.
#[derive(Debug)]
pub struct ConjunctionExpr {
    predicate: Arc<dyn PhysicalExpr>,
    schema: SchemaRef,
    conditions: Vec<Condition>,
}

impl ConjunctionExpr {
    /// A filter for batches of this schema; `None` if the predicate is volatile or not a
    /// conjunction.
    ///
    /// # Errors
    /// When a column is not in the schema.
    pub fn new(predicate: &Arc<dyn PhysicalExpr>, schema: &SchemaRef) -> Result<Option<Self>> {
        let conjuncts = split_conjunction(predicate);
        if conjuncts.len() < 2 || is_volatile(predicate) {
            return Ok(None);
        }
        let mut conditions = conjuncts
            .into_iter()
            .map(|original| Condition::new(original, schema))
            .collect::<Result<Vec<_>>>()?;
        conditions.sort_by_key(|condition| condition.cost);
        let (predicate, schema) = (Arc::clone(predicate), Arc::clone(schema));
        Ok(Some(ConjunctionExpr { predicate, schema, conditions }))
    }
}

/// The conjunction as it was written.
pub(crate) fn written(predicate: &Arc<dyn PhysicalExpr>) -> &Arc<dyn PhysicalExpr> {
    predicate.downcast_ref::<ConjunctionExpr>().map_or(predicate, |all| &all.predicate)
}

impl Condition {
    fn new(original: &Arc<dyn PhysicalExpr>, schema: &SchemaRef) -> Result<Self> {
        let columns = column_indices([original]);
        let narrow_schema = Arc::new(schema.project(&columns)?);
        Ok(Condition {
            cost: cost(original, schema),
            narrow: super::accelerate(&remap_columns(original, &columns)?, &narrow_schema)?,
            original: Arc::clone(original),
            columns,
            schema: narrow_schema,
        })
    }

    /// The rows of a batch for which it is true.
    fn evaluate_all(&self, batch: &RecordBatch) -> Result<BooleanBuffer> {
        holds(&self.original, batch)
    }

    /// Those of the `remaining` rows for which it is true.
    fn evaluate_remaining(
        &self,
        batch: &RecordBatch,
        remaining: &BooleanBuffer,
    ) -> Result<BooleanBuffer> {
        let mask = BooleanArray::new(remaining.clone(), None);
        let filter = FilterBuilder::new(&mask).optimize().build();
        let columns = self
            .columns
            .iter()
            .map(|idx| filter.filter(batch.column(*idx)))
            .collect::<Result<Vec<_>, _>>()?;
        let options = RecordBatchOptions::new().with_row_count(Some(filter.count()));
        let picked =
            RecordBatch::try_new_with_options(Arc::clone(&self.schema), columns, &options)?;
        let found = holds(&self.narrow, &picked)?;
        let mut bits = BooleanBufferBuilder::new(remaining.len());
        bits.append_n(remaining.len(), false);
        for (nth, row) in remaining.set_indices().enumerate() {
            if found.value(nth) {
                bits.set_bit(row, true);
            }
        }
        Ok(bits.finish())
    }
}

/// The rows for which a predicate is true.
pub(crate) fn holds(expr: &Arc<dyn PhysicalExpr>, batch: &RecordBatch) -> Result<BooleanBuffer> {
    if let Some(passes) = compare_with_constant(expr, batch) {
        return Ok(passes);
    }
    let found = expr.evaluate(batch)?.into_array(batch.num_rows())?;
    let found = as_boolean_array(&found)?;
    Ok(match found.nulls().filter(|nulls| nulls.null_count() > 0) {
        Some(nulls) => found.values() & nulls.inner(),
        None => found.values().clone(),
    })
}

pub(crate) fn cost(expr: &Arc<dyn PhysicalExpr>, schema: &Schema) -> Cost {
    let worst = |exprs: &[&Arc<dyn PhysicalExpr>]| {
        exprs.iter().map(|expr| cost(expr, schema)).max().unwrap_or(Cost::Number)
    };
    if let Some(memoized) = expr.downcast_ref::<MemoizedExpr>() {
        return cost(memoized.original(), schema);
    }
    if expr.is::<SubstringSearchExpr>() {
        return Cost::Pattern;
    }
    if let Some(number) = canonical_nan::argument(expr) {
        return cost(number, schema);
    }
    // A field costs the same whether or not a projection below has made it a column.
    let is_field = field_access(expr).is_some_and(|(value, _)| cost(value, schema) <= Cost::Text);
    if is_field || expr.is::<Column>() || expr.is::<Literal>() {
        return match expr.data_type(schema) {
            Ok(data_type) if data_type.is_primitive() || data_type == DataType::Boolean => {
                Cost::Number
            }
            _ => Cost::Text,
        };
    }
    if let Some(binary) = expr.downcast_ref::<BinaryExpr>() {
        let cost = worst(&[binary.left(), binary.right()]);
        return match binary.op() {
            Operator::And | Operator::Or => cost,
            Operator::Eq
            | Operator::NotEq
            | Operator::Lt
            | Operator::LtEq
            | Operator::Gt
            | Operator::GtEq
            | Operator::IsDistinctFrom
            | Operator::IsNotDistinctFrom => cost,
            Operator::RegexMatch
            | Operator::RegexIMatch
            | Operator::RegexNotMatch
            | Operator::RegexNotIMatch
                if binary.right().is::<Literal>() =>
            {
                cost.max(Cost::Pattern)
            }
            _ => Cost::MayFail,
        };
    }
    if expr.is::<NotExpr>() || expr.is::<IsNullExpr>() || expr.is::<IsNotNullExpr>() {
        return worst(&expr.children());
    }
    if let Some(list) = expr.downcast_ref::<InListExpr>() {
        let literals = list.list().iter().all(|item| item.is::<Literal>());
        return if literals { worst(&[list.expr()]).max(Cost::List) } else { Cost::MayFail };
    }
    match expr.downcast_ref::<LikeExpr>() {
        Some(like) if like.pattern().is::<Literal>() => worst(&[like.expr()]).max(Cost::Pattern),
        _ => Cost::MayFail,
    }
}

as_wrapped!(ConjunctionExpr, predicate);

impl PhysicalExpr for ConjunctionExpr {
    fn data_type(&self, _input_schema: &Schema) -> Result<DataType> {
        Ok(DataType::Boolean)
    }

    fn nullable(&self, _input_schema: &Schema) -> Result<bool> {
        Ok(false)
    }

    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        let row_count = batch.num_rows();
        let mut remaining = BooleanBuffer::new_set(row_count);
        for condition in &self.conditions {
            let count = remaining.count_set_bits();
            if count == 0 {
                break;
            }
            let uses_all_rows = match condition.cost {
                Cost::Number => true,
                Cost::MayFail => count == row_count,
                _ => count as f64 > row_count as f64 * ALL_ROWS_SHARE_MIN,
            };
            remaining = if uses_all_rows {
                &remaining & &condition.evaluate_all(batch)?
            } else {
                condition.evaluate_remaining(batch, &remaining)?
            };
        }
        Ok(ColumnarValue::Array(Arc::new(BooleanArray::new(remaining, None))))
    }

    fn children(&self) -> Vec<&Arc<dyn PhysicalExpr>> {
        vec![&self.predicate]
    }

    fn with_new_children(
        self: Arc<Self>,
        children: Vec<Arc<dyn PhysicalExpr>>,
    ) -> Result<Arc<dyn PhysicalExpr>> {
        let [predicate] = &children[..] else { return Ok(self) };
        Ok(match ConjunctionExpr::new(predicate, &self.schema)? {
            Some(all) => Arc::new(all),
            None => Arc::clone(predicate),
        })
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.predicate.fmt_sql(f)
    }
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::{Int64Array, StringViewArray};
    use datafusion::arrow::datatypes::Field;
    use datafusion::common::ScalarValue;
    use datafusion::physical_expr::expressions::{binary, col, in_list, lit};

    use super::*;

    fn batch() -> RecordBatch {
        let numbers = Int64Array::from_iter((0..100).map(|row| (row % 7 > 0).then_some(row % 10)));
        let strings = StringViewArray::from_iter(
            (0..100).map(|row| (row % 5 > 0).then(|| format!("t{}", row % 3))),
        );
        let fields = vec![
            Field::new("number", DataType::Int64, true),
            Field::new("text", DataType::Utf8View, true),
        ];
        let columns = vec![Arc::new(numbers) as _, Arc::new(strings) as _];
        RecordBatch::try_new(Arc::new(Schema::new(fields)), columns).expect("a batch")
    }

    fn rows(expr: &Arc<dyn PhysicalExpr>, batch: &RecordBatch) -> Vec<usize> {
        holds(expr, batch).expect("decided").set_indices().collect()
    }

    #[test]
    fn results_match_the_plain_conjunction() {
        let batch = batch();
        let schema = batch.schema();
        let op = |left, op, right| binary(left, op, right, &schema).expect("typed");
        let number = || col("number", &schema).expect("there");
        let text = || col("text", &schema).expect("there");
        let is_t1 = op(text(), Operator::Eq, lit(ScalarValue::Utf8View(Some("t1".into()))));
        let divided = op(lit(10_i64), Operator::Divide, number());
        let listed = in_list(number(), vec![lit(1_i64), lit(4_i64), lit(0_i64)], &false, &schema)
            .expect("typed");
        let large = op(number(), Operator::Gt, lit(3_i64));
        let plain = op(op(is_t1.clone(), Operator::And, listed), Operator::And, large);
        let all: Arc<dyn PhysicalExpr> =
            Arc::new(ConjunctionExpr::new(&plain, &schema).expect("known").expect("a conjunction"));
        assert_eq!(rows(&all, &batch), rows(&plain, &batch));
        assert!(!rows(&all, &batch).is_empty());
        // A conjunct that can fail is evaluated last, only for the remaining rows.
        let risky = op(divided, Operator::Gt, lit(1_i64));
        let above = op(number(), Operator::Gt, lit(0_i64));
        let plain = op(op(risky, Operator::And, above), Operator::And, is_t1);
        assert!(plain.evaluate(&batch).is_err());
        let all: Arc<dyn PhysicalExpr> =
            Arc::new(ConjunctionExpr::new(&plain, &schema).expect("known").expect("a conjunction"));
        assert!(!rows(&all, &batch).is_empty());
    }
}
