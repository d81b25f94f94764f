//! ALTER TABLE on a directory. Only its files record its columns, so a change of those rewrites it.

use std::sync::Arc;

use swath_common::error::Result;
use swath_common::notes::NoteKind;
use swath_dataset::hive_partitions;
use swath_dataset::provider::DatasetTable;
use swath_sql::binder::identifiers::is_same_name;
use swath_sql::statement::alter::{AlterOperation, ColumnChange};

use super::directory_checks::{find_lossy_column, is_geometry};
use super::directory_writer::ChangedDirectory;
use super::writer::{FileTable, FileWriter};
use super::{Location, cannot_modify, check_not_generated, rewrite};
use crate::planner::Planner;
use crate::table::Staged;

pub(super) async fn alter(
    planner: &Planner<'_>,
    location: &Location,
    operations: &[AlterOperation],
) -> Result<Staged> {
    let (mut directory, old) = ChangedDirectory::open(planner, location, None).await?;
    let (dataset, shown) = (Arc::clone(&directory.dataset), &location.shown);
    let (keys, above) = (&dataset.partitions.fields, format!("{}/", location.path.display()));
    if keys.iter().any(|key| hive_partitions::has_key(&above, key.name())) {
        return Err(cannot_modify(shown, "it is a partition of a larger directory"));
    }
    let is_key = |name: &str| keys.iter().any(|key| is_same_name(key.name(), name));
    for operation in operations {
        if let AlterOperation::DropColumn { name, .. }
        | AlterOperation::RenameColumn { old: name, .. }
        | AlterOperation::AlterColumn(name, ColumnChange::Type(..)) = operation
            && is_key(&name.value)
        {
            return Err(cannot_modify(
                shown,
                &format!("column `{}` is a partition key", name.value),
            ));
        }
    }
    let alteration = old.alter(planner, operations)?;
    check_not_generated(&alteration.declared)?;
    let rows = Arc::new(DatasetTable::new(Arc::clone(&dataset)));
    let new = old.plan_altered(planner, (&location.name, rows), &alteration).await?;
    let (schema, types) = (new.definition.nullable_schema(), new.definition.logical_types());
    let mut fields = swath_output::mark_logical_types(&schema, &types).fields().to_vec();
    fields.retain(|field| !is_key(field.name()));
    directory.redefine(planner, fields, new.definition.declared.to_text(&new.definition.schema)?);
    if alteration.changes_columns() {
        for file in &dataset.files {
            if directory.relative_path(file)?.components().count() != keys.len() + 1 {
                return Err(cannot_modify(shown, "it has subdirectories that are not partitions"));
            }
        }
        let replaces = |column: &str, operation: &AlterOperation| {
            matches!(operation, AlterOperation::DropColumn { name, .. } | AlterOperation::AlterColumn(name, ColumnChange::Type(..))
                if is_same_name(&name.value, column))
        };
        if let Some(reason) =
            find_lossy_column(&dataset, |column| operations.iter().any(|it| replaces(column, it)))
        {
            return Err(cannot_modify(shown, &reason));
        }
        for operation in operations {
            if let AlterOperation::RenameColumn { old, .. } = operation
                && is_geometry(&dataset, &old.value)
            {
                let message = format!(
                    "the new files of {shown} lack the GeoParquet metadata of `{}`",
                    old.value
                );
                planner.executor.notes.add(NoteKind::Lost, message);
            }
        }
        return rewrite(planner, &new, Box::new(FileWriter::new(directory, &planner.executor)))
            .await;
    }
    if alteration.adds_constraint {
        new.validate(planner).await?;
    }
    Ok(Staged::new(move || directory.commit(Vec::new(), Vec::new())))
}
