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
mod footer;
mod footer_bytes;
mod footer_cache;
#[cfg(test)]
mod footer_tests;
mod int96;
mod layout;
mod legacy_calendar;
mod metadata;
pub mod original;
mod periods;
mod range_index;
pub mod raw_types;
mod reader;
mod row_reader;
mod sanitize;
mod schema;
mod shared_layouts;
mod statistics;
mod table_view;
mod thrift;
pub mod uuid;
mod validate_metadata;
pub mod variant;

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
pub use diagnose::InFlight;
pub use range_index::RangeIndex;
pub use reader::{ParquetReaderFactory, Reader, source};
use swath_common::error::{Error, ErrorCode, Place, Result};
pub use table_view::TableView;

pub use self::footer::{Footer, RowGroups};
pub use self::footer_cache::FooterCache;
pub use self::layout::ParquetLayout;
pub use self::metadata::inspect;
pub use self::schema::{LOGICAL_TYPES_KEY, categorical_values};
pub use self::shared_layouts::SharedLayouts;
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
        row_reader::open(file, layout, part.row_group, request)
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
