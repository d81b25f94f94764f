//! Rows keep their order from every source to everything that depends on it, with several tasks.

use swath::{Engine, EngineBuilder, Session};
use tempfile::TempDir;

use crate::rounds::some_of;
use crate::slt::rows;
use crate::support::with_slashes;

const SETUP: &str = "
    SET swath.single_task_bytes = 0;
    SET datafusion.optimizer.repartition_file_min_size = 0;
    CREATE TABLE stored AS SELECT i FROM range(1, 11) r(i);
    INSERT INTO stored FROM range(11, 2001);
    CREATE VIEW keyed AS SELECT i, i // 250 AS k FROM range(1, 2001) r(i);
    COPY (FROM keyed) TO '@/one.parquet' (ROW_GROUP_SIZE 100);
    COPY (FROM keyed) TO '@/one.csv.gz';
    COPY (FROM keyed) TO '@/csv' (FORMAT csv, PARTITION_BY k);
    COPY (FROM keyed) TO '@/json' (FORMAT json, PARTITION_BY k);
    COPY (FROM keyed) TO '@/parquet' (FORMAT parquet, PARTITION_BY k)";

/// In each, `i` counts from 1 to 2000.
const SOURCES: &[&str] = &[
    "'@/one.parquet'",
    "'@/one.csv.gz'",
    "'@/csv'",
    "'@/json'",
    "'@/parquet'",
    "stored",
    "(SELECT j // 2 AS i FROM range(1, 4001) r(j) WHERE j % 2 = 0)",
    "(SELECT unnest([i * 2 - 1, i * 2]) AS i FROM '@/csv' WHERE i <= (SELECT max(i) // 2 FROM stored))",
    "(SELECT i FROM '@/csv' WHERE i <= 900 UNION ALL SELECT i FROM '@/parquet' WHERE i > 900)",
    "(SELECT 2001 - i AS i FROM '@/csv' ORDER BY 1)",
    "((SELECT 901 - i AS i FROM '@/csv' WHERE i <= 900 ORDER BY 1)
        UNION ALL (SELECT 2901 - i FROM '@/csv' WHERE i > 900 ORDER BY 1))",
    "(WITH c AS MATERIALIZED (SELECT i FROM '@/csv') FROM c WHERE i < 9 UNION ALL FROM c WHERE i >= 9)",
];

/// Each is true if `source` is in order.
const EVERYWHERE: &[&str] = &[
    "SELECT count(*) = 2000 FROM (SELECT i, row_number() OVER () AS n FROM source) WHERE n = i",
    "SELECT count(*) = 1997 FROM (SELECT i - lag(i) OVER (PARTITION BY i % 3) AS d FROM source) WHERE d = 3",
    "SELECT bool_and(n = i) FROM (SELECT i, count(*) OVER (ROWS UNBOUNDED PRECEDING) AS n FROM source)
        JOIN '@/parquet' USING (i)",
    "SELECT bool_and(i = j) FROM source POSITIONAL JOIN range(1, 2001) r(j)",
    "SELECT min(i) = 1501 FROM (FROM source OFFSET 1500)",
];
const LOCAL: &[&str] = &[
    "SELECT max(i) = 1400 FROM (FROM source WHERE i % 2 = 0 LIMIT 700)",
    "SELECT bool_and(a = i - 3 AND b = i - 5)
        FROM (SELECT i, lag(i) OVER (PARTITION BY i % 3) AS a, lag(i) OVER (PARTITION BY i % 5) AS b FROM source)",
    "SELECT list(i) = range(1, 2001) FROM source",
    "CREATE OR REPLACE TABLE copied AS SELECT i FROM source; SELECT list(i) = range(1, 2001) FROM copied",
    "COPY (SELECT i, count(*) OVER () FROM source) TO '@/copied.csv';
        SELECT bool_and(i = ordinality) FROM read_csv('@/copied.csv') WITH ORDINALITY",
];

struct Fixture {
    session: Session,
    directory: TempDir,
}

impl Fixture {
    fn new(builder: EngineBuilder) -> Self {
        let session = builder.threads(3).batch_rows(64).build().expect("an engine").session();
        let fixture = Fixture { session, directory: tempfile::tempdir().expect("a directory") };
        fixture.run(SETUP);
        fixture
    }

    fn run(&self, sql: &str) -> Vec<String> {
        let sql = sql.replace('@', &with_slashes(self.directory.path()));
        rows(&self.session.query(&sql).unwrap_or_else(|error| panic!("{sql}: {error}"))).concat()
    }

    fn check(&self, sources: &[&str], queries: &[&str]) {
        let in_order: Vec<String> = (1..=2000).map(|i: i32| i.to_string()).collect();
        for source in sources {
            assert!(self.run(&format!("SELECT i FROM {source}")) == in_order, "{source}");
            for sql in some_of(queries.iter().map(|sql| sql.replace("source", source))) {
                assert_eq!(self.run(&sql), ["true"], "{sql}");
            }
        }
    }
}

#[test]
fn every_source_keeps_its_order_for_every_use() {
    Fixture::new(Engine::builder()).check(SOURCES, &[EVERYWHERE, LOCAL].concat());
}

#[test]
fn a_cluster_keeps_the_order_for_windows_offsets_and_results() {
    let builder = crate::cluster::statements::on_cluster(Engine::builder());
    let sources = [SOURCES[0], SOURCES[2], SOURCES[8]];
    let fixture = Fixture::new(builder.expect("an address"));
    fixture.check(&sources, EVERYWHERE);
    let gathered = ["(FROM '@/csv' LIMIT 200000)", "(FROM '@/csv' QUALIFY count(*) OVER () > 0)"];
    fixture.check(&gathered, &[]);
}

#[test]
fn rows_are_put_in_order_only_where_it_is_needed() {
    let fixture = Fixture::new(Engine::builder());
    for (is_preserved, query, is_ordered) in [
        (true, "FROM '@/csv'", true),
        (false, "FROM '@/csv'", false),
        (false, "SELECT i, row_number() OVER () FROM '@/csv'", true),
        (false, "SELECT i, sum(i) OVER () FROM '@/csv'", false),
        (true, "SELECT sum(i) FROM '@/csv'", false),
        (true, "FROM '@/csv' ORDER BY i", false),
        (true, "SELECT row_number() OVER (ORDER BY i) FROM '@/csv'", false),
        (true, "FROM '@/csv' EXCEPT ALL FROM '@/json'", false),
    ] {
        let sql = format!("SET preserve_insertion_order = {is_preserved}; EXPLAIN {query}");
        let plan = fixture.run(&sql).join("\n");
        assert_eq!(plan.contains("Gather in order"), is_ordered, "{sql}\n{plan}");
        assert!(plan.contains("in 3 tasks"), "{sql}\n{plan}");
    }
}

#[test]
fn rows_beyond_the_memory_limit_wait_for_their_turn() {
    let sql = "SET memory_limit = '16MB';
        SELECT count(*) FROM (
            SELECT i, wide, row_number() OVER () AS n FROM (SELECT i, repeat('x', 20000 + i) AS wide FROM '@/csv'))
        WHERE octet_length(wide) = 20000 + n";
    assert_eq!(Fixture::new(Engine::builder()).run(sql), ["2000"]);
}
