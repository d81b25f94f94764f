//! The column cache avoids reads, and never changes a result, a warning or an error.

use std::fmt::Write;
use std::fs::{self, File};
use std::path::Path;
use std::time::{Duration, SystemTime};

use swath::{Engine, Handle, Params, Session};

use crate::rounds::some_of;

/// How many times a statement is run. The third result comes from the cache.
const RUN_COUNT: usize = 4;

const ROWS: u32 = 30_000;

/// Writes a CSV file that is large enough and old enough to be cached.
fn write_csv(path: &Path, seed: u32, word: &str) {
    let mut text = String::from("key,number,half,day,text\n");
    for row in 0..ROWS {
        let value = (row ^ seed).wrapping_mul(2_654_435_761) >> 7;
        let half = if value.is_multiple_of(11) { word } else { "1.5" };
        let day = 1 + value % 28;
        let _ = writeln!(
            text,
            "k{},{value},{half},2024-01-{day:02},{}",
            value % 5,
            "long text ".repeat((value % 4) as usize)
        );
    }
    fs::write(path, text).expect("written");
    age(path, 60);
}

fn age(path: &Path, seconds: u64) {
    let time = SystemTime::now() - Duration::from_secs(seconds);
    File::options().write(true).open(path).expect("opens").set_modified(time).expect("dated");
    // The inode change time must be in the past.
    std::thread::sleep(Duration::from_millis(60));
}

/// Returns the result and all warnings as a string, and how many bytes of the files were cached.
fn run_query(session: &Session, sql: &str) -> (String, u64) {
    let mut answer = match session.query_stream(sql, &Params::new(), &Handle::default()) {
        Ok(answer) => answer,
        Err(error) => return (error.to_string(), 0),
    };
    let mut rows = Vec::new();
    for batch in answer.by_ref() {
        match batch {
            Ok(batch) => {
                let shown = datafusion::arrow::util::pretty::pretty_format_batches(&[batch]);
                let shown = shown.expect("printable").to_string();
                rows.extend(shown.lines().skip(3).map(str::to_string));
            }
            Err(error) => return (error.to_string(), 0),
        }
    }
    rows.retain(|row| !row.starts_with('+'));
    let notes = answer.notes().to_json();
    let warnings = notes["notes"].to_string();
    (
        format!("{}\n{warnings}", rows.join("\n")),
        notes["bytes_in_memory"].as_u64().expect("a count"),
    )
}

/// Runs a statement several times, and returns how much of the last run came from the cache.
fn in_memory(session: &Session, sql: &str) -> u64 {
    (0..RUN_COUNT).fold(0, |_, _| run_query(session, sql).1)
}

fn plain(engine: &Engine) -> Session {
    let session = engine.session();
    session.query("SET swath.column_cache = off").expect("set");
    session
}

const STATEMENTS: [&str; 12] = [
    "SELECT key, sum(number), avg(half), count(half) FROM {} GROUP BY key ORDER BY key",
    "SELECT count(*), sum(length(text)), min(text), max(day) FROM {}",
    "SELECT * FROM {} ORDER BY number, text, half LIMIT 20",
    "SELECT number, text FROM {} WHERE key = 'k3' AND number % 100 = 7 ORDER BY ALL",
    "SELECT day, count(DISTINCT text) FROM {} WHERE half IS NULL GROUP BY day ORDER BY day",
    "SELECT a.key, count(*) FROM {} a JOIN (SELECT number FROM {} WHERE number < 90000) b USING (number) GROUP BY a.key ORDER BY 1",
    "SELECT key, number FROM {} QUALIFY row_number() OVER (PARTITION BY key ORDER BY number DESC, text) <= 2 ORDER BY ALL",
    "SELECT sum(number) FROM {} WHERE day >= DATE '2024-01-20'",
    "SELECT text, median(number) FROM {} GROUP BY text ORDER BY text",
    "SELECT filename IS NULL, max(number) FROM {} GROUP BY 1",
    "SELECT count(*) FROM (SELECT number FROM {} LIMIT 25000)",
    "SELECT sum(half) FILTER (WHERE key = 'k1'), sum(number + 1) FROM {}",
];

