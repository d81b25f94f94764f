//! Classification of statements by what they can change.
//!
//! Read-only sessions depend on it, so a statement that is not known to be harmless is a write.

use datafusion::sql::parser::Statement as DfStatement;
use datafusion::sql::sqlparser::ast::{ObjectType, Statement as SqlStatement};

use super::session::Session;
use super::session_catalog::SessionCatalog;
use super::statement::Statement;
use super::statements::describe::only_inspects;
use super::statements::macros::dropped_names;
use crate::sql::ast::visit::contains_write;
use crate::sql::macros::is_variable;
use crate::sql::parser::with_stack;
use crate::sql::statement::maintain::Command;
use crate::sql::statement::no_effect;
use crate::sql::statement::prepare::{self, PreparedAction};

/// What a statement can change; see [`Session::effect`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Effect {
    /// Nothing, apart from caches.
    Read,
    /// A setting, a variable or a prepared statement of the session.
    Setting,
    /// A temporary view or macro.
    Temporary,
    /// Files, tables or the catalog.
    Write,
}

impl Session {
    /// Refuses writes and `nextval` in the statements that start while this is on. Switching it off
    /// does not lift [`crate::SessionOptions::read_only`].
    pub fn set_read_only(&self, is_on: bool) {
        self.runtime.set_read_only(is_on);
    }

    /// Limits how long a write waits for each lock on a local table. By default there is no limit.
    pub fn set_lock_timeout(&self, timeout: Option<std::time::Duration>) {
        *self.runtime.lock_timeout.lock() = timeout;
    }

    /// What a statement would change if it ran now.
    pub fn effect(&self, statement: &Statement) -> Effect {
        self.catalog.effect(statement)
    }
}

impl SessionCatalog {
    pub(super) fn effect(&self, statement: &Statement) -> Effect {
        with_stack(|| self.classify(&statement.parsed))
    }

    fn classify(&self, statement: &DfStatement) -> Effect {
        let sql = match statement {
            DfStatement::Statement(sql) => sql.as_ref(),
            DfStatement::Reset(_) => return Effect::Setting,
            DfStatement::Explain(explain) => {
                let mut explained = explain.statement.as_ref().clone();
                // A write is explained by its query. If it has none, the statement fails.
                return match crate::explain::unwrap_write_statement(&mut explained) {
                    Ok(_) => self.classify(&explained),
                    Err(_) => Effect::Read,
                };
            }
            DfStatement::CopyTo(_) | DfStatement::CreateExternalTable(_) => return Effect::Write,
        };
        match prepare::action(statement) {
            Some(action @ PreparedAction::Run(..)) => {
                let prepared = self.apply_prepared(action);
                // Otherwise the statement fails.
                return prepared.ok().flatten().map_or(Effect::Read, |run| self.classify(&run));
            }
            Some(_) => return Effect::Setting,
            None => {}
        }
        match sql {
            SqlStatement::Query(query) if !contains_write(query) => Effect::Read,
            _ if let Some((Command::ShowProperties | Command::VacuumDryRun, _)) =
                Command::of(statement) =>
            {
                Effect::Read
            }
            _ if only_inspects(statement) || no_effect::note_for(sql).is_some() => Effect::Read,
            SqlStatement::Analyze(_) => Effect::Read,
            SqlStatement::Set(_) | SqlStatement::Use(_) => Effect::Setting,
            SqlStatement::CreateMacro { name, .. } if is_variable(&name.to_string()) => {
                Effect::Setting
            }
            SqlStatement::DropFunction(drop)
                if dropped_names(drop).all(|name| is_variable(&name)) =>
            {
                Effect::Setting
            }
            SqlStatement::CreateMacro { temporary: true, .. } => Effect::Temporary,
            SqlStatement::CreateFunction(function) if function.temporary => Effect::Temporary,
            SqlStatement::CreateView(view) if view.temporary && !view.materialized => {
                Effect::Temporary
            }
            SqlStatement::DropFunction(drop)
                if dropped_names(drop).all(|name| self.has_own_macro(&name)) =>
            {
                Effect::Temporary
            }
            SqlStatement::Drop { object_type: ObjectType::View, names, if_exists, .. }
                if names.iter().map(|name| self.resolve_key(name)).all(|name| {
                    self.has_temporary_view(&name)
                        || *if_exists && self.relation_kind(&name).is_none()
                }) =>
            {
                Effect::Temporary
            }
            _ => Effect::Write,
        }
    }
}
