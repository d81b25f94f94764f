//! File statistics collected by a scan are reused by later statements, and never change a result.

use std::fmt::Write;
use std::fs::{File, write};
use std::path::Path;
use std::time::{Duration, SystemTime};

use swath::{Engine, EngineBuilder};

use crate::rounds::some_of;

/// A file that spans several byte ranges, with sorted ids, words, numbers with missing values, and
/// quoted newlines.
fn text(row_count: u32) -> String {
    let mut text = String::from("id,word,number,day,mostly\n");
    for id in 0..row_count {
        let word = format!("w{:05}", id / 100);
        let number = if id.is_multiple_of(7) { String::new() } else { format!("{}.5", id % 1000) };
        let mostly = if id.is_multiple_of(50_000) { "NA" } else { "1" };
        let day = 1 + id * 28 / row_count;
        let _ = writeln!(
            text,
            "{id},\"{word}\n,{}\",{number},2024-02-{day:02},{mostly}",
            "x".repeat(20)
        );
    }
    text
}

/// Writes a file that is old enough to be cached.
fn write_old(path: &Path, text: &str, age_seconds: u64) {
    write(path, text).expect("written");
    let open = File::options().write(true).open(path).expect("opens");
    open.set_modified(SystemTime::now() - Duration::from_secs(age_seconds)).expect("dated");
}

fn engine(cache: &Path, set: impl FnOnce(EngineBuilder) -> EngineBuilder) -> Engine {
    // A file is cached only if its inode was unchanged for 50 ms when it was listed.
    std::thread::sleep(Duration::from_millis(60));
    set(Engine::builder().cache_dir(cache)).build().expect("opens")
}

fn query_with_notes(engine: &Engine, sql: &str) -> String {
    let answer = engine.query(sql).unwrap_or_else(|error| panic!("{sql}: {error}"));
    let notes: Vec<String> = answer.notes().iter().map(ToString::to_string).collect();
    format!("{answer}\n{}", notes.join("\n"))
}

#[test]
fn later_statements_count_and_prune_with_cached_statistics() {
    let dir = tempfile::tempdir().expect("dir");
    let (path, cache) = (dir.path().join("f.csv"), dir.path().join("cache"));
    write_old(&path, &text(250_000), 60);
    let file = path.display();
    let queries = [
        format!("SELECT count(*) FROM '{file}'"),
        format!("SELECT min(id), max(id), min(word), max(day), min(number) FROM '{file}'"),
        format!(
            "SELECT count(*), sum(number), min(word) FROM '{file}' WHERE id BETWEEN 100000 AND 100500"
        ),
        format!(
            "SELECT count(*), max(id) FROM '{file}' WHERE word = 'w01234\n,{}'",
            "x".repeat(20)
        ),
        format!("SELECT count(*) FROM '{file}' WHERE day > DATE '2024-02-27'"),
        format!("SELECT count(*) FROM '{file}' WHERE id < 0"),
        format!("SELECT count(*) FROM '{file}' WHERE number IS NULL AND id > 249000"),
        format!(
            "SELECT id FROM '{file}' WHERE id % 1000 = 999 AND id > 200000 ORDER BY number DESC, id LIMIT 3"
        ),
        format!("SELECT sum(mostly), count(*) FROM '{file}' WHERE id > 200000"),
        format!("SELECT max(file_row_number) FROM '{file}' WHERE id = 240000"),
        // The whole file is pruned, whichever operators are above the scan.
        format!("SELECT day, count(*) FROM '{file}' WHERE id < 0 GROUP BY day ORDER BY day"),
        format!(
            "SELECT a.id FROM '{file}' a JOIN '{file}' b ON a.id = b.id WHERE a.id < 0 AND b.id < 0"
        ),
        format!("SELECT id, row_number() OVER (ORDER BY id) FROM '{file}' WHERE id < 0"),
        format!("SELECT sum(number), min(word) FROM '{file}' WHERE id < 0"),
    ];
    let plain = Engine::open().expect("opens");
    let expected: Vec<String> = queries.iter().map(|sql| query_with_notes(&plain, sql)).collect();
    // Run twice with each partition count, so that one scan uses the statistics of another.
    for threads in some_of([2, 1, 16, 3]) {
        for _ in 0..2 {
            let engine = engine(&cache, |builder| builder.threads(threads).batch_rows(1000));
            for (sql, expected) in queries.iter().zip(&expected) {
                assert_eq!(query_with_notes(&engine, sql), *expected, "{sql} in {threads} tasks");
            }
        }
    }
    let plain_in_two = Engine::builder().threads(2).build().expect("opens");
    let engine = engine(&cache, |builder| builder.threads(2));
    let plan = |sql: &str| engine.query(&format!("EXPLAIN {sql}")).expect("plans").to_string();
    assert!(!plan(&queries[0]).contains("Scan"), "{}", plan(&queries[0]));
    assert!(!plan(&queries[1]).contains("Scan"), "{}", plan(&queries[1]));
    for pruned_sql in &queries[2..5] {
        assert!(plan(pruned_sql).contains("ranges skipped"), "{}", plan(pruned_sql));
    }
    assert!(!plan(&queries[5]).contains("Scan"), "{}", plan(&queries[5]));
    // Cached statistics do not change the reported size of a file.
    let whole = format!("EXPLAIN SELECT id FROM '{file}'");
    assert_eq!(query_with_notes(&engine, &whole), query_with_notes(&plain_in_two, &whole));
    // A column in which a word is read as NULL is scanned again, because it produces a warning.
    let with_warning = query_with_notes(&engine, &format!("SELECT sum(mostly) FROM '{file}'"));
    assert!(with_warning.contains("'NA'"), "{with_warning}");
}

