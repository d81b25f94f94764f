//! Delta commits whose request fails, or that lose the race for a version.

use std::sync::atomic::{AtomicBool, Ordering};

use futures::FutureExt;
use object_store::ObjectStoreExt;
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

/// A transaction that is committed in `t`, and whose version of `u` the store has denied. Then
/// another program gives `u` a version with this action.
fn interrupted_commit(action: &str) -> Bucket {
    let bucket = table();
    bucket.run("CREATE TABLE 's3://b/u' (n BIGINT PRIMARY KEY) USING delta");
    let engine = bucket.engine(|key| key.starts_with("u/_delta_log/0").then_some(Fault::Denied));
    let sql = format!("BEGIN; {INSERT}; INSERT INTO 's3://b/u' VALUES (7); COMMIT");
    let error = engine.query(&sql).expect_err("denied");
    assert!(error.message().contains("committed, but not yet published"), "{error}");
    let answer = engine.query("FROM 's3://b/u'").expect("the old version");
    assert!(answer.notes().iter().any(|it| it.message.contains("may lack the changes")));
    let commit = format!("{{\"commitInfo\":{{\"operation\":\"OTHER\"}}}}\n{action}");
    let key = format!("u/_delta_log/{:020}.json", 1).into();
    bucket.0.put(&key, commit.into()).now_or_never().expect("in memory").expect("stored");
    bucket
}

#[test]
fn a_pending_version_follows_one_without_data() {
    assert_eq!(interrupted_commit("").run("FROM 's3://b/u'"), "7");
}

#[test]
fn the_next_reader_learns_of_a_refused_version() {
    for sql in ["FROM 's3://b/u'", "INSERT INTO 's3://b/u' VALUES (8)"] {
        let bucket = interrupted_commit(r#"{"remove":{"path":"a.parquet","dataChange":true}}"#);
        let error = bucket.engine(|_| None).query(sql).expect_err(sql);
        assert!(error.message().contains("only the changes to s3://b/t"), "{error}");
        bucket.run(sql);
    }
}
