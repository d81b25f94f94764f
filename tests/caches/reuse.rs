//! Cached partial aggregates avoid reads, and never change a result.

use std::fmt::Write;
use std::fs::{self, File};
use std::path::Path;
use std::time::{Duration, SystemTime};

use swath::{Engine, EngineBuilder, Handle, Params, Session};

use crate::rounds::{is_long, some_of};

/// Writes a CSV file that is old enough to be cached.
pub(crate) fn write_csv(path: &Path, seed: u32, row_count: u32) {
    let mut text = String::from("key,number,half,flag,day,text\n");
    for row in 0..row_count {
        let value = row.wrapping_mul(2_654_435_761).wrapping_add(seed) >> 7;
        let half =
            if value.is_multiple_of(11) { String::new() } else { format!("{}.5", value % 97) };
        let _ = writeln!(
            text,
            "k{},{},{half},{},2024-01-{:02},t{}",
            value % 5,
            value % 1000,
            value.is_multiple_of(3),
            1 + seed % 28,
            value % 13
        );
    }
    fs::write(path, text).expect("written");
    age(path, SystemTime::now() - Duration::from_secs(60));
}

fn age(path: &Path, to: SystemTime) {
    File::options().write(true).open(path).expect("opens").set_modified(to).expect("dated");
}

/// Waits until the inode change times of new files are old enough for the files to be cached.
pub(crate) fn settle() {
    std::thread::sleep(Duration::from_millis(60));
}

/// The rows as strings. Numbers have ten digits, because floating-point sums depend on the order of
/// additions.
pub(crate) fn rows(session: &Session, sql: &str) -> (Vec<String>, u64) {
    use datafusion::arrow::util::display::{ArrayFormatter, FormatOptions};
    let mut answer = session
        .query_stream(sql, &Params::new(), &Handle::default())
        .unwrap_or_else(|error| panic!("{sql}: {error}"));
    let mut rows = Vec::new();
    for batch in answer.by_ref() {
        let batch = batch.unwrap_or_else(|error| panic!("{sql}: {error}"));
        for row in 0..batch.num_rows() {
            let cells = batch.columns().iter().map(|column| {
                let shown = ArrayFormatter::try_new(column, &FormatOptions::default());
                let text = shown.expect("printable").value(row).to_string();
                match text.parse::<f64>() {
                    Ok(number) if column.data_type().is_floating() => format!("{number:.9e}"),
                    _ => text,
                }
            });
            rows.push(cells.collect::<Vec<_>>().join("|"));
        }
    }
    rows.sort();
    let reused = answer.notes().to_json()["files_reused"].as_u64().expect("a count");
    (rows, reused)
}

const AGGREGATES: [&str; 23] = [
    "count(*)",
    "count(half)",
    "sum(number)",
    "sum(half)",
    "avg(number)",
    "avg(half)",
    "min(half)",
    "max(text)",
    "min(day)",
    "approx_distinct(text)",
    "bit_and(number)",
    "bit_or(number)",
    "bit_xor(number)",
    "bool_and(flag)",
    "bool_or(flag)",
    "stddev(half)",
    "var_pop(number)",
    "corr(number, half)",
    "covar_pop(number, half)",
    "sum(number) FILTER (WHERE flag)",
    "count(DISTINCT text)",
    "count(DISTINCT half)",
    "sum(DISTINCT number)",
];

/// Aggregates that must never be cached.
const UNCACHED: [&str; 3] =
    ["median(number)", "array_agg(number ORDER BY number)", "sum(number * (1 + 0 * random()))"];

fn build_queries(dir: &Path) -> Vec<String> {
    let from = format!("FROM '{}'", dir.display());
    let mut all = Vec::new();
    for function in AGGREGATES.iter().chain(&UNCACHED) {
        all.push(format!("SELECT {function} {from}"));
        all.push(format!("SELECT key, {function} {from} GROUP BY key"));
        all.push(format!(
            "SELECT number % 3 AS r, {function} {from} WHERE number > 100 AND text <> 't3' GROUP BY r"
        ));
    }
    all.push(format!(
        "SELECT k, max(s) FROM (SELECT key AS k, sum(number) AS s {from} GROUP BY key) t GROUP BY k"
    ));
    all.push(format!("SELECT a.key, sum(a.number), b.n {from} a JOIN (SELECT key, count(*) AS n {from} GROUP BY key) b ON a.key = b.key GROUP BY a.key, b.n"));
    all.push(format!("SELECT DISTINCT key {from} ORDER BY key LIMIT 3"));
    all
}

