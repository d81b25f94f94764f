//! Differential test helpers: read one CSV input through every code path, so that tests and fuzz
//! targets can compare the results.

use std::io::Read;
use std::sync::Arc;

use datafusion::arrow::array::{AsArray, RecordBatch};
use datafusion::arrow::datatypes::{DataType, Field, Float64Type, Int64Type, Schema};
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::binary;
use swath_common::values::dictionary_codes::Codes;

use super::decode::ColumnSpec;
use super::dialect::{Dialect, Ragged};
use super::reader::{CsvReader, Input, LinesBefore, RECORD_LEN_MAX_BYTES};
use super::reject::{OnError, Rejects};
use super::shape::Shape;
use super::split::Splits;
use crate::source_file::SourceFile;
use crate::{ReadRequest, Rows, Wanted, iterate_batches};

/// Returns a few bytes at a time, so that buffers end at every position.
struct ShortReads(std::io::Cursor<Vec<u8>>, usize);

impl Read for ShortReads {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        let len = buffer.len().min(self.1);
        self.0.read(&mut buffer[..len])
    }
}

/// The options and code paths with which an input is read.
#[derive(Debug, Clone, Copy)]
pub struct ReadMode {
    /// How to handle rows with the wrong number of fields.
    pub ragged: Ragged,
    /// How to handle invalid values.
    pub on_error: OnError,
    /// Whether the SIMD scanner is used.
    pub with_scanner: bool,
    /// Whether the prefilter `a >= 5` is used.
    pub with_prefilter: bool,
}

fn request(mode: ReadMode, batch_rows: usize) -> ReadRequest {
    let names = ["a", "b", "c"];
    let types = [DataType::Int64, DataType::Utf8View, DataType::Float64];
    let fields: Vec<_> = names
        .iter()
        .zip(&types)
        .map(|(name, data_type)| Field::new(*name, data_type.clone(), true))
        .chain([Field::new("row", DataType::Int64, false)])
        .collect();
    let columns = names
        .iter()
        .zip(&types)
        .map(|(name, data_type)| Wanted::Column(ColumnSpec::new(*name, data_type.clone())))
        .chain([Wanted::RowNumber])
        .collect();
    let schema = Arc::new(Schema::new(fields));
    let predicate = mode.with_prefilter.then(|| {
        let column = datafusion::physical_expr::expressions::col("a", &schema).expect("there");
        let five = datafusion::physical_expr::expressions::lit(5_i64);
        binary(column, Operator::GtEq, five, &schema).expect("of one type")
    });
    ReadRequest {
        dataset: 0,
        schema,
        columns,
        batch_rows,
        predicate,
        checked: Vec::new(),
        rejects: Arc::new(Rejects::listed()),
        notes: swath_common::notes::Notes::default(),
    }
}

/// Reads columns `a` (BIGINT), `b` (VARCHAR) and `c` (DOUBLE), `step` bytes at a time.
pub(super) fn batches(text: &[u8], step: usize, end: u64, mode: ReadMode) -> (Rows, Arc<Rejects>) {
    // Covers both many small batches and full strides.
    let request = request(mode, [3, 100][text.len() % 2]);
    let input = Input {
        bytes: Box::new(ShortReads(std::io::Cursor::new(text.to_vec()), step)),
        start: 0,
        end,
        len_max: Some(text.len() as u64),
        dialect: Dialect { strict: mode.ragged != Ragged::Fit, ..Dialect::default() },
        is_quote_specified: false,
        width: 3,
        shape: Shape::default(),
        unseen: None,
        ragged: mode.ragged,
        on_error: mode.on_error,
        record_len_max_bytes: RECORD_LEN_MAX_BYTES,
        name: "f.csv".into(),
        zone_map_builder: None,
        lines_before: LinesBefore::new(Box::new(|| 0)),
    };
    let sources = [Some(0), Some(1), Some(2), None];
    let rejects = Arc::clone(&request.rejects);
    let mut reader = CsvReader::new(input, Arc::new(request), &sources);
    if !mode.with_scanner {
        reader.disable_scanner();
    }
    (iterate_batches(move || reader.next_batch()), rejects)
}

