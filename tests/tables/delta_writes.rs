//! Writes to local Delta tables.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use swath::{CompactOptions, Engine, ErrorCode};

use crate::rounds::some_of;
use crate::support::file_url;

/// A table, written as `'T'` in statements.
pub(crate) struct Table {
    directory: tempfile::TempDir,
    engine: Engine,
}

impl Table {
    pub(crate) fn new() -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        Table { directory, engine: Engine::open().expect("an engine") }
    }

    /// An empty table as another tool creates it, with the column `n` and the partition column `k`.
    fn foreign(features: &[&str], properties: Value, n: Value) -> Self {
        let table = Table::new();
        let mapping = |id: u8, name: &str| match features.contains(&"columnMapping") {
            true => json!({"delta.columnMapping.id": id, "delta.columnMapping.physicalName": name}),
            false => json!({}),
        };
        let mut first =
            json!({"name": "n", "type": "long", "nullable": true, "metadata": mapping(1, "col-1")});
        for (key, value) in n.as_object().expect("an object") {
            first[key] = value.clone();
        }
        let key = json!({"name": "k", "type": "string", "nullable": true, "metadata": mapping(2, "col-2")});
        let readers: Vec<_> = features.iter().filter(|name| **name == "columnMapping").collect();
        let protocol = json!({"protocol": {
            "minReaderVersion": 3, "minWriterVersion": 7,
            "readerFeatures": readers, "writerFeatures": features,
        }});
        let metadata = json!({"metaData": {
            "id": "id", "format": {"provider": "parquet", "options": {}},
            "schemaString": json!({"type": "struct", "fields": [first, key]}).to_string(),
            "partitionColumns": ["k"], "configuration": properties,
        }});
        let info = json!({"commitInfo": {"inCommitTimestamp": 4_000_000_000_000_i64}});
        fs::create_dir_all(table.path("_delta_log")).expect("created");
        fs::write(table.commit_path(0), format!("{info}\n{protocol}\n{metadata}\n"))
            .expect("written");
        table
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join("t").join(name)
    }

    pub(crate) fn commit_path(&self, version: u64) -> PathBuf {
        self.path(&format!("_delta_log/{version:020}.json"))
    }

    fn commit(&self, version: u64) -> String {
        fs::read_to_string(self.commit_path(version)).expect("a commit")
    }

    pub(crate) fn query(&self, sql: &str) -> swath::Result<swath::Answer> {
        self.engine.query(&sql.replace("'T'", &format!("'{}'", self.path("").display())))
    }

    /// The values of the result, separated by spaces.
    pub(crate) fn run(&self, sql: &str) -> String {
        let answer = self.query(sql).unwrap_or_else(|error| panic!("{sql}: {error}"));
        crate::slt::rows(&answer).concat().join(" ")
    }

    /// Returns the numbers of removed and added files.
    fn compact(&self) -> (u64, u64) {
        let root = self.path("").display().to_string();
        let report = self.engine.compact(&root, &CompactOptions::default()).expect("compacted");
        (report.files_removed, report.files_added)
    }

    /// The statement must fail with a message that contains `expected`, and change no file.
    pub(crate) fn check_rejected(&self, sql: &str, expected: &str) -> ErrorCode {
        let before = crate::datasets::table_formats::contents(self.directory.path());
        let error = self.query(sql).expect_err(sql);
        assert!(error.to_string().contains(expected), "{sql}: {error}");
        assert_eq!(
            crate::datasets::table_formats::contents(self.directory.path()),
            before,
            "{sql}"
        );
        error.code()
    }
}

const ROWS: &str = "SELECT k, n FROM 'T' ORDER BY ALL";

fn copy(rows: &str, options: &str) -> String {
    format!("COPY (FROM (VALUES {rows}) v(n, k)) TO 'T' ({options})")
}

