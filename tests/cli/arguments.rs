//! What becomes of paths on the command line, and of the outcome of each statement.

use std::fs;
use std::path::Path;
use std::process::Output;

use crate::support::isolated_swath;

fn directory(files: &[(&str, &str)]) -> tempfile::TempDir {
    let dir = tempfile::tempdir().expect("a directory");
    for (name, text) in files {
        let path = dir.path().join(name);
        fs::create_dir_all(path.parent().expect("a parent")).expect("a directory");
        fs::write(path, text).expect("written");
    }
    dir
}

fn run(dir: &Path, args: &[&str]) -> Output {
    isolated_swath().current_dir(dir).args(args).output().expect("runs")
}

#[track_caller]
fn rows(dir: &Path, args: &[&str]) -> String {
    let output = run(dir, &[&["-csv", "--no-header"], args].concat());
    assert!(output.status.success(), "{args:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).trim_end().replace('\n', "|")
}

fn read(dir: &Path, name: &str) -> String {
    fs::read_to_string(dir.join(name)).expect(name)
}

const SHOP: [(&str, &str); 3] = [
    (
        "shop/orders/a.csv",
        "order_id,customer_id,amount,day\n1,1,10,2024-01-01\n2,2,20,2024-01-02\n",
    ),
    ("shop/customers.csv", "customer_id,name,city,country\n1,first,Oslo,NO\n2,second,Rome,IT\n"),
    ("shop/shop.csv", "opens,closes\n8,18\n"),
];

#[test]
fn rows_are_never_replaced_by_a_count() {
    let scripts = [
        ("BEGIN; FROM q; DELETE FROM q; COMMIT", "id\n7\n"),
        ("FROM q; INSERT INTO q VALUES (8)", "id\n7\n"),
        ("PREPARE d AS DELETE FROM q; FROM q; EXECUTE d", "id\n7\n"),
        ("FROM q; DELETE FROM q RETURNING id + 1 AS id", "id\n8\n"),
        ("COPY q TO 'out.csv'", "id\n7\n"),
        // Without any rows, the count is the result.
        ("DELETE FROM q", "count\n1\n"),
    ];
    for (script, expected) in scripts {
        let dir = directory(&[]);
        let script = format!("CREATE TABLE q AS SELECT 7 AS id; {script}");
        assert!(run(dir.path(), &["-o", "out.csv", &script]).status.success(), "{script}");
        assert_eq!(read(dir.path(), "out.csv"), expected, "{script}");
    }
}

#[test]
fn a_count_stays_out_of_what_collects_rows() {
    for command in [".output out.csv", ".once out.csv"] {
        let dir = directory(&[]);
        let script = format!(
            "CREATE TABLE t AS SELECT 1 AS id;\nFROM t;\n{command}\nINSERT INTO t VALUES (2);\nFROM _;"
        );
        assert!(run(dir.path(), &[&script]).status.success());
        assert_eq!(read(dir.path(), "out.csv"), "id\n1\n", "{command}");
    }
}

#[test]
fn an_agent_gets_only_json() {
    let output = run(directory(&[]).path(), &["--agent", "COPY (SELECT 1 AS a) TO STDOUT"]);
    let text = String::from_utf8_lossy(&output.stdout);
    let lines = text.lines().map(|line| serde_json::from_str(line).expect("JSON"));
    let lines: Vec<serde_json::Value> = lines.collect();
    assert_eq!(lines[0]["text"], "a\n1\n");
}

#[test]
fn different_tables_in_a_directory_get_names_that_the_user_can_take() {
    let dir = directory(&SHOP);
    let cases = [
        ("SELECT amount FROM orders JOIN customers USING (customer_id) WHERE city = 'Rome'", "20"),
        ("SELECT count(*) FROM shop", "5"),
        ("FROM shop_2", "8,18"),
        ("SHOW TABLES", "customers|orders|shop_2"),
        ("DROP TABLE IF EXISTS orders; CREATE TABLE orders AS SELECT 5; FROM orders", "5"),
        ("CREATE VIEW customers AS SELECT 6; FROM customers", "6"),
    ];
    for (sql, expected) in cases {
        assert_eq!(rows(dir.path(), &["shop", sql]), expected, "{sql}");
    }
}

#[test]
fn the_files_of_one_table_get_no_names() {
    let dir = directory(&[("log/a.csv", "id,n\n1,2\n"), ("log/b.csv", "id,n,more\n3,4,5\n")]);
    assert_eq!(rows(dir.path(), &["log", "SHOW TABLES"]), "log");
}

#[test]
fn a_workbook_opens_as_its_sheets() {
    let dir = directory(&[]);
    let copy = "COPY (SELECT 1 AS id) AS north, (SELECT 3 AS id) AS \"Q1 2024\" TO 'book.xlsx'";
    rows(dir.path(), &[copy]);
    assert_eq!(rows(dir.path(), &["book.xlsx", "FROM book; FROM north; FROM q1_2024"]), "1|1|3");
}

#[test]
fn a_file_gets_the_results_for_all_paths() {
    let dir = directory(&[("a.csv", "id\n1\n2\n"), ("b.csv", "id,n\n3,4\n5\n")]);
    fs::write(dir.path().join("c.csv"), "id,n\n6,7\n").expect("written");
    let cases = [
        (&["head", "-n1", "a.csv", "c.csv"][..], "id, n", "1,|6,7"),
        (&["schema", "a.csv", "c.csv"], "path, column_name", "a.csv,id|c.csv,id|c.csv,n"),
        (&["summarize", "a.csv", "c.csv"], "path, max", "a.csv,2|c.csv,6|c.csv,7"),
        (&["files", "a.csv", "c.csv"], "file", "a.csv|c.csv"),
        (&["sniff", "a.csv", "c.csv"], "file", "a.csv|c.csv"),
        (&["check", "b.csv", "a.csv"], "file, line", "b.csv,3"),
    ];
    for (args, columns, expected) in cases {
        let code = run(dir.path(), &[args, &["-o", "out.parquet"]].concat()).status.code();
        assert_eq!(code, Some(if args[0] == "check" { 3 } else { 0 }), "{args:?}");
        let sql = format!("SELECT {columns} FROM 'out.parquet'");
        assert_eq!(rows(dir.path(), &[&sql]), expected, "{args:?}");
    }
}

#[test]
fn convert_reads_many_paths_and_overwrites_none_of_them() {
    let files = [("a.csv", "id\n1\n"), ("b.jsonl", "{\"id\": 2}\n"), ("c.csv", "id\n3\n")];
    let dir = directory(&files);
    for _ in 0..2 {
        let output =
            run(dir.path(), &["convert", "a.csv", "b.jsonl", "c.csv", "-o", "all.parquet"]);
        assert!(output.status.success());
        assert_eq!(rows(dir.path(), &["FROM 'all.parquet' ORDER BY id"]), "1|2|3");
    }
    for paths in [
        ["a.csv", "b.jsonl", "c.csv"],
        ["a.csv", "c.csv", "b.jsonl"],
        ["a.csv", "all.parquet", "./all.parquet"],
    ] {
        let output = run(dir.path(), &[&["convert"], &paths[..]].concat());
        assert_eq!(output.status.code(), Some(2), "{paths:?}");
    }
    assert_eq!(read(dir.path(), "c.csv"), "id\n3\n");
}

#[test]
fn a_mistyped_word_gets_the_nearest_file_or_subcommand() {
    let dir = directory(&[("sales.csv", "id\n1\n"), ("orders/a.csv", "id\n1\n")]);
    let cases = [
        ("sale.csv", "did you mean 'sales.csv'?"),
        ("ordres", "did you mean 'orders'?"),
        ("shema", "did you mean swath schema?"),
        ("SELCT 1", "expected an SQL statement"),
    ];
    for (word, expected) in cases {
        let output = run(dir.path(), &[word]);
        assert_eq!(output.status.code(), Some(1), "{word}");
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(error.contains(expected), "{word}: {error}");
    }
}

#[test]
fn an_invalid_parameter_is_not_blamed_on_a_cast() {
    let dir = directory(&[("a.csv", "day\n2024-01-01\n")]);
    let output = run(dir.path(), &["-P", "d=01/02/2024", "FROM 'a.csv' WHERE day::DATE = $d"]);
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(error.contains("ambiguous") && !error.contains("strptime(day"), "{error}");
}

#[test]
fn parquet_metadata_has_the_columns_of_duckdb_on_request() {
    let dir = directory(&[]);
    rows(dir.path(), &["COPY (SELECT {'x': 1} AS s) TO 'a.parquet'"]);
    let named = "SELECT path_in_schema, total_compressed_size = compressed_bytes \
                 FROM parquet_metadata('a.parquet')";
    assert_eq!(rows(dir.path(), &[named]), "\"s, x\",true");
    let all = "SELECT count(*) FROM (DESCRIBE FROM parquet_metadata('a.parquet'))";
    assert_eq!(rows(dir.path(), &[all]), "14");
}
