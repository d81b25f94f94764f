//! The `parquet_metadata('path')` table function.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, Int64Array, RecordBatch};
use datafusion::arrow::compute::concat_batches;
use datafusion::arrow::error::ArrowError;
use parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaData, RowGroupMetaData};
use parquet::file::statistics::Statistics;

use super::files::strings;
use crate::{Dataset, DatasetFile};

struct Chunk<'a> {
    file: &'a str,
    group: usize,
    of: &'a RowGroupMetaData,
    idx: usize,
    column: &'a ColumnChunkMetaData,
}

enum Value {
    Number(fn(&Chunk<'_>) -> Option<i64>),
    Text(fn(&Chunk<'_>) -> String),
}

/// The columns of DuckDB's function that have the same values here. `*` omits them.
const DUCKDB_COLUMNS: [(&str, Value); 17] = [
    ("file_name", Value::Text(|it| it.file.to_string())),
    ("row_group_id", Value::Number(|it| it.group.try_into().ok())),
    ("row_group_num_rows", Value::Number(|it| Some(it.of.num_rows()))),
    ("row_group_num_columns", Value::Number(|it| it.of.num_columns().try_into().ok())),
    ("row_group_bytes", Value::Number(|it| Some(it.of.total_byte_size()))),
    ("row_group_compressed_bytes", Value::Number(|it| Some(it.of.compressed_size()))),
    ("column_id", Value::Number(|it| it.idx.try_into().ok())),
    ("num_values", Value::Number(|it| Some(it.column.num_values()))),
    ("path_in_schema", Value::Text(|it| it.column.column_path().parts().join(", "))),
    (
        "stats_null_count",
        Value::Number(|it| it.column.statistics()?.null_count_opt()?.try_into().ok()),
    ),
    (
        "stats_distinct_count",
        Value::Number(|it| it.column.statistics()?.distinct_count_opt()?.try_into().ok()),
    ),
    ("dictionary_page_offset", Value::Number(|it| it.column.dictionary_page_offset())),
    ("data_page_offset", Value::Number(|it| Some(it.column.data_page_offset()))),
    ("total_compressed_size", Value::Number(|it| Some(it.column.compressed_size()))),
    ("total_uncompressed_size", Value::Number(|it| Some(it.column.uncompressed_size()))),
    ("bloom_filter_offset", Value::Number(|it| it.column.bloom_filter_offset())),
    ("bloom_filter_length", Value::Number(|it| it.column.bloom_filter_length().map(i64::from))),
];

/// The names of the columns that `*` omits.
pub fn virtual_columns() -> [String; DUCKDB_COLUMNS.len()] {
    DUCKDB_COLUMNS.map(|(name, _)| name.to_string())
}

/// One row for each column of each row group of the Parquet files.
///
/// # Errors
/// When a footer cannot be read.
pub fn parquet_table(dataset: &Dataset) -> datafusion::error::Result<RecordBatch> {
    let mut batches = vec![all_columns([])?];
    for DatasetFile { source, layout, .. } in &dataset.files {
        if let Some(layout) = layout.as_ref().ok().and_then(|layout| layout.parquet()) {
            batches.push(all_columns([(source.name.as_str(), &*layout.footer(source)?.metadata)])?);
        }
    }
    Ok(concat_batches(&batches[0].schema(), &batches)?)
}

/// The rows of `parquet_metadata` for the names and footers of some files, as `*` shows them.
pub(super) fn chunks_table<'a>(
    footers: impl IntoIterator<Item = (&'a str, &'a ParquetMetaData)>,
) -> Result<RecordBatch, ArrowError> {
    let all = all_columns(footers)?;
    all.project(&Vec::from_iter(0..all.num_columns() - DUCKDB_COLUMNS.len()))
}

fn all_columns<'a>(
    footers: impl IntoIterator<Item = (&'a str, &'a ParquetMetaData)>,
) -> Result<RecordBatch, ArrowError> {
    let mut chunks = Vec::new();
    for (file, footer) in footers {
        for (group, of) in footer.row_groups().iter().enumerate() {
            let columns = of.columns().iter().enumerate();
            chunks.extend(columns.map(|(idx, column)| Chunk { file, group, of, idx, column }));
        }
    }
    let number = |of: &dyn Fn(&Chunk<'_>) -> Option<i64>| -> ArrayRef {
        Arc::new(chunks.iter().map(of).collect::<Int64Array>())
    };
    let text = |of: &dyn Fn(&Chunk<'_>) -> Option<String>| strings(&chunks, of);
    let own = [
        ("file", text(&|chunk| Some(chunk.file.to_string())), false),
        ("row_group", number(&|chunk| i64::try_from(chunk.group).ok()), true),
        ("row_group_rows", number(&|chunk| Some(chunk.of.num_rows())), true),
        ("column", text(&|chunk| Some(chunk.column.column_path().string())), true),
        ("type", text(&|chunk| Some(chunk.column.column_type().to_string())), true),
        (
            "encodings",
            text(&|chunk| {
                let encodings = chunk.column.encodings().map(|encoding| encoding.to_string());
                Some(encodings.collect::<Vec<_>>().join(", "))
            }),
            true,
        ),
        (
            "compression",
            text(&|chunk| {
                let name = chunk.column.compression().to_string().to_lowercase();
                Some(name.split('(').next().unwrap_or_default().to_string())
            }),
            true,
        ),
        ("values", number(&|chunk| Some(chunk.column.num_values())), true),
        (
            "nulls",
            number(&|chunk| i64::try_from(chunk.column.statistics()?.null_count_opt()?).ok()),
            true,
        ),
        ("min", text(&|chunk| bound(chunk.column.statistics()?, false)), true),
        ("max", text(&|chunk| bound(chunk.column.statistics()?, true)), true),
        ("compressed_bytes", number(&|chunk| Some(chunk.column.compressed_size())), true),
        ("uncompressed_bytes", number(&|chunk| Some(chunk.column.uncompressed_size())), true),
        (
            "bloom_filter",
            text(&|chunk| chunk.column.bloom_filter_offset().map(|_| "yes".into())),
            true,
        ),
    ];
    let of_duckdb = DUCKDB_COLUMNS.map(|(name, value)| match value {
        Value::Number(of) => (name, number(&of), true),
        Value::Text(of) => (name, text(&|chunk| Some(of(chunk))), true),
    });
    RecordBatch::try_from_iter_with_nullable(own.into_iter().chain(of_duckdb))
}

/// A bound as the file stores it: dates and decimals are numbers here.
fn bound(statistics: &Statistics, is_max: bool) -> Option<String> {
    macro_rules! shown {
        ($typed:expr) => {
            if is_max { $typed.max_opt() } else { $typed.min_opt() }.map(ToString::to_string)
        };
    }
    match statistics {
        Statistics::Boolean(typed) => shown!(typed),
        Statistics::Int32(typed) => shown!(typed),
        Statistics::Int64(typed) => shown!(typed),
        Statistics::Float(typed) => shown!(typed),
        Statistics::Double(typed) => shown!(typed),
        Statistics::Int96(_) => None,
        Statistics::ByteArray(_) | Statistics::FixedLenByteArray(_) => {
            let bytes =
                if is_max { statistics.max_bytes_opt() } else { statistics.min_bytes_opt() };
            Some(String::from_utf8_lossy(bytes?).into_owned())
        }
    }
}
