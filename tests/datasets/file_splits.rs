//! The same rows give the same table however they are split into files, and wherever those are.

use std::fs;
use std::io::{Cursor, Write};
use std::path::Path;

use swath::Engine;

use crate::formats::oracle::Random;
use crate::rounds::numbered;

/// The number of seeds for each test. `SWATH_SEEDS=1000` runs more cases.
const SEED_COUNT: u64 = 24;

/// Kinds of CSV columns, each with the values that it draws from, separated by `|`. Most have
/// values that are ambiguous or have another type without the rest. They are those of a writer that
/// uses decimal points: `mixed_files.rs` has files of several writers.
const CSV_COLUMNS: [&str; 22] = [
    "1|-20|300|",
    "1|2|2.5|1e3|NA",
    "1|9223372036854775808|-5",
    "0.1|12345678901234567890.123|7",
    "12|007|345",
    "1|2|3|4|about 5",
    "true|false|",
    "t|f|\\N",
    "1,234|12|1,234,567.50|999",
    "1 250|12 500 000|7",
    "$1,200.50|$3|$0.99|",
    "(2.25)|3.50|(10)|4",
    "2.25-|3|−4",
    "1.5|#DIV/0!|2|#N/A",
    "2024-01-31|2023-12-01|",
    "2024-01-31|2024-02-01 10:30:00|2024-02-01T10:30:00.123",
    "2024-02-01 10:30:00|2024-02-01T10:30:00Z|2024-02-01 10:30:00+02:00",
    "01/02/2024|13/02/2024|03/04/2024",
    "15 Jan 2024|1 May 2023|3 Dec 2022",
    "10:30:00|23:59:59.5|",
    "plain|a, b|say \"hi\"|two\nlines|\\N|NA",
    "|NA|\\N",
];

/// The same for a writer that uses decimal commas.
const COMMA_COLUMNS: [&str; 6] = [
    "1|-20|300|",
    "1,234|2,5|7",
    "1.234|1.234,50|17",
    "1.234,50 €|3 €|0,99 €",
    "1 250|12 500 000|7",
    "01/02/2024|13/02/2024|03/04/2024",
];

/// The same for JSON. An empty value represents a missing key.
const JSON_COLUMNS: [&str; 16] = [
    "1|-20|null|",
    "1|2.5|1e3|null",
    "1|9223372036854775808|0.5",
    "true|false|null",
    r#""a"|"007"|"\ud83d\ude00"|null"#,
    r#"1|"one"|true"#,
    r#""2024-01-31"|"2024-02-01T10:30:00"|null"#,
    r#""2024-02-01T10:30:00"|"2024-02-01T10:30:00Z""#,
    r#""2024-01-31"|"soon"|"2023-12-01""#,
    "[]|null|[1,2]|[null]|[2.5]",
    "[]|[[]]|[[1],null]|null",
    r#"{}|null|{"a":1}|{"a":null,"b":"x"}|{"a":2.5}"#,
    r#"{"a":[]}|{"a":null}|{"a":[{"b":1}]}|{"a":[{}]}|{"a":[{"c":true}]}"#,
    r#"[1]|{"a":1}|2|null"#,
    r#"{"a":1}|{"a":[1]}|{"a":null}"#,
    "null|[]|",
];

#[derive(Debug, Clone, Copy)]
enum Format {
    Csv,
    Tsv,
    JsonLines,
    Json,
}

impl Format {
    fn extension(self) -> &'static str {
        ["csv", "tsv", "jsonl", "json"][self as usize]
    }

    /// A file with these rows. The first value of a row is its `id`.
    fn write(self, rows: &[Vec<String>]) -> Vec<u8> {
        let name = |idx: usize| if idx == 0 { "id".to_string() } else { format!("c{idx}") };
        let objects = rows.iter().map(|row| {
            let present = row.iter().enumerate().filter(|(_, value)| !value.is_empty());
            let pairs: Vec<_> =
                present.map(|(idx, value)| format!("\"{}\":{value}", name(idx))).collect();
            format!("{{{}}}", pairs.join(","))
        });
        let delimiter = match self {
            Format::Csv => b',',
            Format::Tsv => b'\t',
            Format::JsonLines => return objects.map(|line| line + "\n").collect::<String>().into(),
            Format::Json => return format!("[{}]", objects.collect::<Vec<_>>().join(",\n")).into(),
        };
        let mut writer = csv::WriterBuilder::new().delimiter(delimiter).from_writer(Vec::new());
        writer.write_record((0..rows[0].len()).map(name)).expect("written");
        rows.iter().for_each(|row| writer.write_record(row).expect("written"));
        writer.into_inner().expect("flushed")
    }
}

