//! PREPARE, EXECUTE and DEALLOCATE.

use std::sync::Arc;

use super::dispatch;
use crate::common::error::Result;
use crate::engine::planner::{Planned, Planner, Request};
use crate::engine::session_options::check_room_for_definition;
use crate::engine::statement::Statement;
use crate::sql::statement::prepare::PreparedAction;

pub(super) async fn plan_prepared(
    planner: &mut Planner<'_>,
    action: PreparedAction,
    request: Request<'_>,
) -> Result<Planned> {
    if matches!(action, PreparedAction::Keep(..)) {
        check_room_for_definition(planner.catalog, &planner.executor.runtime)?;
    }
    let Some(parsed) = planner.catalog.apply_prepared(action)? else { return Ok(Planned::done()) };
    let mut statement = Statement::new(parsed, Arc::clone(&request.statement.text));
    statement.mode = request.statement.mode.clone();
    Box::pin(dispatch(planner, &statement, request.params)).await
}
