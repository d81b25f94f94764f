//! The flags and JSON keys that the release added. It added no subcommand or dot-command.

use serde_json::{Value, json};

use super::{fixtures, json_lines, outcome};
use crate::release::{run, stdout};

/// The objects that a run with `--agent` prints.
fn run_agent(args: &[&str], exit_code: i32) -> Vec<Value> {
    let output = run(fixtures().path(), &[&["--agent"][..], args].concat());
    assert_eq!(output.status.code(), Some(exit_code), "{args:?}");
    json_lines(&output.stdout)
}

fn check_keys(object: &Value, keys: &str) {
    keys.split(' ').for_each(|key| assert!(object.get(key).is_some(), "{key} in {object}"));
}

#[test]
fn an_agent_gets_an_object_for_each_statement() {
    let sql = "CREATE TABLE t (a INTEGER); SELECT 1::INTEGER AS a, json_array(2) AS a; FROM gone";
    let objects = run_agent(&[sql], 1);
    assert_eq!(objects.len(), 3);
    check_keys(&objects[0], "notes outcome");
    assert!(objects[0].get("data").is_none());

    let result = &objects[1];
    assert_eq!(result["columns"][0]["type"], "INTEGER");
    assert_eq!(result["columns"][1]["name"], "a_1");
    assert_eq!(result["columns"][1]["type"], "JSON");
    assert_eq!(result["data"], json!([{"a": 1, "a_1": [2]}]));
    assert_eq!(result["truncated"].as_bool(), Some(false));
    check_keys(
        result,
        "notes rows seconds rows_read bytes_read bytes_in_memory files_read files_reused \
         files_total partitions_read partitions_total",
    );

    assert_eq!(objects[2]["error_code"], "undefined_table");
    check_keys(&objects[2], "error place hints");
    check_keys(&run_agent(&["schema", "keys"], 0)[0], "columns data");
    check_keys(&run_agent(&["BEGIN; DELETE FROM 'keys'; FROM gone"], 1)[3], "warning");
}

#[test]
fn the_output_for_an_agent_is_bounded() {
    for (flags, limit) in [(&["--max-result-bytes", "1000"][..], 1000), (&[][..], 20_000)] {
        let result = run_agent(&[flags, &["FROM range(10000) t(a)"]].concat(), 0).remove(0);
        assert_eq!(result["truncated"].as_bool(), Some(true));
        assert_eq!(result["rows"].as_u64(), Some(10_000));
        let data = result["data"].to_string();
        assert!((limit / 2..=limit).contains(&data.len()), "{data}");
    }
    let sql =
        "FROM read_csv('book.csv', types => {item: 'INT'}, on_error => 'null', skip_footer => 0)";
    check_keys(&run_agent(&["--max-result-bytes", "10", sql], 0)[0], "notes_omitted");
}

#[test]
fn a_single_transaction_commits_all_statements_or_none() {
    let fixtures = fixtures();
    let dir = fixtures.path();
    for (value, exit_code, total) in [(-1, 3, "10"), (1, 0, "6")] {
        let sql = format!("UPDATE 'keys' SET n = 2; UPDATE 'keys_delta' SET n = {value}");
        assert_eq!(run(dir, &["--single-transaction", &sql]).status.code(), Some(exit_code));
        let sql = "SELECT sum(n) FROM (FROM 'keys' UNION ALL FROM 'keys_delta')";
        assert_eq!(outcome(dir, sql), total);
    }
}

#[test]
fn an_allowed_note_is_not_fatal() {
    let fixtures = fixtures();
    let sql =
        "FROM read_csv('book.csv', types => {item: 'INT'}, on_error => 'null', skip_footer => 0)";
    for (kinds, exit_code) in [("renamed", 3), ("renamed,rejected", 0)] {
        let output = run(fixtures.path(), &["--fatal-notes", "--allow-notes", kinds, sql]);
        assert_eq!(output.status.code(), Some(exit_code), "{kinds}");
    }
}

#[test]
fn flags_are_accepted() {
    let fixtures = fixtures();
    let dir = fixtures.path();
    let args = ["--format", "jsonl", "SELECT json_array(1) AS a"];
    assert_eq!(stdout(dir, &args), r#"{"a":[1]}"#);
}

#[test]
fn the_json_report_of_a_write_has_its_outcome() {
    let output = run(fixtures().path(), &["--notes", "json", "DELETE FROM 'keys'"]);
    assert!(json_lines(&output.stderr)[0]["outcome"].is_string());
}
