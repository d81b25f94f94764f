//! A load that may double or forget rows gives the right rows, or stops. Each hint lets it go on.

use std::fs;

use super::Step::{Do, Gives, Notes, Run, Stops, Write};
use super::changed_files::{LOAD_NAMED, NAMED_COLUMNS};
use super::recognition::{compress, rename};
use super::{FIRST, LOAD, ROWS, SECOND, check, check_all_kinds, check_format};
use crate::rounds::some_of;

const COLUMNS: &str = "id BIGINT, code VARCHAR";
const COUNT: &str = "SELECT count(*) FROM '@/lake'";

#[test]
fn a_file_with_the_name_of_a_copy_is_skipped() {
    for (name, content) in some_of([
        ("raw/a (1).csv", "id,code\n1,x\n"),
        ("raw/latest.csv", "id,code\n1,x\n"),
        ("raw/a (1).csv", "id,code\r\n1,x\r\n"),
        ("raw/a (1).csv", "\u{feff}id,code\n1,x"),
    ]) {
        let copy = Write(name, content);
        let end = [Notes(LOAD_NAMED, "same content"), SECOND, Run(LOAD_NAMED), Gives(COUNT, "2")];
        for start in
            [&[FIRST, copy][..], &[FIRST, Run(LOAD_NAMED), copy], &[copy, Run(LOAD_NAMED), FIRST]]
        {
            check_all_kinds(NAMED_COLUMNS, &[start, &end].concat());
        }
    }
}

#[test]
fn a_copy_of_the_latest_day_can_change() {
    check(&[
        FIRST,
        Write("raw/latest.csv", "id,code\n1,x\n"),
        Gives(LOAD_NAMED, "1"),
        Gives(LOAD_NAMED, "0"),
        SECOND,
        Write("raw/latest.csv", "id,code\n2,y\n"),
        Gives(LOAD_NAMED, "1"),
    ]);
}

#[test]
fn other_line_ends_make_neither_a_new_nor_a_changed_file() {
    check(&[
        Write("raw/a.csv", "id,code\r\n1,x\r\n"),
        Run(LOAD),
        FIRST,
        Notes(LOAD, ""),
        Write("raw/again.csv", "id,code\r\n1,x"),
        Stops(LOAD, "again.csv has the same content"),
        Gives(ROWS, "1 x"),
    ]);
}

#[test]
fn a_file_that_is_compressed_and_filed_counts_as_loaded() {
    check(&[
        FIRST,
        Run(LOAD),
        Do(compress),
        Do(|dir| rename(dir, "raw/a.csv.gz", "raw/2024/a.csv.gz")),
        SECOND,
        Notes(LOAD, ""),
        Gives(ROWS, "1 x, 2 y"),
    ]);
}

#[test]
fn an_equal_file_stops_only_a_load_that_selects_it() {
    check(&[
        FIRST,
        Run(LOAD),
        SECOND,
        Write("raw/c.csv", "id,code\n1,x\n"),
        Gives("COPY INTO '@/lake' FROM (FROM '@/raw' WHERE filename LIKE '%b.csv')", "1"),
        Stops(LOAD, "c.csv"),
    ]);
}

#[test]
fn unrecorded_rows_stop_a_load_only_if_they_may_be_from_its_files() {
    let fill = Run("COPY (SELECT 1 AS id, 'updated' AS code) TO '@/lake/' (#)");
    let computed =
        "COPY INTO '@/lake' FROM (SELECT id + 0 AS id, lower(code) AS code FROM '@/raw')";
    check(&[fill, SECOND, Stops(computed, "b.csv"), Notes(LOAD, ""), Gives(COUNT, "2")]);
    check(&[
        fill,
        FIRST,
        SECOND,
        Stops(LOAD, "only some"),
        Gives("COPY INTO '@/lake' FROM '@/raw/a.csv' (ON_UNRECORDED 'record')", "0"),
        Gives(LOAD, "1"),
        Gives(ROWS, "1 updated, 2 y"),
    ]);
}

#[test]
fn a_join_of_single_files_can_be_repeated_until_its_lookup_changes() {
    let join = "COPY INTO '@/lake' FROM (FROM '@/raw/a.csv' JOIN '@/names.csv' USING (id))";
    let steps = [
        FIRST,
        Write("names.csv", "id,name\n1,ann\n"),
        Gives(join, "1"),
        Notes(join, ""),
        Write("names.csv", "id,name\n1,ann\n2,bob\n"),
        Stops(join, "names.csv is new"),
        Gives(format!("{join} (ON_UNRECORDED 'load')").leak(), "0"),
        Gives(join, "0"),
        Gives(COUNT, "1"),
    ];
    check_format("parquet", &steps);
}

#[test]
fn a_rewritten_partition_stops_a_load() {
    let steps = [
        Write("raw/day=1/a.csv", "id\n1\n"),
        Run(LOAD),
        Do(|dir| fs::remove_file(dir.join("raw/day=1/a.csv")).expect("removes")),
        Write("raw/day=1/b.csv", "id\n1\n2\n"),
        Stops(LOAD, "b.csv"),
        Gives(COUNT, "1"),
    ];
    check_all_kinds("id BIGINT, day BIGINT", &steps);
}

#[test]
fn equal_days_are_loaded_on_request() {
    let steps = [
        Write("raw/2024-03-04.csv", "id,code\n1,x\n"),
        Write("raw/2024-03-05.csv", "id,code\n1,x\n"),
        Stops(LOAD, "2024-03-05.csv"),
        Gives("COPY INTO '@/lake' FROM '@/raw' (ON_DUPLICATE 'load', #)", "2"),
        SECOND,
        Gives(LOAD, "1"),
    ];
    check_all_kinds(COLUMNS, &steps);
}

#[cfg(feature = "excel")]
#[test]
fn a_sheet_with_the_same_header_is_not_left_behind() {
    let load = "COPY INTO '@/lake' FROM '@/*.xlsx' (#)";
    check(&[
        Run("COPY (SELECT 1 AS id) AS \"Data\", (SELECT 'x' AS author) AS \"About\" TO '@/a.xlsx'"),
        Gives(load, "1"),
        Run("COPY (SELECT 2 AS id) AS \"Jan\", (SELECT 3 AS id) AS \"Feb\" TO '@/b.xlsx'"),
        Stops(load, "'Feb' has its header"),
        Gives("COPY INTO '@/lake' FROM read_xlsx('@/b.xlsx', sheet => 'Jan')", "1"),
        Gives(load, "0"),
        Gives("COPY INTO '@/lake' FROM read_xlsx('@/b.xlsx', sheet => 'Feb')", "1"),
        Gives(load, "0"),
        Gives(ROWS, "1, 2, 3"),
    ]);
}