/// Returns all rows of [`batches`] as `a` and the other columns, then any error and the rejects.
pub fn read(
    text: &[u8],
    step: usize,
    end: u64,
    mode: ReadMode,
) -> (Vec<(Option<i64>, String)>, String) {
    let (batches, rejects) = batches(text, step, end, mode);
    let (mut rows, mut failed) = (Vec::new(), String::new());
    for batch in batches {
        match batch {
            Ok(batch) => {
                if let Some(codes) = Codes::find(batch.column(1)) {
                    assert_eq!(&codes.into_array().expect("strings"), batch.column(1));
                }
                let keys = batch.column(0).as_primitive::<Int64Type>().iter();
                let rest = batch
                    .column(1)
                    .as_string_view()
                    .iter()
                    .zip(batch.column(2).as_primitive::<Float64Type>())
                    .zip(batch.column(3).as_primitive::<Int64Type>());
                rows.extend(keys.zip(rest.map(|rest| format!("{rest:?}"))));
            }
            Err(error) => {
                rows.clear();
                failed = format!("{error:?}");
            }
        }
    }
    (rows, format!("{failed}{:?}", rejects.sorted()))
}

/// Generates a file whose strings contain newlines, quotes and fake rows, and reads it in 25 ways.
///
/// # Panics
/// If any of them returns other rows than were written.
pub fn check_cuts(seed: &[u8]) {
    const PARTS: [&str; 9] =
        ["a", "ä€", ",", "\"", "\n", "\r\n", "\n7,fake row,1.5\n", "\",1\n8,\"", "of some length"];
    let (mut state, mut seed) = (seed.len() as u64, seed.iter().cycle());
    let mut random = |below: usize| {
        state = state
            .wrapping_add(seed.next().map_or(1, |byte| 1 + u64::from(*byte)))
            .wrapping_mul(6_364_136_223_846_793_005);
        (state >> 33) as usize % below
    };
    let (newline, mut text, mut expected) = (["\n", "\r\n"][random(2)], String::new(), Vec::new());
    for row in 0..=random(12) as i64 {
        let value: String = (0..=random(4)).map(|_| PARTS[random(PARTS.len())]).collect();
        let is_quoted = value.starts_with('"') || value.contains([',', '\n']) || random(3) == 0;
        let field =
            if is_quoted { format!("\"{}\"", value.replace('"', "\"\"")) } else { value.clone() };
        text += &format!("{row},{field},2.5{newline}");
        expected.push((row, value));
    }
    text.truncate(text.len() - random(2) * newline.len());
    let (_dir, file) = write_temp_file(text.as_bytes());
    for split_count in [1, 2, 3, 7, 16] {
        for len in [3, 17, 64, 100, 4096] {
            let mut found = Vec::new();
            for batch in read_in_splits(&file, text.as_bytes(), split_count, len) {
                let rows = batch.column(0).as_primitive::<Int64Type>().iter().flatten();
                found.extend(
                    rows.zip(batch.column(1).as_string_view().iter().flatten().map(str::to_string)),
                );
            }
            assert_eq!(found, expected, "{text:?} in {split_count} splits by {len}");
        }
    }
}

/// Reads a file in splits, with `len` as both the look-back length and the read size.
fn read_in_splits(
    file: &Arc<SourceFile>,
    text: &[u8],
    split_count: usize,
    len: usize,
) -> Vec<RecordBatch> {
    let mut splits = Splits::new(Arc::clone(file), Dialect::default(), 0, split_count, 1);
    splits.look_back_len_bytes = len as u64;
    let (ragged, on_error) = (Ragged::Error, OnError::Error);
    let mode = ReadMode { ragged, on_error, with_scanner: true, with_prefilter: false };
    let read = |split| {
        let (start, end) = splits.record_range(split).expect("range");
        batches(&text[start as usize..], len, end.saturating_sub(start), mode).0
    };
    (0..splits.split_count()).flat_map(read).map(|batch| batch.expect("well-formed")).collect()
}

/// Writes a temporary file, which exists as long as the returned directory.
pub(crate) fn write_temp_file(text: &[u8]) -> (tempfile::TempDir, Arc<SourceFile>) {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join("f.csv");
    std::fs::write(&path, text).expect("write");
    let metadata = std::fs::metadata(&path).expect("metadata");
    let file = Arc::new(SourceFile::local("f.csv", path, &metadata));
    (dir, file)
}
