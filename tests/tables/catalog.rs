//! The persistent catalog: durability, manual edits, concurrent use and killed writers.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use datafusion::arrow::util::display::array_value_to_string;
use swath::{Engine, ErrorCode, Handle, Params, Session};
use tempfile::TempDir;

use crate::rounds::numbered;
use crate::support::{isolated_swath, scratch_copy};

fn scratch() -> TempDir {
    tempfile::tempdir().expect("a directory")
}

/// A session of a new engine, as another process would have.
fn open(catalog: &Path) -> Session {
    Engine::builder().threads(2).catalog(catalog).build().expect("a catalog").session()
}

/// The rows, separated by `;`, with their values separated by spaces.
fn rows(session: &Session, sql: &str) -> String {
    let answer = session.query(sql).unwrap_or_else(|error| panic!("{sql}: {error}"));
    let mut rows = Vec::new();
    for batch in answer.batches() {
        for row in 0..batch.num_rows() {
            let values = batch.columns().iter().map(|column| array_value_to_string(column, row));
            rows.push(values.collect::<Result<Vec<_>, _>>().expect("values").join(" "));
        }
    }
    rows.join("; ")
}

#[track_caller]
fn check(session: &Session, sql: &str, expected: &str) {
    assert_eq!(rows(session, sql), expected, "{sql}");
}

#[track_caller]
fn check_error(session: &Session, sql: &str, code: ErrorCode) {
    let error = session.query(sql).expect_err(sql);
    assert_eq!(error.code(), code, "{sql}: {error}");
}

fn swath(directory: &Path) -> Command {
    let mut command = isolated_swath();
    command.current_dir(directory).stdin(Stdio::null());
    command.args(["--format", "csv", "--no-header", "--threads", "2"]);
    command
}

