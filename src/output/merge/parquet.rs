//! Merging of plain Parquet files: which of them belong together, and which of their row groups
//! become one.
//!
//! A merged file keeps the physical and logical types, the field IDs and the metadata. It takes its
//! codecs and its choice of Bloom filters from the first row group.

use std::collections::BTreeMap;

use bytes::Bytes;
use datafusion::arrow::datatypes::{DataType, Fields};
use parquet::arrow::ARROW_SCHEMA_META_KEY;
use parquet::file::metadata::RowGroupMetaData;
use parquet::file::properties::DEFAULT_MAX_ROW_GROUP_ROW_COUNT;
use parquet::schema::types::TypePtr;
use serde_json::Value;
use swath_common::error::{Error, Result};
use swath_formats::FileLayout;
use swath_formats::parquet::Footer;

use super::{Input, Output, Reason};
use crate::OutputFormat;
use crate::encode::parquet_concat::{ParquetConcat, StoredRowGroup};

/// What Parquet files must have in common to be merged.
#[derive(PartialEq)]
pub(super) struct Key {
    columns: Vec<TypePtr>,
    arrow_fields: Fields,
    metadata: BTreeMap<String, Option<String>>,
}

impl Key {
    pub(super) fn new(layout: &FileLayout) -> Result<Self, Reason> {
        let footer = layout.parquet().ok_or("not a Parquet file")?;
        let file = footer.file_metadata();
        for field in footer.schema.flattened_fields() {
            if let DataType::Dictionary(keys, _) = field.data_type()
                && (keys.primitive_width() < Some(4) || field.dict_is_ordered() == Some(true))
            {
                return Err(format!(
                    "the categorical column `{}` could exceed its index type or change its order",
                    field.name()
                ));
            }
        }
        let stored = file.key_value_metadata().into_iter().flatten();
        let stored = stored.map(|pair| (pair.key.clone(), pair.value.clone()));
        let decoded = footer.schema.metadata().iter();
        let decoded = decoded.map(|(key, value)| (key.clone(), Some(value.clone())));
        let mut metadata: BTreeMap<_, _> = decoded.chain(stored).collect();
        // It is compared in its decoded form, because it holds a copy of the pandas metadata.
        metadata.remove(ARROW_SCHEMA_META_KEY);
        if let Some(Some(pandas)) = metadata.get_mut("pandas") {
            remove_row_numbers(pandas)?;
        }
        Ok(Key {
            columns: file.schema_descr().root_schema().get_fields().to_vec(),
            arrow_fields: footer.schema.fields().clone(),
            metadata,
        })
    }
}

/// Removes a range index without a name from pandas metadata. It only numbers the rows of one file,
/// and readers ignore a range that does not match the row count.
fn remove_row_numbers(pandas: &mut String) -> Result<(), Reason> {
    let Ok(mut parsed) = serde_json::from_str::<Value>(pandas) else { return Ok(()) };
    let Some(Value::Array(indexes)) = parsed.get_mut("index_columns") else { return Ok(()) };
    if indexes.iter().any(|index| index["kind"] == "range" && !index["name"].is_null()) {
        return Err("the values of a pandas index are stored in the metadata".into());
    }
    indexes.retain(|index| index["kind"] != "range");
    *pandas = parsed.to_string();
    Ok(())
}

/// Merges the first files into the output, and returns how many.
pub(super) fn merge(files: &[&Input], output: &Output<'_>) -> Result<usize> {
    let first = files.first().ok_or_else(|| Error::internal("there are no files to merge"))?;
    let first = Footer::read(&first.source)?;
    let filled = files.iter().flat_map(|it| Footer::read(&it.source)).find(|it| it.row_count() > 0);
    let sample = filled.iter().flat_map(row_groups).next();
    let mut writer = ParquetConcat::new(output.file.handle(), &first.metadata, sample)?;
    let (thread_count, len_max) = (output.merger.thread_count, output.merger.memory_bytes);
    let mut total_row_count = 0;
    let count = output.fill(files, |files| {
        let footers = files.iter().map(|file| Footer::read(&file.source));
        let footers = footers.collect::<Result<Vec<_>>>()?;
        let (mut pending, mut row_count, mut len) = (Vec::new(), 0, 0);
        for (file, footer) in files.iter().zip(&footers) {
            for group in row_groups(footer) {
                output.merger.commit_point.check()?;
                let group_row_count = group.num_rows() as usize;
                let is_full =
                    row_count + group_row_count > DEFAULT_MAX_ROW_GROUP_ROW_COUNT || len >= len_max;
                if is_full && !pending.is_empty() {
                    writer.append(&std::mem::take(&mut pending), thread_count)?;
                    (row_count, len) = (0, 0);
                }
                let stored = read_row_group(file, group)?;
                len += stored.chunks.iter().map(Bytes::len).sum::<usize>();
                row_count += group_row_count;
                total_row_count += group_row_count as u64;
                pending.push(stored);
            }
        }
        if pending.is_empty() { Ok(()) } else { writer.append(&pending, thread_count) }
    })?;
    writer.finish()?;
    output.file.check(OutputFormat::Parquet, total_row_count)?;
    Ok(count)
}

/// The row groups of a file that have rows.
fn row_groups(footer: &Footer) -> impl Iterator<Item = &RowGroupMetaData> {
    footer.metadata.row_groups().iter().filter(|group| group.num_rows() > 0)
}

fn read_row_group<'a>(
    file: &'a Input,
    metadata: &'a RowGroupMetaData,
) -> Result<StoredRowGroup<'a>> {
    let open = file.source.open()?;
    let mut chunks = Vec::new();
    for column in metadata.columns() {
        let (start, len) = column.byte_range();
        let mut bytes = vec![0; len as usize];
        open.read_exact_at(&mut bytes, start)?;
        chunks.push(bytes.into());
    }
    open.verify()?;
    Ok(StoredRowGroup { file_name: &file.source.name, metadata, chunks })
}