#[test]
fn a_changed_file_is_read_again() {
    let dir = tempfile::tempdir().expect("dir");
    let (path, cache) = (dir.path().join("f.csv"), dir.path().join("cache"));
    let sql = format!("SELECT count(*) AS n, sum(id) AS s FROM '{}'", path.display());
    for (row_count, age) in [(120_000, 60), (110_000, 50), (120_000, 40)] {
        write_old(&path, &text(row_count), age);
        for _ in 0..2 {
            let found = query_with_notes(&engine(&cache, |builder| builder), &sql);
            assert_eq!(found, query_with_notes(&Engine::open().expect("opens"), &sql));
        }
    }
}

/// A type that one process had to widen is cached for the next process.
#[test]
fn widened_types_are_cached_across_processes() {
    let dir = tempfile::tempdir().expect("dir");
    let (path, cache) = (dir.path().join("f.csv"), dir.path().join("cache"));
    let mut text = String::from("a,b\n");
    for row in 0..200_000 {
        let _ = writeln!(text, "{},{row}", if row == 50_000 { "odd" } else { "1" });
    }
    write_old(&path, &text, 60);
    let sql = format!("SELECT count(DISTINCT a) FROM '{}'", path.display());
    let first = engine(&cache, |builder| builder).query(&sql).expect("answers");
    let second = engine(&cache, |builder| builder).query(&sql).expect("answers");
    assert_eq!(first.to_string(), second.to_string());
    let has_note = |answer: &swath::Answer, what: &str| {
        answer.notes().iter().any(|note| note.message.contains(what))
    };
    assert!(has_note(&first, "widened the type of `a`: found \"odd\""), "{:?}", first.notes());
    assert!(has_note(&second, "widened the type of `a`: found \"odd\""), "{:?}", second.notes());
    // Sampling all rows finds the value before execution.
    let call = format!("read_csv('{}', sample_size => -1)", path.display());
    let plain = Engine::open().expect("opens");
    let third = plain.query(&format!("SELECT count(DISTINCT a) FROM {call}")).expect("answers");
    assert_eq!(first.batches(), third.batches());
    assert!(has_note(&third, "VARCHAR because of 'odd'"), "{:?}", third.notes());
}

