//! A copy of the session's state that consecutive statements reuse.
//!
//! DataFusion copies the names of all functions with each state, which takes longer than a small
//! statement does. The last copy is therefore kept for as long as the functions stay the same.

use std::collections::HashMap;
use std::ops::Deref;
use std::sync::Arc;

use datafusion::execution::SessionState;
use datafusion::prelude::SessionContext;
use parking_lot::Mutex;
use swath_functions::bounds::Bounds;

/// Holds the copy between statements.
#[derive(Default)]
pub(super) struct SpareState(Mutex<Option<SessionState>>);

/// The state of the session at one time. It becomes the spare again when it is dropped.
pub(crate) struct BorrowedState<'a> {
    state: Option<SessionState>,
    spare: &'a SpareState,
}

impl SpareState {
    /// Like [`SessionContext::state`], for expressions that are evaluated within `bounds`.
    pub(super) fn borrow(&self, context: &SessionContext, bounds: &Bounds) -> BorrowedState<'_> {
        let (spare, session) = (self.0.lock().take(), context.state_ref());
        let session = session.read();
        let mut state = match spare.filter(|spare| has_same_functions(spare, &session)) {
            Some(mut spare) => {
                *spare.config_mut() = session.config().clone();
                spare
            }
            None => session.clone(),
        };
        state.mark_start_execution();
        truncate_start_time(&mut state);
        BorrowedState { state: Some(bounds.apply(state)), spare: self }
    }
}

/// As in PostgreSQL and DuckDB, `now()` has microseconds, which every Parquet reader accepts.
pub(crate) fn truncate_start_time(state: &mut SessionState) {
    let start = &mut state.execution_props_mut().query_execution_start_time;
    *start = start.map(|time| chrono::SubsecRound::trunc_subsecs(time, 6));
}

/// A copy of a map has the same order. Any other order only causes a new copy.
fn has_same_functions(one: &SessionState, other: &SessionState) -> bool {
    fn is_copy<T>(one: &HashMap<String, Arc<T>>, other: &HashMap<String, Arc<T>>) -> bool {
        one.values().map(Arc::as_ptr).eq(other.values().map(Arc::as_ptr))
    }
    is_copy(one.scalar_functions(), other.scalar_functions())
        && is_copy(one.higher_order_functions(), other.higher_order_functions())
        && is_copy(one.aggregate_functions(), other.aggregate_functions())
        && is_copy(one.window_functions(), other.window_functions())
        && is_copy(one.table_functions(), other.table_functions())
}

impl Deref for BorrowedState<'_> {
    type Target = SessionState;

    fn deref(&self) -> &SessionState {
        self.state.as_ref().expect("only dropping takes the state")
    }
}

impl Drop for BorrowedState<'_> {
    fn drop(&mut self) {
        *self.spare.0.lock() = self.state.take();
    }
}
