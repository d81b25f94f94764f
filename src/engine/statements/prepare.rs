//! PREPARE, EXECUTE and DEALLOCATE.

use std::sync::Arc;

use datafusion::sql::parser::Statement as DfStatement;

use crate::common::error::{Error, ErrorCode, Result};
use crate::engine::attempt::Attempt;
use crate::engine::planner::{Planned, Request};
use crate::engine::session::Session;
use crate::engine::statement::Statement;
use crate::sql::statement::prepare::PreparedAction;

impl Session {
    pub(super) async fn plan_prepared(
        &self,
        action: PreparedAction,
        request: Request<'_>,
        attempt: &mut Attempt,
    ) -> Result<Planned> {
        let Some(parsed) = self.apply_prepared(action)? else { return Ok(Planned::done()) };
        let mut statement = Statement::new(parsed, Arc::clone(&request.statement.text));
        statement.mode = request.statement.mode.clone();
        Box::pin(self.plan(&statement, request.params, attempt)).await
    }

    /// Stores or removes a prepared statement, or returns the one to execute.
    pub(super) fn apply_prepared(&self, action: PreparedAction) -> Result<Option<DfStatement>> {
        if matches!(action, PreparedAction::Keep(..)) {
            self.check_room_for_definition()?;
        }
        let mut known = self.shared.prepared.lock();
        let unknown = |name: &str| {
            Error::sql(format!("prepared statement `{name}` does not exist"))
                .with_code(ErrorCode::UndefinedObject)
                .hint(format!("create it with PREPARE {name} AS SELECT ..."))
        };
        match action {
            PreparedAction::Keep(name, prepared) => {
                known.insert(name, *prepared);
            }
            PreparedAction::Forget(None) => known.clear(),
            PreparedAction::Forget(Some(name)) => {
                known.remove(&name).ok_or_else(|| unknown(&name))?;
            }
            PreparedAction::Run(name, values) => {
                let prepared = known.get(&name).ok_or_else(|| unknown(&name))?;
                return prepared.with(&values).map(Some);
            }
        }
        Ok(None)
    }
}
