//! Merging of CSV and JSON files by concatenating their text.
//!
//! No value is parsed or formatted. Because the dialect, footer and types of a text file are
//! detected from its content, the merged file is then read and compared with its sources.
//!
//! A merged file keeps the bytes of every record, and gzip or zstd compression. Compaction takes no
//! read options, so files that need them may not be merged.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::sync::Arc;

use datafusion::arrow::array::AsArray;
use datafusion::arrow::datatypes::{DataType, Field, Schema};
use encoding_rs::UTF_8;
use swath_common::error::{Error, Result};
use swath_common::notes::{FileNote, Notes};
use swath_common::units::BOM;
use swath_formats::csv::decode::ColumnSpec;
use swath_formats::csv::dialect::Dialect;
use swath_formats::csv::{CsvLayout, Depth};
use swath_formats::source_file::SourceFile;
use swath_formats::text::type_inference::{Decision, Evidence};
use swath_formats::{FileLayout, FilePart, FormatOptions, Found, ReadRequest, Wanted};

use super::{Input, Merger, Output, Reason};
use crate::OutputFormat;

const BATCH_ROWS: usize = 8192;
const BUFFER_LEN_BYTES: usize = 64 * 1024;

/// What text files must have in common to be merged.
#[derive(PartialEq)]
pub(super) struct Key {
    framing: Framing,
    columns: Vec<String>,
}

/// The text around the records of a file.
#[derive(PartialEq)]
enum Framing {
    /// The header is all bytes before the first record.
    Csv {
        dialect: Dialect,
        header: Vec<u8>,
    },
    JsonLines,
    JsonArray,
}

impl Key {
    pub(super) fn new(file: &Arc<SourceFile>, layout: &FileLayout) -> Result<Result<Self, Reason>> {
        let mut columns: Vec<_> = layout.columns.iter().map(|column| column.name.clone()).collect();
        if columns.is_empty() {
            return Ok(Err("the file has no columns".into()));
        }
        // In a file that swath has named, they would be data.
        if layout.notes.iter().any(FileNote::doubts_totals) {
            return Ok(Err("the file has rows that look like totals or a footer".into()));
        }
        if layout.csv().is_none() {
            columns.sort();
        }
        Ok(open_records(file, layout)?.map(|(framing, _)| Key { framing, columns }))
    }
}

type Text = BufReader<Box<dyn Read + Send>>;

/// Opens a file, and reads up to its first record.
fn open_records(
    file: &Arc<SourceFile>,
    layout: &FileLayout,
) -> Result<Result<(Framing, Text), Reason>> {
    let stored = file.read_all()?;
    let open = || {
        let mut text = BufReader::new(layout.compression.decode(stored)?);
        let framing = match layout.csv() {
            Some(csv) => read_csv_header(&mut text, csv)?,
            None => read_json_start(&mut text)?,
        };
        Ok(framing.map(|framing| (framing, text)))
    };
    open().map_err(|error: io::Error| Error::io("read", &file.name, &error))
}

fn read_csv_header(text: &mut Text, csv: &CsvLayout) -> io::Result<Result<Framing, Reason>> {
    let (encoding, mut header) = (csv.dialect.encoding, Vec::new());
    if csv.shape.footer.offset().is_some() {
        return Ok(Err("the file ends with a footer, such as a row of totals".into()));
    }
    if encoding == UTF_8 {
        text.take(csv.data_start).read_to_end(&mut header)?;
    } else if encoding.is_single_byte() {
        // The start of the data is an offset in the text after its conversion to UTF-8.
        let (mut decoded_len, mut byte) = (0, [0]);
        while decoded_len < csv.data_start {
            text.read_exact(&mut byte)?;
            decoded_len += encoding.decode_without_bom_handling(&byte).0.len() as u64;
            header.extend(byte);
        }
    } else {
        return Ok(Err(format!("the encoding {} is not supported", encoding.name())));
    }
    Ok(Ok(Framing::Csv { dialect: csv.dialect.clone(), header }))
}

fn read_json_start(text: &mut Text) -> io::Result<Result<Framing, Reason>> {
    let bom = BOM.to_string();
    if text.fill_buf()?.starts_with(bom.as_bytes()) {
        text.consume(bom.len());
    }
    while text.fill_buf()?.first().is_some_and(u8::is_ascii_whitespace) {
        text.consume(1);
    }
    Ok(match text.fill_buf()? {
        [_, 0, ..] => Err("the encoding UTF-16 is not supported".into()),
        [b'{', ..] => Ok(Framing::JsonLines),
        [b'[', ..] => {
            text.consume(1);
            Ok(Framing::JsonArray)
        }
        _ => Err("the file does not start with a JSON object or array in UTF-8".into()),
    })
}

/// Merges the first files into the output, and returns how many. Returns `None` if the output would
/// be read differently from them.
pub(super) fn merge(files: &[&Input], output: &Output<'_>) -> Result<Option<usize>> {
    let fail = |error: io::Error| Error::cannot_write(output.file.target(), &error);
    let mut out = BufWriter::with_capacity(BUFFER_LEN_BYTES, output.file.handle());
    let mut previous = None;
    let count = output.fill(files, |files| {
        for file in files {
            output.merger.commit_point.check()?;
            let (framing, text) = open_records(&file.source, &file.layout)?.map_err(Error::data)?;
            append(&mut out, text, &framing, previous.is_none())
                .map_err(|error| Error::io("copy", &file.source.name, &error))?;
            previous = Some(framing);
        }
        out.flush().map_err(fail)
    })?;
    if previous == Some(Framing::JsonArray) {
        out.write_all(b"\n]\n").and_then(|()| out.flush()).map_err(fail)?;
    }
    output.file.check(OutputFormat::Csv, 0)?;
    Ok(is_read_the_same(&files[..count], output)?.then_some(count))
}

