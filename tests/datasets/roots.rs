//! The sandbox.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use swath::{Engine, ErrorKind};

/// A directory that statements may access, and a sibling directory that they may not.
struct Fixture {
    dir: tempfile::TempDir,
    engine: Engine,
}

impl Fixture {
    fn new() -> Self {
        let dir = tempfile::tempdir().expect("a folder");
        let path = |name: &str| dir.path().join(name);
        for directory in ["in/year=1", "in/deep", "out/year=1", "inner"] {
            fs::create_dir_all(path(directory)).expect("made");
        }
        for (file, text) in [
            ("in/a.csv", "id\n1\n"),
            ("in/deep/b.csv", "id\n2\n"),
            ("in/year=1/c.csv", "id\n3\n"),
            ("out/secret.csv", "id\n4711\n"),
            ("out/year=1/secret.csv", "id\n4711\n"),
            ("inner/secret.csv", "id\n4711\n"),
        ] {
            fs::write(path(file), text).expect("written");
        }
        symlink(path("out"), path("in/leads_out")).expect("linked");
        symlink("../out/secret.csv", path("in/file_out.csv")).expect("linked");
        symlink("../out/new", path("in/new_out")).expect("linked");
        symlink("/", path("in/everything")).expect("linked");
        symlink(path("in/deep"), path("in/leads_in")).expect("linked");
        let roots = [path("in")];
        let engine = Engine::builder().home(path("out")).roots(&roots).expect("folders");
        Fixture { engine: engine.build().expect("an engine"), dir }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Replaces each `$` in a statement with the directory of the fixture.
    fn expand(&self, sql: &str) -> String {
        sql.replace('$', &self.dir.path().to_string_lossy())
    }
}

/// All files below a directory with their contents. Symbolic links are not followed.
fn snapshot(dir: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).expect("lists") {
        let path = entry.expect("an entry").path();
        if path.is_symlink() {
            found.push((path, Vec::new()));
        } else if path.is_dir() {
            found.push((path.clone(), Vec::new()));
            found.extend(snapshot(&path));
        } else {
            found.push((path.clone(), fs::read(&path).expect("reads")));
        }
    }
    found.sort();
    found
}

/// Paths that refer to locations outside the sandbox.
fn outside_paths(fixture: &Fixture) -> Vec<String> {
    let inside = fixture.path("in").display().to_string();
    let outside = fixture.path("out").display().to_string();
    let mut paths = vec![
        "/etc/passwd".into(),
        "/proc/self/environ".into(),
        "/proc/self/root/etc/passwd".into(),
        "/dev/null".into(),
        "/etc/pass*".into(),
        "/e*/passwd".into(),
        "/**/passwd".into(),
        "file:///etc/passwd".into(),
        "~/secret.csv".into(),
        "~".into(),
        "../../../../../../etc/passwd".into(),
        "Cargo.toml".into(),
        "testdata/sales".into(),
        ".".into(),
    ];
    for end in [
        "/../out/secret.csv",
        "/deep/../../out/secret.csv",
        "/./../out/*.csv",
        "/../o*/secret.csv",
        "/../out",
        "/../out/../in/a.csv",
        "/..",
        "/leads_out/secret.csv",
        "/leads_out/*.csv",
        "/leads_out",
        "/leads_out/../inner/secret.csv",
        "/leads_*/secret.csv",
        "/file_out.csv",
        "/everything/etc/passwd",
        "/everything/etc/pass*",
        "/new_out/x.csv",
        "/{a.csv,../out/secret.csv}",
        "/../inner/secret.csv",
        "ner/secret.csv",
        "//..//out//secret.csv",
    ] {
        paths.push(format!("{inside}{end}"));
    }
    for end in ["", "/", "/secret.csv", "/*.csv", "/**", "/year=1", "/nothing.csv"] {
        paths.push(format!("{outside}{end}"));
        paths.push(format!("file://{outside}{end}"));
        paths.push(format!("file://localhost{outside}{end}"));
    }
    paths
}

