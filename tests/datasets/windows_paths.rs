//! Paths as Windows users type them, and partition values that some file systems cannot store as
//! they are.

use std::fs;
use std::process::Command;

use swath::Engine;

use crate::rounds::some_of;

const FORMATS: &[&str] = if cfg!(feature = "delta") { &["csv", "delta"] } else { &["csv"] };

/// A directory, written as `@` in statements, with two partitions in `in`.
struct Lake {
    dir: tempfile::TempDir,
    engine: Engine,
}

impl Lake {
    fn new() -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        for key in [1, 2] {
            let partition = dir.path().join(format!("in/k={key}"));
            fs::create_dir_all(&partition).expect("created");
            fs::write(partition.join("a.csv"), format!("n\n{key}0\n")).expect("written");
        }
        Lake { dir, engine: Engine::open().expect("an engine") }
    }

    fn query(&self, sql: &str) -> swath::Result<swath::Answer> {
        self.engine.query(&sql.replace('@', &self.dir.path().to_string_lossy()))
    }

    fn check(&self, sql: &str, expected: &str) {
        let answer = self.query(sql).unwrap_or_else(|error| panic!("{sql}: {error}"));
        assert_eq!(crate::slt::rows(&answer).concat().join(" "), expected, "{sql}");
    }

    /// Writes a row for each value to `@/t`, with the value as its partition key and in a column.
    fn write(&self, values: &[&str], options: &str) -> swath::Result<swath::Answer> {
        let rows = format!(
            "SELECT k, hex(k) || 'h' AS v FROM (VALUES ('{}')) t(k)",
            values.join("'), ('")
        );
        self.query(&format!("COPY ({rows}) TO '@/t' (PARTITION_BY (k), {options})"))
    }

    /// `@/t` has this many rows, each under the key that it was written with.
    fn check_keys(&self, count: usize) {
        let sql = "SELECT count(*), count(*) FILTER (WHERE hex(k) || 'h' = v) FROM '@/t'";
        self.check(sql, &format!("{count} {count}"));
    }
}

#[test]
fn partition_values_that_windows_forbids_in_names_round_trip() {
    let values = [
        "a", "a.", "a..", "a ", "a. ", " a", ".", "..", "a%2E", "a<b", "a>b", "a|b", "a:b", "a\"b",
        "a?b", "a*b", "a/b", "a\\b", "a\tb", "C:\\", "CON", "nul", "aux.txt", "COM1",
    ];
    for format in FORMATS {
        let lake = Lake::new();
        for (mode, copies) in [("APPEND", 1), ("APPEND", 2), ("REPLACE_PARTITIONS", 1)] {
            lake.write(&values, &format!("FORMAT {format}, {mode}")).expect(mode);
            lake.check_keys(copies * values.len());
        }
        lake.check("SELECT count(*) FROM '@/t' WHERE k IN ('a.', 'a|b')", "2");
    }
}

#[test]
fn the_hint_for_a_missing_directory_runs_in_the_system_shell() {
    let lake = Lake::new();
    for directory in ["plain/below", "two words/it''s & $more"] {
        let copy = format!("COPY (SELECT 1 AS n) TO '@/{directory}/a.csv'");
        let error = lake.query(&copy).expect_err("no directory");
        let line = error.hints()[0].strip_prefix("to create it: ").expect("a command");
        let mut shell = Command::new(if cfg!(windows) { "cmd" } else { "sh" });
        #[cfg(unix)]
        shell.args(["-c", line]);
        #[cfg(windows)]
        std::os::windows::process::CommandExt::raw_arg(&mut shell, format!("/C {line}"));
        assert!(shell.current_dir(lake.dir.path()).status().expect("a shell").success(), "{line}");
        lake.check(&copy, "1");
    }
}

/// Windows and macOS ignore case in names, and macOS also ignores Unicode normalization.
#[test]
fn partition_values_that_a_file_system_confuses_are_never_merged() {
    for format in FORMATS {
        for (one, other) in some_of([("a", "A"), ("ä", "Ä"), ("\u{e9}", "e\u{301}")]) {
            for (stored, written, mode) in [
                ("z", vec![one, other], "APPEND"),
                (one, vec![other], "APPEND"),
                (one, vec![other], "REPLACE_PARTITIONS"),
                (one, vec![other], "OVERWRITE"),
            ] {
                let lake = Lake::new();
                lake.write(&[stored], &format!("FORMAT {format}")).expect("written");
                match lake.write(&written, &format!("FORMAT {format}, {mode}")) {
                    Ok(_) => lake.check_keys(written.len() + usize::from(mode != "OVERWRITE")),
                    Err(error) if cfg!(target_os = "linux") => panic!("{written:?}: {error}"),
                    Err(_) => lake.check_keys(1),
                }
            }
        }
    }
}

