//! The restrictions of a session that shares its engine with others, such as a client of a server.

use std::sync::Arc;

use datafusion::execution::runtime_env::RuntimeEnv;
use swath_exec::session_pool::SessionPool;

use super::shared::Inner;

/// What a session may do; see [`crate::Engine::session_with`]. The default restricts nothing.
#[derive(Debug, Clone, Default)]
pub struct SessionOptions {
    pub(crate) is_read_only: bool,
    pub(crate) is_restricted: bool,
    pub(crate) infers_common_types: bool,
    memory_bytes: Option<usize>,
}

impl SessionOptions {
    /// Rejects every statement whose effect is [`crate::Effect::Write`].
    #[must_use]
    pub fn read_only(mut self, is_on: bool) -> Self {
        self.is_read_only = is_on;
        self
    }

    /// Rejects what would affect the process or lift a limit: writing to stdout, and changing
    /// `swath.planning_limit` or any `datafusion.` setting other than the time zone. It also limits
    /// temporary views, macros, variables and prepared statements to 1,000 and 8 MB in all.
    #[must_use]
    pub fn restricted(mut self, is_on: bool) -> Self {
        self.is_restricted = is_on;
        self
    }

    /// Also gives a parameter the type of the values beside it, as in `coalesce($1, price)`.
    #[must_use]
    pub fn infer_common_types(mut self, is_on: bool) -> Self {
        self.infers_common_types = is_on;
        self
    }

    /// Limits the memory of the session's running statements, within the limit of the engine.
    #[must_use]
    pub fn memory_bytes(mut self, bytes: usize) -> Self {
        self.memory_bytes = Some(bytes);
        self
    }

    pub(crate) fn memory_within(&self, engine: &Inner) -> usize {
        self.memory_bytes.unwrap_or(usize::MAX).min(engine.options.memory_bytes())
    }

    pub(crate) fn environment(&self, engine: &Inner) -> Arc<RuntimeEnv> {
        if self.memory_bytes.is_none() {
            return Arc::clone(&engine.environment);
        }
        let pool = SessionPool::new(self.memory_within(engine), &engine.environment.memory_pool);
        Arc::new(RuntimeEnv { memory_pool: Arc::new(pool), ..engine.environment.as_ref().clone() })
    }
}
