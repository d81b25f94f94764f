//! Output formats: their names, file extensions and options, and the writer for each.

use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, RecordBatch, RecordBatchOptions, RecordBatchWriter,
};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Schema, SchemaRef};
use datafusion::arrow::ipc::writer::{FileWriter, StreamWriter};
use parquet::arrow::ArrowSchemaConverter;
use parquet::basic::{BrotliLevel, Compression as ParquetCompression, GzipLevel, ZstdLevel};
use parquet::file::metadata::ParquetMetaDataReader;
use parquet::file::properties::{EnabledStatistics, WriterProperties};
use serde::{Deserialize, Serialize};
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::logical_type::LogicalType;
use swath_common::string_view::compact;
use swath_common::values::display::{has_empty_string, is_finite};
use swath_formats::parquet::raw_types::with_exact_intervals;

use super::encode::csv::CsvWriter;
use super::encode::html::HtmlWriter;
use super::encode::inserts::InsertWriter;
use super::encode::json::{JsonWriter, with_unique_names};
use super::encode::list::ListWriter;
use super::encode::markdown::MarkdownWriter;
use super::encode::parquet::ParquetWriter;
use super::encode::parquet_types::has_duration;
use super::terminal::line::LineWriter;
use super::terminal::table::{TableOptions, TableStyle, TableWriter};

/// A format that results can be written in. It parses from the names that `--format` takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum OutputFormat {
    /// A text table with aligned columns.
    Table,
    /// A text table with a border.
    Box,
    /// Comma-separated values with a header.
    Csv,
    /// Tab-separated values with a header.
    Tsv,
    /// One JSON array of objects.
    Json,
    /// One JSON object per line.
    Jsonl,
    /// A Markdown table.
    Markdown,
    /// Arrow IPC: the stream format, except in files that swath creates itself.
    Arrow,
    /// Apache Parquet.
    Parquet,
    /// One `name = value` pair per line.
    Line,
    /// An HTML table.
    Html,
    /// One INSERT statement per row.
    Insert,
    /// An Excel workbook. Writing it requires the `excel` feature.
    Xlsx,
    /// Values separated by `|`, without quotes.
    List,
}

impl std::str::FromStr for OutputFormat {
    type Err = Error;

    fn from_str(name: &str) -> Result<Self> {
        Self::parse(name)
    }
}

/// The options of an output file. `None` selects the default of the format.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct FileOptions {
    /// The codec for Parquet pages, or for a whole text file.
    pub compression: Option<Compression>,
    /// The level of that codec.
    pub compression_level: Option<u64>,
    /// The most rows in a Parquet row group.
    pub row_group_rows: Option<usize>,
    /// The approximate size limit of a Parquet row group.
    pub row_group_len_bytes: Option<usize>,
    /// Columns that get a bloom filter.
    pub bloom_filters: Vec<String>,
    /// Whether Parquet column statistics are omitted.
    pub no_statistics: bool,
    /// The keys and values that a Parquet footer gets besides its own.
    pub metadata: std::collections::BTreeMap<String, String>,
    /// Whether Parquet stores intervals in a form that holds any value, and that only swath reads.
    pub has_exact_intervals: bool,
    /// The Parquet file whose schema and metadata this one takes.
    pub template: Option<std::sync::Arc<super::ParquetTemplate>>,
    /// The CSV field delimiter.
    pub delimiter: Option<u8>,
    /// Whether the column names are omitted, in a format that allows it.
    pub no_header: bool,
    /// The string for NULL, in a format that has no null value.
    pub null_text: Option<String>,
    /// Whether CSV escapes strings that a spreadsheet would evaluate as formulas.
    pub escapes_formulas: bool,
    /// Whether CSV starts with a byte order mark, without which Excel does not read it as UTF-8.
    pub has_byte_order_mark: bool,
    /// The columns whose values CSV always quotes. An empty list stands for all.
    pub quoted_columns: Option<Vec<String>>,
    /// The sheets of a workbook.
    pub sheets: Sheets,
    /// Whether JSON is one array, if the statement specifies it.
    pub is_json_array: Option<bool>,
    /// The `strftime` format of DATE columns.
    pub date_format: Option<String>,
    /// The `strftime` format of timestamp columns.
    pub timestamp_format: Option<String>,
    /// The threads that may encode rows; 0 means only the calling thread.
    pub thread_count: usize,
}

