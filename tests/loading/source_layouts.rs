//! Queries, `check` and loads agree on keys in paths, copies and uncommitted files.

use std::fs;

use super::Step::{Do, Fails, Gives, Notes, Run, Write};
use super::{FIRST, LOAD, ROWS, SECOND, check, check_all_kinds, check_format};

const READ: &str = "FROM '@/raw'";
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
fn a_key_that_loses_its_zero_is_reported_by_a_later_load() {
    check(&[
        Write("raw/state=36/a.csv", "n\n1\n"),
        Notes(LOAD, ""),
        Write("raw/state=06/a.csv", "n\n2\n"),
        Notes(LOAD, "leading zero"),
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
            Notes(READ, "seems to be a copy"),
            Gives(FINDINGS, "duplicate"),
            Notes(LOAD, "raw/a.csv"),
            Notes("FROM '@/raw/**/*.csv'", ""),
        ];
        check_format("parquet", &steps);
    }
}

#[test]
fn small_parts_and_files_without_rows_are_not_duplicates() {
    let steps = [
        Write("raw/a.csv", "id,code\n"),
        Write("raw/b.csv", "id,code\n"),
        Run("COPY (FROM '@/raw/a.csv') TO '@/raw/a.csv.gz'"),
        Run("COPY (FROM '@/raw/a.csv') TO '@/raw/b.csv.gz'"),
        Write("raw/part-1.csv", "id,code\n1,x\n"),
        Write("raw/part-2.csv", "id,code\n1,x\n"),
        Notes(READ, ""),
        Write("raw/part-2 (1).csv", "id,code\n1,x\n"),
        Notes(READ, "same content"),
        Do(|dir| {
            let rows = String::from_iter((1000..1200).map(|id| format!("{id},x\n")));
            for name in ["raw/part-1.csv", "raw/part-2.csv"] {
                fs::write(dir.join(name), format!("id,code\n{rows}")).expect("writes");
            }
        }),
        Notes(READ, "part-2.csv have the same content"),
    ];
    check_format("parquet", &steps);
}

#[test]
fn parts_of_an_uncommitted_databricks_write_are_reported() {
    let steps = [
        FIRST,
        SECOND,
        Write("raw/_started_11", ""),
        Write("raw/other/_committed_11", "{}"),
        Notes(READ, ""),
        Write("raw/part-0-tid-11-a-c000.csv", "id,code\n3,z\n"),
        Notes(READ, "not committed"),
        Notes("FROM '@/raw/*.csv'", "not committed"),
        Gives(FINDINGS, "layout"),
        Notes(LOAD, "not committed"),
        Write("raw/_committed_11", "{}"),
        Notes(READ, ""),
        Notes("FROM '@/raw/*.csv'", ""),
    ];
    check_format("parquet", &steps);
}
