//! Scripts with flags, locations as tables, `diff`, and the options of exports.

use std::path::Path;
use std::process::Stdio;

use crate::support::isolated_swath;

/// The exit code, stdout and stderr.
fn run(dir: &Path, args: &[&str]) -> (i32, String, String) {
    let output = isolated_swath().current_dir(dir).stdin(Stdio::null()).args(args).output();
    let output = output.expect("runs");
    let [out, error] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
    (output.status.code().unwrap_or(-1), out.into_owned(), error.into_owned())
}

fn directory() -> tempfile::TempDir {
    let dir = tempfile::tempdir().expect("a directory");
    for (name, text) in [
        ("old.csv", "id,name,price\n1,pen,10\n2,ink,3\n3,pad,5\n"),
        ("new-prices.csv", "id,name,price\n1,pen,10\n2,Ink,4\n4,cap,1\n"),
        ("last.sql", ".timer off\nSELECT 1 AS n;\nSELECT 7 AS n;\n"),
    ] {
        std::fs::write(dir.path().join(name), text).expect("written");
    }
    dir
}

/// Runs commands in one directory. Each has its exit code, and a part of stdout and stderr.
fn check(cases: &[(&[&str], i32, &str)]) {
    let dir = directory();
    for (args, expected_code, expected) in cases {
        let (code, out, error) = run(dir.path(), args);
        let text = out + &error;
        assert!(code == *expected_code && text.contains(expected), "{args:?}: {code} {text}");
    }
}

#[test]
fn the_last_result_of_a_script_goes_to_the_output_file() {
    let dir = directory();
    for script in [
        ".mode markdown\nSELECT 1 AS n;\nSELECT 7 AS n;\n.print done",
        "SELECT 1 AS n;\n.read last.sql",
        "SELECT 1 AS n;\nSELECT n + 6 AS n FROM _ \\G",
        ".once other.csv\nSELECT 1 AS n;\nSELECT 7 AS n;\nSET threads = 1;\n.quit",
    ] {
        let (code, _, error) = run(dir.path(), &["-o", "out.csv", "-c", script]);
        assert_eq!(code, 0, "{script}: {error}");
        let path = dir.path().join("out.csv");
        assert_eq!(std::fs::read_to_string(&path).expect("a file"), "n\n7\n", "{script}");
        std::fs::remove_file(path).expect("removed");
    }
    check(&[
        (&["-o", "a.csv", ".print x"], 2, "no statement returns rows"),
        (&["-o", "a.csv", ".output b.csv\nSELECT 1;"], 2, "both -o and the script"),
        (&["-o", "a.csv", ".quit\nSELECT 1;"], 2, "ended before the result"),
    ]);
}

#[test]
fn a_script_with_commands_can_be_one_transaction() {
    let insert = "INSERT INTO t VALUES (1);\n.print inserted";
    let count: &[&str] = &["--catalog=c", "-csv", "SELECT count(*) AS n FROM t"];
    check(&[
        (&["--catalog=c", "CREATE TABLE t (n INT)"], 0, ""),
        (&["--catalog=c", "--single-transaction", insert, ".nonsense"], 2, "inserted"),
        (&["--catalog=c", "--single-transaction", insert, "FROM missing"], 1, "inserted"),
        (count, 0, "n\n0\n"),
        (&["--catalog=c", "--single-transaction", insert, ".quit"], 0, "inserted"),
        (count, 0, "n\n1\n"),
    ]);
}

#[test]
fn every_line_for_an_agent_is_json() {
    let script = ".print a\nFROM 'old.csv';\n.last\n.tables\n.schema old.csv\n.help copy\n.timer\n.functions abs\n.mode\nSELECT 1 \\G\n.bad";
    let (code, out, _) = run(directory().path(), &["--agent", script]);
    let lines: Vec<serde_json::Value> =
        out.lines().map(|line| serde_json::from_str(line).expect(line)).collect();
    assert_eq!((code, lines[0]["text"].as_str()), (2, Some("a")));
    assert_eq!(lines[1]["data"], lines[2]["data"]);
    assert!(lines.last().is_some_and(|line| line["error"].is_string()));
}

#[test]
fn locations_become_tables() {
    check(&[
        (&["-csv", "./old.csv", "SELECT count(*) AS n FROM old"], 0, "n\n3\n"),
        (
            &[
                "-csv",
                "old.csv",
                "new-prices.csv",
                "-c",
                "SELECT count(*) AS n FROM old JOIN new_prices USING (id)",
            ],
            0,
            "n\n2\n",
        ),
        (&["COPY 'old.csv' TO 'data' (PARTITION_BY (id))"], 0, ""),
        (&["./data"], 0, "3 partitions\n  id: 3 values, from 1 to 3"),
        (&["*.csv"], 0, "2 files"),
        (&["./missing"], 3, "no file matches"),
        // A statement or a command stays one, although a file has its name.
        (&["COPY 'old.csv' TO 'checkpoint' (FORMAT csv)"], 0, ""),
        (&["checkpoint", "FROM checkpoint"], 1, "checkpoint"),
        (&["-csv", "SELECT/**/6*7"], 0, "42"),
        (&["last.sql"], 1, "swath -f last.sql"),
    ]);
}