#[test]
fn each_mode_commits_one_version() {
    let table = Table::new();
    for (version, (sql, expected)) in [
        (copy("(1, 'a %/é'), (2, NULL)", "FORMAT delta, PARTITION_BY (k)"), "a %/é 1 NULL 2"),
        (copy("(3, 'b')", "APPEND, BATCH 'x'"), "a %/é 1 b 3 NULL 2"),
        (copy("(4, NULL), (5, 'a %/é')", "REPLACE_PARTITIONS"), "a %/é 5 b 3 NULL 4"),
        ("COPY (FROM 'T' WHERE n = 3) TO 'T' (OVERWRITE)".into(), "b 3"),
        ("INSERT INTO 'T' (k, n) VALUES ('c', '6')".into(), "b 3 c 6"),
        (copy("(TIMESTAMP '2024-01-01', 1)", "OVERWRITE"), "1 2024-01-01 00:00:00"),
        ("CREATE OR REPLACE TABLE 'T' AS SELECT 'd' AS k, 7 AS n".into(), "d 7"),
    ]
    .into_iter()
    .enumerate()
    {
        table.run(&sql);
        assert_eq!(table.run(ROWS), expected, "{sql}");
        assert_eq!(table.run("SELECT max(version) FROM history('T')"), version.to_string());
    }
    assert_eq!(table.run(&copy("(3, 'b')", "APPEND, BATCH 'x'")), "0");
    assert_eq!(table.run("SELECT count(*) FROM delta_scan('T', version => 1)"), "3");
}

#[test]
fn values_are_read_back_unchanged() {
    for (value, may_be_key) in some_of([
        ("255::UTINYINT", true),
        ("18446744073709551615::UBIGINT", true),
        ("-0.05::DECIMAL(38, 2)", true),
        ("'-inf'::DOUBLE", true),
        ("0.1::REAL", true),
        ("true", true),
        ("DATE '0001-01-01'", true),
        ("TIMESTAMP '1969-12-31 23:59:59.999999'", true),
        ("TIMESTAMPTZ '2024-03-09 06:00:00.000001+01:00'", true),
        ("'x'::BLOB", false),
        ("[{'a': 1::UTINYINT, 'b': ['x', NULL]}, NULL]", false),
        ("MAP {'a': [1, 2]}", false),
    ]) {
        for options in ["", ", PARTITION_BY (v)"].into_iter().take(1 + usize::from(may_be_key)) {
            let table = Table::new();
            table
                .run(&format!("COPY (SELECT 1 AS n, {value} AS v) TO 'T' (FORMAT delta{options})"));
            table.run("INSERT INTO 'T' FROM 'T'");
            let count = table.run(&format!("SELECT count(*) FROM 'T' WHERE v = {value}"));
            assert_eq!(count, "2", "{value}{options}");
        }
    }
}

#[test]
fn a_file_url_names_the_same_table() {
    let table = Table::new();
    let url = format!("'{}'", file_url(&table.path("")));
    table.run(&copy("(1, 'a')", "FORMAT delta").replace("'T'", &url));
    assert_eq!(table.run(ROWS), "a 1");
}

#[cfg(unix)]
#[test]
fn a_write_follows_a_symbolic_link_only_within_the_table() {
    let table = Table::new();
    table.run(&copy("(1, 'a')", "FORMAT delta, PARTITION_BY (k)"));
    for (destination, link) in [("../out", "k=b"), ("inside", "k=c")] {
        fs::create_dir(table.path(destination)).expect("created");
        std::os::unix::fs::symlink(destination, table.path(link)).expect("linked");
    }
    table.check_rejected(&copy("(2, 'b')", "APPEND"), "resolves to a path outside");
    table.run(&copy("(3, 'c')", "APPEND"));
    assert_eq!(table.run(ROWS), "a 1 c 3");
}

