//! Finds the reasons why a change would damage a directory of Parquet files.

use std::collections::{BTreeSet, HashMap};
use std::path::Path;

use datafusion::arrow::array::{Array, AsArray, RecordBatch};
use datafusion::arrow::datatypes::{FieldRef, Float64Type};
use parquet::basic::ConvertedType;
use swath_common::error::{Error, Result};
use swath_common::sql_type::sql_type_name;
use swath_dataset::Dataset;
use swath_formats::Found;
use swath_formats::parquet::{ParquetLayout, raw_types, variant};
use swath_output::commit::{find_foreign_directory, has_declarations};
use swath_sql::binder::identifiers::is_same_name;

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
    for candidate in above.chain([directory]).chain(below).collect::<BTreeSet<_>>() {
        if let Some(index) = FILE_INDEXES.iter().find(|name| candidate.join(name).exists()) {
            return Some(format!("{index} refers to its files by name"));
        }
        if candidate != directory && has_declarations(candidate) {
            return Some(format!("{} has constraints or defaults of its own", candidate.display()));
        }
    }
    if let Some((copy, original)) = dataset.find_copy() {
        return Some(format!("{copy} is a copy of {original}; delete the copy first"));
    }
    if let Some(name) = dataset.columns.iter().find_map(|column| column.source_name.as_ref()) {
        return Some(format!("the name of column `{name}` differs from another only by case"));
    }
    if let Some(column) = dataset.columns.iter().find(|column| !column.stored_names.is_empty()) {
        return Some(format!("column `{}` is stored under another name", column.name));
    }
    let is_declared = |name: &str| dataset.options.types.contains_key(&name.to_lowercase());
    let declared: Vec<_> = dataset.columns.iter().filter(|it| is_declared(&it.name)).collect();
    for layout in dataset.distinct_layouts() {
        for column in &declared {
            let found = layout.position_of_column(column).map(|idx| &layout.columns[idx].found);
            if matches!(found, Some(Found::Typed(stored)) if *stored != column.data_type && !stored.is_null())
            {
                return Some(format!("column `{}` is stored with another type", column.name));
            }
        }
    }
    None
}

/// Why writing all rows again would change a column, other than those for which `is_replaced`
/// holds.
pub(super) fn find_lossy_column(
    dataset: &Dataset,
    is_replaced: impl Fn(&str) -> bool,
) -> Option<String> {
    use parquet::basic::LogicalType as Annotation;
    for footer in footers(dataset) {
        for leaf in footer.file_metadata().schema_descr().columns() {
            let is_kept = match leaf.logical_type_ref() {
                Some(Annotation::Time(time)) => !time.is_adjusted_to_u_t_c,
                Some(Annotation::Uuid) => leaf.path().parts().len() == 1,
                Some(Annotation::Bson | Annotation::Enum) => false,
                Some(Annotation::Geometry(_) | Annotation::Geography(_)) => false,
                _ => leaf.converted_type() != ConvertedType::BSON,
            };
            if let Some(name) =
                leaf.path().parts().first().filter(|name| !is_kept && !is_replaced(name))
            {
                return Some(format!("new files cannot keep the Parquet type of column `{name}`"));
            }
        }
    }
    let mut kept = stored_fields(dataset).filter(|field| !is_replaced(field.name()));
    if let Some(name) = kept.find(|field| variant::has_variants(field)).map(|field| field.name()) {
        return Some(format!("new files cannot keep the VARIANT values of column `{name}`"));
    }
    let mut first_types = HashMap::new();
    for field in
        stored_fields(dataset).filter(|it| !is_replaced(it.name()) && !it.data_type().is_null())
    {
        let (name, file_type) = (field.name(), field.data_type());
        if dataset.partitions.fields.iter().any(|key| is_same_name(key.name(), name)) {
            return Some(format!("its files store the partition key `{name}` too"));
        }
        let first = *first_types.entry(name.to_lowercase()).or_insert(file_type);
        let (first_name, file_type_name) = (sql_type_name(first), sql_type_name(file_type));
        if first_name != file_type_name
            && !(first.is_signed_integer() && file_type.is_signed_integer())
        {
            return Some(format!(
                "column `{name}` is {first_name} in some files and {file_type_name} in others; choose its type with ALTER COLUMN"
            ));
        }
    }
    None
}

/// Whether the GeoParquet metadata of some file describes a column.
pub(super) fn is_geometry(dataset: &Dataset, column: &str) -> bool {
    let pairs = footers(dataset).flat_map(|it| it.file_metadata().key_value_metadata());
    let described = pairs.flatten().filter(|pair| pair.key == "geo").filter_map(|pair| {
        let mut geo: serde_json::Value = serde_json::from_str(pair.value.as_ref()?).ok()?;
        Some(std::mem::take(geo.get_mut("columns")?.as_object_mut()?))
    });
    described.flatten().any(|(name, _)| is_same_name(&name, column))
}

/// Why rows that were read from the files may not be the stored ones: a DOUBLE column that some
/// files store as exact numbers.
pub(super) fn find_lossy_move(dataset: &Dataset, rows: &RecordBatch) -> Option<String> {
    const EXACT_INTEGER_MAX: f64 = (1_u64 << f64::MANTISSA_DIGITS) as f64;
    let schema = rows.schema();
    for (field, values) in schema.fields().iter().zip(rows.columns()) {
        let Some(values) = values.as_primitive_opt::<Float64Type>() else { continue };
        let has_large = values.iter().flatten().any(|value| value.abs() >= EXACT_INTEGER_MAX);
        let may_be_rounded = |stored: &&FieldRef| {
            let file_type = stored.data_type();
            (file_type.is_integer() && has_large
                || file_type.is_decimal() && values.null_count() < values.len())
                && is_same_name(stored.name(), field.name())
        };
        if let Some(stored) = stored_fields(dataset).find(may_be_rounded) {
            let (name, file_type) = (field.name(), sql_type_name(stored.data_type()));
            return Some(format!(
                "column `{name}` is {file_type} in some files, and is rounded to DOUBLE"
            ));
        }
    }
    None
}

/// Rejects deleting all rows below a directory that is more than one table.
pub(super) fn check_one_table(dataset: &Dataset, directory: &Path, shown: &str) -> Result<()> {
    let mut schemas = footers(dataset).map(|footer| footer.schema.fields());
    let first = schemas.next().cloned().unwrap_or_default();
    let is_shared = |field: &FieldRef| first.iter().any(|it| is_same_name(it.name(), field.name()));
    let reason = match find_foreign_directory(directory) {
        Some(name) => format!("it contains {name}, so it is not only a table"),
        None if schemas.any(|fields| !fields.iter().any(is_shared)) => {
            "its files have no column in common, so they seem to be unrelated tables".to_string()
        }
        None => return Ok(()),
    };
    Err(Error::usage(format!("cannot delete all rows of {shown}: {reason}"))
        .hint("name the directory of one table, or add WHERE true"))
}

/// A column whose Parquet type a new file would not have.
pub(super) fn find_unwritable_column(dataset: &Dataset) -> Option<&String> {
    stored_fields(dataset).find(|it| raw_types::has_raw_values(it)).map(|field| field.name())
}

/// The columns of each file.
pub(super) fn stored_fields(dataset: &Dataset) -> impl Iterator<Item = &FieldRef> {
    footers(dataset).flat_map(|footer| footer.schema.fields())
}

pub(super) fn footers(dataset: &Dataset) -> impl Iterator<Item = &ParquetLayout> {
    dataset.distinct_layouts().filter_map(|layout| layout.parquet())
}