fn stdout(command: &mut Command) -> String {
    let output = command.output().expect("swath runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).trim().to_string()
}

fn file_count(directory: &Path) -> usize {
    fs::read_dir(directory).map_or(0, Iterator::count)
}

#[test]
fn objects_survive_unless_they_are_temporary() {
    let dir = scratch();
    let first = open(dir.path());
    rows(
        &first,
        "CREATE TABLE t (a INT NOT NULL, b VARCHAR DEFAULT 'x');
         INSERT INTO t VALUES (3, 'c'), (1, NULL);
         CREATE MACRO twice(x) AS 2 * x;
         CREATE MACRO above(k) AS TABLE FROM t WHERE a > k;
         CREATE VIEW v AS FROM t SELECT total: sum(twice(a));
         CREATE TEMP TABLE own AS SELECT 1; CREATE TEMP VIEW own_view AS SELECT 1;
         CREATE TEMP MACRO own() AS 1; SET VARIABLE n = 1",
    );
    first.register("registered", "testdata/sales").expect("a view");
    let second = open(dir.path());
    check(&second, "SHOW TABLES", "t; v");
    check_error(&second, "SELECT own()", ErrorCode::UndefinedFunction);
    check(&second, "SELECT coalesce(getvariable('n'), 0)", "0");
    check_error(&second, "INSERT INTO t (b) VALUES ('y')", ErrorCode::NotNullViolation);
    check_error(&second, "CREATE VIEW t AS SELECT 1", ErrorCode::DuplicateObject);
    check(&second, "INSERT INTO t (a) VALUES (2); FROM t", "3 c; 1 ; 2 x");
    check(&first, "FROM v", "12");
    check(&second, "FROM above(2)", "3 c");
    check(&second, "SHOW CREATE VIEW v", "CREATE VIEW v AS FROM t SELECT total: sum(twice(a))");
    check(
        &second,
        "SELECT table_name, table_type, column_name, is_nullable
         FROM information_schema.tables JOIN information_schema.columns USING (table_name)
         ORDER BY ALL",
        "t BASE TABLE a NO; t BASE TABLE b YES; v VIEW total YES",
    );
    check(&second, "SELECT table_name FROM information_schema.views", "v");
    check(&second, "CREATE TEMP TABLE t AS SELECT 7; FROM t", "7");
    check(&second, "DROP TABLE t; SELECT count(*) FROM t", "3");
    rows(&second, "DROP VIEW v; DROP MACRO twice; DROP TABLE t");
    check(&first, "SHOW TABLES", "own; own_view; registered");
}

#[test]
fn changes_keep_the_order_of_rows() {
    let dir = scratch();
    let session = open(dir.path());
    rows(&session, "CREATE TABLE t AS SELECT 0 AS n");
    for n in 1..20 {
        check(&session, &format!("INSERT INTO t VALUES ({n})"), "1");
    }
    let definition = fs::read_to_string(dir.path().join("tables/t.sql")).expect("a definition");
    assert!(definition.matches(".parquet").count() < 10, "{definition}");
    check(&session, "DELETE FROM t WHERE n % 5 <> 0", "16");
    check(&session, "UPDATE t SET n = -n WHERE n = 5; FROM t", "0; -5; 10; 15");
    rows(
        &session,
        "MERGE INTO t USING (VALUES (10), (7)) s(n) USING (n)
         WHEN MATCHED THEN DELETE WHEN NOT MATCHED THEN INSERT;
         ALTER TABLE t RENAME COLUMN n TO m; ALTER TABLE t RENAME TO u",
    );
    check(&open(dir.path()), "SELECT m FROM u", "0; -5; 15; 7");
    check(&session, "TRUNCATE u; SELECT count(*) FROM u", "0");
}

#[test]
fn types_and_names_round_trip() {
    let dir = scratch();
    let query = "SELECT 1::UTINYINT AS \"select\", 1.50 AS \"a \"\"b\", 'nan'::DOUBLE AS f,
        'ab'::BLOB AS b, TIME '01:02:03.123456789' AS t, DATE '2024-02-29' AS d,
        '2024-01-01 00:00:00.000000001'::TIMESTAMP_NS AS ns, TIMESTAMPTZ '2024-01-01 00:00+02' AS z,
        arrow_cast(1, 'Timestamp(s)') AS s, [['a'], NULL] AS l, {'K': 1, 'v w': [2.5]} AS r,
        MAP {'k': 1} AS m";
    let session = open(dir.path());
    for name in ["\"../Größe /.\"", &"x".repeat(300), &"x".repeat(301)] {
        rows(&session, &format!("CREATE TABLE {name} AS {query}"));
    }
    let (later, name) = (open(dir.path()), "\"../Größe /.\"");
    check(&later, &format!("FROM {name}"), &rows(&session, query));
    check(&later, &format!("DESCRIBE {name}"), &rows(&session, &format!("DESCRIBE {query}")));
    assert_eq!(later.table_names().len(), 3);
}

#[test]
fn intervals_are_stored_exactly() {
    let dir = scratch();
    let (session, value) =
        (open(dir.path()), "INTERVAL '1 month -2 days 2000 hours 1 microsecond'");
    let select = |i: &str| format!("SELECT {i} AS i, [{i}, NULL] AS l, {{'i': {i}}} AS s");
    rows(&session, &format!("CREATE TABLE t AS {}", select(value)));
    check(&open(dir.path()), "FROM t", &rows(&session, &select(value)));
    rows(&session, "UPDATE t SET i = -i, l = [-i, NULL], s = {'i': -i} WHERE s.i > INTERVAL 1 DAY");
    check(&open(dir.path()), "FROM t", &rows(&session, &select(&format!("-{value}"))));
}

#[test]
fn relative_locations_move_with_the_project() {
    let dir = scratch();
    let (old, new) = (dir.path().join("old"), dir.path().join("new"));
    fs::create_dir_all(old.join("in")).expect("created");
    fs::write(old.join("in/a.csv"), "n\n1\n2\n").expect("written");
    let create = "CREATE VIEW v AS FROM 'in';
        CREATE MACRO m(f) AS TABLE FROM read_csv('in/' || f)";
    stdout(swath(&old).args(["--catalog", "db", create]));
    fs::rename(&old, &new).expect("moved");
    let sum = "SELECT sum(v.n * m.n) FROM v, m('a.csv')";
    assert_eq!(stdout(swath(dir.path()).env("SWATH_CATALOG", "new/db").arg(sum)), "9");
    assert_eq!(stdout(swath(&new.join("in")).arg(format!(".open ../db\n{sum}"))), "9");
}

#[test]
fn locations_in_query_table_and_nested_statements_start_at_the_base_directory() {
    let dir = scratch();
    let (project, other) = (dir.path().join("project;1"), dir.path().join("other"));
    for (directory, text) in [(&project, "a\n1\n"), (&other, "b\n2\n")] {
        fs::create_dir(directory).expect("created");
        fs::write(directory.join("x.csv"), text).expect("written");
    }
    let create = "CREATE TABLE t AS SELECT 7 AS n; CREATE VIEW n AS FROM query_table('t');
        CREATE VIEW q AS FROM query_table('x.csv');
        CREATE MACRO r(p) AS TABLE FROM read_csv(p);
        CREATE VIEW s AS SELECT max FROM (SUMMARIZE SELECT - -a FROM r('x.csv'));
        CREATE VIEW d AS SELECT column_name FROM (DESCRIBE FROM read_csv('x.csv'))";
    stdout(swath(&project).args(["--catalog", "../db", create]));
    let query = |sql: &str| stdout(swath(&other).args(["--catalog", "../db", sql]));
    assert_eq!(query("WITH project AS (FROM n, q, s, d) FROM project"), "7,1,1,a");
    // Without a base directory, they start at the working directory.
    let view = "CREATE VIEW q AS FROM query_table('x.csv');";
    fs::write(dir.path().join("db/views/q.sql"), view).expect("written");
    assert_eq!(query("FROM q"), "2");
}

#[test]
fn locations_in_query_table_of_a_macro_start_at_the_base_directory() {
    let dir = scratch();
    let (project, other) = (dir.path().join("project"), dir.path().join("other"));
    for (directory, text) in [(&project, "a\n1\n"), (&other, "a\n2\n")] {
        fs::create_dir_all(directory.join("in")).expect("created");
        fs::write(directory.join("x.csv"), text).expect("written");
        fs::write(directory.join("in/x.csv"), text).expect("written");
    }
    let create = "CREATE TABLE t AS SELECT 7 AS a;
        CREATE MACRO own(f) AS TABLE FROM query_table(['x.csv', 'in/' || f]);
        CREATE MACRO given(f, n) AS TABLE FROM query_table(['x.csv', f, 't', 'main.' || n])";
    stdout(swath(&project).args(["--catalog", "../db", create]));
    let sum = |call: &str| {
        let sql = format!("SELECT sum(a) FROM {call}");
        stdout(swath(&other).args(["--catalog", "../db", sql.as_str()]))
    };
    assert_eq!(sum("own('x.csv')"), "2");
    // The location of the caller and the names of tables keep their meaning.
    assert_eq!(sum("given('x.csv', 't')"), "17");
    // So does a definition without a base directory.
    let old = "CREATE MACRO old() AS TABLE FROM query_table('x.csv');";
    fs::write(dir.path().join("db/macros/old.sql"), old).expect("written");
    assert_eq!(sum("old()"), "2");
}

#[test]
fn a_location_starts_where_it_was_written() {
    let dir = scratch();
    let (project, other) = (dir.path().join("project"), dir.path().join("other"));
    for (directory, text) in [(&project, "a\n1\n"), (&other, "a\n2\n")] {
        fs::create_dir(directory).expect("created");
        fs::write(directory.join("x.csv"), text).expect("written");
    }
    let mut create = "CREATE MACRO r(p) AS TABLE FROM read_csv(p, delim => ',');
        CREATE TABLE t (a INT DEFAULT (SELECT max(a) FROM 'x.csv'), b INT);"
        .to_string();
    let (mut items, mut expected) = ("a".to_string(), "1".to_string());
    let readers = [
        "r(#)",
        "read_csv([#])",
        "summary(#)",
        "query_table(#)",
        "query_table(lower(#))",
        "query('FROM ''' || # || '''')",
        "query(format('FROM r(''{}'')', #))",
    ];
    for (idx, reader) in readers.iter().enumerate() {
        let (literal, parameter) = (reader.replace('#', "'x.csv'"), reader.replace('#', "p"));
        create += &format!(
            "CREATE MACRO l{idx}() AS TABLE FROM {literal};
             CREATE MACRO p{idx}(p := 'x.csv') AS TABLE FROM {parameter};"
        );
        for call in [format!("l{idx}()"), format!("p{idx}()"), format!("p{idx}('x.csv')")] {
            items += &format!(", (SELECT a FROM {call})");
        }
        expected += ",1,1,2";
    }
    stdout(swath(&project).args(["--catalog", "../db", create.as_str()]));
    let query = format!("INSERT INTO t (b) VALUES (0); SELECT {items} FROM t");
    assert_eq!(stdout(swath(&other).args(["--catalog", "../db", query.as_str()])), expected);
}

/// A session without a catalog, and one with a catalog in this directory.
fn both_sessions(catalog: &Path) -> [Session; 2] {
    [Engine::builder().threads(2).build().expect("an engine").session(), open(catalog)]
}

#[test]
fn every_statement_accepts_every_name_of_a_table() {
    // How the table is created, and how it is then named. `public.d` is another table.
    let names = [
        ("CREATE TABLE t", "memory.main.t"),
        ("CREATE TABLE \"T\"", "t"),
        ("CREATE TABLE \"T\"", "main.t"),
        ("CREATE TABLE s.\"D\"", "S.d"),
        ("SET schema = 's'; CREATE TABLE d", "d"),
        ("SET SCHEMA 's'; CREATE TEMP TABLE d", "temp.d"),
        ("CREATE TEMP TABLE temp.t", "temp.main.t"),
        ("CREATE TEMP TABLE t", "pg_temp.t"),
        ("CREATE TEMP TABLE d", "temp.d"),
        ("CREATE SCHEMA temp; CREATE TABLE temp.d", "temp.d"),
    ];
    let statements = "INSERT INTO # VALUES (1), (2); UPDATE # SET a = a + 1;
        DELETE FROM # WHERE a = 2; ALTER TABLE # ADD b INT; COMMENT ON COLUMN #.a IS 'c';
        MERGE INTO # x USING (SELECT 3 AS a) y ON x.a = y.a WHEN MATCHED THEN UPDATE SET b = 4;
        CREATE UNIQUE INDEX i ON # (a); ANALYZE # (a); OPTIMIZE #; SHOW #; SHOW CREATE TABLE #;
        PRAGMA table_info('#'); CREATE OR REPLACE TEMP MACRO m() AS TABLE FROM #;
        CREATE OR REPLACE TEMP VIEW v AS FROM #; SELECT * FROM m(), v, query_table('#')";
    let dir = scratch();
    for session in both_sessions(dir.path()) {
        rows(&session, "CREATE SCHEMA s; CREATE TABLE d AS SELECT 9 AS other");
        rows(&session, "DROP TABLE IF EXISTS temp.d; DROP TABLE IF EXISTS pg_temp.d");
        for (create, name) in names {
            let sql = format!("{create} (a INT); {}", statements.replace('#', name));
            check(&session, &sql, "3 4 3 4 3 4");
            let drop = format!("TRUNCATE {name}; DROP TABLE {name}; DROP VIEW pg_temp.v");
            check(&session, &format!("{drop}; RESET schema; FROM d"), "9");
        }
    }
}

#[test]
fn declared_expressions_keep_their_values() {
    let dir = scratch();
    let values = [
        "- -5",
        "-$n",
        "$n::VARCHAR",
        "$n ^ 2",
        "1 - -2",
        "'a''''b;'",
        "2 IN list_value(1, 2)",
        "'[7]' -> 0",
        "list_transform([1], x -> x + 1)",
        "[x * 2 FOR x IN [1, 2] IF x > 1]",
        "{'a': 1}::STRUCT(a INT)",
    ];
    for session in both_sessions(dir.path()) {
        rows(&session, "SET VARIABLE n = -5");
        for value in values.map(|value| format!("({value})::VARCHAR")) {
            let sql = format!(
                "CREATE OR REPLACE TABLE t (k INT, d TEXT DEFAULT {value} CHECK (d = {value}), g TEXT AS ({value}));
                INSERT INTO t (k) VALUES (1); SELECT d = g AND d = {value} FROM t"
            );
            check(&session, &sql, "true");
        }
        let sql = "CREATE TABLE u (k INT, a UUID DEFAULT uuid(), b UUID DEFAULT uuid());
            INSERT INTO u (k) VALUES (1); SELECT a = b FROM u";
        check(&session, sql, "false");
    }
}

#[test]
fn a_table_is_shown_as_it_was_written() {
    let dir = scratch();
    let items = [
        "j JSON",
        "e ENUM('x', 'y')",
        "s VARCHAR DEFAULT 'a''''b'",
        "n INTEGER DEFAULT -1",
        "l INTEGER[]",
        "CHECK (n IN l)",
    ];
    for session in both_sessions(dir.path()) {
        let sql = format!("CREATE TABLE t ({}); SHOW CREATE TABLE t", items.join(", "));
        let shown = rows(&session, &sql);
        assert!(items.iter().all(|item| shown.contains(item)), "{shown}");
        check(&session, &format!("DROP TABLE t; {shown}; SHOW CREATE TABLE t"), &shown);
    }
}

#[test]
fn a_definition_is_expanded_when_it_is_used() {
    let dir = scratch();
    let query = "SELECT getvariable('y') AS y, list_sort([1, 2]) AS l,
        percentile_disc(0) WITHIN GROUP (ORDER BY i) AS p, arg_min(i, i) AS a FROM range(3) r(i)";
    for session in both_sessions(dir.path()) {
        let create = format!(
            "SET VARIABLE y = 1; CREATE VIEW v AS {query}; CREATE MATERIALIZED VIEW w AS {query};
             CREATE SCHEMA s; CREATE MACRO s.\"m\"() AS TABLE {query}; CREATE VIEW x AS FROM s.m();
             CREATE TABLE t (a INT DEFAULT getvariable('y'));
             SET VARIABLE y = 2; SET default_order = 'desc'; USE s"
        );
        rows(&session, &create);
        check(&session, "INSERT INTO t VALUES (DEFAULT); FROM t", "2");
        for table in ["v", "w", "x", "m()", "\"m\"()", &format!("query($${query}$$)")] {
            check(&session, &format!("FROM {table}"), "2 [2, 1] 2 0");
        }
        check(&session, "CREATE TEMP VIEW z AS FROM m(); USE main; SELECT y FROM s.z", "2");
    }
}

#[test]
fn a_definition_is_shown_as_written() {
    let dir = scratch();
    let view = |schema: &str| {
        format!("create view {schema}v as /* c */ from {schema}t positional join range(1)")
    };
    for session in both_sessions(dir.path()) {
        rows(&session, &format!("CREATE SCHEMA s; USE s; CREATE TABLE t (a INT); {}", view("")));
        for sql in [
            "SHOW CREATE VIEW v",
            "SELECT sql FROM duckdb_views()",
            "SELECT definition FROM information_schema.views",
        ] {
            check(&session, sql, &view("s."));
        }
        let with_target = "CREATE MATERIALIZED VIEW w TO t AS SELECT 1";
        check_error(&session, with_target, ErrorCode::FeatureNotSupported);
        check_error(&session, "CREATE VIEW w (a NOT NULL) AS SELECT 1", ErrorCode::SyntaxError);
        rows(&session, "create macro m(a) as a+1, (a, b) as a+b");
    }
    let stored = fs::read_to_string(dir.path().join("macros/m.sql")).expect("a definition");
    assert_eq!(stored, "create macro m(a) as a+1;\n");
}

#[cfg(feature = "delta")]
#[test]
fn a_parameter_names_a_table_in_every_statement() {
    let dir = scratch();
    let sql =
        "CREATE TABLE IF NOT EXISTS $p (a INT) USING delta; ALTER TABLE IF EXISTS $p ADD b INT;
        CREATE UNIQUE INDEX i ON $p (a); DESCRIBE $p";
    assert!(stdout(swath(dir.path()).args(["-P", "p=lake/", sql])).ends_with("b,INTEGER"));
}

#[test]
fn a_view_depends_on_the_tables_that_it_describes_or_summarizes() {
    let dir = scratch();
    let session = open(dir.path());
    rows(
        &session,
        "CREATE TABLE u AS SELECT 1 AS a; CREATE TABLE a AS SELECT 1 AS b;
         CREATE VIEW v AS FROM (SUMMARIZE u);
         CREATE VIEW w AS FROM (DESCRIBE FROM (DESCRIBE SELECT a FROM main.u))",
    );
    assert!(session.query("DROP TABLE u RESTRICT").is_err());
    check(&session, "DROP TABLE a RESTRICT; SHOW TABLES", "u; v; w");
    check(&session, "DROP TABLE u CASCADE; SHOW TABLES", "");
}

#[test]
fn edits_are_picked_up_and_never_executed() {
    let dir = scratch();
    let session = open(dir.path());
    rows(&session, "CREATE VIEW a AS SELECT 1; CREATE TABLE t AS SELECT 1 AS n");
    let write = |name: &str, text: &str| fs::write(dir.path().join(name), text).expect("written");
    write("views/a.sql", "CREATE VIEW a AS SELECT 2;");
    write("views/b.sql", "CREATE VIEW b AS SELECT 3; DROP TABLE t;");
    check(&session, "FROM a, t", "2 1");
    check_error(&session, "FROM b", ErrorCode::BadFileFormat);
    check(&session, "DROP VIEW b; SHOW TABLES", "a; t");
    let table = fs::read_to_string(dir.path().join("tables/t.sql")).expect("a definition");
    write("tables/t.sql", &table.replace("n BIGINT", "m BIGINT"));
    check_error(&session, "FROM t", ErrorCode::BadFileFormat);
    // This simulates checking out another git branch.
    fs::remove_file(dir.path().join("tables/t.sql")).expect("removed");
    rows(&open(dir.path()), "CREATE TABLE u AS SELECT 1; DROP TABLE u");
    write("tables/t.sql", &table);
    check(&session, "FROM t", "1");
    write("format-version", "3\n");
    check_error(&session, "FROM t", ErrorCode::FeatureNotSupported);
    assert!(Engine::builder().catalog(dir.path()).build().is_err());
}

#[test]
fn an_edit_that_keeps_the_size_and_the_time_is_picked_up() {
    let dir = scratch();
    let session = open(dir.path());
    rows(&session, "CREATE VIEW v AS SELECT 0");
    for value in ["1", "2"] {
        let path = dir.path().join("views/v.sql");
        fs::write(&path, format!("CREATE VIEW v AS SELECT {value};")).expect("written");
        let file = fs::File::options().write(true).open(&path).expect("opened");
        file.set_modified(std::time::UNIX_EPOCH).expect("a time");
        check(&session, "FROM v", value);
    }
}

#[test]
fn schemas_are_stored() {
    let dir = scratch();
    let (session, other) = (open(dir.path()), open(dir.path()));
    rows(&session, "CREATE SCHEMA s; CREATE SCHEMA unused; CREATE TABLE t AS SELECT 0 AS n");
    rows(&session, "USE s; CREATE TABLE t AS SELECT 1 AS n; CREATE VIEW v AS FROM t");
    rows(&session, "INSERT INTO t VALUES (2); UPDATE t SET n = n * 10");
    check(&other, "SELECT sum(n) FROM s.v", "30");
    check(&other, "USE unused; FROM t", "0");
    check(&other, "ALTER TABLE s.t RENAME TO u; SELECT sum(n) FROM swath.s.u", "30");
    check(&other, "CREATE TEMP TABLE s.u AS SELECT 5; FROM s.u", "5");
    check(&other, "DROP TABLE s.u; SELECT sum(n) FROM s.u", "30");
    check_error(&session, "CREATE SCHEMA s", ErrorCode::DuplicateObject);
    rows(&session, "CREATE SCHEMA IF NOT EXISTS s");
    for sql in ["DROP SCHEMA s", "DROP TABLE \"s.u\""] {
        session.query(sql).expect_err(sql);
    }
    check(&session, "DROP SCHEMA s CASCADE; FROM t", "0");
    other.query("USE s").expect_err("it was dropped");
}

#[test]
fn a_stored_view_implies_its_schema() {
    let dir = scratch();
    let session = open(dir.path());
    let views = session.catalog_directory().expect("a catalog").join("views");
    fs::create_dir_all(&views).expect("a directory");
    fs::write(views.join("s%2Ev.sql"), "CREATE VIEW s.v AS SELECT 1;").expect("a file");
    fs::write(views.join("a%2Eb%2Ev.sql"), "CREATE VIEW a.b.v AS SELECT 2;").expect("a file");
    check(&session, "USE s; FROM v", "1");
    check(&session, "FROM a.b.v", "2");
    check(&session, "CREATE SCHEMA s; FROM s.v", "1");
}

#[test]
fn concurrent_writers_lose_nothing() {
    let dir = scratch();
    rows(&open(dir.path()), "CREATE TABLE t AS SELECT 0 AS n");
    std::thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| {
                let session = open(dir.path());
                for _ in 0..4 {
                    rows(&session, "UPDATE t SET n = n + 1; INSERT INTO t VALUES (NULL); FROM t");
                }
            });
        }
    });
    check(&open(dir.path()), "SELECT sum(n), count(*) FROM t", "12 13");
}

