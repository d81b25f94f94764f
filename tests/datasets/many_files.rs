//! Scans of many files: bundles, pruning when columns drift, and keys that the files store too.

use swath::Engine;

use crate::rounds::some_of;
use crate::slt::rows;
use crate::support::with_slashes;

/// Runs statements in which `$d` stands for one directory.
struct Scratch {
    engine: Engine,
    dir: tempfile::TempDir,
}

impl Scratch {
    fn new() -> Self {
        let engine = Engine::builder().threads(3).build().expect("an engine");
        Scratch { engine, dir: tempfile::tempdir().expect("a directory") }
    }

    fn run(&self, sql: &str) -> swath::Answer {
        let sql = sql.replace("$d", &with_slashes(self.dir.path()));
        self.engine.query(&sql).unwrap_or_else(|error| panic!("{sql}: {error}"))
    }

    fn text(&self, sql: &str) -> String {
        format!("{:?}", rows(&self.run(sql)))
    }
}

#[test]
fn bundled_files_give_the_rows_of_their_table() {
    let it = Scratch::new();
    it.run("SET datafusion.optimizer.repartition_file_min_size = 1");
    it.run(
        "CREATE TABLE t AS SELECT range AS id, range % 7 AS n, repeat(md5(range::VARCHAR), 16) AS s,
         range // 2 AS k FROM range(2200)",
    );
    for (name, format) in [("parquet", "parquet, COMPRESSION uncompressed"), ("csv", "csv")] {
        it.run(&format!("COPY t TO '$d/{name}' (FORMAT {format}, PARTITION_BY (k))"));
        for sql in some_of([
            "SELECT count(*), min(id), max(k) FROM $t",
            "SELECT count(*), sum(id) FROM $t WHERE n > 1 OR k = 700",
            "SELECT k, sum(id) FROM $t GROUP BY k ORDER BY k",
            "FROM $t ORDER BY n DESC, id % 1000 DESC, id LIMIT 9",
            "SELECT id FROM $t ORDER BY id DESC LIMIT 3",
            "SELECT sum(k) FROM $t JOIN range(1900, 1990, 7) ON id = range",
        ]) {
            let found = it.text(&sql.replace("$t", &format!("'$d/{name}'")));
            assert_eq!(found, it.text(&sql.replace("$t", "t")), "{name}: {sql}");
        }
        let plan = it.text(&format!("EXPLAIN SELECT sum(n) FROM '$d/{name}'"));
        assert!(plan.contains("1,100 of 1,100 files"), "{plan}");
    }
}

#[test]
fn a_column_that_drifts_leaves_pruning_on() {
    // The old column, the new one, and a filter that only the new file passes.
    for (old, new, filter) in [
        ("1::INTEGER AS v", "9::BIGINT", "v > 5"),
        ("1::INTEGER AS v", "9.5::DOUBLE", "id > 5"),
        ("1.5::DECIMAL(4,1) AS v", "9.25::DECIMAL(20,2)", "v > 5"),
        ("DATE '2020-01-01' AS v", "TIMESTAMP '2024-01-01 10:00:00'", "v > '2022-01-01'"),
        ("1 AS other", "9", "v > 5"),
        ("1 AS other", "'x'", "v IS NOT NULL"),
        ("1 AS v", "'x'", "id > 5"),
        ("1 AS \"V\"", "9", "id > 5"),
    ] {
        let it = Scratch::new();
        it.run(&format!("COPY (SELECT 1 AS id, {old}) TO '$d/old.parquet'"));
        it.run(&format!("COPY (SELECT 9 AS id, {new} AS v) TO '$d/new.parquet'"));
        let plan = it.text(&format!("EXPLAIN SELECT id, v FROM '$d' WHERE {filter}"));
        assert!(plan.contains("1 of 2 files"), "{old}, {filter}: {plan}");
        it.run("CREATE TABLE t AS FROM '$d'");
        for filter in some_of([filter, &format!("NOT ({filter})"), "v IS NULL", "true"]) {
            let v = if new == "'x'" { "v::VARCHAR" } else { "v" };
            let sql =
                format!("SELECT count(*), count(v), min({v}), max({v}) FROM $t WHERE {filter}");
            assert_eq!(
                it.text(&sql.replace("$t", "'$d'")),
                it.text(&sql.replace("$t", "t")),
                "{old}: {sql}"
            );
        }
    }
}

#[test]
fn a_stored_key_warns_only_if_it_hides_other_values() {
    for format in some_of(["parquet", "csv", "json"]) {
        for (key, values, differs) in [
            ("7", "(7), (7), (NULL)", false),
            ("7", "(7), (8)", true),
            ("7", "(8)", true),
            ("a", "('a')", false),
            ("a", "('a'), ('A')", true),
            ("1.5", "(1.5::DOUBLE)", false),
            ("2024-01-01", "(DATE '2024-01-01')", false),
            ("2024-01-01", "(TIMESTAMP '2024-01-01 10:00:00')", true),
            ("__HIVE_DEFAULT_PARTITION__", "(7)", true),
        ] {
            let it = Scratch::new();
            std::fs::create_dir(it.dir.path().join(format!("k={key}"))).expect("created");
            let query = format!("SELECT 1 AS n, k FROM (VALUES {values}) v(k)");
            it.run(&format!("COPY ({query}) TO '$d/k={key}/a.{format}'"));
            let warns = |sql| format!("{:?}", it.run(sql).notes()).contains("differs from the");
            assert_eq!(warns("FROM '$d'"), differs, "{format}: {key} and {values}");
            assert!(!warns("SELECT sum(n) FROM '$d'"));
        }
    }
}

#[test]
fn the_parts_of_a_huge_row_group_have_each_row_once() {
    let it = Scratch::new();
    it.run("SET datafusion.optimizer.repartition_file_min_size = 1");
    it.run("COPY (FROM range(800_001)) TO '$d/a.parquet' (ROW_GROUP_SIZE 1000000)");
    let sql = "SELECT count(*), sum(range) FROM $t WHERE range % 3 > 0";
    assert_eq!(it.text(&sql.replace("$t", "'$d'")), it.text(&sql.replace("$t", "range(800_001)")));
}
