//! CREATE TABLE: in memory, in the catalog, or at a location.

use std::sync::Arc;

use swath_common::error::{Error, Result};
use swath_common::notes::NoteKind;
use swath_common::units::quote_literal;
use swath_optimizer::logical::tie_break;
use swath_sql::ast::build;
use swath_sql::binder::definition::{Definition, TableKind};
use swath_sql::binder::identifiers::{table_reference, view_key};
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::statement::copy::CopyTo;
use swath_sql::statement::create::{CreateTable, IfExists, is_generated};
use swath_sql::statement::declarations::Declarations;
use swath_sql::statement::table_names::as_location;
use swath_sql::types::assignment::check_width;
use swath_storage::catalog::Kind;
use swath_storage::load_record::LoadRecord;

use super::copy::PlannedWrite;
use super::identity;
use super::inherited_record::Inheritance;
use super::untyped_columns::untyped_entries;
use crate::catalog::ddl::{creates, stored_name};
use crate::catalog::memory_tables::TableDetails;
use crate::catalog::names::relation_key;
use crate::catalog::temporary_tables::shown_name;
use crate::planner::assignment::Conversion;
use crate::planner::destination::Destination;
use crate::planner::materialized_view::discard_view_store;
use crate::planner::{Planned, Planner, Request};
use crate::table::context::with_defaults;
use crate::table::create::NewTable;
use crate::table::files::check_not_generated;
#[cfg(feature = "delta")]
use crate::table::files::delta_create::create_empty;
use crate::table::memory::create_in_memory;
use crate::table::stored::create_stored;
use crate::write::Target;

pub(super) async fn create_table(
    planner: &mut Planner<'_>,
    table: &CreateTable,
    request: Request<'_>,
) -> Result<Planned> {
    if !identity::has_identity(planner.catalog, table) {
        return create_plain_table(planner, table, request).await;
    }
    let (mut table, mut sequences) = (table.clone(), Vec::new());
    let created = match identity::create_sequences(planner, &mut table, &mut sequences).await {
        Ok(()) => Box::pin(create_plain_table(planner, &table, request)).await,
        Err(error) => Err(error),
    };
    identity::drop_unused_sequences(planner, &sequences).await;
    created
}

async fn create_plain_table(
    planner: &mut Planner<'_>,
    table: &CreateTable,
    request: Request<'_>,
) -> Result<Planned> {
    let (catalog, declared) = (planner.catalog, declarations_of(planner, table, request)?);
    if let Some(copy) = table.as_copy()? {
        return create_files(planner, table, &copy, declared, request).await;
    }
    if let Some(name) = as_location(&table.name).filter(|_| !table.is_select_into) {
        let directory = quote_literal(&format!("{name}/"));
        let message = format!(
            "this creates a table named {}, not files; for a directory, write {directory}",
            build::name(name)
        );
        planner.executor.notes.add(NoteKind::Layout, message);
    }
    let name = table_reference(&table.name)?;
    let key = relation_key(&name);
    // Only a view that is declared TEMP may hide a table.
    let has_view = catalog.temporary_view(&key).is_some_and(|view| !view.is_temporary);
    let (kind, existing) = match catalog.has_catalog() && !table.is_temporary {
        true => (
            TableKind::Catalog,
            catalog.relation_kind(&stored_name(&name)?.to_string().to_lowercase()),
        ),
        // A temporary table hides a stored one.
        false if catalog.is_stored(&name) => (TableKind::Memory, None),
        false if has_view => (TableKind::Memory, catalog.kind_for(Kind::Table, &key)),
        false => {
            (TableKind::Memory, catalog.context().table_exist(name.clone())?.then_some(Kind::Table))
        }
    };
    let shown = shown_name(&table.name);
    if !creates(table.if_exists, Kind::Table, &shown, existing)? {
        return Ok(Planned::done());
    }
    let (new, inputs) = Inheritance::find(planner, async |planner| {
        plan_table(planner, table, (shown, kind), declared, request).await
    })
    .await?;
    let inputs = inputs.for_rows(new.rows.as_ref());
    let mut load_record =
        inputs.map(|it| it.for_new_table(planner, &key)).transpose()?.unwrap_or_default();
    let untyped = LoadRecord { columns: untyped_entries(planner), ..LoadRecord::default() };
    load_record.extend(untyped.encode(usize::MAX));
    if kind == TableKind::Catalog {
        create_stored(planner, &name, new, table.if_exists, &load_record).await?.commit().await?;
        catalog.drop_session_relation(&key)?;
    } else {
        let details = TableDetails {
            is_temporary: table.is_temporary,
            load_record,
            ..TableDetails::default()
        };
        create_in_memory(planner, name, new, details).await?.commit().await?;
        if has_view && catalog.remove_view(&key).is_some_and(|view| view.is_materialized) {
            discard_view_store(catalog, &planner.executor.runtime, &key);
        }
    }
    if table.if_exists == IfExists::Replace && !table.is_temporary {
        catalog.drop_hiding_table(&view_key(&table.name))?;
    }
    Ok(Planned::done())
}

