//! SQLite files, alone, attached and as a dataset.

use std::io::Write;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rusqlite::Connection;
use swath::{Engine, ErrorKind, Handle, NoteKind, Params, Session};
use tempfile::TempDir;

use crate::slt::rows;
use crate::support::{isolated_swath, with_slashes};

struct Fixture {
    dir: TempDir,
    session: Session,
}

impl Fixture {
    fn new() -> Self {
        let session = Engine::open().expect("an engine").session();
        Fixture { dir: tempfile::tempdir().expect("a directory"), session }
    }

    fn write(&self, name: &str, sql: &str) -> Connection {
        let path = self.dir.path().join(name);
        std::fs::create_dir_all(path.parent().expect("a parent")).expect("created");
        let connection = Connection::open(path).expect("a database");
        connection.execute_batch(sql).expect(sql);
        connection
    }

    fn run(&self, sql: &str) -> swath::Result<swath::Answer> {
        self.session.query(&sql.replace("DIR", &with_slashes(self.dir.path())))
    }

    fn query(&self, sql: &str) -> String {
        let found = rows(&self.run(sql).expect(sql));
        Vec::from_iter(found.iter().map(|row| row.join("|"))).join("\n")
    }

    fn error(&self, sql: &str) -> String {
        self.run(sql).expect_err(sql).to_string()
    }
}

const SHOP: &str = r#"CREATE TABLE users (id INTEGER PRIMARY KEY, name TEXT);
    INSERT INTO users VALUES (1, 'Ada'), (2, 'NA');
    CREATE TABLE "odd `name" ("a ""b" INTEGER); INSERT INTO "odd `name" VALUES (7);
    CREATE VIEW names AS SELECT upper(name) AS name FROM users"#;

/// 20,000 rows with `n` from 1, which is more than a sample has.
const SERIES: &str =
    "WITH RECURSIVE series(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM series LIMIT 20000)";

#[test]
fn the_type_of_a_column_follows_its_declaration_and_its_values() {
    let fixture = Fixture::new();
    let cases = [
        ("INTEGER", "(9223372036854775807)", "BIGINT|9223372036854775807"),
        ("INTEGER", "(NULL)", "BIGINT|NULL"),
        ("INTEGER", "(1), (2.5)", "DOUBLE|1.0 2.5"),
        ("INTEGER", "(1), ('many')", "VARCHAR|1 many"),
        ("INTEGER", "(1), (''), ('NA')", "BIGINT|1 NULL NULL"),
        ("REAL", "(0.1 + 0.2), (1e300)", "DOUBLE|0.30000000000000004 1e300"),
        ("DECIMAL(10,2)", "(3)", "DOUBLE|3.0"),
        ("TEXT", "('007'), ('2024-01-31'), (''), ('NA')", "VARCHAR|007 2024-01-31  NA"),
        ("BOOLEAN", "(1), (0)", "BOOLEAN|true false"),
        ("BOOLEAN", "(1), (2)", "VARCHAR|1 2"),
        ("DATE", "('2024-01-31')", "DATE|2024-01-31"),
        ("DATETIME", "('2024-01-31 10:00:00.5')", "TIMESTAMP|2024-01-31 10:00:00.500"),
        ("DATETIME", "(1700000000), (0)", "TIMESTAMP|2023-11-14 22:13:20 1970-01-01 00:00:00"),
        ("TIMESTAMP", "(1700000000123)", "TIMESTAMP|2023-11-14 22:13:20.123"),
        ("DATETIME", "(julianday('2024-01-31 18:00'))", "TIMESTAMP|2024-01-31 18:00:00"),
        (
            "DATE",
            "(20240131), ('2024-02-01'), (1706832000)",
            "DATE|2024-01-31 2024-02-01 2024-02-02",
        ),
        ("DATE", "(1999), (2024)", "BIGINT|1999 2024"),
        ("BLOB", "(x'5c00ff'), ('a')", "BLOB|5c00ff 61"),
        ("", "('007'), (7)", "VARCHAR|007 7"),
    ];
    for (number, (declared, values, expected)) in cases.into_iter().enumerate() {
        let sql = format!("CREATE TABLE t (v {declared}); INSERT INTO t VALUES {values}");
        fixture.write(&format!("{number}.db"), &sql);
        let found = fixture.query(&format!("SELECT typeof(v), v FROM 'DIR/{number}.db'"));
        let (types, values): (Vec<_>, Vec<_>) =
            found.lines().filter_map(|it| it.split_once('|')).unzip();
        assert_eq!(format!("{}|{}", types[0], values.join(" ")), expected, "{sql}");
    }
}

