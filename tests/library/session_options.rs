//! Sessions that share an engine: restrictions, memory limits and directory tables.

use std::fs;

use swath::{Effect, Engine, ErrorCode, Session, SessionOptions};

use crate::slt::rows;

fn code(session: &Session, sql: &str) -> ErrorCode {
    session.query(sql).expect_err(sql).code()
}

#[test]
fn a_read_only_session_rejects_exactly_the_writes() {
    let dir = tempfile::tempdir().expect("a directory");
    let engine = Engine::builder().catalog(dir.path().join("catalog")).build().expect("an engine");
    engine.query("CREATE TABLE t AS SELECT 1 AS x; CREATE VIEW v AS FROM t").expect("created");
    engine.query("CREATE MACRO m() AS 1").expect("created");
    let session = engine.session_with(SessionOptions::default().read_only(true));
    let copy = format!("COPY t TO '{}'", dir.path().join("t.csv").display());
    for (sql, effect) in [
        ("FROM v", Effect::Read),
        ("SUMMARIZE t", Effect::Read),
        ("DESCRIBE t", Effect::Read),
        ("SHOW TABLES", Effect::Read),
        ("EXPLAIN ANALYZE DELETE FROM t", Effect::Read),
        ("SET VARIABLE x = 1", Effect::Setting),
        ("RESET VARIABLE x", Effect::Setting),
        ("SET TimeZone = 'Asia/Tokyo'", Effect::Setting),
        ("PREPARE p AS DELETE FROM t", Effect::Setting),
        ("CREATE TEMP VIEW own AS FROM t", Effect::Temporary),
        ("DROP VIEW own", Effect::Temporary),
        ("CREATE TEMP MACRO own() AS 1", Effect::Temporary),
        ("DROP MACRO own", Effect::Temporary),
        ("EXECUTE p", Effect::Write),
        (&copy, Effect::Write),
        ("INSERT INTO t VALUES (2)", Effect::Write),
        ("WITH a AS (SELECT 1) DELETE FROM t", Effect::Write),
        ("SELECT 1 AS x INTO u", Effect::Write),
        ("CREATE TEMP TABLE u (x INT)", Effect::Write),
        ("CREATE VIEW u AS FROM t", Effect::Write),
        ("DROP VIEW IF EXISTS v", Effect::Write),
        ("DROP MACRO m", Effect::Write),
    ] {
        assert_eq!(session.effect(&session.parse(sql).expect(sql)[0]), effect, "{sql}");
        let rejection = session.query(sql).err().map(|error| error.code());
        assert_eq!(
            rejection,
            (effect == Effect::Write).then_some(ErrorCode::ReadOnlySession),
            "{sql}"
        );
    }
    // The session does not know this view yet when it classifies the statement.
    engine.query("CREATE VIEW later AS FROM t").expect("created");
    assert_eq!(code(&session, "DROP VIEW IF EXISTS later"), ErrorCode::ReadOnlySession);
    assert_eq!(rows(&engine.query("FROM later").expect("it is there")), [["1"]]);
}

#[test]
fn a_restricted_session_cannot_affect_the_process() {
    let engine = Engine::open().expect("an engine");
    let session = engine.session_with(SessionOptions::default().restricted(true));
    for sql in [
        "SET swath.planning_limit = '1h'",
        "SET DataFusion.execution.batch_size = 1",
        "COPY (SELECT 1) TO '/dev/stdout'",
    ] {
        assert_eq!(code(&session, sql), ErrorCode::InsufficientPrivilege, "{sql}");
    }
    session.query("SET TimeZone = 'Asia/Tokyo'; SET default_order = 'desc'").expect("allowed");
}

#[test]
fn a_session_spills_or_fails_at_its_own_memory_limit() {
    let engine = Engine::builder().threads(2).build().expect("an engine");
    let small = engine.session_with(SessionOptions::default().memory_bytes(16 << 20));
    let list = "SELECT len(list(i)) FROM range(5000000) t(i)";
    assert_eq!(code(&small, list), ErrorCode::OutOfMemory);
    assert_eq!(rows(&engine.query(list).expect("the engine has room")), [["5000000"]]);
    let groups = "SELECT count(*) FROM (SELECT i::VARCHAR FROM range(600000) t(i) GROUP BY 1)";
    assert_eq!(rows(&small.query(groups).expect("it spills")), [["600000"]]);
}

