//! What keeps an old Delta table fast: file skipping by keys, checkpoints and a bounded log.
//!
//! A test damages the files that a statement must not read.

use std::fs::{self, File};
use std::ops::Range;
use std::time::{Duration, SystemTime};

use super::delta_writes::Table;
use crate::rounds::some_of;

fn backdate(table: &Table, versions: Range<u64>) {
    let time = SystemTime::now() - Duration::from_secs(90 * 24 * 60 * 60);
    for version in versions {
        let file = File::options().write(true).open(table.commit_path(version));
        file.and_then(|file| file.set_modified(time)).expect("dated");
    }
}

/// A table at version 1, with a checkpoint of every second version.
fn checkpointed() -> Table {
    let table = Table::new();
    table.run("COPY (SELECT 1 AS n) TO 'T' (FORMAT delta, BATCH 'first')");
    table.run("ALTER TABLE 'T' SET TBLPROPERTIES ('delta.checkpointInterval' = 2)");
    table
}

#[test]
fn files_between_the_new_keys_are_not_opened() {
    for key in
        some_of(["n::INTEGER", "n::DECIMAL(9, 2)", "'k' || n", "DATE '2024-01-01' + n::INTEGER"])
    {
        let table = Table::new();
        let rows = |list: &str| {
            format!("SELECT {key} AS id, n AS u, n // 10 AS p FROM unnest([{list}]) v(n)")
        };
        table.run(&format!(
            "COPY ({}) TO 'T' (FORMAT delta, PARTITION_BY (p))",
            rows("11, 15, 21, 25, 31, 35")
        ));
        table.run("ALTER TABLE 'T' ADD PRIMARY KEY (id)");
        table.run("ALTER TABLE 'T' ADD UNIQUE (u, p)");
        fs::remove_dir_all(table.path("p=2")).expect("removed");
        assert_eq!(table.run(&format!("INSERT INTO 'T' {}", rows("12, 40"))), "2");
        for list in ["11, 50", "10, 35"] {
            table.check_rejected(&format!("INSERT INTO 'T' {}", rows(list)), "duplicate key");
        }
        let upsert = format!("INSERT INTO 'T' {} ON CONFLICT DO NOTHING", rows("15, 31, 41"));
        assert_eq!(table.run(&upsert), "1");
        let merge = format!(
            "MERGE INTO 'T' USING ({}) s USING (id) WHEN MATCHED THEN DELETE WHEN NOT MATCHED THEN INSERT *",
            rows("11, 35, 42")
        );
        assert_eq!(table.run(&merge), "3");
        assert_eq!(table.run("SELECT u FROM 'T' WHERE p <> 2 ORDER BY u"), "12 15 31 40 41 42");
    }
}

#[test]
fn merge_skips_no_file_with_a_match() {
    let table = Table::new();
    table.run("COPY (FROM (VALUES (1, 1.4, 'A', 1), (NULL, 1.4, 'A', 1), (5, 5.4, '05', 2)) v(n, d, s, p)) TO 'T' (FORMAT delta, PARTITION_BY (p))");
    for (value, condition, count) in [
        ("5::BIGINT", "n = x", "1"),
        ("5000000000", "n = x", "0"),
        ("5.0", "x = n", "1"),
        ("4", "n = x + 1", "1"),
        ("6", "n + 1 = x", "1"),
        ("5", "d::INTEGER = x", "1"),
        ("5", "TRY_CAST(s AS INTEGER) = x", "1"),
        ("'a'", "s COLLATE NOCASE = x", "2"),
        ("NULL::INTEGER", "n IS NOT DISTINCT FROM x", "1"),
        ("5", "n = x OR n IS NULL", "2"),
        ("5", "n = x OR p = x - 4", "3"),
    ] {
        let merge = format!(
            "MERGE INTO 'T' USING (SELECT {value} AS x) ON {condition} WHEN MATCHED THEN UPDATE SET d = d"
        );
        assert_eq!(table.run(&merge), count, "{condition}");
    }
    assert_eq!(
        table.run(
            "MERGE INTO 'T' USING (SELECT 5 AS x) ON n = x WHEN NOT MATCHED BY SOURCE THEN DELETE"
        ),
        "2"
    );
}