#[test]
fn a_late_value_widens_its_column_with_a_note() {
    let fixture = Fixture::new();
    for (late, expected) in [("0.5", "0.5"), ("'x'", "x")] {
        let fill =
            format!("CREATE TABLE t (v INTEGER); {SERIES} INSERT INTO t SELECT n FROM series");
        fixture.write(&format!("{expected}.db"), &format!("{fill}; INSERT INTO t VALUES ({late})"));
        let answer = fixture.run(&format!("FROM 'DIR/{expected}.db'")).expect("rows");
        assert_eq!(rows(&answer).last().expect("a row"), &[expected]);
        assert!(answer.notes().iter().any(|note| note.kind == NoteKind::Widened));
    }
}

#[test]
fn an_attached_file_can_be_listed_and_read_but_not_changed() {
    let fixture = Fixture::new();
    fixture.write("shop.sqlite", SHOP);
    fixture.run("ATTACH 'DIR/shop.sqlite'").expect("attached");
    for (sql, expected) in [
        ("SHOW TABLES FROM shop", "main|names\nmain|odd `name\nmain|users"),
        ("SELECT type FROM duckdb_databases() WHERE database_name = 'shop'", "sqlite"),
        ("SELECT users.name FROM shop.users JOIN shop.main.NAMES n ON n.name = users.name", "NA"),
        (r#"SELECT "a ""b" FROM shop."odd `name""#, "7"),
        ("SELECT count(*) FROM sqlite_scan('DIR/shop.sqlite', 'users')", "2"),
        ("SELECT shop.users.id FROM shop.users WHERE users.name = 'Ada'", "1"),
        ("SELECT shop.main.users.id + main.users.id FROM shop.main.users LIMIT 1", "2"),
        ("SELECT count(*) FROM (SHOW ALL TABLES) WHERE database = 'shop'", "3"),
        ("SELECT count(*) FROM (DESCRIBE shop.users)", "2"),
    ] {
        assert_eq!(fixture.query(sql), expected, "{sql}");
    }
    for (sql, part) in [
        ("INSERT INTO shop.users VALUES (3, 'x')", "read-only"),
        ("DELETE FROM shop.main.users", "read-only"),
        ("CREATE TABLE shop.more (n INT)", "read-only"),
        ("DROP TABLE shop.users", "read-only"),
        ("FROM shop.user", "did you mean users?"),
        ("FROM 'DIR/shop.sqlite'", "its tables: names, odd `name, users"),
        ("ATTACH 'DIR/missing.sqlite'", "missing.sqlite"),
        ("ATTACH 'README.md'", "not a database"),
    ] {
        assert!(fixture.error(sql).contains(part), "{sql}: {}", fixture.error(sql));
    }
    for (typed, expected) in
        [("FROM sho", "shop"), ("FROM shop.us", "users"), ("FROM shop.main.n", "names")]
    {
        assert_eq!(
            swath::parts::shell::completions(&fixture.session, typed, typed.len())[0],
            expected
        );
    }
}

#[test]
fn the_command_opens_a_file_as_its_tables() {
    let fixture = Fixture::new();
    fixture.write("shop.sqlite", SHOP);
    let mut command = isolated_swath();
    command.current_dir(&fixture.dir).args([
        "-csv",
        "shop.sqlite",
        "FROM users JOIN names USING (name)",
    ]);
    assert_eq!(
        String::from_utf8_lossy(&command.output().expect("it runs").stdout),
        "id,name\n2,NA\n"
    );
}

#[test]
fn a_directory_of_files_is_a_partitioned_dataset() {
    let fixture = Fixture::new();
    fixture.write(
        "all/day=1/a.db",
        "CREATE TABLE t (n INT); INSERT INTO t VALUES (1); CREATE TABLE u (x)",
    );
    let open = "PRAGMA journal_mode = WAL; CREATE TABLE t (s TEXT, n REAL); INSERT INTO t VALUES ('b', 2.5)";
    let writer = fixture.write("all/day=2/a.db", open);
    let table = "sqlite_scan('DIR/all', 't')";
    assert_eq!(fixture.query(&format!("SELECT day, n, s FROM {table}")), "1|1.0|NULL\n2|2.5|b");
    let load = format!("COPY INTO 'DIR/lake' FROM (FROM {table})");
    assert!(fixture.error(&load).contains("in use"));
    drop(writer);
    assert_eq!(fixture.query(&format!("{load}; {load}; SELECT sum(n) FROM 'DIR/lake'")), "3.5");
    // Beside other data, a database is no part of the table.
    std::fs::write(fixture.dir.path().join("all/day=1/b.csv"), "n\n9\n").expect("written");
    assert_eq!(fixture.query("SELECT n FROM 'DIR/all'"), "9");
}

#[test]
fn no_cache_hides_what_is_only_in_the_log() {
    let fixture = Fixture::new();
    let fill = format!(
        "CREATE TABLE t (n INT, s TEXT); {SERIES} INSERT INTO t SELECT n, hex(zeroblob(50)) FROM series"
    );
    let writer = fixture.write("a.data", &format!("{fill}; PRAGMA journal_mode = WAL"));
    fixture
        .run("CREATE MATERIALIZED VIEW total AS SELECT count(n) FROM 'DIR/a.data'")
        .expect("a view");
    for count in 20_000..20_003 {
        for sql in ["FROM total", "SELECT count(n) FROM 'DIR/a.data'"] {
            assert_eq!(fixture.query(sql), count.to_string(), "{sql}");
        }
        writer.execute_batch("INSERT INTO t VALUES (0, '')").expect("a row");
    }
}

#[test]
fn a_statement_sees_one_state_of_a_file_that_is_being_written() {
    for mode in ["WAL", "DELETE"] {
        let fixture = Fixture::new();
        let fill = format!(
            "CREATE TABLE t (n INT); {SERIES} INSERT INTO t SELECT 0 FROM series;
             CREATE TABLE other AS SELECT 0 AS n"
        );
        let writer = fixture.write(
            "a.sqlite",
            &format!("PRAGMA journal_mode = {mode}; PRAGMA synchronous = OFF; {fill}"),
        );
        let is_done = &AtomicBool::new(false);
        let outputs = std::thread::scope(|scope| {
            scope.spawn(move || {
                while !is_done.load(Ordering::Relaxed) {
                    let transfer = "BEGIN IMMEDIATE; UPDATE other SET n = n - 2;
                        UPDATE t SET n = n + 1 WHERE rowid IN (1, 20000); COMMIT";
                    if writer.execute_batch(transfer).is_err() {
                        let _ = writer.execute_batch("ROLLBACK");
                    }
                    std::thread::sleep(Duration::from_millis(1));
                }
            });
            let mut command = isolated_swath();
            let total = "SELECT sum(n) FROM (FROM a.t UNION ALL FROM a.other);";
            let sql = format!("ATTACH 'a.sqlite'; {}", total.repeat(10));
            let output =
                command.current_dir(&fixture.dir).args(["-csv", "--no-header", &sql]).output();
            is_done.store(true, Ordering::Relaxed);
            output.expect("it runs")
        });
        let stderr = String::from_utf8_lossy(&outputs.stderr);
        let totals = String::from_utf8_lossy(&outputs.stdout);
        assert_eq!(Vec::from_iter(totals.split_whitespace()), ["0"; 10], "{mode}: {stderr}");
    }
}

#[test]
fn a_read_leaves_the_files_as_they_were() {
    let fixture = Fixture::new();
    fixture.write("a.db", &format!("PRAGMA journal_mode = WAL; {SHOP}"));
    let original = std::fs::read(fixture.dir.path().join("a.db")).expect("a file");
    for sql in ["ATTACH 'DIR/a.db'", "FROM a.users, a.names", "FROM a.users LIMIT 1", "FROM a.no"] {
        let _ = fixture.run(sql);
        assert_eq!(std::fs::read_dir(&fixture.dir).expect("listed").count(), 1, "{sql}");
    }
    assert!(std::fs::read(fixture.dir.path().join("a.db")).expect("a file") == original);
}

#[test]
fn a_log_beside_a_copy_is_a_part_of_it() {
    let fixture = Fixture::new();
    let fill = "PRAGMA journal_mode = WAL; CREATE TABLE t (n INT); INSERT INTO t VALUES (1);
        PRAGMA wal_checkpoint; INSERT INTO t VALUES (2)";
    let _writer = fixture.write("live.db", fill);
    let create = |name: &str| std::fs::File::create(fixture.dir.path().join(name)).expect("a file");
    let mut archive = zip::ZipWriter::new(create("backup.zip"));
    for suffix in ["", "-wal"] {
        let bytes =
            std::fs::read(fixture.dir.path().join(format!("live.db{suffix}"))).expect("read");
        create(&format!("copy.db{suffix}")).write_all(&bytes).expect("written");
        let packed = create(&format!("packed.db{suffix}.gz"));
        flate2::write::GzEncoder::new(packed, Default::default())
            .write_all(&bytes)
            .expect("written");
        let options = zip::write::SimpleFileOptions::default();
        archive.start_file(format!("app.db{suffix}"), options).expect("an entry");
        archive.write_all(&bytes).expect("written");
    }
    archive.finish().expect("an archive");
    for location in ["copy.db", "packed.db.gz", "backup.zip/app.db"] {
        assert_eq!(
            fixture.query(&format!("SELECT sum(n) FROM 'DIR/{location}'")),
            "3",
            "{location}"
        );
    }
    assert!(!fixture.dir.path().join("copy.db-shm").exists());
}

#[test]
fn a_view_is_evaluated_again_and_has_the_mathematical_functions() {
    let fixture = Fixture::new();
    fixture.write("a.db", "CREATE VIEW dice AS SELECT random() AS n, sqrt(ceil(8.5)) AS root");
    let sql = "SELECT max(n), max(root) FROM sqlite_scan('DIR/a.db', 'dice')";
    let first = fixture.query(sql);
    assert!(first.ends_with("|3.0") && first != fixture.query(sql), "{first}");
}

#[test]
fn a_view_that_never_ends_can_be_canceled() {
    let fixture = Fixture::new();
    let endless = "CREATE VIEW slow AS WITH RECURSIVE series(n) AS
        (SELECT 1 UNION ALL SELECT n + 1 FROM series) SELECT n FROM series LEFT JOIN t USING (n)
        WHERE n <= 50000";
    let writer = fixture.write("a.db", &format!("CREATE TABLE t (n INT); {endless}"));
    let sql = format!("FROM sqlite_scan('{}/a.db', 'slow')", with_slashes(fixture.dir.path()));
    let handle = Handle::default();
    let error = std::thread::scope(|scope| {
        let handle = &handle;
        scope.spawn(move || {
            // The scan is running once it blocks a writer.
            writer.busy_timeout(Duration::ZERO).expect("a setting");
            while writer.execute_batch("BEGIN EXCLUSIVE; COMMIT").is_ok() {
                std::thread::sleep(Duration::from_millis(5));
            }
            handle.cancel();
        });
        let answer = fixture.session.query_stream(&sql, &Params::new(), handle);
        answer.and_then(|mut rows| rows.try_for_each(|batch| batch.map(drop)))
    });
    assert_eq!(error.expect_err("it is stopped").kind(), ErrorKind::Interrupted);
    fixture.write("a.db", "INSERT INTO t VALUES (1)");
}

#[test]
fn a_damaged_file_is_an_error_and_a_write_commits_nothing() {
    let fixture = Fixture::new();
    fixture.write(
        "a.db",
        &format!("CREATE TABLE t (n INT); {SERIES} INSERT INTO t SELECT n FROM series"),
    );
    let whole = std::fs::read(fixture.dir.path().join("a.db")).expect("a file");
    let mut zeroed = whole.clone();
    zeroed[whole.len() - 4096..].fill(0);
    for (name, bytes) in [
        ("cut", &whole[..whole.len() - 4096]),
        ("part", &whole[..whole.len() - 100]),
        ("zeroed", &zeroed),
    ] {
        std::fs::write(fixture.dir.path().join(format!("{name}.db")), bytes).expect("written");
        let error = fixture.error(&format!("COPY (FROM 'DIR/{name}.db') TO 'DIR/out.parquet'"));
        assert!(error.contains(&format!("{name}.db")), "{error}");
        assert!(!fixture.dir.path().join("out.parquet").exists());
    }
}

#[test]
fn the_hint_for_a_change_does_not_overwrite_the_file() {
    let fixture = Fixture::new();
    fixture.write("a.db", "CREATE TABLE t (n INT); INSERT INTO t VALUES (1)");
    let error = fixture.error("DELETE FROM 'DIR/a.db'");
    assert!(error.contains("to convert it") && !error.contains("OVERWRITE"), "{error}");
}
