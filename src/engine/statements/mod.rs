//! Statement dispatch: one handler for each kind of statement.

mod access;
mod alter;
mod attach;
mod change;
mod client_checks;
mod commit;
mod copy;
mod create_table;
pub(super) mod describe;
mod drop_relations;
pub(super) mod effect;
mod explain;
mod export;
mod find_table;
mod identity;
mod import;
mod inherited_record;
mod isolation;
mod key_conflicts;
mod load;
mod macros;
pub(crate) mod maintain;
mod open_change;
mod outcome;
mod query;
mod schemas;
mod secrets;
mod sequences;
pub(super) mod set;
mod show;
mod stored_definitions;
mod summarize;
mod table_context;
pub(super) mod transaction;
mod untyped_columns;
mod validate;
mod view;

use std::sync::Arc;

use swath_common::error::{Error, Result};
use swath_common::notes::NoteKind;
use swath_sql::ast::Query;
use swath_sql::locations::external_table;
use swath_sql::params::Params;
use swath_sql::statement::delegated::Delegated;
use swath_sql::statement::prepare::PreparedAction;
use swath_sql::statement::{Dependents, DropObjects, ObjectKind, Statement as SqlStatement};

use self::access::Access;
use super::catalog::session_catalog::check_room_for_definition;
use super::catalog::stored::{enter_catalog, lock_table};
use super::planner::materialized_view::{plan_refresh, refresh_view};
use super::planner::statement::{Mode, Statement};
use super::planner::{Planned, Planner, Request};
use super::write::immediate::report_immediate_write;

/// Plans a statement. One that writes, or changes the session, also takes effect here.
pub(super) async fn dispatch(
    planner: &mut Planner<'_>,
    statement: &Statement,
    params: &Params,
) -> Result<Planned> {
    let planned = dispatch_with_locks(planner, statement, params).await;
    if planned.is_err() {
        Box::pin(untyped_columns::run_required_alteration(planner)).await?;
    }
    planned
}

async fn dispatch_with_locks(
    planner: &mut Planner<'_>,
    statement: &Statement,
    params: &Params,
) -> Result<Planned> {
    let request = Request { statement, params };
    // First, because everything below may take effect or wait for a lock.
    if let Mode::Describe(types) = &statement.mode {
        return Box::pin(describe::plan_description(planner, request, types)).await;
    }
    client_checks::install(planner, statement);
    if let SqlStatement::Prepared(action) = &statement.parsed {
        return Box::pin(plan_prepared(planner, action, request)).await;
    }
    if let SqlStatement::Transaction(control) = &statement.parsed {
        return Box::pin(transaction::run_control(planner, control)).await;
    }
    // Each of its nested statements takes its own locks, and is isolated by itself.
    if let SqlStatement::ImportDatabase(directory) = &statement.parsed {
        Access::resolve(planner, &mut statement.parsed.clone())?;
        return Box::pin(import::import_database(planner, directory)).await;
    }
    if let SqlStatement::ExportDatabase(export) = &statement.parsed {
        Access::resolve(planner, &mut statement.parsed.clone())?;
        return Box::pin(export::export_database(planner, export)).await;
    }
    enter_catalog(planner.catalog, &mut planner.executor)?;
    let mut statement = Box::new(statement.clone());
    if statement.may_have_parameters() {
        planner.resolver().bind_locations(&mut statement.parsed, params)?;
    }
    let access = Access::resolve(planner, &mut statement.parsed)?;
    client_checks::check_lost_update(planner, &access)?;
    let _table_lock = match access.stored_key() {
        Some(key) => Some(lock_table(planner.catalog, &mut planner.executor, key).await?),
        None => None,
    };
    let isolated = isolation::begin_statement(planner, &access)?;
    let request = Request { statement: &statement, params };
    if let Some(refresh) = &statement.refresh {
        return Box::pin(plan_refresh(planner, refresh, request)).await;
    }
    let is_immediate = transaction::is_immediate_write(planner, &access).await?;
    let sequences = if access.may_drop_defaults() {
        Box::pin(identity::find_used_sequences(planner.catalog)).await
    } else {
        Vec::new()
    };
    let planned = run_handler(planner, request).await?;
    isolated.map_or(Ok(()), |it| it.finish(planner, &planned))?;
    if !sequences.is_empty() {
        Box::pin(identity::drop_unused_sequences(planner, &sequences)).await;
    }
    if is_immediate {
        report_immediate_write(planner);
    }
    if let Some(outcome) = outcome::describe_outcome(&statement.parsed, &planned) {
        planner.executor.notes.set_outcome(outcome);
    }
    Ok(planned)
}

