//! Finds the reasons why a change would damage a directory of Parquet files.

use std::collections::BTreeSet;
use std::path::Path;

use datafusion::arrow::datatypes::{DataType, FieldRef};

use crate::dataset::Dataset;
use crate::formats::Found;
use crate::formats::parquet::{raw_types, uuid};

/// The logs in which other tools record the names of data files.
const FILE_INDEXES: [&str; 2] = ["_metadata", "_spark_metadata"];

/// Whether all files that could be inspected are Parquet files outside archives.
pub(super) fn is_parquet(dataset: &Dataset) -> bool {
    dataset.files.iter().all(|file| {
        let layout = file.layout.as_ref().ok();
        file.source.path().is_some() && layout.is_none_or(|layout| layout.parquet().is_some())
    })
}

/// Why the files of a dataset in `directory` cannot be replaced.
pub(super) fn find_obstacle(dataset: &Dataset, directory: &Path) -> Option<String> {
    let is_partition =
        |path: &&Path| path.file_name().is_some_and(|it| it.as_encoded_bytes().contains(&b'='));
    let above = directory.ancestors().take_while(is_partition).filter_map(Path::parent);
    let paths = dataset.files.iter().filter_map(|file| file.source.path());
    let below =
        paths.flat_map(|path| path.ancestors().skip(1).filter(|it| it.starts_with(directory)));
    for folder in above.chain([directory]).chain(below).collect::<BTreeSet<_>>() {
        if let Some(index) = FILE_INDEXES.iter().find(|name| folder.join(name).exists()) {
            return Some(format!("{index} refers to its files by name"));
        }
    }
    if let Some(name) = dataset.columns.iter().find_map(|column| column.source_name.as_ref()) {
        return Some(format!("the name of column `{name}` differs from another only by case"));
    }
    let is_declared = |name: &str| dataset.options.types.contains_key(&name.to_lowercase());
    let declared: Vec<_> = dataset.columns.iter().filter(|it| is_declared(&it.name)).collect();
    for layout in dataset.files.iter().filter_map(|file| file.layout.as_ref().ok()) {
        for column in &declared {
            let found = layout.position_of_column(column).map(|idx| &layout.columns[idx].found);
            if matches!(found, Some(Found::Typed(stored)) if *stored != column.data_type) {
                return Some(format!("column `{}` is stored with another type", column.name));
            }
        }
    }
    None
}

/// A column whose Parquet type a new file would not have.
pub(super) fn find_unwritable_column(dataset: &Dataset) -> Option<&String> {
    let is_string = |name: &str| {
        let mut columns = dataset.columns.iter();
        columns.any(|it| it.name.eq_ignore_ascii_case(name) && it.data_type.is_string())
    };
    let unwritable = stored_fields(dataset).find(|stored| {
        raw_types::has_raw_values(stored)
            || uuid::is_read_as_text(stored.data_type(), &DataType::Utf8View)
                && is_string(stored.name())
    });
    unwritable.map(|field| field.name())
}

/// The columns of each file.
pub(super) fn stored_fields(dataset: &Dataset) -> impl Iterator<Item = &FieldRef> {
    let footers = dataset.files.iter().filter_map(|file| file.layout.as_ref().ok()?.parquet());
    footers.flat_map(|footer| footer.schema.fields())
}
