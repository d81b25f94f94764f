//! The `sniff_csv('path')` table function: what `sniff` detects, in DuckDB's columns.

use std::io::Read;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, BooleanArray, ListArray, RecordBatch, StructArray, UInt32Array,
};
use datafusion::arrow::buffer::OffsetBuffer;
use datafusion::arrow::datatypes::Field;
use datafusion::common::Result;
use swath_common::error::{Error, ErrorCode, Place};
use swath_common::sql_type::sql_type_name;
use swath_formats::FileLayout;
use swath_formats::csv::CsvLayout;
use swath_formats::source_file::SourceFile;

use super::files::strings;
use super::sniff::{call, inferred_date_format};
use crate::Dataset;

/// How far the first line break is searched for.
const HEAD_LEN_BYTES: usize = 64 * 1024;

struct Row<'a> {
    file: &'a Arc<SourceFile>,
    layout: &'a FileLayout,
    csv: &'a CsvLayout,
}

/// One row for each file, in path order.
///
/// # Errors
/// When a file cannot be read as CSV.
pub fn sniff_csv_table(dataset: &Dataset) -> Result<RecordBatch> {
    let mut rows = Vec::new();
    for file in &dataset.files {
        let layout = file.layout.as_ref().map_err(Error::clone)?;
        let csv = layout.csv().ok_or_else(|| {
            Error::data(format!("expected a CSV file, found {}", layout.format))
                .with_code(ErrorCode::BadFileFormat)
                .at(Place::file(&file.source.name))
                .hint("sniff('path') describes files of every format")
        })?;
        rows.push(Row { file: &file.source, layout, csv });
    }
    let text = |of: &dyn Fn(&Row<'_>) -> Option<String>| strings(&rows, of);
    let byte = |byte: Option<u8>| {
        Some(byte.map_or_else(|| "(empty)".to_string(), |byte| char::from(byte).to_string()))
    };
    let skipped: UInt32Array =
        rows.iter().map(|row| u32::try_from(row.csv.dialect.skip_lines).ok()).collect();
    let has_header: BooleanArray = rows.iter().map(|row| Some(row.csv.dialect.header)).collect();
    let notation = &dataset.options.format.csv.notation;
    let date_format = |row: &Row<'_>| {
        let given = notation.date_format.as_deref().map(String::from);
        given.or_else(|| inferred_date_format(row.layout, dataset))
    };
    let prompt = |row: &Row<'_>| {
        Some(format!("FROM {};", call(&row.file.name, row.layout, row.csv, dataset)))
    };
    let columns: [(&str, ArrayRef); 12] = [
        ("Delimiter", text(&|row| row.csv.dialect.delimiter_text())),
        ("Quote", text(&|row| byte(row.csv.dialect.quote))),
        ("Escape", text(&|row| byte(row.csv.dialect.escape))),
        ("NewLineDelimiter", text(&|row| line_break(row).map(String::from))),
        ("Comment", text(&|row| byte(row.csv.dialect.comment))),
        ("SkipRows", Arc::new(skipped)),
        ("HasHeader", Arc::new(has_header)),
        ("Columns", column_lists(&rows)?),
        ("DateFormat", text(&date_format)),
        ("TimestampFormat", text(&|_| notation.timestamp_format.as_deref().map(String::from))),
        ("UserArguments", text(&|_| dataset.options.as_written.clone())),
        ("Prompt", text(&prompt)),
    ];
    Ok(RecordBatch::try_from_iter_with_nullable(columns.map(|(name, array)| (name, array, true)))?)
}

/// The first line break, escaped. The dialect does not tell `\r\n` from `\n`.
fn line_break(row: &Row<'_>) -> Option<&'static str> {
    if row.csv.dialect.newline == b'\r' {
        return Some(r"\r");
    }
    let stored_len = row.layout.compression.stored_len_for(HEAD_LEN_BYTES);
    let head = std::io::Cursor::new(row.file.head(stored_len).ok()?);
    let reader = row.layout.compression.decode(Box::new(head)).ok()?;
    let mut text = Vec::new();
    // A compressed head ends in an error, after the bytes that are needed.
    let _ = reader.take(HEAD_LEN_BYTES as u64).read_to_end(&mut text);
    let line = text.split(|byte| *byte == b'\n').next()?;
    // UTF-16 has a zero byte between the two.
    Some(if line.ends_with(b"\r") || line.ends_with(b"\r\0") { r"\r\n" } else { r"\n" })
}

/// The names and types of the columns of each file.
fn column_lists(rows: &[Row<'_>]) -> Result<ArrayRef> {
    let columns: Vec<(&FileLayout, usize)> = rows
        .iter()
        .flat_map(|row| (0..row.layout.columns.len()).map(move |idx| (row.layout, idx)))
        .collect();
    let names = strings(&columns, |(layout, idx)| Some(layout.columns[*idx].name.clone()));
    let types = strings(&columns, |(layout, idx)| Some(sql_type_name(&layout.column_type(*idx))));
    let items = StructArray::try_from(vec![("name", names), ("type", types)])?;
    let field = Arc::new(Field::new_list_field(items.data_type().clone(), true));
    let offsets = OffsetBuffer::from_lengths(rows.iter().map(|row| row.layout.columns.len()));
    Ok(Arc::new(ListArray::try_new(field, offsets, Arc::new(items), None)?))
}
