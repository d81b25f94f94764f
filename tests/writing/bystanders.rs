//! A command destroys only what it names, whatever already lies at its target.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};

use crate::rounds::some_of;
use crate::support::{isolated_swath, with_slashes};
use crate::tables::transactions::{open, run};

/// Each deletes the rows of the directory `t`, which is partitioned by `k`.
const REPLACEMENTS: [&str; 4] = [
    "COPY 'a.csv' TO 't' (OVERWRITE)",
    "COPY 'a.csv' TO 't' (PARTITION_BY (k), REPLACE_PARTITIONS)",
    "COPY (FROM 't') TO 't' (OVERWRITE)",
    "TRUNCATE 't'",
];
/// None of these names the row of `t` whose `id` is 7.
const CHANGES: [&str; 10] = [
    "COPY 'a.csv' TO 't' (PARTITION_BY (k), OVERWRITE_OR_IGNORE)",
    "COPY 'a.csv' TO 't' (APPEND)",
    "INSERT INTO 't' FROM 'a.csv'",
    "COPY INTO 't' FROM 'a.csv' (ON_UNRECORDED 'load')",
    "UPDATE 't' SET id = 9 WHERE id = 8",
    "DELETE FROM 't' WHERE id = 8",
    "MERGE INTO 't' t USING (SELECT 8 AS id) s ON t.id = s.id WHEN MATCHED THEN DELETE",
    "ALTER TABLE 't' ALTER COLUMN id TYPE DECIMAL(9, 0)",
    "OPTIMIZE 't'",
    "BEGIN; UPDATE 't' SET id = 9 WHERE id = 8; DELETE FROM 't' WHERE id = 9; COMMIT",
];
const TWO_SHEETS: &str = "COPY (SELECT 1 AS n) AS \"Sheet1\", (SELECT 2 AS n) AS \"Plan\" TO";

struct Scratch(tempfile::TempDir);

impl Scratch {
    fn new() -> Self {
        let dir = Scratch(tempfile::tempdir().expect("a directory"));
        dir.write("a.csv", "id,k\n1,1\n");
        dir
    }

    fn with_table() -> Self {
        let dir = Scratch::new();
        dir.query("COPY 'a.csv' TO 't' (PARTITION_BY (k))");
        dir
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.0.path().join(name);
        fs::create_dir_all(path.parent().expect("a parent")).expect("created");
        fs::write(path, text).expect("written");
    }

    fn run(&self, args: &[&str]) -> Output {
        let mut command = isolated_swath();
        command.current_dir(self.0.path()).stdin(Stdio::null()).args(args).output().expect("runs")
    }