fn engine(set: impl FnOnce(EngineBuilder) -> EngineBuilder) -> Engine {
    set(Engine::builder()).build().expect("opens")
}

/// Results are the same with and without reuse while files are added, changed, removed, renamed,
/// and replaced with the same modification time.
#[test]
fn results_are_the_same_with_and_without_reuse() {
    let dir = tempfile::tempdir().expect("dir");
    let (data, store) = (dir.path().join("data"), dir.path().join("store"));
    fs::create_dir(&data).expect("made");
    let file = |name: &str| data.join(name);
    for seed in 0..4 {
        write_csv(&file(&format!("{seed}.csv")), seed, 300);
    }
    let steps: [&dyn Fn(); 6] = [
        &|| {},
        &|| write_csv(&file("4.csv"), 4, 250),
        &|| write_csv(&file("1.csv"), 77, 280),
        &|| fs::remove_file(file("0.csv")).expect("removed"),
        &|| fs::rename(file("2.csv"), file("9.csv")).expect("renamed"),
        &|| {
            // Different contents with the same size and modification time.
            let path = file("3.csv");
            let modified = fs::metadata(&path).and_then(|m| m.modified()).expect("a time");
            let text = fs::read_to_string(&path).expect("text").replace("k1,", "k2,");
            fs::write(&path, text).expect("written");
            age(&path, modified);
        },
    ];
    for (idx, step) in steps.iter().enumerate() {
        step();
        // A short run checks the first four changes together.
        if (1..4).contains(&idx) && !is_long() {
            continue;
        }
        settle();
        let plain = engine(|builder| builder.threads(2));
        let queries = Vec::from_iter(some_of(build_queries(&data)));
        let mut reused_total = 0;
        for round in 0..2 {
            let reusing = engine(|builder| builder.threads(1 + round).reuse(&store));
            for sql in &queries {
                let (expected, _) = rows(plain.default_session(), sql);
                let (found, reused) = rows(reusing.default_session(), sql);
                if !sql.contains("random()") {
                    assert_eq!(found, expected, "step {idx}, round {round}: {sql}");
                }
                if UNCACHED.iter().any(|function| sql.contains(function)) {
                    assert_eq!(reused, 0, "{sql}");
                } else if round == 1 && !sql.contains("JOIN") && !sql.contains("DISTINCT key") {
                    assert!(reused >= 4, "step {idx}: {reused} reused in {sql}");
                }
                reused_total += reused;
            }
        }
        let share = queries.len() as f64 / build_queries(&data).len() as f64;
        assert!(reused_total as f64 > 100.0 * share, "step {idx}: {reused_total} reused");
    }
}

#[test]
fn only_new_files_are_read_and_sliding_ranges_reuse_the_old_ones() {
    let dir = tempfile::tempdir().expect("dir");
    let data = dir.path().join("data");
    for day in 1..=9 {
        let directory = data.join(format!("day=2024-01-{day:02}"));
        fs::create_dir_all(&directory).expect("made");
        write_csv(&directory.join("f.csv"), day, 200);
    }
    settle();
    let engine = engine(|builder| builder.threads(2).reuse(dir.path().join("store")));
    let session = engine.default_session();
    let since = |day: u32| {
        format!(
            "SELECT key, sum(number) FROM '{}' WHERE day >= DATE '2024-01-{day:02}' GROUP BY key",
            data.display()
        )
    };
    assert_eq!(rows(session, &since(3)).1, 0);
    assert_eq!(rows(session, &since(3)).1, 7);
    assert_eq!(rows(session, &since(5)).1, 5);
    assert_eq!(rows(session, &since(2)).1, 7);
    let plan = session.query(&format!("EXPLAIN ANALYZE {}", since(2))).expect("plans").to_string();
    assert!(plan.contains("8 files, 8 cached"), "{plan}");
    session.query("SET swath.reuse = off").expect("set");
    assert_eq!(rows(session, &since(2)).1, 0);
    assert!(session.query("SET swath.reuse = maybe").is_err());
}