#[test]
fn a_reader_survives_the_replacement_of_its_table() {
    let dir = scratch();
    let builder = Engine::builder().threads(1).batch_rows(10).catalog(dir.path());
    let reader = builder.build().expect("a catalog").session();
    let writer = open(dir.path());
    rows(&writer, "CREATE TABLE t AS FROM range(20000); INSERT INTO t FROM range(20000)");
    let stream = reader.query_stream("FROM t", &Params::new(), &Handle::default()).expect("rows");
    rows(&writer, "CREATE OR REPLACE TABLE t AS SELECT 1; DROP TABLE t");
    assert_eq!(stream.map(|batch| batch.expect("a batch").num_rows()).sum::<usize>(), 40_000);
}

#[test]
fn the_sandbox_applies_to_views_but_not_to_the_catalog() {
    let (dir, allowed) = (scratch(), scratch());
    rows(&open(dir.path()), "CREATE VIEW outside AS FROM 'testdata/sales'");
    let builder = Engine::builder().roots(&[allowed.path().into()]).expect("a sandbox");
    let session = builder.catalog(dir.path()).build().expect("a catalog").session();
    check(&session, "CREATE TABLE t AS SELECT 1 AS n; UPDATE t SET n = 2; FROM t", "2");
    check_error(&session, "FROM outside", ErrorCode::InsufficientPrivilege);
    assert!(session.open_catalog(dir.path().join("other")).is_err());
}

