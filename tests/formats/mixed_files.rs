//! One table in files of different notations and encodings, and every type in every format.

use std::fmt::Write;
use std::path::Path;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use swath::{Engine, NoteKind, Session};

use crate::rounds::some_of;
use crate::slt::rows;
use crate::support::with_slashes;

/// The delimiter, the decimal separator, the thousands separator and the date format of a writer.
const LOCALES: [(char, char, &str, &str); 6] = [
    (',', '.', "", "Y-M-D"),
    (',', '.', "", "M/D/Y"),
    (';', ',', ".", "D.M.Y"),
    (';', ',', "", "D/M/Y"),
    ('\t', '.', ",", "Y-M-D"),
    ('|', '.', "", "D/M/Y"),
];

struct Row {
    id: usize,
    name: &'static str,
    count: u32,
    cents: u32,
    month: u32,
    day: u32,
}

fn group(number: u32, separator: &str) -> String {
    match number / 1000 {
        0 => number.to_string(),
        thousands => format!("{thousands}{separator}{:03}", number % 1000),
    }
}

fn format_file(
    rows: &[Row],
    (delimiter, decimal, thousands, dates): (char, char, &str, &str),
) -> String {
    let mut text = "id,name,count,price,day\n".replace(',', &delimiter.to_string());
    for Row { id, name, count, cents, month, day } in rows {
        let price = format!("{}{decimal}{:02}", group(cents / 100, thousands), cents % 100);
        let date = dates
            .replace('Y', "2024")
            .replace('M', &format!("{month:02}"))
            .replace('D', &format!("{day:02}"));
        let fields = [id.to_string(), name.to_string(), group(*count, thousands), price, date];
        writeln!(text, "{}", fields.join(&delimiter.to_string())).expect("written");
    }
    text
}

fn encode(text: &str, random: &mut StdRng) -> Vec<u8> {
    match random.random_range(0..4) {
        0 => text.chars().map(|c| u8::try_from(u32::from(c)).expect("Latin-1")).collect(),
        1 => "\u{feff}"
            .encode_utf16()
            .chain(text.encode_utf16())
            .flat_map(u16::to_le_bytes)
            .collect(),
        _ => text.as_bytes().to_vec(),
    }
}

/// Writes `original.csv` and the directory `parts`. Only `with_proof`, each part has a day above 12.
fn write_table(dir: &Path, seed: u64, with_proof: bool) {
    let mut random = StdRng::seed_from_u64(seed);
    let names = ["Müller", "café", "Smith", "Señor"];
    let mut row = |id: usize| Row {
        id,
        name: names.choose(&mut random).expect("a name"),
        count: random.random_range(1..4000),
        cents: random.random_range(1..300_000),
        month: random.random_range(1..=12),
        day: random.random_range(if with_proof && id.is_multiple_of(3) { 13 } else { 1 }..=28),
    };
    let table = Vec::from_iter((0..12).map(&mut row));
    std::fs::write(dir.join("original.csv"), format_file(&table, LOCALES[0])).expect("written");
    std::fs::create_dir(dir.join("parts")).expect("made");
    for (number, part) in table.chunks(3).enumerate() {
        let text = format_file(part, *LOCALES.choose(&mut random).expect("a locale"));
        std::fs::write(dir.join(format!("parts/{number}.csv")), encode(&text, &mut random))
            .expect("written");
    }
}

/// The rows of a query, or `None` if they cannot be stored, which a warning prevents.
fn rows_unless_warned(session: &Session, query: &str) -> Option<Vec<Vec<String>>> {
    let sql = format!("CREATE OR REPLACE TABLE found AS {query}; FROM found ORDER BY ALL");
    session.query(&sql).ok().map(|answer| rows(&answer))
}

