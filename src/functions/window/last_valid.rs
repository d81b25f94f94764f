//! `last_value(x IGNORE NULLS)` of streamed rows, which fills gaps with the value above them.
//!
//! DataFusion's evaluator keeps all rows of a frame without a start, and reads them again for each
//! row. This one searches from the end of the frame, and keeps only the result for earlier batches.

use std::ops::Range;

use datafusion::arrow::array::{Array, ArrayRef};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::PartitionEvaluator;
use datafusion::logical_expr::window_state::WindowAggState;

#[derive(Debug, Default)]
pub(super) struct LastValid {
    /// The result for the rows of the frame that were released.
    earlier: Option<ScalarValue>,
}

impl PartitionEvaluator for LastValid {
    fn evaluate(&mut self, values: &[ArrayRef], frame: &Range<usize>) -> Result<ScalarValue> {
        let values = &values[0];
        let found = match values.nulls() {
            None => frame.clone().next_back(),
            Some(nulls) if nulls.null_count() == nulls.len() => None,
            Some(nulls) => frame.clone().rfind(|row| nulls.is_valid(*row)),
        };
        match (found, &self.earlier) {
            (Some(row), _) => ScalarValue::try_from_array(values, row),
            (None, Some(earlier)) => Ok(earlier.clone()),
            (None, None) => ScalarValue::try_from(values.data_type()),
        }
    }

    /// DataFusion calls this after each batch, if the frame starts at the first row.
    fn memoize(&mut self, state: &mut WindowAggState) -> Result<()> {
        if let Some(last) = state.out_col.len().checked_sub(1) {
            self.earlier = Some(ScalarValue::try_from_array(&state.out_col, last)?);
            state.window_frame_range.start = state.window_frame_range.end.saturating_sub(1);
        }
        Ok(())
    }

    fn supports_bounded_execution(&self) -> bool {
        true
    }

    fn uses_window_frame(&self) -> bool {
        true
    }
}