/// A conjunct is not part of the cache key of a file if the statistics show that it holds for all
/// rows. It is part of the key if it holds for only some rows.
#[test]
fn sliding_ranges_on_file_columns_reuse_cached_states() {
    use datafusion::parquet::arrow::ArrowWriter;
    let dir = tempfile::tempdir().expect("dir");
    let data = dir.path().join("data");
    fs::create_dir(&data).expect("made");
    let plain = Engine::open().expect("opens");
    for day in 1..=9 {
        let csv = dir.path().join("f.csv");
        write_csv(&csv, day, 200);
        // File n holds day n + 1. The fifth file holds two days, and the sixth has some rows
        // without a day.
        let own = match day {
            5 => "CASE WHEN number % 2 = 0 THEN day ELSE DATE '2024-01-07' END",
            6 => "CASE WHEN number % 5 > 0 THEN day END",
            _ => "day",
        };
        let sql =
            format!("SELECT key, number, CAST({own} AS DATE) AS day FROM '{}'", csv.display());
        let answer = plain.query(&sql).expect("answers");
        let path = data.join(format!("{day}.parquet"));
        let file = File::create(&path).expect("made");
        let mut writer =
            ArrowWriter::try_new(file, answer.schema().clone(), None).expect("a writer");
        for batch in answer.batches() {
            writer.write(batch).expect("written");
        }
        writer.close().expect("closed");
        age(&path, SystemTime::now() - Duration::from_secs(60));
    }
    settle();
    let engine = engine(|builder| builder.threads(2).reuse(dir.path().join("store")));
    let since = |day: u32| {
        format!(
            "SELECT key, sum(number), count(*) FROM '{}' WHERE day >= DATE '2024-01-{day:02}' GROUP BY key",
            data.display()
        )
    };
    // Files that end before that day are pruned.
    for (day, reused) in [(3, 0), (3, 8), (4, 6), (6, 4), (5, 5), (7, 3)] {
        let (found, count) = rows(engine.default_session(), &since(day));
        assert_eq!(found, rows(plain.default_session(), &since(day)).0, "since {day}");
        assert_eq!(count, reused, "since {day}");
    }
}

/// If nearly every row of a file is its own group, the aggregate states are as large as the file.
#[test]
fn states_as_large_as_their_files_are_not_cached() {
    let dir = tempfile::tempdir().expect("dir");
    let data = dir.path().join("data");
    fs::create_dir(&data).expect("a folder");
    for file in 0..12 {
        let mut text = String::from("key,number\n");
        for row in 0..40_000_u32 {
            let key = (row + file * 1_000).wrapping_mul(2_654_435_761);
            writeln!(text, "{key},{}", row % 7).expect("goes into memory");
        }
        let path = data.join(format!("{file}.csv"));
        fs::write(&path, text).expect("written");
        age(&path, SystemTime::now() - Duration::from_secs(60));
    }
    let sql = format!(
        "SELECT count(*), sum(n), max(s) FROM (SELECT key, count(*) AS n, sum(number) AS s \
         FROM '{}' GROUP BY key) t",
        data.display()
    );
    let plain = engine(|builder| builder);
    let reusing = engine(|builder| builder.reuse(dir.path().join("kept")));
    let expected = rows(plain.default_session(), &sql).0;
    for _ in 0..2 {
        settle();
        assert_eq!(rows(reusing.default_session(), &sql), (expected.clone(), 0));
    }
}

