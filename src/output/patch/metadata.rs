//! The writer properties and key-value metadata of a patched file: those of the original, as far
//! as they still hold.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef, Schema};
use parquet::arrow::{ARROW_SCHEMA_META_KEY, encode_arrow_schema};
use parquet::basic::{Compression, ConvertedType, Encoding, EncodingMask, Type as PhysicalType};
use parquet::errors::{ParquetError, Result};
use parquet::file::metadata::{KeyValue, RowGroupMetaData, SortingColumn};
use parquet::file::properties::{EnabledStatistics, WriterProperties, WriterPropertiesPtr};
use parquet::schema::types::ColumnDescPtr;
use serde_json::{Value, json};
use swath_formats::parquet::original::{Original, map_leaf_types};
use swath_formats::parquet::raw_types::has_raw_values;

use super::plan::{Column, Origin, Plan};
use crate::encode::parquet_template::{SCHEMA_KEYS, untyped_pandas_column, widen_dictionaries};
use crate::encode::parquet_types::has_duration;

const KEPT_ENCODINGS: [Encoding; 4] = [
    Encoding::DELTA_BYTE_ARRAY,
    Encoding::DELTA_LENGTH_BYTE_ARRAY,
    Encoding::DELTA_BINARY_PACKED,
    Encoding::BYTE_STREAM_SPLIT,
];

pub(super) fn file_properties(original: &Original, plan: &Plan) -> Result<WriterPropertiesPtr> {
    let properties = WriterProperties::builder()
        .set_created_by(concat!("swath ", env!("CARGO_PKG_VERSION")).to_string())
        .set_sorting_columns(sorting_columns(original.footer.metadata.row_groups(), plan))
        .set_key_value_metadata(key_values(original, plan)?);
    Ok(Arc::new(properties.build()))
}

/// How to encode a leaf: like the chunk of `group` that it replaces, if any.
pub(super) fn chunk_properties(
    group: &RowGroupMetaData,
    stored_leaf: Option<usize>,
    leaf: &ColumnDescPtr,
) -> WriterPropertiesPtr {
    let sample = group.columns().get(stored_leaf.unwrap_or(0));
    let codec = sample.map_or(Compression::SNAPPY, |chunk| chunk.compression());
    let mut properties = WriterProperties::builder().set_compression(codec);
    if let Some(chunk) = stored_leaf.and(sample) {
        // A dictionary that has overflowed once would do so again.
        let has_dictionary =
            [Encoding::RLE_DICTIONARY, Encoding::PLAIN_DICTIONARY].map(|encoding| {
                let is_only = |pages: &EncodingMask| pages.is_only(encoding);
                chunk.encodings_mask().is_set(encoding)
                    && chunk.page_encoding_stats_mask().is_none_or(is_only)
            });
        properties = properties.set_dictionary_enabled(has_dictionary.contains(&true));
        if let Some(kept) = KEPT_ENCODINGS.iter().find(|kept| chunk.encodings_mask().is_set(**kept))
        {
            properties = properties.set_encoding(*kept);
        }
        if chunk.bloom_filter_offset().is_some() {
            properties = properties.set_bloom_filter_enabled(true);
        }
    }
    // Implementations disagree on the order of INT96 values and of decimals of varying length.
    if let (PhysicalType::INT96, _) | (PhysicalType::BYTE_ARRAY, ConvertedType::DECIMAL) =
        (leaf.physical_type(), leaf.converted_type())
    {
        properties = properties.set_statistics_enabled(EnabledStatistics::None);
    }
    Arc::new(properties.build())
}

/// The sort keys that all row groups share, up to the first that is assigned or moves.
fn sorting_columns(groups: &[RowGroupMetaData], plan: &Plan) -> Option<Vec<SortingColumn>> {
    let keys = groups.first()?.sorting_columns()?;
    let stored = plan.columns.iter().take_while(|column| is_stored(column));
    let is_kept: Vec<bool> =
        stored.flat_map(|column| vec![column.assignment.is_none(); column.leaves.len()]).collect();
    let kept = keys.iter().take_while(|key| is_kept.get(key.column_idx as usize) == Some(&true));
    let kept: Vec<_> = kept.cloned().collect();
    let is_shared = groups.iter().all(|group| group.sorting_columns() == Some(keys));
    (is_shared && !kept.is_empty()).then_some(kept)
}

