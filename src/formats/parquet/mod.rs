//! Parquet: swath reads and validates the footer. Its own decoder reads most types and codecs,
//! and DataFusion's `ParquetSource` reads the rest.
//!
//! Invariant: the sizes that a footer or page header declares are validated before anything is
//! decoded, and a decoder panic on malformed bytes becomes an error that names the file.

mod arrow_hint;
mod bloom_filter;
mod buffer_pool;
mod column_reader;
pub mod decode;
mod diagnose;
mod field_defaults;
mod int96;
mod legacy_calendar;
mod metadata;
pub mod original;
mod periods;
mod range_index;
pub mod raw_types;
mod reader;
mod sanitize;
mod schema;
mod statistics;
mod table_view;
mod thrift;
pub mod uuid;
mod validate_metadata;
pub mod variant;

use std::collections::{BTreeMap, HashSet};
use std::fmt;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, SchemaRef};
pub use diagnose::InFlight;
use parquet::basic::Type as PhysicalType;
use parquet::file::metadata::{ParquetMetaData, RowGroupMetaData};
pub use range_index::RangeIndex;
pub use reader::{ParquetReaderFactory, Reader, source};
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::logical_type::LogicalType;
pub use table_view::TableView;

pub use self::metadata::inspect;
use self::schema::FileSchema;
pub use self::schema::categorical_values;
use super::column_cache::cached_type;
use super::compression::Compression;
use super::csv::Depth;
use super::csv::decode::ColumnSpec;
use super::source_file::SourceFile;
use super::{
    Capabilities, Detection, FileFormat, FileLayout, FilePart, FormatOptions, ReadRequest, Rows,
};

/// The Parquet format. Scans normally use [`source`] instead of [`FileFormat::open`].
pub(super) struct ParquetFormat;

impl FileFormat for ParquetFormat {
    fn name(&self) -> &'static str {
        "Parquet"
    }

    fn label(&self) -> &'static str {
        "parquet"
    }

    fn extensions(&self) -> &'static [&'static str] {
        &["parquet", "parq"]
    }

    fn function_aliases(&self) -> &'static [&'static str] {
        &["parquet_scan"]
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities {
            is_binary: true,
            is_typed: true,
            has_statistics: true,
            ..Capabilities::default()
        }
    }

    fn takes_option(&self, name: &str) -> bool {
        name == "binary_as_string"
    }

    fn detect(&self, head: &[u8], name: &str) -> Detection {
        if head.starts_with(b"PAR1") || head.starts_with(b"PARE") {
            Detection::Signature
        } else if self.has_extension(name) {
            Detection::Extension
        } else {
            Detection::No
        }
    }

    fn inspect(
        &self,
        file: &Arc<SourceFile>,
        compression: Compression,
        options: &FormatOptions,
        _depth: Depth,
    ) -> Result<FileLayout> {
        let layout = metadata::inspect(file, compression)?;
        Ok(if options.binary_as_string { schema::with_binary_as_string(layout) } else { layout })
    }

    fn open(
        &self,
        file: &Arc<SourceFile>,
        layout: &FileLayout,
        part: FilePart<'_>,
        request: &Arc<ReadRequest>,
    ) -> Result<Rows> {
        match part.row_group {
            Some(group) => reader::open_row_group(file, layout, group, request),
            None => Err(Error::internal("a Parquet file was opened without a row group")),
        }
    }

    fn validate(
        &self,
        file: &Arc<SourceFile>,
        _layout: &FileLayout,
        _request: &Arc<ReadRequest>,
    ) -> Result<()> {
        diagnose::diagnose(file).map_or(Ok(()), Err)
    }
}

/// The footer of a Parquet file, and what is derived from it.
#[derive(Clone)]
pub struct ParquetLayout {
    /// The decoded footer.
    pub metadata: Arc<ParquetMetaData>,
    /// The footer for the `parquet` crate: with types that it reads, and with statistics that are
    /// safe to prune with.
    sanitized: Arc<ParquetMetaData>,
    /// Its schema in the Arrow types that the `parquet` crate reads.
    pub schema: SchemaRef,
    /// The type information that `schema` lacks.
    types: Arc<FileSchema>,
    /// A column that is stored only in the metadata, and therefore not in `schema`.
    pub range_index: Option<RangeIndex>,
    /// Set if the file belongs to a table with a log.
    pub view: Option<Arc<TableView>>,
}

impl fmt::Debug for ParquetLayout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ParquetLayout({} columns)", self.schema.fields().len())
    }
}

impl ParquetLayout {
    /// The logical types that the file records, by column name.
    pub fn logical_types(&self) -> &BTreeMap<String, LogicalType> {
        &self.types.logical_types
    }

