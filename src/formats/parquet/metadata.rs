//! Parquet footer: reading it, checking its offsets and correcting known bugs of writers.
//!
//! The rest of the reader trusts the offsets and row counts of a footer that this module returns.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use parquet::basic::LogicalType;
use parquet::errors::ParquetError;
use parquet::file::metadata::{
    ColumnChunkMetaData, FileMetaData, ParquetMetaData, ParquetMetaDataBuilder,
    ParquetMetaDataReader, RowGroupMetaData,
};
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::notes::{FileNote, NoteKind, NoteTag};

use super::sanitize::sanitize_statistics;
use super::schema::FileSchema;
use super::{
    ParquetLayout, describe_unsupported, periods, range_index, validate_metadata, variant,
};
use crate::compression::Compression;
use crate::source_file::SourceFile;
use crate::{FileColumn, FileLayout, FormatDetails, Found, InputFormat};

const TAIL_LEN_BYTES: u64 = 8;
/// The size of the first read from the end of a file, which covers most footers.
const FOOTER_GUESS_LEN_BYTES: u64 = 64 * 1024;

/// Reads the footer of a Parquet file.
///
/// # Errors
/// When the file is compressed or truncated, or its footer is malformed.
pub fn inspect(file: &Arc<SourceFile>, compression: Compression) -> Result<FileLayout> {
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
    let types = catch_decoder_errors(name, || FileSchema::from_footer(metadata.file_metadata()))?;
    let (schema, sanitized) = (Arc::clone(&types.arrow), types.readable_footer(sanitized));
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
                if is_uuid(idx) { DataType::Utf8View } else { types.column_type(field) };
            FileColumn { name: field.name().clone(), found: Found::Typed(data_type) }
        })
        .collect();
    let mut notes = type_notes(&types, name);
    notes.extend(periods::report(&schema, name));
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
            types,
            range_index,
            view: None,
        }),
    })
}

fn type_notes(types: &FileSchema, file_name: &str) -> Vec<FileNote> {
    let unsupported = types.unsupported.iter().map(|(name, type_name)| {
        let message = describe_unsupported(name, type_name);
        FileNote::tagged(NoteKind::Skipped, NoteTag::ReadAsString, message).about([name.as_str()])
    });
    let unusable_hint = types.has_unusable_hint.then(|| {
        let message = format!(
            "{file_name}: the Arrow schema in the footer cannot be used, so the columns have their \
             Parquet types; a duration, for example, is read as BIGINT"
        );
        FileNote::new(NoteKind::Widened, message)
    });
    let variants = types.arrow.fields().iter().filter(|field| variant::has_variants(field));
    let variants = variants.map(|field| variant::json_note(field.name()));
    unsupported.chain(variants).chain(unusable_hint).collect()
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
    let guess = FOOTER_GUESS_LEN_BYTES.min(len);
    let mut tail = vec![0; guess as usize];
    file.read_at(&mut tail, len - guess)?;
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
        file.read_at(&mut footer, len - TAIL_LEN_BYTES - footer_len)?;
        footer
    };
    let inexact = validate_metadata::check_footer(&footer)
        .map_err(|message| unreadable(&file.name, &message))?;
    let metadata = catch_decoder_errors(&file.name, || {
        fix_dictionary_offsets(ParquetMetaDataReader::decode_metadata(&footer)?)
    })?;
    check_offsets(&metadata, len).map_err(fail)?;
    Ok((fix_row_count(metadata), inexact))
}

/// Removes the offsets at which no dictionary page can be: that of the magic bytes, which some
/// writers use for none, and any after the first data page.
fn fix_dictionary_offsets(metadata: ParquetMetaData) -> Result<ParquetMetaData, ParquetError> {
    let is_misplaced = |chunk: &ColumnChunkMetaData| {
        // A chunk without data pages has 0 as their offset.
        let data = chunk.data_page_offset();
        chunk
            .dictionary_page_offset()
            .is_some_and(|offset| offset == 0 || (1..offset).contains(&data))
    };
    if !metadata.row_groups().iter().flat_map(RowGroupMetaData::columns).any(is_misplaced) {
        return Ok(metadata);
    }
    let mut fixed = metadata.into_builder();
    let groups = fixed.take_row_groups().into_iter().map(|group| {
        let mut group = group.into_builder();
        let chunks = group.take_columns().into_iter().map(|chunk| match is_misplaced(&chunk) {
            true => chunk.into_builder().set_dictionary_page_offset(None).build(),
            false => Ok(chunk),
        });
        group.set_column_metadata(chunks.collect::<Result<_, _>>()?).build()
    });
    let groups = groups.collect::<Result<_, ParquetError>>()?;
    Ok(fixed.set_row_groups(groups).build())
}

/// Derives the row count of a file from its row groups, because some writers store 0.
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

/// Checks that all column chunks lie within the file, because later code trusts their offsets.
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
