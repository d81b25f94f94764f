//! Writes to local Delta tables.

use std::fs;
use std::path::PathBuf;

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use serde_json::{Value, json};
use swath::{Engine, ErrorCode};

/// A table, which statements call `'T'`.
struct Table {
    directory: tempfile::TempDir,
    engine: Engine,
}

impl Table {
    fn new() -> Self {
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

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join("t").join(name)
    }

    fn commit_path(&self, version: u64) -> PathBuf {
        self.path(&format!("_delta_log/{version:020}.json"))
    }

    fn commit(&self, version: u64) -> String {
        fs::read_to_string(self.commit_path(version)).expect("a commit")
    }

    fn query(&self, sql: &str) -> swath::Result<swath::Answer> {
        self.engine.query(&sql.replace("'T'", &format!("'{}'", self.path("").display())))
    }

    /// The values of the result, separated by spaces.
    fn run(&self, sql: &str) -> String {
        let answer = self.query(sql).unwrap_or_else(|error| panic!("{sql}: {error}"));
        super::slt::rows(&answer).concat().join(" ")
    }

    /// The statement must fail with a message that contains `expected`, and change no file.
    fn check_refused(&self, sql: &str, expected: &str) -> ErrorCode {
        let before = super::table_formats::contents(self.directory.path());
        let error = self.query(sql).expect_err(sql);
        assert!(error.to_string().contains(expected), "{sql}: {error}");
        assert_eq!(super::table_formats::contents(self.directory.path()), before, "{sql}");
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
    for (value, may_be_key) in [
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
    ] {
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
    let url = format!("'file://{}'", table.path("").display());
    table.run(&copy("(1, 'a')", "FORMAT delta").replace("'T'", &url));
    assert_eq!(table.run(ROWS), "a 1");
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
        table.check_refused(&copy(rows, &format!("FORMAT delta{options}")), expected);
    }
    table.run(&copy("(1, 'a')", "FORMAT csv, PARTITION_BY (k)"));
    table.check_refused(&copy("(1, 'a')", "FORMAT delta, OVERWRITE"), "is not a Delta table");
}

#[test]
fn rows_that_do_not_fit_the_table_are_refused() {
    let table = Table::foreign(&["invariants"], json!({}), json!({"nullable": false}));
    for (sql, expected) in [
        (copy("(1, 'a')", "FORMAT delta"), "already exists"),
        (copy("(1, 'a')", "FORMAT parquet, APPEND"), "is part of the Delta Lake table"),
        (copy("(1, 'a')", "APPEND, PARTITION_BY (n)"), "is partitioned by k"),
        (copy("(1.5, 'a')", "APPEND"), "without changing it"),
        (copy("('1', 'a')", "APPEND"), "VARCHAR in the query but BIGINT"),
        ("COPY (SELECT 1 AS m, 'a' AS k) TO 'T' (APPEND)".into(), "`m` does not exist"),
    ] {
        table.check_refused(&sql, expected);
    }
    for sql in ["INSERT INTO 'T' (k) VALUES ('a')", &copy("(1, 'a'), (NULL, 'b')", "OVERWRITE")] {
        assert_eq!(table.check_refused(sql, "`n`"), ErrorCode::NotNullViolation);
    }
    let items = json!({"type": {"type": "array", "elementType": "long", "containsNull": false}});
    let table = Table::foreign(&["invariants"], json!({}), items);
    table.check_refused("INSERT INTO 'T' VALUES ([1, NULL], 'a')", "NOT NULL");
    table.run("INSERT INTO 'T' VALUES ([1], 'a'), (NULL, 'a')");
}

#[test]
fn features_are_honored_or_refused_by_name() {
    let none = || json!({});
    let generated = json!({"metadata": {"delta.generationExpression": "1"}});
    for (feature, properties, column) in [
        ("futureFeature", none(), none()),
        ("checkConstraints", json!({"delta.constraints.positive": "n > 0"}), none()),
        ("generatedColumns", none(), generated),
    ] {
        let table = Table::foreign(&[feature], properties, column);
        table.check_refused("INSERT INTO 'T' VALUES (1, 'a')", feature);
    }
    let table = Table::foreign(&["appendOnly"], json!({"delta.appendOnly": "true"}), none());
    table.run("INSERT INTO 'T' VALUES (1, 'a')");
    for mode in ["OVERWRITE", "REPLACE_PARTITIONS"] {
        table.check_refused(&copy("(2, 'a')", mode), "delta.appendOnly");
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
        table.check_refused("COPY (SELECT 1 AS m, 'a' AS k) TO 'T' (OVERWRITE)", "columnMapping");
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
/// batch names, so they race for versions and for names. tests/stress/ also kills writers.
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
