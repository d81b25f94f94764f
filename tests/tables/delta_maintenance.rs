//! ALTER TABLE, time travel, RESTORE, OPTIMIZE and VACUUM on local Delta tables.

use std::fs;

use super::delta_writes::Table;

const VACUUM: &str = "VACUUM 'T' RETAIN 0 HOURS FORCE";

/// Runs lines on a table with two versions. A line is a statement, which may be followed by
/// ` -> result` or ` !! part of the error`. A result that ends in `..` is a prefix.
fn check(script: &str) -> Table {
    let table = Table::new();
    table.run("COPY (SELECT 1 AS n, 'a' AS k) TO 'T' (FORMAT delta, PARTITION_BY (k))");
    table.run("INSERT INTO 'T' VALUES (2, 'b &')");
    for line in script.lines() {
        if let Some((sql, error)) = line.split_once(" !! ") {
            table.check_rejected(sql, error);
        } else if let Some((sql, expected)) = line.split_once(" -> ") {
            let found = table.run(sql);
            let is_prefix = expected.strip_suffix("..").is_some_and(|it| found.starts_with(it));
            assert!(is_prefix || found == expected, "{line}: {found}");
        } else {
            table.run(line);
        }
    }
    table
}

#[test]
fn columns_change_without_rewriting_files() {
    check(
        "ALTER TABLE 'T' ADD COLUMN s STRUCT(a INTEGER), ADD COLUMN IF NOT EXISTS N INTEGER
        ALTER TABLE 'T' ADD COLUMN N INTEGER !! already exists
        ALTER TABLE 'T' ADD COLUMN x INTEGER AS (n) !! not supported
        INSERT INTO 'T' VALUES (3, 'a', {'a': 7})
        ALTER TABLE 'T' DROP COLUMN n !! delta.columnMapping.mode
        ALTER TABLE 'T' SET TBLPROPERTIES ('delta.columnMapping.mode' = 'name')
        ALTER TABLE 'T' RENAME COLUMN k TO region
        SELECT region, s.a FROM 'T' WHERE n = 3 -> a 7
        ALTER TABLE 'T' DROP COLUMN region !! partition columns
        ALTER TABLE 'T' DROP COLUMN n
        ALTER TABLE 'T' ADD COLUMN n INTEGER, ADD COLUMN seen TIMESTAMP
        INSERT INTO 'T' (n, region) VALUES (10, 'c')
        SELECT sum(n), count(*) FROM 'T' -> 10 4
        ALTER TABLE 'T' UNSET TBLPROPERTIES ('delta.columnMapping.mode') !! not supported
        RESTORE 'T' TO VERSION AS OF 0 -> 3 0
        FROM 'T' -> 1 a",
    );
}