#[test]
fn diff_counts_the_differences_and_can_fail() {
    let counts = "1 row added, 1 removed, 1 changed (name in 1, price in 1)";
    check(&[
        (&["-csv", "diff", "old.csv", "new-prices.csv", "--key", "id"], 0, "changed,2,price,3,4\n"),
        (
            &["diff", "old.csv", "new-prices.csv", "--key=id", "--exit-code", "--batch-rows=1"],
            3,
            counts,
        ),
        (&["diff", "old.csv", "new-prices.csv"], 0, "2 rows added, 2 removed, 0 changed"),
        (&["COPY 'old.csv' TO 'lake' (FORMAT delta)"], 0, ""),
        (&["diff", "old.csv", "lake", "--key=id", "--exit-code"], 0, "no differences"),
        (&["FROM diff('old.csv', 'lake')"], 0, "0 rows"),
        (&["DELETE FROM 'lake' WHERE id = 1"], 0, ""),
        (&["diff", "lake", "lake", "--key=id", "--old-version=0"], 0, "0 rows added, 1 removed"),
        (&["--key=id", "SELECT 1"], 2, "applies only to `swath diff`"),
    ]);
}

#[test]
fn separators_row_counts_and_help() {
    check(&[
        (&["-separator", ";", "SELECT 1 AS a, 'x;y' AS b"], 0, "a;b\n1;\"x;y\"\n"),
        (&["-list", "-separator", ";", "SELECT 1 AS a, 2 AS b"], 0, "a;b\n1;2\n"),
        (&[".separator ;", "SELECT 1 AS a, 2 AS b"], 0, "a;b\n1;2\n"),
        (&["-separator", "ab", "SELECT 1"], 2, "invalid separator"),
        (&["-separator", ";", "convert", "old.csv", "semi.csv"], 0, ""),
        (&["-csv", "SELECT content FROM read_text('semi.csv')"], 0, "id;name;price\n"),
        (&["head", "-n", "2", "old.csv"], 0, "2 rows"),
        (
            &[
                "COPY 'old.csv' TO 'q.csv' (FORCE_QUOTE (name))",
                "-list",
                "SELECT content FROM read_text('q.csv')",
            ],
            0,
            "1,\"pen\",10\n",
        ),
        (&[".help copy"], 0, "COPY INTO table"),
        (&[".help CREATE  VIEW"], 0, "Gives a name to a query"),
        (&[".help date_trunc"], 0, "Example: "),
    ]);
}

#[test]
fn a_workbook_has_several_sheets() {
    let all = "SELECT sheet, count(*) AS n FROM read_xlsx('b.xlsx', sheet => '*') GROUP BY ALL ORDER BY 1";
    check(&[
        (
            &[
                "COPY (FROM 'old.csv') AS \"Old\", (FROM 'new-prices.csv' LIMIT 2) AS \"New year\" TO 'b.xlsx'",
            ],
            0,
            "",
        ),
        (&["-csv", "SELECT name FROM sheets('b.xlsx')"], 0, "name\nOld\nNew year\n"),
        (&["-csv", all], 0, "New year,2\nOld,3\n"),
        (&["COPY 'old.csv' TO 'c.xlsx' (SHEET 'Prices')", "FROM sheets('c.xlsx')"], 0, "Prices"),
        (&["COPY (SELECT 1) AS a, (SELECT 2) AS b TO 'c.csv'"], 1, "sheet"),
    ]);
}

#[test]
fn duckdb_names_change_no_stored_definition() {
    let create = "CREATE TABLE Prices (Close DOUBLE); CREATE VIEW v AS FROM read_csv('old.csv', header = false)";
    check(&[
        (&["--catalog=c", "--duckdb-names", create], 0, ""),
        (&["--catalog=c", "CREATE VIEW w AS FROM read_csv('old.csv', header = false)"], 0, ""),
        (&["--catalog=c", "-csv", "FROM prices"], 0, "Close\n"),
        (&["--catalog=c", "-csv", "FROM v"], 0, "column0,column1,column2\n"),
        (&["--catalog=c", "-csv", "--duckdb-names", "FROM w"], 0, "column1,column2,column3\n"),
        (
            &["--catalog=c", "-csv", "--duckdb-names", "PRAGMA table_info('prices')"],
            0,
            "0,Close,DOUBLE,false,,false",
        ),
    ]);
}
