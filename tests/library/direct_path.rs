//! Small statements end on the thread of their caller, within all limits.

use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use futures::FutureExt;
use swath::{Answer, Engine, EngineBuilder, ErrorCode, Handle, Params, Result, Session};

use crate::allocator::count_allocations;
use crate::slt::rows;

const LOOKUP: &str = "SELECT name FROM t WHERE id = 77";
/// It would run for hours.
const ENDLESS: &str = "SELECT max(a.id * b.id + c.id) FROM t a, t b, t c";

fn open(builder: EngineBuilder) -> Session {
    let session = builder.threads(2).build().expect("an engine").session();
    let tables = "CREATE TABLE t AS SELECT i AS id, 'user-' || i AS name FROM range(20000) r(i);
        CREATE TABLE k (id BIGINT PRIMARY KEY, n INT); CREATE TABLE log (id BIGINT, name TEXT)";
    session.query(tables).expect("tables");
    session
}

/// The outcome of a statement, which must not wait for another thread.
#[track_caller]
fn run_here(session: &Session, sql: &str) -> Answer {
    let outcome = session.query_async(sql, &Params::new()).now_or_never();
    outcome.unwrap_or_else(|| panic!("{sql} has left the direct path")).expect(sql)
}

/// Joins, sorts and aggregates are not among them, because they yield if the machine is busy.
#[test]
fn each_kind_of_small_statement_ends_at_its_first_poll() {
    let session = open(Engine::builder());
    let definitions = "PREPARE p AS SELECT name FROM t WHERE id = $1;
        CREATE VIEW v AS SELECT id, upper(name) AS name FROM t; CREATE VIEW w AS FROM v WHERE id < 9";
    session.query(definitions).expect("definitions");
    for (sql, expected) in [
        ("SELECT 1 + 1, upper('a')", "2 A"),
        (LOOKUP, "user-77"),
        ("EXECUTE p(5)", "user-5"),
        ("SELECT name FROM w WHERE id > 7", "USER-8"),
        ("INSERT INTO k VALUES (1, 10), (2, 20)", "2"),
        ("UPDATE k SET n = n + 1 WHERE id = 2 RETURNING n", "21"),
        ("DELETE FROM t WHERE id = 77", "1"),
        (LOOKUP, ""),
    ] {
        assert_eq!(rows(&run_here(&session, sql)).concat().join(" "), expected, "{sql}");
    }
}

#[test]
fn a_small_table_of_a_catalog_in_memory_is_read_here_from_the_third_time_on() -> Result<()> {
    let session = Engine::open()?.session();
    session.open_memory_catalog()?;
    session.query("CREATE TABLE t AS SELECT i AS id, 'user-' || i AS name FROM range(100) r(i)")?;
    session.query(LOOKUP)?;
    session.query(LOOKUP)?;
    assert_eq!(rows(&run_here(&session, LOOKUP)).concat(), ["user-77"]);
    Ok(())
}

/// The bounds are a fifth above the counts, so that a regression fails without a clock.
#[test]
fn small_statements_allocate_little() {
    let session = open(Engine::builder());
    let mut excess = Vec::new();
    for (sql, count_max) in
        [("SELECT 42", 320), (LOOKUP, 3750), ("INSERT INTO log VALUES (1, 'a')", 900)]
    {
        let run = || drop(run_here(&session, sql));
        run();
        let count = count_allocations(run);
        excess.extend((count > count_max).then(|| format!("{sql}: {count} > {count_max}")));
    }
    assert!(excess.is_empty(), "{excess:#?}");
}

#[test]
fn the_caller_may_have_a_small_stack_or_a_runtime_of_one_thread() {
    let session = open(Engine::builder());
    let deep = format!("SELECT {}id{} FROM t WHERE id = 7", "abs(".repeat(60), ")".repeat(60));
    let chain = format!("SELECT id{} FROM t WHERE id = 7", " + 0".repeat(120));
    let work = move || {
        let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
        for (sql, expected) in [(&*deep, 7), (&chain, 7), ("DELETE FROM t WHERE id < 7", 7)] {
            let answer = runtime.block_on(session.query_async(sql, &Params::new()));
            assert_eq!(answer.and_then(|it| it.scalar::<i64>()).expect(sql), expected);
        }
    };
    let caller = thread::Builder::new().stack_size(512 << 10).spawn(work).expect("a thread");
    caller.join().expect("no panic");
}