/// The sheets of a workbook.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Sheets {
    /// One with Excel's default name.
    #[default]
    Default,
    /// One with this name.
    Named(String),
    /// Each column is a struct that has the name and the rows of a sheet, and is otherwise NULL.
    OnePerColumn,
}

impl Sheets {
    /// The names of the sheets for rows with this schema.
    pub fn names<'a>(&'a self, schema: &'a Schema) -> Vec<&'a str> {
        match self {
            Sheets::Default => vec!["Sheet1"],
            Sheets::Named(name) => vec![name],
            Sheets::OnePerColumn => schema.fields().iter().map(|it| it.name().as_str()).collect(),
        }
    }
}

/// A compression codec.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Compression {
    /// No compression.
    None,
    /// Snappy, in Parquet only.
    Snappy,
    /// LZ4 without a frame, in Parquet only.
    Lz4,
    /// Brotli, in Parquet only.
    Brotli,
    /// gzip.
    Gzip,
    /// Zstandard.
    Zstd,
}

impl Compression {
    /// The names to choose from.
    pub const NAMES: [&str; 6] = ["none", "snappy", "lz4", "brotli", "gzip", "zstd"];

    /// Parses the name of a codec.
    pub fn parse(name: &str) -> Option<Self> {
        Some(match name.to_lowercase().as_str() {
            "none" | "uncompressed" => Compression::None,
            "snappy" => Compression::Snappy,
            "lz4" | "lz4_raw" => Compression::Lz4,
            "brotli" => Compression::Brotli,
            "gzip" | "gz" => Compression::Gzip,
            "zstd" | "zst" => Compression::Zstd,
            _ => return None,
        })
    }

    /// Fails if the codec has no such level.
    pub(crate) fn check_level(self, level: u64) -> io::Result<u8> {
        let invalid = |problem: &str| -> io::Error {
            let error = Error::sql(format!("COMPRESSION_LEVEL {problem}"));
            error.with_code(ErrorCode::InvalidParameterValue).into()
        };
        let (name, min, max) = match self {
            Compression::Brotli => ("brotli", 0, 11),
            Compression::Gzip => ("gzip", 0, 9),
            Compression::Zstd => ("zstd", 1, 22),
            _ => return Err(invalid("requires COMPRESSION gzip, zstd or brotli")),
        };
        let valid = u8::try_from(level).ok().filter(|level| (min..=max).contains(level));
        valid
            .ok_or_else(|| invalid(&format!("must be from {min} to {max} for {name}, got {level}")))
    }

    fn to_parquet(self, level: Option<u64>) -> io::Result<ParquetCompression> {
        use ParquetCompression::{BROTLI, GZIP, LZ4_RAW, SNAPPY, UNCOMPRESSED, ZSTD};
        Ok(match (self, level.map(|level| self.check_level(level)).transpose()?) {
            (Compression::None, _) => UNCOMPRESSED,
            (Compression::Snappy, _) => SNAPPY,
            (Compression::Lz4, _) => LZ4_RAW,
            (Compression::Brotli, None) => BROTLI(BrotliLevel::default()),
            (Compression::Brotli, Some(level)) => BROTLI(BrotliLevel::try_new(level.into())?),
            (Compression::Gzip, None) => GZIP(GzipLevel::default()),
            (Compression::Gzip, Some(level)) => GZIP(GzipLevel::try_new(level.into())?),
            (Compression::Zstd, None) => ZSTD(ZstdLevel::default()),
            (Compression::Zstd, Some(level)) => ZSTD(ZstdLevel::try_new(level.into())?),
        })
    }
}

/// Writes batches in one format.
pub trait RowWriter: Send {
    /// Writes the rows of a batch.
    ///
    /// # Errors
    /// When the output cannot be written to.
    fn write(&mut self, batch: &RecordBatch) -> io::Result<()>;

    /// Writes what comes after the last row.
    ///
    /// # Errors
    /// When the output cannot be written to.
    fn finish(self: Box<Self>) -> io::Result<()>;
}

impl OutputFormat {
    /// Whether files of this format keep the logical types of their columns.
    #[doc(hidden)]
    pub fn keeps_logical_types(self) -> bool {
        matches!(self, Self::Parquet | Self::Arrow)
    }

