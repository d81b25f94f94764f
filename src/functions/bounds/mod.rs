//! The bounds of a statement as its kernels see them: the size of the largest result that they may
//! build, whether the statement has stopped, and where its notes go.
//!
//! A kernel never yields, and a failed allocation ends the process, so kernels must ask. The bounds
//! are an extension of the configuration, which DataFusion passes to every call, also in lambdas
//! and in constant folding. They are not serialized: an executor has those of its own memory limit.

pub mod calls;
pub mod estimates;
pub mod frames;
pub mod lambdas;
pub mod size;
pub mod size_check;

use std::sync::{Arc, Weak};

use datafusion::arrow::array::{Array, UInt32Array};
use datafusion::common::config::ConfigOptions;
use datafusion::common::{DataFusionError, Result};
use datafusion::execution::SessionState;
use size::Views;
use swath_common::commit_point::{CommitPoint, interrupted};
use swath_common::error::{Error, ErrorCode, ErrorKind};
use swath_common::notes::Notes;
use swath_common::units::format_bytes;

/// This many simple steps take a few milliseconds.
pub(crate) const STEPS_PER_CHECK: usize = 1 << 20;

/// Cheap to clone.
#[derive(Debug, Clone)]
pub struct Bounds {
    /// The memory limit that errors name.
    limit_bytes: usize,
    result_max_bytes: usize,
    statement: Option<(CommitPoint, Weak<()>)>,
    notes: Option<Notes>,
}

impl Bounds {
    pub const fn new(limit_bytes: usize, result_max_bytes: usize) -> Self {
        Bounds { limit_bytes, result_max_bytes, statement: None, notes: None }
    }

    /// Kernels add their warnings to these notes.
    pub fn with_notes(self, notes: &Notes) -> Self {
        Bounds { notes: Some(notes.clone()), ..self }
    }

    pub fn notes(&self) -> Option<&Notes> {
        self.notes.as_ref()
    }

    /// Kernels stop once the commit point is closed, or all clones of `alive` are dropped.
    pub fn until(self, commit_point: CommitPoint, alive: &Arc<()>) -> Self {
        Bounds { statement: Some((commit_point, Arc::downgrade(alive))), ..self }
    }

    /// The same state, whose expressions are folded and evaluated within these bounds.
    pub fn apply(&self, mut state: SessionState) -> SessionState {
        self.apply_to(&mut state);
        state
    }

    /// [`Bounds::apply`] in place.
    pub fn apply_to(&self, state: &mut SessionState) {
        state.config_mut().options_mut().extensions.insert(self.clone());
        let options = Arc::clone(state.config_options());
        state.execution_props_mut().config_options = Some(options);
    }

    pub fn from_options(options: &ConfigOptions) -> &Bounds {
        static UNBOUNDED: Bounds = Bounds::new(usize::MAX, usize::MAX);
        options.extensions.get::<Bounds>().unwrap_or(&UNBOUNDED)
    }

    pub(crate) fn result_max_bytes(&self) -> usize {
        self.result_max_bytes
    }

    /// Fails if the statement has stopped.
    pub fn check_running(&self) -> Result<()> {
        match &self.statement {
            Some((commit_point, alive))
                if alive.strong_count() == 0 || commit_point.check().is_err() =>
            {
                Err(interrupted().into())
            }
            _ => Ok(()),
        }
    }

    /// Fails if `purpose`, such as a function, may not have this many bytes.
    pub fn check_size(&self, purpose: &str, len_bytes: usize) -> Result<()> {
        if len_bytes <= self.result_max_bytes {
            return Ok(());
        }
        let (len, limit) = (format_bytes(len_bytes as u64), format_bytes(self.limit_bytes as u64));
        let message = format!(
            "out of memory: a single allocation of {len} for {purpose} exceeds the statement's \
             memory limit of {limit}"
        );
        Err(Error::new(ErrorKind::Limit, message)
            .with_code(ErrorCode::OutOfMemory)
            .hint("a long list or string is copied for every row that uses it; use shorter values")
            .hint("raise the limit with --memory 8GB")
            .into())
    }

    /// Fails if the result of Arrow's `take` would be too large.
    pub fn check_take(&self, purpose: &str, values: &dyn Array, rows: &UInt32Array) -> Result<()> {
        let copies = rows.values().iter().map(|row| (*row as usize, 1));
        self.check_copies(purpose, values, rows.len(), copies)
    }

    /// `copies` has rows of `values` and how often each is copied, which is `count` times in all.
    fn check_copies(
        &self,
        purpose: &str,
        values: &dyn Array,
        count: usize,
        copies: impl Iterator<Item = (usize, usize)>,
    ) -> Result<()> {
        if size::row_max_bytes(values).saturating_mul(count) <= self.result_max_bytes {
            return Ok(());
        }
        let sizes = copies.map(|(row, count)| {
            size::range_bytes(values, row..row + 1, Views::Shared).saturating_mul(count)
        });
        self.check_size(purpose, sizes.fold(0, usize::saturating_add))
    }
}

/// Whether an error is that of a limit or a cancellation, which must never become a NULL.
pub fn is_out_of_bounds(error: &DataFusionError) -> bool {
    let DataFusionError::External(cause) = error.find_root() else { return false };
    let kind = cause.downcast_ref::<Error>().map(|cause| cause.kind());
    matches!(kind, Some(ErrorKind::Limit | ErrorKind::Interrupted))
}

swath_common::carried_option!(Bounds, "swath_bounds");
