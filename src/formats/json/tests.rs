//! Seeded property tests of the JSON reader against serde_json.

use std::sync::Arc;

use datafusion::arrow::array::{Array, AsArray};
use datafusion::arrow::datatypes::{DataType, Field, Float64Type, Int64Type, Schema};
use serde_json::{Map, Value, json};
use swath_common::notes::Notes;

use super::tokenizer::Tape;
use super::*;
use crate::Wanted;
use crate::csv::Split;
use crate::csv::decode::ColumnSpec;
use crate::csv::reject::Rejects;

struct Random(u64);

impl Random {
    fn below(&mut self, count: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 33) as usize % count
    }

    fn string(&mut self) -> String {
        let parts = ["x", "plain text", "\"", "\\", "\n", "é", "𠮷", "😀", "},{", "\u{1}", "/"];
        (0..self.below(6)).map(|_| parts[self.below(parts.len())]).collect()
    }

    /// A value whose type depends only on `kind`.
    fn value(&mut self, kind: usize, levels: usize) -> Value {
        match kind % 6 {
            _ if self.below(8) == 0 => Value::Null,
            0 => json!(self.below(1 << 30) as i64 - (1 << 20)),
            1 => json!(self.below(1 << 20) as f64 / 8.0 + 0.0625),
            2 => json!(self.below(2) == 0),
            3 if levels > 0 => self.object(kind / 6, levels - 1),
            4 if levels > 0 => {
                (0..self.below(4)).map(|_| self.value(kind / 6, levels - 1)).collect()
            }
            _ => json!(self.string()),
        }
    }

    fn object(&mut self, kind: usize, levels: usize) -> Value {
        let mut members = Map::new();
        for (idx, key) in ["id", "b", "𠮷\"", "a rather long key", "e", "f"].iter().enumerate() {
            if idx == 0 || self.below(4) > 0 {
                members.insert((*key).into(), self.value(kind * 7 + idx * 25, levels));
            }
        }
        Value::Object(members)
    }
}

