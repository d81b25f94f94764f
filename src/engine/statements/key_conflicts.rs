//! Compares the keys that a transaction adds with those of concurrent commits.
//!
//! A statement has checked its keys against the files that it kept. So if one of them is now in a
//! committed file that the transaction had not removed by then, another writer has added it.

use futures::TryStreamExt;
use swath_common::error::{Error, ErrorCode, Result};
use swath_sql::binder::definition::{Definition, TableKind};
use swath_sql::locations::sources::Source;

use crate::catalog::pending::MergedTable;
use crate::catalog::stored::Catalog;
use crate::planner::Planner;
use crate::runtime::added_keys::AddedKeys;
use crate::table::context::Context;
use crate::table::unique::{KeyCheck, OldRows};

/// Fails if another writer has committed one of the keys to a directory or a Delta table.
pub(super) async fn check_added(planner: &Planner<'_>, added: &AddedKeys) -> Result<()> {
    for (kept, keys) in &added.0 {
        let Some(storage) = kept.open(&planner.executor.storage)? else { continue };
        let mut reader = planner.detached();
        reader.executor.storage = storage;
        reader.executor.cancellation = planner.executor.cancellation.clone();
        let rows = match reader.open_whole(&Source::at(kept.location.clone())).await {
            Err(error) if error.code() == ErrorCode::UndefinedFile && !error.is_transient() => {
                continue;
            }
            opened => opened?.into_provider(),
        };
        let keys = KeyCheck::from_deferred(&reader, keys)?;
        keys.run(&reader, OldRows::All(rows)).await.map_err(as_conflict)?;
    }
    Ok(())
}

/// Fails if a row that the transaction has written to a stored table has the key of another row.
pub(super) async fn check_merged(
    planner: &Planner<'_>,
    catalog: &Catalog,
    merged: MergedTable,
) -> Result<()> {
    let MergedTable { table, own_files, other_files } = merged;
    let (name, schema, declared) = (table.name.clone(), table.schema()?, table.declared.clone());
    let definition =
        Definition::new(name, TableKind::Catalog, &schema, &table.logical_types(), declared);
    let mut reader = planner.detached();
    reader.executor.cancellation = planner.executor.cancellation.clone();
    let mut keys = KeyCheck::new(&reader, &definition);
    let plan = reader.plan_full_scan(catalog.scan(&schema, &own_files)?).await?;
    let mut rows = reader.executor.stream_rows(plan).await?;
    while let Some(batch) = rows.try_next().await? {
        keys.add_rows(&batch)?;
    }
    let others = OldRows::All(catalog.scan(&schema, &other_files)?);
    keys.run(&reader, others).await.map_err(as_conflict)
}

fn as_conflict(error: Error) -> Error {
    if error.code() != ErrorCode::UniqueViolation {
        return error;
    }
    Error::data(format!("another transaction has added the same key: {}", error.message()))
        .with_code(ErrorCode::SerializationFailure)
}
