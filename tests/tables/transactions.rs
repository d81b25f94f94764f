//! Transactions: every kind of change is rolled back or committed, in memory and in a catalog, and
//! concurrent transactions lose no update.

use std::path::Path;

use swath::{Engine, ErrorCode, Session, TransactionStatus};

use crate::rounds::some_of;
use crate::slt::rows;

const SETUP: &str = "CREATE TABLE t (id INT PRIMARY KEY, n INT CHECK (n >= 0));
    INSERT INTO t VALUES (1, 0), (2, 10);
    CREATE TABLE log (n INT); INSERT INTO log VALUES (1);
    CREATE VIEW v AS SELECT sum(n) AS total FROM log;
    CREATE MACRO m() AS 1; CREATE SEQUENCE q;
    CREATE SCHEMA s; CREATE TABLE s.u AS SELECT 1 AS a;
    CREATE TEMP TABLE scratch AS SELECT 1 AS a";

const CHANGES: &[&str] = &[
    "INSERT INTO t VALUES (3, 5)",
    "INSERT INTO t VALUES (1, 7) ON CONFLICT DO UPDATE SET n = excluded.n",
    "UPDATE t SET n = n + 1",
    "DELETE FROM t WHERE id = 1",
    "MERGE INTO t USING (SELECT 2 AS id) x USING (id) WHEN MATCHED THEN DELETE",
    "TRUNCATE t",
    "COPY INTO log FROM '{dir}/new.csv'",
    "INSERT INTO scratch VALUES (2)",
    "CREATE TABLE other AS FROM t",
    "CREATE TABLE other (id SERIAL, a INT); INSERT INTO other (a) VALUES (1)",
    "CREATE OR REPLACE TABLE t AS SELECT 'x' AS id",
    "CREATE TEMP TABLE t AS SELECT 7 AS hidden",
    "ALTER TABLE t ADD COLUMN c INT DEFAULT 4",
    "ALTER TABLE t RENAME TO renamed",
    "COMMENT ON TABLE t IS 'text'",
    "DROP TABLE t",
    "DROP TABLE t; CREATE VIEW t AS SELECT 1 AS a",
    "DROP VIEW v",
    "CREATE OR REPLACE VIEW v AS SELECT 0 AS total",
    "ALTER VIEW v RENAME TO w",
    "CREATE OR REPLACE MACRO m() AS 2",
    "DROP MACRO m",
    "DROP SEQUENCE q",
    "CREATE SEQUENCE r; INSERT INTO log SELECT nextval('r') FROM range(2)",
    "CREATE SCHEMA z; CREATE TABLE z.a AS SELECT 1 AS a",
    "DROP SCHEMA s CASCADE",
];

const STATE: &[&str] = &[
    "SELECT table_schema, table_name FROM information_schema.tables WHERE table_schema <> 'information_schema'",
    "SELECT schema_name FROM information_schema.schemata",
    "SELECT sequence_name FROM duckdb_sequences()",
    "SELECT comment FROM duckdb_tables()",
    "SELECT m()",
    "FROM t",
    "FROM log",
    "FROM v",
    "FROM s.u",
    "FROM scratch",
];

pub(crate) fn open(catalog: Option<&Path>) -> Session {
    let builder = Engine::builder().threads(2);
    let builder = match catalog {
        Some(directory) => builder.catalog(directory),
        None => builder,
    };
    builder.build().expect("an engine").session()
}

pub(crate) fn run(session: &Session, sql: &str) -> String {
    let mut rows = rows(&session.query(sql).unwrap_or_else(|error| panic!("{sql}: {error}")));
    rows.sort();
    Vec::from_iter(rows.iter().map(|row| row.join(","))).join("/")
}

pub(crate) fn code(session: &Session, sql: &str) -> ErrorCode {
    session.query(sql).map(drop).expect_err(sql).code()
}

fn state(session: &Session) -> Vec<Option<String>> {
    STATE.iter().map(|sql| session.query(sql).is_ok().then(|| run(session, sql))).collect()
}

