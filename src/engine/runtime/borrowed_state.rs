//! A copy of the session's state that consecutive statements reuse.
//!
//! DataFusion copies the names of all functions with each state, which takes longer than a small
//! statement does. The last copy is therefore kept for as long as the functions stay the same.

use std::collections::HashMap;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::execution::SessionState;
use datafusion::prelude::SessionContext;
use parking_lot::Mutex;
use swath_functions::bounds::Bounds;

/// Holds the copy between statements, with the addresses of the functions that it was made with.
#[derive(Default)]
pub(super) struct SpareState(Mutex<Option<(SessionState, Vec<usize>)>>);

/// The state of the session at one time. It becomes the spare again when it is dropped, so only its
/// configuration may be changed in place.
pub(crate) struct BorrowedState<'a> {
    state: Option<SessionState>,
    functions: Vec<usize>,
    /// The settings of the session at that time.
    pub(crate) settings: Arc<ConfigOptions>,
    spare: Option<&'a SpareState>,
}

impl SpareState {
    /// Like [`SessionContext::state`], for expressions that are evaluated within `bounds`.
    pub(super) fn borrow(&self, context: &SessionContext, bounds: &Bounds) -> BorrowedState<'_> {
        let (spare, session) = (self.0.lock().take(), context.state_ref());
        let session = session.read();
        let functions = function_addresses(&session);
        let mut state = match spare.filter(|(_, known)| *known == functions) {
            Some((mut spare, _)) => {
                *spare.config_mut() = session.config().clone();
                spare
            }
            None => session.clone(),
        };
        state.mark_start_execution();
        truncate_start_time(&mut state);
        bounds.apply_to(&mut state);
        let settings = Arc::clone(session.config_options());
        BorrowedState { state: Some(state), functions, settings, spare: Some(self) }
    }
}

impl BorrowedState<'_> {
    /// Replaces the state by one with other rules, which no later statement gets.
    pub(crate) fn replace(&mut self, state: SessionState) {
        (self.state, self.spare) = (Some(state), None);
    }
}

/// As in PostgreSQL and DuckDB, `now()` has microseconds, which every Parquet reader accepts.
fn truncate_start_time(state: &mut SessionState) {
    let start = &mut state.execution_props_mut().query_execution_start_time;
    *start = start.map(|time| chrono::SubsecRound::trunc_subsecs(time, 6));
}

/// The spare keeps its functions alive, so none of its addresses is reused.
fn function_addresses(state: &SessionState) -> Vec<usize> {
    fn of<T>(functions: &HashMap<String, Arc<T>>) -> impl Iterator<Item = usize> {
        functions.values().map(|it| Arc::as_ptr(it).addr())
    }
    let scalar = of(state.scalar_functions()).chain(of(state.higher_order_functions()));
    let grouped = of(state.aggregate_functions()).chain(of(state.window_functions()));
    scalar.chain(grouped).chain(of(state.table_functions())).collect()
}

impl Deref for BorrowedState<'_> {
    type Target = SessionState;

    fn deref(&self) -> &SessionState {
        self.state.as_ref().expect("only dropping takes the state")
    }
}

impl DerefMut for BorrowedState<'_> {
    fn deref_mut(&mut self) -> &mut SessionState {
        self.state.as_mut().expect("only dropping takes the state")
    }
}

impl Drop for BorrowedState<'_> {
    fn drop(&mut self) {
        let functions = std::mem::take(&mut self.functions);
        if let Some(spare) = self.spare {
            *spare.0.lock() = self.state.take().map(|state| (state, functions));
        }
    }
}
