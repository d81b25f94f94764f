//! Input formats: decode one file into record batches.
//!
//! Each format implements [`FileFormat`] and has a line in [`FORMATS`].
//!
//! Invariant: a format sees one file and knows nothing of datasets, partitions or sessions. It
//! reports what it found in a [`FileLayout`], and a [`ReadRequest`] tells it what to produce.

#![expect(missing_docs, reason = "most exports are for the other crates of swath")]

pub mod archive;
mod arrow_ipc;
mod avro;
pub mod column_cache;
pub mod compression;
pub mod convert;
pub mod csv;
mod declared_schema;
mod detect;
pub mod excel;
pub mod file_bundle;
mod file_format;
pub mod file_notation;
pub mod file_source;
pub mod json;
pub mod packed_layout;
pub mod parquet;
pub mod part_names;
mod prefetch;
pub mod source_file;
pub mod sqlite;
pub mod text;
mod typed_batches;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{DataType, SchemaRef};
use datafusion::physical_expr::PhysicalExpr;
pub use detect::database_error;
pub use detect::{inspect, read_content_head};
pub use file_format::FilePart;
pub(crate) use file_format::{Capabilities, Detection, FileFormat};
use serde::{Deserialize, Serialize};
use swath_common::error::Result;
use swath_common::logical_type::LogicalType;
use swath_common::notes::{FileNote, Notes};
use text::type_inference::Evidence;

use self::compression::Compression;
use self::csv::CsvLayout;
use self::csv::decode::ColumnSpec;
use self::csv::dialect::CsvOptions;
use self::csv::reject::Rejects;
use self::json::JsonLayout;
use self::parquet::ParquetLayout;

/// The format in which a file is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub enum InputFormat {
    /// Delimited text.
    Csv,
    /// JSON objects, one after the other or in an array.
    Json,
    /// Apache Parquet.
    Parquet,
    /// Arrow IPC, file or stream.
    Arrow,
    /// An Excel or OpenDocument workbook.
    Excel,
    /// An Avro object container file.
    Avro,
    /// One table of an SQLite database.
    Sqlite,
}

/// All input formats, each with its table function and its implementation, in the order of the
/// function names. A new format needs a module, a variant of [`InputFormat`] and a line here.
pub const FORMATS: [(InputFormat, &str, &dyn FileFormat); 7] = [
    (InputFormat::Arrow, "read_arrow", &arrow_ipc::ArrowFormat),
    (InputFormat::Avro, "read_avro", &avro::AvroFormat),
    (InputFormat::Csv, "read_csv", &csv::CsvFormat),
    (InputFormat::Json, "read_json", &json::JsonFormat),
    (InputFormat::Parquet, "read_parquet", &parquet::ParquetFormat),
    (InputFormat::Excel, "read_xlsx", &excel::ExcelFormat),
    (InputFormat::Sqlite, "sqlite_scan", &sqlite::SqliteFormat),
];

impl InputFormat {
    /// All registered formats.
    pub fn all() -> impl Iterator<Item = Self> {
        FORMATS.iter().map(|(format, ..)| *format)
    }

    /// The format that a table function such as `read_csv` reads. `name` is in lower case.
    pub fn for_function(name: &str) -> Option<Self> {
        let found = FORMATS.iter().find(|(_, function, reader)| {
            *function == name || reader.function_aliases().contains(&name)
        });
        found.map(|(format, ..)| *format)
    }

    /// The format that has this extension, given in lower case and without the dot.
    pub fn for_extension(extension: &str) -> Option<Self> {
        Self::all().find(|format| format.reader().extensions().contains(&extension))
    }

    /// Whether some format has such an extension.
    pub fn is_known_extension(extension: &str) -> bool {
        Self::for_extension(extension).is_some()
    }

    /// The table function that reads it.
    pub fn function_name(self) -> &'static str {
        let found = FORMATS.iter().find(|(format, ..)| *format == self);
        found.expect("every variant has a line in FORMATS").1
    }

    /// The implementation of the format.
    pub fn reader(self) -> &'static dyn FileFormat {
        let found = FORMATS.iter().find(|(format, ..)| *format == self);
        found.expect("every variant has a line in FORMATS").2
    }

    /// What the format can do.
    pub fn capabilities(self) -> Capabilities {
        self.reader().capabilities()
    }
}

impl fmt::Display for InputFormat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.reader().name())
    }
}