/// A session with the objects of [`SETUP`], and its directory.
fn prepare(has_catalog: bool) -> (Session, tempfile::TempDir) {
    let dir = tempfile::tempdir().expect("a directory");
    std::fs::write(dir.path().join("new.csv"), "n\n8\n").expect("written");
    let session = open(has_catalog.then(|| dir.path().join("catalog")).as_deref());
    run(&session, SETUP);
    (session, dir)
}

fn count_data_files(dir: &Path) -> usize {
    std::fs::read_dir(dir.join("catalog/data")).map_or(0, Iterator::count)
}

fn check_each_change(has_catalog: bool) {
    for change in some_of(CHANGES) {
        let (session, dir) = prepare(has_catalog);
        let change = &change.replace("{dir}", &dir.path().display().to_string());
        let reader = has_catalog.then(|| open(Some(&dir.path().join("catalog"))));
        let (before, seen) = (state(&session), reader.as_ref().map(state));
        let file_count = count_data_files(dir.path());

        run(&session, &format!("BEGIN; {change}"));
        let changed = state(&session);
        assert_ne!(changed, before, "{change}");
        assert_eq!(reader.as_ref().map(state), seen, "{change}");
        run(&session, "ROLLBACK");
        assert_eq!(state(&session), before, "{change}");
        assert_eq!(count_data_files(dir.path()), file_count, "{change}");

        run(&session, &format!("BEGIN; SAVEPOINT a; {change}; ROLLBACK TO a"));
        assert_eq!(state(&session), before, "{change}");
        run(&session, &format!("{change}; RELEASE a; COMMIT"));
        assert_eq!(state(&session), changed, "{change}");

        let (plain, other) = prepare(has_catalog);
        run(&plain, change);
        assert_eq!(state(&plain), changed, "{change}");
        let stored = has_catalog.then(|| state(&open(Some(&other.path().join("catalog")))));
        assert_eq!(reader.as_ref().map(state), stored, "{change}");
    }
}

#[test]
fn each_change_in_memory_is_rolled_back_or_committed() {
    check_each_change(false);
}

#[test]
fn each_change_to_a_catalog_is_rolled_back_or_committed() {
    check_each_change(true);
}

#[test]
fn a_failed_write_fails_the_transaction_and_a_failed_query_does_not() {
    for has_catalog in [false, true] {
        let (session, _dir) = prepare(has_catalog);
        let fail = || assert_eq!(code(&session, "UPDATE t SET n = -1"), ErrorCode::CheckViolation);
        run(&session, "BEGIN; UPDATE t SET n = 50 WHERE id = 1");
        assert_eq!(code(&session, "FROM missing"), ErrorCode::UndefinedTable);
        assert_eq!(code(&session, "BEGIN"), ErrorCode::ActiveTransaction);
        assert_eq!(code(&session, "ROLLBACK TO a"), ErrorCode::InvalidSavepoint);
        assert_eq!(session.transaction_status(), TransactionStatus::Changed);
        fail();
        assert_eq!(code(&session, "FROM t"), ErrorCode::FailedTransaction);
        assert_eq!(code(&session, "COMMIT"), ErrorCode::FailedTransaction);
        assert_eq!(run(&session, "FROM t"), "1,0/2,10");

        run(&session, "BEGIN; UPDATE t SET n = 50 WHERE id = 1; SAVEPOINT a");
        fail();
        assert_eq!(run(&session, "ROLLBACK TO a; COMMIT; FROM t"), "1,50/2,10");
        assert_eq!(code(&session, "ROLLBACK"), ErrorCode::NoActiveTransaction);
        assert_eq!(code(&session, "BEGIN READ ONLY; TRUNCATE t"), ErrorCode::ReadOnlySession);
        assert_eq!(run(&session, "ABORT; TRUNCATE t; FROM t"), "");
    }
}

#[test]
fn a_rollback_keeps_variables_and_the_positions_of_sequences() {
    for has_catalog in [false, true] {
        let (session, _dir) = prepare(has_catalog);
        run(&session, "BEGIN; SET VARIABLE x = 5; INSERT INTO log SELECT nextval('q'); ROLLBACK");
        assert_eq!(run(&session, "SELECT getvariable('x'), nextval('q')"), "5,2");
    }
}

