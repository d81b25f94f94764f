//! What stops a statement, and transactions that threads share.

use std::io::Read;
use std::net::TcpListener;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Mutex, Once};
use std::thread;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use swath::{
    Answer, Engine, ErrorCode, Handle, NoteKind, Params, Result, Session, TransactionStatus,
};

/// Only a test that fails waits this long.
const PATIENCE: Duration = Duration::from_secs(60);

/// A session with an empty table of each kind, and a function `held` that waits for the test.
struct Fixture {
    session: Session,
    tables: Vec<String>,
    calls: Receiver<()>,
    releases: Sender<()>,
    _directory: tempfile::TempDir,
}

impl Fixture {
    fn new() -> Result<Self> {
        let directory = tempfile::tempdir().expect("a directory");
        let engine = Engine::builder().threads(2).thread_pools(2);
        let session = engine.catalog(directory.path().join("catalog")).build()?.session();
        let ((called, calls), (releases, released)) = (channel(), channel::<()>());
        let released = Mutex::new(released);
        session.register_volatile_function("held", move |value: i64| {
            let _ = called.send(());
            let _ = released.lock().expect("no panic").recv_timeout(PATIENCE);
            value
        })?;
        let files = format!("'{}/files/'", directory.path().display());
        session.query(&format!(
            "CREATE TEMP TABLE m (a BIGINT); CREATE TABLE c (a BIGINT); CREATE TABLE {files} (a BIGINT)"
        ))?;
        let tables = vec!["m".to_string(), "c".to_string(), files];
        Ok(Fixture { session, tables, calls, releases, _directory: directory })
    }

    /// Returns when the INSERT is inside `held`.
    fn start_insert(&self, table: &str) -> (BoxFuture<'static, Result<()>>, Handle) {
        let started = start(&self.session, &format!("INSERT INTO {table} SELECT held(1)"));
        self.calls.recv_timeout(PATIENCE).expect("a call");
        started
    }

    fn release(&self, handle: &Handle) {
        self.releases.send(()).expect("a function");
        pollster::block_on(handle.wait_for_tasks());
    }

    fn count(&self, table: &str) -> Result<i64> {
        self.session.query(&format!("SELECT count(*) FROM {table}"))?.scalar()
    }
}

/// Starts a statement that cannot end yet.
fn start(session: &Session, sql: &str) -> (BoxFuture<'static, Result<()>>, Handle) {
    let (session, sql, handle) = (session.clone(), sql.to_string(), Handle::default());
    let cancel = handle.clone();
    let run =
        async move { session.query_stream_async(&sql, &Params::new(), &cancel).await.map(drop) };
    let mut future = run.boxed();
    assert!((&mut future).now_or_never().is_none());
    (future, handle)
}

#[test]
fn a_dropped_write_changes_nothing_and_fails_its_transaction() -> Result<()> {
    let fixture = Fixture::new()?;
    for table in &fixture.tables {
        for status in [TransactionStatus::Idle, TransactionStatus::Failed] {
            let begin = || fixture.session.transaction();
            let transaction = (status == TransactionStatus::Failed).then(begin).transpose()?;
            let (insert, handle) = fixture.start_insert(table);
            drop(insert);
            assert_eq!(fixture.session.transaction_status(), status);
            drop(transaction);
            fixture.release(&handle);
            assert_eq!(fixture.count(table)?, 0, "{table}");
        }
    }
    Ok(())
}

#[test]
fn a_rollback_stops_a_running_write_and_a_commit_waits_for_it() -> Result<()> {
    let fixture = Fixture::new()?;
    let session = &fixture.session;
    for table in &fixture.tables {
        for rollback in ["ROLLBACK; BEGIN", "ROLLBACK TO s"] {
            session.query("BEGIN; SAVEPOINT s")?;
            let (insert, handle) = fixture.start_insert(table);
            session.query(rollback)?;
            let error = pollster::block_on(insert).expect_err("stopped");
            assert_eq!(error.code(), ErrorCode::NoActiveTransaction, "{error}");
            fixture.release(&handle);
            session.query("COMMIT")?;
            assert_eq!(fixture.count(table)?, 0, "{table}: {rollback}");
        }
        session.query("BEGIN")?;
        let (insert, handle) = fixture.start_insert(table);
        let (commit, _) = start(session, "COMMIT");
        fixture.release(&handle);
        pollster::block_on(futures::future::try_join(insert, commit))?;
        assert_eq!(fixture.count(table)?, 1, "{table}");
    }
    Ok(())
}

