//! IMPORT DATABASE reads what DuckDB's EXPORT DATABASE has written.

use std::fs;

use swath::{Engine, ErrorCode, Session, SessionOptions, TransactionStatus};
use tempfile::TempDir;

use crate::support::with_slashes;

const TABLE: &str = "CREATE TABLE t(i INTEGER, s VARCHAR);\n";
const LOAD: &str = "COPY t FROM 'old/t.csv' (FORMAT 'csv', allow_quoted_nulls false, \
                    force_not_null ('i'), quote '\"', delimiter ',', header 1);\n";

/// An export with one data file, and the statement that imports it.
fn export(schema: &str, load: &str, csv: &str) -> (TempDir, String) {
    let dir = tempfile::tempdir().expect("a directory");
    // The name is not a partition key.
    let exported = dir.path().join("day=1");
    fs::create_dir(&exported).expect("a directory");
    for (name, text) in [("schema.sql", schema), ("load.sql", load), ("t.csv", csv)] {
        fs::write(exported.join(name), text).expect("writes");
    }
    (dir, format!("IMPORT DATABASE '{}'", with_slashes(&exported)))
}

/// Engines without a catalog, with one in memory, and with one in a directory.
fn engines(dir: &TempDir) -> [Engine; 3] {
    let stored = Engine::builder().catalog(dir.path().join("catalog"));
    [Engine::builder(), Engine::builder().memory_catalog(), stored]
        .map(|builder| builder.build().expect("an engine"))
}

fn rows(session: &Session, sql: &str) -> String {
    let answer = session.query(sql).expect(sql);
    let rows: Vec<_> = crate::slt::rows(&answer).iter().map(|row| row.join(" ")).collect();
    rows.join(", ")
}

/// Checks the rows of a query after an import, or a part of its error and that nothing is left.
fn check([schema, load, csv]: [&str; 3], expected: Result<(&str, &str), &str>) {
    let (dir, import) = export(schema, load, csv);
    for engine in engines(&dir) {
        let session = engine.session();
        match expected {
            Ok((query, expected)) => {
                session.query(&import).expect(schema);
                assert_eq!(rows(&session, query), expected, "{schema}");
            }
            Err(part) => {
                let error = session.query(&import).expect_err(schema).to_string();
                assert!(error.contains(part), "{schema}: {error}");
                assert_eq!(rows(&session, "SHOW TABLES"), "", "{schema}");
            }
        }
        assert_eq!(session.transaction_status(), TransactionStatus::Idle);
    }
}

#[test]
fn exports_of_duckdb_are_imported() {
    for format in ["csv", "parquet"] {
        let dir = tempfile::tempdir().expect("a directory");
        for engine in engines(&dir) {
            let session = engine.session();
            let import = format!("IMPORT DATABASE 'testdata/duckdb_export/{format}/'");
            session.query(&import).expect("imports");
            for (query, expected) in [
                ("FROM big_orders", "2 Ada 60"),
                ("SELECT id, length(name), tier FROM customers ORDER BY id", "1 3 gold, 2 0 NULL"),
                ("SELECT tags[1], tags[2] IS NULL FROM shop.orders WHERE id = 1", "a,b true"),
                ("SELECT \"a b\" FROM \"Odd 'name'\" ORDER BY ALL", "7, NULL"),
                ("INSERT INTO customers (name) VALUES ('Bo') RETURNING id, tier", "3 basic"),
            ] {
                assert_eq!(rows(&session, query), expected, "{format}: {query}");
            }
            for violation in
                ["customers VALUES (9, 'Ada', NULL)", "shop.orders VALUES (9, 1, 0, [])"]
            {
                session.query(&format!("INSERT INTO {violation}")).expect_err(violation);
            }
        }
    }
}

#[test]
fn csv_values_are_read_exactly() {
    let lengths = "SELECT length(s) FROM t ORDER BY ALL";
    check([TABLE, LOAD, "i,s\n1,\n2,\"\"\n3,\\N\n4,NULL\n"], Ok((lengths, "0, 2, 4, NULL")));
    let strings = "CREATE TABLE t(i VARCHAR, s VARCHAR);";
    let count = "SELECT count(*) FROM t";
    check([strings, LOAD, "i,s\n1,x\ni,s\n#a,b\nTotal,1\n,\n"], Ok((count, "5")));
    let one = "CREATE TABLE t(s VARCHAR, n BIGINT GENERATED ALWAYS AS(length(s)));";
    check([one, LOAD, "s\n\n\"\"\n\"a,b\"\n \n\n"], Ok((lengths, "0, 1, 3, NULL, NULL")));
}

