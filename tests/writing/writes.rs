//! Writes are atomic, whatever fails while they run.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use swath::Engine;

use crate::rounds::{numbered, some_of};
use crate::support::with_slashes;

fn try_query(sql: &str) -> Result<String, String> {
    let answer = Engine::open().and_then(|engine| engine.query(sql));
    answer.map(|answer| answer.to_string()).map_err(|error| error.to_string())
}

fn rows(sql: &str) -> String {
    try_query(sql).unwrap_or_else(|error| panic!("{sql}: {error}"))
}

/// Runs a query that returns a single number.
fn number(sql: &str) -> i64 {
    let answer = Engine::open().and_then(|engine| engine.query(sql));
    let answer = answer.unwrap_or_else(|error| panic!("{sql}: {error}"));
    let text = answer.to_string();
    let digits = text.lines().rev().find_map(|line| line.trim().parse().ok());
    digits.unwrap_or_else(|| panic!("{sql}: {text}"))
}

/// All files below a directory with their contents, except for the journal.
fn files(dir: &Path) -> BTreeMap<String, Vec<u8>> {
    let mut found = BTreeMap::new();
    let Ok(listing) = fs::read_dir(dir) else { return found };
    for entry in listing {
        let path = entry.expect("entry").path();
        if path.is_dir() {
            found.extend(files(&path));
        } else {
            found.insert(with_slashes(&path), fs::read(&path).expect("reads"));
        }
    }
    found.retain(|path, _| !path.contains("/.swath"));
    found
}

const ROWS: &str = "SELECT value % 3 AS k, value AS v, CASE WHEN value % 5 = 0 THEN NULL \
     WHEN value % 5 = 1 THEN '' ELSE 'a/b=' || CAST(value % 5 AS VARCHAR) END AS t \
     FROM generate_series(1, 1000)";

#[test]
fn partitions_round_trip() {
    let dir = tempfile::tempdir().expect("dir");
    for format in ["parquet", "csv", "jsonl", "arrow"] {
        let target = dir.path().join(format);
        let path = target.display();
        let copy = format!("COPY ({ROWS}) TO '{path}' (FORMAT {format}, PARTITION_BY (k, t))");
        assert!(rows(&copy).contains("1000"));
        // Three keys, plus NULL, an empty string and three others.
        assert_eq!(files(&target).len(), 15, "{format}");
        let difference = format!(
            "SELECT count(*) FROM (SELECT k, v, t FROM '{path}' EXCEPT SELECT * FROM ({ROWS}))"
        );
        assert_eq!(number(&difference), 0, "{format}");
        assert_eq!(number(&format!("SELECT count(*) FROM '{path}'")), 1000, "{format}");
        let once_more = try_query(&copy).expect_err("must not be overwritten");
        assert!(once_more.contains("is not empty"), "{once_more}");
    }
}

/// With this memory limit the rows fill the buffer several times, and only a few files can be open.
#[test]
fn each_partition_gets_one_ordered_file_however_many_there_are() {
    for count in [2, 150] {
        let dir = tempfile::tempdir().expect("dir");
        let path = dir.path().join("t").display().to_string();
        let builder = Engine::builder().threads(3).memory("64MB").expect("a size");
        let copy = format!(
            "COPY (SELECT v * 7 % {count} AS k, v, repeat('x', 300) AS s FROM range(60000) t(v) \
             ORDER BY v DESC) TO '{path}' (PARTITION_BY (k))"
        );
        builder.build().expect("an engine").query(&copy).expect("copies");
        assert_eq!(files(Path::new(&path)).len(), count);
        let correct = format!(
            "SELECT count(*) FROM (SELECT k, v, lag(v) OVER (PARTITION BY filename ORDER BY \
             file_row_number) AS before FROM '{path}') \
             WHERE k = v * 7 % {count} AND (before IS NULL OR before > v)"
        );
        assert_eq!(number(&correct), 60_000);
    }
}

#[test]
fn files_do_not_depend_on_the_number_of_threads() {
    let dir = tempfile::tempdir().expect("dir");
    for extension in some_of(["csv", "json", "jsonl", "parquet"]) {
        let [serial, parallel] = [1, 4].map(|threads| {
            let path = dir.path().join(format!("{threads}.{extension}"));
            let copy = format!(
                "COPY (SELECT v, v / 7 AS d, nullif('a,\"' || v % 3, 'a,\"1') AS s, [v] AS l, \
                 make_timestamp(v * 1000003) AS t FROM range(21000) t(v)) TO '{}'",
                path.display()
            );
            Engine::builder()
                .threads(threads)
                .build()
                .expect("an engine")
                .query(&copy)
                .expect("ok");
            assert_eq!(number(&format!("SELECT count(s) FROM '{}'", path.display())), 14_000);
            let sorted = format!("FROM '{}' ORDER BY v", path.display());
            let result = Engine::open().expect("opens").query(&sorted).expect("reads");
            crate::slt::rows(&result)
        });
        assert!(serial == parallel, "{extension}");
    }
}

#[test]
fn each_parquet_file_gets_the_given_metadata() {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().display();
    let engine = Engine::open().expect("opens");
    let copy = |target: &str, pairs: &str| {
        let rows = "SELECT range AS k, 1 AS v FROM range(2)";
        engine.query(&format!("COPY ({rows}) TO '{path}/{target} KV_METADATA {pairs})"))
    };
    for target in ["one.parquet' (", "parts' (PARTITION_BY k,"] {
        copy(target, "{source: 'shop', 'Run No': 7}").expect("copies");
    }
    let stored = format!(
        "SELECT key::VARCHAR, value::VARCHAR, count(*) FROM parquet_kv_metadata('{path}') \
         WHERE key::VARCHAR IN ('source', 'Run No') GROUP BY ALL ORDER BY ALL"
    );
    let stored = crate::slt::rows(&engine.query(&stored).expect("reads"));
    assert_eq!(stored, [["Run No", "7", "3"], ["source", "shop", "3"]]);
    for (target, pairs) in [
        ("a.csv' (", "{a: 'b'}"),
        ("a.parquet' (", "'a'"),
        ("a.parquet' (", "{'ARROW:schema': 'b'}"),
    ] {
        copy(target, pairs).expect_err(pairs);
    }
}

