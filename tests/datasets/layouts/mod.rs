//! A clean table gives the same results, and no warning, however it is stored.
//!
//! Each seed generates a table, and compares one Parquet file of it with a directory and with a
//! pipe. `file_splits` covers values whose type is ambiguous.

mod table;
mod writer;

use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::Stdio;

use self::table::{COLUMNS, KEY_COUNT, Part, Row};
use self::writer::{Format, Writer};
use crate::formats::oracle::Random;
use crate::rounds::numbered;
use crate::support::isolated_swath;

/// Enough for each pair of `FORMATS` and `KEYS`. `SWATH_SEEDS=1000` runs more cases.
const SEED_COUNT: u64 = 40;

/// The formats that one directory may mix.
const FORMATS: [&[Format]; 5] = [
    &[Format::Csv],
    &[Format::Parquet],
    &[Format::Json],
    &[Format::HeaderlessCsv],
    &[Format::Csv, Format::Json, Format::Parquet],
];

/// How paths hold the keys, and whether the files hold them.
const KEYS: [(Paths, bool); 5] = [
    (Paths::Flat, true),
    (Paths::Hive, false),
    (Paths::Hive, true),
    (Paths::Values, false),
    (Paths::Values, true),
];

/// The length is prime, so that further seeds combine each count with all formats and keys.
const FILE_COUNTS: [usize; 19] =
    [30, 1, 2, 9, 5, 3, 12, 20, 7, 16, 260, 4, 1, 40, 6, 10, 1000, 8, 2];

const ALL_ROWS: &str =
    "SELECT region, day, id, quantity, price, label, paid, seen, rebate FROM {t} ORDER BY id";

const QUERIES: [&str; 8] = [
    "SELECT count(*) FROM {t}",
    "SELECT min(day), max(region), min(price), max(quantity), max(seen), count(rebate) FROM {t}",
    "SELECT region, label, count(*), sum(price), sum(rebate) FROM {t} GROUP BY ALL ORDER BY ALL",
    "SELECT id, price, rebate FROM {t} WHERE day = '2024-01-02' AND region <> 'north' ORDER BY id",
    "SELECT id, price, label FROM {t} WHERE day = (SELECT max(day) FROM {t}) ORDER BY id",
    "SELECT id, day FROM {t} WHERE quantity > 5 AND price < 7.5 AND rebate IS NULL ORDER BY id",
    "SELECT id, region, seen FROM {t} WHERE paid ORDER BY seen DESC, id LIMIT 5",
    "SELECT count(DISTINCT id) FROM (FROM {t} LIMIT 11)",
];

#[derive(Debug, Clone, Copy, PartialEq)]
enum Paths {
    Flat,
    Hive,
    /// Only the values, which `path_keys` names.
    Values,
}

fn pick<T: Copy>(random: &mut Random, values: &[T]) -> T {
    values[random.below(values.len())]
}

/// Writes each part as a file below `root/t`, and returns the table expression that reads them.
fn write_directory(root: &Path, parts: &[Part], seed: usize, random: &mut Random) -> String {
    let formats = FORMATS[seed % FORMATS.len()];
    let (paths, has_keys) = KEYS[seed / FORMATS.len() % KEYS.len()];
    // `path_keys` needs a function, which reads one format.
    let formats = if paths == Paths::Values { &formats[..1] } else { formats };
    let columns = if has_keys { 0..COLUMNS.len() } else { KEY_COUNT..COLUMNS.len() };
    let writers: Vec<Writer> = (0..pick(random, &[formats.len(), 3]))
        .map(|idx| Writer::random(formats[idx % formats.len()], columns.clone(), random))
        .collect();
    for (idx, Part { region, day, rows }) in parts.iter().enumerate() {
        let directory = root.join(match paths {
            Paths::Flat => "t".to_string(),
            Paths::Hive => format!("t/region={}/day={day}", region.replace(' ', "%20")),
            Paths::Values => format!("t/{region}/{day}"),
        });
        let (extension, bytes) = writers[random.below(writers.len())].write(rows);
        fs::create_dir_all(&directory).expect("created");
        // A file of no bytes may be a failed write, and rightly gets a warning.
        if !bytes.is_empty() {
            fs::write(directory.join(format!("part-{idx}.{extension}")), bytes).expect("written");
        }
    }
    let mut options = String::new();
    if paths == Paths::Values {
        options += ", path_keys => '{region}/{day}/*'";
    }
    if formats[0] == Format::HeaderlessCsv {
        let names: Vec<&str> = columns.map(|idx| COLUMNS[idx].0).collect();
        options += &format!(", names => ['{}']", names.join("', '"));
    }
    let location = pick(random, &["'t'", "'t/**/part-*'"]);
    match formats[0] {
        _ if options.is_empty() => location.to_string(),
        Format::Csv | Format::HeaderlessCsv => format!("read_csv({location}{options})"),
        Format::Json => format!("read_json({location}{options})"),
        Format::Parquet => format!("read_parquet({location}{options})"),
    }
}

