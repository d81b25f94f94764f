//! FILENAME_PATTERN and COMPRESSION_LEVEL.

use swath::{Engine, Session};
use tempfile::TempDir;

use crate::slt::rows;
use crate::support::with_slashes;

const FILES: &str = "SELECT parse_filename(filename), n FROM '@/d' ORDER BY n";

fn open() -> (TempDir, Session) {
    (tempfile::tempdir().expect("a directory"), Engine::open().expect("an engine").session())
}

/// The values or the error of a statement, in which `@` is the directory.
fn run(dir: &TempDir, session: &Session, sql: &str) -> String {
    match session.query(&sql.replace('@', &with_slashes(dir.path()))) {
        Ok(answer) => rows(&answer).concat().join(" "),
        Err(error) => error.to_string(),
    }
}

fn copy(n: u8, pattern: &str, mode: &str) -> String {
    let options = format!("FORMAT csv, PARTITION_BY (k), FILENAME_PATTERN '{pattern}', {mode}");
    format!("COPY (SELECT {n} AS n, 1 AS k) TO '@/d' ({options})")
}

#[test]
fn a_file_of_a_pattern_takes_a_free_name() {
    for (mode, expected) in [
        ("APPEND", "a_0.csv 1 b0.csv 2 a_1.csv 3"),
        ("OVERWRITE_OR_IGNORE", "b0.csv 2 a_1.csv 3"),
        ("REPLACE_PARTITIONS", "a_1.csv 3"),
    ] {
        for begin_at in 0..4 {
            let (dir, session) = open();
            let mut script =
                vec![copy(1, "a_{i}", mode), copy(2, "b", "APPEND"), copy(3, "a_{i}", mode)];
            script.insert(begin_at, "BEGIN".into());
            script.push("COMMIT".into());
            let results: Vec<_> = script.iter().map(|sql| run(&dir, &session, sql)).collect();
            assert_eq!(run(&dir, &session, FILES), expected, "{script:?}: {results:?}");
        }
    }
}

#[test]
fn overwrite_or_ignore_keeps_the_files_of_other_patterns() {
    let (dir, session) = open();
    let write = |pattern: &str| run(&dir, &session, &copy(1, pattern, "OVERWRITE_OR_IGNORE"));
    assert_eq!([write("{uuid}"), write("{uuid}"), write("day_11")], ["1"; 3]);
    assert!(write("day_1").contains("neither replace nor keep"));
    assert_eq!(run(&dir, &session, "SELECT count(*) FROM '@/d'"), "3");
}

#[test]
fn two_writers_cannot_commit_the_same_name() {
    let ((dir, one), (_, other)) = (open(), open());
    for sql in [copy(1, "a", "APPEND"), "BEGIN".into(), copy(2, "a", "APPEND")] {
        run(&dir, &one, &sql);
    }
    run(&dir, &other, &copy(3, "a", "APPEND"));
    assert!(run(&dir, &one, "COMMIT").contains("another writer has created"));
    assert_eq!(run(&dir, &other, FILES), "a0.csv 1 a1.csv 3");
}

#[test]
fn the_compression_level_reaches_every_codec() {
    let (dir, session) = open();
    for (target, options) in [
        ("a.parquet", "FORMAT parquet"),
        ("b.parquet", "COMPRESSION gzip"),
        ("c.parquet", "COMPRESSION brotli"),
        ("d.csv.gz", "FORMAT csv"),
        ("e.jsonl.zst", "COMPRESSION zstd"),
        ("f/", "FORMAT csv, COMPRESSION gzip"),
    ] {
        let [low, high] = [1, 9].map(|level| {
            let path = format!("'@/{level}{target}'");
            let query = "SELECT 'item ' || i * i AS s FROM range(2000) t(i)";
            let sql = format!("COPY ({query}) TO {path} ({options}, COMPRESSION_LEVEL {level})");
            assert_eq!(run(&dir, &session, &sql), "2000");
            assert_eq!(
                run(&dir, &session, &format!("SELECT count(DISTINCT s) FROM {path}")),
                "2000"
            );
            let size = run(&dir, &session, &format!("SELECT size FROM read_blob({path})"));
            size.parse::<u64>().expect("a size")
        });
        assert_ne!(low, high, "{target}");
    }
}

#[test]
fn options_that_cannot_be_honored_are_errors() {
    let (dir, session) = open();
    for (target, expected) in [
        ("a.parquet' (COMPRESSION_LEVEL 23)", "from 1 to 22"),
        ("a.csv.gz' (COMPRESSION_LEVEL 10)", "from 0 to 9"),
        ("a.parquet' (COMPRESSION snappy, COMPRESSION_LEVEL 1)", "requires COMPRESSION"),
        ("a.csv' (COMPRESSION_LEVEL 1)", "requires COMPRESSION"),
        ("a.csv' (FILENAME_PATTERN 'a')", "requires a directory"),
        ("d/' (FILENAME_PATTERN 'a/b')", "cannot contain '/'"),
        ("d/' (FILENAME_PATTERN '{day}')", "cannot contain '{'"),
        ("d/' (FILENAME_PATTERN '_a')", "start with"),
    ] {
        let error = run(&dir, &session, &format!("COPY (SELECT 1 AS n) TO '@/{target}"));
        assert!(error.contains(expected), "{target}: {error}");
    }
    assert_eq!(dir.path().read_dir().expect("a listing").count(), 0);
}
