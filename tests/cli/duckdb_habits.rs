//! Flags, commands and files that users of DuckDB's shell try.

use super::one_shot::swath;

const ROW: &str = "SELECT 1 AS a, NULL AS b";

fn stdout(args: &[&str]) -> String {
    let run = swath(args);
    assert_eq!(run.code, 0, "{args:?}: {}", run.stderr);
    run.stdout
}

#[test]
fn flags_and_modes_select_formats() {
    let cases: [(&[&str], &[&str]); 8] = [
        (&["-csv"], &["--format", "csv"]),
        (&["--json"], &["--format", "json"]),
        (&["-csv", "-markdown", "-batch"], &["--format", "markdown"]),
        (&["-noheader", "-csv"], &["--format", "csv", "--no-header"]),
        (&["-noheader", "-header", "-csv", "-s"], &["--format", "csv"]),
        (&["-csv", "-nullvalue", "NA"], &["--format", "csv", "--null", "NA"]),
        (&["-c", ".mode duckbox"], &["--format", "box"]),
        (&["-c", ".mode csv", "-c", ".mode column"], &[]),
    ];
    for (theirs, ours) in cases {
        let run = |flags: &[&str]| stdout(&[flags, &[ROW]].concat());
        assert_eq!(run(theirs), run(ours), "{theirs:?}");
    }
    let run = swath(&["-ascii", ROW]);
    assert!(run.code == 2 && run.stderr.contains("use -csv"), "{}", run.stderr);
}

#[test]
fn values_are_not_parsed_as_flags() {
    let query = "FROM 'testdata/traps/zeros.csv'";
    assert_eq!(stdout(&["--csv-nullstr", "-json", query]), stdout(&[query]));
    assert_eq!(stdout(&["-cselect 1"]), stdout(&["select 1"]));
    assert_eq!(swath(&["--", "-csv", ROW]).code, 1);
}

#[test]
fn maxwidth_limits_tables() {
    let width = |setting: &str| {
        let table = stdout(&["-c", setting, "-c", "SELECT repeat('x', 200) AS a"]);
        table.lines().map(|line| line.chars().count()).max().expect("lines")
    };
    assert!(width(".maxwidth 30") <= 30);
    assert!(width(".maxwidth 0") > 200);
    assert_eq!(swath(&["-c", ".maxwidth wide"]).code, 2);
}

#[test]
fn swath_settings_are_listed_first() {
    let listed = stdout(&["-csv", "-noheader", "-c", ".set"]);
    assert!(listed.starts_with("swath.") && listed.contains("\ndatafusion."), "{listed}");
}

#[test]
fn database_files_are_recognized() {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join("sales.db").display().to_string();
    std::fs::write(&path, b"checksumDUCK\x40\0\0\0\0\0\0\0").expect("written");
    // A path that is passed as the SQL argument gives the exit code of invalid SQL.
    for (run, code) in [
        (swath(&[&path]), 1),
        (swath(&[&path, ROW]), 1),
        (swath(&["head", &path]), 3),
        (swath(&[&format!("ATTACH '{path}'")]), 3),
        (swath(&["--catalog", &path, ROW]), 2),
    ] {
        assert!(run.code == code && run.stderr.contains("EXPORT DATABASE"), "{}", run.stderr);
    }
}

#[test]
fn datediff_takes_the_full_name_of_a_part_without_quotes() {
    let sql = |part: &str| format!("SELECT datediff({part}, DATE '2024-01-31', DATE '2024-03-01')");
    for (part, expected) in [("day", "30\n"), ("MONTHS", "2\n")] {
        assert_eq!(stdout(&["-csv", "-noheader", &sql(part)]), expected);
    }
    assert!(swath(&[&sql("m")]).stderr.contains("column `m` does not exist"));
}

#[test]
fn the_hint_for_delete_works() {
    let dir = tempfile::tempdir().expect("dir");
    for (name, options) in [("a.csv", "FORMAT csv"), ("plain/", "FORMAT csv")] {
        let path = dir.path().join(name).display().to_string();
        stdout(&[&format!("COPY (FROM range(5) t(n)) TO '{path}' ({options})")]);
        let stderr = swath(&[&format!("DELETE FROM '{path}' WHERE n < 3")]).stderr;
        let hint = stderr.lines().find_map(|line| line.split_once("rows to keep: "));
        stdout(&[&hint.expect("a hint").1.replace("WHERE ...", "WHERE n >= 3")]);
        assert_eq!(stdout(&["-csv", "-noheader", &format!("SELECT sum(n) FROM '{path}'")]), "7\n");
    }
}

#[test]
fn errors_name_the_line_of_a_script_with_dot_commands() {
    for last in ["SELECT\nmissing;", "SELECT\n1 1;"] {
        let stderr = swath(&["-c", &format!(".mode csv\nSELECT 1;\n{last}")]).stderr;
        assert!(stderr.contains("statement:4:"), "{stderr}");
    }
}