#[test]
fn the_functions_of_a_program_never_run_on_its_thread() -> Result<()> {
    let (session, threads) = (open(Engine::builder()), Arc::new(Mutex::new(Vec::new())));
    for name in ["seen", "abs"] {
        let threads = Arc::clone(&threads);
        session.register_function(name, move |value: i64| {
            threads.lock().expect("no panic").push(thread::current().id());
            value
        })?;
    }
    session.query(
        "CREATE MACRO hidden(x) AS seen(x); CREATE VIEW v AS SELECT seen(id) FROM t WHERE id = 1;
         CREATE TABLE checked (id BIGINT CHECK (seen(id) > 0));
         PREPARE p AS SELECT seen($1)",
    )?;
    let inserts = "INSERT INTO checked VALUES (1)";
    for sql in
        ["SELECT seen(1)", "SELECT abs(1)", "SELECT hidden(1)", "FROM v", "EXECUTE p(1)", inserts]
    {
        session.query(sql)?;
        let seen = std::mem::take(&mut *threads.lock().expect("no panic"));
        assert!(!seen.is_empty() && !seen.contains(&thread::current().id()), "{sql}");
    }
    Ok(())
}

#[test]
fn a_change_that_moves_to_the_pool_takes_effect_once() -> Result<()> {
    let session = open(Engine::builder());
    session.query(
        "CREATE SEQUENCE s; CREATE TABLE numbered (id BIGINT DEFAULT nextval('s') PRIMARY KEY, n INT);
         INSERT INTO numbered VALUES (DEFAULT, 1); INSERT INTO numbered (n) VALUES (2);
         INSERT INTO k SELECT id, 0 FROM t;
         INSERT INTO k SELECT id + 19990, 1 FROM t WHERE id < 500 ON CONFLICT DO UPDATE SET n = k.n + 1",
    )?;
    assert_eq!(rows(&session.query("SELECT id FROM numbered")?).concat(), ["1", "2"]);
    assert_eq!(rows(&session.query("SELECT count(*), sum(n) FROM k")?).concat(), ["20490", "500"]);
    Ok(())
}

#[test]
fn a_short_statement_with_much_work_can_be_stopped() {
    let change = format!("INSERT INTO log (id) {ENDLESS}");
    let session = open(Engine::builder().timeout(Duration::from_secs(2)));
    let timed_out = session.query(ENDLESS).expect_err("a timeout");
    assert_eq!(timed_out.message(), "statement timed out");
    for sql in [ENDLESS, &change] {
        let (params, handle) = (Params::new(), Handle::default());
        let mut started = Box::pin(session.query_stream_async(sql, &params, &handle));
        assert!(started.as_mut().now_or_never().is_none(), "{sql}");
        handle.cancel();
        let error = pollster::block_on(started).expect_err("canceled");
        assert_eq!(error.code(), ErrorCode::QueryCanceled, "{sql}");
    }
}

#[test]
fn a_canceled_handle_stops_a_small_statement() -> Result<()> {
    let (session, handle) = (open(Engine::builder()), Handle::default());
    handle.cancel();
    for sql in [LOOKUP, "INSERT INTO log VALUES (1, 'a')"] {
        let error = session.query_stream(sql, &Params::new(), &handle).expect_err("canceled");
        assert_eq!(error.code(), ErrorCode::QueryCanceled, "{sql}");
    }
    assert_eq!(session.query("FROM log")?.row_count(), 0);
    Ok(())
}

#[test]
fn the_memory_limit_holds() -> Result<()> {
    let session = open(Engine::builder().memory("20MB")?);
    let params = swath::positional_params!["x".repeat(100_000)];
    let error = session.query_with("SELECT max(name || ?) FROM t", &params).expect_err("too large");
    assert_eq!(error.code(), ErrorCode::OutOfMemory, "{error}");

    // Each unread result has all of its rows.
    let unread = (0..200).map(|_| {
        let sql = "SELECT id + 1, id + 2 FROM t";
        let mut stream = session.query_stream(sql, &Params::new(), &Handle::default())?;
        stream.reserve_memory().map(|()| stream)
    });
    let error = unread.collect::<Result<Vec<_>>>().expect_err("too many");
    assert_eq!(error.code(), ErrorCode::OutOfMemory, "{error}");
    Ok(())
}
