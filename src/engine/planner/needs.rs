//! The entry to planning. A plan that needs more files or other column types records that, and ends
//! its attempt with [`Detail::Unplanned`]. The next attempt of `runner/retry.rs` then has them.
//!
//! Invariant: an incomplete plan never runs. [`Unplanned`] does not convert to an [`Error`], so a
//! need cannot get lost on its way here, and scans can request files only meanwhile.

use datafusion::error::DataFusionError;
use datafusion::logical_expr::LogicalPlan;
use swath_common::error::{Detail, Error, ErrorKind, Result};
use swath_common::notes::Notes;
use swath_sql::params::Params;
use swath_sql::statement::Statement as SqlStatement;

use super::column_use::{TypeChange, TypeOverrides};
use super::destination::Destination;
use super::statement::Statement;
use super::{Bound, Planner, Request};

/// Why a planning step has no result.
pub(crate) enum Unplanned {
    Needs(Need),
    Failed(Error),
}

/// What the datasets of a statement must be opened with before it can be planned.
pub(crate) enum Need {
    /// The files that scans have requested.
    RequestedFiles,
    /// All files instead of a sample.
    AllFiles,
    /// Other types for some columns.
    Types(Vec<TypeChange>),
}

/// The result of a planning step.
pub(crate) type Planning<T> = std::result::Result<T, Unplanned>;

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

impl Unplanned {
    /// The error of a step outside [`Planner::plan_for`], whose tables are known to be complete.
    pub(crate) fn into_error(self) -> Error {
        match self {
            Unplanned::Failed(error) => error,
            Unplanned::Needs(_) => Error::internal("a table that must be complete was sampled"),
        }
    }
}

impl Planner<'_> {
    /// Binds a statement and plans it with `make_plan`. The statement may start again after that, so
    /// it must have no effect so far: the caller executes what this returns.
    pub(crate) async fn plan_with<T>(
        &mut self,
        statement: &SqlStatement,
        request: Request<'_>,
        make_plan: impl AsyncFn(&Self, &Bound<'_>) -> Planning<T>,
    ) -> Result<T> {
        self.plan_for(Destination::Result, statement, request, make_plan).await
    }

    /// The same for rows with another destination.
    pub(crate) async fn plan_for<T>(
        &mut self,
        destination: Destination,
        statement: &SqlStatement,
        request: Request<'_>,
        make_plan: impl AsyncFn(&Self, &Bound<'_>) -> Planning<T>,
    ) -> Result<T> {
        self.destination = destination;
        match self.try_plan(statement, request, &make_plan).await {
            Err(error) if error.may_be_about_operands() && error.written_name().is_none() => {
                Err(Box::pin(self.diagnose(statement, request, &make_plan)).await.unwrap_or(error))
            }
            planned => planned,
        }
    }

    /// Plans a statement that has failed again, with a check of each operation. Returns the error of
    /// the first that does not accept its operands.
    async fn diagnose<T>(
        &self,
        statement: &SqlStatement,
        request: Request<'_>,
        make_plan: &impl AsyncFn(&Self, &Bound<'_>) -> Planning<T>,
    ) -> Option<Error> {
        let mut planner = Planner { checks_operations: true, ..self.clone() };
        planner.executor.notes = Notes::default();
        let found = planner.try_plan(statement, request, make_plan).await.err();
        found.filter(|it| it.written_name().is_some() || it.rejecting_operation().is_some())
    }

    async fn try_plan<T>(
        &mut self,
        statement: &SqlStatement,
        request: Request<'_>,
        make_plan: &impl AsyncFn(&Self, &Bound<'_>) -> Planning<T>,
    ) -> Result<T> {
        let files = self.executor.files.clone();
        let _timer = self.executor.timer.run();
        files.begin_plan();
        let built = match Box::pin(self.open_inputs(statement.clone(), request)).await {
            Ok(bound) => Box::pin(make_plan(self, &bound)).await,
            Err(error) => Err(Unplanned::Failed(error)),
        };
        let need = match built {
            _ if files.has_requests() => Need::RequestedFiles,
            Err(Unplanned::Needs(need)) => need,
            Err(Unplanned::Failed(error)) if files.is_partial() && may_depend_on_sample(&error) => {
                Need::AllFiles
            }
            complete => {
                files.end_plan(false);
                return complete.map_err(Unplanned::into_error);
            }
        };
        files.end_plan(true);
        self.executor.timer.check()?;
        self.supply(need);
        Err(Error::internal("a plan lacks files or types").with_detail(Detail::Unplanned))
    }

    /// The same for a statement that the engine has built from stored definitions. It has no
    /// parameters.
    pub(crate) async fn plan_part<T>(
        &mut self,
        statement: SqlStatement,
        make_plan: impl AsyncFn(&Self, &Bound<'_>) -> Planning<T>,
    ) -> Result<T> {
        let statement = &Statement::new(statement, "".into());
        self.plan_with(&statement.parsed, Request { statement, params: &Params::new() }, make_plan)
            .await
    }

    /// The logical plan of such a statement.
    pub(crate) async fn bind_part(&mut self, statement: SqlStatement) -> Result<LogicalPlan> {
        self.plan_part(statement, async |planner, bound| planner.logical(&bound.statement).await)
            .await
    }

    fn supply(&self, need: Need) {
        match need {
            Need::RequestedFiles => {}
            Need::AllFiles => self.executor.files.select_all(),
            Need::Types(changes) => self.overrides.iter().for_each(|types| types.change(&changes)),
        }
        // The chosen types may be due to a provisional layout.
        if self.executor.files.discard_provisional_layouts() {
            self.overrides.iter().for_each(TypeOverrides::clear);
        }
    }
}

/// A file outside the sample may have a column that is missing, or give it another type.
fn may_depend_on_sample(error: &Error) -> bool {
    matches!(error.kind(), ErrorKind::Sql | ErrorKind::Data) && !error.is_transient()
}