/// The handlers are boxed, so that a statement does not allocate and copy the largest of their
/// futures.
async fn run_handler(planner: &mut Planner<'_>, request: Request<'_>) -> Result<Planned> {
    let (catalog, statement) = (planner.catalog, &request.statement.parsed);
    match statement {
        SqlStatement::Query(_) | SqlStatement::Describe(_) | SqlStatement::Delegated(_) => {
            Box::pin(query::plan_query(planner, statement, request)).await
        }
        SqlStatement::Summarize(query) => {
            Box::pin(summarize::plan_summarize(planner, query, request)).await
        }
        SqlStatement::Explain(explain) => {
            Box::pin(explain::plan_explain(planner, explain, request)).await
        }
        SqlStatement::Change(change) => {
            Box::pin(open_change::run_change(planner, change, request)).await
        }
        SqlStatement::CopyTo(copy) => Box::pin(copy::run_copy(planner, copy, request)).await,
        SqlStatement::CopyInto(copy) => Box::pin(load::run_load(planner, copy, request)).await,
        SqlStatement::CreateTable(table) => {
            Box::pin(create_table::create_table(planner, table, request)).await
        }
        SqlStatement::CreateExternalTable(table) => {
            Box::pin(view::create_view(planner, &external_table::as_view(table)?, request)).await
        }
        SqlStatement::CreateView(view) => Box::pin(view::create_view(planner, view, request)).await,
        SqlStatement::CreateMacro(create) => macros::create_macro(planner, create, request),
        SqlStatement::CreateType(create) => {
            Box::pin(macros::create_type(planner, create, request)).await
        }
        SqlStatement::CreateSequence(create) => {
            Box::pin(sequences::create_sequence(planner, create, false)).await
        }
        SqlStatement::CreateIndex(index) => Box::pin(alter::create_index(planner, index)).await,
        SqlStatement::CreateSchema { name, if_not_exists } if catalog.is_foreign_schema(name) => {
            Box::pin(query::plan_query(
                planner,
                &Delegated::create_schema(name.clone(), *if_not_exists),
                request,
            ))
            .await
        }
        SqlStatement::CreateSchema { name, if_not_exists } => {
            schemas::create_schema(catalog, &planner.executor, name, *if_not_exists)
        }
        SqlStatement::AlterTable(_) => Box::pin(alter::alter_table(planner, request)).await,
        SqlStatement::Rename(rename) => alter::rename(planner, rename),
        SqlStatement::Comment(comment) => Box::pin(alter::set_comment(planner, comment)).await,
        SqlStatement::Drop(drop) => Box::pin(drop_objects(planner, drop, request)).await,
        SqlStatement::Set(setting, value) => {
            Box::pin(set::change_setting(catalog, &planner.executor, *setting, value.as_deref()))
                .await
        }
        SqlStatement::Secret(action) => secrets::change_secrets(&planner.executor, action),
        SqlStatement::SetVariable(name, value) => {
            Box::pin(macros::set_variable(planner, name, value, request)).await
        }
        SqlStatement::ResetVariable(name) => macros::reset_variable(planner, name),
        SqlStatement::Show(name) => Box::pin(show::show(planner, name, request)).await,
        SqlStatement::ShowCreate(name) => Box::pin(show::show_create(planner, name, request)).await,
        SqlStatement::ShowTables => show::show_tables(catalog),
        SqlStatement::ShowTablesIn(name) => Box::pin(show::show_tables_in(planner, name)).await,
        SqlStatement::Attachment(action) => Box::pin(attach::run_attachment(planner, action)).await,
        SqlStatement::Prepared(action) => Box::pin(plan_prepared(planner, action, request)).await,
        // Statistics are read when a query is planned, so this only checks the names.
        SqlStatement::Analyze(query) => {
            if let Some(query) = query {
                Box::pin(view::check_query(planner, Query::clone(query))).await?;
            }
            Ok(Planned::done())
        }
        SqlStatement::RefreshView(name) => {
            Box::pin(refresh_view(planner, &catalog.resolve_key(name))).await
        }
        SqlStatement::Maintenance(maintenance) => {
            Box::pin(maintain::plan_maintenance(planner, maintenance, request)).await
        }
        SqlStatement::Declared(_)
        | SqlStatement::ExportDatabase(_)
        | SqlStatement::ImportDatabase(_)
        | SqlStatement::Transaction(_) => Err(Error::internal("the statement has no handler")),
        SqlStatement::NoEffect(note) => {
            planner.executor.notes.add(NoteKind::NoEffect, note.clone());
            Ok(Planned::done())
        }
    }
}

async fn drop_objects(
    planner: &mut Planner<'_>,
    drop: &DropObjects,
    request: Request<'_>,
) -> Result<Planned> {
    let catalog = planner.catalog;
    match (drop.kind, &drop.names[..]) {
        (ObjectKind::Table | ObjectKind::TemporaryTable | ObjectKind::View, _) => {
            drop_relations::drop_relations(planner, drop)
        }
        (ObjectKind::Index, names) => alter::drop_index(planner, names).await,
        (ObjectKind::Sequence, names) => {
            sequences::drop_sequences(planner, names, drop.if_exists).await
        }
        (ObjectKind::Schema, [name]) if !catalog.is_foreign_schema(name) => {
            let cascades = drop.dependents == Dependents::Cascade;
            schemas::drop_schema(catalog, &planner.executor, name, drop.if_exists, cascades).await
        }
        (ObjectKind::Macro | ObjectKind::Type, _) if macros::drops_macros(catalog, drop) => {
            macros::drop_macros(catalog, &planner.executor, drop)
        }
        // A function of the program, or a schema of another database.
        (ObjectKind::Macro | ObjectKind::Schema | ObjectKind::Type, _) => {
            query::plan_query(planner, &Delegated::drop(drop), request).await
        }
    }
}

/// PREPARE, EXECUTE and DEALLOCATE.
async fn plan_prepared(
    planner: &mut Planner<'_>,
    action: &PreparedAction,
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
