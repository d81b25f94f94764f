//! Parquet footer: reading it, checking its offsets and converting its schema to Arrow types.
//!
//! The rest of the reader trusts the offsets and row counts of a footer that this module returns.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef, IntervalUnit, Schema, SchemaRef};
use datafusion::datasource::physical_plan::parquet::Int96Coercer;
use parking_lot::Mutex;
use parquet::arrow::parquet_to_arrow_schema;
use parquet::basic::LogicalType;
use parquet::errors::ParquetError;
use parquet::file::metadata::{
    FileMetaData, KeyValue, ParquetMetaData, ParquetMetaDataBuilder, ParquetMetaDataReader,
    RowGroupMetaData,
};
use parquet::schema::types::SchemaDescPtr;

use super::sanitize::sanitize_statistics;
use super::{INT96_UNIT, ParquetLayout, range_index, validate_metadata, viewed};
use crate::common::error::{Error, ErrorCode, Place, Result};
use crate::common::notes::{FileNote, NoteKind};
use crate::formats::compression::Compression;
use crate::formats::source_file::SourceFile;
use crate::formats::{FileColumn, FileLayout, FormatDetails, Found, InputFormat};

const TAIL_LEN_BYTES: u64 = 8;
/// What is read from the end at first: most footers fit.
const FOOTER_GUESS_LEN_BYTES: u64 = 64 * 1024;

/// Reads the footer of a Parquet file.
///
/// # Errors
/// When the file is packed, cut short, or malformed footer.
pub(crate) fn inspect(file: &Arc<SourceFile>, compression: Compression) -> Result<FileLayout> {
    let fail = |message: String| Error::data(message).at(Place::file(&file.name));
    if compression != Compression::None || file.is_stream() {
        return Err(fail(
            "cannot read a Parquet file that is compressed as a whole or piped".into(),
        )
        .hint("save it as an uncompressed file first"));
    }
    let name = &file.name;
    let (metadata, inexact) = read_footer(file)?;
    let metadata = Arc::new(metadata);
    let sanitized = catch_decoder_errors(&file.name, || sanitize_statistics(&metadata, &inexact))?;
    let schema = catch_decoder_errors(&file.name, || arrow_schema(metadata.file_metadata()))?;
    let file = metadata.file_metadata();
    let is_uuid = |idx: usize| {
        let column = file.schema_descr().root_schema().get_fields().get(idx);
        column.is_some_and(|column| {
            column.get_basic_info().logical_type_ref() == Some(&LogicalType::Uuid)
        })
    };
    let mut columns: Vec<FileColumn> = schema
        .fields()
        .iter()
        .enumerate()
        .map(|(idx, field)| {
            let data_type =
                if is_uuid(idx) { DataType::Utf8View } else { viewed(field.data_type()) };
            FileColumn { name: field.name().clone(), found: Found::Typed(data_type) }
        })
        .collect();
    let mut notes = interval_notes(&schema, name);
    let range_index = range_index::find(&schema, file.num_rows(), &mut notes);
    columns.extend(range_index.iter().map(|index| FileColumn {
        name: index.name.clone(),
        found: Found::Typed(DataType::Int64),
    }));
    Ok(FileLayout {
        format: InputFormat::Parquet,
        compression,
        columns,
        notes,
        details: FormatDetails::Parquet(ParquetLayout {
            metadata,
            sanitized,
            schema,
            range_index,
            view: None,
        }),
    })
}

/// The schema of a footer in Arrow types. That of the file looked at last is remembered: those of a folder have the same.
pub(super) fn arrow_schema(file: &FileMetaData) -> Result<SchemaRef, ParquetError> {
    type Known = (SchemaDescPtr, Option<Vec<KeyValue>>, SchemaRef);
    static LAST: Mutex<Option<Known>> = Mutex::new(None);
    let (described, pairs) = (file.schema_descr(), file.key_value_metadata());
    if let Some((known, known_pairs, schema)) = &*LAST.lock()
        && known.as_ref() == described
        && known_pairs.as_ref() == pairs
    {
        return Ok(Arc::clone(schema));
    }
    let schema = parquet_to_arrow_schema(described, pairs)?;
    let schema = Int96Coercer::new(described, &schema, &INT96_UNIT).coerce().unwrap_or(schema);
    let schema = Arc::new(schema);
    *LAST.lock() = Some((file.schema_descr_ptr(), pairs.cloned(), Arc::clone(&schema)));
    Ok(schema)
}

/// Says which columns lose something: the decoder has days and milliseconds of an interval, or its months.
fn interval_notes(schema: &Schema, file_name: &str) -> Vec<FileNote> {
    let lossy = schema.fields().iter().filter_map(|field| match field.data_type() {
        DataType::Interval(IntervalUnit::DayTime) => Some((field, "months")),
        DataType::Interval(IntervalUnit::YearMonth) => Some((field, "days and hours")),
        _ => None,
    });
    let note = |(field, lost): (&FieldRef, &str)| {
        let name = field.name();
        let message =
            format!("{file_name}: intervals in column `{name}` are read without their {lost}");
        FileNote::new(NoteKind::Rounded, message).about([name.as_str()])
    };
    lossy.map(note).collect()
}