#[test]
fn no_definition_stores_a_signed_url() {
    let dir = scratch();
    let session = open(dir.path());
    let signed = "https://example.invalid/a.csv?X-Amz-Signature=dummy4711";
    rows(&session, "CREATE TABLE altered (url VARCHAR)");
    for template in [
        "CREATE VIEW v AS SELECT '@' AS url",
        "CREATE MATERIALIZED VIEW m AS SELECT '@' AS url",
        "CREATE MACRO scalar_url() AS '@'",
        "CREATE MACRO default_url(url := '@') AS url",
        "CREATE MACRO table_url() AS TABLE SELECT '@' AS url",
        "CREATE TABLE t (url VARCHAR DEFAULT '@')",
        "ALTER TABLE altered ALTER COLUMN url SET DEFAULT '@'",
        "COMMENT ON TABLE altered IS '@'",
    ] {
        let error = session.query(&template.replace('@', signed)).expect_err(template).to_string();
        assert!(error.contains("signature") && !error.contains("dummy4711"), "{template}: {error}");
        rows(&session, &template.replace('@', "https://example.invalid/a?format=csv&sort_key=id"));
    }
    rows(&session, &format!("CREATE VIEW commented AS SELECT /* {signed} */ 1 AS n"));
    check(&session, "SELECT count(*) FROM duckdb_views() WHERE contains(sql, 'dummy4711')", "0");
    check(&session, &format!("CREATE TEMP VIEW own AS SELECT '{signed}' AS url; FROM own"), signed);

    // A catalog that already has such a view opens.
    let definition = format!("CREATE VIEW earlier AS SELECT '{signed}' AS url;\n");
    fs::write(dir.path().join("views/earlier.sql"), definition).expect("written");
    check(&open(dir.path()), "FROM earlier", signed);
}

