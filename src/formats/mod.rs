//! Formats: the bytes of one file into record batches.
//!
//! Invariant: a format sees one file. It knows nothing of datasets, partitions or sessions; what it
//! is to produce it learns from a [`ReadRequest`], what it found out it tells in a [`FileLayout`].

pub(crate) mod arrow_ipc;
pub(crate) mod canonical_nan;
pub(crate) mod column_cache;
pub(crate) mod compression;
pub mod csv;
pub(crate) mod file_source;
pub(crate) mod json;
pub(crate) mod parquet;
pub(crate) mod source_file;
pub(crate) mod text;

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{DataType, SchemaRef};
use datafusion::physical_expr::PhysicalExpr;

use serde::{Deserialize, Serialize};

use self::compression::Compression;
use self::csv::decode::ColumnSpec;
use self::csv::dialect::CsvOptions;
use self::csv::reject::Rejects;
use self::csv::{CsvLayout, Depth, Piece};
use self::parquet::ParquetLayout;
use crate::common::error::{Error, Place, Result};
use crate::common::notes::FileNote;
use crate::common::notes::Notes;
use csv::zone_map::Learner;
use source_file::SourceFile;
use text::type_inference::Evidence;

/// How the bytes of a file are to be understood.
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
}

impl fmt::Display for InputFormat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            InputFormat::Csv => "CSV",
            InputFormat::Json => "JSON",
            InputFormat::Parquet => "Parquet",
            InputFormat::Arrow => "Arrow",
        })
    }
}

/// One column as one file has it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct FileColumn {
    /// The name in the file.
    pub name: String,
    /// What is known of its type.
    pub found: Found,
}

/// What is known of a column's type.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Found {
    /// The values say it.
    Sniffed(Evidence),
    /// The file says it; not kept between processes. (Last: formats that count variants count only
    /// those that are kept.)
    #[serde(skip)]
    Typed(DataType),
}

/// What was found out about one file without reading all of it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct FileLayout {
    /// The format.
    pub format: InputFormat,
    /// How it is packed.
    pub compression: Compression,
    /// Its columns in file order.
    pub columns: Vec<FileColumn>,
    /// For CSV: dialect and start of the data.
    pub csv: Option<CsvLayout>,
    /// For Parquet: the footer.
    #[serde(skip)]
    pub parquet: Option<ParquetLayout>,
    /// What was guessed.
    pub notes: Vec<FileNote>,
}

impl FileLayout {
    /// The dialect and the start of the data, if this is a CSV file.
    pub(crate) fn csv(&self) -> Option<&CsvLayout> {
        self.csv.as_ref()
    }

    /// The footer, if this is a Parquet file.
    pub(crate) fn parquet(&self) -> Option<&ParquetLayout> {
        self.parquet.as_ref()
    }

    /// Whether tasks may start reading in the middle.
    pub fn is_splittable(&self) -> bool {
        self.compression == Compression::None
            && self
                .csv
                .as_ref()
                .is_some_and(|csv| csv.dialect.is_splittable() && csv.dialect.escape.is_none())
    }

    /// The position in the file of a wanted column.
    fn source_of(&self, wanted: &Wanted) -> Option<usize> {
        let Wanted::Column(spec) = wanted else { return None };
        self.position_of(&spec.name)
    }

    /// The position of a column in the file; names match without regard to case.
    pub fn position_of(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|column| column.name == name).or_else(|| {
            let lower = name.to_lowercase();
            self.columns.iter().position(|column| column.name.to_lowercase() == lower)
        })
    }
}

/// One column that a reader is to produce.
#[derive(Debug, Clone)]
pub enum Wanted {
    /// A column of the file; NULL where the file has none of that name.
    Column(ColumnSpec),
    /// The number of the row in its file, from 0 as in DuckDB.
    RowNumber,
}

/// What a reader is to produce.
#[derive(Debug, Clone)]
pub struct ReadRequest {
    /// The dataset's number, for errors that ask for a wider type.
    pub dataset: u64,
    /// The schema of the batches: one field for each wanted column.
    pub schema: SchemaRef,
    /// The columns.
    pub columns: Vec<Wanted>,
    /// Rows of a batch at most.
    pub batch_rows: usize,
    /// Rows for which this is not true need not be produced; over the columns of `schema`.
    pub predicate: Option<Arc<dyn PhysicalExpr>>,
    /// Columns that are decoded only to find rows that must be left out.
    pub checked: Vec<ColumnSpec>,
    /// Where rows that are left out go.
    pub rejects: Arc<Rejects>,
    /// Where counts and notes go.
    pub notes: Notes,
}

/// Batches of one file.
pub(crate) type Rows = Box<dyn Iterator<Item = Result<RecordBatch>> + Send>;

/// What a reader gives, up to its end or the first error.
fn rows_of(mut next_batch: impl FnMut() -> Result<Option<RecordBatch>> + Send + 'static) -> Rows {
    let mut is_over = false;
    Box::new(std::iter::from_fn(move || {
        if is_over {
            return None;
        }
        let batch = next_batch().transpose();
        is_over = !matches!(batch, Some(Ok(_)));
        batch
    }))
}

/// What the user said about reading, whatever the format.
#[derive(Debug, Clone, Default)]
pub(crate) struct FormatOptions {
    /// The format, from `read_csv` and the like; else the content decides.
    pub format: Option<InputFormat>,
    /// Options of CSV.
    pub csv: CsvOptions,
}