/// The output of each query, or the first error or warning.
fn run(root: &Path, queries: &[&str], table: &str, input: &[u8]) -> Result<Vec<String>, String> {
    let mut child = isolated_swath()
        .current_dir(root)
        .args(["--fatal-notes", "--no-cache", "--threads", "3", "--format", "csv"])
        .args(queries.iter().map(|sql| {
            // The name of the first column marks the start of a result.
            sql.replacen("SELECT", "SELECT 'row' AS next_result,", 1).replace("{t}", table)
        }))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("started");
    let mut pipe = child.stdin.take().expect("a pipe");
    let output = std::thread::scope(|scope| {
        // A query need not read all of its input.
        scope.spawn(move || _ = pipe.write_all(input));
        child.wait_with_output().expect("finished")
    });
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into_owned());
    }
    let text = String::from_utf8(output.stdout).expect("UTF-8");
    let results: Vec<String> = text.split("next_result").skip(1).map(String::from).collect();
    assert_eq!(results.len(), queries.len(), "{text}");
    Ok(results)
}

fn compare(found: &[String], expected: &[String]) -> Result<(), String> {
    let (found, expected) = (found.concat(), expected.concat());
    // Splitting yields a last, empty line, so a missing row is a difference too.
    match found.split('\n').zip(expected.split('\n')).find(|(one, other)| one != other) {
        Some((found, expected)) => Err(format!("{found:?} instead of {expected:?}")),
        None => Ok(()),
    }
}

/// The failures of one seed.
fn check(root: &Path, seed: usize) -> Vec<String> {
    let random = &mut Random(seed as u64);
    let parts = table::random_parts(FILE_COUNTS[seed % FILE_COUNTS.len()], random);
    let rows: Vec<Row> = parts.iter().flat_map(|part| part.rows.clone()).collect();
    // The query of all rows is last, so that the others do not find every file inspected.
    let [first, second] = [0, 3].map(|step| QUERIES[(seed + step) % QUERIES.len()]);
    let queries = [first, second, ALL_ROWS];

    fs::write(root.join("whole.parquet"), writer::plain_parquet(&rows)).expect("written");
    let expected = run(root, &queries, "'whole.parquet'", &[]).expect("a clean table");
    assert_eq!(expected[2].matches("\nrow,").count(), rows.len(), "seed {seed}");

    let directory = write_directory(root, &parts, seed, random);
    let format = pick(random, &[Format::Csv, Format::Json, Format::Parquet]);
    let (_, piped) = Writer::random(format, 0..COLUMNS.len(), random).write(&rows);
    fs::write(root.join("piped"), &piped).expect("written");
    let one = random.below(queries.len());

    let mut failures = Vec::new();
    for (table, range, input) in
        [(directory.as_str(), 0..queries.len(), Vec::new()), ("stdin", one..one + 1, piped)]
    {
        let queries = &queries[range.clone()];
        let found = run(root, queries, table, &input);
        if let Err(problem) = found.and_then(|found| compare(&found, &expected[range])) {
            failures.push(format!("{table} in {queries:?}:\n{problem}"));
        }
    }
    failures
}

#[test]
fn a_table_gives_the_same_results_and_no_warning_however_it_is_stored() {
    let first_seed =
        std::env::var("SWATH_FIRST_SEED").map_or(0, |it| it.parse().expect("a number"));
    let mut reports = Vec::new();
    for round in numbered("SWATH_SEEDS", SEED_COUNT) {
        let seed = first_seed + round as usize;
        let root = tempfile::tempdir().expect("a directory");
        let failures = check(root.path(), seed).join("\n");
        if !failures.is_empty() {
            reports.push(format!("seed {seed}, files in {}\n{failures}", root.keep().display()));
        }
    }
    assert!(reports.is_empty(), "{}", reports.join("\n\n"));
}
