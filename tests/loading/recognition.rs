//! Whether a load still recognizes files after users have moved, copied or rewritten them.

use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use swath::Engine;

use super::Step::{self, Do, Fails, Gives, Notes, Run, Stops, Write};
use super::changed_files::{LOAD_NAMED, NAMED_COLUMNS};
use super::{FIRST, LOAD, ROWS, SECOND, check, check_all_kinds};
use crate::formats::archives::zip;
use crate::rounds::some_of;
use crate::support::{scratch_copy, with_slashes};

const COLUMNS: &str = "id BIGINT, code VARCHAR";
const THIRD: Step = Write("raw/c.csv", "id,code\n3,z\n");
const SKIP_DUPLICATES: &str = "COPY INTO '@/lake' FROM '@/raw' (ON_DUPLICATE 'skip', #)";

pub(super) fn rename(dir: &Path, from: &str, to: &str) {
    fs::create_dir_all(dir.join(to).parent().expect("a parent")).expect("creates");
    fs::rename(dir.join(from), dir.join(to)).expect("renames");
}

pub(super) fn touch(path: &Path) {
    let file = fs::File::options().write(true).open(path).expect("a file");
    file.set_modified(UNIX_EPOCH + Duration::from_secs(1_000_000)).expect("a time");
}

pub(super) fn compress(dir: &Path) {
    let file = fs::File::create(dir.join("raw/a.csv.gz")).expect("creates");
    let mut encoder = flate2::write::GzEncoder::new(file, flate2::Compression::fast());
    encoder.write_all(&fs::read(dir.join("raw/a.csv")).expect("reads")).expect("writes");
    encoder.finish().expect("writes");
    fs::remove_file(dir.join("raw/a.csv")).expect("removes");
}

#[test]
fn a_loaded_file_is_recognized_without_a_note() {
    let actions = [
        Do(|dir| touch(&dir.join("raw/a.csv"))),
        Do(|dir| rename(dir, "raw/a.csv", "raw/done/monday.csv")),
        Do(compress),
        Run("OPTIMIZE '@/raw'"),
    ];
    for action in some_of(actions) {
        let steps = [FIRST, SECOND, Run(LOAD), action, Notes(LOAD, ""), THIRD, Notes(LOAD, "")];
        check_all_kinds(COLUMNS, &[&steps[..], &[Gives(ROWS, "1 x, 2 y, 3 z")]].concat());
    }
}

#[test]
fn a_moved_source_and_its_changes_are_recognized() {
    let load = "COPY INTO '@/lake' FROM '@/mnt/inbox'";
    let moved = [
        FIRST,
        SECOND,
        Run(LOAD),
        Do(|dir| rename(dir, "raw", "mnt/inbox")),
        Do(|dir| touch(&dir.join("mnt/inbox/a.csv"))),
    ];
    check_all_kinds(COLUMNS, &[&moved[..], &[Notes(load, ""), Gives(ROWS, "1 x, 2 y")]].concat());
    let changed = [Write("mnt/inbox/a.csv", "id,code\n2,y\n3,z\n"), Fails(load, "has changed")];
    check_all_kinds(COLUMNS, &[&moved[..], &changed].concat());
}

#[test]
fn a_second_file_with_the_same_content_needs_a_decision() {
    let copy = Write("raw/next.csv", "id,code\n1,x\n");
    let stops = Stops(LOAD, "next.csv has the same content");
    let load_duplicates = "COPY INTO '@/lake' FROM '@/raw' (ON_DUPLICATE 'load', #)";
    let is_gone = Do(|dir| {
        fs::remove_file(dir.join("raw/a.csv")).expect("removes");
        touch(&dir.join("raw/next.csv"));
    });
    for start in
        some_of([&[FIRST, copy][..], &[FIRST, Run(LOAD), copy], &[FIRST, Run(LOAD), copy, is_gone]])
    {
        for (decision, rows) in [(SKIP_DUPLICATES, "1 x"), (load_duplicates, "1 x, 1 x")] {
            let end = [stops, stops, Run(decision), Notes(LOAD, ""), Gives(ROWS, rows)];
            check_all_kinds(COLUMNS, &[start, &end].concat());
        }
    }
}

#[test]
fn equal_content_in_another_directory_proves_no_move() {
    let next = "COPY INTO '@/lake' FROM '@/in/02/01'";
    let start = [FIRST, SECOND, Write("raw/empty.csv", "id,code\n"), Run(LOAD)];
    let others =
        [Write("in/02/01/b.csv", "id,code\n3,z\n"), Write("in/02/01/empty.csv", "id,code\n")];
    let equal = [
        Write("in/02/01/a.csv", "id,code\n1,x\n"),
        Stops(next, "a.csv has the same content"),
        Gives("COPY INTO '@/lake' FROM '@/in/02/01' (ON_DUPLICATE 'load')", "2"),
        Gives(ROWS, "1 x, 1 x, 2 y, 3 z"),
    ];
    check_all_kinds(COLUMNS, &[&start[..], &others, &equal].concat());
    let moved = [Do(|dir| rename(dir, "raw/empty.csv", "in/02/01/empty.csv")), Gives(next, "1")];
    check_all_kinds(COLUMNS, &[&start[..], &others, &moved].concat());
}