/// Looks at a file: its format, packing, columns and what is needed to read it.
///
/// # Errors
/// When it cannot be read or is of no known format.
pub(crate) fn inspect(
    file: &Arc<SourceFile>,
    options: &FormatOptions,
    depth: Depth,
) -> Result<FileLayout> {
    // The end of such a file tells more than its head, and each has to be asked for.
    if says_parquet(&file.name)
        && matches!(options.format, None | Some(InputFormat::Parquet))
        && let Ok(layout) = parquet::inspect(file, Compression::None)
    {
        return Ok(layout);
    }
    let head = file.head(4096)?;
    if head.starts_with(b"version https://git-lfs") {
        return Err(Error::data("this is a pointer of Git LFS, and not the file itself")
            .at(Place::file(&file.name))
            .hint("`git lfs pull` fetches the file"));
    }
    if let Some(what) = foreign(&head) {
        return Err(Error::data(format!("this is {what}, and no table that swath reads"))
            .at(Place::file(&file.name))
            .hint("save it as CSV or Parquet, or unpack it, and name what comes out"));
    }
    let compression = Compression::detect(&head);
    let head =
        if compression == Compression::None { head } else { unpacked_head(file, compression)? };
    let found = detect(&head, &file.name);
    if let Some(wanted) = options.format
        && wanted != found
        && (matches!(found, InputFormat::Parquet | InputFormat::Arrow)
            || matches!(wanted, InputFormat::Parquet | InputFormat::Arrow))
    {
        return Err(Error::data(format!("this is no {wanted} file, it looks like {found}"))
            .at(Place::file(&file.name))
            .hint("leave the format to swath: FROM 'path'"));
    }
    match options.format.unwrap_or(found) {
        InputFormat::Csv => csv::inspect(file, compression, &options.csv, depth),
        InputFormat::Json => json::inspect(file, compression),
        InputFormat::Arrow => arrow_ipc::inspect(file, compression),
        InputFormat::Parquet => parquet::inspect(file, compression),
    }
}

fn unpacked_head(file: &Arc<SourceFile>, compression: Compression) -> Result<Vec<u8>> {
    use std::io::Read;
    let raw = file.head(256 * 1024)?;
    let mut head = Vec::new();
    let result = compression
        .decode(Box::new(std::io::Cursor::new(raw)))
        .and_then(|reader| reader.take(4096).read_to_end(&mut head));
    match result {
        Err(error) if head.is_empty() => {
            Err(Error::data(format!("cannot decompress: {error}")).at(Place::file(&file.name)))
        }
        _ => Ok(head),
    }
}

/// What a file is that begins like one of these, and holds no text.
fn foreign(head: &[u8]) -> Option<&'static str> {
    const KINDS: [(&[u8], &str); 13] = [
        (b"PK\x03\x04", "a ZIP archive or an Excel sheet"),
        (b"\xd0\xcf\x11\xe0", "an old Excel or Word file"),
        (b"SQLite format 3", "an SQLite database"),
        (b"FEA1", "a Feather file of version 1"),
        (b"Obj\x01", "an Avro file"),
        (b"ORC", "an ORC file"),
        (b"%PDF", "a PDF"),
        (b"\x89HDF", "an HDF5 file"),
        (b"\x89PNG", "a picture"),
        (b"\xff\xd8\xff", "a picture"),
        (b"7z\xbc\xaf", "a 7z archive"),
        (b"Rar!", "a RAR archive"),
        (b"\x7fELF", "a program"),
    ];
    let is_text = !head.contains(&0);
    KINDS.iter().find(|(start, _)| !is_text && head.starts_with(start)).map(|(_, what)| *what)
}

fn says_parquet(name: &str) -> bool {
    name.ends_with(".parquet") || name.ends_with(".parq")
}

/// Whether a name says JSON; a list of numbers could be a line of CSV otherwise.
fn says_json(name: &str) -> bool {
    let packed = [".gz", ".zst", ".bz2", ".xz"].iter().find_map(|end| name.strip_suffix(end));
    let name = packed.unwrap_or(name);
    [".json", ".jsonl", ".ndjson"].iter().any(|end| name.ends_with(end))
}

/// The format by content; the name only helps where text could be two things.
fn detect(head: &[u8], name: &str) -> InputFormat {
    if head.starts_with(b"PAR1") || head.starts_with(b"PARE") || says_parquet(name) {
        return InputFormat::Parquet;
    }
    if head.starts_with(b"ARROW1") || head.starts_with(&[0xff, 0xff, 0xff, 0xff]) {
        return InputFormat::Arrow;
    }
    let text = head.strip_prefix(b"\xef\xbb\xbf").unwrap_or(head);
    let start = text.iter().position(|byte| !byte.is_ascii_whitespace()).unwrap_or(0);
    if json::looks_like_json(&text[start..]) || says_json(name) && start < text.len() {
        return InputFormat::Json;
    }
    InputFormat::Csv
}

/// Opens a file, or a piece of it, for reading; Parquet goes through its own source instead.
///
/// # Errors
/// When the file cannot be opened or changed since it was listed.
pub(crate) fn open(
    file: &Arc<SourceFile>,
    layout: &FileLayout,
    piece: Option<&Piece>,
    learner: Option<&Arc<Learner>>,
    request: &Arc<ReadRequest>,
) -> Result<Rows> {
    match (layout.format, &layout.csv) {
        (InputFormat::Csv, Some(csv)) => csv::open(file, layout, csv, piece, learner, request),
        (InputFormat::Json, _) => json::open(file, layout, request),
        (InputFormat::Arrow, _) => arrow_ipc::open(file, layout, request),
        _ => Err(Error::new(
            crate::common::error::ErrorKind::Internal,
            format!("{} files are not read as rows", layout.format),
        )),
    }
}