#[test]
fn format_version_1_can_be_read() {
    let dir = scratch_copy("testdata/catalog");
    let session = open(&dir.path().join("v1"));
    check(&session, "SHOW TABLES", "orders; prices; totals");
    check(&session, "SELECT id, item, tags FROM orders", "2 tea [a, b]; 1 jam []; 3 tea ");
    check(&session, "SELECT max(placed) FROM orders", "2024-01-02T03:04:05.678");
    check(&session, "FROM totals ORDER BY item", "jam 8; tea 12");
    check(&session, "SELECT count(*) FROM orders_of('tea')", "2");
    check(
        &session,
        "INSERT INTO orders (id) VALUES (4); SELECT item FROM orders WHERE id = 4",
        "tea",
    );
}

/// Each step adds the next number to `t`, by one of several kinds of statement, and prints it.
fn writer_script(first: u64) -> String {
    let step = |n: u64| {
        let write = match n % 4 {
            0 => format!("INSERT INTO t VALUES ({n})"),
            1 => format!("CREATE OR REPLACE TABLE t AS FROM t UNION ALL SELECT {n}"),
            2 => format!(
                "MERGE INTO t USING (SELECT {n} AS n) s USING (n) WHEN NOT MATCHED THEN INSERT
                 WHEN NOT MATCHED BY SOURCE THEN UPDATE SET n = n"
            ),
            _ => format!(
                "INSERT INTO t VALUES ({n}); ALTER TABLE t RENAME TO u; ALTER TABLE u RENAME TO t"
            ),
        };
        format!("{write}; CREATE OR REPLACE VIEW v AS SELECT {n}; SELECT 'done {n}';\n")
    };
    (first..first + 40).map(step).collect()
}

