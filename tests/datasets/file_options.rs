//! Options of readers and of COPY that have DuckDB's names, and intervals in Parquet.

use std::fs;

use swath::Engine;
use tempfile::TempDir;

use crate::slt::rows;
use crate::support::with_slashes;

/// The rows of a statement, in which `@` represents the directory.
fn run(dir: &TempDir, sql: &str) -> Result<String, String> {
    let sql = sql.replace('@', &with_slashes(dir.path()));
    let answer =
        Engine::open().and_then(|engine| engine.query(&sql)).map_err(|it| it.to_string())?;
    Ok(rows(&answer).iter().map(|row| row.join("|")).collect::<Vec<_>>().join("\n"))
}

fn check(dir: &TempDir, sql: &str, expected: &str) {
    assert_eq!(run(dir, sql).as_deref(), Ok(expected), "{sql}");
}

fn check_error(dir: &TempDir, sql: &str, expected: &str) {
    let error = run(dir, sql).expect_err(sql);
    assert!(error.contains(expected), "{sql}: {error}");
}

fn with_file(name: &str, content: &str) -> TempDir {
    let dir = tempfile::tempdir().expect("a directory");
    fs::write(dir.path().join(name), content).expect("writes");
    dir
}

#[test]
fn names_may_cover_only_the_first_columns() {
    let dir = with_file("a.csv", "p,q\n1,2\n");
    check(&dir, "SELECT a, q FROM read_csv('@/a.csv', names = ['a'])", "1|2");
    check(&dir, "SELECT max(column2) FROM read_csv('@/a.csv', names = ['a'], header = false)", "q");
    check_error(
        &dir,
        "FROM read_csv('@/a.csv', names = ['a', 'b', 'c'])",
        "number of column names",
    );
}

#[test]
fn inference_chooses_among_the_candidates() {
    let dir = with_file("a.csv", "n,x,d\n1,1.50,2024-01-02\n");
    for (candidates, expected) in [
        ("'BIGINT'", "BIGINT|VARCHAR|VARCHAR|1.50"),
        ("'DOUBLE', 'DATE'", "DOUBLE|DOUBLE|DATE|1.5"),
        ("'SMALLINT', 'INTEGER', 'DOUBLE', 'TIMESTAMP'", "INTEGER|DOUBLE|TIMESTAMP|1.5"),
        ("'VARCHAR'", "VARCHAR|VARCHAR|VARCHAR|1.50"),
    ] {
        let table = format!("read_csv('@/a.csv', auto_type_candidates = [{candidates}])");
        check(&dir, &format!("SELECT typeof(n), typeof(x), typeof(d), x FROM {table}"), expected);
    }
    let table = "read_csv('@/a.csv', auto_type_candidates = ['BIGINT'], types = {d: DATE})";
    check(&dir, &format!("SELECT typeof(d) FROM {table}"), "DATE");
}

#[test]
fn the_column_of_paths_can_have_any_unused_name() {
    let dir = with_file("a.json", "{\"filename\": 1}\n");
    for function in ["read_json", "read_json_objects"] {
        let table = format!("{function}('@/a.json', filename = 'src')");
        check(&dir, &format!("SELECT right(src, 6) FROM {table} WHERE src LIKE '%n'"), "a.json");
    }
    check(&dir, "SELECT filename FROM read_json('@/a.json', filename = 'src')", "1");
    check_error(&dir, "FROM read_json('@/a.json', filename = 'FileName')", "already exists");
}

