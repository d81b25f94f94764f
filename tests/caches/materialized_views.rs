//! Materialized views equal their queries, and read only what has changed.

use std::fs;
use std::path::Path;
use std::sync::atomic::Ordering;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use swath::{Engine, Handle, Params, Session};

use super::reuse::{rows, settle, write_csv};
use crate::rounds::some_of;

/// Each query, and the reason why it is recomputed if it is not incremental. `$d` is the directory.
const VIEWS: [(&str, Option<&str>); 14] = [
    ("SELECT key, sum(number), avg(half), count(*), min(text) FROM '$d/logs' GROUP BY key", None),
    ("SELECT count(*), max(half) FROM '$d/logs' WHERE number > 500 AND flag", None),
    ("SELECT part, count(DISTINCT text) FROM '$d/logs' GROUP BY part HAVING part < 5", None),
    ("SELECT name, sum(number) FROM '$d/logs' JOIN '$d/names.csv' USING (key) GROUP BY 1", None),
    ("SELECT part, name, count(*) FROM '$d/logs' LEFT JOIN names USING (key) GROUP BY ALL", None),
    ("SELECT sum(number) FROM '$d/logs' WHERE key NOT IN (SELECT key FROM '$d/names.csv')", None),
    (
        "SELECT a.name, b.name AS other, sum(number) FROM '$d/logs' l JOIN '$d/names.csv' a \
         ON l.key = a.key AND number > length(a.name) * 50 JOIN names b ON l.key = b.key GROUP BY ALL",
        None,
    ),
    (
        "SELECT name, count(number) FROM '$d/names.csv' LEFT JOIN '$d/logs' USING (key) GROUP BY 1",
        Some("which rows of all files match"),
    ),
    (
        "SELECT key, median(number), count(*) FROM '$d/logs' GROUP BY key",
        Some("values of all files"),
    ),
    ("SELECT key, number FROM '$d/logs' WHERE number < 20", Some("not aggregated")),
    ("SELECT text FROM '$d/logs' WHERE number < 20 AND random() < 2", Some("calls random()")),
    ("SELECT count(*), max(key) FROM v0", None),
    ("SELECT count(DISTINCT key), count(key), sum(DISTINCT number) FROM '$d/logs'", None),
    (
        "WITH c AS (FROM '$d/names.csv') SELECT sum(number) FROM '$d/logs' JOIN \
         (FROM c WHERE key = 'k0' UNION ALL FROM c WHERE key > 'k0') USING (key)",
        None,
    ),
];

fn run(session: &Session, sql: &str) -> swath::Answer {
    session.query(sql).unwrap_or_else(|error| panic!("{sql}: {error}"))
}

fn files_read(session: &Session, sql: &str) -> u64 {
    let mut stream = session.query_stream(sql, &Params::new(), &Handle::default()).expect("runs");
    stream.by_ref().for_each(|batch| drop(batch.expect("a batch")));
    stream.notes().counts().files_read.load(Ordering::Relaxed)
}

fn write_log(dir: &Path, number: u32, seed: u32) {
    let partition = dir.join(format!("logs/part={}", number % 3));
    fs::create_dir_all(&partition).expect("created");
    write_csv(&partition.join(format!("{number}.csv")), seed, 50 + seed % 200);
}

/// Writes the small table as a file and as a table of the session.
fn write_names(session: &Session, dir: &Path, seed: u32) {
    let path = dir.join("names.csv");
    let lines = (0..4).map(|idx| format!("k{},name {}\n", (idx * seed) % 6, (idx + seed) % 3));
    fs::write(&path, format!("key,name\n{}", lines.collect::<String>())).expect("written");
    let file = fs::File::options().write(true).open(&path).expect("opened");
    // The modification time and size are the same, so only the inode change time distinguishes the
    // versions.
    file.set_modified(std::time::UNIX_EPOCH).expect("dated");
    run(session, &format!("CREATE OR REPLACE TABLE names AS FROM '{}'", path.display()));
}

/// Creates `v0`, `v1`, ... and returns their queries.
fn create_views(session: &Session, dir: &Path) -> Vec<String> {
    (0..4).for_each(|number| write_log(dir, number, number));
    write_names(session, dir, 1);
    settle();
    let create = |(idx, (query, reason)): (usize, &(&str, Option<&str>))| {
        let query = query.replace("$d", &dir.display().to_string());
        let answer = run(session, &format!("CREATE MATERIALIZED VIEW v{idx} AS {query}"));
        let notes = format!("{:?}", answer.notes());
        let explained = run(session, &format!("EXPLAIN FROM v{idx}")).to_string();
        assert_eq!(notes.contains("is recomputed"), reason.is_some(), "{query}: {notes}");
        assert!(notes.contains(reason.unwrap_or("")), "{query}: {notes}");
        assert!(explained.contains(reason.unwrap_or("incrementally")), "{query}: {explained}");
        query
    };
    VIEWS.iter().enumerate().map(create).collect()
}