    fn query(&self, sql: &str) -> String {
        let output = self.run(&["-csv", "-noheader", sql]);
        assert!(output.status.success(), "{sql}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).expect("UTF-8")
    }

    /// The content of each file, other than those of journals and locks.
    fn read_files(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        let mut files = BTreeMap::new();
        let mut directories = vec![self.0.path().to_path_buf()];
        while let Some(directory) = directories.pop() {
            for entry in fs::read_dir(directory).expect("a directory") {
                let path = entry.expect("an entry").path();
                if path.to_string_lossy().contains(".swath") {
                    continue;
                }
                if path.is_dir() {
                    directories.push(path);
                } else {
                    let name = path.strip_prefix(self.0.path()).expect("inside").to_path_buf();
                    files.insert(name, fs::read(path).expect("read"));
                }
            }
        }
        files
    }

    /// Checks that a command keeps the file `bystander`, and changes nothing if it fails.
    fn check_keeps(&self, args: &[&str], bystander: &str) {
        let mut before = self.read_files();
        let output = self.run(args);
        let after = self.read_files();
        if output.status.success() {
            before.retain(|name, _| name == Path::new(bystander));
        }
        assert!(before.contains_key(Path::new(bystander)), "{bystander} is missing");
        for (name, content) in &before {
            assert!(after.get(name) == Some(content), "{args:?} changed {name:?} ({bystander})");
        }
    }
}

#[test]
fn a_write_to_a_directory_keeps_what_is_not_its_data() {
    for sql in [&REPLACEMENTS[..], &CHANGES].concat() {
        let bystanders = ["README.md", ".env", "load.py", "scan.pdf", "old/.git/HEAD", "plan.xlsx"];
        for name in some_of(bystanders) {
            let dir = Scratch::with_table();
            let bystander = format!("t/k=1/{name}");
            if name.ends_with(".xlsx") {
                dir.query(&format!("{TWO_SHEETS} '{bystander}'"));
            } else {
                dir.write(&bystander, "something else");
            }
            dir.check_keeps(&[sql], &bystander);
        }
    }
}

#[test]
fn by_products_stop_no_write_to_a_directory() {
    for sql in [&REPLACEMENTS[..], &CHANGES].concat() {
        let dir = Scratch::with_table();
        for name in ["_SUCCESS", ".DS_Store", "k=1/.part-00000.parquet.crc"] {
            dir.write(&format!("t/{name}"), "a by-product");
        }
        dir.query(sql);
    }
}

#[test]
fn a_change_keeps_the_other_rows_and_the_names_of_their_files() {
    let oslo = "COPY (FROM (VALUES (7), (8)) t(id)) TO 't/k=1/oslo.parquet'";
    let lima = "COPY (FROM (VALUES (8), (7)) t(id)) TO 't/k=1/lima.parquet'";
    for sql in CHANGES {
        let dir = Scratch::with_table();
        dir.query(&format!("{oslo}; {lima}"));
        dir.query("INSERT INTO 't' VALUES (7, 1)");
        dir.query(sql);
        assert_eq!(dir.query("SELECT count(*) FROM 't' WHERE id = 7"), "3\n", "{sql}");
        let named =
            "SELECT count(*) FROM 't' WHERE id = 7 AND filename ~ '/(oslo|lima)\\.parquet$'";
        assert_eq!(dir.query(named), "2\n", "{sql}");
    }
}

#[test]
fn an_overwrite_from_a_part_of_its_directory_keeps_the_rest() {
    let dir = Scratch::new();
    dir.write("t/a.csv", "id\n1\n");
    dir.write("t/b.jsonl", "{\"id\": 2}\n");
    dir.check_keeps(&["COPY 't/*.csv' TO 't' (OVERWRITE, FORMAT csv)"], "t/b.jsonl");
}

/// The commands that export the location `source` to the file `target`.
fn list_exports(source: &str, target: &str) -> [Vec<String>; 6] {
    let query = format!("FROM '{source}'");
    [
        vec![format!("COPY '{source}' TO '{target}'")],
        vec![format!("CREATE OR REPLACE TABLE '{target}' AS {query}")],
        vec![format!(".once {target}\n{query};")],
        vec!["-o".into(), target.into(), query],
        vec!["convert".into(), source.into(), target.into()],
        vec!["convert".into(), source.into(), "-o".into(), target.into()],
    ]
}

#[test]
fn an_export_replaces_only_its_earlier_output() {
    for (source, target, setup) in [
        ("*.csv", "all.csv", "COPY 'a.csv' TO"),
        (".", "all.csv", "COPY 'a.csv' TO"),
        ("a.csv", "a.xlsx", TWO_SHEETS),
    ] {
        for args in some_of(list_exports(source, target)) {
            let dir = Scratch::new();
            dir.query(&format!("{setup} '{target}'"));
            dir.check_keeps(&Vec::from_iter(args.iter().map(String::as_str)), target);
        }
    }
    for target in ["a.parquet", "a.xlsx"] {
        for args in some_of(list_exports("a.csv", target)) {
            let dir = Scratch::new();
            for id in ["1", "2"] {
                dir.write("a.csv", &format!("id\n{id}\n"));
                let output = dir.run(&Vec::from_iter(args.iter().map(String::as_str)));
                assert!(output.status.success(), "{args:?}: {output:?}");
                assert_eq!(dir.query(&format!("FROM '{target}'")).trim(), id, "{args:?}");
            }
        }
    }
}

#[test]
fn convert_keeps_the_last_file_of_a_shell_pattern() {
    for paths in [
        &["a.csv", "b.csv"][..],
        &["a.csv", "b.csv", "c.csv"],
        &["a.csv", "b.tsv"],
        &["a.csv", "b.CSV"],
        &["2023/a.csv", "2024/a.csv"],
    ] {
        let dir = Scratch::new();
        paths.iter().for_each(|path| dir.write(path, &format!("name\n{path}\n")));
        dir.check_keeps(&[&["convert"], paths].concat(), paths[paths.len() - 1]);
    }
}

#[test]
fn a_statement_about_one_kind_of_object_keeps_the_others() {
    let table = ("CREATE TABLE x AS SELECT 7 AS n", "FROM x");
    let view = ("CREATE VIEW x AS SELECT 7 AS n", "FROM x");
    let scalar_macro = ("CREATE MACRO x() AS 7", "SELECT x()");
    let table_macro = ("CREATE MACRO x() AS TABLE SELECT 7", "FROM x()");
    for (sql, (create, read)) in [
        ("DROP VIEW x", table),
        ("DROP VIEW IF EXISTS x", table),
        ("CREATE OR REPLACE VIEW x AS SELECT 1", table),
        ("CREATE OR REPLACE EXTERNAL TABLE x STORED AS csv LOCATION 'a.csv'", view),
        ("DROP TABLE x", view),
        ("DROP TABLE IF EXISTS x", view),
        ("CREATE OR REPLACE TABLE x AS SELECT 1", view),
        ("CREATE OR REPLACE MACRO x() AS TABLE SELECT 1", scalar_macro),
        ("CREATE OR REPLACE MACRO x() AS 1", table_macro),
    ] {
        for has_catalog in [false, true] {
            let dir = Scratch::new();
            let session = open(has_catalog.then(|| dir.0.path().join("catalog")).as_deref());
            run(&session, create);
            let file = with_slashes(dir.0.path().join("a.csv"));
            // It may fail, or find nothing to do.
            let _ = session.query(&sql.replace("a.csv", &file));
            assert_eq!(run(&session, read), "7", "{sql}, with a catalog: {has_catalog}");
        }
    }
}