#[test]
fn killed_writers_lose_nothing() {
    let dir = scratch();
    let session = open(dir.path());
    rows(&session, "CREATE TABLE t AS SELECT 0 AS n; CREATE VIEW v AS SELECT 0");
    let mut last = 0;
    for _ in numbered("SWATH_KILL_ROUNDS", 6) {
        let mut command = swath(dir.path());
        command.args(["--catalog", ".", &writer_script(last + 1)]).stdout(Stdio::piped());
        let mut writer = command.spawn().expect("swath starts");
        let lines = BufReader::new(writer.stdout.take().expect("a pipe")).lines();
        let mut steps = lines.filter_map(|line| line.ok()?.strip_prefix("done ")?.parse().ok());
        let mut confirmed: u64 = steps.next().expect("a first step");
        let started = std::time::Instant::now();
        confirmed = confirmed.max(steps.next().expect("a second step"));
        // The process is killed at a random point during the next steps.
        std::thread::sleep(started.elapsed().mul_f64(3.0 * rand::random::<f64>()));
        writer.kill().expect("killed");
        writer.wait().expect("ended");
        confirmed = steps.last().unwrap_or(confirmed);
        match rows(&session, "SHOW TABLES").as_str() {
            "u; v" => drop(rows(&session, "ALTER TABLE u RENAME TO t")),
            names => assert_eq!(names, "t; v"),
        }
        last = rows(&session, "SELECT max(n) FROM t").parse().expect("a number");
        assert!((confirmed..=confirmed + 1).contains(&last), "{last} after {confirmed}");
        check(&session, "SELECT count(*), count(DISTINCT n) FROM t", &format!("{0} {0}", last + 1));
        let view: u64 = rows(&session, "FROM v").parse().expect("a number");
        assert!((confirmed..=last).contains(&view), "{view} after {confirmed}");
    }
    stdout(swath(dir.path()).args(["--catalog", ".", "DROP TABLE t"]));
    assert_eq!(file_count(&dir.path().join("data")), 0);
}

