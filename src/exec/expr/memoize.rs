//! Memoization: an expression over one string column is evaluated once per distinct string of a
//! batch.
//!
//! Pattern matching and similar functions are far slower than a hash lookup. If few strings repeat,
//! nothing is gained, and memoization is switched off for a while. Cheaper functions are memoized
//! only by dictionary codes, which need no hashing. So are the functions that make strings of dates
//! or integers, if those lie in a short range.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use datafusion::arrow::array::{Array, ArrayRef, RecordBatch, UInt32Array};
use datafusion::arrow::compute::take;
use datafusion::arrow::datatypes::{DataType, FieldRef, Schema, SchemaRef};
use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::logical_expr::{ColumnarValue, Operator, Volatility};
use datafusion::physical_expr::expressions::{BinaryExpr, CastExpr, Column, LikeExpr, Literal};
use datafusion::physical_expr::utils::collect_columns;
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr};
use swath_common::traverse::Traverse;
use swath_common::values::dictionary_codes::Codes;
use swath_functions::registry::{Property, has_property, is_built_in};

use super::conjunction::ConjunctionExpr;
use super::per_dictionary::{PerDictionary, is_dictionary_due};
use super::range_codes::RangeCodes;
use super::substring_search::SubstringSearchExpr;
use super::with_fast_parts;
use crate::remap_columns;

/// Smaller batches are not worth a hash table.
const ROWS_MIN: usize = 64;
/// The hit rate is measured over this many rows.
const SAMPLE_ROWS: usize = 1 << 15;
/// Memoization pauses if a smaller share of the rows repeats an earlier string.
const HIT_RATE_MIN: f64 = 0.2;
/// The length of that pause.
const PAUSE_ROWS: usize = 1 << 20;

/// Functions whose result can be huge for a value that a filter has removed.
const SIZED_BY_ARGUMENT: [&str; 7] =
    ["repeat", "lpad", "rpad", "bar", "format", "printf", "to_base"];

/// Evaluates an expression once for each distinct string of a batch.
pub(crate) struct MemoizedExpr {
    original: Arc<dyn PhysicalExpr>,
    /// The expression with kernels, for batches that are not memoized.
    per_row: Arc<dyn PhysicalExpr>,
    /// Whether it is slow enough to justify hashing strings that have no dictionary codes.
    is_expensive: bool,
    /// The expression over a batch that has only its column.
    narrow: Arc<dyn PhysicalExpr>,
    column: usize,
    schema: SchemaRef,
    hit_rate: HitRate,
    ranges: RangeCodes,
    /// The result for each value of a dictionary.
    results: PerDictionary<ArrayRef>,
}

/// Measures whether memoization pays off. The tasks of a statement share the counts.
#[derive(Debug, Default)]
struct HitRate {
    rows: AtomicUsize,
    hits: AtomicUsize,
    pause: AtomicUsize,
}

/// Wraps the expensive parts of an expression, so that they run once per distinct string.
///
/// # Errors
/// When a column is not in the schema.
pub(crate) fn memoize_expensive_parts(
    expr: &Arc<dyn PhysicalExpr>,
    schema: &SchemaRef,
) -> Result<Arc<dyn PhysicalExpr>> {
    Arc::clone(expr)
        .transform_down(|expr| {
            Ok(match MemoizedExpr::new(&expr, schema)? {
                Some(memoized) => {
                    Transformed::new(Arc::new(memoized) as _, true, TreeNodeRecursion::Jump)
                }
                None => Transformed::no(expr),
            })
        })
        .data()
}

