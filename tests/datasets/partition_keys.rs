//! What COPY writes as partition keys reads back with the same values, and new rows join the
//! existing directories.

use std::fs;
use std::path::Path;

use swath::Engine;

use crate::slt::rows;

fn query(engine: &Engine, sql: &str) -> Vec<String> {
    let answer = engine.query(sql).unwrap_or_else(|error| panic!("{sql}: {error}"));
    rows(&answer).iter().map(|row| row.join(" ")).collect()
}

fn directories(parent: &Path) -> Vec<String> {
    let entries = fs::read_dir(parent).expect("a directory").flatten();
    let names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
    let mut names: Vec<String> = names.filter(|name| name.contains('=')).collect();
    names.sort();
    names
}

#[test]
fn keys_read_back_with_the_same_values() {
    let engine = Engine::open().expect("opens");
    let check = |written: &str, values: &[&str], read: &str| {
        let directory = tempfile::tempdir().expect("a directory");
        let target = directory.path().join("t").display().to_string();
        let values = values.iter().enumerate().map(|(idx, value)| format!("({idx}, '{value}')"));
        let values = values.collect::<Vec<_>>().join(", ");
        let source =
            format!("(SELECT n, k::{written} AS k FROM (VALUES {values}, (-1, NULL)) t(n, k))");
        query(&engine, &format!("COPY {source} TO '{target}' (PARTITION_BY (k))"));
        let all = |from: &str| query(&engine, &format!("SELECT n, k FROM {from} ORDER BY k, n"));
        assert_eq!(all(&format!("'{target}'")), all(&source), "{written}");
        assert_eq!(query(&engine, &format!("DESCRIBE '{target}'"))[1], format!("k {read}"));
    };
    check("TIMESTAMP", &["2024-03-09 06:00:00", "1969-12-31 23:59:59.25"], "TIMESTAMP");
    check("TIMESTAMP_S", &["2024-03-09 06:00:00"], "TIMESTAMP");
    check("TIMESTAMP_MS", &["2024-03-09 06:00:00.123"], "TIMESTAMP");
    check("TIMESTAMP_NS", &["2024-03-09 06:00:00.123456789"], "TIMESTAMP_NS");
    check("TIMESTAMPTZ", &["2024-03-09 06:00:00+02:00"], "TIMESTAMPTZ");
    check("TIME", &["09:30:00", "23:59:59.5"], "TIME");
    check("DATE", &["2024-02-29"], "DATE");
    check("BOOLEAN", &["true", "false"], "BOOLEAN");
    check("BIGINT", &["-3", "0", "10", "9"], "BIGINT");
    check("UBIGINT", &["18446744073709551615", "1"], "DECIMAL(38,0)");
    check("DOUBLE", &["-1.5", "2", "1e20", "1e-7", "0.30000000000000004", "NaN", "inf"], "DOUBLE");
    check("DECIMAL(9,2)", &["2.5", "10", "-0.25"], "DECIMAL(38,2)");
    check("VARCHAR", &["01", "1"], "VARCHAR");
    check("VARCHAR", &["true", "False"], "VARCHAR");
    check("VARCHAR", &["1.5", "10.5", "2"], "VARCHAR");
    check("VARCHAR", &["2024-03-09T06:00:00"], "VARCHAR");
    check("VARCHAR", &["NULL", "", "__HIVE_DEFAULT_PARTITION__", "1"], "VARCHAR");
}

#[test]
fn new_rows_join_a_directory_that_formats_their_value_differently() {
    let engine = Engine::open().expect("opens");
    let check = |name: &str, value: &str| {
        let directory = tempfile::tempdir().expect("a directory");
        let target = directory.path().display();
        fs::create_dir(directory.path().join(name)).expect("created");
        fs::write(directory.path().join(name).join("a.csv"), "n\n1\n").expect("written");
        let sum = || query(&engine, &format!("SELECT sum(n) FROM '{target}' WHERE k = {value}"));
        query(&engine, &format!("INSERT INTO '{target}' VALUES (2, {value})"));
        assert_eq!((sum(), directories(directory.path())), (vec!["3".into()], vec![name.into()]));
        let options = "PARTITION_BY (k), REPLACE_PARTITIONS";
        query(&engine, &format!("COPY (SELECT 4 AS n, {value} AS k) TO '{target}' ({options})"));
        assert_eq!((sum(), directories(directory.path())), (vec!["4".into()], vec![name.into()]));
    };
    check("k=2024-03-09T06%3A00%3A00", "TIMESTAMP '2024-03-09 06:00:00'");
    check("k=2024-03-09 06%3A00%3A00", "TIMESTAMP '2024-03-09 06:00:00'");
    check("k=2024-03-09T06%3A00%3A00+01%3A00", "TIMESTAMPTZ '2024-03-09 05:00:00+00:00'");
    check("k=True", "true");
    check("k=2.50", "2.5");
}

