//! The row groups of one Parquet file, decoded where they are used and for the columns in use.
//!
//! Offsets are checked and known bugs of writers are corrected here, so the rest of the reader
//! trusts the offsets and row counts of a [`Footer`].

use std::collections::HashSet;
use std::ops::{Deref, Range};
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use parquet::basic::Type as PhysicalType;
use parquet::errors::ParquetError;
use parquet::file::metadata::{
    ColumnChunkMetaData, FileMetaData, ParquetMetaData, ParquetMetaDataOptions,
    ParquetMetaDataReader, RowGroupMetaData,
};
use swath_common::error::{Error, Result};

use super::footer_bytes::{self, Excerpt, after_head, is_misplaced, truncated};
use super::footer_cache::Key;
use super::metadata::{catch_decoder_errors, inspect, unreadable};
use super::raw_types::needs_decoding;
use super::sanitize::sanitize_statistics;
use super::validate_metadata::check_footer;
use super::{Chunk, ParquetLayout, viewed};
use crate::column_cache::cached_type;
use crate::compression::Compression;
use crate::source_file::SourceFile;

/// No real file has as many rows, and the counts of millions of files still add up within 64 bits.
const ROW_COUNT_MAX: i64 = 1 << 40;

/// A layout with the row groups of one file. It describes a file that has only the columns of the
/// layout; see [`ParquetLayout::select`].
#[derive(Clone)]
pub struct Footer {
    pub layout: ParquetLayout,
    groups: Arc<RowGroups>,
}

pub struct RowGroups {
    /// The decoded footer.
    pub metadata: Arc<ParquetMetaData>,
    /// The footer for the `parquet` crate: with types that it reads, and with statistics that are
    /// safe to prune with.
    pub(super) sanitized: Arc<ParquetMetaData>,
    /// The bytes of each row group. It belongs to the split of the file in which it starts.
    pub spans: Vec<Range<u64>>,
}

impl Deref for Footer {
    type Target = RowGroups;

    fn deref(&self) -> &RowGroups {
        &self.groups
    }
}

impl RowGroups {
    pub(super) fn len_bytes(&self) -> usize {
        let copy_count = if Arc::ptr_eq(&self.metadata, &self.sanitized) { 1 } else { 2 };
        copy_count * self.metadata.memory_size()
    }
}

impl ParquetLayout {
    /// The footer of a file that has this layout. Blocks on I/O, unless it is cached.
    ///
    /// # Errors
    /// When the file has changed, or its footer is malformed.
    pub fn footer(&self, file: &Arc<SourceFile>) -> Result<Footer> {
        let (origin, key) = (&self.origin, Key::new(self.columns.id, file));
        if let Some(groups) = origin.cache.get(&key) {
            return Ok(Footer { layout: self.clone(), groups });
        }
        let bytes = match origin.cache.get_bytes(origin.id, file) {
            Some(bytes) => bytes,
            None => footer_bytes::read(file, Some(origin.footer_len))
                .inspect(|bytes| origin.cache.put_bytes(origin.id, file, bytes))?,
        };
        let groups = Arc::new(self.decode(&bytes, file)?);
        origin.cache.put(key, Arc::clone(&groups));
        Ok(Footer { layout: self.clone(), groups })
    }

    /// The rows of a file that has this layout, without those that a table has deleted.
    ///
    /// # Errors
    /// As [`ParquetLayout::footer`].
    pub fn row_count(&self, file: &Arc<SourceFile>) -> Result<u64> {
        Ok(self.select(&[]).footer(file)?.row_count())
    }

    fn decode(&self, footer: &[u8], file: &SourceFile) -> Result<RowGroups> {
        let (name, header) = (&file.name, self.file_metadata());
        let groups = after_head(footer, &self.origin.head)
            .or_else(|| footer.get(check_footer(footer).ok()?.row_groups));
        let excerpt = groups
            .and_then(|groups| Excerpt::new(groups, self.origin.leaf_count, &self.columns.leaves))
            .ok_or_else(|| unreadable(name, "malformed footer"))?;
        let groups = catch_decoder_errors(name, || {
            let options = ParquetMetaDataOptions::new().with_schema(header.schema_descr_ptr());
            let decoded = ParquetMetaDataReader::decode_metadata_with_options(
                &excerpt.bytes,
                Some(&options),
            )?;
            let groups = decoded.into_builder().take_row_groups().into_iter();
            groups.map(fix_dictionary_offsets).collect::<Result<Vec<_>, _>>()
        })?;
        let row_count = check_row_groups(&groups, &excerpt.spans, file.identity.len)
            .map_err(|message| truncated(name, &message))?;
        let header = FileMetaData::new(
            header.version(),
            row_count,
            header.created_by().map(str::to_string),
            header.key_value_metadata().cloned(),
            header.schema_descr_ptr(),
            header.column_orders().cloned(),
        );
        let metadata = Arc::new(ParquetMetaData::new(header, groups));
        let sanitized = catch_decoder_errors(name, || {
            sanitize_statistics(&metadata, &excerpt.inexact, &self.types.calendar)
        })?;
        let sanitized = self.types.readable_footer(sanitized);
        Ok(RowGroups { metadata, sanitized, spans: excerpt.spans })
    }
}

