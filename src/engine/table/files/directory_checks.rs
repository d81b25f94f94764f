//! Finds the reasons why a change would damage a directory of Parquet files.

use std::collections::{BTreeSet, HashMap};
use std::path::Path;

use datafusion::arrow::datatypes::{DataType, FieldRef};
use parquet::basic::ConvertedType;

use crate::common::sql_type::sql_type_name;
use crate::dataset::Dataset;
use crate::formats::Found;
use crate::formats::parquet::{ParquetLayout, raw_types, uuid};
use crate::output::commit::has_declarations;
use crate::sql::binder::identifiers::is_same_name;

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
        if folder != directory && has_declarations(folder) {
            return Some(format!("{} has constraints or defaults of its own", folder.display()));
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

/// Why writing all rows again would change a column, other than those for which `is_replaced` holds.
pub(super) fn find_lossy_column(
    dataset: &Dataset,
    is_replaced: impl Fn(&str) -> bool,
) -> Option<String> {
    use parquet::basic::LogicalType as Annotation;
    for footer in footers(dataset) {
        for leaf in footer.metadata.file_metadata().schema_descr().columns() {
            let is_kept = match leaf.logical_type_ref() {
                Some(Annotation::Time(time)) => !time.is_adjusted_to_u_t_c,
                Some(Annotation::Uuid | Annotation::Json | Annotation::Bson | Annotation::Enum) => {
                    false
                }
                Some(Annotation::Geometry(_) | Annotation::Geography(_)) => false,
                _ => !matches!(leaf.converted_type(), ConvertedType::JSON | ConvertedType::BSON),
            };
            if let Some(name) =
                leaf.path().parts().first().filter(|name| !is_kept && !is_replaced(name))
            {
                return Some(format!("new files cannot keep the Parquet type of column `{name}`"));
            }
        }
    }
    let mut first_types = HashMap::new();
    for field in
        stored_fields(dataset).filter(|it| !is_replaced(it.name()) && !it.data_type().is_null())
    {
        let (name, own) = (field.name(), field.data_type());
        if dataset.partitions.fields.iter().any(|key| is_same_name(key.name(), name)) {
            return Some(format!("its files store the partition key `{name}` too"));
        }
        let first = *first_types.entry(name.to_lowercase()).or_insert(own);
        let (first_name, own_name) = (sql_type_name(first), sql_type_name(own));
        if first_name != own_name && !(first.is_signed_integer() && own.is_signed_integer()) {
            return Some(format!(
                "column `{name}` is {first_name} in some files and {own_name} in others; choose its type with ALTER COLUMN"
            ));
        }
    }
    None
}

/// The keys of the metadata in the footers, apart from those that only describe the columns.
pub(super) fn find_metadata_keys(dataset: &Dataset) -> BTreeSet<&str> {
    const SCHEMA_KEYS: [&str; 4] = ["ARROW:", "org.apache.spark.", "pandas", "swath."];
    let pairs = footers(dataset).flat_map(|it| it.metadata.file_metadata().key_value_metadata());
    let keys = pairs.flatten().map(|pair| pair.key.as_str());
    keys.filter(|key| !SCHEMA_KEYS.iter().any(|prefix| key.starts_with(prefix))).collect()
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
    footers(dataset).flat_map(|footer| footer.schema.fields())
}

fn footers(dataset: &Dataset) -> impl Iterator<Item = &ParquetLayout> {
    dataset.files.iter().filter_map(|file| file.layout.as_ref().ok()?.parquet())
}
