//! Parquet inspection: the layout of a file, from its footer without the row groups.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use parquet::basic::LogicalType;
use parquet::errors::ParquetError;
use parquet::file::metadata::ParquetMetaDataReader;
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::notes::{FileNote, NoteKind, NoteTag};

use super::layout::{Columns, Origin, next_id};
use super::schema::FileSchema;
use super::validate_metadata::{Sections, check_footer};
use super::{FooterCache, ParquetLayout, describe_unsupported, footer_bytes, range_index, variant};
use crate::compression::Compression;
use crate::source_file::SourceFile;
use crate::{FileColumn, FileLayout, FormatDetails, Found, InputFormat};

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
    let footer = footer_bytes::read(file, None)?;
    build_layout(file, &footer, FooterCache::default())
}

pub(super) fn build_layout(
    source: &SourceFile,
    footer: &[u8],
    cache: FooterCache,
) -> Result<FileLayout> {
    let name = &source.name;
    let Sections { schema_end, row_groups } =
        check_footer(footer).map_err(|message| unreadable(name, &message))?;
    let mut bare = footer[..row_groups.start].to_vec();
    footer_bytes::write_list_header(&mut bare, 0);
    bare.extend_from_slice(&footer[row_groups.end..]);
    let metadata = catch_decoder_errors(name, || ParquetMetaDataReader::decode_metadata(&bare))?;
    let file = metadata.file_metadata();
    let types = catch_decoder_errors(name, || FileSchema::from_footer(file))?;
    let schema = Arc::clone(&types.arrow);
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
    let mut notes = type_notes(&types);
    let range_index = range_index::find(&schema, file.num_rows(), &mut notes);
    columns.extend(range_index.iter().map(|index| FileColumn {
        name: index.name.clone(),
        found: Found::Typed(DataType::Int64),
    }));
    let origin = Origin {
        id: next_id(),
        head: footer[..schema_end].to_vec(),
        footer_len: footer.len(),
        leaf_count: file.schema_descr().num_columns(),
        cache,
    };
    origin.cache.put_bytes(origin.id, source, footer);
    Ok(FileLayout {
        format: InputFormat::Parquet,
        compression: Compression::None,
        columns,
        notes,
        details: FormatDetails::Parquet(ParquetLayout {
            schema,
            types,
            range_index,
            view: None,
            group_rows: None,
            origin: Arc::new(origin),
            columns: Arc::new(Columns::all(file.clone())),
        }),
    })
}

fn type_notes(types: &FileSchema) -> Vec<FileNote> {
    let unsupported = types.unsupported.iter().map(|(name, type_name)| {
        let message = describe_unsupported(name, type_name);
        FileNote::tagged(NoteKind::Skipped, NoteTag::ReadAsString, message).about([name.as_str()])
    });
    let unusable_hint = types.has_unusable_hint.then(|| {
        let message = "the Arrow schema in the footer cannot be used, so the columns have their \
                       Parquet types; a duration, for example, is read as BIGINT";
        FileNote { is_detached: true, ..FileNote::new(NoteKind::Widened, message.into()) }
    });
    let variants = types.arrow.fields().iter().filter(|field| variant::has_variants(field));
    let variants = variants.map(|field| variant::json_note(field.name()));
    unsupported.chain(variants).chain(unusable_hint).collect()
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

pub(super) fn unreadable(name: &str, why: &str) -> Error {
    Error::data(format!("invalid Parquet file: {why}"))
        .with_code(ErrorCode::BadFileFormat)
        .at(Place::file(name))
}
