//! COPY INTO, with each kind of table as the target.

mod ambiguity;
mod bad_files;
mod changed_files;
mod daily_files;
mod defaults;
mod deliveries;
mod inheritance;
mod inspection;
mod notation;
#[cfg(unix)]
mod private_rejects;
mod recognition;
mod schema_changes;
mod selection;
mod source_columns;
mod source_layouts;
mod target;

use std::fs;
use std::path::Path;
use std::time::SystemTime;

use swath::{Engine, ErrorCode};

use self::Step::{Do, Fails, Gives, Notes, Run, Shows, Stops, Write};
use crate::support::file_url;

/// In SQL, `@` is a scratch directory and `#` the FORMAT option.
#[derive(Clone, Copy)]
enum Step {
    Do(fn(&Path)),
    /// Checks that a warning of the statement contains this. An empty string means that it has
    /// none.
    Notes(&'static str, &'static str),
    Write(&'static str, &'static str),
    Run(&'static str),
    Gives(&'static str, &'static str),
    /// Checks that the result contains this.
    Shows(&'static str, &'static str),
    Fails(&'static str, &'static str),
    /// Fails because it may double or forget rows.
    Stops(&'static str, &'static str),
}

const FORMATS: &[&str] = if cfg!(feature = "delta") { &["parquet", "delta"] } else { &["parquet"] };
const LOAD: &str = "COPY INTO '@/lake' FROM '@/raw' (#)";
const ROWS: &str = "FROM '@/lake' ORDER BY ALL";
const FIRST: Step = Write("raw/a.csv", "id,code\n1,x\n");
const SECOND: Step = Write("raw/b.csv", "id,code\n2,y\n");

fn check(steps: &[Step]) {
    FORMATS.iter().for_each(|format| check_format(format, steps));
}

/// Also for tables in memory and in the catalog, which get these columns.
fn check_all_kinds(columns: &str, steps: &[Step]) {
    check(steps);
    check_kind("memory", columns, steps);
    check_kind("catalog", columns, steps);
}

fn check_format(format: &str, steps: &[Step]) {
    check_kind(format, "", steps);
}

fn check_kind(format: &str, columns: &str, steps: &[Step]) {
    let dir = tempfile::tempdir().expect("a directory");
    let engine = match format {
        "catalog" => Engine::builder().catalog(dir.path().join("catalog")).build(),
        _ => Engine::open(),
    };
    let engine = engine.expect("an engine");
    let query = |sql: &str| {
        let sql = match columns {
            "" => sql.replace('#', &format!("FORMAT {format}")),
            _ => sql.replace(" (#)", "").replace(", #)", ")").replace("'@/lake'", "lake"),
        };
        let sql = sql.replace("file://@", &file_url(dir.path()));
        let answer = engine.query(&sql.replace('@', &dir.path().to_string_lossy()));
        answer.map_err(|error| format!("{error} {:?} {:?}", error.hints(), error.code()))
    };
    let run = |sql: &str| {
        let rows = crate::slt::rows(&query(sql)?);
        Ok::<_, String>(rows.iter().map(|row| row.join(" ")).collect::<Vec<_>>().join(", "))
    };
    if !columns.is_empty() {
        run(&format!("CREATE TABLE lake ({columns})")).expect("a table");
    }
    for step in steps {
        match *step {
            Do(action) => action(dir.path()),
            Notes(sql, part) => {
                let notes = query(sql).expect(sql).notes().to_vec();
                let has_part = notes.iter().any(|note| note.message.contains(part));
                assert_eq!(has_part, !part.is_empty(), "{format}: {sql}: {notes:?}");
            }
            Write(name, content) => {
                let path = dir.path().join(name);
                fs::create_dir_all(path.parent().expect("a parent")).expect("creates");
                fs::write(path, content).expect("writes");
            }
            Run(sql) => assert_eq!(run(sql).err(), None, "{format}: {sql}"),
            Gives(sql, rows) => assert_eq!(run(sql).as_deref(), Ok(rows), "{format}: {sql}"),
            Shows(sql, part) => {
                let rows = run(sql).expect(sql);
                assert!(rows.contains(part), "{format}: {sql}: {rows}");
            }
            Fails(sql, part) => {
                let error = run(sql).expect_err(sql);
                assert!(error.contains(part), "{format}: {sql}: {error}");
            }
            Stops(sql, part) => {
                let error = run(sql).expect_err(sql);
                let code = format!("{:?}", ErrorCode::AmbiguousInput);
                assert!(error.contains(part) && error.ends_with(&code), "{format}: {sql}: {error}");
            }
        }
    }
}

#[test]
fn a_file_is_loaded_once_under_any_equivalent_path() {
    check(&[
        FIRST,
        Gives(LOAD, "1"),
        Gives("COPY INTO '@/lake/' FROM 'file://@/raw/../raw/*.csv'", "0"),
        SECOND,
        Gives(
            "CREATE VIEW v AS FROM '@/lake'; COPY INTO v FROM read_csv('@/raw', header => true)",
            "1",
        ),
        Gives(ROWS, "1 x, 2 y"),
        Gives("COPY INTO '@/lake' FROM '@/raw/a.csv' (FORCE)", "1"),
        Gives(LOAD, "0"),
    ]);
}

#[test]
fn a_changed_file_needs_a_decision() {
    check(&[
        FIRST,
        Run(LOAD),
        SECOND,
        Write("raw/a.csv", "id,code\n30,z\n"),
        Fails(LOAD, "a.csv has changed"),
        Gives("COPY INTO '@/lake' FROM '@/raw' (ON_CHANGED 'skip')", "1"),
        Gives("COPY INTO '@/lake' FROM '@/raw' (ON_CHANGED 'reload')", "1"),
        Gives(LOAD, "0"),
        Gives(ROWS, "1 x, 2 y, 30 z"),
    ]);
}

#[test]
fn new_files_get_the_types_of_the_target() {
    check(&[
        Write("raw/k=a/a.csv", "id,code\n1,x\n"),
        Run("COPY INTO '@/lake' FROM '@/raw' (#, PARTITION_BY (k))"),
        Write("raw/k=01/b.csv", "code,id\n1.50,2\n007,3\n8,1.5\n"),
        Fails(LOAD, "b.csv:4:3"),
        Gives("COPY INTO '@/lake' FROM '@/raw' (ON_ERROR 'reject')", "2"),
        Gives(ROWS, "1 x a, 2 1.50 01, 3 007 01"),
        Gives("SELECT line, text FROM '@/lake_rejects'", "4 1.5"),
    ]);
}

#[test]
fn types_follow_renamed_columns_but_not_computed_ones() {
    let load = "COPY INTO '@/lake' FROM (SELECT (id * 2)::INT AS id, code AS c FROM '@/raw') (#)";
    let second = Write("raw/b.csv", "id,code\n1.5,1.50\n");
    check(&[FIRST, Run(load), second, Run(load), Gives(ROWS, "2 x, 3 1.50")]);
}

#[test]
fn new_columns_need_an_option() {
    check(&[
        FIRST,
        Run(LOAD),
        Write("raw/b.csv", "id,n\n2,5\n"),
        Fails(LOAD, "no column `n`"),
        Run("COPY INTO '@/lake' FROM '@/raw' (ALLOW_NEW_COLUMNS)"),
        Gives("SELECT id, code, n FROM '@/lake' ORDER BY id", "1 x NULL, 2 NULL 5"),
    ]);
}

#[test]
fn only_files_that_are_excluded_by_their_paths_stay_new() {
    check(&[
        Write("raw/k=1/a.csv", "id\n1\n"),
        Write("raw/k=2/a.csv", "id\n2\n"),
        Write("raw/k=3/a.csv", "id\n3\n"),
        Fails("COPY INTO '@/lake' FROM (FROM '@/raw' LIMIT 1) (#)", "LIMIT"),
        Gives("COPY INTO '@/lake' FROM (FROM '@/raw' WHERE k = 1) (#)", "1"),
        Gives("COPY INTO '@/lake' FROM (FROM '@/raw' WHERE k = 2 AND id > 5)", "0"),
        Gives(LOAD, "1"),
        Gives(ROWS, "1 1, 3 3"),
    ]);
}

#[test]
fn a_source_without_rows_determines_no_types() {
    check(&[
        Fails(LOAD, "no file matches"),
        Write("raw/a.csv", ""),
        Gives(LOAD, "0"),
        Write("raw/a.csv", "id,code\n"),
        Gives("COPY INTO '@/lake' FROM read_csv('@/raw', header => true) (#)", "0"),
        FIRST,
        Run(LOAD),
        Gives("SELECT typeof(id) FROM '@/lake'", "BIGINT"),
    ]);
}

#[test]
fn only_replacing_the_target_clears_the_record() {
    check(&[
        FIRST,
        SECOND,
        Run(LOAD),
        Run("COPY (FROM '@/lake') TO '@/lake' (OVERWRITE)"),
        Run("DELETE FROM '@/lake' WHERE id = 1"),
        Run("TRUNCATE '@/lake'"),
        Gives(LOAD, "0"),
        Run("COPY (SELECT 9 AS id, 'z' AS code) TO '@/lake' (OVERWRITE)"),
        Gives(LOAD, "2"),
        Gives(LOAD, "0"),
    ]);
}

#[cfg(feature = "delta")]
#[test]
fn the_record_follows_restore_and_survives_checkpoints() {
    let properties = "ALTER TABLE '@/lake' SET TBLPROPERTIES ('delta.checkpointInterval' = '1')";
    let steps = [
        FIRST,
        Run(LOAD),
        Run(properties),
        SECOND,
        Gives(LOAD, "1"),
        Run("RESTORE '@/lake' TO VERSION AS OF 1"),
        Gives(LOAD, "1"),
        Gives(LOAD, "0"),
        Gives(ROWS, "1 x, 2 y"),
    ];
    check_format("delta", &steps);
}

#[test]
fn a_backfill_is_remembered_for_the_files_that_existed_at_the_first_load() {
    let steps = [
        FIRST,
        Write("raw/b.csv", "id,code\n5,y\n"),
        Write("raw/c.csv", "id,code\n9,z\n"),
        Run("COPY (FROM '@/raw/a.csv') TO '@/lake/' (#)"),
        Gives("COPY INTO '@/lake' FROM '@/raw/b.csv'", "1"),
        Gives("COPY INTO '@/lake' FROM '@/raw/c.csv'", "1"),
        Stops(LOAD, "a.csv"),
        Write("raw/d.csv", "id,code\n5,again\n"),
        // The clock of a file system may be a few milliseconds behind.
        Do(|dir| {
            let file = fs::File::options().append(true).open(dir.join("raw/d.csv")).expect("opens");
            file.set_modified(SystemTime::now()).expect("sets the time");
        }),
        Gives("COPY INTO '@/lake' FROM '@/raw' (ON_UNRECORDED 'record')", "1"),
        Gives(ROWS, "1 x, 5 again, 5 y, 9 z"),
    ];
    check(&steps);
}

#[test]
fn a_query_reads_one_source_and_perhaps_the_target() {
    check(&[
        FIRST,
        Run(LOAD),
        Write("raw/b.csv", "id,code\n1,x\n2,y\n"),
        Fails("COPY INTO '@/lake' FROM (FROM '@/raw/a.csv' UNION FROM '@/raw')", "one location"),
        Fails("CREATE TABLE t (id INT); COPY INTO t FROM '@/raw'", "column `code` does not exist"),
        Fails("COPY INTO '@/lake' FROM '@/raw' (OVERWRITE)", "does not apply"),
        Gives(
            "COPY INTO '@/lake' FROM (FROM '@/raw' WHERE id NOT IN (SELECT id FROM '@/lake'))",
            "1",
        ),
    ]);
}

#[test]
fn concurrent_loaders_load_each_file_once() {
    for format in FORMATS {
        let dir = tempfile::tempdir().expect("a directory");
        fs::create_dir(dir.path().join("raw")).expect("creates");
        let root = dir.path().display();
        let load = format!("COPY INTO '{root}/lake' FROM '{root}/raw' (FORMAT {format})");
        let run =
            |sql: &str| crate::slt::rows(&Engine::open().expect("opens").query(sql).expect(sql));
        for id in 1..=3 {
            fs::write(format!("{root}/raw/{id}.csv"), format!("id\n{id}\n")).expect("writes");
            std::thread::scope(|scope| {
                for _ in 0..3 {
                    scope.spawn(|| run(&load));
                }
            });
        }
        assert_eq!(run(&format!("FROM '{root}/lake' ORDER BY id")).concat(), ["1", "2", "3"]);
    }
}

#[test]
fn errors_name_the_file() {
    let fails = |content, part| [FIRST, Run(LOAD), Write("raw/b.csv", content), Fails(LOAD, part)];
    for steps in [
        fails("id,code,n\n2,y,5\n", "b.csv"),
        fails("2,y\n3,z\n", "b.csv', names => ['id', 'code'])"),
        fails("<html>\n<body>Not found</body>\n</html>\n", "HTML"),
    ] {
        check_all_kinds("id BIGINT, code VARCHAR", &steps);
    }
    let not_null = "ALTER TABLE '@/lake' ALTER id SET NOT NULL";
    check_all_kinds(
        "id BIGINT, code VARCHAR",
        &[
            FIRST,
            Run(LOAD),
            Write("raw/b.csv", "id\n2\n"),
            Fails("COPY INTO '@/lake' FROM (SELECT id, coed FROM '@/raw')", "b.csv"),
            Notes(LOAD, "b.csv has no column `code`"),
            Run(not_null),
            Write("raw/c.csv", "id,code\n,z\n"),
            Fails(LOAD, "c.csv"),
        ],
    );
}

#[test]
fn a_load_removes_the_rejects_of_one_that_did_not_commit() {
    let reject = "COPY INTO '@/lake' FROM '@/raw' (ON_ERROR 'reject')";
    let forget_loads = Run("COPY (SELECT 0 AS id, 'z' AS code) TO '@/lake/' (#, OVERWRITE)");
    check(&[
        forget_loads,
        Write("raw/a.csv", "id,code\n1,x\nbad,y\n"),
        Run(reject),
        Write("raw/a.csv", "id,code\n2,x\nworse,y\n"),
        Run("COPY INTO '@/lake' FROM '@/raw' (ON_ERROR 'reject', ON_CHANGED 'reload')"),
        Gives("SELECT text FROM '@/lake_rejects' ORDER BY text", "bad, worse"),
        forget_loads,
        FIRST,
        Run(LOAD),
        Fails("FROM '@/lake_rejects'", "no "),
    ]);
}