#[cfg(windows)]
mod typed_paths {
    use std::fs;

    use super::{FORMATS, Lake};
    use crate::support::{file_url, isolated_swath, with_slashes};

    #[test]
    fn every_path_form_reads_the_same_files_and_keys() {
        let lake = Lake::new();
        let path = lake.dir.path().join("in");
        let absolute = path.display().to_string();
        let (drive, rest) = absolute.split_at(2);
        let spellings = [
            with_slashes(&path),
            file_url(&path),
            format!("{}{rest}", drive.to_lowercase()),
            // This starts with `\\?\`, which is not a glob.
            fs::canonicalize(&path).expect("exists").display().to_string(),
        ];
        let patterns = [
            r"@\in",
            r"@\in\",
            r"@/in\",
            r"@\in\..\in",
            r"@\in\*\*.csv",
            r"@\in/*\a.csv",
            r"@\**\*.csv",
            r"@\in\k=?\[a-c].csv",
        ];
        for location in spellings.into_iter().chain(patterns.map(String::from)) {
            lake.check(&format!("SELECT k, n FROM '{location}' ORDER BY k"), "1 10 2 20");
            lake.check(&format!("SELECT n FROM '{location}' WHERE k = 2"), "20");
        }
        lake.check(r"SELECT k, n FROM '@\in\k=2\a.csv'", "2 20");
    }

    #[test]
    fn every_path_form_writes_to_the_same_table() {
        for format in FORMATS {
            let lake = Lake::new();
            let options = format!("FORMAT {format}, PARTITION_BY (k)");
            lake.check(&format!(r"COPY (FROM '@\in') TO '@\out\t\' ({options})"), "2");
            lake.check(r"INSERT INTO '@/out\t' (k, n) VALUES (3, 30)", "1");
            lake.check(
                r"COPY (SELECT 5 AS n, 1 AS k) TO '@/out/t' (PARTITION_BY (k), REPLACE_PARTITIONS)",
                "1",
            );
            lake.check(r"SELECT k, n FROM '@\out\t' ORDER BY k", "1 5 2 20 3 30");
            if *format == "delta" {
                let commit = lake.dir.path().join(format!("out/t/_delta_log/{:020}.json", 0));
                let commit = fs::read_to_string(commit).expect("a commit");
                assert!(commit.contains(r#""path":"k=1/part-"#), "{commit}");
            }
        }
    }

    /// The output of the program in the directory of a lake, or its error.
    fn run(lake: &Lake, args: &[&str]) -> Result<String, String> {
        let mut command = isolated_swath();
        command.current_dir(lake.dir.path()).args(["--format", "csv", "--no-header"]);
        let output = command.args(args).output().expect("runs");
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_string();
        if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
    }

    #[test]
    fn relative_paths_take_backslashes() {
        let lake = Lake::new();
        for location in [r".\in", r"in\", r"in\*\*.csv", r"in\k=1\..\..\in"] {
            let sum = run(&lake, &[&format!("SELECT sum(n) FROM '{location}'")]);
            assert_eq!(sum.as_deref(), Ok("30"), "{location}");
        }
    }

    #[test]
    fn the_sandbox_holds_for_every_path_form() {
        let lake = Lake::new();
        let confined = |sql: &str| run(&lake, &["--allow-dir", r"in\k=1", sql]);
        assert_eq!(confined(r"SELECT n FROM 'in\k=1\a.csv'").as_deref(), Ok("10"));
        confined(r"COPY (SELECT 1) TO 'in\k=1\b.csv'").expect("inside");
        let absolute = lake.dir.path().join(r"in\k=2").display().to_string();
        for outside in [r"in\k=2", r"in\k=1\..\k=2", r"IN/K=1\../k=2", absolute.as_str()] {
            confined(&format!(r"FROM '{outside}\a.csv'")).expect_err(outside);
            confined(&format!(r"COPY (SELECT 1) TO '{outside}\b.csv'")).expect_err(outside);
        }
        assert!(!lake.dir.path().join(r"in\k=2\b.csv").exists());
    }
}