    /// Whether the format stores a VARIANT as the string that a cast to VARCHAR gives.
    #[doc(hidden)]
    pub fn stores_variants_as_strings(self) -> bool {
        matches!(self, Self::Csv | Self::Tsv | Self::Xlsx)
    }

    /// The schema with which the writer of this format keeps the logical types of the columns.
    #[doc(hidden)]
    pub fn mark_types(self, schema: &SchemaRef, types: &[Option<LogicalType>]) -> SchemaRef {
        match self.keeps_logical_types() {
            true => super::mark_logical_types(schema, types),
            false => SchemaRef::clone(schema),
        }
    }

    /// All formats with their names.
    #[doc(hidden)]
    pub const ALL: [(&'static str, OutputFormat); 14] = [
        ("table", OutputFormat::Table),
        ("box", OutputFormat::Box),
        ("csv", OutputFormat::Csv),
        ("tsv", OutputFormat::Tsv),
        ("json", OutputFormat::Json),
        ("jsonl", OutputFormat::Jsonl),
        ("markdown", OutputFormat::Markdown),
        ("arrow", OutputFormat::Arrow),
        ("parquet", OutputFormat::Parquet),
        ("line", OutputFormat::Line),
        ("html", OutputFormat::Html),
        ("insert", OutputFormat::Insert),
        ("xlsx", OutputFormat::Xlsx),
        ("list", OutputFormat::List),
    ];

    /// The format of a name.
    ///
    /// # Errors
    /// When the name is unknown.
    #[doc(hidden)]
    pub fn parse(name: &str) -> Result<Self> {
        let lower = name.to_lowercase();
        let found = Self::ALL.into_iter().find(|(known, _)| *known == lower);
        found.map(|(_, format)| format).ok_or_else(|| {
            let names: Vec<_> = Self::ALL.iter().map(|(name, _)| *name).collect();
            Error::usage(format!("unknown format `{name}`"))
                .hint(format!("valid formats: {}", names.join(", ")))
        })
    }

    /// The name of the format.
    #[doc(hidden)]
    pub fn name(self) -> &'static str {
        Self::ALL.iter().find(|(_, format)| *format == self).map_or("table", |(name, _)| name)
    }