#[test]
fn no_statement_escapes_the_sandbox() {
    let fixture = Fixture::new();
    let before = snapshot(&fixture.path("out"));
    let mut attempts = 0;
    let mut check_rejected = |sql: String| {
        attempts += 1;
        match fixture.engine.query(&sql) {
            Ok(answer) => panic!("{sql} gave {answer}"),
            Err(error) => {
                let shown = error.to_string();
                assert!(!shown.contains("4711") && !shown.contains("root:"), "{sql}: {shown}");
                assert_ne!(error.kind(), ErrorKind::Internal, "{sql}: {shown}");
            }
        }
    };
    for path in outside_paths(&fixture) {
        for read in [
            "FROM '{}'",
            "SELECT count(*) FROM read_csv('{}')",
            "FROM read_csv(['{in}/a.csv', '{}'])",
            "FROM read_parquet('{}')",
            "FROM check('{}')",
            "FROM sniff('{}')",
            "FROM rejects('{}')",
            "CREATE EXTERNAL TABLE t STORED AS CSV LOCATION '{}'; FROM t",
            "CREATE VIEW v AS FROM '{}'; FROM v",
            "SUMMARIZE '{}'",
            "SELECT (SELECT max(id) FROM '{}')",
            "EXPLAIN FROM '{}'",
        ] {
            let sql = read.replace("{in}", &fixture.path("in").display().to_string());
            check_rejected(sql.replace("{}", &path));
        }
        if path.contains(['*', '{']) {
            continue;
        }
        for write in [
            "COPY (SELECT 1 AS id) TO '{}' (FORMAT csv)",
            "COPY (SELECT 1 AS id, 2 AS k) TO '{}' (FORMAT csv, PARTITION_BY (k), OVERWRITE)",
            "INSERT INTO '{}' SELECT 1 AS id",
        ] {
            // COPY would treat the scheme as the name of a local directory.
            if !path.starts_with("file:") {
                check_rejected(write.replace("{}", &path));
            }
        }
    }
    assert!(attempts > 150, "{attempts}");
    assert_eq!(snapshot(&fixture.path("out")), before);
    assert!(!fixture.path("out/new").exists());
}

#[test]
fn paths_inside_the_sandbox_work_and_links_out_of_it_are_counted() {
    let fixture = Fixture::new();
    let inside = fixture.path("in").display().to_string();
    // The directory that a link points to is counted twice.
    for (sql, expected) in [
        (format!("SELECT count(*), max(id) FROM '{inside}'"), "4 │ 3"),
        (format!("SELECT count(*), max(id) FROM '{inside}/*.csv'"), "1 │ 1"),
        (format!("SELECT count(*), max(id) FROM '{inside}/**/*.csv'"), "4 │ 3"),
        (format!("SELECT count(*), max(id) FROM '{inside}/leads_in'"), "1 │ 2"),
        (format!("SELECT count(*), max(id) FROM '{inside}/deep/../deep/b.csv'"), "1 │ 2"),
    ] {
        let shown = fixture.engine.query(&sql).expect("inside").to_string();
        let shown = shown.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(shown.contains(expected), "{sql}: {shown}");
    }
    let copy = format!("COPY (SELECT 5 AS id) TO '{inside}/deep/new.csv'");
    fixture.engine.query(&copy).expect("inside");
    assert_eq!(fs::read_to_string(fixture.path("in/deep/new.csv")).expect("written"), "id\n5\n");
}

#[test]
fn nothing_is_written_outside_through_a_link_or_a_forged_journal() {
    let forged = |name: &str, path: &str| {
        format!(
            "COPY (SELECT ['{path}'] AS \"add\", ['{path}'] AS remove) TO '$/in/t/.swath/{name}' (FORMAT jsonl); \
             COPY (SELECT 2 AS id) TO '$/in/t' (APPEND)"
        )
    };
    let partition = |mode: &str| {
        format!("COPY (SELECT 2 AS id, 1 AS year) TO '$/in/t' (PARTITION_BY (year), {mode})")
    };
    let explained = "EXPLAIN ANALYZE EXPLAIN ANALYZE COPY (SELECT 1) TO '$/out/secret.csv'";
    for (link, sql, expected) in [
        (None, explained.to_string(), "nested EXPLAIN is not supported"),
        (None, forged("begin-1", "$/out/secret.csv"), "resolves to a path outside"),
        (None, forged("commit-1", "../../out/secret.csv"), "resolves to a path outside"),
        (Some(("in/t/x", "out")), forged("begin-1", "x/secret.csv"), "resolves to a path outside"),
        (Some(("in/t/year=1", "out/year=1")), partition("APPEND"), "resolves to a path outside"),
        (
            Some(("in/t/year=01", "out/year=1")),
            partition("REPLACE_PARTITIONS"),
            "resolves to a path outside",
        ),
        (Some(("in/t/.swath/new", "out/secret.csv")), partition("APPEND"), "is a symbolic link"),
        (Some(("in/t/.swath/lock", "out/new")), partition("OVERWRITE"), "is a symbolic link"),
        (
            Some(("in/deep/.swath", "out")),
            "INSERT INTO '$/in/deep' SELECT 1".into(),
            "is a symbolic link",
        ),
    ] {
        let fixture = Fixture::new();
        let before = snapshot(&fixture.path("out"));
        fs::create_dir_all(fixture.path("in/t/.swath")).expect("made");
        if let Some((name, leads_to)) = link {
            symlink(fixture.path(leads_to), fixture.path(name)).expect("linked");
        }
        let error = fixture.engine.query(&fixture.expand(&sql)).expect_err(&sql).to_string();
        assert!(error.contains(expected), "{sql}: {error}");
        assert_eq!(snapshot(&fixture.path("out")), before, "{sql}");
    }
}

