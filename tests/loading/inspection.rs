//! `loads()`, dry runs, EXPLAIN and the result of a load say what becomes of each file.

use std::fs;

use swath::{Engine, LoadState};

use super::Step::{Fails, Gives, Run, Shows, Write};
use super::{FIRST, LOAD, ROWS, SECOND, check, check_all_kinds};
use crate::support::with_slashes;

const COLUMNS: &str = "id BIGINT, code VARCHAR, source VARCHAR";
const FILES: &str =
    "SELECT parse_filename(file), state, rows FROM loads('@/lake') ORDER BY time, file";

#[test]
fn loads_lists_each_version_of_each_file() {
    let load = "COPY INTO '@/lake' FROM (SELECT *, filename AS source FROM '@/raw' WHERE id < 9) (ON_CHANGED 'replace', ON_DUPLICATE 'skip', #)";
    let steps = [
        FIRST,
        Run("COPY (FROM (VALUES (2, 'y'), (3, 'z')) t(id, code)) TO '@/raw/b.parquet'"),
        Run(load),
        Write("raw/a.csv", "id,code\n1,w\n9,dropped\n"),
        Run(load),
        Write("raw/c.csv", "id,code\n1,w\n9,dropped\n"),
        Run(load),
        Run(load),
        Gives(FILES, "a.csv replaced 1, b.parquet loaded 2, a.csv loaded 2, c.csv skipped NULL"),
        Gives("SELECT bool_and(time > now() - INTERVAL 1 HOUR) FROM loads('@/lake')", "true"),
    ];
    check_all_kinds(COLUMNS, &steps);
}

#[test]
fn a_copy_of_a_table_has_its_loads_and_a_file_counts_its_rows_once() {
    check(&[
        Write("raw/a.csv", "id,code\n1,x\n2,y\n"),
        Run("COPY INTO '@/old' FROM (FROM '@/raw' WHERE id >= (SELECT min(id) FROM '@/raw')) (#)"),
        Fails(FILES, "no file matches"),
        Run("CREATE TABLE t AS FROM '@/old'; COPY t TO '@/lake/' (#)"),
        Gives(FILES, "a.csv loaded 2"),
        Gives("SELECT rows FROM loads(t) UNION ALL SELECT rows FROM loads('t')", "2, 2"),
    ]);
}

#[test]
fn a_dry_run_changes_nothing_and_agrees_with_the_load() {
    for format in super::FORMATS {
        let dir = tempfile::tempdir().expect("a directory");
        let root = with_slashes(dir.path());
        let write = |name: &str, text: &str| {
            fs::write(dir.path().join("raw").join(name), text).expect("writes")
        };
        let engine = Engine::open().expect("an engine");
        let load = |options: &str| {
            let sql =
                format!("COPY INTO '{root}/lake' FROM '{root}/raw' (FORMAT {format}, {options})");
            engine.query(&sql).expect(&sql)
        };
        let describe = |options: &str| {
            let answer = load(options);
            let files = answer.loaded_files().iter();
            Vec::from_iter(files.map(|it| {
                (it.file[root.len()..].to_string(), it.state, it.rows, it.reason.clone())
            }))
        };
        let list_all = || {
            crate::slt::rows(
                &engine.query(&format!("FROM glob('{root}/**/{{*,.*,_*}}')")).expect("lists"),
            )
        };
        fs::create_dir(dir.path().join("raw")).expect("creates");
        write("a.csv", "id,n\n1,\n");
        write("b.csv", "id,n\n2,\n");
        assert_eq!(load("DRY_RUN").row_count(), 2);
        assert!(!dir.path().join("lake").exists());
        assert_eq!(load("DRY_RUN false").rows_affected(), Some(2));

        write("a (1).csv", "id,n\n1,\n");
        write("b.csv", "id,n\n22,\n");
        write("c.csv", "id,n\n3,5\n4,6\n");
        write("d.csv", "id,n\nfifty,7\n");
        let before = list_all();
        let states =
            Vec::from_iter(describe("DRY_RUN").into_iter().map(|it| format!("{} {}", it.0, it.1)));
        let expected = "/raw/b.csv error, /raw/d.csv error, /raw/c.csv loaded, /raw/a (1).csv skipped, /raw/a.csv skipped";
        assert_eq!(states.join(", "), expected);
        let planned = describe("ON_ERROR 'skip_file', DRY_RUN");
        assert_eq!(list_all(), before);
        assert_eq!((planned[0].1, planned[2].2), (LoadState::SetAside, Some(2)));
        assert_eq!(describe("ON_ERROR 'skip_file'"), planned);
    }
}

#[test]
fn a_dry_run_leaves_each_kind_of_table_as_it_is() {
    let steps = [
        FIRST,
        Run(LOAD),
        SECOND,
        Run("BEGIN"),
        Run("COPY INTO '@/lake' FROM '@/raw' (DRY_RUN, #)"),
        Run("COMMIT"),
        Gives(ROWS, "1 x"),
        Gives(LOAD, "1"),
    ];
    check_all_kinds("id BIGINT, code VARCHAR", &steps);
}

#[test]
fn explain_counts_only_the_new_files() {
    let explain = "EXPLAIN COPY INTO '@/lake' FROM '@/raw'";
    let steps = [
        FIRST,
        Shows(explain, "1 of 1"),
        Run(LOAD),
        Shows(explain, "no new files"),
        SECOND,
        Shows(explain, "1 of 1"),
    ];
    check_all_kinds("id BIGINT, code VARCHAR", &steps);
}

#[test]
fn the_hints_of_a_stop_are_statements_that_go_on() {
    let dir = tempfile::tempdir().expect("a directory");
    let root = with_slashes(dir.path());
    let engine = Engine::open().expect("an engine");
    for (idx, options) in
        ["", " (FORMAT parquet,)", " WITH (ON_DUPLICATE 'error') -- nightly"].iter().enumerate()
    {
        for (hint, expected) in [(0, 0), (1, 1)] {
            let load = format!("COPY INTO '{root}/lake{idx}{hint}' FROM '{root}/*.csv'{options}");
            let _ = fs::remove_file(dir.path().join("b.csv"));
            fs::write(dir.path().join("a.csv"), "id\n1\n").expect("writes");
            engine.query(&load).expect("loads");
            fs::write(dir.path().join("b.csv"), "id\r\n1\r\n").expect("writes");
            let error = engine.query(&format!("SELECT 1; {load}")).expect_err("a duplicate");
            let (_, statement) = error.hints()[hint].split_once(": ").expect("a statement");
            assert_eq!(engine.query(statement).expect(statement).rows_affected(), Some(expected));
        }
    }
}