fn is_stored(column: &Column) -> bool {
    matches!(column.origin, Origin::Stored { .. })
}

fn key_values(original: &Original, plan: &Plan) -> Result<Option<Vec<KeyValue>>> {
    let file = original.footer.metadata.file_metadata();
    let old = original.footer.layout.hinted_schema()?;
    let mut metadata = old.metadata().clone();
    if file.schema().get_fields() != plan.root.get_fields() {
        metadata.retain(|key, _| !SCHEMA_KEYS.contains(&key.as_str()));
    }
    if let Some(pandas) = metadata.get_mut("pandas")
        && let Some(updated) = update_pandas(pandas, plan)
    {
        *pandas = updated;
    }
    let columns = plan.columns.iter().enumerate();
    let fields: Vec<_> = columns.map(|(idx, column)| hint(column, old.fields().get(idx))).collect();
    let new = Schema::new_with_metadata(fields, metadata);
    if new == old {
        return Ok(file.key_value_metadata().cloned());
    }
    let mut pairs: BTreeMap<_, _> = new.metadata().clone().into_iter().collect();
    let mut stored = file.key_value_metadata().into_iter().flatten();
    if stored.any(|pair| pair.key == ARROW_SCHEMA_META_KEY)
        || new.fields().iter().any(|field| has_duration(field.data_type()))
    {
        if let Some(raw) = new.fields().iter().find(|field| has_raw_values(field)) {
            let reason = format!("a new Arrow schema cannot describe the type of `{}`", raw.name());
            return Err(ParquetError::NYI(reason));
        }
        pairs.insert(ARROW_SCHEMA_META_KEY.to_string(), encode_arrow_schema(&new));
    }
    Ok(Some(pairs.into_iter().map(|(key, value)| KeyValue::new(key, value)).collect()))
}

/// The field of a column in the Arrow schema of the footer.
fn hint(column: &Column, old: Option<&FieldRef>) -> FieldRef {
    match old.filter(|_| is_stored(column)) {
        Some(old) if column.assignment.is_none() => Arc::clone(old),
        Some(old) => widen_dictionaries(&Arc::new(
            old.as_ref().clone().with_nullable(column.field.is_nullable()),
        )),
        // Older readers reject a hint with views.
        None => map_leaf_types(&column.field, |leaf| match leaf {
            DataType::Utf8View => DataType::Utf8,
            DataType::BinaryView => DataType::Binary,
            other => other.clone(),
        }),
    }
}

/// The pandas metadata without outdated types and ranges; `None` if it stays as it is.
fn update_pandas(text: &str, plan: &Plan) -> Option<String> {
    let old: Value = serde_json::from_str(text).ok()?;
    let mut new = old.clone();
    let is_index = |column: &&Column| matches!(column.origin, Origin::RangeIndex { .. });
    let index = plan.columns.iter().find(is_index);
    if plan.may_delete || index.is_some() {
        let indexes = new.get_mut("index_columns")?.as_array_mut()?;
        indexes.retain(|index| index["kind"] != "range");
        indexes.extend(index.map(|column| json!(column.field.name())));
    }
    if let Some(Value::Array(entries)) = new.get_mut("columns") {
        for column in plan.columns.iter().filter(|column| !is_stored(column)) {
            let name = column.field.name().as_str();
            let found = entries.iter().position(|entry| entry["field_name"] == name);
            let label = found.map_or(json!(name), |idx| entries.remove(idx)["name"].take());
            entries.push(untyped_pandas_column(&label, &json!(name)));
        }
    }
    (new != old).then(|| new.to_string())
}