#[test]
fn concurrent_transactions_both_commit_or_conflict() {
    const APPEND: &str = "INSERT INTO log VALUES (2)";
    const RESTART: &str = "CREATE OR REPLACE SEQUENCE q START 100";
    // The statement of a transaction, the one that commits before it, and the resulting rows of
    // `log`.
    for (own, other, expected) in some_of([
        (APPEND, "INSERT INTO log VALUES (3)", Some("1/2/3")),
        (APPEND, "UPDATE log SET n = 4", Some("2/4")),
        ("DELETE FROM log", APPEND, Some("2")),
        (APPEND, "UPDATE t SET n = 1; SELECT nextval('q')", Some("1/2")),
        ("UPDATE log SET n = n + 1", "UPDATE log SET n = n + 1", None),
        (APPEND, "ALTER TABLE log ADD COLUMN m INT", None),
        (APPEND, "DROP TABLE log", None),
        ("DROP TABLE log", APPEND, None),
        ("INSERT INTO t VALUES (3, 1)", "INSERT INTO t VALUES (3, 2)", None),
        ("CREATE TABLE x (a INT)", "CREATE TABLE x (a INT)", None),
        ("CREATE TABLE x (a INT)", "CREATE VIEW x AS SELECT 1", None),
        (RESTART, "CREATE OR REPLACE SEQUENCE q START 200", None),
        (RESTART, "SELECT nextval('q')", Some("1")),
    ]) {
        let (session, dir) = prepare(true);
        let second = open(Some(&dir.path().join("catalog")));
        run(&session, &format!("BEGIN; INSERT INTO scratch VALUES (2); {own}"));
        let snapshot = state(&session);
        run(&second, other);
        assert_eq!(state(&session), snapshot, "{own}; {other}");
        let committed = state(&second);
        match expected {
            Some(rows) => assert_eq!(run(&session, "COMMIT; FROM log"), rows, "{own}; {other}"),
            None => {
                assert_eq!(code(&session, "COMMIT"), ErrorCode::SerializationFailure, "{own}");
                assert_eq!(state(&second), committed, "{own}; {other}");
                assert_eq!(run(&session, "FROM scratch"), "1");
            }
        }
    }
}

#[test]
fn a_serializable_transaction_conflicts_with_a_change_of_what_it_read() {
    let (session, dir) = prepare(true);
    run(&session, "BEGIN ISOLATION LEVEL SERIALIZABLE; INSERT INTO log SELECT sum(n) FROM t");
    run(&open(Some(&dir.path().join("catalog"))), "UPDATE t SET n = 1");
    assert_eq!(code(&session, "COMMIT"), ErrorCode::SerializationFailure);
}

#[test]
fn many_small_transactions_and_statements_leave_few_files() {
    let (session, dir) = prepare(true);
    run(&session, &"BEGIN; INSERT INTO log VALUES (1); COMMIT;".repeat(40));
    run(&session, &format!("BEGIN; {}", "INSERT INTO log VALUES (1);".repeat(40)));
    assert!(count_data_files(dir.path()) < 25);
    assert_eq!(run(&session, "COMMIT; FROM v"), "81");
}

#[test]
fn the_committed_view_has_no_change_of_the_transaction() {
    for has_catalog in [false, true] {
        let (session, dir) = prepare(has_catalog);
        run(
            &session,
            "SET TimeZone = 'Asia/Tokyo'; CREATE TEMP TABLE j AS SELECT '[1]'::JSON AS j",
        );
        let before = state(&session);
        for change in some_of(CHANGES) {
            let change = change.replace("{dir}", &dir.path().display().to_string());
            run(&session, &format!("BEGIN; {change}"));
            let view = session.committed_view().expect("a view");
            assert_eq!(state(&view), before, "{change}");
            let settings = "SELECT current_setting('TimeZone'), json_array(j) FROM j";
            assert_eq!(run(&view, settings), "Asia/Tokyo,[[1]]");
            assert_eq!(code(&view, "DELETE FROM scratch"), ErrorCode::ReadOnlySession);
            run(&session, "ROLLBACK");
        }
    }
}

