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
use swath_common::hash_index::{HASH_START, mix};
use swath_functions::bounds::Bounds;

/// Holds the copy between statements, with the hash of the functions that it was made with.
#[derive(Default)]
pub(super) struct SpareState(Mutex<Option<(SessionState, u64)>>);

/// The state of the session at one time. It becomes the spare again when it is dropped.
pub(crate) struct BorrowedState<'a> {
    state: Option<SessionState>,
    functions: u64,
    spare: &'a SpareState,
}

impl SpareState {
    /// Like [`SessionContext::state`], for expressions that are evaluated within `bounds`.
    pub(super) fn borrow(&self, context: &SessionContext, bounds: &Bounds) -> BorrowedState<'_> {
        let (spare, session) = (self.0.lock().take(), context.state_ref());
        let session = session.read();
        let functions = hash_functions(&session);
        let mut state = match spare.filter(|(_, known)| *known == functions) {
            Some((mut spare, _)) => {
                *spare.config_mut() = session.config().clone();
                spare
            }
            None => session.clone(),
        };
        state.mark_start_execution();
        truncate_start_time(&mut state);
        BorrowedState { state: Some(bounds.apply(state)), functions, spare: self }
    }
}

/// As in PostgreSQL and DuckDB, `now()` has microseconds, which every Parquet reader accepts.
pub(crate) fn truncate_start_time(state: &mut SessionState) {
    let start = &mut state.execution_props_mut().query_execution_start_time;
    *start = start.map(|time| chrono::SubsecRound::trunc_subsecs(time, 6));
}

/// A hash of the addresses of the functions. The spare keeps its own alive, so none is reused.
fn hash_functions(state: &SessionState) -> u64 {
    fn add<T>(hash: u64, functions: &HashMap<String, Arc<T>>) -> u64 {
        functions.values().fold(hash, |hash, it| mix(hash, Arc::as_ptr(it).addr() as u64))
    }
    let hash = add(add(HASH_START, state.scalar_functions()), state.higher_order_functions());
    let hash = add(add(hash, state.aggregate_functions()), state.window_functions());
    add(hash, state.table_functions())
}

impl Deref for BorrowedState<'_> {
    type Target = SessionState;

    fn deref(&self) -> &SessionState {
        self.state.as_ref().expect("only dropping takes the state")
    }
}

impl Drop for BorrowedState<'_> {
    fn drop(&mut self) {
        *self.spare.0.lock() = self.state.take().map(|state| (state, self.functions));
    }
}