#[test]
fn a_partition_in_two_directories_is_not_replaced_in_part() {
    let directory = tempfile::tempdir().expect("a directory");
    for name in ["k=2024-03-09 06%3A00%3A00", "k=2024-03-09T06%3A00%3A00"] {
        fs::create_dir(directory.path().join(name)).expect("created");
        fs::write(directory.path().join(name).join("a.csv"), "n\n1\n").expect("written");
    }
    let sql = format!(
        "COPY (SELECT 4 AS n, TIMESTAMP '2024-03-09 06:00:00' AS k) TO '{}' (PARTITION_BY (k), REPLACE_PARTITIONS)",
        directory.path().display()
    );
    let error = Engine::open().expect("opens").query(&sql).expect_err("ambiguous");
    assert!(error.to_string().contains("stored in both"), "{error}");
}

#[test]
fn rows_of_the_null_partition_combine_with_those_of_others() {
    let engine = Engine::open().expect("opens");
    let directory = tempfile::tempdir().expect("a directory");
    for (value, n) in [("A", 1), ("__HIVE_DEFAULT_PARTITION__", 2), ("b", 3)] {
        let partition = directory.path().join(format!("k={value}"));
        fs::create_dir(&partition).expect("created");
        fs::write(partition.join("a.csv"), format!("g,n\n{n},1\n{n},2\n")).expect("written");
    }
    let sql = format!(
        "SELECT k FROM '{}' QUALIFY rank() OVER (PARTITION BY g ORDER BY n) = 1 ORDER BY g",
        directory.path().display()
    );
    assert_eq!(query(&engine, &sql), ["A", "NULL", "b"]);
}

/// Runs statements on a dataset `@` that has a directory for each value of `k`, with one row whose
/// `n` is its position. `expected` has the rows afterwards, with `-` for NULL.
fn check_rows(values: &[&str], statements: &[&str], expected: &str) {
    let engine = Engine::open().expect("opens");
    let directory = tempfile::tempdir().expect("a directory");
    let run =
        |sql: &str| query(&engine, &sql.replace('@', &directory.path().display().to_string()));
    for (n, value) in values.iter().enumerate() {
        fs::create_dir(directory.path().join(format!("k={value}"))).expect("created");
        run(&format!("COPY (SELECT {n} AS n) TO '@/k={value}/data_0.parquet'"));
    }
    for sql in statements {
        run(sql);
    }
    let found = run("SELECT n, coalesce(k::VARCHAR, '-') FROM '@' ORDER BY n");
    assert_eq!(found.join(", "), expected, "{values:?} {statements:?}");
}

#[test]
fn a_null_directory_is_missing_unless_the_key_has_strings() {
    check_rows(&["2024", "NULL"], &[], "0 2024, 1 -");
    check_rows(&["2024-01-01", "null"], &[], "0 2024-01-01, 1 -");
    check_rows(&["NULL"], &[], "0 -");
    check_rows(&["01", "1", "NULL"], &[], "0 01, 1 1, 2 -");
    check_rows(&["a", "NULL"], &[], "0 a, 1 NULL");
    for format in ["parquet", "csv", "jsonl"] {
        let rows = "FROM (VALUES (0, '1'), (1, 'NULL'), (2, NULL)) v(n, k)";
        let copy = format!("COPY ({rows}) TO '@' (FORMAT {format}, PARTITION_BY (k))");
        check_rows(&[], &[&copy], "0 1, 1 NULL, 2 -");
    }
}

#[test]
fn changes_treat_a_null_directory_as_queries_do() {
    let delete = "DELETE FROM '@' WHERE k >= '2024-01-03'";
    check_rows(&["2024-01-01", "2024-01-03", "NULL"], &[delete], "0 2024-01-01, 2 -");
    check_rows(&["2024-01-03", "NULL"], &[delete, delete], "1 -");
    let years = ["2024", "NULL"];
    check_rows(&years, &["DELETE FROM '@' WHERE k IS NULL"], "0 2024");
    check_rows(&years, &["UPDATE '@' SET n = 5 WHERE k >= 2024"], "1 -, 5 2024");
    check_rows(&years, &["UPDATE '@' SET k = 2025 WHERE k IS NULL"], "0 2024, 1 2025");
    check_rows(&years, &["COPY (FROM '@') TO '@' (PARTITION_BY (k), OVERWRITE)"], "0 2024, 1 -");
    check_rows(&years, &["COPY (SELECT 2 AS n) TO '@/k=NULL' (APPEND)"], "0 2024, 1 -, 2 -");
    let insert = "INSERT INTO '@' VALUES (2, NULL)";
    check_rows(&years, &[insert], "0 2024, 1 -, 2 -");
    let replace = |key: &str| {
        format!("COPY (SELECT 5 AS n, {key} AS k) TO '@' (PARTITION_BY (k), REPLACE_PARTITIONS)")
    };
    check_rows(&years, &[insert, &replace("NULL::BIGINT")], "0 2024, 5 -");
    check_rows(&["01", "NULL"], &[&replace("1")], "1 -, 5 01");
    check_rows(&["a", "NULL"], &[&replace("NULL::VARCHAR")], "0 a, 1 NULL, 5 -");
    check_rows(&["a", "NULL"], &[&replace("'NULL'")], "0 a, 5 NULL");
}