/// Sketches that are large relative to their files are cached in multi-file entries.
#[test]
fn multi_file_entries_give_the_same_results_while_files_change() {
    let dir = tempfile::tempdir().expect("dir");
    let data = dir.path().join("data");
    fs::create_dir(&data).expect("made");
    let path = |file: u32| data.join(format!("{file:02}.csv"));
    let put = |file: u32, first: u32| {
        let mut text = String::from("key,user\n");
        (0..2400).for_each(|row| writeln!(text, "{},{}", row % 6, first + row).expect("fits"));
        fs::write(path(file), text).expect("written");
        age(&path(file), SystemTime::now() - Duration::from_secs(60));
    };
    let sql = format!(
        "SELECT key, approx_distinct(user), sum(user), count(*) FROM '{}' GROUP BY key",
        data.display()
    );
    let read_count = |threads: usize| {
        settle();
        let reusing = engine(|builder| builder.threads(threads).reuse(dir.path().join("kept")));
        let (found, reused) = rows(reusing.default_session(), &sql);
        assert_eq!(found, rows(engine(|builder| builder).default_session(), &sql).0);
        fs::read_dir(&data).expect("a folder").count() as u64 - reused
    };
    (0..32).for_each(|file| put(file, file * 1000));
    assert_eq!(read_count(1), 32);
    // The file is read once, along with the three other files of its cache entry.
    put(2, 77_000);
    assert_eq!(read_count(3), 4);
    put(3, 88_000);
    assert_eq!(read_count(2), 1);
    fs::remove_file(path(1)).expect("removed");
    assert_eq!(read_count(1), 0);
    for file in 32..44 {
        put(file, file * 1000);
        assert_eq!(read_count(1 + file as usize % 2), 1);
    }
    // A file that joined a multi-file entry without being read still has its own entry.
    fs::remove_file(path(33)).expect("removed");
    assert_eq!(read_count(2), 0);
}

/// A corrupt cache file is recomputed.
#[test]
fn a_corrupt_state_is_detected() {
    let dir = tempfile::tempdir().expect("dir");
    let (data, store) = (dir.path().join("data"), dir.path().join("store"));
    fs::create_dir(&data).expect("made");
    (0..3).for_each(|seed| write_csv(&data.join(format!("{seed}.csv")), seed, 100));
    settle();
    let engine = engine(|builder| builder.reuse(&store));
    let sql = format!("SELECT key, sum(number), min(text) FROM '{}' GROUP BY key", data.display());
    let (expected, _) = rows(engine.default_session(), &sql);
    for entry in fs::read_dir(store.join("fragments")).expect("a folder") {
        let path = entry.expect("an entry").path();
        let mut bytes = fs::read(&path).expect("bytes");
        let middle = bytes.len() - 20;
        bytes[middle] ^= 0x40;
        fs::write(&path, bytes).expect("written");
    }
    assert_eq!(rows(engine.default_session(), &sql), (expected.clone(), 0));
    assert_eq!(rows(engine.default_session(), &sql), (expected, 3));
}

/// Files arrive while a statement is watched, and each result reflects the files present at the
/// time.
#[test]
fn a_watched_statement_runs_again_when_files_arrive() {
    let dir = tempfile::tempdir().expect("dir");
    let data = dir.path().join("data");
    fs::create_dir(&data).expect("made");
    write_csv(&data.join("0.csv"), 0, 100);
    let engine = engine(|builder| builder.threads(2).reuse(dir.path().join("store")));
    let sql =
        format!("SELECT key, sum(number) AS s FROM '{}' GROUP BY key ORDER BY key", data.display());
    let handle = Handle::default();
    let watch = engine
        .default_session()
        .watch(&sql, &Params::new(), Duration::from_millis(20), &handle)
        .expect("watches");
    let mut count = 0;
    for answer in watch {
        let answer = answer.expect("answers").to_string();
        let whole = Engine::open().expect("opens").query(&sql).expect("answers").to_string();
        assert_eq!(answer, whole);
        count += 1;
        match count {
            1..=3 => write_csv(&data.join(format!("{count}.csv")), count, 100),
            4 => fs::remove_file(data.join("1.csv")).expect("removed"),
            _ => handle.cancel(),
        }
    }
    assert_eq!(count, 5);
}

/// A session, with or without a catalog, that has an empty table `t` and a view `f` of one file.
fn session_with_table_and_file(dir: &Path, has_catalog: bool) -> Session {
    let session = engine(|builder| builder).session();
    if has_catalog {
        session.open_catalog(dir.join("catalog")).expect("opens");
    }
    write_csv(&dir.join("f.csv"), 0, 1);
    session.register("f", &dir.join("f.csv").display().to_string()).expect("registered");
    session.query("CREATE TABLE t (x INTEGER)").expect("created");
    session
}