    /// The extensions of compressed files that cannot be written.
    #[doc(hidden)]
    pub const UNSUPPORTED_COMPRESSIONS: [&'static str; 5] = ["bz2", "xz", "lz4", "br", "zip"];

    /// Infers the format from a file extension, which may be followed by `.gz` or `.zst`.
    ///
    /// # Errors
    /// When the extension is unknown.
    #[doc(hidden)]
    pub fn from_path(path: &Path) -> Result<Self> {
        let name = path.file_name().map(|name| name.to_string_lossy().to_lowercase());
        let name = name.unwrap_or_default();
        let plain = name.trim_end_matches(".gz").trim_end_matches(".zst");
        if plain != name && [".parquet", ".parq"].iter().any(|end| plain.ends_with(end)) {
            return Err(Error::usage("Parquet files cannot be compressed as a whole")
                .with_code(ErrorCode::FeatureNotSupported)
                .hint(
                    "use x.parquet; to choose a codec: COPY .. TO 'x.parquet' (COMPRESSION zstd)",
                ));
        }
        match plain.rsplit_once('.').map_or("", |(_, extension)| extension) {
            "csv" => Ok(OutputFormat::Csv),
            "tsv" => Ok(OutputFormat::Tsv),
            "json" => Ok(OutputFormat::Json),
            "jsonl" | "ndjson" => Ok(OutputFormat::Jsonl),
            "md" | "markdown" => Ok(OutputFormat::Markdown),
            "html" => Ok(OutputFormat::Html),
            "sql" => Ok(OutputFormat::Insert),
            "arrow" | "ipc" | "feather" => Ok(OutputFormat::Arrow),
            "parquet" | "parq" => Ok(OutputFormat::Parquet),
            "xlsx" => Ok(OutputFormat::Xlsx),
            "txt" => Ok(OutputFormat::Table),
            extension if Self::UNSUPPORTED_COMPRESSIONS.contains(&extension) => {
                Err(Error::usage(format!("writing .{extension} files is not supported"))
                    .with_code(ErrorCode::FeatureNotSupported)
                    .hint("use gzip or zstd: x.csv.gz or x.csv.zst"))
            }
            _ => Err(Error::usage(format!(
                "cannot infer the output format from {}",
                path.display()
            ))
            .hint(
                "use .csv, .parquet, .jsonl, .xlsx, .arrow or .md, or specify the format: COPY .. \
                         (FORMAT csv), -o .. --format csv",
            )),
        }
    }

    /// Whether the format is binary, and so unsuitable for a terminal.
    #[doc(hidden)]
    pub fn is_binary(self) -> bool {
        matches!(self, OutputFormat::Arrow | OutputFormat::Parquet | OutputFormat::Xlsx)
    }

    /// Whether the column names can be omitted.
    #[doc(hidden)]
    pub fn has_optional_header(self) -> bool {
        matches!(self, Self::Csv | Self::Tsv | Self::Table | Self::Box | Self::List | Self::Xlsx)
    }

    /// Whether NULL is written as a string that the user can choose.
    #[doc(hidden)]
    pub fn has_null_text(self) -> bool {
        !self.is_binary() && !matches!(self, Self::Json | Self::Jsonl | Self::Insert)
    }

    /// Whether it is read by programs, and not by people.
    #[doc(hidden)]
    pub fn is_data(self) -> bool {
        !matches!(
            self,
            OutputFormat::Table
                | OutputFormat::Box
                | OutputFormat::Markdown
                | OutputFormat::Line
                | OutputFormat::Html
        )
    }

    /// Describes the information that is lost when a batch is written in this format, if any.
    #[doc(hidden)]
    pub fn describe_loss(self, batch: &RecordBatch) -> Option<&'static str> {
        let is_json = matches!(self, OutputFormat::Json | OutputFormat::Jsonl);
        if is_json && !is_finite(batch) {
            return Some("NaN and infinity were written as null in JSON");
        }
        if self == OutputFormat::Parquet
            && batch.columns().iter().any(|column| has_duration(column.data_type()))
        {
            return Some(
                "Parquet has no type for timestamp differences, so other tools may read them as \
                 integers; to write seconds: date_part('epoch', x)",
            );
        }
        if self == OutputFormat::Xlsx && batch.columns().iter().any(has_empty_string) {
            return Some("empty strings were written as empty cells, which read back as NULL");
        }
        // In a single-column file, an empty line would not be read as a row.
        let has_null_string =
            |column: &ArrayRef| column.null_count() > 0 && column.data_type().is_string();
        let is_single_column =
            matches!(self, OutputFormat::Csv | OutputFormat::Tsv) && batch.num_columns() == 1;
        (is_single_column && batch.columns().iter().any(has_null_string)).then_some(
            "NULL was written as an empty string because the output has a single VARCHAR \
             column",
        )
    }

    /// Whether a file can hold only one result, so that no other can be appended.
    #[doc(hidden)]
    pub fn is_single_result(self) -> bool {
        self.is_binary() || self == OutputFormat::Json
    }

    /// The file extension, including that of the compression.
    #[doc(hidden)]
    pub fn extension(self, options: &FileOptions) -> String {
        let plain = match self {
            OutputFormat::Table | OutputFormat::Box | OutputFormat::Line | OutputFormat::List => {
                "txt"
            }
            OutputFormat::Markdown => "md",
            OutputFormat::Insert => "sql",
            other => other.name(),
        };
        match options.compression {
            Some(Compression::Gzip) if !self.is_binary() => format!("{plain}.gz"),
            Some(Compression::Zstd) if !self.is_binary() => format!("{plain}.zst"),
            _ => plain.to_string(),
        }
    }

    /// Verifies a written file as far as that is cheap: the footer and row count of Parquet.
    ///
    /// # Errors
    /// When the footer cannot be read or has another row count.
    pub(crate) fn check(self, file: &std::fs::File, row_count: u64) -> io::Result<()> {
        if self != OutputFormat::Parquet {
            return Ok(());
        }
        let footer =
            ParquetMetaDataReader::new().parse_and_finish(file).map_err(io::Error::other)?;
        let found = footer.file_metadata().num_rows();
        if u64::try_from(found) == Ok(row_count) {
            return Ok(());
        }
        Err(io::Error::other(format!(
            "wrote {row_count} rows, but the Parquet footer reports {found}"
        )))
    }

