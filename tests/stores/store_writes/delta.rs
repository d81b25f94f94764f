//! Delta commits whose request fails, or that lose the race for a version.

use std::sync::atomic::{AtomicBool, Ordering};

use futures::FutureExt;
use object_store::ObjectStoreExt;
use serde_json::Value;
use swath::{Engine, ErrorCode};

use super::{Bucket, Fault};

const ROWS: &str = "SELECT n FROM 's3://b/t' ORDER BY n";
const INSERT: &str = "INSERT INTO 's3://b/t' VALUES (2, 'a')";

fn copy(n: u8, options: &str) -> String {
    format!("COPY (SELECT {n} AS n, 'a' AS k) TO 's3://b/t' (FORMAT delta, {options})")
}

fn table() -> Bucket {
    let bucket = Bucket::default();
    bucket.run(&copy(1, "PARTITION_BY (k)"));
    bucket
}

/// An engine that calls `hook` before its first commit.
fn before_commit(
    bucket: &Bucket,
    hook: impl Fn() -> Option<Fault> + Send + Sync + 'static,
) -> Engine {
    let is_done = AtomicBool::new(false);
    bucket.engine(move |key| {
        (key.ends_with(".json") && !is_done.swap(true, Ordering::Relaxed)).then(&hook)?
    })
}

fn data_file_count(bucket: &Bucket) -> usize {
    bucket.keys().iter().filter(|key| !key.contains("_delta_log")).count()
}

#[test]
fn a_lost_request_or_response_commits_once() {
    for fault in [Fault::RequestLost, Fault::ResponseLost, Fault::Retried] {
        let bucket = table();
        before_commit(&bucket, move || Some(fault)).query(INSERT).expect("committed");
        assert_eq!(bucket.run(ROWS), "1 2", "{fault:?}");
        assert_eq!(bucket.run("SELECT count(*) FROM history('s3://b/t')"), "2");
    }
}

#[test]
fn data_files_stay_only_if_the_commit_may_still_arrive() {
    for (fault, code, file_count) in [
        (Fault::Denied, ErrorCode::InsufficientPrivilege, 1),
        (Fault::RequestLost, ErrorCode::IoError, 2),
    ] {
        let bucket = table();
        let engine = bucket.engine(move |key| key.ends_with(".json").then_some(fault));
        assert_eq!(engine.query(INSERT).expect_err("fails").code(), code);
        assert_eq!((bucket.run(ROWS), data_file_count(&bucket)), ("1".into(), file_count));
    }
}

/// Runs `ours`, and lets `theirs` take the version that it is about to commit.
fn race(bucket: &Bucket, ours: &str, theirs: &str) -> swath::Result<swath::Answer> {
    let (other, theirs) = (bucket.clone(), theirs.to_string());
    let hook = move || {
        other.run(&theirs);
        None
    };
    before_commit(bucket, hook).query(ours)
}

#[test]
fn the_loser_of_a_race_acts_as_if_it_ran_second() {
    let next = "INSERT INTO 's3://b/t' SELECT max(n) + 1, 'a' FROM 's3://b/t'";
    let new_schema = "COPY (SELECT 7.5 AS n, 'a' AS k) TO 's3://b/t' (OVERWRITE)";
    let batch = copy(2, "APPEND, BATCH 'x'");
    for (ours, theirs, rows, file_count) in [
        (INSERT, INSERT, "1 2 2", 3),
        (next, next, "1 2 3", 3),
        (&copy(5, "OVERWRITE"), INSERT, "5", 3),
        (&copy(5, "REPLACE_PARTITIONS"), INSERT, "5", 3),
        (INSERT, new_schema, "2.0 7.5", 3),
        (&batch, &batch, "1 2", 2),
    ] {
        let bucket = table();
        race(&bucket, ours, theirs).expect(ours);
        assert_eq!(
            (bucket.run(ROWS), data_file_count(&bucket)),
            (rows.into(), file_count),
            "{ours}"
        );
    }
}

#[test]
fn one_of_two_writers_creates_the_table() {
    let bucket = Bucket::default();
    race(&bucket, &copy(2, "APPEND"), &copy(1, "APPEND")).expect("appended");
    assert_eq!(bucket.run(ROWS), "1 2");
    let bucket = Bucket::default();
    let error = race(&bucket, &copy(2, "ERROR"), &copy(1, "ERROR")).expect_err("exists");
    assert_eq!((error.code(), bucket.keys().len()), (ErrorCode::DuplicateFile, 2));
}

