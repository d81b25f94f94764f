//! The planning loop: binds a statement again until it has the files and column types that it needs.
//!
//! Invariant: an incomplete plan never runs. [`Unplanned`] does not convert to an [`Error`], so a
//! need cannot leave the planner, and scans can request files only inside this loop.

use datafusion::error::DataFusionError;
use datafusion::sql::parser::Statement as DfStatement;

use super::column_use::{TypeChange, TypeOverrides};
use super::{Bound, Request};
use crate::common::error::{Error, ErrorKind, Result};
use crate::engine::attempt::Attempt;
use crate::engine::session::Session;
use crate::optimizer::trace;

/// Why a planning step has no result.
pub(in crate::engine) enum Unplanned {
    Needs(Need),
    Failed(Error),
}

/// What the datasets of a statement must be opened with before it can be planned.
pub(in crate::engine) enum Need {
    /// The files that scans have requested.
    RequestedFiles,
    /// All files instead of a sample.
    AllFiles,
    /// Other types for some columns.
    Types(Vec<TypeChange>),
}

/// The result of a planning step.
pub(in crate::engine) type Planning<T> = std::result::Result<T, Unplanned>;

impl From<Error> for Unplanned {
    fn from(error: Error) -> Self {
        Unplanned::Failed(error)
    }
}

impl From<DataFusionError> for Unplanned {
    fn from(error: DataFusionError) -> Self {
        Unplanned::Failed(error.into())
    }
}

impl Session {
    /// Binds a statement and plans it with `make_plan`. That may be called several times, so it must
    /// have no effect: the caller executes what it returns.
    pub(in crate::engine) async fn plan_with<T>(
        &self,
        statement: &DfStatement,
        request: Request<'_>,
        attempt: &mut Attempt,
        make_plan: impl AsyncFn(&Attempt, &Bound<'_>) -> Planning<T>,
    ) -> Result<T> {
        let files = attempt.seen.clone();
        let checkpoint = attempt.notes.checkpoint();
        let read_count = self.read_set.as_ref().map_or(0, |reads| reads.datasets().len());
        loop {
            let _timer = attempt.clock.run();
            files.begin_plan();
            let bound = Box::pin(self.bind_statement(statement.clone(), request, attempt)).await;
            let built = match bound {
                Ok(bound) => Box::pin(make_plan(attempt, &bound)).await,
                Err(error) => Err(Unplanned::Failed(error)),
            };
            let need = match built {
                _ if files.has_requests() => Need::RequestedFiles,
                Err(Unplanned::Needs(need)) => need,
                Err(Unplanned::Failed(error))
                    if files.is_partial() && may_depend_on_sample(&error) =>
                {
                    Need::AllFiles
                }
                Err(Unplanned::Failed(error)) => {
                    files.end_plan(false);
                    return Err(error);
                }
                Ok(planned) => {
                    files.end_plan(false);
                    return Ok(planned);
                }
            };
            files.end_plan(true);
            attempt.clock.check()?;
            self.supply(need, attempt);
            attempt.notes.restore(&checkpoint);
            attempt.inputs = None;
            attempt.view_summaries.iter().for_each(|lines| lines.lock().clear());
            if let Some(reads) = &self.read_set {
                reads.truncate_datasets(read_count);
            }
            trace::clear();
        }
    }

    fn supply(&self, need: Need, attempt: &Attempt) {
        match need {
            Need::RequestedFiles => {}
            Need::AllFiles => attempt.seen.see_all(),
            Need::Types(changes) => {
                attempt.overrides.iter().for_each(|types| types.change(&changes))
            }
        }
        // The chosen types may be due to a provisional layout.
        if attempt.seen.discard_provisional_layouts() {
            attempt.overrides.iter().for_each(TypeOverrides::clear);
        }
    }
}

/// A file outside the sample may have a column that is missing, or give it another type.
fn may_depend_on_sample(error: &Error) -> bool {
    matches!(error.kind(), ErrorKind::Sql | ErrorKind::Data) && !error.is_transient()
}
