//! [`Bounds`] for aggregates over window frames, whose time and results can be quadratic in the
//! rows. DataFusion passes no configuration to accumulators, so the window operator lends them the
//! bounds through its thread, for the length of one call.

use std::cell::RefCell;

use datafusion::arrow::array::{ArrayRef, RecordBatch};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::Accumulator;
use datafusion::physical_expr::window::{PlainAggregateWindowExpr, WindowExpr};

use super::Bounds;
use super::size::{Views, scalar_bytes};

const FRAMES_PER_CHECK: usize = 16;

struct Evaluation {
    bounds: Bounds,
    frame_count: usize,
    result_bytes: usize,
    /// The rows that get a copy of each result.
    rows_per_frame: usize,
}

thread_local! {
    static CURRENT: RefCell<Option<Evaluation>> = const { RefCell::new(None) };
}

/// Runs window evaluators, whose results all stay in memory until `evaluate` returns.
pub fn evaluate_within<T>(bounds: &Bounds, evaluate: impl FnOnce() -> T) -> T {
    struct Reset;

    impl Drop for Reset {
        fn drop(&mut self) {
            CURRENT.set(None);
        }
    }

    let bounds = bounds.clone();
    CURRENT.set(Some(Evaluation { bounds, frame_count: 0, result_bytes: 0, rows_per_frame: 1 }));
    let _reset = Reset;
    evaluate()
}

/// Evaluates a function for all rows of a partition, inside [`evaluate_within`].
pub fn evaluate_partition(expr: &dyn WindowExpr, rows: &RecordBatch) -> Result<ArrayRef> {
    let set_rows_per_frame = |count| {
        CURRENT.with_borrow_mut(|current| {
            if let Some(current) = current {
                current.rows_per_frame = count;
            }
        });
    };
    // DataFusion computes an aggregate of the whole partition once, and copies it for each row.
    let frame = expr.get_window_frame();
    let is_whole = frame.start_bound.is_unbounded() && frame.end_bound.is_unbounded();
    if is_whole && expr.as_any().is::<PlainAggregateWindowExpr>() {
        set_rows_per_frame(rows.num_rows());
    }
    let values = expr.evaluate(rows);
    set_rows_per_frame(1);
    values
}

/// Counts a frame whose result takes this many more bytes.
pub(crate) fn check_frame(len_bytes: usize) -> Result<()> {
    CURRENT.with_borrow_mut(|current| {
        let Some(current) = current else { return Ok(()) };
        current.frame_count += 1;
        current.result_bytes += len_bytes * current.rows_per_frame;
        if current.frame_count.is_multiple_of(FRAMES_PER_CHECK) {
            current.bounds.check_running()?;
        }
        current.bounds.check_size("a window function", current.result_bytes)
    })
}

/// Makes an accumulator count its results, if it is created for a window.
pub(crate) fn with_frame_checks(inner: Box<dyn Accumulator>) -> Box<dyn Accumulator> {
    if CURRENT.with_borrow(Option::is_none) {
        return inner;
    }
    Box::new(Checked { inner })
}

#[derive(Debug)]
struct Checked {
    inner: Box<dyn Accumulator>,
}

impl Accumulator for Checked {
    as_inner! {
        fn size(&self) -> usize;
        fn supports_retract_batch(&self) -> bool;
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let value = self.inner.evaluate()?;
        check_frame(scalar_bytes(&value, Views::Shared))?;
        Ok(value)
    }

    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.inner.update_batch(values)
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.inner.retract_batch(values)
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        self.inner.state()
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.inner.merge_batch(states)
    }
}