fn declarations_of(
    planner: &Planner<'_>,
    table: &CreateTable,
    request: Request<'_>,
) -> Result<Declarations> {
    let definition = CreateTable { query: None, ..table.clone() };
    let mut definition = SqlStatement::CreateTable(Box::new(definition));
    // Later statements have other parameters.
    planner.resolver().bind_params(&mut definition, request.params)?;
    let SqlStatement::CreateTable(definition) = definition else {
        return Err(Error::internal("expected CREATE TABLE"));
    };
    let mut declared = Declarations::from_sql(&definition, &planner.executor.notes)?;
    planner.catalog.pin_sequences(&mut declared)?;
    Ok(declared)
}

async fn plan_table(
    planner: &mut Planner<'_>,
    table: &CreateTable,
    (name, kind): (String, TableKind),
    declared: Declarations,
    request: Request<'_>,
) -> Result<NewTable> {
    let has_generated = table.columns.iter().any(is_generated);
    if has_generated && table.query.is_some() {
        return Err(Error::unsupported("CREATE TABLE with a generated column and a query")
            .hint("create the table, and then use INSERT"));
    }
    let mut planned = CreateTable { constraints: Vec::new(), ..table.clone() };
    planned.columns.iter_mut().for_each(|column| column.options.clear());
    let inserted = planned.query.take_if(|_| !table.columns.is_empty());
    let has_rows = planned.query.is_some();
    // The types of generated columns are those of their expressions.
    planned.query = planned.query.or_else(|| has_generated.then(|| table.select_no_rows().into()));
    let (planned, in_order) =
        (SqlStatement::CreateTable(planned.into()), planner.keeps_new_order(kind));
    let new = planner.plan_for(Destination::NewTable, &planned, request, async |planner, bound| {
        let (plan, types) = planner.logical_with_types(&bound.statement).await?;
        let query = tie_break::break_ties(plan.inputs()[0].clone(), planner.ties)?;
        let rows = if has_rows { Some(planner.runnable(&query, in_order).await?) } else { None };
        let schema = rows.as_ref().map_or(Arc::clone(query.schema().inner()), |it| it.schema());
        Ok(NewTable::new(name.clone(), kind, (&schema, &types), declared.clone(), rows))
    });
    let NewTable { definition, rows } = new.await?;
    let definition = with_defaults(planner, definition).await?;
    let Some(query) = inserted.map(SqlStatement::Query) else {
        return Ok(NewTable { definition, rows });
    };
    let rows = planner.plan_for(Destination::Table, &query, request, async |planner, bound| {
        let (rows, all) =
            (planner.bind_plan(&bound.statement).await?, definition.assignable_columns());
        check_width(rows.plan.schema().fields().len(), all.len())?;
        let rows = planner.assign(rows, &definition, &all, Conversion::Cast)?;
        planner.runnable(&rows, in_order).await
    });
    let rows = Some(rows.await?);
    Ok(NewTable { definition, rows })
}

async fn create_files(
    planner: &mut Planner<'_>,
    table: &CreateTable,
    copy: &CopyTo,
    declared: Declarations,
    request: Request<'_>,
) -> Result<Planned> {
    check_not_generated(&declared)?;
    #[cfg(feature = "delta")]
    let written = |count| Planned { is_written: true, ..Planned::from_batch(count) };
    let replaces = table.if_exists == IfExists::Replace;
    let mut target = Target::from_copy(&copy.target, &copy.options, &planner.executor.storage)?;
    #[cfg(feature = "delta")]
    if let Some(write) = target.as_delta().filter(|_| table.delta_keys.is_some()) {
        let existing = write.table.version().map(|_| Kind::Table);
        if !creates(table.if_exists, Kind::Table, &target.shown(), existing)? {
            return crate::write::writer::counted(0).map(written);
        }
    }
    target.check_free(replaces || table.delta_keys.is_some())?;
    #[cfg(feature = "delta")]
    target.configure_delta(
        planner.catalog.time_zone(),
        replaces.then_some(&copy.options.partition_by[..]),
    );
    let target = (target, Destination::NewTable);
    let mut write = PlannedWrite::copy(planner, &copy.query, target, None, request).await?;
    let definition =
        Definition::new(write.target.shown(), TableKind::Files, &write.schema, &[], declared);
    #[cfg(feature = "delta")]
    if table.delta_keys.is_some() && table.query.is_none() {
        return Box::pin(create_empty(planner, write.target, definition)).await.map(written);
    }
    if let Some(text) = definition.declared.to_text(&write.schema)? {
        with_defaults(planner, definition).await?;
        write.target.set_declarations(text)?;
    }
    write.run(planner).await
}