    /// The schema from which to derive a new Arrow hint. INT96 columns keep their hinted unit.
    pub fn hinted_schema(&self) -> parquet::errors::Result<datafusion::arrow::datatypes::Schema> {
        let file = self.sanitized.file_metadata();
        parquet::arrow::parquet_to_arrow_schema(file.schema_descr(), file.key_value_metadata())
    }

    /// Rows in the file, without those that a table has deleted.
    pub fn row_count(&self) -> u64 {
        let stored = u64::try_from(self.metadata.file_metadata().num_rows()).unwrap_or(0);
        stored.saturating_sub(self.deleted_rows().len() as u64)
    }

    /// The chunks of a column that is decoded as exactly this type; `None` if it is nested or needs
    /// a cast.
    pub fn chunks(&self, column_idx: usize, data_type: &DataType) -> Option<Vec<Chunk>> {
        let found = self.schema.fields().get(column_idx)?.data_type();
        let is_exact_type = match data_type {
            DataType::Utf8View => viewed(found) == DataType::Utf8View,
            other => found == other && (other.is_primitive() || *other == DataType::Boolean),
        };
        // The column cache holds whole row groups.
        if !is_exact_type || !self.deleted_rows().is_empty() {
            return None;
        }
        let schema = self.metadata.file_metadata().schema_descr();
        let leaf = (0..schema.num_columns())
            .find(|&leaf| schema.get_column_root_idx(leaf) == column_idx)?;
        if schema.column(leaf).physical_type() == PhysicalType::INT96 {
            // The decoder would return nanoseconds, whose range does not cover all INT96 values.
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
}

/// Fails if a file has one of the columns with a type that cannot be read.
pub fn check_supported<'a>(
    layout: &FileLayout,
    file_name: &str,
    columns: impl Iterator<Item = &'a ColumnSpec>,
) -> Result<()> {
    let Some(footer) = layout.parquet().filter(|footer| !footer.types.unsupported.is_empty())
    else {
        return Ok(());
    };
    let mut names = columns.filter_map(|column| layout.position_of_column(column));
    let found =
        names.find_map(|idx| footer.types.unsupported.get_key_value(&layout.columns[idx].name));
    let Some((name, type_name)) = found else { return Ok(()) };
    let quoted = name.replace('"', "\"\"");
    Err(Error::data(describe_unsupported(name, type_name))
        .with_code(ErrorCode::FeatureNotSupported)
        .at(Place::file(file_name))
        .hint(format!("to read the other columns: SELECT * EXCLUDE (\"{quoted}\")")))
}

fn describe_unsupported(column: &str, type_name: &str) -> String {
    format!("cannot read column `{column}`: the Parquet type {type_name} is not supported")
}

/// The columns that are read of a row group.
#[derive(Debug, Clone, Copy)]
pub struct RowGroup {
    /// Its position in the file.
    pub idx: usize,
    /// The size of the columns in the file.
    pub len_bytes: u64,
    /// Whether it is the first row group that is read of the file.
    pub is_first: bool,
}

/// The values of a column in one row group.
pub struct Chunk {
    /// The offset of its start in the file.
    pub start: u64,
    /// The offset of its end.
    pub end: u64,
    /// Its estimated size in memory.
    pub decoded_len_bytes: usize,
}

/// The bytes that some columns take in a file, their nested ones included.
pub fn compressed_len<'a>(
    metadata: &ParquetMetaData,
    names: impl IntoIterator<Item = &'a String>,
) -> u64 {
    let names: HashSet<String> = names.into_iter().map(|name| name.to_ascii_lowercase()).collect();
    let schema = metadata.file_metadata().schema_descr();
    let is_named =
        |leaf: &usize| names.contains(&schema.get_column_root(*leaf).name().to_ascii_lowercase());
    let leaves = (0..schema.num_columns()).filter(is_named);
    leaves
        .flat_map(|leaf| metadata.row_groups().iter().filter_map(move |it| it.columns().get(leaf)))
        .map(|chunk| u64::try_from(chunk.compressed_size()).unwrap_or(0))
        .sum()
}

/// The type in which a stored type is read. Strings and bytes become views, so that short values
/// are compared without following a pointer. Dates are days, as in the file. Numbers get the widths
/// in which DataFusion computes without loss.
pub fn viewed(data_type: &DataType) -> DataType {
    match data_type {
        DataType::Utf8 | DataType::LargeUtf8 => DataType::Utf8View,
        DataType::Binary | DataType::LargeBinary => DataType::BinaryView,
        DataType::Date64 => DataType::Date32,
        DataType::Float16 => DataType::Float32,
        DataType::Decimal32(precision, scale) | DataType::Decimal64(precision, scale) => {
            DataType::Decimal128(*precision, *scale)
        }
        other => other.clone(),
    }
}