#[test]
fn a_failed_checkpoint_is_a_note() {
    let bucket = table();
    let engine = bucket.engine(|key| key.contains("checkpoint").then_some(Fault::Denied));
    let notes: usize =
        (0..10).map(|_| engine.query(INSERT).expect("committed").notes().len()).sum();
    assert_eq!((notes, bucket.run("SELECT count(*) FROM 's3://b/t'")), (1, "11".into()));
}

#[test]
fn a_table_is_found_although_its_name_has_an_extension() {
    let bucket = Bucket::default();
    bucket.run("COPY (SELECT 1 AS n) TO 's3://b/t.parquet' (FORMAT delta)");
    bucket.run("COPY (SELECT 2 AS n) TO 's3://b/t.parquet' (OVERWRITE)");
    bucket.run("COPY (SELECT 3 AS n) TO 's3://b/t.parquet' (APPEND)");
    for options in ["", "(FORMAT parquet, OVERWRITE)"] {
        let sql = format!("COPY (SELECT 4 AS n) TO 's3://b/t.parquet' {options}");
        let error = bucket.engine(|_| None).query(&sql).expect_err(&sql);
        assert!(error.message().contains("Delta"), "{sql}: {error}");
    }
    assert_eq!(bucket.run("FROM delta_scan('s3://b/t.parquet') ORDER BY n"), "2 3");
    bucket.run("COPY (SELECT 5 AS n) TO 's3://b/t.parq.parquet'");
    let objects = bucket.keys().into_iter().filter(|key| !key.contains('/'));
    assert_eq!(objects.collect::<Vec<_>>(), ["t.parq.parquet"]);
}

#[test]
fn maintenance_respects_the_writer_that_takes_its_version() {
    let vacuum = "VACUUM 's3://b/t' RETAIN 0 HOURS FORCE";
    let restore = "RESTORE 's3://b/t' TO VERSION AS OF 0";
    let constrain = "ALTER TABLE 's3://b/t' ADD CONSTRAINT c CHECK (n > 2)";
    for (ours, theirs, succeeds, rows, file_count) in [
        (vacuum, restore, true, "1", 2),
        (restore, vacuum, false, "3", 1),
        (INSERT, vacuum, true, "2 3", 2),
        (INSERT, constrain, false, "3", 2),
        (constrain, INSERT, false, "2 3", 3),
    ] {
        let bucket = table();
        bucket.run(&copy(3, "OVERWRITE"));
        assert_eq!(race(&bucket, ours, theirs).is_ok(), succeeds, "{ours} after {theirs}");
        assert_eq!((bucket.run(ROWS), data_file_count(&bucket)), (rows.into(), file_count));
    }
}

#[test]
fn a_transaction_makes_one_version_and_leaves_no_other_files() {
    let (bucket, raw) = (Bucket::default(), tempfile::tempdir().expect("a directory"));
    std::fs::write(raw.path().join("a.csv"), "a\n1\n").expect("written");
    let changes = format!(
        "BEGIN; COPY INTO 's3://b/t' FROM '{}' (FORMAT delta); UPDATE 's3://b/t' SET a = a + 1",
        raw.path().display()
    );
    bucket.run(&format!("{changes}; ROLLBACK"));
    assert_eq!(bucket.keys(), [""; 0]);
    assert_eq!(bucket.run(&format!("{changes}; COMMIT; FROM 's3://b/t'")), "2");
    assert_eq!(bucket.keys().len(), 2, "{:?}", bucket.keys());
}

const BOTH: &str =
    "SELECT 't', n FROM 's3://b/t' UNION ALL SELECT 'u', n FROM 's3://b/u' ORDER BY ALL";
const MOVE: &str =
    "BEGIN; INSERT INTO 's3://b/u' SELECT n FROM 's3://b/t'; DELETE FROM 's3://b/t'; COMMIT";

/// `t` has the row 1, and `u` has the row 5 in a column with this definition.
fn two_tables(column: &str) -> Bucket {
    let bucket = table();
    bucket.run(&format!("CREATE TABLE 's3://b/u' ({column}) USING delta"));
    bucket.run("INSERT INTO 's3://b/u' VALUES (5)");
    bucket
}