#[test]
fn line_endings_and_the_depth_of_json_can_be_set() {
    let dir = with_file("a.csv", "p,q\r1,x\ny\r2,z\r");
    check(&dir, r"SELECT length(q) FROM read_csv('@/a.csv', new_line = '\r')", "3\n1");
    check_error(&dir, "FROM read_csv('@/a.csv', new_line = ';')", "must be");
    let dir = with_file("a.json", r#"{"p":{"q":[1,2]}}"#);
    for (depth, column, expected) in
        [(1, "p", r#"{"q":[1,2]}"#), (2, "p.q", "[1,2]"), (-1, "p.q[2]", "2")]
    {
        let table = format!("read_json('@/a.json', maximum_depth = {depth})");
        check(&dir, &format!("SELECT {column} FROM {table}"), expected);
    }
}

#[test]
fn tuning_options_change_no_result() {
    let dir = with_file("a.json", "{\"p\": 1}\n");
    let options = "maximum_object_size = 4000000000, parallel = false, buffer_size = 1, \
        maximum_sample_files = -1, map_inference_threshold = -1, field_appearance_threshold = 0";
    check(&dir, &format!("FROM read_json('@/a.json', {options})"), "1");
    check_error(&dir, "FROM read_json('@/a.json', map_inference_threshold = 5)", "must be -1");
}

#[test]
fn json_is_read_as_records() {
    let dir = with_file("a.json", "{\"p\": 1}\n");
    check(&dir, "SELECT p FROM read_json('@/a.json', records = true)", "1");
    check_error(&dir, "FROM read_json('@/a.json', records = false)", "must be true or 'auto'");
    check(&dir, "SELECT t FROM read_json('@/a.json') AS t", "{p: 1}");
}

#[test]
fn copy_writes_arrays_and_time_formats() {
    let dir = tempfile::tempdir().expect("a directory");
    let query = "SELECT DATE '2024-03-04' AS d, TIMESTAMP '2024-03-04 01:02:03.5' AS t";
    let formats = "DATEFORMAT '%d.%m.%Y', TIMESTAMPFORMAT '%H:%M:%S.%g'";
    let object = r#"{"d":"04.03.2024","t":"01:02:03.500"}"#;
    for (name, options, expected) in [
        ("a.csv", "HEADER false", "04.03.2024,01:02:03.500\n".to_string()),
        ("a.json", "ARRAY false", format!("{object}\n")),
        ("a.jsonl", "ARRAY true", format!("[{object}]\n")),
    ] {
        check(&dir, &format!("COPY ({query}) TO '@/{name}' ({options}, {formats})"), "1");
        assert_eq!(fs::read_to_string(dir.path().join(name)).expect("reads"), expected);
    }
    check(&dir, &format!("COPY ({query}) TO '@/p' (FORMAT csv, PARTITION_BY (d), {formats})"), "1");
    assert!(dir.path().join("p/d=2024-03-04").is_dir());
    for (target, expected) in [
        ("'@/b.parquet' (DATEFORMAT '%d')", "does not apply to the parquet format"),
        ("'@/b.csv' (ARRAY true)", "does not apply to the csv format"),
        ("'@/b.csv' (DATEFORMAT 'dd.mm')", "must be a format such as"),
    ] {
        check_error(&dir, &format!("COPY ({query}) TO {target}"), expected);
    }
}

#[test]
fn intervals_round_trip_through_parquet_or_are_rejected() {
    let dir = tempfile::tempdir().expect("a directory");
    let value = "nullif(INTERVAL '1 month 2 days' + INTERVAL (n) MILLISECOND, INTERVAL 32 DAY)";
    let query =
        format!("SELECT n, {value} AS i, [i, NULL] AS l, {{f: i}} AS s FROM range(70000) t(n)");
    check(&dir, &format!("COPY ({query}) TO '@/a.parquet'"), "70000");
    check(&dir, &format!("SELECT count(*) FROM (FROM '@/a.parquet' INTERSECT {query})"), "70000");
    check(&dir, "SELECT i::VARCHAR FROM '@/a.parquet' WHERE n = 1500", "1 month 2 days 00:00:01.5");
    for value in ["-INTERVAL 1 DAY", "INTERVAL 1 MICROSECOND", "[INTERVAL 1194 HOUR]"] {
        let copy = format!("COPY (SELECT {value} AS i) TO '@/b.parquet'");
        check_error(&dir, &copy, "cannot write INTERVAL column `i`");
        assert!(!dir.path().join("b.parquet").exists());
    }
}
