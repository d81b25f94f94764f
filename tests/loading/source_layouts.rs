//! Queries, `check` and loads agree on keys in paths, copies and uncommitted files.

use std::fs;

use super::Step::{Do, Fails, Gives, Notes, Run, Write};
use super::{FIRST, LOAD, ROWS, SECOND, check, check_all_kinds, check_format};

const READ: &str = "FROM '@/raw'";
const COUNT: &str = "SELECT count(*) FROM '@/raw'";
const FINDINGS: &str = "SELECT kind FROM check('@/raw')";

#[test]
fn path_keys_are_typed_and_pruned_in_a_view() {
    let steps = [
        Write("raw/2023/12/a.csv", "n\n1\n"),
        Write("raw/2024/01/a.csv", "n\n2\n"),
        Run("CREATE VIEW v AS FROM read_csv('@/raw', path_keys => '{year}/{month}/*')"),
        Gives(
            "SELECT n, year + 1, month, month || '' FROM v ORDER BY n",
            "1 2024 12 12, 2 2025 1 01",
        ),
        Notes("FROM v", ""),
        Fails("DELETE FROM v WHERE n = 1", "path_keys"),
        Fails("INSERT INTO v VALUES (3, 2024, 2)", "path_keys"),
        Fails("COPY INTO v FROM '@/raw/2023'", "path_keys"),
        Write("raw/2022/01/a.csv", "n\n\"unclosed"),
        Gives("SELECT n FROM v WHERE year = 2024", "2"),
        Write("raw/2024/stray.csv", "n\n3\n"),
        Fails("FROM v", "does not match"),
    ];
    check_format("parquet", &steps);
}

#[test]
fn equal_files_with_other_path_keys_are_loaded() {
    let load = "COPY INTO '@/lake' FROM read_csv('@/raw', path_keys => '{model}/{day}.csv') (#)";
    let steps = [
        Write("raw/x/2024-01-01.csv", "n\n1\n"),
        Write("raw/x/2024-01-02.csv", "n\n1\n"),
        Notes(load, ""),
        Write("raw/y/2024-01-01.csv", "n\n1\n"),
        Gives(load, "1"),
        Gives(load, "0"),
        Gives(ROWS, "1 x 2024-01-01, 1 x 2024-01-02, 1 y 2024-01-01"),
        Write("raw/2024-01-03.csv", "n\n1\n"),
        Fails(load, "does not match"),
    ];
    check_all_kinds("n BIGINT, model VARCHAR, day DATE", &steps);
}

#[test]
fn a_key_that_would_lose_its_zero_stops_a_later_load() {
    check(&[
        Write("raw/state=36/a.csv", "n\n1\n"),
        Notes(LOAD, ""),
        Write("raw/state=06/a.csv", "n\n2\n"),
        Fails(LOAD, "state=06"),
        Notes("SELECT n FROM '@/raw'", ""),
        Notes("FROM read_csv('@/raw', hive_types => {'state': 'VARCHAR'})", ""),
    ]);
}

#[test]
fn a_file_of_the_same_name_is_a_copy_only_if_its_rows_agree() {
    for convert in [
        "COPY (FROM '@/rows.csv') TO '@/raw/a.csv.gz'",
        "COPY (FROM '@/rows.csv') TO '@/raw/a.jsonl'",
        "COPY (FROM '@/rows.csv') TO '@/raw/a.arrow'",
        "COPY (FROM '@/rows.csv' ORDER BY id DESC) TO '@/raw/a.snappy.parquet'",
    ] {
        let steps = [
            Write("rows.csv", "id,code\n1,x\n2,y\n"),
            Write("raw/a.csv", "id,code\n1,x\n2,z\n"),
            Run(convert),
            Notes(READ, ""),
            Write("raw/a.csv", "id,code\n1,x\n2,y\n"),
            Notes(READ, "same rows in two formats"),
            Fails(COUNT, "raw/**/*.csv'"),
            Gives("SELECT count(*) FROM '@/raw' WHERE filename LIKE '%.csv'", "2"),
            Gives(FINDINGS, "duplicate"),
            Notes("FROM '@/raw/**/*.csv'", ""),
        ];
        check_format("parquet", &steps);
    }
}

#[test]
fn parts_of_a_series_and_files_without_rows_are_not_duplicates() {
    let steps = [
        Write("raw/a.csv", "id,code\n"),
        Write("raw/a_old.csv", "id,code\n"),
        Run("COPY (FROM '@/raw/a.csv') TO '@/raw/a.csv.gz'"),
        Write("raw/2024-01-01.csv", "id,code\n1,x\n2,y\n"),
        Write("raw/2024-01-02.csv", "id,code\n1,x\n2,y\n"),
        Write("raw/oslo.csv", "id,code\n3,z\n"),
        Write("raw/bergen.csv", "id,code\n3,z\n"),
        Notes(READ, ""),
        Gives(COUNT, "6"),
    ];
    check_format("parquet", &steps);
}

