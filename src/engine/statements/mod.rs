//! Statement dispatch: one handler per statement kind.
//!
//! Handlers that need the rows of a query share the pipeline in `engine::planner`.

mod alter;
mod alteration;
mod analyze;
mod append_check;
pub(super) mod change;
pub(crate) mod copy;
pub(super) mod describe;
pub(super) mod dml;
mod drop_relations;
mod explain;
mod insert;
pub(super) mod macros;
mod maintain;
mod prepare;
mod query;
pub(super) mod set;
pub(super) mod show;
mod summarize;
mod view;

use datafusion::sql::parser::Statement as DfStatement;
use datafusion::sql::sqlparser::ast::{
    ObjectName, ObjectType, SchemaName, Statement as SqlStatement,
};

use self::alter::{create_index, drop_index, plan_alter_table, set_comment};
use self::analyze::plan_analyze;
use self::change::{is_checked_insert, plan_change};
use self::copy::plan_copy;
use self::describe::plan_description;
use self::drop_relations::{drop_relations, drops_relations};
use self::explain::plan_explain;
use self::insert::{plan_insert, targets_files};
use self::macros::{create_macro, drop_macros, drops_macros};
use self::prepare::plan_prepared;
use self::query::plan_with_datafusion;
use self::set::change_setting;
use self::show::{plan_show, show_tables};
use self::summarize::plan_summarize;
use self::view::create_view;
use super::materialized_view::{plan_refresh, refresh_view};
use super::params::Params;
use super::planner::{Planned, Planner, Request};
use super::session_options::check_read_only;
use super::statement::{Mode, Statement};
use super::stored::rows::{insert_stored, stored_target};
use super::stored::schemas::{create_schema, drop_schema};
use super::stored::sequences::{create_sequence, drop_sequences};
use super::stored::{enter_catalog, lock_written_table};
use crate::common::error::{Error, Result};
use crate::common::notes::NoteKind;
use crate::sql::binder::identifiers;
use crate::sql::statement::leading_with::skip_with;
use crate::sql::statement::maintain::Command;
use crate::sql::statement::{external_table, no_effect, refresh};