#[test]
fn an_always_identity_takes_no_value_but_its_default() {
    for has_catalog in [false, true] {
        let (session, _dir) = prepare(has_catalog);
        run(&session, "CREATE TABLE a (id INT GENERATED ALWAYS AS IDENTITY UNIQUE, n INT)");
        run(&session, "INSERT INTO a (n) VALUES (0); INSERT INTO a VALUES (DEFAULT, 0)");
        for change in [
            "INSERT INTO a VALUES (DEFAULT, 0), (7, 0)",
            "INSERT INTO a BY NAME SELECT 7 AS id",
            "INSERT INTO a (n) VALUES (0) ON CONFLICT (id) DO UPDATE SET id = 7",
            "UPDATE a SET id = 7",
            "MERGE INTO a USING (SELECT 7 AS k) s ON id = k WHEN NOT MATCHED THEN INSERT VALUES (k, 0)",
        ] {
            let error = session.query(change).expect_err(change);
            assert!(error.message().contains("GENERATED ALWAYS"), "{change}: {error}");
        }
        assert_eq!(run(&session, "SELECT id FROM a ORDER BY id"), "1/2");
        run(&session, "ALTER TABLE a ALTER COLUMN id DROP DEFAULT; INSERT INTO a VALUES (7, 0)");
    }
}

#[test]
fn an_identity_column_has_a_sequence_for_as_long_as_it_exists() {
    let declarations = [
        ("SERIAL", "1/2"),
        ("smallserial", "1/2"),
        ("BIGSERIAL PRIMARY KEY", "1/2"),
        ("INT GENERATED ALWAYS AS IDENTITY", "1/2"),
        ("BIGINT GENERATED BY DEFAULT AS IDENTITY (INCREMENT BY 2 START WITH 5)", "5/7"),
        ("BIGINT GENERATED BY DEFAULT AS IDENTITY (START WITH 5 INCREMENT BY 2)", "5/7"),
    ];
    let sequences = "SELECT sequence_name FROM duckdb_sequences()";
    for has_catalog in [false, true] {
        let (session, _dir) = prepare(has_catalog);
        for (table, create) in
            some_of([("a", "TABLE"), ("s.\"A b\"", "TABLE"), ("log", "TEMP TABLE")])
        {
            for (declaration, ids) in declarations {
                let create =
                    format!("CREATE OR REPLACE {create} {table} (id {declaration}, n INT)");
                run(&session, &format!("{create}; INSERT INTO {table} (n) VALUES (0), (0)"));
                assert_eq!(run(&session, &format!("SELECT id FROM {table}")), ids, "{create}");
            }
            assert_eq!(
                code(&session, &format!("INSERT INTO {table} VALUES (NULL, 0)")),
                ErrorCode::NotNullViolation
            );
            let restart = format!("TRUNCATE {table} RESTART IDENTITY");
            assert_eq!(code(&session, &restart), ErrorCode::FeatureNotSupported);
            assert_eq!(run(&session, &format!("DROP TABLE {table}; {sequences}")), "q", "{table}");
        }
        assert!(session.query("CREATE TABLE t (id SERIAL)").is_err());
        assert!(
            session
                .query("CREATE TABLE b (id SERIAL, c VARCHAR GENERATED BY DEFAULT AS IDENTITY)")
                .is_err()
        );
        run(
            &session,
            "CREATE TYPE serial AS VARCHAR; CREATE TABLE b (id serial) WITH (fillfactor = 90)",
        );
        assert_eq!(run(&session, sequences), "q");
    }
}

#[test]
fn a_script_commits_atomically() {
    let (session, dir) = prepare(true);
    let catalog = dir.path().join("catalog").display().to_string();
    let script = |flags: &[&str], sql: &str| {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_swath"));
        let output =
            command.args(["--no-cache", "--catalog", &catalog]).args(flags).arg(sql).output();
        let output = output.expect("runs");
        let is_warned = String::from_utf8_lossy(&output.stderr).contains("rolled back");
        (output.status.success(), is_warned, run(&session, "FROM t"))
    };
    let (whole, old) = (["--single-transaction"], "1,0/2,10".to_string());
    assert_eq!(script(&whole, "TRUNCATE t; FROM missing"), (false, true, old.clone()));
    assert_eq!(script(&[], "BEGIN; TRUNCATE t"), (false, false, old));
    assert_eq!(
        script(&whole, "TRUNCATE t; INSERT INTO t VALUES (5, 5)"),
        (true, false, "5,5".into())
    );
}