/// The row count of a file that produces a warning is never taken from the cache.
#[test]
fn padded_rows_are_reported_each_time() {
    let dir = tempfile::tempdir().expect("dir");
    let (path, cache) = (dir.path().join("f.csv"), dir.path().join("cache"));
    write_old(&path, &format!("a,b,c\n1,2\n{}", "1,2,3\n".repeat(100_000)), 60);
    let sql = format!("SELECT count(*) FROM read_csv('{}', ragged => 'pad')", path.display());
    for _ in 0..2 {
        let answer = engine(&cache, |builder| builder).query(&sql).expect("answers");
        assert!(
            answer.notes().iter().any(|note| note.message.contains("padded short rows with NULL"))
        );
    }
}

/// The layouts of the files in a directory are cached across processes, and do not affect results.
#[test]
fn cached_layouts_never_change_a_result() {
    let dir = tempfile::tempdir().expect("dir");
    let (data, cache) = (dir.path().join("data"), dir.path().join("cache"));
    std::fs::create_dir(&data).expect("made");
    let file = |idx: usize| data.join(format!("{idx:02}.csv"));
    for idx in 0..40 {
        let text = match idx {
            7 => "a;b\n3;01.02.2024\n".to_string(),
            9 => "a,b,later\n4,2024-01-01,x\n".to_string(),
            20 | 21 => "a,b\n5,same\n".to_string(),
            _ => format!("a,b\n{idx},2024-01-{:02}\n", 1 + idx % 28),
        };
        write_old(&file(idx), &text, 60);
    }
    let changes: [&dyn Fn(); 6] = [
        &|| (),
        &|| write_old(&file(5), "a,b\n5,2024-13-06\n", 60),
        &|| write_old(&file(40), "a,b,new\n1.5,,y\n", 60),
        &|| std::fs::remove_file(file(7)).expect("removed"),
        &|| std::fs::rename(file(9), file(50)).expect("renamed"),
        &|| write_old(&file(20), "a|b\n5|same\n", 60),
    ];
    let sql = format!("SELECT *, filename FROM '{}' ORDER BY filename, a", data.display());
    for change in changes {
        change();
        let expected = query_with_notes(&Engine::open().expect("opens"), &sql);
        for _ in 0..2 {
            assert_eq!(query_with_notes(&engine(&cache, |builder| builder), &sql), expected);
        }
    }
}

/// Enough rows for the file to be cached. All but a few lines are `value,x`.
fn rows(header: &str, value: impl Fn(u32) -> String) -> String {
    let rows: Vec<String> = (1..=97_000).map(|row| format!("{},x", value(row))).collect();
    format!("{header}\n{}\n", rows.join("\n"))
}

/// Cached min/max statistics do not apply to another column, or to the same column read with other
/// options.
#[test]
fn cached_statistics_are_specific_to_the_read_options() {
    let dir = tempfile::tempdir().expect("dir");
    let (cache, at) = (dir.path().join("cache"), |name: &str| dir.path().join(name));
    let show = |name: &str| at(name).display().to_string();
    let check = |first: &str, second: &str| {
        query_with_notes(&engine(&cache, |builder| builder), first);
        let plain = query_with_notes(&Engine::open().expect("opens"), second);
        assert_eq!(
            query_with_notes(&engine(&cache, |builder| builder), second),
            plain,
            "{first}, then {second}"
        );
    };
    // A partition key that is also a column of the file.
    std::fs::create_dir_all(at("h/year=2024")).expect("made");
    write_old(&at("h/year=2024/f.csv"), &rows("year,b", |_| "2001".into()), 60);
    check(
        &format!("SELECT max(year) FROM '{}'", show("h/year=2024/f.csv")),
        &format!("SELECT count(*) FROM '{}' WHERE year = 2024", show("h")),
    );
    // Dates parsed day-first or month-first.
    std::fs::create_dir_all(at("t")).expect("made");
    let day = |row: u32| format!("{:02}/{:02}/2024", row % 12 + 1, row % 3 + 1);
    write_old(&at("t/a.csv"), &rows("d,x", day), 60);
    write_old(&at("t/b.csv"), "d,x\n25/12/2024,1\n", 60);
    query_with_notes(
        &engine(&cache, |builder| builder),
        &format!("SELECT max(d) FROM '{}'", show("t")),
    );
    write_old(&at("t/b.csv"), "d,x\n12/25/2024,1\n", 50);
    let autumn = "d BETWEEN DATE '2024-10-01' AND DATE '2024-11-30'";
    check("SELECT 1", &format!("SELECT count(*) FROM '{}' WHERE {autumn}", show("t")));
    // `007` is a number only if the statement declares a numeric type.
    let code = |row: u32| match row {
        60_000 => "99".to_string(),
        60_001 => "007".to_string(),
        _ => "100".to_string(),
    };
    write_old(&at("f.csv"), &rows("a,b", code), 60);
    let file = show("f.csv");
    query_with_notes(
        &engine(&cache, |builder| builder),
        &format!("SELECT max(a) FROM read_csv('{file}', types => {{'a': 'BIGINT'}})"),
    );
    check("SELECT 1", &format!("SELECT max(a) FROM '{file}'"));
}