/// Plans a statement. One that only changes the session also takes effect here.
pub(super) async fn dispatch(
    planner: &mut Planner<'_>,
    statement: &Statement,
    params: &Params,
) -> Result<Planned> {
    let request = Request { statement, params };
    // First, because everything below may take effect or wait for a lock.
    if let Mode::Describe(types) = &statement.mode {
        return Box::pin(plan_description(planner, request, types)).await;
    }
    if let Some(action) = crate::sql::statement::prepare::action(&statement.parsed) {
        return plan_prepared(planner, action, request).await;
    }
    enter_catalog(planner.catalog, &mut planner.executor)?;
    let mut resolved = Box::new(statement.clone());
    planner.resolver().bind_locations(&mut resolved.parsed, params)?;
    planner.catalog.resolve_names(&mut resolved.parsed)?;
    let statement = &*resolved;
    let request = Request { statement, params };
    let sql = match &statement.parsed {
        DfStatement::Statement(sql) => Some(sql.as_ref()),
        _ => None,
    };
    if let Some(note) = sql.and_then(no_effect::note_for) {
        planner.executor.notes.add(NoteKind::NoEffect, note);
        return Ok(Planned::done());
    }
    // Before a table is locked, and again because the effect depends on the latest catalog.
    check_read_only(planner.catalog, &planner.executor.runtime, statement)?;
    let _table_lock = lock_written_table(planner.catalog, &mut planner.executor, sql).await?;
    check_read_only(planner.catalog, &planner.executor.runtime, statement)?;
    planner.catalog.check_directory_table(sql)?;
    if let Some(refresh) = &statement.refresh {
        return plan_refresh(planner, refresh, request).await;
    }
    if let Some((command, args)) = Command::of(&statement.parsed) {
        return Box::pin(maintain::plan_maintenance(planner, command, &args, request)).await;
    }
    #[cfg(feature = "delta")]
    if Box::pin(maintain::alter_delta_table(planner, request)).await? {
        return Ok(Planned::done());
    }
    if let Some(view) = refresh::refreshed_view(&statement.parsed) {
        return refresh_view(planner, &planner.catalog.resolve_key(&view)).await;
    }
    if let Some((DfStatement::CopyTo(copy), may_replace)) =
        crate::sql::statement::copy::from_create_table(&statement.parsed)?
    {
        return plan_copy(planner, &copy, may_replace, request).await;
    }
    let mut parsed = match &statement.parsed {
        DfStatement::CopyTo(copy) => return plan_copy(planner, copy, true, request).await,
        DfStatement::Explain(explain) => {
            return plan_explain(planner, explain.clone(), request).await;
        }
        DfStatement::CreateExternalTable(table) => external_table::as_view(table)?,
        other => other.clone(),
    };
    if let Some((setting, value)) = set::changed_setting(&parsed) {
        return Box::pin(change_setting(
            planner.catalog,
            &planner.executor,
            setting,
            value.as_deref(),
        ))
        .await;
    }
    planner.catalog.resolve_table_case(&mut parsed);
    if let Some(sql) = identifiers::sql_of(&parsed).filter(|_| !statement.summarize)
        && changes_rows(planner, sql).await?
    {
        return Box::pin(plan_change(planner, sql, request)).await;
    }
    match identifiers::sql_of(&parsed) {
        _ if statement.summarize => plan_summarize(planner, parsed, request).await,
        Some(SqlStatement::Insert(insert)) if targets_files(planner.resolver(), insert) => {
            plan_insert(planner, insert, request).await
        }
        Some(SqlStatement::Insert(insert))
            if let Some(table) = stored_target(planner.catalog, insert)? =>
        {
            insert_stored(planner, insert.clone(), &table, request).await
        }
        Some(SqlStatement::AlterTable(_)) => plan_alter_table(planner, parsed, request).await,
        Some(SqlStatement::Comment { object_type, object_name, comment, .. }) => {
            Box::pin(set_comment(planner, object_type, object_name, comment.clone(), request)).await
        }
        Some(SqlStatement::CreateIndex(index)) => {
            Box::pin(create_index(planner, index, request)).await
        }
        Some(SqlStatement::Drop { object_type: ObjectType::Index, names, .. }) => {
            Box::pin(drop_index(planner, names, request)).await
        }
        Some(sql @ SqlStatement::CreateSequence { .. }) => create_sequence(planner, sql).await,
        Some(SqlStatement::Drop {
            object_type: ObjectType::Sequence, names, if_exists, ..
        }) => drop_sequences(planner, names, *if_exists).await,
        Some(SqlStatement::CreateView(_)) => create_view(planner, parsed, request).await,
        Some(sql) if drops_relations(planner.catalog, sql) => drop_relations(planner, sql),
        Some(SqlStatement::Analyze(analyze)) => Box::pin(plan_analyze(planner, analyze)).await,
        Some(SqlStatement::CreateMacro { .. } | SqlStatement::CreateFunction(_)) => {
            create_macro(planner, parsed, request).await
        }
        Some(SqlStatement::DropFunction(drop)) if drops_macros(planner.catalog, drop) => {
            drop_macros(planner.catalog, &planner.executor, drop)
        }
        Some(SqlStatement::CreateSchema { clone: Some(_), .. }) => {
            Err(Error::unsupported("CREATE SCHEMA with CLONE"))
        }
        Some(SqlStatement::CreateSchema { schema_name, if_not_exists, .. })
            if !planner.catalog.is_foreign_schema(&new_schema_name(schema_name)) =>
        {
            create_schema(
                planner.catalog,
                &planner.executor,
                &new_schema_name(schema_name),
                *if_not_exists,
            )
        }
        Some(SqlStatement::Drop {
            object_type: ObjectType::Schema,
            names,
            if_exists,
            cascade,
            ..
        }) if names.len() == 1 && !planner.catalog.is_foreign_schema(&names[0]) => {
            drop_schema(planner.catalog, &planner.executor, &names[0], *if_exists, *cascade)
        }
        Some(SqlStatement::ShowTables { .. }) => show_tables(planner.catalog),
        Some(SqlStatement::ShowVariable { .. } | SqlStatement::ShowCreate { .. }) => {
            plan_show(planner, parsed, request).await
        }
        _ => plan_with_datafusion(planner, parsed, request).await,
    }
}

/// Whether a statement is one for `change`.
async fn changes_rows(planner: &Planner<'_>, statement: &SqlStatement) -> Result<bool> {
    use SqlStatement::{Delete, Insert, Merge, Truncate, Update};
    match skip_with(statement) {
        Insert(insert) if !targets_files(planner.resolver(), insert) => {
            is_checked_insert(planner.catalog, insert).await
        }
        other => Ok(matches!(other, Delete(_) | Merge(_) | Truncate(_) | Update(_))),
    }
}

fn new_schema_name(name: &SchemaName) -> ObjectName {
    match name {
        SchemaName::Simple(name) | SchemaName::NamedAuthorization(name, _) => name.clone(),
        SchemaName::UnnamedAuthorization(owner) => owner.clone().into(),
    }
}