#[test]
fn a_second_table_whose_change_can_conflict_is_refused() {
    let append = "INSERT INTO 's3://b/u' VALUES (6)";
    for (column, level, change) in [
        ("n BIGINT", "", "UPDATE 's3://b/u' SET n = 6"),
        ("n BIGINT", "", "DELETE FROM 's3://b/u'"),
        ("n BIGINT", "", "INSERT INTO 's3://b/u' SELECT n + 1 FROM 's3://b/u'"),
        ("n BIGINT", "", "COPY (SELECT 6 AS n) TO 's3://b/u' (APPEND, BATCH 'x')"),
        ("n BIGINT", "", "ALTER TABLE 's3://b/u' ADD COLUMN m BIGINT"),
        ("n BIGINT", "", "CREATE TABLE 's3://b/v' (n BIGINT) USING delta"),
        ("n BIGINT PRIMARY KEY", "", append),
        ("n BIGINT", "ISOLATION LEVEL SERIALIZABLE", append),
    ] {
        let bucket = two_tables(column);
        let before = bucket.keys();
        let sql = format!("BEGIN {level}; UPDATE 's3://b/t' SET n = 0; {change}; COMMIT");
        let error = bucket.engine(|_| None).query(&sql).expect_err(&sql);
        assert!(error.message().contains("together"), "{sql}: {error}");
        assert_eq!(bucket.keys(), before, "{sql}");
    }
}

#[test]
fn a_move_commits_whole_or_not_at_all_beside_another_writer() {
    for (theirs, they_succeed, rows) in [
        ("UPDATE 's3://b/t' SET n = 9", true, "t 9 u 5"),
        ("UPDATE 's3://b/u' SET n = 9", true, "u 1 u 9"),
        ("INSERT INTO 's3://b/u' VALUES (9)", true, "u 1 u 5 u 9"),
        ("ALTER TABLE 's3://b/u' ADD CONSTRAINT c CHECK (n > 2)", false, "u 1 u 5"),
        ("COPY (SELECT 'x' AS s) TO 's3://b/u' (OVERWRITE)", false, "u 1 u 5"),
    ] {
        let bucket = two_tables("n BIGINT DEFAULT 0");
        let other = bucket.clone();
        let engine = before_commit(&bucket, move || {
            assert_eq!(other.engine(|_| None).query(theirs).is_ok(), they_succeed, "{theirs}");
            None
        });
        assert_eq!(engine.query(MOVE).is_ok(), rows.starts_with('u'), "{theirs}");
        assert_eq!(bucket.run(BOTH), rows, "{theirs}");
    }
}

/// A move that is committed in `t`, and whose version of `u` the store has denied. Then another
/// program changes the `metaData` of `u`.
fn interrupted_move(change: fn(&mut Value)) -> Bucket {
    let bucket = two_tables("n BIGINT");
    let engine = bucket.engine(|key| key.starts_with("u/_delta_log/0").then_some(Fault::Denied));
    let answer = engine.query(MOVE).expect("committed");
    assert!(answer.notes().iter().any(|it| it.message.contains("not yet published")));
    let answer = engine.query("FROM 's3://b/u'").expect("the old version");
    assert!(answer.notes().iter().any(|it| it.message.contains("may lack the changes")));

    let key =
        |version: u8| object_store::path::Path::from(format!("u/_delta_log/{version:020}.json"));
    let read = async { bucket.0.get(&key(0)).await?.bytes().await };
    let first = read.now_or_never().expect("in memory").expect("a version");
    let mut actions = serde_json::Deserializer::from_slice(&first).into_iter::<Value>().flatten();
    let mut action = actions.find(|it| it.get("metaData").is_some()).expect("a definition");
    change(&mut action["metaData"]);
    let commit = format!("{{\"commitInfo\":{{\"operation\":\"OTHER\"}}}}\n{action}");
    bucket.0.put(&key(2), commit.into()).now_or_never().expect("in memory").expect("stored");
    bucket
}

#[test]
fn a_pending_append_follows_a_compatible_definition() {
    let bucket = interrupted_move(|metadata| metadata["configuration"]["owner"] = "other".into());
    assert_eq!(bucket.run(BOTH), "u 1 u 5");
}

#[test]
fn the_next_reader_learns_of_a_refused_version() {
    for sql in ["FROM 's3://b/u'", "INSERT INTO 's3://b/u' VALUES (8)"] {
        let bucket = interrupted_move(|metadata| {
            let schema = metadata["schemaString"].as_str().expect("a schema");
            metadata["schemaString"] = schema.replace("\"n\"", "\"m\"").into();
        });
        let error = bucket.engine(|_| None).query(sql).expect_err(sql);
        assert!(error.message().contains("only the changes to s3://b/t"), "{error}");
        bucket.run(sql);
    }
}