#[test]
fn writes_and_compactions_leave_a_catalog_intact() {
    // A clone of its git repository has no `.work`.
    for is_clone in [false, true] {
        let dir = scratch();
        let shop = dir.path().join("lake/k=1/shop");
        rows(&open(&shop), "CREATE TABLE a AS SELECT 1 AS i; CREATE TABLE b AS SELECT 100 AS i");
        if is_clone {
            fs::remove_dir_all(shop.join(".work")).expect("removed");
        }
        let file = fs::read_dir(shop.join("data")).expect("listed").next().expect("a file");
        let file = file.expect("an entry").file_name().to_string_lossy().into_owned();
        let session = Engine::open().expect("an engine").session();
        let in_lake = |text: &str| text.replace('$', &dir.path().join("lake").to_string_lossy());
        let copy = |target: &str| in_lake(&format!("COPY (SELECT 7 AS i, 1 AS k) TO {target}"));
        for sql in [
            copy("'$' (OVERWRITE)"),
            copy("'$' (PARTITION_BY (k), REPLACE_PARTITIONS)"),
            copy("'$/k=1/shop' (OVERWRITE)"),
            copy("'$/k=1/shop' (APPEND)"),
            copy("'$/k=1/shop/data' (OVERWRITE)"),
            copy("'$/k=1/shop/data' (APPEND)"),
            copy("'$/k=1/shop/tables/' (OVERWRITE)"),
            copy("'$/k=1/shop/views' (FORMAT delta)"),
            copy("'$/k=1/shop/tables/a.sql' (FORMAT csv)"),
            copy("'$/k=1/shop/format-version' (FORMAT csv)"),
            copy(&format!("'$/k=1/shop/data/{file}'")),
            in_lake("INSERT INTO '$/k=1/shop/data' VALUES (7)"),
        ] {
            let error = session.query(&sql).expect_err(&sql);
            assert!(error.message().contains("the catalog"), "{sql}: {error}");
        }
        // Other files in the directory of a catalog belong to the user.
        for target in ["'$/k=1/shop/data/own.parquet'", "'$/k=1/shop/data/own/' (APPEND)"] {
            check(&session, &format!("{0}; {0}", copy(target)), "1");
        }
        let compact = |path: &str| {
            session.compact(&in_lake(path), &swath::CompactOptions::default(), &Handle::default())
        };
        for path in ["$/k=1/shop", "$/k=1/shop/data", "$/k=1/shop/tables/../data/"] {
            let error = compact(path).expect_err(path);
            assert!(error.message().contains("the catalog"), "{path}: {error}");
        }
        let report = compact("$").expect("compacts");
        assert_eq!((report.files_removed, report.files_added), (2, 1));
        assert!(report.notes.iter().any(|note| note.message.ends_with("part of a catalog")));
        check(&open(&shop), "FROM a UNION ALL FROM b ORDER BY i", "1; 100");
    }
}

#[test]
fn logical_types_are_stored() {
    let dir = scratch();
    for sql in [
        "CREATE TYPE size AS ENUM ('small', 'it''s large')",
        "CREATE TABLE t (s size, j JSON)",
        "INSERT INTO t VALUES ('it''s large', '[1]'), ('small', '[2]')",
        "DROP TYPE size",
        "ALTER TABLE t ADD COLUMN n INTEGER",
        "ALTER TABLE t RENAME TO u",
    ] {
        rows(&open(dir.path()), sql);
    }
    let session = open(dir.path());
    check_error(&session, "INSERT INTO u (s) VALUES ('x')", ErrorCode::InvalidTextRepresentation);
    check_error(&session, "UPDATE u SET s = 'x'", ErrorCode::InvalidTextRepresentation);
    check(&session, "SELECT j[0] FROM u ORDER BY s", "2; 1");
}

#[test]
fn each_iteration_of_a_recursion_reads_the_whole_table() {
    let dir = scratch();
    let session = open(dir.path());
    rows(&session, "CREATE TABLE t AS FROM range(10000) r(k)");
    let step = "SELECT max(k) FROM t JOIN w ON k = n - 3000 HAVING max(k) IS NOT NULL";
    check(
        &session,
        &format!("WITH RECURSIVE w(n) AS (SELECT 9000 UNION ALL {step}) FROM w ORDER BY n"),
        "0; 3000; 6000; 9000",
    );
}