    /// A writer of this format into a file.
    ///
    /// # Errors
    /// When the header cannot be written, or the schema has types that the format lacks.
    #[doc(hidden)]
    pub fn file_writer<'a>(
        self,
        out: Box<dyn Write + Send + 'a>,
        schema: &SchemaRef,
        options: &FileOptions,
    ) -> io::Result<Box<dyn RowWriter + 'a>> {
        match self {
            OutputFormat::Csv | OutputFormat::Tsv => {
                let out = BufWriter::with_capacity(1 << 16, out);
                let delimiter = if self == OutputFormat::Tsv { b'\t' } else { b',' };
                Ok(Box::new(CsvWriter::for_file(out, delimiter, schema, options)?))
            }
            OutputFormat::Parquet => {
                let out = BufWriter::with_capacity(1 << 16, out);
                // Readers cannot distinguish columns with the same name.
                let schema = with_unique_names(schema);
                let properties = parquet_properties(options, &schema)?;
                parquet_writer(out, schema, properties, options)
            }
            #[cfg(feature = "excel")]
            OutputFormat::Xlsx => {
                let (out, has_header) = (BufWriter::new(out), !options.no_header);
                Ok(Box::new(super::encode::xlsx::XlsxWriter::new(
                    out,
                    schema,
                    has_header,
                    &options.sheets,
                )?))
            }
            _ => {
                let header = !options.no_header;
                let table = TableOptions {
                    rows_max: usize::MAX,
                    header,
                    null: options.null_text.clone(),
                    thread_count: options.thread_count,
                    ..TableOptions::default()
                };
                self.writer(out, schema, &table, true)
            }
        }
    }

    /// A writer of this format. `seekable` is true for files: Arrow then gets its file format.
    ///
    /// # Errors
    /// When the header cannot be written, or the schema has types that the format lacks.
    #[doc(hidden)]
    pub fn writer<'a>(
        self,
        out: Box<dyn Write + Send + 'a>,
        schema: &SchemaRef,
        table: &TableOptions,
        seekable: bool,
    ) -> io::Result<Box<dyn RowWriter + 'a>> {
        let out = BufWriter::with_capacity(1 << 16, out);
        Ok(match self {
            OutputFormat::Table | OutputFormat::Box => {
                let style =
                    if self == OutputFormat::Box { TableStyle::Box } else { TableStyle::Light };
                Box::new(TableWriter::new(out, schema, TableOptions { style, ..table.clone() }))
            }
            OutputFormat::Csv | OutputFormat::Tsv => {
                let delimiter = if self == OutputFormat::Tsv { b'\t' } else { b',' };
                let options = FileOptions {
                    delimiter: table.separator,
                    no_header: !table.header,
                    null_text: table.null.clone(),
                    escapes_formulas: table.escapes_formulas,
                    thread_count: table.thread_count,
                    ..FileOptions::default()
                };
                Box::new(CsvWriter::new(out, delimiter, schema, &options)?)
            }
            OutputFormat::Json => Box::new(JsonWriter::new(out, schema, true, table.thread_count)),
            OutputFormat::Jsonl => {
                Box::new(JsonWriter::new(out, schema, false, table.thread_count))
            }
            OutputFormat::Markdown => Box::new(MarkdownWriter::new(out, schema, table.null())?),
            OutputFormat::Line => Box::new(LineWriter::new(out, schema, table.null())),
            OutputFormat::Html => Box::new(HtmlWriter::new(out, schema, table.null())?),
            OutputFormat::List => Box::new(ListWriter::new(out, schema, table)?),
            OutputFormat::Insert => Box::new(InsertWriter::new(out, schema)),
            #[cfg(feature = "excel")]
            OutputFormat::Xlsx => Box::new(super::encode::xlsx::XlsxWriter::new(
                out,
                schema,
                table.header,
                &Sheets::Default,
            )?),
            #[cfg(not(feature = "excel"))]
            OutputFormat::Xlsx => {
                return Err(Error::unsupported("writing xlsx without the `excel` feature").into());
            }
            OutputFormat::Arrow => {
                let schema = with_unique_names(schema);
                match seekable {
                    true => {
                        let schema = without_dictionaries(&schema);
                        Box::new(IpcWriter(
                            FileWriter::try_new(out, &schema).map_err(io::Error::other)?,
                            schema,
                        ))
                    }
                    false => Box::new(IpcWriter(
                        StreamWriter::try_new(out, &schema).map_err(io::Error::other)?,
                        schema,
                    )),
                }
            }
            OutputFormat::Parquet => {
                let options = parquet_properties(&FileOptions::default(), schema)?;
                parquet_writer(
                    out,
                    with_unique_names(schema),
                    options,
                    &FileOptions { thread_count: table.thread_count, ..FileOptions::default() },
                )?
            }
        })
    }
}