#[test]
fn a_failed_creation_leaves_nothing() {
    let table = Table::new();
    for (rows, options, expected) in [
        ("(TIME '10:00', 'a')", "", "no type for TIME"),
        ("(arrow_cast(1, 'Timestamp(Nanosecond, None)'), 'a')", "", "without changing it"),
        ("(1, 'a'), (2, '')", ", PARTITION_BY (k)", "Delta reads it as NULL"),
        ("(1, [1])", ", PARTITION_BY (k)", "partitioning by `k`"),
    ] {
        table.check_rejected(&copy(rows, &format!("FORMAT delta{options}")), expected);
    }
    table.run(&copy("(1, 'a')", "FORMAT csv, PARTITION_BY (k)"));
    table.check_rejected(&copy("(1, 'a')", "FORMAT delta, OVERWRITE"), "is not a Delta table");
}

#[test]
fn rows_that_do_not_fit_the_table_are_rejected() {
    let table = Table::foreign(&["invariants"], json!({}), json!({"nullable": false}));
    for (sql, expected) in [
        (copy("(1, 'a')", "FORMAT delta"), "already exists"),
        (copy("(1, 'a')", "FORMAT parquet, APPEND"), "is part of the Delta Lake table"),
        (copy("(1, 'a')", "APPEND, PARTITION_BY (n)"), "is partitioned by k"),
        (copy("(1.5, 'a')", "APPEND"), "without changing it"),
        (copy("('1', 'a')", "APPEND"), "VARCHAR in the query but BIGINT"),
        ("COPY (SELECT 1 AS m, 'a' AS k) TO 'T' (APPEND)".into(), "`m` does not exist"),
    ] {
        table.check_rejected(&sql, expected);
    }
    for sql in ["INSERT INTO 'T' (k) VALUES ('a')", &copy("(1, 'a'), (NULL, 'b')", "OVERWRITE")] {
        assert_eq!(table.check_rejected(sql, "`n`"), ErrorCode::NotNullViolation);
    }
    let items = json!({"type": {"type": "array", "elementType": "long", "containsNull": false}});
    let table = Table::foreign(&["invariants"], json!({}), items);
    table.check_rejected("INSERT INTO 'T' VALUES ([1, NULL], 'a')", "NOT NULL");
    table.run("INSERT INTO 'T' VALUES ([1], 'a'), (NULL, 'a')");
}

