//! Parallel phases return the same rows in the same order as a single thread, and many threads need
//! no more memory than two.

use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

use swath::{Engine, EngineBuilder, Session};

use crate::rounds::some_of;
use crate::slt::rows;

/// Enough rows that every phase runs in parallel. `k` is unique, and `few` has ties and NULLs.
const INPUT: &str =
    "(SELECT i * 7919 % 200003 AS k, nullif(i % 1009, 5) AS few, 'value ' || i * 31 % 150001 AS s
    FROM range(200000) r(i))";

fn open(builder: EngineBuilder) -> Session {
    builder.build().expect("an engine").session()
}

fn query(session: &Session, sql: &str) -> Vec<Vec<String>> {
    rows(&session.query(sql).unwrap_or_else(|error| panic!("{sql}: {error}")))
}

#[test]
fn parallel_phases_agree_with_the_plain_plan() {
    let plain = open(Engine::builder().threads(1).plain_plans(true));
    let sessions = [3, 64].map(|count| open(Engine::builder().threads(count)));
    for sql in [
        "SELECT count(DISTINCT k), count(DISTINCT s), count(DISTINCT few), count(DISTINCT (few, k % 3)) FROM t",
        "SELECT count(*), sum(a.few * b.k) FROM t a JOIN t b ON a.k = b.k + 1",
        "SELECT count(*), sum(a.few * b.k) FROM t a JOIN t b USING (s)",
        "SELECT count(*), sum(b.k) FROM t a ASOF JOIN t b ON a.few = b.few AND a.k > b.k",
        "SELECT sum(n * (k % 97)) FROM (SELECT k, row_number() OVER (ORDER BY few DESC, k) AS n FROM t)",
    ] {
        let sql = format!("WITH t AS NOT MATERIALIZED {INPUT} {sql}");
        let expected = query(&plain, &sql);
        for session in some_of(&sessions) {
            assert_eq!(query(session, &sql), expected, "{sql}");
        }
    }
}

#[test]
fn tasks_that_share_a_row_group_return_each_row_once() {
    let directory = tempfile::tempdir().expect("a directory");
    let one = open(Engine::builder().threads(1));
    for (name, group_rows) in [("one", 60_000), ("several", 7_000)] {
        let file = format!("'{}/{name}.parquet'", directory.path().display());
        let rows = format!("SELECT *, sha1(s) FROM {INPUT} LIMIT 60000");
        query(&one, &format!("COPY ({rows}) TO {file} (ROW_GROUP_SIZE {group_rows})"));
        for sql in some_of([
            "SELECT k, file_row_number FROM # WHERE md5(s) LIKE '0%'",
            "SELECT few, regexp_replace(s, '1+', '') FROM #",
            "SELECT k FROM # WHERE s LIKE '%77%'",
            "SELECT count(*), sum(file_row_number), max(md5(s)) FROM # WHERE few > 9",
            "SELECT count(*), sum(k), count(DISTINCT s) FROM # WHERE file_row_number > 45000",
            "SELECT first(k), last(k), count(*) FROM # WHERE md5(s) LIKE '0%'",
        ]) {
            // An engine caches the columns that it reads again, once the file is old enough.
            let many = open(Engine::builder().threads(7));
            let sql = sql.replace('#', &file);
            assert!(query(&many, &sql) == query(&one, &sql), "{sql}");
        }
    }
}

#[test]
fn two_tasks_compute_the_rows_of_one_row_group_at_once() {
    let directory = tempfile::tempdir().expect("a directory");
    let session = open(Engine::builder().threads(4));
    let file = format!("'{}/one.parquet'", directory.path().display());
    query(&session, &format!("COPY {INPUT} TO {file} (ROW_GROUP_SIZE 200000)"));
    query(&session, "SET swath.small_plan_bytes = 0");
    // The first call returns only when another task has made the second.
    let arrivals = Arc::new((Mutex::new(0), Condvar::new()));
    let meet = move |_: i64| {
        let (count, changed) = arrivals.as_ref();
        let mut count = count.lock().expect("a lock");
        *count += 1;
        changed.notify_all();
        let waited = changed.wait_timeout_while(count, Duration::from_secs(60), |count| *count < 2);
        !waited.expect("a lock").1.timed_out()
    };
    session.register_function("meet", meet).expect("a free name");
    assert_eq!(query(&session, &format!("SELECT bool_and(meet(k)) FROM {file}")), [["true"]]);
}

#[test]
fn the_partition_count_is_fitted_to_the_memory_limit() {
    let sql = format!("EXPLAIN SELECT few, count(*) FROM {INPUT} GROUP BY few");
    for (memory, expected) in [("20MB", "2 tasks"), ("200MB", "5 tasks"), ("4GB", "64 tasks")] {
        let session = open(Engine::builder().threads(64).memory(memory).expect("a size"));
        let plan = query(&session, &sql).concat().concat();
        assert!(plan.contains(expected), "{memory}: {plan}");
    }
}
