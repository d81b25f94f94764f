//! Differential tests: files written by another library are read as that library and the standard
//! library read them.

use std::fmt::Write;
use std::path::Path;
use std::sync::Arc;

use datafusion::arrow::array::AsArray;
use datafusion::arrow::util::display::array_value_to_string;
use swath::{Engine, ErrorKind};

use crate::rounds::numbered;

/// A fixed sequence of pseudo-random numbers (SplitMix64).
pub(crate) struct Random(pub(crate) u64);

impl Random {
    pub(crate) fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) % limit as u64) as usize
    }

    fn pick<'a, T: ?Sized>(&mut self, from: &[&'a T]) -> &'a T {
        from[self.below(from.len())]
    }
}

/// All values of a file as strings. The reference reader does not distinguish NULL from the empty
/// string.
fn read(engine: &Engine, call: &str) -> Result<Vec<Vec<String>>, swath::Error> {
    let answer = engine.query(&format!("SELECT * FROM {call} ORDER BY file_row_number"))?;
    let mut rows = Vec::new();
    for batch in answer.batches() {
        for row in 0..batch.num_rows() {
            rows.push(
                batch
                    .columns()
                    .iter()
                    .map(|column| array_value_to_string(column, row).expect("printable"))
                    .collect(),
            );
        }
    }
    Ok(rows)
}

/// The same, using Arrow's reader.
fn read_by_arrow(bytes: &[u8], delimiter: u8, names: &[String]) -> Vec<Vec<String>> {
    use datafusion::arrow::datatypes::{DataType, Field, Schema};
    let fields: Vec<_> = names.iter().map(|name| Field::new(name, DataType::Utf8, true)).collect();
    let bytes = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes);
    let reader = datafusion::arrow::csv::ReaderBuilder::new(Arc::new(Schema::new(fields)))
        .with_header(true)
        .with_delimiter(delimiter)
        .build(bytes)
        .expect("a reader");
    let mut rows = Vec::new();
    for batch in reader {
        let batch = batch.expect("well-formed");
        let columns: Vec<_> =
            batch.columns().iter().map(|column| column.as_string::<i32>()).collect();
        rows.extend((0..batch.num_rows()).map(|row| {
            columns.iter().map(|strings| strings.value(row).to_string()).collect::<Vec<_>>()
        }));
    }
    rows
}

/// The number of cases to try. SWATH_FUZZ_ROUNDS increases it.
pub(crate) fn rounds() -> u32 {
    numbered("SWATH_FUZZ_ROUNDS", 200).len() as u32
}

/// The seed of the sequence, which is fixed unless more rounds are requested.
#[expect(clippy::print_stdout, reason = "a failure must be repeatable")]
pub(crate) fn seed(own: u64) -> u64 {
    let more = std::env::var_os("SWATH_FUZZ_ROUNDS").map(|_| {
        let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
        now.map_or(0, |now| now.as_nanos() as u64)
    });
    let seed = more.unwrap_or(own);
    println!("seed {seed}");
    seed
}

fn engines() -> Vec<Engine> {
    [(1, 8192), (3, 5)]
        .into_iter()
        .map(|(threads, rows)| Engine::builder().threads(threads).batch_rows(rows).build())
        .collect::<Result<_, _>>()
        .expect("engines")
}

/// Values of every kind that a field can hold, in every dialect that the `csv` crate writes.
#[test]
fn files_of_the_csv_crate_are_read_as_it_reads_them() {
    const FRAGMENTS: [&str; 18] = [
        "",
        "a",
        "1",
        "007",
        "-2.5",
        "x y",
        ",",
        ";",
        "\t",
        "|",
        "\"",
        "\n",
        "\r\n",
        "'",
        "ä€😀",
        "#",
        "NA",
        "\\",
    ];
    let engines = engines();
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join("f.csv");
    let mut random = Random(seed(7));
    for round in 0..rounds() {
        let delimiter = *random.pick(&[&b',', &b';', &b'\t', &b'|']);
        let style = *random.pick(&[
            &csv::QuoteStyle::Necessary,
            &csv::QuoteStyle::Always,
            &csv::QuoteStyle::NonNumeric,
        ]);
        let is_crlf = random.below(3) == 0;
        let ends = if is_crlf { csv::Terminator::CRLF } else { csv::Terminator::Any(b'\n') };
        let mut writer = csv::WriterBuilder::new()
            .delimiter(delimiter)
            .quote_style(style)
            .terminator(ends)
            .from_writer(Vec::new());
        let width = 2 + random.below(4);
        let names: Vec<String> = (0..width).map(|idx| format!("c{idx}")).collect();
        writer.write_record(&names).expect("written");
        for _ in 0..random.below(30) {
            let record: Vec<String> = (0..width)
                .map(|_| (0..random.below(4)).map(|_| random.pick(&FRAGMENTS)).collect())
                .collect();
            writer.write_record(&record).expect("written");
        }
        let mut bytes = writer.into_inner().expect("written");
        if random.below(4) == 0 {
            bytes.splice(0..0, [0xef, 0xbb, 0xbf]);
        }
        if random.below(4) == 0 {
            // No newline at the end.
            bytes.truncate(bytes.len() - if is_crlf { 2 } else { 1 });
        }
        std::fs::write(&path, &bytes).expect("written");
        let mut reader = csv::ReaderBuilder::new().delimiter(delimiter).from_reader(&bytes[..]);
        let expected: Vec<Vec<String>> = reader
            .records()
            .map(|record| record.expect("well-formed").iter().map(str::to_string).collect())
            .collect();
        let by_arrow = read_by_arrow(&bytes, delimiter, &names);
        assert_eq!(by_arrow, expected, "round {round}, arrow-csv");
        let delimiter =
            if delimiter == b'\t' { r"\t".into() } else { char::from(delimiter).to_string() };
        let call = format!(
            "read_csv('{}', delim => '{delimiter}', quote => '\"', escape => '', comment => '', \
             header => true, skip => 0, skip_footer => 0, encoding => 'utf-8', all_varchar => true)",
            path.display()
        );
        for engine in &engines {
            let found = read(engine, &call).unwrap_or_else(|error| {
                panic!("round {round}: {error}\n{}", String::from_utf8_lossy(&bytes))
            });
            assert_eq!(found, expected, "round {round}:\n{}", String::from_utf8_lossy(&bytes));
        }
    }
}

