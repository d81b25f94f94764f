//! A write with more partitions than open files gives the same files as one with ample memory.

use std::collections::BTreeMap;
use std::fs;
use std::io::Cursor;
use std::path::Path;

use swath::{Engine, EngineBuilder};

use crate::rounds::some_of;

/// Rows are buffered up to 4 MB, and at most three files are open.
fn limited() -> EngineBuilder {
    Engine::builder().threads(1).memory("32MB").expect("a size")
}

fn copy(query: &str, target: &Path) -> String {
    format!("COPY ({query}) TO '{}' (FORMAT csv, PARTITION_BY (k))", target.display())
}

/// 12 MB of rows.
fn rows(key: &str) -> String {
    format!("SELECT {key} AS k, i || repeat('x', 300) AS s FROM range(40000) t(i)")
}

/// The contents of the only file of each partition.
fn write(engine: EngineBuilder, query: &str) -> BTreeMap<String, Vec<u8>> {
    let directory = tempfile::tempdir().expect("a directory");
    let target = directory.path().join("t");
    engine.build().expect("opens").query(&copy(query, &target)).expect("writes");
    let mut files = BTreeMap::new();
    for partition in fs::read_dir(&target).expect("lists").flatten() {
        let name = partition.file_name().to_string_lossy().into_owned();
        if name.starts_with("k=") {
            for file in fs::read_dir(partition.path()).expect("lists").flatten() {
                let contents = fs::read(file.path()).expect("reads");
                assert!(files.insert(name.clone(), contents).is_none(), "two files in {name}");
            }
        }
    }
    assert!(files.len() > 3);
    files
}

#[test]
fn each_partition_has_one_file_in_the_order_of_the_query() {
    // With the second key, files are open before the first spill, and get more rows after it.
    for key in
        some_of(["nullif(i % 20, 3)::VARCHAR", "if(i < 20000, 7 + i % 2, i % 20)", "-i // 3000"])
    {
        let query = rows(key);
        assert!(write(limited(), &query) == write(Engine::builder().threads(1), &query), "{key}");
    }
}

#[test]
fn every_type_of_key_is_sorted_as_the_buffer_groups_it() {
    let numbers = ["TINYINT", "UBIGINT", "DOUBLE", "DECIMAL(30, 2)"].map(|to| format!("n::{to}"));
    let others = ["repeat('é', n)", "DATE '1969-12-25' + n::INT", "to_timestamp(n - 9)", "n - 9"];
    for key in some_of(numbers.iter().map(String::as_str).chain(others)) {
        let query = format!("SELECT {key} AS k, s FROM ({}) t(n, s)", rows("nullif(i % 20, 0)"));
        assert!(write(limited(), &query) == write(Engine::builder().threads(1), &query), "{key}");
    }
}

#[test]
fn files_of_many_threads_are_numbered_by_key_and_report_their_sizes() {
    let directory = tempfile::tempdir().expect("a directory");
    let (query, target) = (rows("100 + i % 200"), directory.path().join("t"));
    let sql = format!(
        "COPY ({query}) TO '{}' (FORMAT parquet, PARTITION_BY (k), RETURN_STATS)",
        target.display()
    );
    let engine = Engine::builder().threads(4).build().expect("opens");
    let files = crate::slt::rows(&engine.query(&sql).expect("writes"));
    assert_eq!(files.len(), 200);
    for (key, file) in (100..).zip(files) {
        let len = fs::metadata(&file[0]).expect("published").len();
        assert_eq!(file[1..], ["200".to_string(), len.to_string(), format!("k={key}")]);
    }
}

#[test]
fn standard_input_is_read_once() {
    let padding = "x".repeat(300);
    let lines: Vec<String> = (0..40000).map(|i| format!("{},{i}{padding}\n", i % 20)).collect();
    let engine = limited().stdin(Cursor::new(format!("k,s\n{}", lines.concat())));
    assert!(write(engine, "FROM stdin") == write(Engine::builder().threads(1), &rows("i % 20")));
}

#[test]
fn only_too_many_partitions_need_the_spill_directory() {
    for (key, spills) in [("i % 2", false), ("i % 20", true)] {
        let directory = tempfile::tempdir().expect("a directory");
        let (spill, target) = (directory.path().join("spill"), directory.path().join("t"));
        fs::create_dir(&spill).expect("created");
        let engine = limited().spill_dir(&spill).build().expect("opens");
        fs::remove_dir_all(&spill).expect("removed");
        fs::write(&spill, "").expect("written");
        assert_eq!(engine.query(&copy(&rows(key), &target)).is_err(), spills, "{key}");
        assert_eq!(target.exists(), !spills, "{key}");
    }
}

#[test]
fn a_session_spills_to_its_temp_directory() {
    let directory = tempfile::tempdir().expect("a directory");
    let [spill, own, target] = ["spill", "own", "t"].map(|name| directory.path().join(name));
    let engine = limited().spill_dir(&spill).build().expect("opens");
    fs::remove_dir_all(&spill).expect("removed");
    fs::write(&spill, "").expect("written");
    engine.query(&format!("SET temp_directory = '{}'", own.display())).expect("sets");
    engine.query(&copy(&rows("i % 20"), &target)).expect("spills");
    fs::remove_dir_all(&target).expect("removed");
    engine.query("RESET temp_directory").expect("resets");
    assert!(engine.query(&copy(&rows("i % 20"), &target)).is_err());
    drop(engine);
    assert_eq!(fs::read_dir(own).expect("exists").count(), 0);
}