#[test]
fn a_copy_is_read_only_without_its_original_or_by_name() {
    let steps = [
        Write("raw/march.csv", "id,code\n1,x\n2,y\n"),
        Write("raw/march (1).csv", "id,code\n1,x\n2,y\n"),
        Write("raw/march - Copy.csv", "\u{feff}id,code\r\n1,x\r\n2,y\r\n"),
        Write("raw/latest.csv", "id,code\n1,x\n2,y\n"),
        Write("raw/march (2).csv", "id,code\n3,z\n"),
        Gives(COUNT, "3"),
        Notes(COUNT, "a copy of"),
        Gives(FINDINGS, "duplicate"),
        Gives("SELECT count(*) FROM '@/raw' WHERE filename LIKE '%latest.csv'", "2"),
        Gives("SELECT count(*) FROM read_csv(['@/raw', '@/raw/latest.csv'])", "5"),
        Fails("FROM '@/raw' WHERE filename LIKE '%latest.csv' OR id = 1", "same content"),
    ];
    check_format("parquet", &steps);
}

#[test]
fn equal_files_in_different_partitions_are_data() {
    let steps = [
        Write("raw/k=1/march.csv", "id\n1\n2\n"),
        Write("raw/k=2/latest.csv", "id\n1\n2\n"),
        Gives(COUNT, "4"),
    ];
    check_format("parquet", &steps);
}

#[test]
fn other_equal_files_are_a_doubt() {
    let steps = [
        Write("raw/march.csv", "id\n1\n"),
        Write("raw/march_old.csv", "id\n1\n"),
        Notes(READ, "same content"),
        Fails(COUNT, "same content"),
        Gives("SELECT count(*) FROM '@/raw' WHERE filename NOT LIKE '%old.csv'", "1"),
        Gives("SELECT count(*) FROM read_csv(['@/raw', '@/raw/march_old.csv'])", "2"),
    ];
    check_format("parquet", &steps);
}

#[test]
fn no_change_brings_back_the_rows_of_a_copy() {
    let steps = [
        Run("COPY (SELECT 1 AS id) TO '@/raw/' (FORMAT parquet)"),
        Run("COPY (SELECT 2 AS id) TO '@/raw/march.parquet'"),
        Do(|dir| {
            let copy = dir.join("raw/march (1).parquet");
            fs::copy(dir.join("raw/march.parquet"), copy).expect("copies");
        }),
        Fails("DELETE FROM '@/raw' WHERE id = 2", "is a copy of"),
        Fails("UPDATE '@/raw' SET id = 3", "is a copy of"),
        Run("OPTIMIZE '@/raw' FORCE"),
        Gives(COUNT, "2"),
        Run("COPY (FROM '@/raw') TO '@/raw' (OVERWRITE)"),
        Gives(COUNT, "2"),
    ];
    check_format("parquet", &steps);
}

#[test]
fn parts_of_an_uncommitted_databricks_write_are_skipped() {
    let steps = [
        FIRST,
        SECOND,
        Write("raw/_started_11", ""),
        Write("raw/other/_committed_11", "{}"),
        Notes(READ, ""),
        Write("raw/part-0-tid-11-a-c000.csv", "id,code\n3,z\n"),
        Notes(READ, "not committed"),
        Gives(COUNT, "2"),
        Gives("SELECT count(*) FROM '@/raw/*.csv'", "2"),
        Gives("SELECT count(*) FROM read_csv(['@/raw', '@/raw/part-0-tid-11-a-c000.csv'])", "3"),
        Gives("SELECT count(*) FROM read_csv('@/raw', ignore_table_log => true)", "3"),
        Fails("FROM '@/raw/part-*.csv'", "not committed"),
        Gives(FINDINGS, "skipped"),
        Gives(LOAD, "2"),
        Write("raw/_committed_11", r#"{"added":["part-0-tid-11-a-c000.csv"],"removed":[]}"#),
        Notes(READ, ""),
        Notes("FROM '@/raw/*.csv'", ""),
        Gives(LOAD, "1"),
        // Another attempt at the same task.
        Write("raw/part-0-tid-11-b-c000.csv", "id,code\n3,z\n"),
        Gives(COUNT, "3"),
    ];
    check_format("parquet", &steps);
}

#[test]
fn the_log_of_a_spark_streaming_job_is_followed() {
    let steps = [
        Write("raw/part-0-a-c000.csv", "id\n1\n"),
        Write("raw/part-0-b-c000.csv", "id\n2\n"),
        Write("raw/by_hand.csv", "id\n3\n"),
        Write("raw/_spark_metadata/0", "v1\n{\"path\":\"file:///old/part-0-a-c000.csv\"}"),
        Gives(COUNT, "2"),
        Write("raw/_spark_metadata/2", "v1"),
        Fails(COUNT, "is incomplete"),
        Gives("SELECT count(*) FROM read_csv('@/raw', ignore_table_log => true)", "3"),
        Write("raw/_spark_metadata/1", "v1\n{\"path\":\"file:///old/part-0-b-c000.csv\"}"),
        Notes(READ, ""),
        Gives(COUNT, "3"),
    ];
    check_format("parquet", &steps);
}
