//! EXPORT DATABASE writes what IMPORT DATABASE reads, and replaces an earlier export as a whole.

use std::fs;
use std::path::Path;

use rusqlite::Connection;
use swath::{Engine, Session};

use crate::slt::rows;
use crate::support::{isolated_swath, with_slashes};

const OBJECTS: [&str; 10] = [
    "CREATE SCHEMA sales",
    "CREATE TYPE tier AS ENUM ('iron', 'gold')",
    "CREATE SEQUENCE numbers START 5",
    "CREATE TABLE sales.items (id INT PRIMARY KEY DEFAULT nextval('numbers'), name VARCHAR NOT NULL,
        rank tier, twice INT GENERATED ALWAYS AS (id * 2), parts STRUCT(n INT, tags VARCHAR[]),
        opens TIME, waited INTERVAL)",
    "INSERT INTO sales.items (name, rank, parts, opens, waited) VALUES ('NA', NULL, NULL, NULL, NULL),
        ('', 'gold', {n: 1, tags: ['a,b', NULL, '']}, '09:30', INTERVAL '1 month 2 microseconds')",
    "CREATE TABLE tickets (id BIGINT GENERATED ALWAYS AS IDENTITY, code VARCHAR)",
    "INSERT INTO tickets (code) VALUES ('007'), (NULL)",
    "CREATE MACRO tripled(x) AS x * 3",
    "CREATE VIEW inner_view AS SELECT tripled(id) AS id FROM sales.items",
    "CREATE VIEW first_view AS FROM inner_view",
];
const PROBES: [&str; 5] = [
    "DESCRIBE sales.items",
    "FROM sales.items ORDER BY id",
    "FROM first_view ORDER BY id",
    "FROM tickets ORDER BY id",
    "SELECT 'gold'::tier > 'iron'",
];

fn session(catalog: Option<&Path>) -> Session {
    let builder = catalog.into_iter().fold(Engine::builder(), |it, path| it.catalog(path));
    builder.build().expect("an engine").session()
}

fn query(session: &Session, sql: &str) -> Vec<Vec<String>> {
    rows(&session.query(sql).expect(sql))
}

/// The exit code, and all that the program prints.
fn run(directory: &Path, arguments: &[&str]) -> (i32, String) {
    let output = isolated_swath().current_dir(directory).args(arguments).output().expect("it runs");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    (output.status.code().expect("an exit code"), text)
}

#[test]
fn an_import_restores_the_objects_of_the_session() {
    for (format, has_catalog) in [("parquet", true), ("delta", false), ("csv", true)] {
        let dir = tempfile::tempdir().expect("a directory");
        let catalog = dir.path().join("catalog");
        let original = session(has_catalog.then_some(&catalog));
        for sql in OBJECTS.into_iter().chain(["CREATE TEMP TABLE scratch AS SELECT 1"]) {
            query(&original, sql);
        }
        let target = with_slashes(dir.path().join("backup"));
        let summary = query(&original, &format!("EXPORT DATABASE '{target}' (FORMAT {format})"));
        assert_eq!(summary.len(), 2, "{format}");
        let restored = session(Some(&dir.path().join("restored")));
        query(&restored, &format!("IMPORT DATABASE '{target}'"));
        for sql in PROBES {
            assert_eq!(query(&restored, sql), query(&original, sql), "{format}: {sql}");
        }
        let next = "INSERT INTO tickets (code) VALUES ('new') RETURNING id > 2";
        assert_eq!(query(&restored, next), [["true"]], "{format}");
        restored.query("INSERT INTO sales.items (id, name) VALUES (5, '')").expect_err("a key");
    }
}

#[test]
fn an_export_that_would_lose_a_null_fails() {
    let dir = tempfile::tempdir().expect("a directory");
    let export = "CREATE TABLE t AS SELECT NULL::VARCHAR AS s; EXPORT DATABASE 'out' (FORMAT csv)";
    let (code, output) = run(dir.path(), &[export]);
    assert!(code != 0 && output.contains("export in the format parquet"), "{output}");
    assert_eq!(run(dir.path(), &[&export.replace("csv", "parquet")]).0, 0);
}

#[test]
fn a_second_conversion_replaces_all_tables_or_none() {
    let dir = tempfile::tempdir().expect("a directory");
    let shop = Connection::open(dir.path().join("shop.sqlite")).expect("a database");
    let change = |sql| shop.execute_batch(sql).expect(sql);
    let convert = || run(dir.path(), &["convert", "shop.sqlite", "lake/"]);
    let read = |sql| run(dir.path(), &["-csv", "--no-header", "lake", sql]).1;
    change("CREATE TABLE a AS SELECT 1 AS n; CREATE TABLE \"Old Rows\" AS SELECT 2 AS n");
    let (code, output) = convert();
    assert!(code == 0 && output.contains("lake/old_rows"), "{output}");
    assert_eq!(read("FROM a, old_rows"), "1,2\n");

    change("UPDATE a SET n = 3; DROP TABLE \"Old Rows\"; CREATE TABLE mine AS SELECT 4 AS n");
    let own = dir.path().join("lake/mine");
    fs::create_dir(&own).expect("a directory");
    fs::write(own.join("rows.csv"), "n\n9\n").expect("written");
    let (code, output) = convert();
    assert!(code != 0 && output.contains("`mine`, which no export has written"), "{output}");
    assert_eq!(read("FROM a, old_rows, mine"), "1,2,9\n");

    fs::rename(own, dir.path().join("lake/kept")).expect("renamed");
    assert_eq!(convert().0, 0);
    assert_eq!(read("FROM a, mine, kept"), "3,4,9\n");
    assert!(!dir.path().join("lake/old_rows").exists());
}

#[cfg(unix)]
#[test]
fn the_tables_may_need_more_open_files_than_the_shell_allows() {
    let dir = tempfile::tempdir().expect("a directory");
    let tables =
        String::from_iter((0..12).map(|it| format!("CREATE TABLE t{it} AS SELECT 1 AS n;")));
    let mut command = std::process::Command::new("sh");
    command.args([
        "-c",
        r#"ulimit -Sn 64 && exec "$0" --no-cache "$1""#,
        env!("CARGO_BIN_EXE_swath"),
    ]);
    let output = command.arg(tables + "EXPORT DATABASE 'out'").current_dir(&dir).output();
    let output = output.expect("it runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
