//! ALTER TABLE on a directory. Only its files record its columns, so a change of those rewrites it.

use std::path::Path;
use std::sync::Arc;

use swath_common::error::Result;
use swath_common::notes::NoteKind;
use swath_dataset::DatasetFile;
use swath_dataset::partitions::hive_partitions;
use swath_dataset::provider::DatasetTable;
use swath_formats::part_names::is_generated_name;
use swath_sql::binder::identifiers::is_same_name;

use super::directory_checks::{find_lossy_column, is_geometry};
use super::directory_rewriter::DirectoryRewriter;
use super::directory_writer::ChangedDirectory;
use super::writer::{FileTable, FileWriter};
use super::{Location, cannot_modify, rewrite};
use crate::table::Staged;
use crate::table::alter::{AlterStep, BindAlter};
use crate::table::change::ChangeWriter;
use crate::table::context::Context;

pub(super) async fn alter(
    context: &dyn Context,
    location: &Location,
    bind: BindAlter<'_>,
) -> Result<Staged> {
    let (mut directory, old) = ChangedDirectory::open(context, location, None).await?;
    let (dataset, shown) = (Arc::clone(&directory.dataset), &location.shown);
    let (keys, above) = (&dataset.partitions.fields, format!("{}/", location.path.display()));
    if keys.iter().any(|key| hive_partitions::has_key(&above, key.name())) {
        return Err(cannot_modify(shown, "it is a partition of a larger directory"));
    }
    let is_key = |name: &str| keys.iter().any(|key| is_same_name(key.name(), name));
    let alteration = bind(old, Arc::new(DatasetTable::new(Arc::clone(&dataset))), false).await?;
    let (new, steps) = (alteration.table, alteration.steps);
    for step in &steps {
        if let AlterStep::Drop(name) | AlterStep::Rename(name, _) | AlterStep::Retype(name, _) =
            step
            && is_key(name)
        {
            return Err(cannot_modify(shown, &format!("column `{name}` is a partition key")));
        }
    }
    let (schema, types) = (new.definition.nullable_schema(), new.definition.logical_types());
    let mut fields = swath_output::mark_logical_types(&schema, &types).fields().to_vec();
    fields.retain(|field| !is_key(field.name()));
    directory.redefine(context, fields, new.definition.declared.to_text(&new.definition.schema)?);
    if alteration.changes_columns {
        for file in &dataset.files {
            if directory.relative_path(file)?.components().count() != keys.len() + 1 {
                return Err(cannot_modify(shown, "it has subdirectories that are not partitions"));
            }
        }
        let replaces = |column: &str, step: &AlterStep| match step {
            AlterStep::Drop(name) | AlterStep::Retype(name, _) => is_same_name(name, column),
            _ => false,
        };
        if let Some(reason) =
            find_lossy_column(&dataset, |column| steps.iter().any(|it| replaces(column, it)))
        {
            return Err(cannot_modify(shown, &reason));
        }
        for step in &steps {
            if let AlterStep::Rename(old, _) = step
                && is_geometry(&dataset, old)
            {
                let message =
                    format!("the new files of {shown} lack the GeoParquet metadata of `{old}`");
                context.executor().notes.add(NoteKind::Lost, message);
            }
        }
        let is_named = |file: &DatasetFile| {
            let name = Path::new(&file.source.name).file_name().unwrap_or_default();
            !is_generated_name(&name.to_string_lossy())
        };
        let writer: Box<dyn ChangeWriter> = if dataset.files.iter().any(is_named) {
            Box::new(DirectoryRewriter::new(directory))
        } else {
            Box::new(FileWriter::new(directory, context.executor()))
        };
        return rewrite(context, &new, writer).await;
    }
    if alteration.adds_constraint {
        new.validate(context).await?;
    }
    Ok(Staged::new(move || directory.commit(Vec::new(), Vec::new())))
}