#[test]
fn a_watched_query_of_files_runs_again_when_a_table_changes() {
    for has_catalog in [false, true] {
        let dir = tempfile::tempdir().expect("dir");
        let session = session_with_table_and_file(dir.path(), has_catalog);
        let (sql, handle) = ("SELECT x FROM t, f WHERE x > 0", Handle::default());
        let mut watch = session.watch(sql, &Params::new(), Duration::ZERO, &handle).expect("valid");
        for (change, row_count) in [
            ("SELECT 1", 0),
            ("INSERT INTO t VALUES (0), (1)", 1),
            ("UPDATE t SET x = x + 1", 2),
            ("DELETE FROM t", 0),
        ] {
            session.query(change).expect("changed");
            let answer = watch.next().expect("a result").expect("no error");
            assert_eq!(answer.row_count(), row_count, "{change}");
        }
    }
}

#[test]
fn watch_and_column_names_see_the_names_of_a_clone() {
    let dir = tempfile::tempdir().expect("dir");
    let (session, params) = (session_with_table_and_file(dir.path(), false), Params::new());
    let query = session.parse("SELECT key FROM f").expect("valid").remove(0);
    let clone =
        session.with_query("t", &session, &query, &params).expect("valid").expect("a query");
    for (session, column, row_count) in [(&clone, "key", 1), (&session, "x", 0)] {
        assert_eq!(session.column_names("FROM t"), [column]);
        let watch = session.watch("FROM t", &params, Duration::ZERO, &Handle::default());
        let answer = watch.expect("valid").next().expect("a result").expect("no error");
        assert_eq!(answer.row_count(), row_count);
    }
}

#[test]
fn a_watched_statement_does_not_run_again_without_a_change_by_others() {
    for sql in ["FROM t, f", "INSERT INTO t SELECT count(*) FROM t, f"] {
        let dir = tempfile::tempdir().expect("dir");
        let (session, handle) = (session_with_table_and_file(dir.path(), false), Handle::default());
        let mut watch = session.watch(sql, &Params::new(), Duration::ZERO, &handle).expect("valid");
        watch.next().expect("a result").expect("no error");
        std::thread::scope(|scope| {
            let next = scope.spawn(|| watch.next().is_some());
            // The watch polls while these run.
            for _ in 0..20 {
                session.query("CREATE OR REPLACE TABLE other AS FROM f").expect("created");
            }
            handle.cancel();
            assert!(!next.join().expect("ends"), "{sql}");
        });
    }
}

/// Statements that differ in ways that their SQL text does not show, or in their reader options.
#[test]
fn different_statements_do_not_share_cache_entries() {
    let dir = tempfile::tempdir().expect("dir");
    let (directory, mixed) = (dir.path().join("t"), dir.path().join("m"));
    for directory in [&directory, &mixed] {
        fs::create_dir_all(directory).expect("made");
    }
    let put = |path: &Path, text: &str| {
        fs::write(path, text).expect("written");
        age(path, SystemTime::now() - Duration::from_secs(60));
    };
    put(&directory.join("f.csv"), "b\nx1\nx2\n\"x1, x2\"\n");
    put(&mixed.join("a.json"), "{\"a\":1,\"b\":2}\n");
    put(&mixed.join("b.csv"), "1,200\n2,100\n");
    settle();
    let reusing = Engine::builder().reuse(dir.path().join("kept")).build().expect("opens");
    let plain = Engine::open().expect("opens");
    let (directory, mixed) = (directory.display(), mixed.display());
    let list = |list: &str| {
        format!("SELECT count(*) FROM '{directory}' WHERE array_position({list}, b) IS NOT NULL")
    };
    let named = |names: &str| {
        format!("SELECT sum(a), sum(b) FROM read_csv('{mixed}/*.csv', names => [{names}])")
    };
    for sql in [list("['x1, x2']"), list("['x1', 'x2']"), named("'a', 'b'"), named("'b', 'a'")] {
        let expected = rows(&plain.session(), &sql).0;
        assert_eq!(rows(&reusing.session(), &sql).0, expected, "{sql}");
    }
}