#[test]
fn order_file_sizes_and_statistics_follow_the_options() {
    let dir = tempfile::tempdir().expect("dir");
    let target = dir.path().join("t");
    let path = target.display();
    let big = "SELECT value % 2 AS k, random() AS r, value AS v FROM generate_series(1, 400000) \
         ORDER BY v DESC";
    let copy = format!(
        "COPY ({big}) TO '{path}' (PARTITION_BY k, FILE_SIZE_BYTES '1MB', COMPRESSION none, \
         ROW_GROUP_SIZE 20000, BLOOM_FILTER (v), RETURN_STATS)"
    );
    let engine = Engine::open().expect("opens");
    let stats = engine.query(&copy).expect("copies");
    assert!(stats.row_count() > 4, "{stats}");
    let lens: Vec<u64> = files(&target).values().map(|bytes| bytes.len() as u64).collect();
    assert_eq!(lens.len(), stats.row_count());
    assert!(lens.iter().all(|len| *len < 3_000_000), "{lens:?}");
    // Within a file the query's order holds.
    let out_of_order = format!(
        "SELECT count(*) FROM (SELECT v, lag(v) OVER (PARTITION BY filename ORDER BY \
         file_row_number) AS before FROM read_parquet('{path}', filename => true, \
         file_row_number => true)) WHERE before < v"
    );
    assert_eq!(number(&out_of_order), 0);
    let csv = dir.path().join("c.csv");
    rows(&format!(
        "COPY (SELECT NULL AS a, 'x' AS b, '-' AS c) TO '{}' (HEADER false, DELIM ';', NULLSTR '-')",
        csv.display()
    ));
    assert_eq!(fs::read_to_string(csv).expect("reads"), "-;x;\"-\"\n");
}

#[test]
fn write_modes_for_an_existing_target() {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join("t").display().to_string();
    let copy = |query: &str, options: &str| {
        rows(&format!("COPY ({query}) TO '{path}' (FORMAT csv, PARTITION_BY (k), {options})"))
    };
    let sums = || rows(&format!("SELECT k, sum(v) AS s FROM '{path}' GROUP BY k ORDER BY k"));
    let three = "SELECT * FROM (VALUES (1, 10), (2, 20), (3, 30)) AS t(k, v)";
    copy(three, "APPEND");
    copy("SELECT 2 AS k, 5 AS v", "APPEND");
    let expected = "SELECT * FROM (VALUES (1, 10), (2, 25), (3, 30)) AS t(k, s)";
    assert_eq!(sums(), rows(expected));
    copy("SELECT * FROM (VALUES (3, 1), (4, 2)) AS t(k, v)", "REPLACE_PARTITIONS");
    let expected = "SELECT * FROM (VALUES (1, 10), (2, 25), (3, 1), (4, 2)) AS t(k, s)";
    assert_eq!(sums(), rows(expected));
    // A batch that is written twice is stored once.
    for _ in 0..2 {
        copy("SELECT 1 AS k, 7 AS v", "APPEND, BATCH 'monday'");
    }
    assert_eq!(number(&format!("SELECT sum(v) FROM '{path}' WHERE k = 1")), 17);
    copy(three, "OVERWRITE");
    let expected = "SELECT * FROM (VALUES (1, 10), (2, 20), (3, 30)) AS t(k, s)";
    assert_eq!(sums(), rows(expected));
    // Without a FORMAT, new files get the format of the existing ones.
    let more = format!("COPY (SELECT 1 AS k, 1 AS v) TO '{path}' (PARTITION_BY (k), APPEND)");
    rows(&more);
    assert!(files(dir.path()).keys().all(|name| name.ends_with(".csv")));
    rows(&format!(
        "COPY (SELECT 1 AS k, 10 AS v) TO '{path}' (PARTITION_BY (k), REPLACE_PARTITIONS)"
    ));
    // INSERT matches the columns of the directory by position or by name.
    assert!(rows(&format!("INSERT INTO '{path}' VALUES (5, 1)")).contains('1'));
    rows(&format!("INSERT INTO '{path}' (k, v) SELECT 1, '6'"));
    // By position: partition keys come last.
    let expected = "SELECT * FROM (VALUES (1, 21), (2, 20), (3, 30)) AS t(k, s)";
    assert_eq!(sums(), rows(expected));
    assert_eq!(number(&format!("SELECT count(*) FROM '{path}'")), 5);
    rows(&format!("INSERT INTO '{path}' BY NAME SELECT 9 AS k, 4 AS v"));
    assert_eq!(number(&format!("SELECT v FROM '{path}' WHERE k = 9")), 4);
    let wrong =
        try_query(&format!("INSERT INTO '{path}' BY NAME SELECT 1 AS q")).expect_err("no q");
    assert!(wrong.contains("column `q` does not exist"), "{wrong}");
    let wrong = try_query(&format!("INSERT INTO '{path}' SELECT 1")).expect_err("one is missing");
    assert!(wrong.contains("the query has 1 column, but the target has 2"), "{wrong}");
    let wrong = try_query(&format!("INSERT INTO '{path}' VALUES ('x', 1)")).expect_err("no number");
    assert!(wrong.contains("'x'") || wrong.contains("\"x\""), "{wrong}");
    assert_eq!(number(&format!("SELECT count(*) FROM '{path}'")), 6);
}

#[test]
fn columns_match_by_name_if_the_directory_has_them_in_another_order() {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join("t").display().to_string();
    rows(&format!(
        "COPY (SELECT 1 AS i, 2 AS p, 3 AS w) TO '{path}' (FORMAT csv, PARTITION_BY (p))"
    ));
    rows(&format!("INSERT INTO '{path}' SELECT 4 AS i, 5 AS p, 6 AS w"));
    assert_eq!(number(&format!("SELECT count(*) FROM '{path}' WHERE p = i + 1 AND w = i + 2")), 2);
    // Other names are ignored: columns match by position, as in SQL, and the partition key is last.
    rows(&format!("INSERT INTO '{path}' SELECT 7 AS a, 9 AS b, 8 AS c"));
    assert_eq!(number(&format!("SELECT count(*) FROM '{path}' WHERE p = i + 1 AND w = i + 2")), 3);
}

#[test]
fn partitions_of_any_name_are_replaced() {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join("t").display().to_string();
    let replace = |rows_of: &str, options: &str| {
        try_query(&format!(
            "COPY (SELECT * FROM (VALUES {rows_of}) AS t(k, v)) TO '{path}' ({options})"
        ))
    };
    let by_k = "FORMAT csv, PARTITION_BY (k), REPLACE_PARTITIONS";
    for (rows_of, left) in [("('a/b', 1), ('ü: 5%', 2)", 3), ("('ü: 5%', 7)", 8), ("('a/b', 2)", 9)]
    {
        replace(rows_of, by_k).expect("replaces");
        assert_eq!(number(&format!("SELECT sum(v) FROM '{path}'")), left, "{rows_of}");
    }
    let wrong = replace("('a/b', 2)", "FORMAT csv, REPLACE_PARTITIONS").expect_err("no partitions");
    assert!(wrong.contains("PARTITION_BY"), "{wrong}");
    assert_eq!(number(&format!("SELECT sum(v) FROM '{path}'")), 9);
}