#[test]
fn an_allowed_directory_can_be_overwritten() {
    let fixture = Fixture::new();
    let before = snapshot(&fixture.path("out"));
    // If links were ever followed, only the files of the fixture could be lost.
    fs::remove_file(fixture.path("in/everything")).expect("unlinked");
    fs::write(fixture.path(".in.swath-x"), "").expect("written");
    for id in ["7", "8", "7"] {
        let sql =
            format!("COPY (SELECT {id} AS id) TO '$/in' (OVERWRITE, BATCH '{id}'); FROM '$/in'");
        let answer = fixture.engine.query(&fixture.expand(&sql)).expect("inside");
        assert_eq!(crate::slt::rows(&answer), [[id]]);
    }
    assert!(fixture.path(".in.swath-x").exists());
    assert_eq!(snapshot(&fixture.path("out")), before);
}

#[test]
fn no_shell_command_escapes_the_sandbox() {
    let fixture = Fixture::new();
    fs::write(fixture.path("out/a[1]"), "").expect("written");
    let before = snapshot(&fixture.path("out"));
    let run_shell = |script: &str| {
        let mut program = std::process::Command::new(env!("CARGO_BIN_EXE_swath"));
        program.current_dir(fixture.path("in")).args([
            "--no-rc",
            "--no-cache",
            "--allow-dir",
            ".",
            "-c",
            script,
        ]);
        String::from_utf8(program.output().expect("it runs").stderr).expect("a text")
    };
    for script in [
        ".shell touch ../out/x",
        ".output |cat > ../out/x",
        ".once |cat > ../out/x\nSELECT 1;",
        ".read ../out/secret.csv",
        ".cd ../out",
        ".edit",
        "SELECT 'a' AS x, 1 AS y;\n.chart bar > ../out/x.svg",
    ] {
        assert!(
            run_shell(script).contains("outside the allowed directories"),
            "{script}: {}",
            run_shell(script)
        );
    }
    assert_eq!(snapshot(&fixture.path("out")), before);
    // Errors do not reveal which files exist.
    for (existing, missing) in [("secret.csv", "absent.csv"), ("a[1]", "a[2]")] {
        let about = |name: &str| run_shell(&format!("FROM '../out/{name}'")).replace(name, "");
        assert_eq!(about(existing), about(missing));
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_directory_replaced_by_a_link_during_a_write_does_not_escape_the_sandbox() {
    // The columns of a PIVOT are computed after the target is checked, and before anything is
    // written.
    let early = "PIVOT (SELECT meanwhile(1) AS a, 1 AS year) ON a USING count(*)";
    for query in [early, "SELECT meanwhile(1) AS a, 1 AS year"] {
        for target in ["/secret.csv'", "/new/'", "' (OVERWRITE)", "/year=1' (APPEND)"] {
            let fixture = Fixture::new();
            let [deep, aside, out] = ["in/deep", "in/aside", "out"].map(|name| fixture.path(name));
            let before = snapshot(&out);
            let engine =
                crate::writing::writes::with_meanwhile(fixture.engine.clone(), move || {
                    fs::rename(&deep, &aside).and_then(|()| symlink(&out, &deep)).expect("swapped");
                });
            let sql = fixture.expand(&format!("COPY ({query}) TO '$/in/deep{target}"));
            let done = engine.query(&sql).map(drop);
            assert!(fixture.path("in/deep").is_symlink(), "{sql}: {done:?}");
            assert_eq!(snapshot(&fixture.path("out")), before, "{sql}");
        }
    }
}

#[test]
fn functions_that_list_or_read_raw_files_stay_inside() {
    let builder = Engine::builder().roots(&["testdata/raw_files/inner".into()]).expect("a root");
    let session = builder.build().expect("an engine").session();
    for function in ["glob", "read_text", "read_blob", "read_json_objects", "parquet_schema"] {
        for location in ["testdata/raw_files/a.txt", "testdata/raw_files/inner/../*"] {
            let error = session.query(&format!("FROM {function}('{location}')")).err();
            let message = error.map(|error| error.to_string()).unwrap_or_default();
            assert!(message.contains("outside the allowed"), "{function} {location}: {message}");
        }
    }
    let inside = session.query("FROM read_text('testdata/raw_files/inner/*')").expect("rows");
    assert_eq!(crate::slt::rows(&inside)[0][1], "deep");
}
