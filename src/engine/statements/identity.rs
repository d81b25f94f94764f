//! SERIAL and identity columns. Each is a column whose default draws from a sequence of its own,
//! and that sequence is dropped once no default uses it.

use std::collections::HashSet;

use datafusion::common::TableReference;
use swath_common::error::{Error, Result};
use swath_sql::ast::visit::has;
use swath_sql::ast::{ObjectName, build};
use swath_sql::binder::identifiers::{normalize, table_reference};
use swath_sql::macros::type_key;
use swath_sql::statement::create::{CreateSequence, CreateTable, IfExists};
use swath_sql::statement::declarations::Declarations;
use swath_sql::statement::identity;
use swath_sql::statement::table_names::as_location;

use super::sequences::{create_sequence, drop_sequences};
use crate::catalog::memory_tables::all_declarations;
use crate::catalog::names::{DEFAULT_SCHEMA, qualified_name, relation_key};
use crate::catalog::session_catalog::SessionCatalog;
use crate::catalog::temporary_tables::HIDING_SCHEMA;
use crate::planner::Planner;

fn has_type(catalog: &SessionCatalog, name: &str) -> bool {
    catalog.has_temporary_macro(&type_key(name)) || catalog.has_stored_macro(&type_key(name))
}

pub(super) fn has_identity(catalog: &SessionCatalog, table: &CreateTable) -> bool {
    identity::has_identity(table, &|name| has_type(catalog, name))
}

/// Turns the identity columns of a table into plain ones, and creates their sequences. Their names
/// are added to `created`.
pub(super) async fn create_sequences(
    planner: &Planner<'_>,
    table: &mut CreateTable,
    created: &mut Vec<TableReference>,
) -> Result<()> {
    if table.query.is_some() || as_location(&table.name).is_some() {
        return Err(Error::unsupported("an identity column in CREATE TABLE ... AS or in files")
            .hint("create a table in memory or in a catalog first, and then use INSERT"));
    }
    let (catalog, reference) = (planner.catalog, table_reference(&table.name)?);
    let schema = reference.schema().filter(|it| *it != HIDING_SCHEMA).unwrap_or(DEFAULT_SCHEMA);
    for column in &mut table.columns {
        let options = identity::take_identity(column, &|it| has_type(catalog, it))?;
        let Some(options) = options else { continue };
        let stem = format!("{}_{}_seq", reference.table(), normalize(&column.name));
        let stem = stem.replace('.', "_");
        let mut name = qualified_name(schema, build::name(&stem));
        for number in 1.. {
            if !catalog.has_sequence(&relation_key(&catalog.qualify_sequence(&name)?)) {
                break;
            }
            name = qualified_name(schema, build::name(format!("{stem}{number}")));
        }
        let sequence = catalog.qualify_sequence(&name)?;
        let (if_exists, is_temporary) = (IfExists::Fail, table.is_temporary);
        let create =
            CreateSequence { name: to_object_name(&sequence), if_exists, is_temporary, options };
        create_sequence(planner, &create, true).await?;
        created.push(sequence.clone());
        catalog.refresh_catalog()?;
        identity::set_sequence_default(column, sequence.to_quoted_string());
    }
    Ok(())
}

/// The keys of the sequences that the defaults of a table use.
pub(super) fn list_used_by(catalog: &SessionCatalog, declared: &Declarations) -> HashSet<String> {
    let mut used = HashSet::new();
    has(&declared.computed_defaults(), |expr| {
        let call = catalog.sequence_call(expr).ok().flatten();
        used.extend(call.map(|(_, name)| relation_key(&name)));
        false
    });
    used
}

async fn list_used(catalog: &SessionCatalog) -> HashSet<String> {
    let tables = all_declarations(catalog).await;
    tables.iter().flat_map(|(_, declared)| list_used_by(catalog, declared)).collect()
}

/// Rejects RESTART IDENTITY where it would have an effect, which a rollback could not undo.
pub(super) fn check_no_identity(catalog: &SessionCatalog, declared: &Declarations) -> Result<()> {
    let used = list_used_by(catalog, declared);
    if catalog
        .sequences()
        .iter()
        .any(|(it, _)| it.is_owned && used.contains(&relation_key(&it.name)))
    {
        return Err(Error::unsupported("RESTART IDENTITY")
            .hint("to number the rows from the start, use CREATE OR REPLACE TABLE"));
    }
    Ok(())
}

/// The sequences of identity columns that a default uses now.
pub(super) async fn find_used_sequences(catalog: &SessionCatalog) -> Vec<TableReference> {
    let owned = catalog.sequences().into_iter().filter(|(sequence, _)| sequence.is_owned);
    let mut names: Vec<_> = owned.map(|(sequence, _)| sequence.name).collect();
    if !names.is_empty() {
        let used = list_used(catalog).await;
        names.retain(|name| used.contains(&relation_key(name)));
    }
    names
}

/// Drops those of the sequences that no default uses. One that cannot be dropped only takes a name.
pub(super) async fn drop_unused_sequences(planner: &Planner<'_>, names: &[TableReference]) {
    if planner.catalog.refresh_catalog().is_err() {
        return;
    }
    let used = list_used(planner.catalog).await;
    let unused = names.iter().filter(|name| !used.contains(&relation_key(name)));
    let unused: Vec<_> = unused.map(to_object_name).collect();
    if !unused.is_empty() {
        let _ = drop_sequences(&planner.quiet(), &unused, true).await;
        let _ = planner.catalog.refresh_catalog();
    }
}

fn to_object_name(sequence: &TableReference) -> ObjectName {
    Vec::from_iter(sequence.to_vec().into_iter().map(build::name)).into()
}