#[test]
fn a_handle_keeps_no_task_of_a_stopped_statement_alive() -> Result<()> {
    let engine = Engine::builder().threads(2).build()?;
    let endless = "(SELECT sum(tick(x)) AS n FROM range(1000000000000) r(x))";
    for sql in [
        format!("FROM {endless}"),
        format!("FROM {endless}, range(3)"),
        format!("FROM {endless} JOIN range(3) s(y) ON n = y"),
        format!("FROM {endless} JOIN range(3) s(y) ON n < y"),
        format!("FROM range(3) s(y) WHERE y > {endless}"),
        format!("WITH c AS MATERIALIZED {endless} FROM c UNION ALL FROM c"),
        format!("SET VARIABLE v = (SELECT n FROM {endless}, range(1))"),
        format!("CREATE TABLE t AS FROM {endless}, range(3)"),
        format!("EXPLAIN ANALYZE FROM {endless}, range(3)"),
    ] {
        let (session, (called, calls)) = (engine.session(), channel());
        let first = Once::new();
        session.register_volatile_function("tick", move |x: i64| {
            first.call_once(|| called.send(()).expect("a test"));
            x % 7
        })?;
        let (query, handle) = start(&session, &sql);
        calls.recv_timeout(PATIENCE).expect("a call");
        drop((query, session));
        // The channel closes when the last task has dropped the function.
        let ended = calls.recv_timeout(PATIENCE);
        assert_eq!(ended, Err(RecvTimeoutError::Disconnected), "{sql}");
        assert!(handle.progress().is_some() || sql.starts_with("EXPLAIN"), "{sql}");
    }
    Ok(())
}

#[test]
fn a_dropped_query_closes_its_request() -> Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let sql = format!("FROM 'http://{}/a.csv'", listener.local_addr().expect("an address"));
    let engine = Engine::builder().object_store_option("swath_store_timeout", "1h").build()?;
    let (query, _) = start(&engine.session(), &sql);
    let (mut connection, _) = listener.accept().expect("a request");
    connection.set_read_timeout(Some(PATIENCE)).expect("a timeout");
    connection.read_exact(&mut [0]).expect("a request");
    drop(query);
    connection.read_to_end(&mut Vec::new()).expect("closed");
    Ok(())
}

#[test]
fn a_guard_ends_only_its_own_transaction() -> Result<()> {
    let fixture = Fixture::new()?;
    let session = &fixture.session;
    let insert = || -> Result<swath::Transaction> {
        let transaction = session.transaction()?;
        transaction.query("INSERT INTO c VALUES (1)")?;
        Ok(transaction)
    };
    drop(insert()?);
    insert()?.rollback()?;
    let transaction = insert()?;
    assert_eq!(insert().expect_err("nested").code(), ErrorCode::ActiveTransaction);
    transaction.commit()?;
    assert_eq!(fixture.count("c")?, 1);

    let outdated = insert()?;
    session.query("ROLLBACK; BEGIN")?;
    assert_eq!(outdated.commit().expect_err("ended").code(), ErrorCode::NoActiveTransaction);
    assert_eq!(session.transaction_status(), TransactionStatus::Unchanged);
    Ok(())
}

#[test]
fn only_a_write_in_the_transaction_of_another_thread_gets_a_note() -> Result<()> {
    const INSERT: &str = "INSERT INTO t VALUES (1)";
    fn is_noted(run: impl FnOnce() -> Result<Answer> + Send) -> bool {
        let answer = thread::scope(|scope| scope.spawn(run).join()).expect("no panic");
        answer.expect("a result").notes().iter().any(|it| it.kind == NoteKind::SharedTransaction)
    }
    let session = Engine::open()?.session();
    let run_async = |sql: &str| pollster::block_on(session.query_async(sql, &Params::new()));
    session.query("CREATE TABLE t (a INT)")?;

    let transaction = session.transaction()?;
    assert!(session.query(INSERT)?.notes().is_empty());
    assert!(is_noted(|| session.query(INSERT)));
    assert!(is_noted(|| session.query(&format!("{INSERT}; FROM t"))));
    assert!(!is_noted(|| session.query("FROM t")));
    assert!(!is_noted(|| transaction.query(INSERT)));
    assert!(!is_noted(|| run_async(INSERT)));
    assert!(!is_noted(|| {
        let (runtime, session) =
            (tokio::runtime::Runtime::new().expect("threads"), session.clone());
        runtime.block_on(runtime.spawn(async move { session.query(INSERT) })).expect("no panic")
    }));
    drop(transaction);
    assert!(!is_noted(|| session.query(INSERT)));

    run_async("BEGIN")?;
    assert!(!is_noted(|| session.query(INSERT)));
    Ok(())
}