#[test]
fn constraints_hold_for_old_and_new_rows() {
    check(
        "ALTER TABLE 'T' ADD CONSTRAINT c CHECK (n > 1) !! row (1, a) violates
        ALTER TABLE 'T' ADD CONSTRAINT c CHECK (n > '0') !! Spark SQL
        ALTER TABLE 'T' ADD CONSTRAINT c CHECK (log(n) >= 0) !! Spark SQL
        ALTER TABLE 'T' ADD CONSTRAINT c CHECK (\"n\" > 0 AND length(K) < 4)
        SHOW TBLPROPERTIES 'T' -> delta.constraints.c `n` > 0 AND length(k) < 4
        INSERT INTO 'T' VALUES (0.2, 'a') !! violates
        COPY (SELECT 'a' AS k) TO 'T' (APPEND) !! violates
        COPY (SELECT 'long' AS k, 0.5 AS n) TO 'T' (OVERWRITE) !! violates
        COPY (SELECT 'a' AS k, 1 AS m) TO 'T' (OVERWRITE) !! `n` does not exist
        UPDATE 'T' SET n = 0 !! violates
        ALTER TABLE 'T' SET TBLPROPERTIES (delta.columnMapping.mode = 'name')
        ALTER TABLE 'T' RENAME COLUMN n TO m !! DROP CONSTRAINT c
        INSERT INTO 'T' VALUES (3, 'a') -> 1
        ALTER TABLE 'T' DROP CONSTRAINT c
        INSERT INTO 'T' VALUES (0, 'a') -> 1",
    );
}

#[test]
fn properties_are_honored_or_rejected() {
    check(
        "ALTER TABLE 'T' SET TBLPROPERTIES ('delta.enableRowTracking' = true) !! not supported
        ALTER TABLE 'T' SET TBLPROPERTIES ('delta.checkpointInterval' = 0) !! invalid value
        ALTER TABLE 'T' SET TBLPROPERTIES ('delta.appendonly' = true, team = 'Sales')
        RESTORE 'T' TO VERSION AS OF 0 !! delta.appendOnly
        ALTER TABLE 'T' UNSET TBLPROPERTIES IF EXISTS ('delta.appendOnly', 'other')
        SHOW TBLPROPERTIES 'T' -> team Sales",
    );
    check(
        "ALTER TABLE 'T' SET TBLPROPERTIES ('delta.deletedFileRetentionDuration' = '1 month') !! invalid value
        ALTER TABLE 'T' SET TBLPROPERTIES ('delta.deletedFileRetentionDuration' = '1 week 23 days')
        SHOW TBLPROPERTIES 'T' -> delta.deletedFileRetentionDuration interval 30 days
        VACUUM 'T' RETAIN 200 HOURS !! less than the 720 hours",
    );
}

#[test]
fn versions_are_read_by_location_view_or_parameter() {
    check(
        "CREATE VIEW v AS FROM 'T'
        CREATE VIEW history AS FROM 'T' WHERE n = 1
        SET VARIABLE lake = 'T'
        FROM 'T' VERSION AS OF 0 WHERE n > 0 -> 1 a
        SELECT v.n, x.n FROM v AT (VERSION => 0), $lake AS x AT (VERSION => 0) -> 1 1
        SELECT sum(x.n) FROM v TIMESTAMP AS OF DATE '2200-01-01' x -> 3
        DESCRIBE HISTORY v -> 1 ..
        SELECT count(*) FROM (DESCRIBE HISTORY 'T') -> 2
        DESCRIBE history -> n ..
        FROM history VERSION AS OF 0 !! not a Delta table
        RESTORE history TO VERSION AS OF 0 !! not a plain location
        RESTORE TABLE v TO TIMESTAMP AS OF '2200-01-01' -> 0 0
        VACUUM $lake -> 0 0",
    );
}

#[test]
fn vacuum_erases_what_no_retained_version_uses() {
    let table = check(
        "ALTER TABLE 'T' SET TBLPROPERTIES ('delta.checkpointInterval' = 1)
        INSERT INTO 'T' VALUES (3, 'a')
        OPTIMIZE 'T' -> 2 1 ..
        DELETE FROM 'T' WHERE n = 2
        VACUUM 'T' -> 0 0
        VACUUM 'T' RETAIN 1 HOURS !! FORCE
        VACUUM 'T' RETAIN -1 HOURS FORCE !! number of hours
        VACUUM 'T' RETAIN 1 HOURS FORCE -> 0 0
        VACUUM 'T' RETAIN 0 HOURS DRY RUN
        RESTORE 'T' TO VERSION AS OF 3 -> 1 3
        SELECT sum(n) FROM 'T' -> 6
        DELETE FROM 'T' WHERE n = 2
        VACUUM 'T' RETAIN 0 HOURS FORCE -> 2 ..
        RESTORE 'T' TO VERSION AS OF 4 !! VACUUM has kept only
        SELECT sum(n) FROM 'T' -> 4",
    );
    assert_eq!(fs::read_dir(table.path("")).expect("listed").count(), 2);
}

#[cfg(unix)]
#[test]
fn vacuum_keeps_needed_and_unrelated_files() {
    use std::fs::File;
    use std::time::UNIX_EPOCH;

    use serde_json::{Value, json};

    let table = check("");
    let kept = [
        "real.parquet",
        "a&b.parquet",
        "moved.parquet",
        "notes.txt",
        ".a=b.parquet",
        "backup/a.parquet",
        "k=t/a.parquet",
        "k=t/_delta_log/0.json",
        "../outside/a.parquet",
        "deletion_vector_live.bin",
    ];
    let deleted = ["k=a/orphan.parquet", "_k=a/a.parquet", "_change_data/a.parquet", "old.bin"];
    for name in kept.iter().chain(&deleted) {
        fs::create_dir_all(table.path(name).parent().expect("a parent")).expect("created");
        File::create(table.path(name)).and_then(|it| it.set_modified(UNIX_EPOCH)).expect("created");
    }
    fs::write(table.path("k=a/young.parquet"), "").expect("written");
    for (target, link) in [("real.parquet", "link.parquet"), ("../outside", "k=link")] {
        std::os::unix::fs::symlink(target, table.path(link)).expect("linked");
    }
    let vector = |name: &str| {
        let url = format!("file://{}", table.path(name).display());
        json!({"storageType": "p", "pathOrInlineDv": url, "sizeInBytes": 1, "cardinality": 1})
    };
    let actions = [
        ("add", "link.parquet", Value::Null),
        ("add", "file:///former/place/moved.parquet", Value::Null),
        ("add", "a%26b.parquet", vector("deletion_vector_live.bin")),
        ("remove", "a%26b.parquet", vector("old.bin")),
        ("remove", "k=link/a.parquet", Value::Null),
        ("remove", "../outside/a.parquet", Value::Null),
        ("cdc", "_change_data/a.parquet", Value::Null),
    ];
    let lines = actions.map(|(kind, path, vector)| {
        let fields = json!({
            "path": path, "deletionVector": vector, "partitionValues": {"k": "a"},
            "size": 1, "modificationTime": 0, "dataChange": true,
        });
        json!({kind: fields}).to_string()
    });
    fs::write(table.commit_path(2), lines.join("\n")).expect("written");
    let notes = format!("{:?}", table.query(VACUUM).expect("vacuumed").notes());
    assert!(notes.contains("young.parquet") && notes.contains("deletion vectors"), "{notes}");
    for name in kept.iter().chain(&deleted).chain(&["k=a/young.parquet"]) {
        assert_eq!(table.path(name).exists(), !deleted.contains(name), "{name}");
    }
}

#[test]
fn other_tables_have_no_versions() {
    let table = Table::new();
    table.run("COPY (SELECT 1 AS n) TO 'T' (APPEND)");
    table.run("INSERT INTO 'T' VALUES (2)");
    assert!(table.run("OPTIMIZE 'T'").starts_with("2 1 "));
    assert_eq!(table.run(VACUUM), "0 0");
    table.check_rejected("RESTORE 'T' TO VERSION AS OF 0", "not a Delta table");
    table.run("CREATE TABLE t AS FROM 'T'");
    assert_eq!(table.run("VACUUM t"), "0 0");
}
