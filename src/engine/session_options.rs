//! The restrictions of a session that shares its engine with others, such as a client of a server.

use std::sync::Arc;

use datafusion::execution::runtime_env::RuntimeEnv;

use super::Inner;
use super::effect::Effect;
use super::session_catalog::SessionCatalog;
use super::session_runtime::SessionRuntime;
use super::statement::Statement;
use crate::common::error::{Error, ErrorCode, ErrorKind, Result};
use crate::common::units::format_bytes;
use crate::exec::session_pool::SessionPool;

const DEFINITIONS_MAX: usize = 1000;
const DEFINITION_BYTES_MAX: usize = 8_000_000;

/// What a session may do; see [`super::Engine::session_with`]. The default restricts nothing.
#[derive(Debug, Clone, Default)]
pub struct SessionOptions {
    pub(super) is_read_only: bool,
    pub(super) is_restricted: bool,
    memory_bytes: Option<usize>,
}

impl SessionOptions {
    /// Refuses every statement whose effect is [`Effect::Write`].
    #[must_use]
    pub fn read_only(mut self, is_on: bool) -> Self {
        self.is_read_only = is_on;
        self
    }

    /// Refuses what would affect the process or lift a limit: writing to stdout, and changing
    /// `swath.planning_limit` or any `datafusion.` setting other than the time zone. It also limits
    /// temporary views, macros, variables and prepared statements to 1,000 and 8 MB in all.
    #[must_use]
    pub fn restricted(mut self, is_on: bool) -> Self {
        self.is_restricted = is_on;
        self
    }

    /// Limits the memory of the session's running statements, within the limit of the engine.
    #[must_use]
    pub fn memory_bytes(mut self, bytes: usize) -> Self {
        self.memory_bytes = Some(bytes);
        self
    }

    pub(super) fn memory_within(&self, engine: &Inner) -> usize {
        self.memory_bytes.unwrap_or(usize::MAX).min(engine.options.memory_bytes())
    }

    pub(super) fn environment(&self, engine: &Inner) -> Arc<RuntimeEnv> {
        if self.memory_bytes.is_none() {
            return Arc::clone(&engine.environment);
        }
        let pool = SessionPool::new(self.memory_within(engine), &engine.environment.memory_pool);
        Arc::new(RuntimeEnv { memory_pool: Arc::new(pool), ..engine.environment.as_ref().clone() })
    }
}

pub(super) fn check_read_only(
    catalog: &SessionCatalog,
    runtime: &SessionRuntime,
    statement: &Statement,
) -> Result<()> {
    if !runtime.is_read_only() || catalog.effect(statement) != Effect::Write {
        return Ok(());
    }
    Err(Error::sql("cannot run this statement in a read-only session")
        .with_code(ErrorCode::ReadOnlySession)
        .hint("to name a query for this session, use CREATE TEMP VIEW"))
}

/// Checks that a restricted session has room for another temporary view, macro, variable or
/// prepared statement. No memory pool accounts for those.
pub(super) fn check_room_for_definition(
    catalog: &SessionCatalog,
    runtime: &SessionRuntime,
) -> Result<()> {
    if !runtime.options().is_restricted {
        return Ok(());
    }
    let sizes = catalog.definition_sizes();
    if sizes.len() < DEFINITIONS_MAX && sizes.iter().sum::<usize>() < DEFINITION_BYTES_MAX {
        return Ok(());
    }
    let limit = format!("{DEFINITIONS_MAX} or {}", format_bytes(DEFINITION_BYTES_MAX as u64));
    let message = format!(
        "too many temporary views, macros, variables and prepared statements (limit: {limit})"
    );
    Err(Error::new(ErrorKind::Limit, message)
        .hint("remove some with DROP, RESET VARIABLE or DEALLOCATE"))
}