/// A column of one file.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct FileColumn {
    /// The name in the file.
    pub name: String,
    /// Its declared or inferred type.
    pub found: Found,
}

/// What is known about the type of a column.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Found {
    /// The type is inferred from the values.
    Sniffed(Evidence),
    /// The file declares the type. This variant is never serialized, so it must come last: see
    /// [`FormatDetails::Parquet`].
    #[serde(skip)]
    Typed(DataType),
}

/// The result of inspecting one file.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct FileLayout {
    /// The format.
    pub format: InputFormat,
    /// How it is compressed.
    pub compression: Compression,
    /// Its columns in file order.
    pub columns: Vec<FileColumn>,
    /// The format-specific details that are needed to read it.
    pub details: FormatDetails,
    /// Notes about what was inferred.
    pub notes: Vec<FileNote>,
}

/// The format-specific part of a [`FileLayout`].
#[derive(Debug, Clone, Serialize, Deserialize)]
#[expect(clippy::large_enum_variant, reason = "a layout is on the heap, and files share it")]
pub enum FormatDetails {
    /// The logical types that an Arrow or Avro file records, by column name.
    Typed(BTreeMap<String, LogicalType>),
    /// The cells that hold the table.
    Excel(excel::SheetLayout),
    /// The dialect and the start of the data.
    Csv(CsvLayout),
    /// The shapes of the columns and the positions at which the file can be split.
    Json(JsonLayout),
    /// The table, and how it stores dates.
    Sqlite(sqlite::SqliteLayout),
    /// The schema, which is never serialized. Skipped variants must come last, because postcard
    /// numbers only the others when it deserializes.
    #[serde(skip)]
    Parquet(ParquetLayout),
}

impl FileLayout {
    /// The dialect and the start of the data, if this is a CSV file.
    pub fn csv(&self) -> Option<&CsvLayout> {
        match &self.details {
            FormatDetails::Csv(csv) => Some(csv),
            _ => None,
        }
    }

    /// The shapes and checkpoints, if this is a JSON file.
    pub fn json(&self) -> Option<&JsonLayout> {
        match &self.details {
            FormatDetails::Json(json) => Some(json),
            _ => None,
        }
    }

    /// The table, if this is an SQLite file.
    pub fn sqlite(&self) -> Option<&sqlite::SqliteLayout> {
        match &self.details {
            FormatDetails::Sqlite(table) => Some(table),
            _ => None,
        }
    }

    /// What scans have confirmed, if the layout is provisional.
    pub fn confirmation(&self) -> Option<&Arc<json::Confirmation>> {
        self.json()?.confirmation.as_ref()
    }

    /// The schema and the metadata, if this is a Parquet file.
    pub fn parquet(&self) -> Option<&ParquetLayout> {
        match &self.details {
            FormatDetails::Parquet(parquet) => Some(parquet),
            _ => None,
        }
    }

    /// The logical types that the file records, by column name. `None` if its format has none.
    pub fn logical_types(&self) -> Option<&BTreeMap<String, LogicalType>> {
        match &self.details {
            FormatDetails::Typed(types) => Some(types),
            FormatDetails::Parquet(parquet) => Some(parquet.logical_types()),
            _ => None,
        }
    }

    /// How the file is read, for the keys of cached results. Options can make the same bytes yield
    /// other rows.
    pub fn reading_key(&self) -> String {
        match &self.details {
            FormatDetails::Csv(csv) => format!("{csv:?}"),
            FormatDetails::Excel(sheet) => format!("{sheet:?}"),
            FormatDetails::Json(json) => json.reading_key(),
            FormatDetails::Sqlite(table) => format!("{table:?}"),
            FormatDetails::Parquet(ParquetLayout { view: Some(view), .. }) => view.key(),
            FormatDetails::Typed(_) | FormatDetails::Parquet(_) => String::new(),
        }
    }

    /// Starts to read a part of a file with this layout.
    ///
    /// # Errors
    /// When the file cannot be opened.
    pub fn open(
        &self,
        file: &Arc<source_file::SourceFile>,
        part: FilePart<'_>,
        request: &Arc<ReadRequest>,
    ) -> Result<Rows> {
        self.format.reader().open(file, self, part, &self.with_own_notation(request))
    }

    /// Reads a whole file with this layout, and discards its rows.
    ///
    /// # Errors
    /// The first error that a scan of the file would report.
    pub fn validate(
        &self,
        file: &Arc<source_file::SourceFile>,
        request: &Arc<ReadRequest>,
    ) -> Result<()> {
        self.format.reader().validate(file, self, &self.with_own_notation(request))
    }