#[test]
fn equal_files_need_a_decision_although_their_names_are_loaded() {
    let equal = Write("raw/b.csv", "id,code\n1,x\n");
    for load in
        some_of([LOAD_NAMED, "COPY INTO '@/lake' FROM read_csv('@/raw', filename => true) (#)"])
    {
        check_all_kinds(NAMED_COLUMNS, &[FIRST, equal, Stops(load, "same content")]);
    }
    check_all_kinds(
        NAMED_COLUMNS,
        &[
            FIRST,
            SECOND,
            Run(LOAD_NAMED),
            Write("copy/a.csv", "id,code\n1,x\n"),
            Write("copy/b.csv", "id,code\n2,y\n"),
            Stops("COPY INTO '@/lake' FROM (SELECT *, filename FROM '@/copy')", "same content"),
            Gives("SELECT count(*) FROM '@/lake'", "2"),
        ],
    );
}

#[test]
fn equal_names_or_contents_alone_do_not_identify_a_file() {
    check(&[
        Write("raw/k=1/a.csv", "id\n1\n"),
        Run(LOAD),
        Write("raw/k=2/a.csv", "id\n1\n"),
        Notes(LOAD, ""),
        Gives(ROWS, "1 1, 1 2"),
    ]);
    check(&[
        Write("days/1/a.csv", "id\n1\n"),
        Run("COPY INTO '@/lake' FROM '@/days/1' (#)"),
        Write("days/2/a.csv", "id\n2\n"),
        Notes("COPY INTO '@/lake' FROM '@/days/2'", "none of these files"),
        Write("days/3/a.csv", "id\n2\n"),
        Do(|dir| touch(&dir.join("days/3/a.csv"))),
        Stops("COPY INTO '@/lake' FROM '@/days/3'", "same content"),
        Gives(ROWS, "1, 2"),
    ]);
    let header = "id,code\n";
    check(&[
        FIRST,
        Write("raw/b.csv", header),
        Run(LOAD),
        Write("raw/c.csv", header),
        Run(LOAD),
        Notes(LOAD, ""),
    ]);
    let convert = Run("COPY '@/raw/a.csv' TO '@/raw/a.parquet'");
    check(&[FIRST, Run(LOAD), convert, Fails(LOAD, "converted copy")]);
}

#[test]
fn a_rewrite_of_the_source_never_loads_its_rows_again() {
    let start = [
        Run("COPY (SELECT n AS id, n % 2 AS k FROM range(6) r(n)) TO '@/raw' (PARTITION_BY (k))"),
        Run("INSERT INTO '@/raw' VALUES (6, 0), (7, 1)"),
        Run(LOAD),
    ];
    let is_unchanged = Gives("SELECT count(*) FROM '@/lake'", "8");
    for sql in some_of([
        "DELETE FROM '@/raw' WHERE id = 1; DELETE FROM '@/raw' WHERE id = 3",
        "DELETE FROM '@/raw' WHERE id = 1; OPTIMIZE '@/raw'",
    ]) {
        check(&[&start[..], &[Run(sql), Notes(LOAD, ""), is_unchanged]].concat());
    }
    for sql in [
        "UPDATE '@/raw' SET id = 9 WHERE id = 1",
        "UPDATE '@/raw' SET k = 2 WHERE id = 7",
        "ALTER TABLE '@/raw' ALTER id TYPE INTEGER",
        "INSERT INTO '@/raw' VALUES (8, 0); OPTIMIZE '@/raw'",
        "COPY (FROM '@/raw') TO '@/raw' (OVERWRITE)",
        "COPY (FROM '@/raw' WHERE id < 7) TO '@/raw' (PARTITION_BY (k), REPLACE_PARTITIONS)",
    ] {
        check(
            &[&start[..], &[Run(sql), Fails(LOAD, "in place of other files"), is_unchanged]]
                .concat(),
        );
    }
    let unloaded = "INSERT INTO '@/raw' VALUES (8, 2); INSERT INTO '@/raw' VALUES (9, 2), (10, 2);
        DELETE FROM '@/raw' WHERE id = 9; OPTIMIZE '@/raw/k=2'";
    check(&[&start[..], &[Run(unloaded), Gives(LOAD, "2")]].concat());
}

#[test]
fn the_empty_file_that_a_delete_leaves_counts_as_loaded() {
    let (insert, delete) =
        (Run("INSERT INTO '@/raw' VALUES (2)"), Run("DELETE FROM '@/raw' WHERE id > 0"));
    check(&[
        Run("COPY (SELECT 1 AS id) TO '@/raw/'"),
        Gives(LOAD, "1"),
        delete,
        Gives(LOAD, "0"),
        insert,
        Gives(LOAD, "1"),
        Gives(ROWS, "1, 2"),
        Run("UPDATE '@/raw' SET id = 3"),
        Fails(LOAD, "in place of other files"),
    ]);
}