fn random_rows(kinds: &[&str], random: &mut Random) -> Vec<Vec<String>> {
    let columns: Vec<Vec<&str>> =
        (0..6).map(|_| kinds[random.below(kinds.len())].split('|').collect()).collect();
    let row_count = 2 + random.below(12);
    let row = |id: usize| {
        let values = columns.iter().map(|values| values[random.below(values.len())].to_string());
        [id.to_string()].into_iter().chain(values).collect()
    };
    (0..row_count).map(row).collect()
}

/// The file as it is, compressed with gzip, or in an archive, with the extension that this adds.
fn compress(name: &str, bytes: Vec<u8>, random: &mut Random) -> (&'static str, Vec<u8>) {
    match random.below(3) {
        0 => ("", bytes),
        1 => {
            let mut encoder = flate2::write::GzEncoder::new(Vec::new(), Default::default());
            encoder.write_all(&bytes).expect("written");
            (".gz", encoder.finish().expect("finished"))
        }
        _ => (".zip", crate::formats::archives::zip(&[(name, &bytes)])),
    }
}

/// Splits rows at random into files of random formats.
fn write_split(
    directory: &Path,
    mut rows: &[Vec<String>],
    formats: [Format; 2],
    random: &mut Random,
) {
    fs::create_dir(directory).expect("created");
    while !rows.is_empty() {
        let (part, rest) = rows.split_at(1 + random.below(rows.len().min(4)));
        let format = formats[random.below(2)];
        let name = format!("{:0>2}.{}", part[0][0], format.extension());
        let (extension, bytes) = compress(&name, format.write(part), random);
        fs::write(directory.join(name + extension), bytes).expect("written");
        rows = rest;
    }
}

/// The name, type and values of each column, or the error.
fn columns(engine: &Engine, table: &str) -> Vec<String> {
    let answer = match engine.query(&format!("FROM {table} ORDER BY id")) {
        Ok(answer) => answer,
        Err(error) => return vec![error.to_string()],
    };
    let rows = crate::slt::rows(&answer);
    let fields = answer.schema().fields().iter().enumerate();
    let column = fields.map(|(idx, field)| {
        let values: Vec<&String> = rows.iter().map(|row| &row[idx]).collect();
        format!("{} {}: {values:?}", field.name(), field.data_type())
    });
    column.collect()
}

/// Compares one plain file with other ways to store the same rows. Each seed uses one mix of
/// formats.
fn check(kinds: &[&str], mixes: &[[Format; 2]]) {
    let (engine, root) = crate::stores::objects::private_store();
    let mut differences = Vec::new();
    for seed in numbered("SWATH_SEEDS", SEED_COUNT) {
        let random = &mut Random(seed);
        let formats = mixes[seed as usize % mixes.len()];
        let rows = random_rows(kinds, random);
        let whole = root.path().join(format!("test/{seed}.{}", formats[0].extension()));
        fs::write(&whole, formats[0].write(&rows)).expect("written");
        let expected = columns(&engine, &format!("'{}'", whole.display()));
        assert!(expected[0].starts_with("id Int64"), "seed {seed}: {expected:?}");

        let split = root.path().join(format!("test/{seed}"));
        write_split(&split, &rows, formats, random);
        let (_, piped) = compress("data", formats[random.below(2)].write(&rows), random);
        let with_stdin = Engine::builder().stdin(Cursor::new(piped)).build().expect("an engine");
        for (storage, found) in [
            ("on disk", columns(&engine, &format!("'{}'", split.display()))),
            ("in a store", columns(&engine, &format!("'s3://test/{seed}'"))),
            ("from stdin", columns(&with_stdin, "stdin")),
        ] {
            let at = |idx: usize| (expected.get(idx), found.get(idx));
            let mut pairs = (0..expected.len().max(found.len())).map(at);
            if let Some((Some(expected), Some(found))) = pairs.find(|(one, other)| one != other) {
                differences
                    .push(format!("seed {seed}, {storage}:\n  {found}\n  in one file: {expected}"));
            } else {
                assert_eq!(found, expected, "seed {seed}, {storage}");
            }
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[test]
fn csv_rows_give_the_same_table_however_they_are_stored() {
    // Delimiters are not mixed, because they are evidence for the meaning of `1,234`.
    for columns in [&CSV_COLUMNS[..], &COMMA_COLUMNS] {
        check(columns, &[[Format::Csv; 2], [Format::Tsv; 2]]);
    }
}

#[test]
fn json_rows_give_the_same_table_however_they_are_stored() {
    check(&JSON_COLUMNS, &[[Format::JsonLines, Format::Json]]);
}
