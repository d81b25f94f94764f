//! `--agent`: one line of JSON for each statement.

use serde_json::{Value, json};

use crate::support::isolated_swath;

/// The exit code and the objects on stdout.
fn run(args: &[&str]) -> (i32, Vec<Value>) {
    let output = isolated_swath().arg("--agent").args(args).output().expect("swath runs");
    assert_eq!(String::from_utf8_lossy(&output.stderr), "", "{args:?}");
    let stdout = String::from_utf8(output.stdout).expect("UTF-8");
    let objects = stdout.lines().map(|line| serde_json::from_str(line).expect("JSON"));
    (output.status.code().expect("an exit code"), objects.collect())
}

#[test]
fn a_result_has_its_types_and_embedded_json() {
    let (code, objects) = run(&["SELECT 1 AS a, '{\"k\":\n[1]}'::JSON AS a, 'x\ny' AS s"]);
    let columns = [("a", "BIGINT"), ("a_1", "JSON"), ("s", "VARCHAR")];
    let columns = columns.map(|(name, type_name)| json!({"name": name, "type": type_name}));
    assert_eq!((code, &objects[0]["columns"]), (0, &json!(columns)));
    assert_eq!(objects[0]["data"], json!([{"a": 1, "a_1": {"k": [1]}, "s": "x\ny"}]));
    assert_eq!((&objects[0]["truncated"], &objects[0]["rows"]), (&json!(false), &json!(1)));
}

#[test]
fn every_limit_gives_a_prefix_and_says_if_rows_are_missing() {
    let sql = "SELECT i, repeat('x', i % 7 * 20) AS s FROM range(100) t(i) ORDER BY i";
    let (_, all) = run(&[sql]);
    let all = all[0]["data"].as_array().expect("rows");
    assert_eq!(all.len(), 100);
    for limit in [1, 40, 70, 100, 300, 5500, 7000, 9000] {
        let (_, objects) = run(&["--max-result-bytes", &limit.to_string(), sql]);
        let (object, rows) = (&objects[0], objects[0]["data"].as_array().expect("rows"));
        assert_eq!(rows[..], all[..rows.len()], "{limit}");
        assert_eq!(
            (&object["truncated"], &object["rows"]),
            (&json!(rows.len() < 100), &json!(100))
        );
        let len = object["columns"].to_string().len() + object["data"].to_string().len();
        assert!(len <= limit + 4 && (rows.len() == 100 || len + 140 > limit), "{limit}: {len}");
    }
}

#[test]
fn notes_are_included_or_counted() {
    let sql = "FROM 'testdata/regions'";
    let (_, objects) = run(&[sql]);
    let count = objects[0]["notes"].as_array().expect("notes").len();
    assert!(count > 0 && objects[0].get("notes_omitted").is_none());
    assert_eq!(run(&["--max-result-bytes", "10", sql]).1[0]["notes_omitted"], count);
    assert_eq!(run(&["--fatal-notes", sql]).1[0].get("data"), None);
}

#[test]
fn each_statement_has_one_line_and_an_error_ends_the_run() {
    let script =
        "CREATE TABLE t (a INT); BEGIN; INSERT INTO t VALUES (1); EXPLAIN FROM t; FROM u; FROM t";
    let (code, objects) = run(&[script]);
    let keys = ["outcome", "rows", "data", "data", "error_code", "warning"];
    assert_eq!((code, objects.len()), (1, keys.len()), "{objects:?}");
    assert!(objects.iter().zip(keys).all(|(object, key)| object.get(key).is_some()), "{objects:?}");
    // An error after the limit is still found.
    let late = "SELECT CASE WHEN i < 90000 THEN '1' ELSE 'x' END::INT FROM range(100000) t(i)";
    assert_eq!(run(&[late]).1[0]["error_code"], "invalid_text_representation");
}

#[test]
fn a_long_error_keeps_its_start_and_its_end() {
    for (len, limit, is_truncated) in
        [(100_000, "20kB", true), (5000, "1", true), (5000, "20kB", false)]
    {
        let sql = format!("SELECT error('start' || repeat('é\"' || chr(1), {len} // 10) || 'end')");
        let (_, objects) = run(&["--max-result-bytes", limit, &sql]);
        let message = objects[0]["error"].as_str().expect("a message");
        assert!(message.contains("start") && message.ends_with("end"), "{message}");
        assert_eq!(objects[0].get("truncated"), is_truncated.then_some(&json!(true)), "{len}");
        assert!(objects[0].to_string().len() < if limit == "1" { 1200 } else { 20_700 }, "{len}");
    }
    let (_, objects) = run(&["--max-result-bytes", "1", "SELECT amont FROM 'testdata/sales'"]);
    assert!(objects[0].get("truncated").is_none() && objects[0]["hints"][0].is_string());
}

#[test]
fn files_get_every_row() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("all.csv").display().to_string();
    let (_, objects) = run(&["-o", &path, "SELECT 1; FROM range(50000)"]);
    assert!(objects[0].get("data").is_some() && objects[1].get("data").is_none());
    assert_eq!(std::fs::read_to_string(path).expect("written").lines().count(), 50_001);
}

#[test]
fn what_prints_other_output_is_rejected() {
    for args in [&["man"][..], &["cache", "stats"], &["watch", "SELECT 1"], &[".watch SELECT 1"]] {
        let (code, objects) = run(args);
        assert!(code == 2 && objects[0].get("error").is_some(), "{args:?}");
    }
    for subcommand in ["schema", "head", "summarize", "files", "sniff", "check"] {
        let (code, objects) = run(&[subcommand, "testdata/sales"]);
        assert!(code == 0 && objects[0].get("data").is_some(), "{subcommand}");
    }
}