impl Footer {
    /// Reads the whole footer of a file, exactly as it is stored.
    ///
    /// # Errors
    /// As [`inspect`].
    pub fn read(file: &Arc<SourceFile>) -> Result<Self> {
        match inspect(file, Compression::None)?.parquet() {
            Some(layout) => layout.footer(file),
            None => Err(Error::internal("a Parquet file has no footer")),
        }
    }

    /// Rows in the file, without those that a table has deleted.
    pub fn row_count(&self) -> u64 {
        let stored = self.metadata.file_metadata().num_rows().unsigned_abs();
        stored.saturating_sub(self.layout.deleted_rows().len() as u64)
    }

    /// The chunks of a selected column that is decoded as exactly this type; `None` if it is nested
    /// or needs a cast. A column that the file lacks has no chunks.
    pub fn chunks(&self, name: &str, data_type: &DataType) -> Option<Vec<Chunk>> {
        // The column cache holds whole row groups.
        let column =
            self.layout.find_column(name).filter(|_| self.layout.deleted_rows().is_empty());
        let Some((field, leaf)) = column? else { return Some(Vec::new()) };
        let found = field.data_type();
        let is_exact_type = match data_type {
            DataType::Utf8View => viewed(found) == DataType::Utf8View,
            other => found == other && (other.is_primitive() || *other == DataType::Boolean),
        };
        // The decoder would return nanoseconds, whose range does not cover all INT96 values.
        let schema = self.metadata.file_metadata().schema_descr();
        if !is_exact_type
            || needs_decoding(field)
            || schema.column(leaf).physical_type() == PhysicalType::INT96
        {
            return None;
        }
        let chunk = |group: &RowGroupMetaData| {
            let column = group.column(leaf);
            let (start, len) = column.byte_range();
            let (value_len, strings_len) = match data_type {
                DataType::Utf8View => (size_of::<u128>(), column.uncompressed_size()),
                other => (cached_type(other).primitive_width().unwrap_or(1), 0),
            };
            let row_count = usize::try_from(group.num_rows()).unwrap_or(usize::MAX);
            let strings_len = usize::try_from(strings_len).unwrap_or(usize::MAX);
            let decoded_len_bytes = row_count.saturating_mul(value_len).saturating_add(strings_len);
            Chunk { start, end: start + len, decoded_len_bytes }
        };
        Some(self.metadata.row_groups().iter().map(chunk).collect())
    }

    /// The bytes that some columns take in the file, their nested ones included.
    pub fn compressed_len<'a>(&self, names: impl IntoIterator<Item = &'a String>) -> u64 {
        let names: HashSet<String> = names.into_iter().map(|it| it.to_ascii_lowercase()).collect();
        let schema = self.metadata.file_metadata().schema_descr();
        let is_named = |leaf: &usize| {
            names.contains(&schema.get_column_root(*leaf).name().to_ascii_lowercase())
        };
        let leaves = (0..schema.num_columns()).filter(is_named);
        leaves
            .flat_map(|leaf| self.metadata.row_groups().iter().map(move |it| it.column(leaf)))
            .map(|chunk| chunk.compressed_size().unsigned_abs())
            .sum()
    }
}

/// Removes the offsets at which no dictionary page can be.
fn fix_dictionary_offsets(group: RowGroupMetaData) -> Result<RowGroupMetaData, ParquetError> {
    let needs_fix = |chunk: &ColumnChunkMetaData| {
        chunk.dictionary_page_offset().is_some_and(|it| is_misplaced(it, chunk.data_page_offset()))
    };
    if !group.columns().iter().any(needs_fix) {
        return Ok(group);
    }
    let mut group = group.into_builder();
    let chunks = group.take_columns().into_iter().map(|chunk| match needs_fix(&chunk) {
        true => chunk.into_builder().set_dictionary_page_offset(None).build(),
        false => Ok(chunk),
    });
    group.set_column_metadata(chunks.collect::<Result<_, _>>()?).build()
}

/// Checks that the column chunks lie within the file. Returns the sum of the row counts, because
/// some writers store 0 for the file.
fn check_row_groups(
    groups: &[RowGroupMetaData],
    spans: &[Range<u64>],
    len: u64,
) -> Result<i64, String> {
    for column in groups.iter().flat_map(RowGroupMetaData::columns) {
        let start = column.dictionary_page_offset().unwrap_or(column.data_page_offset());
        let size = column.compressed_size();
        let end = start.checked_add(size).and_then(|end| u64::try_from(end).ok());
        if start < 0 || size < 0 || end.is_none_or(|end| end > len) {
            let path = column.column_path();
            return Err(format!("column {path} has a byte range outside the file"));
        }
    }
    if spans.len() != groups.len() || spans.iter().any(|span| span.end > len) {
        return Err("a row group has a byte range outside the file".into());
    }
    groups.iter().try_fold(0_i64, |sum, group| match group.num_rows() {
        ..0 => Err("a row group has a negative row count".into()),
        count if count > ROW_COUNT_MAX - sum => Err("it declares too many rows".into()),
        count => Ok(sum + count),
    })
}