#[test]
fn views_equal_their_queries_while_files_are_added_changed_and_removed() {
    let seed = std::env::var("SWATH_SEED").map_or(44, |seed| seed.parse().expect("a number"));
    let mut random = StdRng::seed_from_u64(seed);
    let dir = tempfile::tempdir().expect("a directory");
    let engine = Engine::builder().threads(3).build().expect("an engine");
    let session = engine.default_session();
    let queries = create_views(session, dir.path());
    let mut present: Vec<u32> = (0..4).collect();
    for step in some_of(0..24) {
        let (chosen, seed) = (random.random_range(0..present.len()), random.random_range(1..9000));
        match random.random_range(0..7) {
            0 | 1 => {
                present.push(10 + step);
                write_log(dir.path(), 10 + step, seed);
            }
            2 | 3 => write_log(dir.path(), present[chosen], seed),
            4 | 5 if present.len() > 1 => {
                let number = present.remove(chosen);
                let path = format!("logs/part={}/{number}.csv", number % 3);
                fs::remove_file(dir.path().join(path)).expect("removed");
            }
            _ => write_names(session, dir.path(), seed),
        }
        // Files that have just changed are not cached, so both cases are needed.
        if random.random_bool(0.7) {
            settle();
        }
        for (idx, query) in queries.iter().enumerate().filter(|_| random.random_bool(0.5)) {
            let view = rows(session, &format!("FROM v{idx}")).0;
            assert_eq!(view, rows(session, query).0, "step {step}: {query}");
        }
    }
}

#[test]
fn only_new_files_are_read() {
    let dir = tempfile::tempdir().expect("a directory");
    let engine = Engine::open().expect("an engine");
    let session = engine.default_session();
    create_views(session, dir.path());
    for view in ["v0", "v3", "v4", "v8", "v9"] {
        assert_eq!(files_read(session, &format!("FROM {view}")), 0, "{view}");
    }
    write_log(dir.path(), 4, 4);
    settle();
    // v3 also reads its small table.
    for (view, count) in [("v0", 1), ("v3", 2), ("v4", 1), ("v8", 5)] {
        assert_eq!(
            files_read(session, &format!("REFRESH MATERIALIZED VIEW {view}")),
            count,
            "{view}"
        );
        assert_eq!(files_read(session, &format!("SELECT count(*) FROM {view}")), 0, "{view}");
    }
    fs::remove_file(dir.path().join("logs/part=0/0.csv")).expect("removed");
    assert_eq!(files_read(session, "FROM v0"), 0);
}

#[test]
fn a_catalog_keeps_large_results_and_settings_are_part_of_them() {
    let dir = tempfile::tempdir().expect("a directory");
    write_log(dir.path(), 0, 0);
    settle();
    let open = || Engine::builder().catalog(dir.path().join("catalog")).build().expect("an engine");
    let query = format!(
        "SELECT number, range AS n, repeat(text, 100) AS long, day::TIMESTAMPTZ AS at \
         FROM '{}/logs', range(500) ORDER BY n DESC, number",
        dir.path().display()
    );
    run(open().default_session(), &format!("CREATE MATERIALIZED VIEW large AS {query}"));
    let engine = open();
    let session = engine.default_session();
    let check = || {
        let summary = "SELECT count(*), sum(n), max(long), min(epoch(at)) FROM";
        let expected = rows(session, &format!("{summary} ({query})")).0;
        assert_eq!(rows(session, &format!("{summary} large")).0, expected);
    };
    assert!(run(session, "EXPLAIN FROM large").to_string().contains("stored result is current"));
    check();
    assert_eq!(rows(session, "SELECT n FROM large LIMIT 1").0, rows(session, "SELECT 499").0);
    run(session, "SET TimeZone = 'Asia/Tokyo'");
    check();
    run(session, "DROP MATERIALIZED VIEW large");
    assert!(session.query("REFRESH MATERIALIZED VIEW large").is_err());
}

#[test]
fn a_volatile_call_anywhere_prevents_a_stored_result() {
    let engine = Engine::open().expect("an engine");
    let session = engine.default_session();
    run(session, "CREATE MACRO yesterday() AS now() - INTERVAL 1 DAY");
    run(session, "CREATE VIEW hours AS FROM range(yesterday(), now(), INTERVAL 1 HOUR) AS s(t)");
    for (query, function) in [
        ("FROM generate_series(yesterday(), now(), INTERVAL 1 HOUR)", "now"),
        ("SELECT max(t) FROM hours", "now"),
        ("FROM generate_series(current_date - 3, current_date, INTERVAL 1 DAY)", "current_date"),
        ("FROM (VALUES (random()))", "random"),
        ("FROM range(100) LIMIT second(now())", "now"),
    ] {
        let answer = run(session, &format!("CREATE OR REPLACE MATERIALIZED VIEW m AS {query}"));
        let (notes, expected) = (format!("{:?}", answer.notes()), format!("calls {function}()"));
        assert!(notes.contains(&expected), "{query}: {notes}");
        let explained = run(session, "EXPLAIN FROM m").to_string();
        assert!(!explained.contains("stored result is current"), "{query}: {explained}");
    }
}

#[test]
fn a_stored_result_follows_variables() {
    let engine = Engine::open().expect("an engine");
    let session = engine.default_session();
    for query in ["FROM range(length($s))", "FROM range(10) LIMIT length($s)", "FROM (VALUES ($s))"]
    {
        run(session, "SET VARIABLE s = ''");
        run(session, &format!("CREATE OR REPLACE MATERIALIZED VIEW m AS {query}"));
        // The SQL printer prints these two identically.
        for value in ["'a''b'", "'a''''b'"] {
            run(session, &format!("SET VARIABLE s = {value}"));
            assert_eq!(rows(session, "FROM m").0, rows(session, query).0, "{value}: {query}");
            let explained = run(session, "EXPLAIN FROM m").to_string();
            assert!(explained.contains("stored result is current"), "{query}: {explained}");
        }
    }
}