/// Copies the records of a file, so that those of another one can follow.
fn append(
    out: &mut impl Write,
    mut text: Text,
    framing: &Framing,
    is_first: bool,
) -> io::Result<()> {
    match framing {
        Framing::Csv { header, .. } if is_first => out.write_all(header)?,
        Framing::JsonArray => out.write_all(if is_first { b"[" } else { b"," })?,
        _ => {}
    }
    // The bytes from the last one that is not white space on, which may close an array.
    let mut tail = Vec::new();
    while let bytes @ [_, ..] = text.fill_buf()? {
        let len = bytes.len();
        let start = bytes.iter().rposition(|byte| !byte.is_ascii_whitespace());
        if let Some(start) = start {
            out.write_all(&tail)?;
            out.write_all(&bytes[..start])?;
            tail.clear();
        }
        tail.extend(&bytes[start.unwrap_or(0)..]);
        text.consume(len);
    }
    let newline: &[u8] = match framing {
        Framing::JsonArray => return out.write_all(tail.strip_prefix(b"]").map_or(&tail, |_| &[])),
        Framing::Csv { header, .. } if header.ends_with(b"\r\n") => b"\r\n",
        Framing::Csv { dialect, .. } => std::slice::from_ref(&dialect.newline),
        Framing::JsonLines => b"\n",
    };
    out.write_all(&tail)?;
    if tail.is_empty() || tail.last() == newline.last() { Ok(()) } else { out.write_all(newline) }
}

/// The type and notation that each column of the files is read with.
pub(super) fn types(layouts: &[&FileLayout]) -> BTreeMap<String, Decision> {
    let mut all: BTreeMap<&str, Evidence> = BTreeMap::new();
    for column in layouts.iter().flat_map(|layout| &layout.columns) {
        let merged = all.entry(&column.name).or_default();
        if let Found::Sniffed(evidence) = &column.found {
            merged.merge(evidence);
        }
    }
    all.into_iter().map(|(name, evidence)| (name.to_string(), evidence.decide())).collect()
}

/// Whether the output has the columns, types and rows of its sources.
///
/// # Errors
/// When a source cannot be read.
fn is_read_the_same(files: &[&Input], output: &Output<'_>) -> Result<bool> {
    let (merger, path) = (output.merger, output.file.target().to_path_buf());
    let Some(first) = files.first() else { return Ok(false) };
    let sources = files.iter().map(|file| (&file.source, &file.layout));
    let expected = hash_rows(sources, &first.layout, merger)?;
    // The format is detected from the name too, and the staged file has another extension.
    let name = first.source.name.clone();
    let merged =
        SourceFile::within(merger.files.sandbox().clone(), name, path, &output.metadata()?);
    let merged = Arc::new(merged);
    let layouts: Vec<_> = files.iter().map(|file| &file.layout).collect();
    let compare = || -> Result<bool> {
        let layout = swath_formats::inspect(&merged, &FormatOptions::default(), Depth::Deep)?;
        Ok(types(&[&layout]) == types(&layouts)
            && hash_rows([(&merged, &layout)], &first.layout, merger)? == expected)
    };
    match compare() {
        Err(error) if !error.is_transient() => merger.commit_point.check().map(|()| false),
        result => result,
    }
}

/// A hash for each column of `first` over its values in all files, read as strings.
fn hash_rows<'a>(
    files: impl IntoIterator<Item = (&'a Arc<SourceFile>, &'a FileLayout)>,
    first: &FileLayout,
    merger: &Merger<'_>,
) -> Result<Vec<u64>> {
    let names = first.columns.iter().map(|column| &column.name);
    let columns: Vec<_> =
        names.clone().map(|name| ColumnSpec::new(name, DataType::Utf8View)).collect();
    let fields: Vec<_> = names.map(|name| Field::new(name, DataType::Utf8View, true)).collect();
    let mut hashers = vec![DefaultHasher::new(); columns.len()];
    let request = Arc::new(ReadRequest {
        dataset: 0,
        schema: Arc::new(Schema::new(fields)),
        columns: columns.into_iter().map(Wanted::Column).collect(),
        batch_rows: BATCH_ROWS,
        predicate: None,
        checked: Vec::new(),
        rejects: Arc::default(),
        notes: Notes::default(),
    });
    for (file, layout) in files {
        for batch in layout.open(file, FilePart::default(), &request)? {
            merger.commit_point.check()?;
            for (column, hasher) in batch?.columns().iter().zip(&mut hashers) {
                let strings = column.as_string_view_opt();
                let strings = strings.ok_or_else(|| Error::internal("expected strings"))?;
                strings.iter().for_each(|value| value.hash(hasher));
            }
        }
    }
    Ok(hashers.iter().map(Hasher::finish).collect())
}