/// A value that does not fit an integer type may still fit another numeric type.
#[test]
fn a_value_that_did_not_fit_one_type_may_fit_a_wider_one() {
    let dir = tempfile::tempdir().expect("dir");
    let cache = dir.path().join("cache");
    let directory = dir.path().join("t");
    std::fs::create_dir_all(&directory).expect("made");
    let half = |row: u32| if row == 60_000 { "2.5".into() } else { (row % 100).to_string() };
    write_old(&directory.join("d1.csv"), &rows("a,b", half), 60);
    let sql = format!("SELECT max(a), typeof(max(a)) FROM '{}'", directory.display());
    let shell = engine(&cache, |builder| builder);
    assert!(query_with_notes(&shell, &sql).contains("DOUBLE"));
    write_old(&directory.join("d2.csv"), "a,b\n7.5,x\n", 60);
    for engine in [shell, engine(&cache, |builder| builder)] {
        assert!(query_with_notes(&engine, &sql).contains("DOUBLE"));
    }
    // A deleted file no longer affects the type, even in the same session.
    let word = |row: u32| if row == 60_000 { "n.a.".into() } else { (row % 100 + 1).to_string() };
    let sql =
        format!("SELECT typeof(first(a)), count(a) FROM '{}'", dir.path().join("w.csv").display());
    let shell = engine(&cache, |builder| builder);
    write_old(&dir.path().join("w.csv"), &rows("a,b", word), 60);
    assert!(query_with_notes(&shell, &sql).contains("VARCHAR"));
    write_old(&dir.path().join("w.csv"), &rows("a,b", |row| (row % 100 + 1).to_string()), 50);
    assert!(query_with_notes(&shell, &sql).contains("BIGINT"));
}

/// A different file with the same name, size and modification time.
#[test]
fn a_replacement_with_the_same_size_and_modification_time_is_detected() {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join("f.csv");
    let sql = format!("SELECT sum(a) FROM '{}'", path.display());
    let time = SystemTime::now() - Duration::from_secs(60);
    let put = |text: &str| {
        write(&path, text).expect("written");
        let open = File::options().write(true).open(&path).expect("opens");
        open.set_modified(time).expect("dated");
    };
    let engine = Engine::open().expect("opens");
    put("a,b\n1,200\n2,100\n");
    assert!(query_with_notes(&engine, &sql).contains(" 3\n"));
    std::thread::sleep(Duration::from_millis(60));
    put("b,a\n1,200\n2,100\n");
    assert!(query_with_notes(&engine, &sql).contains("300"));
}

/// The partition key of an empty file appears in no row.
#[test]
fn files_without_rows_have_no_partition() {
    let dir = tempfile::tempdir().expect("dir");
    let engine = Engine::open().expect("opens");
    for (key, condition) in [(1, "true"), (9, "false")] {
        let directory = dir.path().join(format!("p={key}"));
        std::fs::create_dir_all(&directory).expect("made");
        let file = directory.join("f.parquet");
        let sql = format!("COPY (SELECT 1 AS a WHERE {condition}) TO '{}'", file.display());
        engine.query(&sql).expect("written");
    }
    let sql = format!("SELECT max(p) AS p FROM '{}'", dir.path().display());
    assert!(
        query_with_notes(&engine, &sql).contains(" 1\n"),
        "{}",
        query_with_notes(&engine, &sql)
    );
}