#[test]
fn checkpoints_keep_the_features_of_a_table() {
    let (table, mut version) = (checkpointed(), 1);
    for change in [
        "ADD CHECK (n > 0)",
        "SET TBLPROPERTIES ('delta.enableChangeDataFeed' = true)",
        "SET TBLPROPERTIES ('delta.columnMapping.mode' = 'name')",
        "ADD COLUMN seen TIMESTAMP",
    ] {
        table.run(&format!("ALTER TABLE 'T' {change}"));
        fs::write(table.commit_path(version), "damaged").expect("written");
        table.check_rejected("INSERT INTO 'T' (n) VALUES (0)", "violates");
        table.run("INSERT INTO 'T' (n) VALUES (2)");
        version += 2;
    }
    assert_eq!(table.run("SELECT sum(n) FROM 'T'"), "9");
}

#[test]
fn vacuum_reads_old_commits_only_for_stored_files() {
    let table = checkpointed();
    // The checkpoints then have no removals.
    table
        .run("ALTER TABLE 'T' SET TBLPROPERTIES ('delta.deletedFileRetentionDuration' = '0 days')");
    table.run("UPDATE 'T' SET n = 2");
    table.run("INSERT INTO 'T' VALUES (3)");
    fs::write(table.commit_path(1), "damaged").expect("written");
    fs::write(table.path("README.md"), "text").expect("written");
    backdate(&table, 0..2);
    assert_eq!(table.run("VACUUM 'T' RETAIN 1 HOURS"), "0 0");
    assert!(table.run("VACUUM 'T'").starts_with("1 "));
    table.check_rejected("RESTORE 'T' TO VERSION AS OF 2", "the versions from 3 on");
}

#[test]
fn log_cleanup_keeps_recent_versions_batches_and_loads() {
    let (table, inbox) = (Table::new(), tempfile::tempdir().expect("a directory"));
    fs::write(inbox.path().join("a.csv"), "n\n1\n").expect("written");
    let load = format!("COPY INTO 'T' FROM '{}' (FORMAT delta)", inbox.path().display());
    let batch = |n: u8| format!("COPY (SELECT {n} AS n) TO 'T' (APPEND, BATCH 'b{n}')");
    table.run(&load);
    table.run("ALTER TABLE 'T' SET TBLPROPERTIES ('delta.checkpointInterval' = 2)");
    for version in 2..7 {
        table.run(&batch(version));
    }
    backdate(&table, 0..6);
    assert_eq!(table.run("VACUUM 'T'"), "0 0");
    table.run("ALTER TABLE 'T' SET TBLPROPERTIES ('delta.enableExpiredLogCleanup' = true)");
    assert_eq!(table.run("VACUUM 'T' RETAIN 2400 HOURS"), "0 0");
    assert!(table.run("VACUUM 'T' DRY RUN").contains("02.checkpoint.parquet"));

    let checkpoint = table.commit_path(4).with_extension("checkpoint.parquet");
    let intact = fs::read(&checkpoint).expect("a checkpoint");
    fs::write(&checkpoint, "damaged").expect("written");
    table.check_rejected("VACUUM 'T'", "invalid Delta Lake log");
    fs::write(&checkpoint, intact).expect("written");

    assert!(table.run("VACUUM 'T'").starts_with("5 "));
    table.check_rejected("FROM 'T' VERSION AS OF 3", "removed from the log");
    assert_eq!(table.run("SELECT sum(n) FROM 'T' VERSION AS OF 4"), "10");
    table.run(&load);
    table.run(&batch(2));
    assert_eq!(table.run("SELECT sum(n) FROM 'T'"), "21");
}
