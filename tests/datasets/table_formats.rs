//! Plain reads and writes of Delta Lake, Iceberg and Hudi tables are refused.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use crate::support::isolated_swath;

/// The name of each format, and a file that marks a table of it.
pub(crate) const FORMATS: [(&str, &str); 4] = [
    ("Delta Lake", "_delta_log/00000000000000000000.json"),
    ("Iceberg", "metadata/v1.metadata.json"),
    ("Iceberg", "metadata/00001-5f2c1b1e-7c1d-4c59-9d53-0a4c1f0e8b11.metadata.json"),
    ("Hudi", ".hoodie/hoodie.properties"),
];

/// A directory with the table `lake/t`, which has one partition and these other files.
fn lake(files: &[&str]) -> tempfile::TempDir {
    let dir = tempfile::tempdir().expect("a directory");
    for name in files.iter().chain(&["k=1/a.csv"]) {
        let path = dir.path().join("lake/t").join(name);
        fs::create_dir_all(path.parent().expect("a parent")).expect("created");
        fs::write(path, "n\n1\n").expect("written");
    }
    dir
}

/// Every entry below a directory, with the contents of the files.
pub(crate) fn contents(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(directory).expect("listed") {
        let entry = entry.expect("an entry");
        if entry.file_type().expect("a type").is_dir() {
            found.extend(contents(&entry.path()));
        }
        found.insert(entry.path(), fs::read(entry.path()).unwrap_or_default());
    }
    found
}

/// Runs swath in a directory. It must succeed, or else fail with `rejection` and change nothing.
fn check(directory: &Path, args: &[&str], rejection: Option<&str>) {
    let before = contents(directory);
    let mut command = isolated_swath();
    let output = command.args(args).current_dir(directory).output().expect("runs");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.success(), rejection.is_none(), "{args:?}: {stderr}");
    if let Some(rejection) = rejection {
        assert!(stderr.contains(rejection), "{args:?}: {stderr}");
        assert_eq!(contents(directory), before, "{args:?}");
    }
}

fn copy(target: &str) -> String {
    format!("COPY (SELECT 2 AS n, 1 AS k) TO {target}")
}

#[test]
fn every_kind_of_plain_write_into_a_table_is_rejected() {
    let dir = lake(&[FORMATS[0].1]);
    let check = |args: &[&str]| check(dir.path(), args, Some("is part of the Delta Lake table"));
    for target in [
        "'lake/t' (FORMAT csv, PARTITION_BY (k))",
        "'lake/t' (FORMAT csv, PARTITION_BY (k), APPEND)",
        "'lake/t' (FORMAT csv, PARTITION_BY (k), REPLACE_PARTITIONS)",
        "'lake/t' (FORMAT csv, OVERWRITE)",
        "'lake/t/inner' (FORMAT delta)",
        "'lake/t/k=1/a.csv'",
        "'lake/t/new/deeper/'",
        "'missing/../lake/t/new/'",
    ] {
        check(&[&copy(target)]);
    }
    check(&["INSERT INTO 'lake/t/k=1' VALUES (2)"]);
    check(&["CREATE TABLE 'lake/t/b.csv' AS SELECT 2 AS n"]);
    check(&["SELECT 2 AS n", "-o", "lake/t/k=1/a.csv"]);
    check(&["convert", "lake/t/k=1/a.csv", "lake/t/k=1/a.parquet"]);
    check(&["-c", ".output lake/t/k=1/a.csv\nSELECT 2 AS n;"]);
    check(&["-c", ".once lake/t/b.csv\nSELECT 2 AS n;"]);
}

#[test]
fn each_format_is_found_above_and_below_the_target() {
    for (format, marker) in FORMATS {
        let dir = lake(&[marker]);
        let inside = format!("is part of the {format} table");
        check(&dir.path().join("lake/t/k=1"), &[&copy("'b.csv'")], Some(&inside));
        let below = format!("contains the {format} table");
        for target in ["'lake' (OVERWRITE)", "'lake' (PARTITION_BY (k), REPLACE_PARTITIONS)"] {
            check(dir.path(), &[&copy(target)], Some(&below));
        }
        check(&dir.path().join("lake/t"), &[&copy("'../beside.csv'")], None);
    }
}

#[test]
fn an_ordinary_metadata_directory_is_not_a_table() {
    let dir = lake(&["metadata/notes.json", "metadata/report.pdf.metadata.json"]);
    for target in ["'lake/t/b.csv'", "'lake/t/metadata/b.csv'", "'lake/t/metadata/new/'"] {
        check(dir.path(), &[&copy(target)], None);
    }
}

#[cfg(unix)]
#[test]
fn symbolic_links_into_and_out_of_a_table_are_followed() {
    let dir = lake(&[FORMATS[0].1]);
    fs::create_dir(dir.path().join("disk")).expect("created");
    for (link, destination) in
        [("part", "lake/t/k=1"), ("new.csv", "lake/t/new.csv"), ("lake/t/k=2", "../../disk")]
    {
        std::os::unix::fs::symlink(destination, dir.path().join(link)).expect("linked");
    }
    for target in ["'part/b.csv'", "'part/../b.csv'", "'new.csv'", "'lake/t/k=2/b.csv'"] {
        check(dir.path(), &[&copy(target)], Some("is part of the Delta Lake table"));
    }
}

#[test]
fn detection_stays_inside_the_sandbox() {
    let dir = lake(&[FORMATS[0].1]);
    let sql = copy("'lake/t/k=1/b.csv'");
    check(dir.path(), &["--allow-dir", "lake/t", &sql], Some("is part of the Delta Lake table"));
    check(dir.path(), &["--allow-dir", "lake/t/k=1", &sql], None);
}

#[test]
fn the_hint_of_a_rejected_read_works_and_keeps_a_note() {
    let engine = swath::Engine::open().expect("an engine");
    let error =
        engine.query("FROM 'testdata/directories/lake/iceberg/**/*.parquet'").expect_err("a table");
    let (_, call) = error.hints()[1].split_once(": ").expect("a call");
    let answer = engine.query(&format!("FROM {call}")).expect("overridden");
    let notes: Vec<String> = answer.notes().iter().map(ToString::to_string).collect();
    assert!(matches!(&notes[..], [note] if note.contains("deleted and outdated")), "{notes:?}");
}

#[cfg(unix)]
#[test]
fn a_read_through_a_symbolic_link_into_a_table_is_rejected() {
    let dir = tempfile::tempdir().expect("a directory");
    let partition = fs::canonicalize("testdata/directories/lake/delta/k=2").expect("it exists");
    std::os::unix::fs::symlink(partition, dir.path().join("part")).expect("linked");
    for sql in ["FROM '.'", "FROM 'part'", "FROM '*/a.parquet'"] {
        check(dir.path(), &[sql], Some("cannot read the Delta Lake table"));
    }
}