#[test]
fn files_of_mixed_notations_give_the_original_rows_or_warn() {
    let mut builder = Engine::builder();
    builder.has_fatal_notes = true;
    builder.allowed_notes = vec![NoteKind::Encoding];
    let engine = builder.build().expect("an engine");
    for seed in some_of(0..120) {
        let dir = tempfile::tempdir().expect("dir");
        let with_proof = seed % 3 > 0;
        write_table(dir.path(), seed, with_proof);
        let root = with_slashes(dir.path());
        let session = engine.session();
        let select = "SELECT id, name, count + 0 AS count, price + 0 AS price, day + 0 AS day";
        let expected =
            rows_unless_warned(&session, &format!("{select} FROM '{root}/original.csv'"));
        assert!(expected.is_some());
        let is_loaded =
            session.query(&format!("COPY INTO '{root}/loaded/' FROM '{root}/parts'")).is_ok();
        assert!(is_loaded || !with_proof, "seed {seed}");
        for table in ["parts"].into_iter().chain(is_loaded.then_some("loaded")) {
            let found = rows_unless_warned(&session, &format!("{select} FROM '{root}/{table}'"));
            assert!(found == expected || found.is_none() && !with_proof, "seed {seed}: {found:?}");
        }
        let diff = format!("FROM diff('{root}/original.csv', '{root}/parts', key => 'id')");
        let found = rows_unless_warned(&session, &diff);
        assert!(found.as_ref().map_or(!with_proof, Vec::is_empty), "seed {seed}: {found:?}");
    }
}

/// Each type with values that are easy to misread.
const VALUES: [(&str, &str); 16] = [
    ("BOOLEAN", "true, false"),
    ("BIGINT", "-9223372036854775807, 0, 12"),
    ("DOUBLE", "1.250, 1e300, -0.1"),
    ("DECIMAL(30,4)", "1.25, 12345678901234567890123456.7891"),
    ("VARCHAR", "'123', '456'"),
    ("VARCHAR", "'Total', 'NA', 'a,\"b\"', ' x '"),
    ("VARCHAR", "'007', '1.10', '1.1'"),
    ("DATE", "'2024-02-01', '9999-12-31'"),
    ("TIME", "'23:59:59', '00:00:00.5'"),
    ("TIMESTAMP", "'2024-02-01 10:00:00.125', '1999-12-31'"),
    ("TIMESTAMPTZ", "'2024-02-01 10:00:00+01'"),
    ("INTERVAL", "'1 day 02:00:00'"),
    ("UUID", "'00000000-0000-0000-0000-000000000001'"),
    ("BIGINT[]", "[1, NULL], []"),
    ("STRUCT(a BIGINT, b VARCHAR)", "{a: 1, b: 'x, y'}"),
    ("VARIANT", "'buy'::VARIANT, 'a \"b\"'::VARIANT"),
];

#[test]
fn each_type_reads_back_from_each_format() {
    let engine = Engine::open().expect("an engine");
    let mut faults = Vec::new();
    for (sql_type, values) in some_of(VALUES) {
        let dir = tempfile::tempdir().expect("dir");
        let session = engine.session();
        // The last row has only NULLs, which a text file must not turn into other values.
        let create = format!(
            "CREATE TABLE t AS SELECT v::{sql_type} AS v, CASE WHEN v IS NOT NULL THEN 'word' END AS w \
             FROM (SELECT unnest([{values}, NULL]) AS v)"
        );
        session.query(&create).expect(&create);
        let read = |table: &str| {
            rows(
                &session
                    .query(&format!("SELECT v::VARCHAR, v IS NULL, w FROM {table} ORDER BY ALL"))
                    .expect("rows"),
            )
        };
        for format in ["csv", "tsv", "json", "jsonl", "parquet", "arrow"] {
            let path = with_slashes(dir.path().join(format!("t.{format}")));
            let copy = format!(
                "COPY t TO '{path}'; CREATE OR REPLACE TABLE back AS FROM t LIMIT 0; COPY back FROM '{path}'"
            );
            match session.query(&copy) {
                Ok(_) if read("back") == read("t") => {}
                Ok(_) => faults.push(format!(
                    "{sql_type} in {format}: {:?} for {:?}",
                    read("back"),
                    read("t")
                )),
                Err(error) => faults.push(format!("{sql_type} in {format}: {error}")),
            }
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}