/// Each query is run twice: it must give its own result, and the second time from the cache.
#[test]
fn every_part_of_a_cached_aggregate_is_in_its_key() {
    let dir = tempfile::tempdir().expect("dir");
    let (data, plain) = (dir.path().join("t"), Engine::open().expect("opens"));
    fs::create_dir(&data).expect("made");
    for number in 0..4 {
        let path = data.join(format!("{number}.parquet"));
        let values = "(1, 'a', 'b'), (50, 'b', 'a'), (1000, 'c', 'c')";
        let query = format!("SELECT *, {number} AS n FROM (VALUES {values}) t(x, s, r)");
        plain.query(&format!("COPY ({query}) TO '{}'", path.display())).expect("written");
        age(&path, SystemTime::now() - Duration::from_secs(60));
    }
    settle();
    let queries = [
        "SELECT sum(x) FROM $t WHERE x > 10",
        "SELECT sum(x) FROM $t WHERE x > 60",
        "SELECT sum(x) FROM $t WHERE s = 'a'",
        "SELECT sum(x) FROM $t WHERE r = 'a'",
        "SELECT sum(x) FROM (SELECT -x AS x FROM $t) WHERE x > 0 OR x < -100",
        "SELECT sum(CASE s WHEN 'a' THEN 1 WHEN 'b' THEN 2 WHEN 'c' THEN 3 END * x) FROM $t",
        "SELECT sum(CASE s WHEN 'a' THEN 3 WHEN 'b' THEN 2 WHEN 'c' THEN 1 END * x) FROM $t",
        "SELECT sum(list_sum(list_transform([x, n], y -> y + 1))) FROM $t",
        "SELECT sum(list_sum(list_transform([x, n], y -> y + 2))) FROM $t",
        "SELECT sum(x * 1.5) FROM $t WHERE upper(s) || r LIKE '%Bab%' OR s LIKE '%a%'",
    ];
    for is_pushed_down in some_of([false, true]) {
        let reusing = engine(|builder| builder.threads(2).reuse(dir.path().join("cache")));
        let set = format!("SET datafusion.execution.parquet.pushdown_filters = {is_pushed_down}");
        reusing.query(&set).expect("a setting");
        for query in queries {
            let sql = query.replace("$t", &format!("'{}'", data.display()));
            let expected = rows(plain.default_session(), &sql).0;
            assert_eq!(rows(reusing.default_session(), &sql).0, expected, "{set}; {sql}");
            assert_eq!(rows(reusing.default_session(), &sql), (expected, 4), "{set}; {sql}");
        }
    }
}

#[test]
fn a_file_that_gives_a_note_gives_it_every_time() {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join("f.csv");
    fs::write(&path, "x\n1\nmany\n2\n").expect("written");
    age(&path, SystemTime::now() - Duration::from_secs(60));
    settle();
    let reusing = engine(|builder| builder.threads(1).reuse(dir.path().join("cache")));
    let options = "types => {'x': 'BIGINT'}, on_error => 'reject'";
    let sql = format!("SELECT sum(x) FROM read_csv('{}', {options})", path.display());
    for _ in 0..2 {
        let answer = reusing.query(&sql).expect("runs");
        let notes = answer.notes();
        assert!(notes.iter().any(|note| note.kind == swath::NoteKind::Rejected), "{notes:?}");
    }
}

/// A scan switches off a predicate that keeps most rows, so the filter above it has to stay.
#[test]
fn filters_hold_with_the_pushdown_filters_setting() {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join("f.parquet").display().to_string();
    for reuses in [false, true] {
        let engine = engine(|builder| builder.threads(1).reuse(dir.path().join("cache")));
        let session = engine.default_session();
        for sql in [
            format!("COPY (SELECT range % 10 AS m, range AS x FROM range(200000)) TO '{path}'"),
            format!("SET swath.reuse = {reuses}"),
            "SET datafusion.execution.parquet.pushdown_filters = true".to_string(),
        ] {
            session.query(&sql).unwrap_or_else(|error| panic!("{sql}: {error}"));
        }
        let sql = format!("SELECT count(*), max(x) FROM '{path}' WHERE m > 2");
        assert_eq!(rows(session, &sql).0, ["140000|199999"]);
        fs::remove_file(&path).expect("removed");
    }
}