/// The Parquet writer properties. The default codec is Zstandard.
fn parquet_properties(options: &FileOptions, schema: &SchemaRef) -> io::Result<WriterProperties> {
    let compression = options.compression.unwrap_or(Compression::Zstd);
    let mut builder = WriterProperties::builder()
        .set_compression(compression.to_parquet(options.compression_level)?)
        .set_created_by(concat!("swath ", env!("CARGO_PKG_VERSION")).to_string());
    if let Some(rows) = options.row_group_rows {
        builder = builder.set_max_row_group_row_count(Some(rows));
    }
    if let Some(len) = options.row_group_len_bytes {
        builder = builder.set_max_row_group_bytes(Some(len));
    }
    if options.no_statistics {
        builder = builder.set_statistics_enabled(EnabledStatistics::None);
    }
    if !options.metadata.is_empty() {
        let pairs = options.metadata.clone().into_iter();
        let pairs = pairs.map(|(key, value)| parquet::file::metadata::KeyValue::new(key, value));
        builder = builder.set_key_value_metadata(Some(pairs.collect()));
    }
    for name in &options.bloom_filters {
        let mut leaves = ArrowSchemaConverter::new().convert(schema)?.columns().to_vec();
        leaves.retain(|leaf| leaf.path().parts()[0].eq_ignore_ascii_case(name));
        if leaves.is_empty() {
            let names: Vec<_> = schema.fields().iter().map(|field| field.name().as_str()).collect();
            return Err(Error::sql(format!("bloom filter column `{name}` does not exist"))
                .with_code(ErrorCode::UndefinedColumn)
                .hint(format!("available columns: {}", names.join(", ")))
                .into());
        }
        for leaf in leaves {
            builder = builder.set_column_bloom_filter_enabled(leaf.path().clone(), true);
        }
    }
    Ok(builder.build())
}

/// An Arrow file has one dictionary for a column, and each batch may come with its own.
fn without_dictionaries(schema: &Schema) -> SchemaRef {
    let fields = schema.fields().iter().map(|field| match field.data_type() {
        DataType::Dictionary(_, values) => field.as_ref().clone().with_data_type(*values.clone()),
        _ => field.as_ref().clone(),
    });
    Schema::new_with_metadata(fields.collect::<Vec<_>>(), schema.metadata.clone()).into()
}

/// An Arrow IPC writer, and the schema that batches are cast to.
struct IpcWriter<W>(W, SchemaRef);

impl<W: RecordBatchWriter + Send> RowWriter for IpcWriter<W> {
    fn write(&mut self, batch: &RecordBatch) -> io::Result<()> {
        let columns = batch.columns().iter().zip(self.1.fields());
        // IPC writes every buffer of a string view array, however little of it the batch uses.
        let columns = columns.map(|(column, field)| cast(&compact(column, 2.0), field.data_type()));
        let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
        columns
            .collect::<Result<_, _>>()
            .and_then(|columns| {
                RecordBatch::try_new_with_options(self.1.clone(), columns, &options)
            })
            .and_then(|batch| self.0.write(&batch))
            .map_err(io::Error::other)
    }

    fn finish(self: Box<Self>) -> io::Result<()> {
        self.0.close().map_err(io::Error::other)
    }
}

fn parquet_writer<'a>(
    out: impl Write + Send + 'a,
    mut schema: SchemaRef,
    properties: WriterProperties,
    options: &FileOptions,
) -> io::Result<Box<dyn RowWriter + 'a>> {
    if options.has_exact_intervals {
        let fields = Vec::from_iter(schema.fields().iter().map(with_exact_intervals));
        schema = Arc::new(Schema::new_with_metadata(fields, schema.metadata().clone()));
    }
    let template = options.template.as_deref();
    Ok(Box::new(ParquetWriter::new(out, &schema, (properties, template), options.thread_count)?))
}