/// The rows as NDJSON, a one-line array, a pretty-printed array or pretty-printed objects.
fn write(rows: &[Value], style: usize, escapes: bool) -> String {
    let text = match style % 4 {
        0 => rows.iter().map(|row| row.to_string() + "\r\n").collect(),
        1 => json!(rows).to_string(),
        2 => format!("{:#}", json!(rows)),
        _ => rows.iter().map(|row| format!("{row:#}") + "\n").collect(),
    };
    let escape = |unit: u16| match u8::try_from(unit) {
        Ok(byte @ ..0x80) => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    if escapes { text.encode_utf16().map(escape).collect() } else { text }
}

fn without_nulls(value: &Value) -> Value {
    match value {
        Value::Array(items) => items.iter().map(without_nulls).collect(),
        Value::Object(members) => {
            let members = members.iter().filter(|(_, value)| !value.is_null());
            Value::Object(members.map(|(key, value)| (key.clone(), without_nulls(value))).collect())
        }
        other => other.clone(),
    }
}

fn to_json(array: &dyn Array, row: usize) -> Value {
    match array.data_type() {
        _ if array.is_null(row) => Value::Null,
        DataType::Int64 => json!(array.as_primitive::<Int64Type>().value(row)),
        DataType::Float64 => json!(array.as_primitive::<Float64Type>().value(row)),
        DataType::Boolean => json!(array.as_boolean().value(row)),
        DataType::List(_) => {
            let items = array.as_list::<i32>().value(row);
            (0..items.len()).map(|item| to_json(&items, item)).collect()
        }
        DataType::Struct(fields) => {
            let members = fields.iter().zip(array.as_struct().columns());
            let members =
                members.map(|(field, values)| (field.name().clone(), to_json(values, row)));
            Value::Object(members.collect())
        }
        _ => json!(array.as_string_view().value(row)),
    }
}

/// Inspects the text in chunks and reads each chunk as a split; returns the rows and the splits.
fn read(text: &str, chunk_len: u64, on_error: OnError) -> Result<(Vec<Value>, usize)> {
    let file = SourceFile::from_bytes("t.json".into(), text.as_bytes().to_vec().into());
    let options = CsvOptions { on_error, ..CsvOptions::default() };
    let findings = chunks::inspect(&file, &options, chunk_len)?;
    let layout = JsonLayout::new(&file, findings, &options);
    let specs = layout.members.iter().map(|key| ColumnSpec::new(&key.name, key.shape.data_type()));
    let fields = specs.clone().map(|spec| Field::new(spec.name, spec.data_type, true));
    let request = Arc::new(ReadRequest {
        dataset: 0,
        schema: Arc::new(Schema::new(fields.collect::<Vec<_>>())),
        columns: specs.map(Wanted::Column).collect(),
        batch_rows: 7,
        predicate: None,
        checked: Vec::new(),
        rejects: Arc::new(Rejects::default()),
        notes: Notes::default(),
    });
    let parts: Vec<Option<Split>> = match layout.splits(&file, 1).map(Arc::new) {
        Some(splits) => (0..splits.split_count())
            .map(|idx| Some(Split { splits: Arc::clone(&splits), idx }))
            .collect(),
        None => vec![None],
    };
    let mut rows = Vec::new();
    for split in &parts {
        for batch in reader::open(&file, Compression::None, &layout, split.as_ref(), &request)? {
            let batch = datafusion::arrow::array::StructArray::from(batch?);
            rows.extend((0..batch.len()).map(|row| without_nulls(&to_json(&batch, row))));
        }
    }
    Ok((rows, parts.len()))
}

#[test]
fn rows_equal_those_of_serde_json_however_the_file_is_written_and_split() {
    for seed in 0..32 {
        let mut random = Random(seed as u64);
        let rows: Vec<Value> = (0..60).map(|_| random.object(seed, 3)).collect();
        let text = write(&rows, seed, seed % 8 < 4);
        let expected: Vec<Value> = rows.iter().map(without_nulls).collect();
        for chunk_len in [chunks::CHUNK_LEN_BYTES, text.len() as u64 / 7, 150] {
            let (found, split_count) = read(&text, chunk_len, OnError::Error).expect("valid JSON");
            assert_eq!(found, expected, "seed {seed}, chunks of {chunk_len}");
            assert_eq!(split_count > 1, chunk_len < text.len() as u64, "seed {seed}");
        }
    }
}

#[test]
fn the_tokenizer_accepts_what_serde_json_accepts() {
    const BYTES: &[u8] = b"{}[]\",:\\ 0.-e1u\n\xff\xc3t";
    let (mut random, mut tape) = (Random(1), Tape::default());
    for seed in 0..4000 {
        let mut text = write(&[random.object(seed, 1)], 0, seed % 2 == 0).into_bytes();
        let (at, byte) = (random.below(text.len() - 2), BYTES[random.below(BYTES.len())]);
        match random.below(3) {
            0 => text[at] = byte,
            1 => text.insert(at, byte),
            _ => _ = text.remove(at),
        }
        let is_accepted = tape.parse(&text).is_ok_and(|len| text[len..].trim_ascii().is_empty());
        let is_valid = std::str::from_utf8(&text)
            .is_ok_and(|text| serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok());
        assert_eq!(is_accepted, is_valid, "{}", String::from_utf8_lossy(&text));
    }
}

#[test]
fn numbers_are_validated_whatever_their_length() {
    let (mut random, mut tape) = (Random(3), Tape::default());
    for _ in 0..20_000 {
        let mut digit = |_| char::from(b"0011223344556789..-"[random.below(19)]);
        let number: String = (0..20).map(&mut digit).collect();
        let text = format!("[{}]{:32}", &number[..1 + random.below(19)], "");
        let is_valid = serde_json::from_str::<serde::de::IgnoredAny>(&text).is_ok();
        assert_eq!(tape.parse(text.as_bytes()).is_ok(), is_valid, "{text}");
    }
}

#[test]
fn a_truncated_line_is_reported_or_skipped_alone() {
    let mut random = Random(2);
    for seed in 0..100 {
        let mut rows: Vec<Value> = (0..20).map(|_| random.object(seed, 1)).collect();
        let mut lines: Vec<String> =
            rows.iter().map(|row| write(std::slice::from_ref(row), 0, true)).collect();
        let bad = random.below(lines.len());
        let len = 1 + random.below(lines[bad].len() - 3);
        lines[bad].replace_range(len.., "\n");
        rows.remove(bad);
        let text = lines.concat();
        let error = read(&text, 300, OnError::Error).expect_err("a truncated line");
        let place = error.place().expect("a place").to_string();
        assert!(format!("{place}:").starts_with(&format!("t.json:{}:", bad + 1)), "{error}");
        let (found, _) = read(&text, 300, OnError::Reject).expect("the other lines");
        assert_eq!(found, rows.iter().map(without_nulls).collect::<Vec<_>>(), "seed {seed}");
    }
}

#[test]
fn a_late_value_widens_the_type_although_inference_skips_values() {
    let check = |usual: &str, late: &str, expected: DataType| {
        let items = format!("[{}{late}]", format!("{usual},").repeat(1000));
        let shape = shape_of(&items, &CsvOptions::default()).item.expect("items");
        assert_eq!(shape.evidence.decide().data_type, expected, "{usual}, then {late}");
    };
    check("12", "1.5", DataType::Float64);
    check("123", "1e2", DataType::Float64);
    check("123", "NaN", DataType::Float64);
    check("1.5", "1e999", DataType::Utf8View);
    check("1234567890123456.5", "9007199254740993", DataType::Decimal128(38, 1));
    check("1234567890123456789", "9999999999999999999", DataType::Decimal128(38, 0));
    check("true", "1", DataType::Utf8View);
    check("1", "\"2\"", DataType::Utf8View);
    check("\"2024-01-31\"", "\"2024-02-31\"", DataType::Utf8View);
}

#[test]
fn records_may_be_longer_than_the_buffer() {
    let rows: Vec<Value> = (0..4).map(|idx| json!({"s": "é".repeat(idx * 100_000)})).collect();
    let (found, _) = read(&write(&rows, 1, false), u64::MAX / 2, OnError::Error).expect("valid");
    assert!(found == rows);
}