/// Whether an expression has an expensive part, and is deterministic throughout.
fn is_worth_hashing(expr: &Arc<dyn PhysicalExpr>) -> bool {
    let (mut is_slow, mut is_deterministic) = (false, true);
    let seen = expr.apply(|part| {
        if let Some(function) = part.downcast_ref::<ScalarFunctionExpr>() {
            is_deterministic &= function.fun().signature().volatility == Volatility::Immutable;
            is_slow |= has_property(function.name(), Property::Expensive);
        } else if let Some(binary) = part.downcast_ref::<BinaryExpr>() {
            is_slow |= matches!(
                binary.op(),
                Operator::RegexMatch
                    | Operator::RegexIMatch
                    | Operator::RegexNotMatch
                    | Operator::RegexNotIMatch
            );
        } else if let Some(like) = part.downcast_ref::<LikeExpr>() {
            is_slow |= needs_regex(like);
        } else {
            is_deterministic &= !part.is_volatile_node() && part.snapshot()?.is_none();
        }
        Ok(TreeNodeRecursion::Continue)
    });
    seen.is_ok() && is_slow && is_deterministic
}

/// Whether an expression calls functions, LIKE or a cast of an integer to a string, and may run on
/// dictionary values that no row has.
fn suits_dictionaries(expr: &Arc<dyn PhysicalExpr>, schema: &Schema) -> bool {
    let mut has_call = false;
    let has_obstacle = expr.exists(|part| {
        let is_suitable = if let Some(call) = part.downcast_ref::<ScalarFunctionExpr>() {
            has_call = true;
            call.fun().signature().volatility == Volatility::Immutable
                && is_built_in(call.name())
                && !SIZED_BY_ARGUMENT.contains(&call.name())
        } else if part.children().is_empty() {
            part.is::<Column>() || part.is::<Literal>()
        } else {
            has_call |= part.is::<LikeExpr>() || formats_integer(part, schema);
            !super::is_wrapper(part) && !part.is_volatile_node() && part.snapshot()?.is_none()
        };
        Ok(!is_suitable || part.data_type(schema)?.is_nested())
    });
    matches!(has_obstacle, Ok(false)) && has_call
}

fn formats_integer(expr: &Arc<dyn PhysicalExpr>, schema: &Schema) -> bool {
    expr.downcast_ref::<CastExpr>().is_some_and(|cast| {
        cast.cast_type().is_string()
            && cast.expr().data_type(schema).is_ok_and(|it| it.is_integer())
    })
}

/// Whether a pattern needs a regular expression.
fn needs_regex(like: &LikeExpr) -> bool {
    let Some(pattern) = like.pattern().downcast_ref::<Literal>() else { return true };
    let Some(Some(pattern)) = pattern.value().try_as_str() else { return false };
    let is_unanchored = pattern.starts_with('%') && pattern.ends_with('%');
    like.case_insensitive()
        || pattern.contains('_')
        || !is_unanchored && pattern.trim_matches('%').contains('%')
}

impl MemoizedExpr {
    /// The expression as it was written.
    pub(crate) fn original(&self) -> &Arc<dyn PhysicalExpr> {
        &self.original
    }

    /// `None` unless the expression depends on one column alone and costs more than a lookup.
    fn new(expr: &Arc<dyn PhysicalExpr>, schema: &SchemaRef) -> Result<Option<Self>> {
        let columns = collect_columns(expr);
        let mut columns = columns.iter().map(Column::index);
        let (Some(column), None) = (columns.next(), columns.next()) else { return Ok(None) };
        // Memoizing AND or OR would change which rows their operands are evaluated for.
        let is_and_or = expr.is::<ConjunctionExpr>()
            || expr
                .downcast_ref::<BinaryExpr>()
                .is_some_and(|binary| matches!(binary.op(), Operator::And | Operator::Or));
        let Some(field) = schema.fields().get(column) else { return Ok(None) };
        if is_and_or && !SubstringSearchExpr::has_form(expr) {
            return Ok(None);
        }
        let is_string = *field.data_type() == DataType::Utf8View;
        let is_expensive = is_string && is_worth_hashing(expr);
        let makes_strings = || {
            RangeCodes::supports(field.data_type())
                && expr.data_type(schema).is_ok_and(|it| it.is_string())
        };
        if !(is_expensive || (is_string || makes_strings()) && suits_dictionaries(expr, schema)) {
            return Ok(None);
        }
        let narrow_schema = Arc::new(schema.project(&[column])?);
        Ok(Some(MemoizedExpr {
            original: Arc::clone(expr),
            per_row: with_fast_parts(Arc::clone(expr), schema)?,
            is_expensive,
            narrow: with_fast_parts(remap_columns(expr, &[column])?, &narrow_schema)?,
            column,
            schema: narrow_schema,
            hit_rate: HitRate::default(),
            ranges: RangeCodes::default(),
            results: PerDictionary::default(),
        }))
    }