#[test]
fn features_are_honored_or_rejected_by_name() {
    let none = || json!({});
    let generated = json!({"metadata": {"delta.generationExpression": "1"}});
    for (feature, properties, column) in [
        ("futureFeature", none(), none()),
        ("checkConstraints", json!({"delta.constraints.positive": "log(n) > 0"}), none()),
        ("generatedColumns", none(), generated),
    ] {
        let table = Table::foreign(&[feature], properties, column);
        table.check_rejected("INSERT INTO 'T' VALUES (1, 'a')", feature);
    }
    let table = Table::foreign(&["appendOnly"], json!({"delta.appendOnly": "true"}), none());
    table.run("INSERT INTO 'T' VALUES (1, 'a')");
    for mode in ["OVERWRITE", "REPLACE_PARTITIONS"] {
        table.check_rejected(&copy("(2, 'a')", mode), "delta.appendOnly");
    }
    let properties = json!({"delta.enableInCommitTimestamps": "true"});
    let table = Table::foreign(&["inCommitTimestamp"], properties, none());
    table.run("INSERT INTO 'T' VALUES (1, 'a')");
    assert!(table.commit(1).contains(r#""inCommitTimestamp":4000000000001"#));
}

#[test]
fn mapped_columns_are_written_under_their_physical_names() {
    for mode in ["name", "id"] {
        let properties =
            json!({"delta.columnMapping.mode": mode, "delta.columnMapping.maxColumnId": "2"});
        let table = Table::foreign(&["columnMapping"], properties, json!({}));
        table.run("INSERT INTO 'T' VALUES (1, 'a'), (2, 'b')");
        table.run(&copy("(3, 'b')", "REPLACE_PARTITIONS"));
        assert_eq!(table.run(ROWS), "a 1 b 3");
        let commit = table.commit(2);
        assert!(
            commit.contains(r#"{"col-2":"b"}"#) && commit.contains(r#"{\"col-1\":3}"#),
            "{commit}"
        );
        table.check_rejected("COPY (SELECT 1 AS m, 'a' AS k) TO 'T' (OVERWRITE)", "columnMapping");
    }
}

#[test]
fn a_checkpoint_replaces_the_commits_before_it() {
    let table =
        Table::foreign(&["appendOnly"], json!({"delta.checkpointInterval": "3"}), json!({}));
    for n in 1..=4 {
        table.run(&copy(&format!("({n}, 'a')"), &format!("APPEND, BATCH '{n}'")));
    }
    (0..3).for_each(|version| fs::remove_file(table.commit_path(version)).expect("removed"));
    assert_eq!(table.run(&copy("(1, 'a')", "APPEND, BATCH '1'")), "0");
    assert_eq!(table.run("SELECT sum(n) FROM 'T'"), "10");
}

/// Each write has two rows in two partitions, whose values cancel. Writers choose from the same few
/// batch names, so they race for versions and for names. tests/changes also kills writers.
#[test]
fn concurrent_writers_commit_each_batch_once() {
    let table = Table::new();
    let write = |id: u32| {
        let options = format!("FORMAT delta, PARTITION_BY (k), APPEND, BATCH '{id}'");
        (table.run(&copy(&format!("({id}, 'a'), (-{id}, 'b')"), &options)) == "2").then_some(id)
    };
    let mut confirmed: Vec<u32> = std::thread::scope(|scope| {
        let (table, write) = (&table, &write);
        let writer = |seed| {
            scope.spawn(move || {
                let mut random = StdRng::seed_from_u64(seed);
                let step = |_| {
                    let confirmed = write(random.random_range(1..=20));
                    assert_eq!(table.run("SELECT sum(n) FROM 'T'"), "0");
                    confirmed
                };
                (0..4).filter_map(step).collect::<Vec<_>>()
            })
        };
        let writers: Vec<_> = (0..8).map(writer).collect();
        writers.into_iter().flat_map(|writer| writer.join().expect("succeeds")).collect()
    });
    confirmed.sort_unstable();
    let expected: Vec<String> = confirmed.iter().map(u32::to_string).collect();
    assert_eq!(table.run("SELECT n FROM 'T' WHERE n > 0 ORDER BY n"), expected.join(" "));
    assert_eq!(table.run("SELECT count(DISTINCT n) FROM 'T'"), (2 * confirmed.len()).to_string());
    assert_eq!(fs::read_dir(table.path("k=a")).expect("listed").count(), confirmed.len());
}

#[test]
fn paths_escape_only_what_a_uri_does_not_allow() {
    let table = Table::new();
    table.run(&copy("(1, '!$&()+,;@~ é%=:#?*<|')", "FORMAT delta, PARTITION_BY (k)"));
    let path = r#""k=!$&()+,;@~%20%C3%A9%2525%253D%253A%2523%253F%252A%3C%7C/part-"#;
    // Windows forbids the last two characters, so the name of the directory escapes them too.
    let path = if cfg!(windows) { path.replace("%3C%7C", "%253C%257C") } else { path.into() };
    assert!(table.commit(0).contains(&path), "{}", table.commit(0));
    assert_eq!(table.run(ROWS), "!$&()+,;@~ é%=:#?*<| 1");
}

impl Table {
    /// Versions 1 to 3 add one file each, whose path escapes `&`.
    fn with_needless_escapes() -> Self {
        let table = Table::foreign(&["appendOnly"], json!({}), json!({}));
        for n in 1..=3 {
            table.run(&format!("INSERT INTO 'T' VALUES ({n}, 'AT&T')"));
            table.write_commit(n, &table.commit(n).replace("k=AT&T/", "k=AT%26T/"));
        }
        table
    }

    fn write_commit(&self, version: u64, actions: &str) {
        fs::write(self.commit_path(version), actions).expect("written");
    }

    /// The actions of one kind in a commit.
    fn actions(&self, version: u64, kind: &str) -> Vec<Value> {
        let parse = |line: &str| serde_json::from_str::<Value>(line).expect("JSON")[kind].clone();
        self.commit(version).lines().map(parse).filter(|action| !action.is_null()).collect()
    }

    /// An action for the file that a version added, with a plain `&` in its path.
    fn unescaped_action(&self, version: u64, kind: &str) -> String {
        let mut action = self.actions(version, "add").remove(0);
        action["deletionTimestamp"] = 4_000_000_000_000_i64.into();
        json!({kind: action}).to_string().replace("%26", "&")
    }

    /// Writes a checkpoint like a program that compares paths as strings.
    fn write_checkpoint(&self, version: u64) {
        let commits = self.path("_delta_log/*.json").display().to_string();
        let checkpoint = self.directory.path().join("checkpoint.parquet");
        self.run(&format!(
            "COPY (SELECT protocol::STRUCT(minReaderVersion INTEGER, minWriterVersion INTEGER,
                    readerFeatures VARCHAR[], writerFeatures VARCHAR[]) AS protocol,
                metaData::STRUCT(id VARCHAR, schemaString VARCHAR,
                    format STRUCT(provider VARCHAR, options MAP(VARCHAR, VARCHAR)),
                    partitionColumns VARCHAR[], configuration MAP(VARCHAR, VARCHAR)) AS metaData,
                add::STRUCT(path VARCHAR, partitionValues MAP(VARCHAR, VARCHAR), size BIGINT,
                    modificationTime BIGINT, dataChange BOOLEAN) AS add,
                remove::STRUCT(path VARCHAR, deletionTimestamp BIGINT, dataChange BOOLEAN) AS remove
             FROM read_json('{commits}')) TO '{}'",
            checkpoint.display()
        ));
        let name = format!("_delta_log/{version:020}.checkpoint.parquet");
        fs::rename(checkpoint, self.path(&name)).expect("renamed");
    }
}

const NUMBERS: &str = "SELECT n FROM 'T' ORDER BY n";

#[test]
fn actions_match_regardless_of_path_encoding() {
    let table = Table::with_needless_escapes();
    assert!(table.query(NUMBERS).expect("read").notes().is_empty());
    let restore = |version: &str| {
        let parameters = json!({"version": version});
        json!({"commitInfo": {"operation": "RESTORE", "operationParameters": parameters}})
            .to_string()
    };
    let steps = [
        (table.unescaped_action(1, "remove"), "2 3"),
        (restore("3"), "1 2 3"),
        (restore("4"), "2 3"),
        (table.unescaped_action(1, "add"), "1 2 3"),
        (table.unescaped_action(2, "add"), "1 2 3"),
        (table.unescaped_action(2, "remove"), "1 3"),
    ];
    for (version, (actions, _)) in (4..).zip(&steps) {
        table.write_commit(version, actions);
    }
    for (version, (_, expected)) in (4..).zip(&steps) {
        let sql = format!("SELECT n FROM delta_scan('T', version => {version}) ORDER BY n");
        assert_eq!(table.run(&sql), *expected, "version {version}");
    }
    assert!(table.query(NUMBERS).expect("read").notes()[0].message.contains("2 data files"));
    // The checkpoint of version 10 must need no other record of the removals.
    table.run("INSERT INTO 'T' VALUES (4, 'b')");
    assert_eq!(table.run(NUMBERS), "1 3 4");
    (0..10).for_each(|version| fs::remove_file(table.commit_path(version)).expect("removed"));
    assert_eq!(table.run(NUMBERS), "1 3 4");
    assert!(table.query(NUMBERS).expect("read").notes().is_empty());
}

#[test]
fn a_tombstone_in_a_checkpoint_removes_a_path_with_needless_escapes() {
    let table = Table::with_needless_escapes();
    table.write_commit(4, &table.unescaped_action(1, "remove"));
    table.write_checkpoint(4);
    assert_eq!(table.run(NUMBERS), "2 3");
    (0..4).for_each(|version| fs::remove_file(table.commit_path(version)).expect("removed"));
    table.write_commit(4, "{\"commitInfo\": {}}");
    assert_eq!(table.run(NUMBERS), "2 3");
}

#[test]
fn removals_use_the_path_encoding_of_the_add_action() {
    for sql in
        ["COPY (FROM 'T') TO 'T' (OVERWRITE)", "COPY (FROM 'T') TO 'T' (REPLACE_PARTITIONS)", ""]
    {
        let table = Table::with_needless_escapes();
        table.write_commit(4, &table.unescaped_action(1, "remove"));
        if sql.is_empty() {
            table.compact();
        } else {
            table.run(sql);
        }
        let paths = |actions: Vec<Value>| -> BTreeSet<String> {
            actions.iter().map(|action| action["path"].to_string()).collect()
        };
        let added = paths((1..=3).flat_map(|version| table.actions(version, "add")).collect());
        assert_eq!(paths(table.actions(5, "remove")), added, "{sql}");
        assert_eq!(table.run(NUMBERS), "2 3", "{sql}");
        assert!(table.query(NUMBERS).expect("read").notes().is_empty(), "{sql}");
    }
}

/// Rows 1 and 2 have the local time 00:00, row 3 has 05:00, and rows 4 and 5 have 00:00 in UTC.
fn table_with_local_partitions() -> Table {
    let table = Table::new();
    for (version, hour) in (0..).zip([0, 0, 5, 0, 0]) {
        let rows = format!("({}, TIMESTAMPTZ '2024-01-01 0{hour}:00:00+00')", version + 1);
        table.run(&copy(&rows, "FORMAT delta, PARTITION_BY (k), APPEND"));
        if version < 3 {
            let [zoned, local] = [format!("T0{hour}:00:00Z\"}}"), format!(" 0{hour}:00:00\"}}")];
            assert!(table.commit(version).contains(&zoned), "{}", table.commit(version));
            table.write_commit(version, &table.commit(version).replace(&zoned, &local));
        }
    }
    table
}

#[test]
fn a_partition_without_an_offset_is_replaced_in_the_session_time_zone() {
    for (zone, expected) in [("America/New_York", "3 4 5 11"), ("UTC", "3 11")] {
        let table = table_with_local_partitions();
        table.run(&format!(
            "SET TimeZone = '{zone}';
             COPY (SELECT n + 10 AS n, k FROM 'T' WHERE n = 1) TO 'T' (REPLACE_PARTITIONS)"
        ));
        assert_eq!(table.run(NUMBERS), expected, "{zone}");
    }
}

#[test]
fn compaction_keeps_partition_values_as_they_are_logged() {
    let table = table_with_local_partitions();
    assert_eq!(table.compact(), (4, 2));
    let hours = "SET TimeZone = 'America/New_York'; SELECT hour(k) FROM 'T' ORDER BY n";
    assert_eq!(table.run(hours), "0 0 5 19 19");
}

#[test]
fn row_changes_log_their_name_and_new_statistics() {
    for mode in ["name", "id"] {
        let properties = json!({"delta.columnMapping.mode": mode});
        let table = Table::foreign(&["columnMapping"], properties, json!({"nullable": false}));
        table.run("INSERT INTO 'T' VALUES (1, 'a %'), (2, 'a %'), (3, 'a %')");
        table.run("UPDATE 'T' SET n = 7 WHERE n = 1; DELETE FROM 'T' WHERE n = 2");
        assert_eq!(table.run(ROWS), "a % 3 a % 7");
        assert_eq!(table.run("SELECT operation FROM history('T') LIMIT 2"), "DELETE UPDATE");
        let commit = table.commit(3).replace(['\\', '"'], "");
        assert!(commit.contains("minValues:{col-1:3},maxValues:{col-1:7}"), "{commit}");
        table.check_rejected("UPDATE 'T' SET n = NULL", "NOT NULL");
        table.check_rejected("UPDATE 'T' SET k = '' WHERE n = 3", "empty string");
    }
}

#[test]
fn row_changes_honor_append_only_and_change_feeds() {
    for (feature, property) in
        [("appendOnly", "delta.appendOnly"), ("changeDataFeed", "delta.enableChangeDataFeed")]
    {
        let table = Table::foreign(&[feature], json!({property: "true"}), json!({}));
        table.run("MERGE INTO 'T' t USING range(2) s(n) ON t.n = s.n WHEN NOT MATCHED THEN INSERT VALUES (s.n, 'a')");
        for sql in ["DELETE FROM 'T' WHERE n = 1", "UPDATE 'T' SET n = 5", "UPDATE 'T' SET k = 'b'"]
        {
            table.check_rejected(sql, feature);
        }
        assert_eq!(table.query("DELETE FROM 'T' WHERE k = 'a'").is_ok(), feature != "appendOnly");
    }
}

#[test]
fn the_commits_replace_a_missing_or_empty_checkpoint() {
    for is_missing in [true, false] {
        let table = Table::new();
        table.run("COPY (SELECT 1 AS n) TO 'T' (FORMAT delta)");
        table.run("ALTER TABLE 'T' SET TBLPROPERTIES ('delta.checkpointInterval' = 2)");
        table.run("INSERT INTO 'T' VALUES (2); INSERT INTO 'T' VALUES (3)");
        let checkpoint = table.path(&format!("_delta_log/{:020}.checkpoint.parquet", 2));
        fs::remove_file(&checkpoint).expect("a checkpoint");
        if !is_missing {
            fs::write(&checkpoint, "").expect("written");
        }
        assert_eq!(table.run("SELECT sum(n) FROM 'T'"), "6");
        // Without the first commit, the others would give only some of the rows.
        fs::rename(table.commit_path(0), table.path("first")).expect("moved");
        table.query("FROM 'T'").expect_err("an incomplete log");
        fs::rename(table.path("first"), table.commit_path(0)).expect("moved");
        assert_eq!(table.run("INSERT INTO 'T' VALUES (4); SELECT sum(n) FROM 'T'"), "10");
    }
}

#[test]
fn a_copy_never_drops_nanoseconds() {
    let table = Table::new();
    let copy = |kind: &str| {
        let value = format!("{kind} '2024-01-01 10:00:00.1234567'");
        table.query(&format!("COPY (SELECT {value} AS t) TO 'T' (FORMAT delta, APPEND)"))
    };
    assert!(copy("TIMESTAMP(6)").expect("written").notes().is_empty());
    for kind in ["TIMESTAMP", "TIMESTAMP_NS"] {
        let error = copy(kind).expect_err("a changed value");
        assert!(error.message().contains("without changing it"), "{error}");
    }
    assert_eq!(table.run("SELECT DISTINCT t::VARCHAR FROM 'T'"), "2024-01-01 10:00:00.123456");
}

#[test]
fn a_session_drops_the_index_that_it_has_created() {
    let table = Table::new();
    table.run("COPY (SELECT 1 AS n) TO 'T' (FORMAT delta); CREATE UNIQUE INDEX one_n ON 'T' (n)");
    table.query("INSERT INTO 'T' VALUES (1)").expect_err("a duplicate");
    assert_eq!(table.run("DROP INDEX one_n; INSERT INTO 'T' VALUES (1); FROM 'T'"), "1 1");
}