#[test]
fn results_are_the_same_from_the_cache_and_from_files() {
    let dir = tempfile::tempdir().expect("dir");
    let (csv_dir, parquet) = (dir.path().join("texts"), dir.path().join("parquet"));
    fs::create_dir(&csv_dir).expect("made");
    for seed in 0..3 {
        write_csv(&csv_dir.join(format!("{seed}.csv")), seed * 7919, "");
    }
    let engine = Engine::builder().threads(2).build().expect("opens");
    let files = csv_dir.display();
    let copy = format!(
        "COPY (FROM '{files}') TO '{}' (FORMAT parquet, ROW_GROUP_SIZE 20000)",
        parquet.display()
    );
    engine.query(&copy).expect("written");
    age(&parquet, 60);
    let (session, plain) = (engine.session(), plain(&engine));
    for directory in [&csv_dir, &parquet] {
        for statement in some_of(STATEMENTS) {
            let sql = statement.replace("{}", &format!("'{}'", directory.display()));
            let (expected, nothing) = run_query(&plain, &sql);
            assert_eq!(nothing, 0);
            for _ in 0..RUN_COUNT {
                assert_eq!(run_query(&session, &sql).0, expected, "{sql}");
            }
        }
        let all = format!("SELECT sum(number), sum(length(text)) FROM '{}'", directory.display());
        assert!(in_memory(&session, &all) > 0, "{} is not in memory", directory.display());
    }
}

#[test]
fn changed_files_are_read_again() {
    let dir = tempfile::tempdir().expect("dir");
    let file = dir.path().join("a.csv");
    write_csv(&file, 1, "");
    let engine = Engine::open().expect("opens");
    let sql = format!("SELECT sum(number), count(half) FROM '{}'", file.display());
    for seed in 2..5 {
        let before = fs::metadata(&file).expect("there").modified().expect("dated");
        for _ in 0..RUN_COUNT {
            assert_eq!(run_query(&engine.session(), &sql).0, run_query(&plain(&engine), &sql).0);
        }
        assert!(run_query(&engine.session(), &sql).1 > 0);
        // Different rows with the same modification time.
        write_csv(&file, seed, "");
        File::options()
            .write(true)
            .open(&file)
            .and_then(|file| file.set_modified(before))
            .expect("dated");
        std::thread::sleep(Duration::from_millis(60));
    }
}

#[test]
fn warnings_and_errors_are_reported_on_every_run() {
    let dir = tempfile::tempdir().expect("dir");
    let (with_warning, broken) = (dir.path().join("noted.csv"), dir.path().join("broken.csv"));
    write_csv(&with_warning, 1, "NA");
    write_csv(&broken, 1, "");
    let text = fs::read_to_string(&broken).expect("read") + "k1,7\n";
    fs::write(&broken, text).expect("written");
    age(&broken, 60);
    let engine = Engine::open().expect("opens");
    let sums = |file: &Path| format!("SELECT sum(half), sum(number) FROM '{}'", file.display());
    for _ in 0..RUN_COUNT {
        let (answer, in_memory) = run_query(engine.default_session(), &sums(&with_warning));
        assert!(answer.contains("null_word") && in_memory == 0, "{answer}");
        let (error, _) = run_query(engine.default_session(), &sums(&broken));
        assert!(error.contains(&format!("broken.csv:{}", ROWS + 2)), "{error}");
    }
}

#[test]
fn cache_memory_is_released_to_statements() {
    let dir = tempfile::tempdir().expect("dir");
    let file = dir.path().join("a.csv");
    write_csv(&file, 1, "");
    let engine = Engine::builder().memory("16MB").and_then(|engine| engine.threads(1).build());
    let engine = engine.expect("opens");
    let sql = format!("SELECT sum(number), max(day) FROM '{}'", file.display());
    let session = engine.default_session();
    assert!(in_memory(session, &sql) > 0);
    // The sort buffers all of its rows, which need nearly all the memory.
    let sort = "SELECT max(n) FROM (SELECT value AS n, row_number() OVER (ORDER BY value % 1000, value) AS r FROM range(600000))";
    let (answer, _) = run_query(session, sort);
    assert!(answer.contains("599999"), "{answer}");
    assert!(in_memory(session, &sql) > 0);
}

/// Splits that start late belong to the same scan as the earlier ones.
#[test]
fn the_first_scan_of_a_split_file_caches_nothing() {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join("long.csv");
    let rows = format!("1,{}\n", "x".repeat(997)).repeat(48_000);
    fs::write(&path, format!("n,text\n{rows}")).expect("written");
    age(&path, 60);
    let engine = Engine::builder().threads(2).build().expect("opens");
    let sql = format!("SELECT sum(n) FROM '{}'", path.display());
    let from_memory = [(); 3].map(|()| run_query(engine.default_session(), &sql).1 > 0);
    assert_eq!(from_memory, [false, false, true]);
}