/// The footer, and the leaf columns whose bounds it marks as inexact.
fn read_footer(file: &Arc<SourceFile>) -> Result<(ParquetMetaData, BTreeSet<usize>)> {
    let len = file.identity.len;
    let fail = |message: String| {
        Error::data(format!("truncated or invalid Parquet file: {message}"))
            .with_code(ErrorCode::BadFileFormat)
            .at(Place::file(&file.name))
            .hint("check that the file was copied completely and is a Parquet file")
    };
    if len < TAIL_LEN_BYTES + 4 {
        return Err(fail(format!("it has only {len} bytes")));
    }
    // A small file is read as a whole, and once.
    let read = |bytes: &mut [u8], offset| match file.path().is_some() || file.is_small() {
        true => file.read_at(bytes, offset),
        false => file.open()?.read_exact_at(bytes, offset),
    };
    let guess = FOOTER_GUESS_LEN_BYTES.min(len);
    let mut tail = vec![0; guess as usize];
    read(&mut tail, len - guess)?;
    let (rest, end) = tail.split_at(tail.len() - TAIL_LEN_BYTES as usize);
    if &end[4..] == b"PARE" {
        return Err(Error::data("encrypted Parquet files are not supported")
            .with_code(ErrorCode::FeatureNotSupported)
            .at(Place::file(&file.name))
            .hint(
                "use the key to write an unencrypted copy, with Spark or with COPY .. TO in DuckDB",
            ));
    }
    if &end[4..] != b"PAR1" {
        return Err(fail("it does not end with PAR1".into()));
    }
    let footer_len = u64::from(u32::from_le_bytes([end[0], end[1], end[2], end[3]]));
    if footer_len == 0 || footer_len + TAIL_LEN_BYTES + 4 > len {
        return Err(fail(format!(
            "it declares a footer of {footer_len} bytes but has only {len} bytes"
        )));
    }
    let footer = if footer_len <= rest.len() as u64 {
        rest[rest.len() - footer_len as usize..].to_vec()
    } else {
        let mut footer = vec![0; footer_len as usize];
        read(&mut footer, len - TAIL_LEN_BYTES - footer_len)?;
        footer
    };
    let inexact = validate_metadata::check_footer(&footer)
        .map_err(|message| unreadable(&file.name, &message))?;
    let metadata =
        catch_decoder_errors(&file.name, || ParquetMetaDataReader::decode_metadata(&footer))?;
    check_offsets(&metadata, len).map_err(fail)?;
    Ok((fix_row_count(metadata), inexact))
}

/// A footer that says how many rows its groups have; some writers leave 0 there.
fn fix_row_count(metadata: ParquetMetaData) -> ParquetMetaData {
    let (file, row_groups) = (metadata.file_metadata(), metadata.row_groups());
    let row_count = row_groups.iter().map(RowGroupMetaData::num_rows).sum();
    if row_count == file.num_rows() {
        return metadata;
    }
    let counted = FileMetaData::new(
        file.version(),
        row_count,
        file.created_by().map(str::to_string),
        file.key_value_metadata().cloned(),
        file.schema_descr_ptr(),
        file.column_orders().cloned(),
    );
    ParquetMetaDataBuilder::new(counted).set_row_groups(row_groups.to_vec()).build()
}

/// Column chunks must lie within the file: what follows trusts their offsets.
fn check_offsets(metadata: &ParquetMetaData, len: u64) -> Result<(), String> {
    for group in metadata.row_groups() {
        if group.num_rows() < 0 {
            return Err("a row group has a negative row count".into());
        }
        for column in group.columns() {
            let start = column.dictionary_page_offset().unwrap_or(column.data_page_offset());
            let size = column.compressed_size();
            let end = start.checked_add(size).and_then(|end| u64::try_from(end).ok());
            if start < 0 || size < 0 || end.is_none_or(|end| end > len) {
                return Err(format!(
                    "column {} has a byte range outside the file",
                    column.column_path()
                ));
            }
        }
    }
    Ok(())
}

/// Runs a decoder; its errors and panics become errors of the file.
pub(super) fn catch_decoder_errors<T>(
    name: &str,
    decode: impl FnOnce() -> Result<T, ParquetError>,
) -> Result<T> {
    match catch_unwind(AssertUnwindSafe(decode)) {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(error)) => Err(unreadable(name, &error.to_string())),
        Err(_) => Err(unreadable(name, "malformed footer")),
    }
}

fn unreadable(name: &str, why: &str) -> Error {
    Error::data(format!("invalid Parquet file: {why}"))
        .with_code(ErrorCode::BadFileFormat)
        .at(Place::file(name))
}