#[test]
fn computed_enums_and_qualified_macros_are_stored() {
    let dir = scratch();
    rows(
        &open(dir.path()),
        "CREATE TABLE t AS FROM (VALUES ('it''s'), ('a')) v(k);
         CREATE TYPE e AS ENUM (SELECT k FROM t ORDER BY k DESC);
         WITH c AS (SELECT 'a' AS k) DELETE FROM t WHERE k IN (SELECT k FROM c);
         CREATE MACRO main.f(x) AS x + 1",
    );
    fs::write(dir.path().join("macros/main%2Ef.sql"), "CREATE MACRO main.f(x) AS 0;")
        .expect("written");
    check(&open(dir.path()), "SELECT k::e, 'a'::e, f(1), main.f(2) FROM t", "it's a 2 3");
}

#[test]
fn logical_types_survive() {
    let dir = scratch();
    rows(
        &open(dir.path()),
        "CREATE TABLE t (size ENUM('small', 'large'), doc JSON);
         INSERT INTO t VALUES ('large', '[7]'), ('small', '[8]');
         CREATE VIEW v AS FROM t; CREATE MATERIALIZED VIEW m AS FROM t",
    );
    let session = open(dir.path());
    for name in ["t", "v", "m"] {
        check(
            &session,
            &format!("SELECT size, doc[0] FROM {name} ORDER BY size"),
            "small 8; large 7",
        );
    }
}

#[test]
fn format_version_2_can_be_read() {
    let dir = scratch_copy("testdata/catalog/v2");
    let session = open(dir.path());
    check(&session, "INSERT INTO items (code) VALUES ('oil') RETURNING id", "3");
    check_error(&session, "UPDATE items SET code = 'tea'", ErrorCode::UniqueViolation);
    check_error(&session, "ALTER TABLE items ALTER n SET NOT NULL", ErrorCode::NotNullViolation);
    rows(
        &session,
        "DROP INDEX by_code; UPDATE items SET code = 'tea'; ALTER TABLE items RENAME n TO m",
    );
    let session = open(dir.path());
    check(&session, "SELECT comment FROM duckdb_tables()", "In stock");
    check_error(&session, "INSERT INTO items (id) VALUES (1)", ErrorCode::UniqueViolation);
    check_error(&session, "INSERT INTO items (m) VALUES (0)", ErrorCode::CheckViolation);
    check_error(&session, "CREATE UNIQUE INDEX i ON items (code)", ErrorCode::UniqueViolation);
}

#[test]
fn a_catalog_of_version_1_gets_the_latest_version_with_its_first_change() {
    let dir = scratch();
    let file = dir.path().join("format-version");
    let version = || fs::read_to_string(&file).expect("a version");
    rows(&open(dir.path()), "CREATE TABLE t AS SELECT 1 AS a");
    assert_eq!(version(), "2\n");
    fs::write(&file, "1\n").expect("an older version");
    rows(&open(dir.path()), "CREATE TEMP SEQUENCE s; FROM t");
    assert_eq!(version(), "1\n");
    rows(&open(dir.path()), "INSERT INTO t VALUES (2)");
    assert_eq!(version(), "2\n");
}

#[test]
fn concurrent_writers_share_a_sequence() {
    let dir = scratch();
    rows(&open(dir.path()), "CREATE SEQUENCE s");
    let script = "SELECT nextval('s') FROM range(3);".repeat(10);
    let draw = || stdout(swath(dir.path()).args(["--catalog", ".", "-c", &script]));
    let printed = std::thread::scope(|scope| {
        [(); 3].map(|()| scope.spawn(draw)).map(|writer| writer.join().expect("a writer")).join(" ")
    });
    let mut values: Vec<u32> =
        printed.split_whitespace().map(|it| it.parse().expect("a number")).collect();
    values.sort_unstable();
    assert_eq!(values, (1..=90).collect::<Vec<_>>());
    let engine = Engine::builder().catalog(dir.path()).build().expect("a catalog");
    let reader = engine.session_with(swath::SessionOptions::default().read_only(true));
    check_error(&reader, "SELECT nextval('s')", ErrorCode::ReadOnlySession);
}

#[test]
fn views_are_renamed_and_dropped_with_their_table() {
    let dir = scratch();
    let (first, second) = (open(dir.path()), open(dir.path()));
    rows(&first, "CREATE TABLE t AS SELECT 1 AS n; create view v as /* all */ from t");
    rows(&first, "ALTER VIEW v RENAME TO w; CREATE VIEW f AS FROM 'testdata/sales' LIMIT 1");
    check(&second, "SHOW CREATE VIEW w", "create view w as /* all */ from t");
    check(&second, "ALTER TABLE f RENAME TO g; SELECT count(*) FROM g", "1");
    check(&second, "CREATE TEMP TABLE t AS SELECT 2; DROP TABLE t CASCADE; FROM w", "1");
    check(&first, "CREATE TEMP VIEW own AS FROM w; DROP TABLE t CASCADE; SHOW TABLES", "g");
}
