//! What a job logs to stderr, and which warnings are fatal.

use std::fs;
use std::path::Path;

use crate::support::isolated_swath;

/// Whether the command succeeded, and its stderr.
fn run(dir: &Path, args: &[&str]) -> (bool, String) {
    let mut command = isolated_swath();
    let output = command.args(args).current_dir(dir).env("XDG_CACHE_HOME", dir).output();
    let output = output.expect("swath runs");
    (output.status.success(), String::from_utf8_lossy(&output.stderr).into_owned())
}

fn project() -> tempfile::TempDir {
    let dir = tempfile::tempdir().expect("a directory");
    fs::create_dir(dir.path().join("raw")).expect("creates");
    fs::write(dir.path().join("raw/a.csv"), "id,code\n1,x\n2,y\n").expect("writes");
    dir
}

#[test]
fn a_script_logs_what_each_statement_did() {
    let dir = project();
    let script = "COPY INTO 'lake' FROM 'raw'; COPY INTO 'lake' FROM 'raw'; FROM 'lake';
        DELETE FROM 'lake' WHERE id = 1; COPY 'lake' TO 'out.csv';
        CREATE TABLE t (a INT); CREATE UNIQUE INDEX i ON t (a);
        COMMENT ON TABLE t IS 'x'; ALTER TABLE t RENAME TO u";
    fs::write(dir.path().join("job.sql"), script).expect("writes");
    let log = "loaded 2 rows from 1 file into 'lake'
loaded 0 rows from 0 files into 'lake'; skipped 1 file from earlier loads
deleted 1 row from 'lake'
wrote 1 row to 'out.csv'
created table t
created a unique index on t
set a comment in t
renamed t to u
";
    assert_eq!(run(dir.path(), &["-f", "job.sql"]), (true, log.to_string()));
    for args in [&["-q", "-f", "job.sql"][..], &["--notes", "off", "-f", "job.sql"], &[script]] {
        assert_eq!(run(dir.path(), args), (true, String::new()), "{args:?}");
    }
}

#[test]
fn fatal_notes_are_all_shown_and_can_be_allowed() {
    let dir = project();
    assert!(run(dir.path(), &["COPY INTO 'lake' FROM 'raw'"]).0);
    fs::write(dir.path().join("raw/b.csv"), "id\n3\n4\nbad\n").expect("writes");
    let load = "COPY INTO 'lake' FROM read_csv(['raw', 'raw/a.csv']) (ON_ERROR 'reject'); SELECT 1 AS code";
    let (succeeded, error) = run(dir.path(), &["--fatal-notes", load]);
    assert!(!succeeded && !error.contains("SELECT 1"), "{error}");
    for part in ["b.csv has no column", "file twice", "--allow-notes duplicate,missing_column"] {
        assert!(error.contains(part), "{error}");
    }
    assert!(!dir.path().join("lake_rejects").exists());
    for (kinds, succeeds) in [("duplicate", false), ("duplicate,missing_column", true)] {
        assert_eq!(run(dir.path(), &["--fatal-notes", "--allow-notes", kinds, load]).0, succeeds);
    }
    assert!(dir.path().join("lake_rejects").exists());
}

#[test]
fn an_option_allows_only_the_notes_of_its_own_source() {
    let dir = project();
    for (name, text) in [("short.csv", "a,b\n1,2\n3\n4,5\n5,6\n"), ("bad.csv", "a,b\n1,2\nx,3\n")] {
        fs::write(dir.path().join(name), text).expect("writes");
    }
    for (other, succeeds) in [
        ("'bad.csv', types => {'a': 'INT'}, on_error => 'null'", false),
        ("'bad.csv', types => {'a': 'INT'}, on_error => 'reject'", true),
        ("'bad.csv', types => {'b': 'INT'}, on_error => 'null'", true),
    ] {
        let sql = format!("FROM read_csv('short.csv', ragged => 'reject') s, read_csv({other}) t");
        let (succeeded, stderr) = run(dir.path(), &["--fatal-notes", &sql]);
        assert_eq!(succeeded, succeeds, "{other}: {stderr}");
        assert!(run(dir.path(), &["--fatal-notes", "--allow-notes", "rejected", &sql]).0);
    }
}

#[test]
fn a_forced_vacuum_empties_the_caches() {
    let dir = project();
    // A file that has just changed is not cached.
    let file = fs::File::options().write(true).open(dir.path().join("raw/a.csv"));
    file.and_then(|file| file.set_modified(std::time::UNIX_EPOCH)).expect("a time");
    crate::caches::reuse::settle();
    let query = "SELECT code, count(*) FROM 'raw' GROUP BY code";
    let create = format!("CREATE MATERIALIZED VIEW v AS {query}; {query}");
    assert!(run(dir.path(), &["--catalog", "shop", "--reuse", &create]).0);
    let count = |name: &str| fs::read_dir(dir.path().join(name)).map_or(0, Iterator::count);
    for (vacuum, is_emptied) in
        [("VACUUM 'raw'", false), ("VACUUM 'raw' RETAIN 0 HOURS FORCE", true)]
    {
        assert!(run(dir.path(), &["--catalog", "shop", vacuum]).0);
        assert_eq!([count("shop/.cache") == 0, count("swath") == 0], [is_emptied; 2], "{vacuum}");
    }
}
