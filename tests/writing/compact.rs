//! Compaction of plain directories and Delta tables.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use parquet::file::metadata::ParquetMetaDataReader;
use swath::{CompactOptions, CompactReport, Engine, ErrorKind, Handle};

use crate::cli::one_shot::swath;
use crate::rounds::some_of;
use crate::support::with_slashes;

fn run(sql: &str) {
    let answer = Engine::open().and_then(|engine| engine.query(sql));
    answer.unwrap_or_else(|error| panic!("{sql}: {error}"));
}

/// The types and the sorted rows of a table.
fn contents(path: &Path) -> String {
    let path = path.display();
    let describe = format!("DESCRIBE FROM '{path}'");
    let run = swath(&["--format", "csv", &describe, &format!("FROM '{path}'")]);
    assert_eq!(run.code, 0, "{}", run.stderr);
    let mut lines: Vec<_> = run.stdout.lines().collect();
    lines.sort_unstable();
    lines.join("\n")
}

/// The files below a directory with their bytes, except for the journal.
fn files(directory: &Path) -> BTreeMap<String, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(directory).expect("lists") {
        let path = entry.expect("an entry").path();
        if !path.is_dir() {
            found.insert(path.display().to_string(), fs::read(&path).expect("reads"));
        } else if !path.ends_with(".swath") {
            found.extend(files(&path));
        }
    }
    found
}

/// Compacts a table, and checks that its contents are unchanged and that a second run does nothing.
fn check_with(path: &Path, options: &CompactOptions) -> CompactReport {
    let engine = Engine::open().expect("opens");
    let compact = || engine.compact(&path.to_string_lossy(), options).expect("compacts");
    let before = contents(path);
    let report = compact();
    assert_eq!(contents(path), before);
    let compacted = files(path);
    assert_eq!(compact().files_removed, 0);
    assert!(files(path) == compacted);
    report
}

/// The same for files of any name. Returns how many files were removed and added.
fn check(path: &Path) -> (u64, u64) {
    let report = check_with(path, &CompactOptions::default().force(true));
    (report.files_removed, report.files_added)
}

fn tree(files: &[(&str, &[u8])]) -> tempfile::TempDir {
    let dir = tempfile::tempdir().expect("dir");
    for (name, bytes) in files {
        let path = dir.path().join(name);
        fs::create_dir_all(path.parent().expect("a parent")).expect("created");
        fs::write(path, bytes).expect("written");
    }
    dir
}

/// Appends 20 rows in two partitions.
fn append(path: &Path, batch: usize, options: &str) {
    run(&format!(
        "COPY (SELECT value % 2 AS k, value + {batch} * 20 AS id, '00' || value AS code, \
         nullif(value, 3) / 4 AS share FROM range(20) t(value)) \
         TO '{}' (PARTITION_BY (k), APPEND, BATCH 'b{batch}', {options})",
        path.display()
    ));
}

#[test]
fn each_format_is_merged_by_partition_and_batches_stay_committed() {
    let dir = tempfile::tempdir().expect("dir");
    let formats =
        ["parquet", "csv", "csv, COMPRESSION gzip", "tsv", "json", "jsonl, COMPRESSION zstd"];
    for (idx, format) in some_of(formats.into_iter().enumerate()) {
        let (path, options) = (dir.path().join(idx.to_string()), format!("FORMAT {format}"));
        (0..3).for_each(|batch| append(&path, batch, &options));
        assert_eq!(check(&path), (6, 2), "{format}");
        append(&path, 0, &options);
        assert_eq!(files(&path).len(), 2, "{format}");
        append(&path, 3, &options);
        assert_eq!(check(&path.join("k=1")), (2, 1), "{format}");
    }
}