    /// The result for each value of the dictionary, once it pays to compute them all.
    fn results_for(&self, codes: &Codes) -> Option<ArrayRef> {
        let value_count = codes.dictionary.len();
        let is_due = |count: usize| match self.is_expensive {
            true => is_dictionary_due(count, value_count),
            false => count >= 2 * value_count,
        };
        self.results.get(codes, is_due, || self.evaluate_dictionary(codes).ok())
    }

    fn evaluate_dictionary(&self, Codes { dictionary, .. }: &Codes) -> Result<ArrayRef> {
        let values = RecordBatch::try_new(Arc::clone(&self.schema), vec![Arc::clone(dictionary)])?;
        self.narrow.evaluate(&values)?.into_array(dictionary.len())
    }
}

impl HitRate {
    /// Whether to memoize a batch of this size. During a pause, its rows count towards the pause.
    fn should_memoize(&self, row_count: usize) -> bool {
        let pause = self.pause.load(Ordering::Relaxed);
        self.pause.store(pause.saturating_sub(row_count), Ordering::Relaxed);
        pause == 0
    }

    /// Records that `computed_count` of `row_count` rows had to be evaluated.
    fn record(&self, row_count: usize, computed_count: usize) {
        let rows = self.rows.fetch_add(row_count, Ordering::Relaxed) + row_count;
        let hits = row_count - computed_count;
        let hits = self.hits.fetch_add(hits, Ordering::Relaxed) + hits;
        if rows >= SAMPLE_ROWS {
            if (hits as f64) < rows as f64 * HIT_RATE_MIN {
                self.pause.store(PAUSE_ROWS, Ordering::Relaxed);
            }
            self.rows.store(0, Ordering::Relaxed);
            self.hits.store(0, Ordering::Relaxed);
        }
    }
}

impl fmt::Debug for MemoizedExpr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.original, f)
    }
}

as_wrapped!(MemoizedExpr, original);

