//! Differential test helpers: read one CSV input through every code path, so that tests and fuzz
//! targets can compare the results.

use std::io::Read;
use std::sync::Arc;

use datafusion::arrow::array::{AsArray, RecordBatch};
use datafusion::arrow::datatypes::{DataType, Field, Float64Type, Int64Type, Schema};
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::binary;

use super::decode::ColumnSpec;
use super::dialect::{Dialect, Ragged};
use super::reader::{CsvReader, Input, LinesBefore, RECORD_LEN_MAX_BYTES};
use super::reject::{OnError, Rejects};
use super::shape::Shape;
use super::split::Splits;
use crate::formats::source_file::SourceFile;
use crate::formats::{ReadRequest, Rows, Wanted, rows_of};

/// Hands out a few bytes at a time, so that buffers end anywhere.
struct Trickle(std::io::Cursor<Vec<u8>>, usize);

impl Read for Trickle {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        let len = buffer.len().min(self.1);
        self.0.read(&mut buffer[..len])
    }
}

/// The ways to read a text.
#[derive(Debug, Clone, Copy)]
pub struct How {
    /// What rows of another length are.
    pub ragged: Ragged,
    /// What values are that do not fit.
    pub on_error: OnError,
    /// Whether the scanner may vouch for records.
    pub with_scanner: bool,
    /// Tries `a >= 5` first.
    pub with_prefilter: bool,
}

fn request(how: How, batch_rows: usize) -> ReadRequest {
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
    let predicate = how.with_prefilter.then(|| {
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
        notes: crate::common::notes::Notes::default(),
    }
}

/// Reads columns `a` (BIGINT), `b` (VARCHAR) and `c` (DOUBLE), `step` bytes at a time.
fn batches(text: &[u8], step: usize, end: u64, how: How) -> (Rows, Arc<Rejects>) {
    // Both many arrays and whole strides.
    let request = request(how, [3, 100][text.len() % 2]);
    let input = Input {
        bytes: Box::new(Trickle(std::io::Cursor::new(text.to_vec()), step)),
        start: 0,
        end,
        len_max: Some(text.len() as u64),
        dialect: Dialect { strict: how.ragged != Ragged::Fit, ..Dialect::default() },
        width: 3,
        shape: Shape::default(),
        pending: None,
        ragged: how.ragged,
        on_error: how.on_error,
        record_len_max_bytes: RECORD_LEN_MAX_BYTES,
        name: "f.csv".into(),
        learner: None,
        lines_before: LinesBefore::new(Box::new(|| 0)),
    };
    let sources = [Some(0), Some(1), Some(2), None];
    let rejects = Arc::clone(&request.rejects);
    let mut reader = CsvReader::new(input, Arc::new(request), &sources);
    if !how.with_scanner {
        reader.forget_scanner();
    }
    (rows_of(move || reader.next_batch()), rejects)
}

/// All rows of [`batches`] as `a` and the rest, or the error with its place; then what was left out.
pub fn read(text: &[u8], step: usize, end: u64, how: How) -> (Vec<(Option<i64>, String)>, String) {
    let (batches, rejects) = batches(text, step, end, how);
    let (mut rows, mut failed) = (Vec::new(), String::new());
    for batch in batches {
        match batch {
            Ok(batch) => {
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

/// Makes a file with newlines, quotes and seeming rows in its texts, and reads it in 25 ways.
///
/// # Panics
/// Unless each gives the rows that were written.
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
    let (_dir, file) = written(text.as_bytes());
    for piece_count in [1, 2, 3, 7, 16] {
        for len in [3, 17, 64, 100, 4096] {
            let mut found = Vec::new();
            for batch in rows_in_pieces(&file, text.as_bytes(), piece_count, len) {
                let rows = batch.column(0).as_primitive::<Int64Type>().iter().flatten();
                found.extend(
                    rows.zip(batch.column(1).as_string_view().iter().flatten().map(str::to_string)),
                );
            }
            assert_eq!(found, expected, "{text:?} in {piece_count} pieces by {len}");
        }
    }
}

/// The rows of a file that is read in pieces, each of which looks back so far and is buffered in such steps.
fn rows_in_pieces(
    file: &Arc<SourceFile>,
    text: &[u8],
    piece_count: usize,
    len: usize,
) -> Vec<RecordBatch> {
    let mut splits = Splits::new(Arc::clone(file), Dialect::default(), 0, piece_count, 1);
    splits.look_back_len_bytes = len as u64;
    let (ragged, on_error) = (Ragged::Error, OnError::Error);
    let how = How { ragged, on_error, with_scanner: true, with_prefilter: false };
    let read = |piece| {
        let (start, end) = splits.record_range(piece).expect("range");
        batches(&text[start as usize..], len, end.saturating_sub(start), how).0
    };
    (0..splits.piece_count()).flat_map(read).map(|batch| batch.expect("well-formed")).collect()
}

/// A file that holds a text, as long as its folder is there.
pub(crate) fn written(text: &[u8]) -> (tempfile::TempDir, Arc<SourceFile>) {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join("f.csv");
    std::fs::write(&path, text).expect("write");
    let metadata = std::fs::metadata(&path).expect("metadata");
    let file = Arc::new(SourceFile::local("f.csv", path, &metadata));
    (dir, file)
}