#[test]
fn a_copy_of_a_table_has_its_record_or_stops_a_load() {
    let load = "COPY INTO '@/new' FROM '@/raw'";
    for (copy, then) in some_of([
        ("COPY (FROM '@/lake') TO '@/new/' (#)", Gives(load, "0")),
        (
            "COPY (SELECT 0 AS id) TO '@/new/' (#); COPY '@/lake' TO '@/new' (OVERWRITE)",
            Gives(load, "0"),
        ),
        ("COPY (FROM '@/lake' WHERE id > 1) TO '@/new/' (#, KEEP_LOAD_RECORD)", Gives(load, "0")),
        ("COPY (FROM '@/lake' WHERE id > 1) TO '@/new/' (#)", Stops(load, "ON_UNRECORDED")),
        ("COPY (FROM '@/lake') TO '@/new' (#, APPEND)", Gives(load, "0")),
        (
            "COPY (FROM '@/lake') TO '@/new' (#, PARTITION_BY (code), REPLACE_PARTITIONS)",
            Gives(load, "0"),
        ),
        ("COPY (FROM '@/lake' WHERE id > 1) TO '@/new' (#, APPEND)", Stops(load, "ON_UNRECORDED")),
        (
            "COPY INTO '@/new' FROM '@/raw/a.csv' (#); COPY (FROM '@/lake') TO '@/new' (APPEND)",
            Gives(load, "0"),
        ),
        ("COPY (FROM '@/lake' WHERE false) TO '@/new/' (#)", Notes(load, "")),
        (
            "COPY (FROM '@/lake') TO '@/new/' (#, KEEP_LOAD_RECORD false)",
            Stops(load, "ON_UNRECORDED"),
        ),
    ]) {
        check(&[FIRST, SECOND, Run(LOAD), Run(copy), then]);
    }
    check(&[
        FIRST,
        Fails("COPY (FROM '@/raw') TO '@/new/' (#, KEEP_LOAD_RECORD)", "does not apply"),
    ]);
}

#[test]
fn a_copy_of_two_loaded_tables_warns_of_the_second_record() {
    check(&[
        FIRST,
        Run(LOAD),
        Write("other/c.csv", "id,code\n3,z\n"),
        Gives("COPY INTO '@/new' FROM '@/other' (#)", "1"),
        Notes(
            "COPY (FROM '@/lake' UNION FROM '@/new' WHERE id > 0) TO '@/u/' (KEEP_LOAD_RECORD)",
            "first table",
        ),
        Notes("COPY (FROM '@/lake' UNION FROM '@/lake') TO '@/v/' (KEEP_LOAD_RECORD)", ""),
    ]);
}

#[cfg(feature = "excel")]
#[test]
fn a_sheet_is_recognized_however_it_is_specified() {
    check(&[
        Run("COPY (SELECT 1 AS id, 'x' AS code) TO '@/b.xlsx'"),
        Gives("COPY INTO '@/lake' FROM '@/b.xlsx' (#)", "1"),
        Notes("COPY INTO '@/lake' FROM read_xlsx('@/b.xlsx', sheet => 1)", ""),
        Stops("COPY INTO '@/lake' FROM read_xlsx('@/b.xlsx', range => 'A1:B9')", "another range"),
        Gives(ROWS, "1 x"),
    ]);
}

/// The path and the timestamps of the fixture have changed since it was written.
#[test]
fn a_stored_record_of_version_2_identifies_its_files_and_their_notation() {
    let targets = if cfg!(feature = "delta") { &["lake", "delta"][..] } else { &["lake"] };
    for target in targets {
        let dir = scratch_copy("testdata/load-record-2");
        fs::write(dir.path().join("raw/new.csv"), "id;day;amount\n4;02/03/2024;1.500\n")
            .expect("writes");
        let [target, source] = [target, "raw"].map(|name| with_slashes(dir.path().join(name)));
        let sql = format!(
            "COPY INTO '{target}' FROM '{source}'; FROM '{target}' WHERE id > 2 ORDER BY id"
        );
        let rows = crate::slt::rows(&Engine::open().expect("opens").query(&sql).expect("loads"));
        assert_eq!(rows.concat(), ["3", "2024-02-15", "3.5", "4", "2024-03-02", "1500.0"]);
    }
}

#[test]
fn a_checksum_proves_no_move() {
    fn write_archive(path: &Path) {
        fs::write(path, zip(&[("a.csv", &b"id,code\n1,x\n"[..])])).expect("writes");
    }
    let load = "COPY INTO '@/lake' FROM '@/*.zip' (#)";
    check_all_kinds(
        COLUMNS,
        &[
            Do(|dir| write_archive(&dir.join("1.zip"))),
            Gives(load, "1"),
            Do(|dir| rename(dir, "1.zip", "2.zip")),
            Notes(load, ""),
            Do(|dir| write_archive(&dir.join("3.zip"))),
            Do(|dir| touch(&dir.join("3.zip"))),
            Do(|dir| fs::remove_file(dir.join("2.zip")).expect("removes")),
            Stops(load, "same content"),
        ],
    );
}
