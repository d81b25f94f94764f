//! LIKE patterns of the form `%a%b%`, evaluated by searching the buffers of an array.
//!
//! Strings that were decoded together follow each other in a buffer. One search for the longest
//! literal passes over all strings that lack it, so only the others are examined one by one.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{Array, AsArray, BooleanArray, RecordBatch, StringViewArray};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::datatypes::{DataType, FieldRef, Schema};
use datafusion::common::Result;
use datafusion::logical_expr::ColumnarValue;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{Column, LikeExpr, Literal};
use memchr::memmem::Finder;

use crate::common::string_view::INLINE_LEN_MAX;
use crate::exec::Expr;

/// A search continues past its string by this much at most, and by less if that was wasted.
const LOOKAHEAD_MAX_BYTES: usize = 16 * 1024;

#[derive(Debug)]
pub(super) struct SubstringSearchExpr {
    like: Expr,
    column: usize,
    is_negated: bool,
    /// The literals in their order, and the index of the longest.
    literals: Vec<Finder<'static>>,
    longest: usize,
}

impl SubstringSearchExpr {
    /// `None` unless the expression matches a column of string views against such a pattern.
    pub(super) fn new(expr: &Expr, schema: &Schema) -> Option<Self> {
        let like = expr.downcast_ref::<LikeExpr>().filter(|like| !like.case_insensitive())?;
        let column = like.expr().downcast_ref::<Column>()?.index();
        let pattern = like.pattern().downcast_ref::<Literal>()?.value().try_as_str()??;
        let inner =
            pattern.strip_prefix('%')?.strip_suffix('%').filter(|it| !it.contains(['_', '\\']))?;
        let literals = inner.split('%').filter(|literal| !literal.is_empty());
        let literals: Vec<_> = literals.map(|literal| Finder::new(literal).into_owned()).collect();
        let longest = (0..literals.len()).max_by_key(|idx| literals[*idx].needle().len())?;
        let search = SubstringSearchExpr {
            like: Arc::clone(expr),
            column,
            is_negated: like.negated(),
            literals,
            longest,
        };
        (*schema.fields().get(column)?.data_type() == DataType::Utf8View).then_some(search)
    }

    fn matches(&self, string: &[u8]) -> bool {
        let after = |start: usize, literal: &Finder<'_>| {
            Some(start + literal.find(&string[start..])? + literal.needle().len())
        };
        self.literals.iter().try_fold(0, after).is_some()
    }

    fn search(&self, strings: &StringViewArray) -> BooleanBuffer {
        let (finder, views, buffers) =
            (&self.literals[self.longest], strings.views(), strings.data_buffers());
        let needle_len = finder.needle().len();
        // The literal is not within this range of this buffer.
        let (mut clear_buffer, mut clear) = (usize::MAX, 0..0);
        let (mut lookahead, mut previous_end) = (0, 0);
        BooleanBuffer::collect_bool(strings.len(), |row| {
            let view = views[row];
            let (len, buffer, start) =
                (view as u32 as usize, (view >> 64) as u32 as usize, (view >> 96) as usize);
            let end = start.wrapping_add(len);
            if len <= INLINE_LEN_MAX {
                return len >= needle_len && self.matches(&view.to_le_bytes()[4..4 + len]);
            }
            let gap = start.wrapping_sub(std::mem::replace(&mut previous_end, end));
            if buffer == clear_buffer && clear.start <= start && end <= clear.end {
                return false;
            }
            let bytes = buffers[buffer].as_slice();
            lookahead =
                if gap <= 2 * len { LOOKAHEAD_MAX_BYTES.min(2 * lookahead + 256) } else { 0 };
            let window = &bytes[start..bytes.len().min(end + lookahead)];
            let clear_len = finder.find(window).map_or(window.len(), |at| at + needle_len - 1);
            (clear_buffer, clear) = (buffer, start..start + clear_len);
            end > clear.end && (self.literals.len() == 1 || self.matches(&bytes[start..end]))
        })
    }
}

as_wrapped!(SubstringSearchExpr, like);

impl PhysicalExpr for SubstringSearchExpr {
    fn return_field(&self, input_schema: &Schema) -> Result<FieldRef> {
        self.like.return_field(input_schema)
    }

    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        let Some(strings) = batch.columns().get(self.column).and_then(|it| it.as_string_view_opt())
        else {
            return self.like.evaluate(batch);
        };
        let found = self.search(strings);
        let passes = if self.is_negated { !&found } else { found };
        Ok(ColumnarValue::Array(Arc::new(BooleanArray::new(passes, strings.nulls().cloned()))))
    }

    fn children(&self) -> Vec<&Expr> {
        vec![&self.like]
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<Expr>) -> Result<Expr> {
        Ok(children.pop().unwrap_or(self))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.like.fmt_sql(f)
    }
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::{ArrayRef, UInt32Array};
    use datafusion::arrow::compute::take;
    use datafusion::common::ScalarValue;
    use datafusion::physical_expr::expressions::lit;

    use super::*;

    #[test]
    fn agrees_with_like_in_any_row_order() {
        let text = |row: u32| {
            (!row.is_multiple_of(11))
                .then(|| format!("{:b}é", row * row % 9973).repeat(row as usize % 4))
        };
        let strings: ArrayRef = Arc::new((0..3000).map(text).collect::<StringViewArray>());
        let shuffled = UInt32Array::from_iter_values((0..3000).map(|row| row * 7 % 1500));
        for strings in [take(&strings, &shuffled, None).expect("takes"), strings] {
            let batch = RecordBatch::try_from_iter([("s", strings)]).expect("a batch");
            for (idx, pattern) in ["%0000000%", "%é1%", "%1111%%000é%", "%111111111%1%", "%x%"]
                .into_iter()
                .enumerate()
            {
                let pattern = lit(ScalarValue::Utf8View(Some(pattern.into())));
                let like: Expr = Arc::new(LikeExpr::new(
                    idx % 2 == 1,
                    false,
                    Arc::new(Column::new("s", 0)),
                    pattern,
                ));
                let search = SubstringSearchExpr::new(&like, &batch.schema()).expect("supported");
                let rows = |expr: &dyn PhysicalExpr| {
                    expr.evaluate(&batch).and_then(|it| it.into_array(3000)).expect("runs")
                };
                assert_eq!(&rows(&search), &rows(like.as_ref()), "{like}");
            }
        }
    }
}
