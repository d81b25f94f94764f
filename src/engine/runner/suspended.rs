//! A query that has released rows, and whose consumer may ask for another attempt.

use std::sync::{Arc, Weak};

use futures::future::BoxFuture;
use swath_common::error::{Error, Result};
use swath_sql::locations::sources::Source;
use swath_sql::parser::with_stack_for;

use super::retry::Attempts;
use super::{Runner, SessionParts};
use crate::catalog::session_catalog::SessionCatalog;
use crate::planner::opener::DatasetOpener;
use crate::planner::scope::Scope;
use crate::results::answer::AnswerStream;
use crate::results::restart::Resume;
use crate::runtime::cancel::Cancellation;
use crate::runtime::session_runtime::SessionRuntime;

pub(super) struct Suspended {
    /// A stream must not keep the transaction of a dropped session open.
    catalog: Weak<SessionCatalog>,
    opener: Arc<DatasetOpener>,
    runtime: Arc<SessionRuntime>,
    scope: Scope,
    reuses_aggregates: bool,
    /// Set until it is dropped or resumed.
    attempts: Option<Attempts>,
    sources: Vec<Source>,
    cancellation: Cancellation,
}

impl Suspended {
    pub(super) fn new(
        runner: &Runner,
        attempts: Attempts,
        sources: Vec<Source>,
        cancellation: &Cancellation,
    ) -> Self {
        let SessionParts { catalog, opener, runtime, scope } = &runner.session;
        Suspended {
            catalog: Arc::downgrade(catalog),
            opener: Arc::clone(opener),
            runtime: Arc::clone(runtime),
            scope: scope.clone(),
            reuses_aggregates: runner.inherited.reuses_aggregates,
            attempts: Some(attempts),
            sources,
            cancellation: cancellation.for_restart(),
        }
    }

    /// The runner and the state of the next attempt, if one can cure the error.
    fn prepare(&mut self, error: &Error) -> Option<(Runner, Attempts)> {
        let session = SessionParts {
            catalog: self.catalog.upgrade()?,
            opener: Arc::clone(&self.opener),
            runtime: Arc::clone(&self.runtime),
            scope: self.scope.clone(),
        };
        self.attempts.as_mut()?.find_cause(error, &self.sources, &session)?;
        let mut runner = Runner::new(session);
        runner.inherited.reuses_aggregates = self.reuses_aggregates;
        Some((runner, self.attempts.take()?))
    }
}

impl Resume for Suspended {
    fn resume(mut self: Box<Self>, error: Error) -> BoxFuture<'static, Result<AnswerStream>> {
        Box::pin(async move {
            let (runner, attempts) = self.prepare(&error).ok_or(error)?;
            runner.run(attempts, self.cancellation.clone()).await
        })
    }
}

impl Drop for Suspended {
    fn drop(&mut self) {
        // Dropping a syntax tree is recursive, and the consumer's stack may be small.
        if let Some(attempts) = self.attempts.take() {
            with_stack_for(attempts.statement.token_count, || drop(attempts));
        }
    }
}
