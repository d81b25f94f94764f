//! The restrictions of a session that shares its engine with others, such as a client of a server.

use std::sync::Arc;

use datafusion::execution::TaskContext;
use datafusion::execution::runtime_env::RuntimeEnv;

use super::Inner;
use super::attempt::Attempt;
use super::config::limit_sort_reservation;
use super::effect::Effect;
use super::session::Session;
use super::statement::Statement;
use crate::common::error::{Error, ErrorCode, ErrorKind, Result};
use crate::common::units::format_bytes;
use crate::exec::session_pool::SessionPool;
use crate::exec::spill::Frugal;
use crate::sql::macros::Macro;
use crate::sql::statement::prepare::Prepared;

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

impl Session {
    pub(super) fn memory_limit_bytes(&self) -> usize {
        let lowered = self.shared.lowered_memory.lock().as_ref().map(|(bytes, _)| *bytes);
        lowered.unwrap_or_else(|| self.shared.options.memory_within(&self.shared.engine))
    }

    /// Lowers the memory limit of the session, or restores it. No statement can raise it.
    pub(super) fn set_memory_limit(&self, bytes: Option<usize>, attempt: &Attempt) -> Result<()> {
        self.check_unrestricted("change memory_limit")?;
        let engine = &self.shared.engine;
        let most = self.shared.options.memory_within(engine);
        if bytes.is_some_and(|bytes| bytes > most) {
            let most = format_bytes(most as u64);
            return Err(Error::sql(format!("a statement cannot raise memory_limit above {most}"))
                .with_code(ErrorCode::InsufficientPrivilege)
                .hint("start swath with a higher --memory"));
        }
        attempt.commit()?;
        let lowered =
            |bytes| (bytes, SessionOptions::default().memory_bytes(bytes).environment(engine));
        *self.shared.lowered_memory.lock() = bytes.map(lowered);
        Ok(())
    }

    /// What plans are executed with.
    pub(super) fn task_context(&self) -> Arc<TaskContext> {
        let context = &self.shared.context;
        let (mut task, mut config) = (TaskContext::from(context), context.copied_config());
        if self.settings().frugal {
            config.set_extension(Arc::new(Frugal));
        }
        let lowered = self.shared.lowered_memory.lock().clone();
        if let Some((bytes, environment)) = lowered {
            limit_sort_reservation(config.options_mut(), bytes, self.thread_count());
            task = task.with_runtime(environment);
        }
        Arc::new(task.with_session_config(config))
    }

    pub(super) fn check_read_only(&self, statement: &Statement) -> Result<()> {
        if !self.shared.options.is_read_only || self.effect(statement) != Effect::Write {
            return Ok(());
        }
        Err(Error::sql("cannot run this statement in a read-only session")
            .with_code(ErrorCode::ReadOnlySession)
            .hint("to name a query for this session, use CREATE TEMP VIEW"))
    }

    /// Checks that a restricted session has room for another temporary view, macro, variable or
    /// prepared statement. No memory pool accounts for those.
    pub(super) fn check_room_for_definition(&self) -> Result<()> {
        if !self.shared.options.is_restricted {
            return Ok(());
        }
        let mut sizes: Vec<usize> = Vec::new();
        sizes.extend(self.shared.views.lock().values().map(|view| view.query.to_string().len()));
        sizes.extend(self.shared.macros.lock().values().map(Macro::text_len));
        sizes.extend(self.shared.prepared.lock().values().map(Prepared::text_len));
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

    /// Checks that the setting with this lower-case name may be changed.
    pub(super) fn check_setting_access(&self, name: &str) -> Result<()> {
        let is_locked = name == "swath.planning_limit"
            || name.starts_with("datafusion.") && name != "datafusion.execution.time_zone";
        match is_locked {
            true => self.check_unrestricted(&format!("change {name}")),
            false => Ok(()),
        }
    }

    pub(super) fn check_unrestricted(&self, action: &str) -> Result<()> {
        match self.shared.options.is_restricted {
            true => Err(Error::sql(format!("permission denied to {action}"))
                .with_code(ErrorCode::InsufficientPrivilege)),
            false => Ok(()),
        }
    }
}