/// The min/max statistics of a column do not bound the times of day between them.
#[test]
fn times_of_day_are_found_in_files_with_statistics() {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join("t.parquet").display().to_string();
    rows(&format!(
        "COPY (SELECT TIMESTAMP '2024-01-01 22:00:00' + value * INTERVAL '1 hour' AS t, \
         (value * 0.4)::DECIMAL(5, 2) AS price FROM range(8)) TO '{path}'"
    ));
    for (condition, expected) in
        [("t::TIME < TIME '01:00'", 1), ("price::INT = 2", 3), ("price::INT >= 3", 1)]
    {
        assert_eq!(number(&format!("SELECT count(*) FROM '{path}' WHERE {condition}")), expected);
    }
}

/// A write that fails at a late row leaves the existing files unchanged and adds none.
#[test]
fn an_error_at_any_row_changes_nothing() {
    let dir = tempfile::tempdir().expect("dir");
    let target = dir.path().join("t");
    let path = target.display();
    rows(&format!("COPY ({ROWS}) TO '{path}' (PARTITION_BY (k))"));
    let before = files(dir.path());
    for at in [1, 999, 50_000, 299_999] {
        let failing = format!(
            "SELECT value % 3 AS k, CAST(CASE WHEN value = {at} THEN 'odd' ELSE '1' END AS BIGINT) \
             AS v FROM generate_series(1, 300000)"
        );
        for options in ["APPEND", "OVERWRITE", "REPLACE_PARTITIONS"] {
            let copy = format!("COPY ({failing}) TO '{path}' (PARTITION_BY (k), {options})");
            assert!(try_query(&copy).expect_err("fails").contains("odd"));
            assert_eq!(files(dir.path()), before, "{options} {at}");
        }
        let single = dir.path().join("new.parquet");
        assert!(try_query(&format!("COPY ({failing}) TO '{}'", single.display())).is_err());
        assert_eq!(files(dir.path()), before, "{at}");
    }
}

/// Writers are killed at random moments while readers count the rows.
#[test]
fn killed_writers_leave_only_complete_commits() {
    const COMMIT_ROWS: i64 = 3000;
    let dir = tempfile::tempdir().expect("dir");
    let target = dir.path().join("t");
    let path = target.display();
    let copy = format!(
        "COPY (SELECT value % 20 AS k, value AS v FROM generate_series(1, {COMMIT_ROWS})) \
         TO '{path}' (FORMAT csv, PARTITION_BY (k), APPEND)"
    );
    rows(&copy);
    let count = format!("SELECT count(*) FROM '{path}'");
    let many = vec![copy.as_str(); 50].join("; ");
    let mut last = COMMIT_ROWS;
    let file_count = || fs::read_dir(target.join("k=0")).expect("a partition").count();
    for round in numbered("SWATH_KILL_ROUNDS", 12) {
        let mut writer = Command::new(env!("CARGO_BIN_EXE_swath"))
            .args(["--quiet", "--no-cache", &many])
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("starts");
        // The first writer commits, however long it takes to start: its second file shows that.
        while round == 0 && file_count() < 3 && writer.try_wait().expect("a status").is_none() {
            std::thread::sleep(Duration::from_millis(10));
        }
        // At a point during the first commits that differs in each round.
        std::thread::sleep(Duration::from_millis(150 + (round * 37) % 400));
        let during = number(&count);
        writer.kill().expect("killed");
        writer.wait().expect("ended");
        let after = number(&count);
        for found in [during, after] {
            assert_eq!(found % COMMIT_ROWS, 0, "round {round}");
        }
        assert!(last <= during && during <= after, "round {round}: {last} {during} {after}");
        last = after;
    }
    assert!(last > COMMIT_ROWS, "no writer got anything in before it was killed");
    // The next writer recovers from the interrupted writes, and only data files remain.
    let dead = [dir.path().join(".t.swath-dead"), target.join(".swath/stage-dead")];
    for stage in &dead {
        fs::create_dir(stage).expect("made");
        // Windows cannot lock a directory, so a stage without a lock file is kept for a minute.
        if cfg!(windows) {
            fs::write(stage.join(".swath.lock"), "").expect("written");
        }
    }
    rows(&copy);
    assert!(!dead.iter().any(|stage| stage.exists()));
    assert!(!files(dir.path()).keys().any(|name| name.contains("stage-")));
    assert_eq!(number(&count), last + COMMIT_ROWS);
    let readable = rows(&format!("SELECT sum(v) FROM '{path}'"));
    let sum = (last / COMMIT_ROWS + 1) * COMMIT_ROWS * (COMMIT_ROWS + 1) / 2;
    assert!(readable.contains(&sum.to_string()), "{readable}");
}

/// CREATE TABLE 'file' AS replaces a file only if OR REPLACE is specified.
#[test]
fn create_table_does_not_replace_an_existing_file() {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join("k.csv");
    std::fs::write(&path, "keep\n").expect("writes");
    let engine = Engine::open().expect("opens");
    let create = |clause: &str| {
        engine.query(&format!("CREATE {clause} '{}' AS SELECT 2 AS a", path.display())).map(|_| ())
    };
    let error = create("TABLE").expect_err("is there");
    assert!(error.to_string().contains("already exists"), "{error}");
    assert!(create("TABLE IF NOT EXISTS").is_err());
    assert_eq!(std::fs::read_to_string(&path).expect("reads"), "keep\n");
    create("OR REPLACE TABLE").expect("replaces");
    assert_eq!(std::fs::read_to_string(&path).expect("reads"), "a\n2\n");
}

/// A join can return two columns with the same name, which no Parquet reader could distinguish.
#[test]
fn duplicate_column_names_are_made_unique_in_files() {
    let dir = tempfile::tempdir().expect("dir");
    let engine = Engine::open().expect("opens");
    for name in ["a.parquet", "a.arrow", "a.jsonl", "a.csv", "folder/"] {
        let path = dir.path().join(name).display().to_string();
        let rows = "SELECT a.id, b.id FROM (SELECT 1 AS id) a, (SELECT 2 AS id) b";
        engine.query(&format!("COPY ({rows}) TO '{path}'")).expect("copies");
        let read = engine.query(&format!("SELECT id, id_1 FROM '{path}'")).expect(name);
        assert_eq!(read.to_string().lines().nth(3).map(str::trim), Some("1 │      2"), "{name}");
    }
}

/// If the scan also applied the sampling filter, only a tenth of a tenth of the rows would remain.
#[test]
fn a_sample_of_parquet_is_drawn_once() {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join("t.parquet").display().to_string();
    rows(&format!("COPY (FROM range(40000)) TO '{path}'"));
    let count = number(&format!("SELECT count(*) FROM '{path}' TABLESAMPLE BERNOULLI (10)"));
    assert!((3400..4600).contains(&count), "{count}");
}

/// Runs a script in which `$` is a directory with these files. Returns the rows of its last
/// statement, or its error.
fn run_in_dir(files: &[(&str, &str)], script: &str) -> String {
    let dir = tempfile::tempdir().expect("dir");
    for (name, text) in files {
        let path = dir.path().join(name);
        fs::create_dir_all(path.parent().expect("a folder")).expect("made");
        fs::write(path, text).expect("written");
    }
    outcome(&Engine::open().expect("an engine"), script, dir.path())
}

