//! What the sessions of an engine share through a catalog in memory. `tables/isolation.rs` has its
//! transactions.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use swath::{Engine, ErrorCode, Session};

use crate::tables::transactions::{code, run};

fn engine() -> Engine {
    Engine::builder().threads(2).memory_catalog().build().expect("opens")
}

fn register_number(session: &Session, name: &str, number: i64) -> swath::Result<()> {
    let rows = session.query(&format!("SELECT {number} AS n"))?;
    session.register_batches(name, rows.batches().to_vec())
}

#[test]
fn threads_insert_into_one_table() {
    let engine = engine();
    thread::scope(|scope| {
        for worker in 0..3 {
            let session = engine.session();
            scope.spawn(move || {
                run(&session, "CREATE TABLE IF NOT EXISTS log (id SERIAL, worker INT)");
                for _ in 0..12 {
                    run(&session, &format!("INSERT INTO log (worker) VALUES ({worker})"));
                }
            });
        }
    });
    let counts = "SELECT count(*), count(DISTINCT id), sum(worker) FROM log";
    assert_eq!(run(&engine.session(), counts), "36,36,36");
    assert_eq!(code(&self::engine().session(), "FROM log"), ErrorCode::UndefinedTable);
}

#[test]
fn no_statement_misses_a_registration_that_is_being_replaced() {
    let engine = engine();
    let shared = engine.shared().expect("a catalog");
    let register = |number: i64| {
        register_number(&shared, "latest", number).expect("a table");
        shared.register_function("version_of", move |_: i64| number).expect("a function");
    };
    register(0);
    let is_done = AtomicBool::new(false);
    thread::scope(|scope| {
        let reader = scope.spawn(|| {
            let session = engine.session();
            let sql = "SELECT a.n = b.n AND version_of(a.n) >= 0 FROM latest a, latest b";
            while !is_done.load(Ordering::Relaxed) {
                assert_eq!(run(&session, sql), "true");
            }
            run(&session, "SELECT n, version_of(n) FROM latest")
        });
        (1..=200).for_each(register);
        is_done.store(true, Ordering::Relaxed);
        assert_eq!(reader.join().expect("no failure"), "200,200");
    });
}

#[test]
fn own_registrations_hide_shared_ones() {
    let engine = engine();
    let shared = engine.shared().expect("a catalog");
    let session = engine.session();
    let sql = "SELECT n, f(0) FROM t";
    register_number(&shared, "t", 1).expect("a table");
    shared.register_function("f", |_: i64| 1_i64).expect("a function");
    assert_eq!(run(&session, sql), "1,1");
    assert_eq!(session.table_names(), ["t"]);

    register_number(&session, "t", 2).expect("a table");
    session.register_function("f", |_: i64| 2_i64).expect("a function");
    shared.register_function("f", |_: i64| 3_i64).expect("a function");
    assert_eq!(run(&session, sql), "2,2");
    assert_eq!(run(&engine.session(), sql), "1,3");

    session.deregister("t");
    session.deregister_function("f").expect("removed");
    assert_eq!(run(&session, sql), "1,3");
    shared.deregister("t");
    shared.deregister_function("f").expect("removed");
    assert_eq!(code(&session, "FROM t"), ErrorCode::UndefinedTable);
    assert_eq!(code(&session, "SELECT f(0)"), ErrorCode::UndefinedFunction);
}

#[test]
fn sql_cannot_change_a_shared_provider() {
    let engine = engine();
    let shared = engine.shared().expect("a catalog");
    register_number(&shared, "t", 1).expect("a table");
    let session = engine.session();
    for sql in [
        "INSERT INTO t VALUES (2)",
        "UPDATE t SET n = 2",
        "TRUNCATE t",
        "DROP TABLE t",
        "ALTER TABLE t ADD COLUMN m INT",
        "ALTER TABLE t RENAME TO u",
        "CREATE OR REPLACE TABLE t AS SELECT 2 AS n",
        "CREATE OR REPLACE VIEW t AS SELECT 2 AS n",
    ] {
        assert_eq!(code(&session, sql), ErrorCode::FeatureNotSupported, "{sql}");
    }
    assert_eq!(run(&session, "CREATE TABLE IF NOT EXISTS t (m INT); FROM t"), "1");
    assert_eq!(run(&session, "CREATE TEMP TABLE t AS SELECT 2 AS n; FROM t"), "2");
    assert_eq!(run(&session, "DROP TABLE t; CREATE TABLE stored AS FROM t; FROM stored"), "1");

    let taken = register_number(&shared, "stored", 3).expect_err("a table of the catalog");
    assert_eq!(taken.code(), ErrorCode::DuplicateObject);
    assert!(Engine::open().expect("opens").shared().is_err());
}

#[test]
fn a_stream_and_a_view_outlast_changes_of_their_table() {
    let engine = engine();
    let session = engine.session();
    run(&session, "CREATE TABLE t AS FROM range(100000) t(n)");
    run(&session, "CREATE MATERIALIZED VIEW total AS SELECT sum(n) FROM t");
    let stream = engine.query_stream("FROM t").expect("a stream");
    assert_eq!(run(&session, "UPDATE t SET n = 1; FROM total"), "100000");
    assert_eq!(run(&session, "UPDATE t SET n = 2; FROM total"), "200000");
    run(&session, "DROP VIEW total; DROP TABLE t");
    assert_eq!(stream.collect_all().expect("the old rows").row_count(), 100_000);
}

#[test]
fn a_transaction_commits_to_memory_and_to_files_or_to_neither() {
    let directory = tempfile::tempdir().expect("a directory");
    let lake = format!("'{}/lake/'", directory.path().display());
    let engine = engine();
    let [session, other] = [(); 2].map(|()| engine.session());
    run(&session, &format!("CREATE TABLE t AS SELECT 1 AS n; COPY t TO {lake}"));
    let change = format!("BEGIN; UPDATE t SET n = n + 1; UPDATE {lake} SET n = n + 1");
    let both = format!("FROM t, {lake} files");

    run(&session, &change);
    assert_eq!(run(&other, &both), "1,1");
    run(&session, "COMMIT");
    assert_eq!(run(&other, &both), "2,2");
    for (conflict, expected) in [(lake.as_str(), "2,7"), ("t", "7,7")] {
        run(&session, &change);
        run(&other, &format!("UPDATE {conflict} SET n = 7"));
        assert_eq!(code(&session, "COMMIT"), ErrorCode::SerializationFailure);
        assert_eq!(run(&other, &both), expected);
    }
}