#[test]
fn text_is_concatenated_as_it_is() {
    type Case = (&'static str, [&'static [u8]; 2], &'static [u8]);
    let cases: [Case; 6] = [
        ("csv", [b"id;x\r\n007;1,50\r\n", b"id;x\r\n12;2,00"], b"id;x\r\n007;1,50\r\n12;2,00\r\n"),
        ("csv", [b"n,x\n1,\"a\nb\"", b"n,x\n2,\"\"\n"], b"n,x\n1,\"a\nb\"\n2,\"\"\n"),
        ("csv", [b"1,2.0\n3,4.0\n", b"5,6.0\n7,8.0\n"], b"1,2.0\n3,4.0\n5,6.0\n7,8.0\n"),
        (
            "csv",
            [b"n,caf\xe9\n1,th\xe9\n", b"n,caf\xe9\n2,th\xe9\n"],
            b"n,caf\xe9\n1,th\xe9\n2,th\xe9\n",
        ),
        (
            "jsonl",
            [br#"{"a":1.0,"b":[1]}"#, br#"{"b":[], "a":2e0}"#],
            b"{\"a\":1.0,\"b\":[1]}\n{\"b\":[], \"a\":2e0}\n",
        ),
        ("json", [b" [{\"a\":[1]}]\n", b"[{\"a\":[2]}]"], b"[{\"a\":[1]},{\"a\":[2]}\n]\n"),
    ];
    for (extension, [a, b], expected) in cases {
        let dir = tree(&[(&format!("a.{extension}"), a), (&format!("b.{extension}"), b)]);
        let what = String::from_utf8_lossy(expected);
        assert_eq!(check(dir.path()), (2, 1), "{what}");
        assert_eq!(files(dir.path()).into_values().collect::<Vec<_>>(), [expected], "{what}");
    }
}

#[test]
fn files_that_would_change_are_kept_with_a_note() {
    let cases: [&[(&str, &[u8])]; 4] = [
        &[("a.csv", b"x,y\n1,2\n"), ("b.csv", b"y,x\n3,4\n")],
        &[("a.csv", b"x,y\n1,2\n"), ("b.csv", b"x;y\n3;4\n")],
        &[("a.csv", b"x,y\na,1\nb,2\nc,4\nTotal,7\n"), ("b.csv", b"x,y\nd,1\ne,2\nf,5\nTotal,8\n")],
        &[("a.csv", b"x,y\n1,2\n"), ("b.csv", b"x,y\n3,4\n"), ("_spark_metadata/0", b"v1")],
    ];
    for case in cases {
        let dir = tree(case);
        let report = check_with(dir.path(), &CompactOptions::default().force(true));
        assert_eq!(report.files_removed, 0, "{case:?}");
        assert!(report.notes[0].message.contains("a.csv"), "{:?}", report.notes);
    }
}

#[test]
fn a_value_that_decides_a_type_is_not_hidden_from_the_sample() {
    let numbers = format!("id,x\n{}", "1234567,1\n".repeat(8_000));
    let numbers = numbers.as_bytes();
    let mut sources = vec![("c.csv", &b"id,x\n007,1\n"[..])];
    let names: Vec<_> = "abdefghijklmnopqrst".chars().map(|name| format!("{name}.csv")).collect();
    sources.extend(names.iter().map(|name| (name.as_str(), numbers)));
    let dir = tree(&sources);
    let path = dir.path().to_string_lossy();
    let engine = Engine::open().expect("opens");
    let report = engine.compact(&path, &CompactOptions::default().force(true)).expect("compacts");
    assert_eq!((report.files_removed, report.files_added), (19, 1));
    assert!(swath(&["schema", &path]).stdout.contains("VARCHAR"));
}

#[test]
fn other_files_are_not_touched() {
    let others: [(&str, &[u8]); 4] = [
        ("_SUCCESS", b""),
        ("README.md", b"x,y\n1,2\n"),
        (".a.csv.crc", b"crc"),
        ("_temporary/c.csv", b"x,y\n1,2\n"),
    ];
    let data: [(&str, &[u8]); 3] =
        [("a.csv", b"x,y\n1,2\n"), ("b.csv", b"x,y\n3,4\n"), ("c.csv", b"x,y\n5,6\n")];
    let dir = tree(&[&others[..], &data[..]].concat());
    #[cfg(unix)]
    std::os::unix::fs::symlink("c.csv", dir.path().join("link.csv")).expect("linked");
    assert_eq!(check(dir.path()), (if cfg!(unix) { 2 } else { 3 }, 1));
    for (name, bytes) in others {
        assert_eq!(fs::read(dir.path().join(name)).expect("exists"), bytes);
    }
}

#[test]
fn parquet_files_are_merged_by_schema_into_one_row_group() {
    let dir = tempfile::tempdir().expect("dir");
    let nested = "[value, NULL] AS list, {'a': nullif(value, 1), 'b': ['x']} AS nested";
    for (idx, columns) in [nested, "value AS other", nested, "value AS other"].iter().enumerate() {
        let path = dir.path().join(format!("{idx}.parquet"));
        run(&format!("COPY (SELECT {columns} FROM range(5000) t(value)) TO '{}'", path.display()));
    }
    let footers = || {
        let parse =
            |bytes| ParquetMetaDataReader::new().parse_and_finish(&bytes::Bytes::from(bytes));
        files(dir.path()).into_values().map(move |bytes| parse(bytes).expect("a footer"))
    };
    let before: Vec<_> = footers().collect();
    assert_eq!(check(dir.path()), (4, 2));
    for (after, before) in footers().zip(before) {
        assert_eq!(after.num_row_groups(), 1);
        let (after, before) = (after.file_metadata(), before.file_metadata());
        assert_eq!(after.schema(), before.schema());
        assert_eq!(after.key_value_metadata(), before.key_value_metadata());
    }
}

#[test]
fn merged_files_respect_the_target_size() {
    let dir = tempfile::tempdir().expect("dir");
    for idx in 0..30 {
        let rows = format!("n,x\n{}", format!("{idx:3},12345\n").replace(' ', "1").repeat(100));
        fs::write(dir.path().join(format!("{idx}.csv")), rows).expect("written");
    }
    let report = check_with(dir.path(), &CompactOptions::default().force(true).target_size(10_500));
    assert_eq!((report.files_removed, report.files_added), (30, 3));
    assert!(files(dir.path()).values().all(|bytes| bytes.len() <= 10_500));
}

#[test]
fn concurrent_appends_and_compactions_lose_no_rows() {
    let dir = tempfile::tempdir().expect("dir");
    let (path, expected) = (dir.path().join("t"), dir.path().join("expected"));
    (0..8).for_each(|batch| append(&expected, batch, "FORMAT parquet"));
    append(&path, 0, "FORMAT parquet");
    std::thread::scope(|scope| {
        let writer =
            scope.spawn(|| (1..8).for_each(|batch| append(&path, batch, "FORMAT parquet")));
        let engine = Engine::open().expect("opens");
        while !writer.is_finished() {
            engine.compact(&path.to_string_lossy(), &CompactOptions::default()).expect("compacts");
        }
    });
    assert_eq!(contents(&path), contents(&expected));
}

#[test]
fn a_file_that_is_open_for_writing_is_not_replaced() {
    use std::io::Write;
    let dir = tree(&[("a.csv", b"i,v\n1,100\n"), ("b.csv", b"i,v\n2,200\n")]);
    let path = dir.path().display();
    let _reader = fs::File::open(dir.path().join("a.csv")).expect("opened");
    let mut writer = fs::File::create(dir.path().join("c.csv")).expect("created");
    writer.write_all(b"i,v\n3,3").expect("written");
    let report = check_with(dir.path(), &CompactOptions::default().force(true));
    assert_eq!((report.files_removed, report.files_added), (2, 1));
    assert!(
        report.notes.iter().any(|it| it.message.ends_with("c.csv: the file is open for writing"))
    );
    let rewrite = swath(&[&format!("COPY (FROM '{path}') TO '{path}' (OVERWRITE)")]);
    assert!(rewrite.stderr.contains("c.csv: it is open for writing"), "{}", rewrite.stderr);
    writer.write_all(b"00\n4,400\n").expect("written");
    drop(writer);
    assert_eq!(check(dir.path()), (2, 1));
    assert!(contents(dir.path()).contains("1,100\n2,200\n3,300\n4,400"));
}

#[test]
fn a_failed_or_canceled_compaction_changes_nothing() {
    let dir = tempfile::tempdir().expect("dir");
    (0..2).for_each(|batch| append(&dir.path().join("t"), batch, "FORMAT parquet"));
    let path = dir.path().join("t").to_string_lossy().into_owned();
    let (name, mut bytes) = files(dir.path()).pop_last().expect("a file");
    bytes[30] ^= 1;
    fs::write(&name, bytes).expect("written");
    let before = files(dir.path());
    let engine = Engine::open().expect("opens");
    let options = CompactOptions::default().force(true);
    let error = engine.compact(&path, &options).expect_err("a page is damaged");
    assert!(with_slashes(error.to_string()).contains(&with_slashes(&name)), "{error}");
    let handle = Handle::default();
    handle.cancel();
    let error = engine.session().compact(&path, &options, &handle).expect_err("canceled");
    assert_eq!(error.kind(), ErrorKind::Interrupted);
    assert!(files(dir.path()) == before);
}

#[test]
fn the_command_reports_and_checks_its_arguments() {
    let dir = tree(&[("a.csv", b"x,y\n1,2\n"), ("b.csv", b"x,y\n3,4\n")]);
    let path = &*dir.path().to_string_lossy();
    let file = format!("{path}/a.csv");
    let failures: [(&[&str], i32); 7] = [
        (&["compact"], 2),
        (&["compact", path, "--target-size", "big"], 2),
        (&["compact", path, "-c", "SELECT 1"], 2),
        (&["--dry-run", "SELECT 1"], 2),
        (&["compact", &file], 3),
        (&["compact", &format!("{path}/*.csv")], 3),
        (&["compact", path, "--allow-dir", "docs"], 2),
    ];
    for (args, code) in failures {
        assert_eq!(swath(args).code, code, "{args:?}");
    }
    let report = |args: &[&str]| {
        swath(&[&["compact", path, "--force", "--format", "csv"], args].concat()).stdout
    };
    let header = "files_removed,files_added,bytes_removed,bytes_added";
    assert_eq!(report(&["--dry-run"]), format!("{header}\n2,1,16,16\n"));
    assert_eq!(fs::read_dir(path).expect("lists").count(), 2);
    assert_eq!(report(&[]), format!("{header}\n2,1,16,12\n"));
    assert_eq!(report(&[]), format!("{header}\n0,0,0,0\n"));
}

#[cfg(feature = "delta")]
#[test]
fn a_delta_table_gets_one_version_that_changes_no_data() {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join("t");
    (0..3).for_each(|batch| append(&path, batch, "FORMAT delta"));
    let (name, before) = (path.to_string_lossy(), files(&path));
    let dry_run = CompactOptions::default().dry_run(true);
    let report = Engine::open().and_then(|engine| engine.compact(&name, &dry_run)).expect("plans");
    assert_eq!((report.files_removed, report.files_added), (6, 2));
    assert!(files(&path) == before);
    assert_eq!(check(&path), (6, 2));
    let after = files(&path);
    assert!(before.iter().all(|(name, bytes)| after.get(name) == Some(bytes)));
    let commit =
        fs::read_to_string(path.join(format!("_delta_log/{:020}.json", 3))).expect("reads");
    assert!(commit.contains("OPTIMIZE"), "{commit}");
    assert_eq!(commit.matches(r#""dataChange":false"#).count(), 8, "{commit}");
    append(&path, 0, "FORMAT delta");
    assert!(files(&path) == after);
    let partition = swath(&["compact", &format!("{name}/k=1")]);
    assert!(partition.code != 0 && partition.stderr.contains("Delta"), "{}", partition.stderr);
}

#[cfg(feature = "delta")]
#[test]
fn a_delta_compaction_does_not_restore_rows_that_another_writer_replaces() {
    let dir = tempfile::tempdir().expect("dir");
    let (path, expected) = (dir.path().join("t"), dir.path().join("expected"));
    let replace_and_append = |path: &Path, batch| {
        let rows = "SELECT 1::BIGINT AS k, 0::BIGINT AS id, 'new' AS code, 0.5::DOUBLE AS share";
        run(&format!("COPY ({rows}) TO '{}' (FORMAT delta, REPLACE_PARTITIONS)", path.display()));
        append(path, batch, "FORMAT delta");
    };
    append(&expected, 0, "FORMAT delta");
    (1..5).for_each(|batch| replace_and_append(&expected, batch));
    append(&path, 0, "FORMAT delta");
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| (1..5).for_each(|batch| replace_and_append(&path, batch)));
        let engine = Engine::open().expect("opens");
        while !writer.is_finished() {
            engine.compact(&path.to_string_lossy(), &CompactOptions::default()).expect("compacts");
        }
    });
    assert_eq!(contents(&path), contents(&expected));
}