/// Reading arbitrary bytes returns rows or a data error, and all settings give the same outcome.
#[test]
fn arbitrary_bytes_give_rows_or_an_error() {
    const FRAGMENTS: [&[u8]; 16] = [
        b"a,b,c\n",
        b"1,2,3\n",
        b"\"x\ny\",2,3\n",
        b"\"open,1\n",
        b"5\" pipe,1,2\n",
        b"\0",
        b"\xff\xfe",
        b"\xef\xbb\xbf",
        b"\r",
        b"\r\n",
        b"\"\"",
        b",",
        b"\"a\"b\"\n",
        b"\xc3",
        b"# no\n",
        b"1,2\n",
    ];
    let engines = engines();
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join("f.csv");
    let mut random = Random(seed(11));
    let mut read_count = 0;
    for _ in 0..rounds() {
        let bytes: Vec<u8> =
            (0..random.below(24)).flat_map(|_| random.pick(&FRAGMENTS).iter().copied()).collect();
        if bytes.is_empty() {
            continue;
        }
        std::fs::write(&path, &bytes).expect("written");
        let options = random.pick(&[
            "",
            ", ragged => 'pad'",
            ", on_error => 'null'",
            ", on_error => 'reject'",
        ]);
        let call = format!("read_csv('{}'{options})", path.display());
        let outcomes: Vec<String> = engines
            .iter()
            .map(|engine| match read(engine, &call) {
                Ok(rows) => format!("{rows:?}"),
                Err(error) => {
                    assert!(
                        matches!(error.kind(), ErrorKind::Data | ErrorKind::Limit),
                        "{error} ({:?}) for {:?}",
                        error.kind(),
                        String::from_utf8_lossy(&bytes)
                    );
                    error.to_string()
                }
            })
            .collect();
        read_count += usize::from(outcomes[0].starts_with('['));
        assert_eq!(outcomes[0], outcomes[1], "{:?}", String::from_utf8_lossy(&bytes));
    }
    let floor = if rounds() < 200 { rounds() as usize / 5 } else { 50 };
    assert!(read_count > floor, "{read_count} files were read");
}

/// Parsed numbers are bit-identical to those of the standard library.
#[test]
fn numbers_parse_as_in_the_standard_library() {
    let mut random = Random(3);
    let mut text = String::from("i,d\n");
    let (mut integers, mut doubles) = (Vec::new(), Vec::new());
    for _ in 0..20_000 {
        let digits = 1 + random.below(18);
        let integer = random.0 as i64 % 10_i64.pow(digits as u32);
        let (whole, part) = (random.below(100_000), random.below(10_000_000));
        let double = match random.below(4) {
            0 => format!("{whole}.{part}"),
            1 => format!("-{whole}.{part:07}"),
            2 => format!("{}.{part}e{}", 1 + random.below(9), random.below(300) as i64 - 150),
            _ => format!("0.{part:09}"),
        };
        let _ = writeln!(text, "{integer},{double}");
        integers.push(integer);
        doubles.push(double.parse::<f64>().expect("a number"));
    }
    let dir = tempfile::tempdir().expect("dir");
    let path: &Path = &dir.path().join("f.csv");
    std::fs::write(path, text).expect("written");
    let engine = Engine::open().expect("opens");
    let sql = format!("SELECT i, d FROM '{}' ORDER BY file_row_number", path.display());
    let answer = engine.query(&sql).expect("answers");
    let (mut found_integers, mut found_doubles) = (Vec::new(), Vec::new());
    for batch in answer.batches() {
        use datafusion::arrow::array::AsArray;
        use datafusion::arrow::datatypes::{Float64Type, Int64Type};
        found_integers.extend_from_slice(batch.column(0).as_primitive::<Int64Type>().values());
        found_doubles.extend_from_slice(batch.column(1).as_primitive::<Float64Type>().values());
    }
    assert_eq!(found_integers, integers);
    let bits = |numbers: &[f64]| numbers.iter().map(|number| number.to_bits()).collect::<Vec<_>>();
    assert_eq!(bits(&found_doubles), bits(&doubles));
}