fn outcome(engine: &Engine, script: &str, dir: &Path) -> String {
    match engine.query(&script.replace('$', &dir.to_string_lossy())) {
        Ok(answer) => crate::slt::rows(&answer).concat().join(" "),
        Err(error) => error.to_string(),
    }
}

#[test]
fn appended_values_read_back_unchanged() {
    let one = "v\n1\n";
    let replace =
        "COPY (SELECT 9 AS v, '1' AS \"K\") TO '$' (PARTITION_BY (k), REPLACE_PARTITIONS)";
    for (files, script, expected) in [
        (&[("README.md", "#"), ("_a.json", "{}"), ("k=1/a.csv", one)][..], replace, "9 1"),
        (&[("k=01/a.csv", one), ("k=x/.keep", "")], replace, "1 01 9 1"),
        (&[("k=01/a.csv", one), ("k=x/a.csv", one)], replace, "1 01 1 x 9 1"),
        // A writer died after it committed and before it deleted the replaced files.
        (
            &[
                ("k=1/part-00000.csv", one),
                (".swath/commit-1", r#"{"add":[],"remove":["k=1/part-00000.csv"]}"#),
            ],
            "COPY (SELECT 9 AS v) TO '$/k=1' (OVERWRITE)",
            "9 1",
        ),
        (&[("k=1/m=2/a.csv", one)], "INSERT INTO '$/k=1' VALUES (5.0, '03')", "1 1 2 5 1 3"),
    ] {
        assert_eq!(
            run_in_dir(files, &format!("{script}; FROM '$' ORDER BY ALL")),
            expected,
            "{files:?}"
        );
    }
    let script =
        "INSERT INTO '$' VALUES (2, 'a\t\"b'); FROM '$/*.tsv' SELECT sum(v), max(length(t))";
    assert_eq!(run_in_dir(&[("a.tsv", "v\tt\n1\tx\n")], script), "3 4");
    let script = "CREATE VIEW t AS SELECT * FROM read_csv('$', nullstr => 'nil'); INSERT INTO t VALUES (NULL, NULL); \
                  SELECT count(*), count(v), count(w) FROM t";
    assert_eq!(run_in_dir(&[("a.csv", "v,w\n1,x\n")], script), "2 1 1");
}

#[test]
fn numbers_with_periods_are_not_added_to_decimal_commas() {
    let files = [("a.csv", "k;v\na;1.200,50\nb;2,25\n")];
    for statement in [
        "INSERT INTO '$' VALUES ('c', 1.125)",
        "COPY (SELECT 'c' AS k, 1.125 AS v) TO '$' (APPEND)",
        "COPY (SELECT 1.125::DOUBLE AS V, 'c' AS k) TO '$' (APPEND, DELIMITER ';')",
    ] {
        let refused = run_in_dir(&files, statement);
        assert!(refused.contains("its files have decimal commas"), "{statement}: {refused}");
    }
    let script = "COPY (SELECT 'c' AS k, 7 AS v, 1.125 AS w) TO '$' (APPEND); \
                  SELECT sum(v) FROM '$'";
    let total = run_in_dir(&files, script);
    assert!(total.contains("1209.75"), "{total}");
    // Another program may add such a file.
    let mixed = run_in_dir(&[files[0], ("b.csv", "k,v\nc,1.125\n")], "FROM '$' WHERE k = 'c'");
    assert!(mixed.contains("c 1.125"), "{mixed}");
    let script = "INSERT INTO '$' SELECT 'c', replace(1.125::VARCHAR, '.', ','); \
                  SELECT sum(v) FROM '$'";
    let total = run_in_dir(&files, script);
    assert!(total.contains("1203.875"), "{total}");
}

#[test]
fn writes_that_would_lose_or_change_data_are_rejected() {
    let files = [("y=1/m=1/a.csv", "v;day\n1;2024-01-01\n"), ("y=1/.git/HEAD", "")];
    let copy = |options: &str| format!("COPY (SELECT 9 AS v, 1 AS y, 1 AS m) TO '$' ({options})");
    let insert = |what: &str| format!("INSERT INTO '$' {what}");
    let view = "CREATE VIEW t AS SELECT * FROM read_csv('$', decimal => ',', thousands => '.')";
    for (script, expected) in [
        (copy("PARTITION_BY (m, y), REPLACE_PARTITIONS"), "is partitioned by y, m"),
        (copy("APPEND, PARTITION_BY (y)"), "is partitioned by y, m"),
        (copy("APPEND, OVERWRITE"), "mutually exclusive"),
        (copy("OVERWRITE"), "would delete .git"),
        (insert("(v, v) VALUES (5, 6)"), "assigned more than once"),
        (insert("(v) VALUES (9.99)"), "cannot convert 9.99 to"),
        (insert("(v) SELECT value / 2e0 FROM range(9)"), "cannot convert 0.5 to"),
        (insert("(v, m) SELECT 1, '007'"), "cannot convert 007 to"),
        (insert("(day) SELECT TIMESTAMP '2024-01-01 10:00:00'"), "without changing it"),
        (format!("{view}; INSERT INTO t (v) VALUES (1)"), "is read with the option `decimal`"),
    ] {
        let found = run_in_dir(&files, &script);
        assert!(found.contains(expected), "{script}: {found}");
    }
    for (name, is_protected) in [(".git", true), ("module/.git", true), (".gitkeep", false)] {
        let found = run_in_dir(&[(name, "x"), ("a.csv", "v\n1\n")], &copy("OVERWRITE"));
        assert_eq!(found.contains("would delete .git"), is_protected, "{name}: {found}");
    }
}

/// `meanwhile(v)` is `v`, and does some work when it is first called.
pub(crate) fn with_meanwhile(engine: Engine, work: impl Fn() + Send + Sync + 'static) -> Engine {
    use datafusion::arrow::datatypes::DataType::Int64;
    use datafusion::logical_expr::{ColumnarValue, Volatility, create_udf};
    let once = std::sync::Once::new();
    let meanwhile = std::sync::Arc::new(move |values: &[ColumnarValue]| {
        once.call_once(&work);
        Ok(values[0].clone())
    });
    let function = create_udf("meanwhile", vec![Int64], Int64, Volatility::Volatile, meanwhile);
    engine.default_session().register_udf(function);
    engine
}

#[test]
fn concurrent_commits_of_another_writer_are_not_lost() {
    let batch = "COPY (SELECT 2 AS v, 1 AS k) TO '$/t' (PARTITION_BY (k), APPEND, BATCH 'b')";
    let rewrite = |options: &str| {
        format!(
            "COPY (SELECT meanwhile(v) AS v, k FROM '$/t') TO '$/t' (PARTITION_BY (k), {options})"
        )
    };
    let sum = "SELECT sum(v) FROM '$/t'";
    for (first, second, query, expected) in [
        (rewrite("OVERWRITE"), batch, sum, "3"),
        (rewrite("OVERWRITE"), "INSERT INTO '$/t/k=1' VALUES (2)", sum, "3"),
        (rewrite("OVERWRITE"), "COPY (SELECT 3 AS v) TO '$/t/k=1' (OVERWRITE)", sum, "3"),
        (rewrite("REPLACE_PARTITIONS"), batch, sum, "3"),
        (format!("{}; {batch}", rewrite("OVERWRITE")), batch, sum, "3"),
        ("COPY (SELECT meanwhile(7) AS v) TO '$/t' (OVERWRITE, BATCH 'b')".into(), batch, sum, "3"),
        (
            "CREATE TABLE '$/a.csv' AS SELECT meanwhile(1) AS v".into(),
            "CREATE TABLE '$/a.csv' AS SELECT 2 AS v",
            "FROM '$/a.csv'",
            "2",
        ),
    ] {
        let dir = tempfile::tempdir().expect("dir");
        let second = second.replace('$', &dir.path().to_string_lossy());
        let engine = with_meanwhile(Engine::open().expect("an engine"), move || {
            let mut other = Command::new(env!("CARGO_BIN_EXE_swath"));
            assert!(other.args(["--no-cache", &second]).output().expect("runs").status.success());
        });
        outcome(&engine, "COPY (SELECT 1 AS v, 1 AS k) TO '$/t' (PARTITION_BY (k))", dir.path());
        let done = outcome(&engine, &first, dir.path());
        assert_eq!(done.contains("cannot write"), first.starts_with("CREATE"), "{done}");
        assert_eq!(outcome(&engine, query, dir.path()), expected, "{first}");
    }
}

#[test]
fn an_append_restarts_only_if_another_writer_changes_the_columns() {
    let insert = "INSERT INTO '$/t' SELECT meanwhile(2), 2";
    let rename = "ALTER TABLE '$/t' RENAME a TO c";
    for (append, other, expected) in [
        (insert, rename, "1 1 2 2"),
        (
            "COPY (SELECT * REPLACE (meanwhile(2) AS b) FROM '$/t') TO '$/t' (APPEND)",
            rename,
            "1 1 1 2",
        ),
        // After a restart, the new row would have 5.
        (
            "INSERT INTO '$/t' SELECT meanwhile(max(a)), 2 FROM '$/t'",
            "INSERT INTO '$/t' VALUES (5, 5)",
            "1 1 1 2 5 5",
        ),
        (
            "INSERT INTO '$/t' SELECT meanwhile(max(a)), 2 FROM '$/t'",
            "UPDATE '$/t' SET a = 5",
            "1 2 5 1",
        ),
    ] {
        let dir = tempfile::tempdir().expect("dir");
        let other = other.replace('$', &dir.path().to_string_lossy());
        let engine = with_meanwhile(Engine::open().expect("an engine"), move || {
            let mut process = Command::new(env!("CARGO_BIN_EXE_swath"));
            assert!(process.args(["--no-cache", &other]).output().expect("runs").status.success());
        });
        let script =
            format!("COPY (SELECT 1 AS a, 1 AS b) TO '$/t/'; {append}; FROM '$/t' ORDER BY ALL");
        assert_eq!(outcome(&engine, &script, dir.path()), expected, "{append}");
    }
}

#[test]
fn a_rewrite_detects_every_way_of_reading_its_target() {
    let views = "CREATE MATERIALIZED VIEW m AS FROM '$/t'; CREATE VIEW over_m AS FROM m; \
                 CREATE MATERIALIZED VIEW nested AS FROM over_m; \
                 CREATE MACRO rows_of_m() AS TABLE FROM m";
    let append = |v: u8| format!("COPY (SELECT {v} AS v) TO '$/t' (APPEND, BATCH 'b{v}')");
    for (format, query) in some_of([
        ("parquet", "SELECT sum(v) AS v FROM m"),
        ("parquet", "SELECT sum(v) AS v FROM nested"),
        ("parquet", "SELECT (SELECT sum(v) FROM rows_of_m()) AS v"),
        ("parquet", "SELECT sum(v) AS v FROM '$/*/*.parquet'"),
        ("parquet", "SELECT count * 2 - 1 AS v FROM (SUMMARIZE FROM '$/t')"),
        ("parquet", "SELECT count(*) * 2 - 1 AS v FROM read_blob('$/*/*.parquet')"),
        ("parquet", "SELECT count(*) * 2 - 1 AS v FROM files('$/t')"),
        ("delta", "SELECT sum(v) AS v FROM m"),
        ("delta", "SELECT sum(v) AS v FROM nested"),
        ("delta", "SELECT count(*) * 2 - 1 AS v FROM history('$/t')"),
    ]) {
        let dir = tempfile::tempdir().expect("dir");
        let (other, path) = (append(2), dir.path().to_path_buf());
        let engine = with_meanwhile(Engine::open().expect("an engine"), move || {
            let mut process = Command::new(env!("CARGO_BIN_EXE_swath"));
            process.args(["--no-cache", &other.replace('$', &path.to_string_lossy())]);
            assert!(process.output().expect("runs").status.success());
        });
        let script = format!(
            "COPY (SELECT 1 AS v) TO '$/t/' (FORMAT {format}, BATCH 'b1'); {views}; \
             COPY (SELECT meanwhile(v::BIGINT) AS v FROM ({query})) TO '$/t' (OVERWRITE); \
             {}; {}; FROM '$/t'",
            append(1),
            append(2)
        );
        assert_eq!(outcome(&engine, &script, dir.path()), "3", "{format}: {query}");
    }
}

#[test]
fn batch_names_are_kept_only_by_a_rewrite_of_the_same_directory() {
    for (source, expected) in [("t", "1"), ("t2", "1 5")] {
        let dir = tempfile::tempdir().expect("dir");
        let engine = Engine::open().expect("an engine");
        let append = "COPY (SELECT 1 AS v) TO '$/t' (APPEND, BATCH 'a')";
        outcome(&engine, &format!("{append}; COPY (SELECT 5 AS v) TO '$/t2/'"), dir.path());
        let script = format!(
            "CREATE MATERIALIZED VIEW m AS FROM '$/{source}'; COPY m TO '$/t' (OVERWRITE); \
             {append}; FROM '$/t' ORDER BY v"
        );
        assert_eq!(outcome(&engine, &script, dir.path()), expected);
    }
}

#[test]
fn the_rewrite_that_replaces_a_delete_keeps_the_partitions() {
    for format in ["csv", "jsonl"] {
        let dir = tempfile::tempdir().expect("dir");
        let engine = Engine::open().expect("an engine");
        let script = format!(
            "COPY (SELECT value AS v, value % 2 AS k, 'x' AS \"a b\" FROM range(3)) TO '$/t' \
             (FORMAT {format}, PARTITION_BY (k, \"a b\")); DELETE FROM '$/t' WHERE v = 0"
        );
        let error = outcome(&engine, &script, dir.path());
        let (_, rewrite) = error.split_once("rows to keep: ").expect("a hint");
        let script = format!(
            "{}; SELECT v FROM '$/t' WHERE filename LIKE '%/k=_/a%b=x/%.{format}' ORDER BY v",
            rewrite.lines().next().expect("a line").replace("...", "v > 0")
        );
        assert_eq!(outcome(&engine, &script, dir.path()), "1 2", "{error}");
    }
}

#[test]
fn a_column_list_creates_an_empty_directory() {
    let create = "CREATE TABLE '$/t/' (a INT, \"B c\" DATE)";
    let refused = "without a query";
    for (script, expected) in [
        (format!("{create}; SELECT count(*) FROM '$/t/'"), "0"),
        (
            format!(
                "{create}; INSERT INTO '$/t/' VALUES ('1', '2024-01-02'); SELECT typeof(a), \"B c\" FROM '$/t'"
            ),
            "INTEGER 2024-01-02",
        ),
        (format!("{create}; {create}"), "already exists"),
        (
            "CREATE TABLE '$/t/' (a INT NOT NULL); INSERT INTO '$/t/' VALUES (NULL)".into(),
            "its NOT NULL",
        ),
        ("CREATE TABLE IF NOT EXISTS '$/t/' (a INT)".into(), refused),
        ("CREATE TABLE '$/t' (a INT)".into(), refused),
        ("CREATE TABLE 't.csv.gz' (a INT)".into(), refused),
        ("CREATE TABLE 't' (a INT); INSERT INTO t VALUES (7); SELECT a * 11 FROM t".into(), "77"),
        ("CREATE TABLE \"t/\" (a INT); INSERT INTO \"t/\" VALUES (77); FROM \"t/\"".into(), "77"),
    ] {
        let found = run_in_dir(&[], &script);
        let is_error = expected.starts_with(char::is_lowercase);
        assert!(found == expected || is_error && found.contains(expected), "{script}: {found}");
    }
}

/// The warning from the last statement of a script about what it replaced, or an empty string.
pub(crate) fn replaced_note(engine: &Engine, script: &str) -> String {
    let answer = engine.query(script).unwrap_or_else(|error| panic!("{script}: {error}"));
    let notes = answer.notes().iter().filter(|note| note.kind == swath::NoteKind::Replaced);
    notes.map(|note| note.message.as_str()).collect()
}

#[test]
fn a_write_reports_the_rows_that_it_replaces() {
    let engine = Engine::open().expect("an engine");
    for format in ["parquet", "csv", "csv, COMPRESSION gzip", "jsonl", "arrow", "delta"] {
        let dir = tempfile::tempdir().expect("dir");
        let copy = |rows: &str, mode: &str| {
            let query = format!("SELECT value % 3 AS k, 'a\nb' AS s, value AS v FROM {rows}");
            let (path, options) =
                (dir.path().display(), format!("FORMAT {format}, PARTITION_BY (k)"));
            replaced_note(&engine, &format!("COPY ({query}) TO '{path}/t' ({options}, {mode})"))
        };
        for (rows, mode, expected) in [
            ("range(0, 30, 3)", "OVERWRITE", ""),
            ("range(1, 2)", "REPLACE_PARTITIONS", ""),
            ("range(3)", "APPEND", ""),
            ("range(1)", "REPLACE_PARTITIONS", "replaced 11 rows in 2 files with 1 row"),
            ("range(0)", "REPLACE_PARTITIONS", ""),
            ("range(2)", "OVERWRITE, BATCH 'b'", "replaced 4 rows in 4 files with 2 rows"),
            ("range(2)", "OVERWRITE, BATCH 'b'", ""),
        ] {
            assert_eq!(copy(rows, mode), expected, "{format}: {rows}, {mode}");
            fs::write(dir.path().join("t/_SUCCESS"), "done").expect("written");
        }
    }
}

#[test]
fn a_file_that_is_not_compressed_as_its_name_says_has_a_note() {
    let (dir, engine) = (tempfile::tempdir().expect("dir"), Engine::open().expect("an engine"));
    for (name, has_note) in [("a.csv.bz2", true), ("a.csv.gz", false), ("a.csv", false)] {
        let sql = format!("COPY (SELECT 1 AS a) TO '{}/{name}' (FORMAT csv)", dir.path().display());
        let notes = format!("{:?}", engine.query(&sql).expect("written").notes());
        assert_eq!(notes.contains("is not compressed"), has_note, "{name}: {notes}");
    }
}

#[test]
fn an_overwritten_file_is_reported_even_if_it_cannot_be_counted() {
    let (dir, engine) = (tempfile::tempdir().expect("dir"), Engine::open().expect("an engine"));
    fs::write(dir.path().join("damaged.parquet"), "PAR1").expect("written");
    let long = fs::File::create(dir.path().join("long.csv")).expect("created");
    long.set_len(65_000_000).expect("a sparse file");
    drop(long);
    for (name, options, expected) in [
        ("a.csv", "(OVERWRITE)", ""),
        ("a.csv", "(OVERWRITE)", "replaced 2 rows in 1 file with 2 rows"),
        ("a.csv", "", ""),
        ("damaged.parquet", "(OVERWRITE)", "the old rows were not counted"),
        ("long.csv", "(OVERWRITE)", "the old rows were not counted"),
    ] {
        let copy = format!("COPY (FROM range(2)) TO '{}/{name}' {options}", dir.path().display());
        let note = replaced_note(&engine, &copy);
        assert_eq!(note.rsplit("; ").next(), Some(expected), "{copy}");
    }
}

#[test]
fn partitions_can_be_sorted_by_columns_that_are_not_written() {
    let query = "SELECT i, i % 2 AS p FROM (SELECT i, -i AS x FROM range(6) t(i)) ORDER BY x";
    let copy = format!("COPY ({query}) TO '$' (FORMAT csv, PARTITION_BY (p))");
    let found = run_in_dir(&[], &format!("{copy}; INSERT INTO '$' {query}; SELECT i FROM '$'"));
    assert_eq!(found, "4 2 0 4 2 0 5 3 1 5 3 1");
    let first = copy.replacen("SELECT", "SELECT DISTINCT ON (x)", 1);
    assert_eq!(run_in_dir(&[], &format!("{first}; SELECT i FROM '$'")), "4 2 0 5 3 1");
}

#[test]
fn an_arrow_file_takes_batches_with_different_dictionaries() {
    let rows = "SELECT arrow_cast((x // 5000)::VARCHAR, 'Dictionary(Int32, Utf8)') AS a FROM range(20000) t(x)";
    assert_eq!(
        run_in_dir(
            &[],
            &format!("COPY ({rows}) TO '$/a.arrow'; SELECT count(DISTINCT a) FROM '$'")
        ),
        "4"
    );
}

#[test]
fn a_write_that_is_canceled_while_it_waits_for_the_lock_is_never_published() {
    let dir = tempfile::tempdir().expect("dir");
    let (free, directory) = (Engine::open().expect("an engine"), dir.path());
    outcome(
        &free,
        "COPY (SELECT 1 AS v, 1 AS k) TO '$/t' (PARTITION_BY (k)); INSERT INTO '$/t' VALUES (2, 1)",
        directory,
    );
    for sql in some_of([
        "INSERT INTO '$/t' VALUES (4, 1)",
        "INSERT INTO '$/t/k=1' VALUES (4)",
        "COPY (SELECT 4 AS v) TO '$/t' (OVERWRITE)",
    ]) {
        let lock = fs::File::open(directory.join("t/.swath/lock")).expect("there");
        lock.lock().expect("held");
        let with_timeout =
            Engine::builder().timeout(Duration::from_secs(1)).build().expect("an engine");
        assert!(outcome(&with_timeout, sql, directory).contains("timed out"), "{sql}");
        drop(lock);
        // It waits for its threads.
        drop(with_timeout);
        assert_eq!(outcome(&free, "SELECT sum(v) FROM '$/t'", directory), "3", "{sql}");
    }
}

/// The cancellation arrives so late that it races with the commit.
#[test]
fn a_statement_takes_effect_if_and_only_if_it_reports_success() {
    for (sql, table) in [
        ("INSERT INTO '$/t' SELECT meanwhile(2)", "'$/t'"),
        ("COPY (SELECT meanwhile(3) AS v) TO '$/t/part-00000.parquet'", "'$/t'"),
        ("INSERT INTO t SELECT meanwhile(2)", "t"),
        ("UPDATE t SET v = meanwhile(3)", "t"),
        ("CREATE OR REPLACE TABLE t AS SELECT meanwhile(3) AS v", "t"),
    ] {
        for round in some_of(0..12) {
            let (dir, handle) = (tempfile::tempdir().expect("dir"), swath::Handle::default());
            let stopping = handle.clone();
            let engine = with_meanwhile(Engine::open().expect("an engine"), move || {
                let stopping = stopping.clone();
                std::thread::spawn(move || {
                    std::thread::sleep(Duration::from_micros(round * round * 100));
                    stopping.cancel();
                });
            });
            outcome(&engine, "CREATE TABLE t AS SELECT 1 AS v; COPY t TO '$/t/'", dir.path());
            let sql = sql.replace('$', &dir.path().to_string_lossy());
            let answer =
                engine.default_session().query_stream(&sql, &swath::Params::new(), &handle);
            let done = answer
                .and_then(swath::AnswerStream::collect_all)
                .map(drop)
                .map_err(|error| error.kind());
            let sum = outcome(&engine, &format!("SELECT sum(v) FROM {table}"), dir.path());
            assert!(
                matches!(
                    (done, &sum[..]),
                    (Ok(()), "3") | (Err(swath::ErrorKind::Interrupted), "1")
                ),
                "{sql}: {done:?}, {sum}"
            );
        }
    }
}

#[test]
fn a_table_is_kept_if_its_replacement_fails() {
    let engine = Engine::builder().timeout(Duration::from_secs(3)).build().expect("an engine");
    let run = |sql: &str| outcome(&engine, sql, Path::new("testdata/sales"));
    run("CREATE TABLE t AS SELECT 'x' AS v; SET swath.max_scan_bytes = '1kB'");
    for (sql, expected) in [
        ("CREATE OR REPLACE TABLE t AS SELECT 1 // value FROM range(3)", "zero"),
        (
            "CREATE OR REPLACE TABLE t AS SELECT sum(value % 7) FROM range(1000000000000)",
            "timed out",
        ),
        ("CREATE OR REPLACE TABLE t AS FROM '$'", "exceeds the limit"),
        ("SELECT * INTO u FROM '$'", "exceeds the limit"),
        ("ALTER TABLE t ALTER v TYPE INT", "'x'"),
    ] {
        let found = run(sql);
        assert!(found.contains(expected), "{sql}: {found}");
        assert_eq!(run("FROM t"), "x", "{sql}");
    }
}

#[test]
fn no_write_option_is_silently_ignored() {
    let copy = |rest: &str| format!("COPY (SELECT [1] AS v, 2 AS \".k\") TO {rest}");
    for (script, expected) in [
        (copy("'$/a.parquet' (BLOOM_FILTER (w))"), "bloom filter column `w` does not exist"),
        (copy("'$/a.csv' (APPEND)"), "cannot append to the file"),
        (copy("'$' (APPEND, BATCH)"), "BATCH requires a name"),
        (copy("'$' (PARTITION_BY (\".k\"))"), "would not recognize"),
        (format!("COPY (SELECT 1 AS v) TO '$'; {}", copy("'$' (APPEND)")), "no type holds both"),
        (
            "CREATE TABLE '$/t/' PARTITION BY (k) AS SELECT 1 AS k, 2 AS v".into(),
            "PARTITION BY is not supported",
        ),
    ] {
        let found = run_in_dir(&[], &script);
        assert!(found.contains(expected), "{script}: {found}");
    }
}

#[test]
fn wide_rows_do_not_make_oversized_files_or_row_groups() {
    let dir = tempfile::tempdir().expect("dir");
    let engine =
        Engine::builder().memory("40MB").and_then(swath::EngineBuilder::build).expect("an engine");
    let copy =
        "COPY (SELECT x AS \"Id\", [x] AS l, repeat('x', 600) || x AS t FROM range(20000) t(x))";
    let script = format!(
        "{copy} TO '$/t' (FORMAT csv, FILE_SIZE_BYTES '1MB');
         {copy} TO '$/a.parquet' (COMPRESSION none, BLOOM_FILTER 'id, l', STATISTICS false)"
    );
    assert_eq!(outcome(&engine, &script, dir.path()), "20000");
    let longest = files(&dir.path().join("t")).values().map(Vec::len).max();
    assert!(longest.is_some_and(|len| len < 1_200_000), "{longest:?}");
    let file = fs::File::open(dir.path().join("a.parquet")).expect("there");
    let footer = parquet::file::metadata::ParquetMetaDataReader::new()
        .parse_and_finish(&file)
        .expect("Parquet");
    assert!(footer.num_row_groups() > 1);
    let columns = footer.row_group(0).columns().iter();
    let has: Vec<_> = columns
        .map(|column| (column.bloom_filter_offset().is_some(), column.statistics().is_some()))
        .collect();
    assert_eq!(has, [(true, false), (true, false), (false, false)]);
}

#[test]
fn partitions_that_are_read_as_one_are_reported() {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().display();
    let sql = format!(
        "COPY (FROM (VALUES ('01', 1), ('1', 2)) t(m, v)) TO '{path}' (FORMAT csv, PARTITION_BY (m)); FROM '{path}'"
    );
    let answer = Engine::open().and_then(|engine| engine.query(&sql)).expect("answers");
    assert!(format!("{:?}", answer.notes()).contains("m=01 and m=1"), "{:?}", answer.notes());
}

#[test]
fn partition_names_escape_only_what_hive_escapes() {
    let dir = tempfile::tempdir().expect("dir");
    let engine = Engine::open().expect("an engine");
    // Percent-encoded, this is too long for a file name.
    let long = "東".repeat(40);
    let values = format!("('München', 1), ('{long}', 2), ('../ü%' || chr(10) || chr(133), 4)");
    let script = format!(
        "COPY (FROM (VALUES {values}) t(k, v)) TO '$' (PARTITION_BY (k)); \
         SELECT count(*) FROM '$' JOIN (VALUES {values}) t(k, v) USING (k, v)"
    );
    assert_eq!(outcome(&engine, &script, dir.path()), "3");
    for name in ["München", long.as_str(), "..%2Fü%25%0A%C2%85"] {
        assert!(dir.path().join(format!("k={name}")).is_dir(), "{name}");
    }
}

#[test]
fn percent_encoded_partitions_are_written_to_and_not_duplicated() {
    let copy = |options: &str| {
        format!(
            "COPY (SELECT 2 AS v, 'Zürich' AS k, 'é' AS m) TO '$' (PARTITION_BY (k, m), {options})"
        )
    };
    for (write, expected) in [
        (copy("APPEND"), "3"),
        (copy("REPLACE_PARTITIONS"), "2"),
        ("INSERT INTO '$' VALUES (2, 'Zürich', 'é')".to_string(), "3"),
    ] {
        let dir = tempfile::tempdir().expect("dir");
        let partition = dir.path().join("k=Z%C3%BCrich/m=%C3%A9");
        fs::create_dir_all(&partition).expect("created");
        fs::write(partition.join("a.csv"), "v\n1\n").expect("written");
        let script = format!("{write}; SELECT sum(v) FROM '$' WHERE k = 'Zürich'");
        assert_eq!(outcome(&Engine::open().expect("an engine"), &script, dir.path()), expected);
        assert_eq!(files(dir.path()), files(&partition), "{write}");
    }
}

#[test]
fn timestamps_have_a_parquet_type_and_keep_their_digits() {
    let dir = tempfile::tempdir().expect("dir");
    let engine = Engine::open().expect("an engine");
    let query = "SELECT s, [s] AS l, {'a': s} AS r, \
         '2024-01-01 00:00:00.123456789+00'::TIMESTAMPTZ AS n \
         FROM (SELECT '2024-01-01 10:00:01'::TIMESTAMP_S AS s)";
    let script = format!("COPY ({query}) TO '$/a.parquet'; FROM '$/a.parquet'");
    assert_eq!(outcome(&engine, &script, dir.path()), outcome(&engine, query, dir.path()));
    let file = fs::File::open(dir.path().join("a.parquet")).expect("there");
    let footer = parquet::file::metadata::ParquetMetaDataReader::new()
        .parse_and_finish(&file)
        .expect("Parquet");
    let leaves = footer.file_metadata().schema_descr().columns();
    assert_eq!(leaves.len(), 4);
    for leaf in leaves {
        assert!(leaf.logical_type_ref().is_some(), "{}", leaf.path());
    }
}

#[test]
fn timestamp_differences_in_parquet_get_a_note() {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join("a.parquet").display().to_string();
    for (column, has_note) in [("x", true), ("[x]", true), ("date_part('epoch', x)", false)] {
        let sql = format!(
            "COPY (SELECT {column} AS d FROM \
             (SELECT TIMESTAMP '2024-01-02' - TIMESTAMP '2024-01-01' AS x)) TO '{path}'"
        );
        let answer = Engine::open().and_then(|engine| engine.query(&sql)).expect("copies");
        assert_eq!(format!("{:?}", answer.notes()).contains("as integers"), has_note, "{column}");
    }
}

#[test]
fn overwrite_or_ignore_replaces_only_its_own_files() {
    let others = [
        "old.csv",
        "notes.txt",
        "part-0.csv",
        "part-00000.old.csv",
        "part-00000.tsv",
        "saved/part-00000.csv",
    ];
    for (options, below) in
        [("", ""), (", FILE_SIZE_BYTES '1MB'", ""), (", PARTITION_BY (k)", "k=1")]
    {
        let dir = tempfile::tempdir().expect("dir");
        let target = dir.path().join("out");
        let session = Engine::open().expect("opens").session();
        let copy = format!(
            "COPY (SELECT 1 AS k, 2 AS n) TO '{}/' (FORMAT csv, OVERWRITE_OR_IGNORE{options})",
            target.display()
        );
        let (copy, written) = (copy.as_str(), target.join(below));
        rows(copy);
        fs::create_dir(written.join("saved")).expect("created");
        for name in others {
            fs::write(written.join(name), "n\n1\n").expect("written");
        }
        for statements in [vec![copy], vec![copy], vec!["BEGIN", copy, copy, "COMMIT"]] {
            for sql in statements {
                session.query(sql).expect(sql);
            }
            assert!(others.iter().all(|name| written.join(name).exists()), "{copy}");
            assert_eq!(files(&target).len(), others.len() + 1, "{copy}");
        }
    }
}

#[test]
fn overwrite_or_ignore_replaces_a_single_file() {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().display();
    for (n, name) in [(1, "a"), (2, "b"), (4, "b")] {
        rows(&format!("COPY (SELECT {n} AS n) TO '{path}/{name}.csv' (OVERWRITE_OR_IGNORE)"));
    }
    assert_eq!(number(&format!("SELECT sum(n) FROM '{path}'")), 5);
}

#[test]
fn overwrite_or_ignore_refuses_a_file_that_it_can_neither_replace_nor_keep() {
    for (name, query) in [
        ("data_0.csv", "SELECT 2 AS n"),
        ("part-00000.compacted-1-0.csv", "SELECT 2 AS n"),
        ("k=1/part-00000.csv", "SELECT 2 AS n"),
        ("old.csv", "FROM '@'"),
    ] {
        let dir = tempfile::tempdir().expect("dir");
        let file = dir.path().join(name);
        fs::create_dir_all(file.parent().expect("a parent")).expect("created");
        fs::write(file, "n\n1\n").expect("written");
        let before = files(dir.path());
        let copy = format!("COPY ({query}) TO '@' (FORMAT csv, OVERWRITE_OR_IGNORE)");
        let error =
            try_query(&copy.replace('@', &dir.path().display().to_string())).expect_err(name);
        assert!(error.contains("neither replace nor keep"), "{error}");
        assert_eq!(files(dir.path()), before, "{name}");
    }
}