#[test]
fn the_entries_of_a_directory_are_tables() {
    let dir = tempfile::tempdir().expect("a directory");
    let files =
        ["Orders.csv", "both.csv", "both.tsv", "events/day=1/a.csv", "docs/a.md", ".hidden.csv"];
    for (idx, name) in files.into_iter().enumerate() {
        let path = dir.path().join(name);
        fs::create_dir_all(path.parent().expect("a parent")).expect("created");
        fs::write(path, format!("x\n{idx}\n")).expect("written");
    }
    let engine = Engine::builder()
        .table_directory(dir.path())
        .catalog(dir.path().join("db"))
        .build()
        .expect("an engine");
    let session = engine.default_session();
    assert_eq!(session.table_names(), ["both.csv", "both.tsv", "events", "orders"]);
    let query = |sql: &str| rows(&session.query(sql).expect(sql));
    assert_eq!(query("SELECT o.x, b.x FROM ORDERS o, public.\"both.tsv\" b"), [["0", "2"]]);
    assert_eq!(query("SELECT public.events.day FROM datafusion.public.events"), [["1"]]);
    assert_eq!(code(session, "FROM \"both\""), ErrorCode::UndefinedTable);
    assert_eq!(code(session, "DROP TABLE orders"), ErrorCode::FeatureNotSupported);
    assert_eq!(query("CREATE TABLE orders AS SELECT 9; FROM orders"), [["9"]]);
    assert_eq!(session.table_names(), ["both.csv", "both.tsv", "events", "orders"]);
    assert_eq!(query("DROP TABLE orders; FROM orders"), [["0"]]);
}

#[test]
fn a_series_of_files_is_listed_in_their_place() {
    let dir = tempfile::tempdir().expect("a directory");
    let write = |name: &str, text: &str| fs::write(dir.path().join(name), text).expect("written");
    write("sales_2023.csv", "amount\n1\n");
    write("stores.csv", "city\nOslo\n");
    let engine = Engine::builder().table_directory(dir.path()).build().expect("an engine");
    let session = engine.default_session();
    assert_eq!(session.table_names(), ["sales_2023", "stores"]);
    write("sales_2024.csv", "amount\n2\n");
    assert_eq!(session.table_names(), ["sales", "stores"]);
    let query = |sql: &str| rows(&session.query(sql).expect(sql));
    assert_eq!(query("FROM sales WHERE year = 2024"), [["2", "2024"]]);
    assert_eq!(query("FROM sales_2023"), [["1"]]);
}

#[test]
fn only_a_program_that_shares_its_environment_has_getenv() {
    let sql = "SELECT getenv('CARGO_PKG_NAME'), getenv('SWATH_NOT_SET')";
    let sharing = || Engine::builder().credentials_from_env();
    let engine = sharing().build().expect("an engine");
    let name = std::env::var("CARGO_PKG_NAME").unwrap_or_default();
    assert_eq!(rows(&engine.query(sql).expect("allowed"))[0][0], name);
    let confined =
        sharing().roots(&["testdata".into()]).expect("roots").build().expect("an engine");
    let restricted = engine.session_with(SessionOptions::default().restricted(true));
    let plain = Engine::open().expect("an engine");
    for session in [confined.default_session(), &restricted, plain.default_session()] {
        for sql in [
            sql,
            "FROM read_csv(getenv('HOME'))",
            "SET VARIABLE home = getenv('HOME'); SELECT $home",
        ] {
            assert_eq!(code(session, sql), ErrorCode::InsufficientPrivilege, "{sql}");
        }
    }
}

#[test]
fn setseed_repeats_the_numbers_of_its_own_session() {
    let engine = Engine::open().expect("an engine");
    let draw = "SELECT range, random() FROM range(300000) ORDER BY random() LIMIT 3";
    let run = |session: &Session, sql: &str| rows(&session.query(sql).expect(sql));
    let seeded = |seed: &str| run(&engine.session(), &format!("SELECT setseed({seed}); {draw}"));
    assert_eq!(seeded("0.5"), seeded("0.5"));
    assert_ne!(seeded("0.5"), seeded("-0.5"));
    assert_ne!(run(&engine.session(), draw), run(&engine.session(), draw));
    let session = engine.session();
    run(&session, "SELECT setseed(0.5)");
    assert_ne!(run(&session, draw), run(&session, draw));
    assert_eq!(code(&session, "SELECT setseed(2)"), ErrorCode::InvalidParameterValue);
}

#[test]
fn standard_settings_keep_the_restrictions() {
    let engine = Engine::open().expect("an engine");
    let session = engine.session_with(SessionOptions::default().restricted(true).read_only(true));
    for sql in ["SET threads = 2", "RESET threads", "SET memory_limit = '10MB'", "RESET max_memory"]
    {
        assert_eq!(code(&session, sql), ErrorCode::InsufficientPrivilege, "{sql}");
    }
    session.query("SET TIME ZONE 'Asia/Tokyo'; USE main").expect("they affect only the session");
    assert_eq!(code(&session, "CREATE SCHEMA s"), ErrorCode::ReadOnlySession);
}
