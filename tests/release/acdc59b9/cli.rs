//! The subcommand and the flags that the release added.

use super::{fixtures, json_lines};
use crate::release::{run, stdout};

#[test]
fn diff_prints_the_differences_and_fails_on_request() {
    let fixtures = fixtures();
    let dir = fixtures.path();
    let args = ["-csv", "diff", "delta", "delta", "--key", "id,shop", "--old-version", "0"];
    let printed = stdout(dir, &args);
    let lines: Vec<&str> = printed.lines().collect();
    assert_eq!(lines.len(), 3, "{printed}");
    assert_eq!(lines[0], "change,id,shop,column_name,old_value,new_value");
    assert!(lines.contains(&"changed,1,north,amount,10,11"), "{printed}");

    for (new_version, exit_code) in [("0", 0), ("2", 3)] {
        let flags = ["--exit-code", "--new-version", new_version];
        assert_eq!(run(dir, &[&args[..], &flags].concat()).status.code(), Some(exit_code));
    }
    let reports = json_lines(&run(dir, &[&["--notes", "json"], &args[..]].concat()).stderr);
    assert!(reports.iter().any(|report| report["notes"][0]["kind"] == "compared"), "{reports:?}");
}

#[test]
fn flags_are_accepted() {
    let fixtures = fixtures();
    let dir = fixtures.path();
    assert_eq!(stdout(dir, &["--separator", ";", "SELECT 1 AS a, 2 AS b"]), "a;b\n1;2");
    assert_eq!(stdout(dir, &["-csv", "--duckdb-names", "SELECT count(*)"]), "count_star()\n1");
    for flag in ["-n", "--lines"] {
        assert_eq!(stdout(dir, &["-csv", "head", "lake", flag, "1"]).lines().count(), 2);
    }
    // These would wait. An unknown flag before --help is still an error.
    stdout(dir, &["executor", "--allow-write", ".", "--help"]);
    stdout(dir, &["cluster", "up", "--allow-write", ".", "--help"]);
}