#[test]
fn foreign_keys_are_left_out() {
    let schema = "CREATE TABLE p(i INTEGER PRIMARY KEY);
        CREATE TABLE t(i INTEGER REFERENCES p(i), s VARCHAR, FOREIGN KEY (i) REFERENCES p(i));";
    check([schema, LOAD, "i,s\n,x\n"], Ok(("SELECT s FROM t", "x")));
}

#[test]
fn definitions_see_their_own_schema_and_later_views() {
    let schema = "CREATE SCHEMA s;
        CREATE TABLE t(i INTEGER, s VARCHAR);
        CREATE VIEW a AS SELECT * FROM s.b;
        CREATE VIEW s.b AS SELECT * FROM t;
        CREATE VIEW s.t AS SELECT list_transform([1], (lambda x: (x + 1)))[1] AS i;";
    check([schema, LOAD, "i,s\n1,x\n"], Ok(("FROM a", "2")));
}

#[test]
fn a_schema_may_exist_already() {
    let schema = format!("CREATE SCHEMA s; CREATE SCHEMA s; {TABLE}");
    check([&schema, LOAD, "i,s\n1,x\n"], Ok(("SELECT s FROM t", "x")));
}

#[test]
fn a_failure_names_its_statement_and_leaves_nothing() {
    let csv = "i,s\n1,x\n";
    for (last, part) in [
        ("CREATE TABLE u(b BIT);", "schema.sql:2 failed: CREATE TABLE u(b BIT)"),
        ("CREATE VIEW v AS FROM missing;", "`missing` does not exist"),
        ("CREATE VIEW v AS FROM w; CREATE VIEW w AS FROM v;", "refer to each other"),
        ("CREATE VIEW v AS SELECT 'open", "schema.sql"),
        ("COMMIT;", "not supported"),
    ] {
        check([&format!("{TABLE}{last}"), LOAD, csv], Err(part));
    }
    check([TABLE, LOAD, "i,s\nx,x\n"], Err("load.sql:1 failed: COPY t FROM"));
    check([TABLE, &LOAD.replace("t.csv", "u.csv"), csv], Err("day=1/u.csv"));
    check([TABLE, &LOAD.replace("header 1", "nullstr 'NA'"), csv], Err("`nullstr`"));
    check(["", LOAD, csv], Err("does not create the table t"));
}

#[test]
fn an_import_joins_the_transaction_and_keeps_existing_tables() {
    let (dir, import) = export(TABLE, LOAD, "i,s\n1,x\n");
    for engine in engines(&dir) {
        let session = engine.session();
        assert_eq!(rows(&session, &format!("BEGIN; {import}; FROM t")), "1 x");
        assert_eq!(rows(&session, "ROLLBACK; SHOW TABLES"), "");
        session.query("CREATE TEMP TABLE t (i INTEGER, s VARCHAR)").expect("creates");
        assert_eq!(session.query(&import).expect_err("exists").code(), ErrorCode::DuplicateObject);
        assert_eq!(rows(&session, "FROM t"), "");
    }
}

#[test]
fn restrictions_apply() {
    let (_dir, import) = export(TABLE, LOAD, "i,s\n1,x\n");
    let engine = Engine::open().expect("an engine");
    let session = engine.session_with(SessionOptions::default().read_only(true));
    assert_eq!(session.query(&import).expect_err("read-only").code(), ErrorCode::ReadOnlySession);

    let allowed = tempfile::tempdir().expect("a directory");
    let builder = Engine::builder().roots(&[allowed.path().to_path_buf()]).expect("a sandbox");
    let error = builder.build().expect("an engine").query(&import).expect_err("outside");
    assert!(error.message().contains("outside the allowed directories"), "{error}");
}

#[test]
fn a_database_file_is_recognized() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("shop.duckdb");
    fs::write(&path, b"checksumDUCK\x40\0\0\0\0\0\0\0").expect("writes");
    let session = Engine::open().expect("an engine").session();
    let errors = [
        Engine::builder().catalog(&path).build().err(),
        session.open_catalog(&path).err(),
        session.query(&format!("IMPORT DATABASE '{}'", with_slashes(&path))).err(),
    ];
    for error in errors {
        let error = error.expect("fails").to_string();
        assert!(error.contains("EXPORT DATABASE"), "{error}");
    }
}
