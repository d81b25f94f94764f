//! Classification of statements by what they can change.
//!
//! Read-only sessions depend on it, so a statement that is not known to be harmless is a write.

use swath_sql::statement::delegated::DelegatedKind;
use swath_sql::statement::prepare::PreparedAction;
use swath_sql::statement::{ObjectKind, Statement as SqlStatement};

use super::macros::dropped_macros;
use crate::catalog::session_catalog::SessionCatalog;

/// What a statement can change; see [`crate::Session::effect`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Effect {
    /// Nothing, apart from caches.
    Read,
    /// A setting, a secret, a variable, a prepared statement, an attached database or the transaction of the
    /// session.
    Setting,
    /// A temporary view or macro.
    Temporary,
    /// Files, tables or the catalog.
    Write,
}

pub(crate) fn effect_of(catalog: &SessionCatalog, statement: &SqlStatement) -> Effect {
    let unless_stored =
        |is_temporary: bool| if is_temporary { Effect::Temporary } else { Effect::Write };
    match statement {
        SqlStatement::Prepared(PreparedAction::Run(..)) => {
            // Otherwise the statement fails.
            let executed = catalog.find_executed(statement);
            executed.map_or(Effect::Read, |it| effect_of(catalog, &it.statement))
        }
        // EXPLAIN runs only the queries of a write.
        SqlStatement::Analyze(_)
        | SqlStatement::Explain(_)
        | SqlStatement::NoEffect(_)
        | SqlStatement::Query(_)
        | SqlStatement::Summarize(_) => Effect::Read,
        SqlStatement::Maintenance(maintenance) if maintenance.command.only_reads() => Effect::Read,
        _ if statement.only_inspects() => Effect::Read,
        SqlStatement::Attachment(_)
        | SqlStatement::Prepared(_)
        | SqlStatement::ResetVariable(_)
        | SqlStatement::Secret(_)
        | SqlStatement::Set(..)
        | SqlStatement::SetVariable(..)
        | SqlStatement::Transaction(_) => Effect::Setting,
        SqlStatement::Delegated(delegated) if delegated.kind == DelegatedKind::Set => {
            Effect::Setting
        }
        SqlStatement::CreateMacro(create) => unless_stored(create.is_temporary),
        SqlStatement::CreateView(view) => unless_stored(view.is_temporary && !view.is_materialized),
        SqlStatement::Drop(drop) if matches!(drop.kind, ObjectKind::Macro | ObjectKind::Type) => {
            unless_stored(dropped_macros(drop).all(|name| catalog.has_temporary_macro(&name)))
        }
        SqlStatement::Drop(drop) if drop.kind == ObjectKind::View => {
            unless_stored(drop.names.iter().map(|name| catalog.resolve_key(name)).all(|key| {
                catalog.has_temporary_view(&key)
                    || drop.if_exists && catalog.relation_kind(&key).is_none()
            }))
        }
        _ => Effect::Write,
    }
}
