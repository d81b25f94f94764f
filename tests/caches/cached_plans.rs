//! Cached aggregates and materialized views run swath's operators, and EXPLAIN marks the
//! exceptions.

use std::fs::File;

use swath::Engine;
use tempfile::TempDir;

use super::reuse::{rows, settle};

/// Parquet files, written as `@` in statements, and a small table `d`.
struct Fixture {
    fast: Engine,
    plain: Engine,
    dir: TempDir,
}

impl Fixture {
    fn new() -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        std::fs::create_dir(dir.path().join("t")).expect("created");
        let [fast, plain] = [false, true].map(|is_plain| {
            let cache = dir.path().join(format!("cache_{is_plain}"));
            let builder = Engine::builder().threads(2).plain_plans(is_plain).reuse(cache);
            let engine = builder.build().expect("an engine");
            let small =
                "CREATE TABLE d AS SELECT i AS k, 'name ' || i % 2 AS name FROM range(5) r(i)";
            engine.query(small).expect("created");
            engine
        });
        let fixture = Fixture { fast, plain, dir };
        (0..4).for_each(|number| fixture.write(number, "snappy"));
        fixture
    }

    fn write(&self, number: usize, codec: &str) {
        let path = self.dir.path().join(format!("t/{number}.parquet"));
        let copy = format!(
            "COPY (SELECT nullif(i % 7, 6) AS k, i + {number} AS n, 's' || i % 3 AS s FROM range(6000) r(i)) \
             TO '{}' (COMPRESSION {codec}, ROW_GROUP_SIZE 2048)",
            path.display()
        );
        self.fast.query(&copy).expect("written");
        let file = File::options().write(true).open(&path).expect("opened");
        file.set_modified(std::time::UNIX_EPOCH).expect("dated");
        settle();
    }

    fn expand(&self, sql: &str) -> String {
        sql.replace('@', &format!("'{}/t'", self.dir.path().display()))
    }

    fn run(&self, sql: &str) -> String {
        let answer = self.fast.query(&self.expand(sql));
        answer.unwrap_or_else(|error| panic!("{sql}: {error}")).to_string()
    }

    /// Compares `sql` with the plain plan of `oracle`. Returns the number of files that were
    /// reused.
    fn check(&self, sql: &str, oracle: &str) -> u64 {
        let (found, reused) = rows(self.fast.default_session(), &self.expand(sql));
        assert_eq!(found, rows(self.plain.default_session(), &self.expand(oracle)).0, "{oracle}");
        reused
    }

    /// Checks each query as a view, before and after a file is added. Its plan must contain
    /// `common` and the string that comes with it.
    fn check_views(&self, common: &str, cases: &[(&str, &str)]) {
        for (idx, (query, _)) in cases.iter().enumerate() {
            self.run(&format!("CREATE MATERIALIZED VIEW v{idx} AS {query}"));
            self.check(&format!("FROM v{idx}"), query);
        }
        self.write(4, "snappy");
        for (idx, (query, part)) in cases.iter().enumerate() {
            let plan = self.run(&format!("EXPLAIN FROM v{idx}"));
            assert!(plan.contains(common) && plan.contains(part), "{plan}");
            assert_eq!(plan.matches("Scan parquet").count(), 1, "{plan}");
            assert!(!plan.contains("[fallback"), "{plan}");
            self.check(&format!("FROM v{idx}"), query);
        }
    }
}

#[test]
fn cached_aggregates_use_the_custom_scan_except_in_plain_plans() {
    let fixture = Fixture::new();
    for sql in [
        "SELECT s, sum(n), avg(k) FROM @ WHERE k > 2 GROUP BY s",
        "SELECT sum(n * 2), max(s) FROM @ WHERE s <> 's1'",
        "SELECT k, count(*) FROM @ WHERE n > 3000 GROUP BY k",
    ] {
        for (engine, is_plain) in [(&fixture.fast, false), (&fixture.plain, true)] {
            let plan = engine.query(&fixture.expand(&format!("EXPLAIN {sql}")));
            let plan = plan.expect("a plan").to_string();
            let (_, fragment) = plan.split_once("Aggregate cache").expect("it is cached");
            assert!(fragment.contains("Scan parquet"), "{plan}");
            assert_eq!(fragment.contains("[fallback"), is_plain, "{plan}");
        }
        assert_eq!([fixture.check(sql, sql), fixture.check(sql, sql)], [0, 4], "{sql}");
    }
}

#[test]
fn incremental_views_use_the_custom_joins() {
    let cases = [
        ("SELECT name, sum(n) FROM @ JOIN d USING (k) GROUP BY 1", "Hash join"),
        ("SELECT name, sum(n) FROM @ LEFT JOIN d USING (k) GROUP BY 1", "Hash join"),
        ("SELECT sum(n) FROM @ WHERE k NOT IN (SELECT k FROM d)", "Hash join"),
        (
            "SELECT name, sum(n) FROM @ t JOIN d ON t.k = d.k AND n > d.k * 900 GROUP BY 1",
            " join (",
        ),
    ];
    Fixture::new().check_views("is maintained incrementally", &cases);
}

#[test]
fn views_that_cannot_be_incremental_share_subplans() {
    let twice = "SELECT a.s, a.m + b.m AS m FROM (SELECT s, median(n) AS m FROM @ t GROUP BY s) a \
                 JOIN (SELECT s, median(n) AS m FROM @ t GROUP BY s) b USING (s)";
    let cases = [
        ("SELECT s, k, sum(n) FROM @ GROUP BY ROLLUP (s, k)", "because it has grouping sets"),
        (twice, "needs the values of all files"),
    ];
    Fixture::new().check_views("is recomputed", &cases);
}

#[test]
fn files_that_the_custom_scan_cannot_read_are_marked() {
    let fixture = Fixture::new();
    fixture.write(4, "brotli");
    let sql = "SELECT s, sum(n) FROM @ WHERE k > 2 GROUP BY s";
    for reuse in ["on", "off"] {
        fixture.run(&format!("SET swath.reuse = {reuse}"));
        let plan = fixture.run(&format!("EXPLAIN {sql}"));
        assert!(plan.contains("[fallback for 1 file]"), "{plan}");
        fixture.check(sql, sql);
    }
}