impl PhysicalExpr for MemoizedExpr {
    fn return_field(&self, input_schema: &Schema) -> Result<FieldRef> {
        self.original.return_field(input_schema)
    }

    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        // DataFusion passes a batch without columns to test whether an expression depends on any.
        let Some(column) = batch.columns().get(self.column) else {
            return self.per_row.evaluate(batch);
        };
        if batch.num_rows() < ROWS_MIN {
            return self.per_row.evaluate(batch);
        }
        if let Some(codes) = Codes::find(column).or_else(|| self.ranges.find(column))
            && let Some(dictionary) = self.results_for(&codes)
        {
            return Ok(ColumnarValue::Array(Codes { dictionary, ..codes }.into_array()?));
        }
        if !self.is_expensive || !self.hit_rate.should_memoize(batch.num_rows()) {
            return self.per_row.evaluate(batch);
        }
        let Some(codes) = Codes::compute(column, usize::MAX) else {
            return self.per_row.evaluate(batch);
        };
        // The dictionary has only values of these rows, so its errors are theirs.
        self.hit_rate.record(codes.rows.len(), codes.dictionary.len());
        let results = self.evaluate_dictionary(&codes)?;
        Ok(ColumnarValue::Array(take(&results, &UInt32Array::new(codes.rows, None), None)?))
    }

    fn children(&self) -> Vec<&Arc<dyn PhysicalExpr>> {
        vec![&self.original]
    }

    fn with_new_children(
        self: Arc<Self>,
        mut children: Vec<Arc<dyn PhysicalExpr>>,
    ) -> Result<Arc<dyn PhysicalExpr>> {
        // The wrapper is dropped, because the new child may refer to other columns.
        Ok(children.pop().unwrap_or(self))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.original.fmt_sql(f)
    }
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::StringViewArray;
    use datafusion::arrow::datatypes::Field;
    use datafusion::common::ScalarValue;
    use datafusion::physical_expr::expressions::{binary, col, like, lit};

    use super::*;

    fn batch(len: usize, text: impl Fn(usize) -> Option<String>) -> RecordBatch {
        let strings: ArrayRef = Arc::new(StringViewArray::from_iter((0..len).map(text)));
        let schema = Schema::new(vec![
            Field::new("row", DataType::Int64, true),
            Field::new("text", DataType::Utf8View, true),
        ]);
        let rows = Arc::new((0..len as i64).collect::<datafusion::arrow::array::Int64Array>());
        RecordBatch::try_new(Arc::new(schema), vec![rows, strings]).expect("a batch")
    }

    #[test]
    fn cheap_functions_run_on_the_dictionary() {
        let plain = batch(500, |row| (row % 13 > 0).then(|| format!(" {}", row % 7)));
        let (schema, strings) = (plain.schema(), plain.column(1));
        let coded = Codes::compute(strings, 8).expect("few values").attach(Arc::clone(strings));
        let coded = RecordBatch::try_new(plain.schema(), vec![Arc::clone(plain.column(0)), coded]);
        let (trim, text) =
            (datafusion::functions::string::ltrim(), col("text", &schema).expect("there"));
        let call = ScalarFunctionExpr::try_new(trim, vec![text], &schema, Arc::default());
        let call: Arc<dyn PhysicalExpr> = Arc::new(call.expect("typed"));
        let memoized = memoize_expensive_parts(&call, &schema).expect("known");
        let found = memoized
            .evaluate(&coded.expect("a batch"))
            .and_then(|it| it.into_array(500))
            .expect("values");
        assert!(Codes::find(&found).is_some());
        assert_eq!(
            &found,
            &call.evaluate(&plain).and_then(|it| it.into_array(500)).expect("values")
        );
    }

    #[test]
    fn results_match_row_by_row_evaluation() {
        let few = batch(5000, |row| (row % 13 > 0).then(|| format!("{}b{}", row % 17, row % 3)));
        let many = batch(SAMPLE_ROWS, |row| Some(format!("{row}b{row}")));
        let schema = few.schema();
        let pattern = lit(ScalarValue::Utf8View(Some("%1_b%2".into())));
        let text = || col("text", &schema).expect("there");
        let long = like(false, false, text(), pattern, &schema).expect("typed");
        let memoized = memoize_expensive_parts(&long, &schema).expect("known");
        assert!(memoized.is::<MemoizedExpr>());
        for batch in [&few, &many, &many, &few, &batch(0, |_| None)] {
            let row_count = batch.num_rows();
            let values = |expr: &Arc<dyn PhysicalExpr>| {
                expr.evaluate(batch).and_then(|value| value.into_array(row_count)).expect("values")
            };
            assert_eq!(&values(&memoized), &values(&long));
        }
        // A substring test is faster than a hash lookup, so it uses only dictionary codes.
        let contained = lit(ScalarValue::Utf8View(Some("%b1%".into())));
        let short = like(false, false, text(), contained, &schema).expect("typed");
        let short = memoize_expensive_parts(&short, &schema).expect("known");
        assert!(short.downcast_ref::<MemoizedExpr>().is_some_and(|it| !it.is_expensive));
        // Two columns have too many combinations, so only the part over one column is memoized.
        let row = binary(col("row", &schema).expect("there"), Operator::Gt, lit(7_i64), &schema);
        let both = binary(row.expect("typed"), Operator::And, long, &schema).expect("typed");
        let memoized = memoize_expensive_parts(&both, &schema).expect("known");
        assert!(!memoized.is::<MemoizedExpr>() && memoized.children()[1].is::<MemoizedExpr>());
    }
}