#[test]
fn names_that_may_carry_meaning_are_lost_only_by_force() {
    for (pattern, has_meaning) in [
        ("2024-01-0#", true),
        ("data_202#", true),
        ("part-20240#", true),
        ("part-00000-0b9e4c1a-7c55-4f0e-9d3b-5a1f2e6c8d70_0000#.c000", true),
        ("part-0000#-0b9e4c1a-7c55-4f0e-9d3b-5a1f2e6c8d70-c000", false),
        ("0b9e4c1a7c554f0e9d3b5a1f2e6c8d70-#", false),
        ("part-0000#", false),
        ("data_#", false),
    ] {
        let [a, b] = ["1", "2"].map(|number| format!("{}.csv", pattern.replace('#', number)));
        let dir = tree(&[(&a, b"n\n1\n"), (&b, b"n\n2\n")]);
        let path = with_slashes(dir.path());
        let output = swath(&[&format!("OPTIMIZE '{path}'")]);
        assert_eq!((output.code, output.stderr.contains(&b)), (0, has_meaning), "{b}");
        assert_eq!(dir.path().join(&b).exists(), has_meaning, "{b}");
        run(&format!("OPTIMIZE '{path}' FORCE"));
        assert_eq!(files(dir.path()).len(), 1);
    }
}