    /// Whether tasks may start reading in the middle.
    pub fn is_splittable(&self) -> bool {
        self.compression == Compression::None && self.format.reader().is_splittable(self)
    }

    /// Divides a splittable file that is not CSV into splits of about `split_len` bytes.
    pub fn splits(
        &self,
        file: &Arc<source_file::SourceFile>,
        split_len: u64,
    ) -> Option<csv::split::Splits> {
        self.format.reader().splits(file, self, split_len)
    }

    /// The type that a column has if this file is read alone.
    pub fn column_type(&self, idx: usize) -> DataType {
        let shape = self.json().and_then(|json| json.members.get(idx)).map(|key| &key.shape);
        match (&self.columns[idx].found, shape) {
            (_, Some(shape)) if shape.is_nested() => shape.data_type(),
            (Found::Sniffed(evidence), _) => evidence.decide().data_type,
            (Found::Typed(data_type), _) => data_type.clone(),
        }
    }

    /// The position in the file of a requested column.
    fn source_of(&self, wanted: &Wanted) -> Option<usize> {
        let Wanted::Column(spec) = wanted else { return None };
        self.position_of_column(spec)
    }

    /// The position in the file of a column of the dataset.
    pub fn position_of_column(&self, spec: &ColumnSpec) -> Option<usize> {
        match &spec.source_name {
            _ if !spec.stored_names.is_empty() => {
                spec.stored_names.iter().find_map(|name| self.position_of(name))
            }
            Some(name) => self.columns.iter().position(|column| column.name == *name),
            None => self.position_of(spec.field_name()),
        }
    }

    /// The position of a name in the file. An exact match takes precedence over one that ignores
    /// case.
    pub fn position_of(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|column| column.name == name).or_else(|| {
            let lower = name.to_lowercase();
            self.columns.iter().position(|column| column.name.to_lowercase() == lower)
        })
    }
}

/// A column that a reader must produce.
#[derive(Debug, Clone)]
#[expect(clippy::large_enum_variant, reason = "nearly all values are columns")]
pub enum Wanted {
    /// A column of the file. It is NULL if the file has no column of that name.
    Column(ColumnSpec),
    /// The number of the row in its file, from 0 as in DuckDB.
    RowNumber,
}

/// The columns and rows that a reader must produce.
#[derive(Debug, Clone)]
pub struct ReadRequest {
    /// The id of the dataset, for errors that request a wider type.
    pub dataset: u64,
    /// The schema of the batches: one field for each requested column.
    pub schema: SchemaRef,
    /// The columns.
    pub columns: Vec<Wanted>,
    /// The maximum number of rows in a batch.
    pub batch_rows: usize,
    /// A predicate over `schema`. The reader may skip rows for which it is not true.
    pub predicate: Option<Arc<dyn PhysicalExpr>>,
    /// Columns that are decoded only to find the rows that must be rejected.
    pub checked: Vec<ColumnSpec>,
    /// Collects the rejected rows.
    pub rejects: Arc<Rejects>,
    /// Collects counters and notes.
    pub notes: Notes,
}

/// Batches of one file.
pub(crate) type Rows = Box<dyn Iterator<Item = Result<RecordBatch>> + Send>;

/// Iterates over the batches of a reader, up to its end or its first error.
fn iterate_batches(
    mut next_batch: impl FnMut() -> Result<Option<RecordBatch>> + Send + 'static,
) -> Rows {
    let mut is_finished = false;
    Box::new(std::iter::from_fn(move || {
        if is_finished {
            return None;
        }
        let batch = next_batch().transpose();
        is_finished = !matches!(batch, Some(Ok(_)));
        batch
    }))
}

/// The read options that the user specified, for all formats.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct FormatOptions {
    /// The format that a function such as `read_csv` names. Otherwise it is detected.
    pub format: Option<InputFormat>,
    /// Options of CSV.
    pub csv: CsvOptions,
    /// Options of workbooks.
    pub excel: excel::ExcelOptions,
    /// The table to read from an SQLite file.
    pub table: Option<String>,
    /// Whether binary Parquet columns without a logical type are read as VARCHAR.
    pub binary_as_string: bool,
    /// Whether inspection may return a provisional layout. The engine sets this, not the user.
    pub may_sample: bool,
}
