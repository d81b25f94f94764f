//! Listing of object stores: which requests a statement makes, and that skipping some of them does
//! not change its result.

use std::fs;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use swath::{Answer, Engine, ErrorCode};

use super::objects::intercepted;
use crate::rounds::some_of;
use crate::slt::rows;

/// A bucket on a dedicated server, which records its requests.
struct Bucket {
    engine: Engine,
    root: tempfile::TempDir,
    requests: Arc<Mutex<Vec<String>>>,
}

impl Bucket {
    /// A bucket whose server responds with 403 to the requests that start with `refused`.
    fn refusing(refused: Option<&'static str>) -> Self {
        let requests = Arc::new(Mutex::new(Vec::new()));
        let log = Arc::clone(&requests);
        let (engine, root) = intercepted(move |request, _| {
            log.lock().expect("a log").push(request.replace("%2F", "/").replace("%3D", "="));
            refused.filter(|start| request.starts_with(start)).map(|_| 403)
        });
        Bucket { engine, root, requests }
    }

    /// 360 CSV files of two rows in `t/year=2021..2025/month=01..12/day=01..06`.
    fn with_days() -> Self {
        let bucket = Bucket::refusing(None);
        for idx in 0..360 {
            let (year, month, day) = (2021 + idx / 72, idx / 6 % 12 + 1, idx % 6 + 1);
            let key = format!("t/year={year}/month={month:02}/day={day:02}/a.csv");
            bucket.put(&key, format!("id\n{}\n{}\n", 2 * idx, 2 * idx + 1).as_bytes());
        }
        bucket
    }

    fn path(&self, key: &str) -> PathBuf {
        self.root.path().join("test").join(key)
    }

    fn put(&self, key: &str, bytes: &[u8]) {
        let path = self.path(key);
        fs::create_dir_all(path.parent().expect("a parent")).expect("created");
        fs::write(path, bytes).expect("written");
    }

    /// Runs a statement in which `@` represents the bucket.
    fn query(&self, sql: &str) -> swath::Result<Answer> {
        self.requests.lock().expect("a log").clear();
        self.engine.query(&sql.replace('@', "s3://test/"))
    }

    fn query_locally(&self, sql: &str) -> Answer {
        let local = sql.replace('@', self.path("").to_str().expect("a path"));
        Engine::open().expect("an engine").query(&local).expect("a local result")
    }

    /// Checks that a query gives the same result as on a local disk, and repeats no listing.
    fn check(&self, sql: &str) {
        let (remote, local) = (self.query(sql).expect("a result"), self.query_locally(sql));
        assert_eq!(rows(&remote), rows(&local), "{sql}");
        assert_eq!(remote.schema(), local.schema(), "{sql}");
        let mut listings = self.requests_with("list-type");
        listings.sort();
        assert!(listings.windows(2).all(|pair| pair[0] != pair[1]), "{sql}: {listings:#?}");
    }

    fn requests_with(&self, text: &str) -> Vec<String> {
        let requests = self.requests.lock().expect("a log");
        requests.iter().filter(|request| request.contains(text)).cloned().collect()
    }

    /// The prefixes in `t/` that the last statement listed recursively.
    fn recursive_listings(&self) -> Vec<String> {
        let requests = self.requests_with("prefix=t/").into_iter();
        let prefix = |request: String| {
            Some(request.split(['?', '&']).find_map(|one| one.strip_prefix("prefix="))?.to_string())
        };
        let is_of_data =
            |request: &String| !["_delta_log", "metadata"].iter().any(|log| request.contains(log));
        let recursive = requests.filter(|request| !request.contains("delimiter"));
        recursive.filter(is_of_data).filter_map(prefix).collect()
    }
}

#[test]
fn path_keys_prune_the_listing() {
    let bucket = Bucket::refusing(None);
    for idx in 0..300 {
        bucket.put(
            &format!("t/{}/{}.csv", 2020 + idx / 50, idx % 50),
            format!("id\n{idx}\n").as_bytes(),
        );
    }
    bucket.check("FROM read_csv('@t', path_keys => '{year}/{n}.csv') WHERE year = 2022 AND n = 7");
    let is_listed = |year| !bucket.requests_with(&format!("prefix=t/{year}/")).is_empty();
    assert_eq!([2021, 2022, 2023].map(is_listed), [false, true, false]);
}

#[test]
fn uncommitted_parts_are_reported() {
    let bucket = Bucket::refusing(None);
    bucket.put("t/_started_1", b"");
    bucket.put("t/part-0-tid-1-a.csv", b"id\n1\n");
    bucket.put("t/part-1.csv", b"id\n2\n");
    for note_count in [1, 0] {
        for sql in ["FROM '@t'", "FROM '@t/part-*.csv'"] {
            assert_eq!(bucket.query(sql).expect(sql).notes().len(), note_count, "{sql}");
        }
        bucket.put("t/_committed_1", b"{}");
    }
}

#[test]
fn a_filter_on_partition_keys_lists_its_branch_and_a_sample() {
    let bucket = Bucket::with_days();
    for sql in some_of([
        "FROM '@t' WHERE year = 2023 AND month = 3 AND day = 4",
        "FROM '@t/**/*.csv' WHERE year BETWEEN 2023 AND 2023 AND month IN (3, 13) AND day % 9 = 4",
        "FROM '@t' WHERE year::VARCHAR = '2023' AND month || '-' || day = '03-04'",
        "WITH v AS (SELECT year AS y, month AS m, day, id FROM '@t')
         FROM v WHERE (y = 2023 AND m = 3 AND day = 4) OR (y = 1999 AND m = 4)",
        "SELECT id FROM '@t' t JOIN range(2020, 2030) r(y) ON t.year = r.y
         WHERE r.y = 2023 AND month = 3 AND day = 4",
    ]) {
        bucket.check(&format!("{sql} ORDER BY id"));
        assert_eq!(bucket.recursive_listings(), ["t/year=2023/month=03/day=04/"], "{sql}");
        assert!(bucket.requests_with("year=2022").is_empty(), "{sql}");
    }
}

#[test]
fn braces_lists_and_subqueries_do_not_defeat_pruning() {
    let bucket = Bucket::with_days();
    bucket.put("u/year=2026/month=03/day=01/a.csv", b"id\n-1\n");
    for from in some_of([
        "'@t/year={2021..2025}/*/*/*.csv' WHERE year = 2023 AND month = 3",
        "read_csv(['@t', '@u']) WHERE year > 2024 AND month = 3",
        "'@t' WHERE year = (SELECT max(year) FROM '@t') AND month = 3",
        "'@t' JOIN (VALUES (2023, 3)) v(year, month) USING (year, month)",
    ]) {
        bucket.check(&format!("SELECT sum(id) FROM {from}"));
        assert!(bucket.requests_with("year=2022").is_empty(), "{from}");
        assert!(bucket.recursive_listings().iter().all(|it| it.contains("month=03")), "{from}");
    }
}

#[test]
fn a_sample_is_reported_only_if_it_decides_the_columns() {
    let bucket = Bucket::with_days();
    let notes = |sql: &str| format!("{:?}", bucket.query(sql).expect("a result").notes());
    assert_eq!(notes("SELECT id FROM '@t' LIMIT 1"), "[]");
    assert!(notes("FROM '@t' LIMIT 1").contains("plus a sample\""));
    bucket.put("t/year=2025/month=12/day=06/b.csv", b"id,new\n1,2\n");
    assert!(notes("FROM '@t' LIMIT 1").contains("their columns differ"));
}

#[test]
fn a_query_that_needs_most_files_lists_them_at_once() {
    let bucket = Bucket::with_days();
    bucket.check("SELECT year, sum(id) FROM '@t/year=*/*/*/*.csv' GROUP BY year ORDER BY year");
    assert_eq!(bucket.requests_with("list-type").len(), 1);
    bucket.check("SELECT sum(id) FROM '@t' WHERE year > 2000");
    assert_eq!(bucket.recursive_listings(), ["t/"]);
}

#[test]
fn globs_and_braces_list_only_the_directories_that_they_match() {
    let bucket = Bucket::with_days();
    bucket.check("SELECT sum(id) FROM '@t/year=2024*/month=03/day=0{1..3}/*.csv'");
    assert_eq!(bucket.requests_with("list-type").len(), 6);
    bucket.put("top.csv", b"id\n1\n");
    bucket.check("FROM '@*.csv'");
    assert_eq!(bucket.requests_with("delimiter"), bucket.requests_with("list-type"));
    assert_eq!(bucket.requests_with("list-type").len(), 1);
}

#[test]
fn files_outside_the_layout_and_odd_values_are_not_lost() {
    let bucket = Bucket::with_days();
    bucket.put("t/year=2023/stray.csv", b"id\n-1\n");
    bucket.put("t/old/year=2023/month=03/day=04/a.csv", b"id\n-2\n");
    bucket.put("t/year=__HIVE_DEFAULT_PARTITION__/month=03/day=04/a.csv", b"id\n-3\n");
    bucket.put("t/year=NULL/month=03/day=04/a.csv", b"id\n-6\n");
    bucket.put("t/year=2023/month=3/day=04/a.csv", b"id\n-4\n");
    for filter in some_of([
        "year = 2023 AND month IS NULL",
        "year = 2023 AND month = 3 AND day = 4",
        "year IS NULL",
        "year >= 2024 AND month = 3",
        "year = 2023 AND coalesce(day, 4) = 4 AND (month = 5 OR id < 0)",
        "year = 1999",
    ]) {
        bucket.check(&format!("FROM '@t' WHERE {filter} ORDER BY id"));
    }
    // The key is a string only if the directory has data.
    bucket.put("t/year=2022x/_SUCCESS", b"x");
    bucket.check("FROM '@t' WHERE year = '2024' AND month = 3 ORDER BY id");
    bucket.put("t/year=2022x/month=01/day=01/a.csv", b"id\n-5\n");
    bucket.check("FROM '@t' WHERE year = '2024' AND month = 3 ORDER BY id");
}

#[test]
fn a_column_of_an_unlisted_file_is_found() {
    let bucket = Bucket::with_days();
    bucket.put("t/year=2022/month=05/day=01/b.csv", b"id,rare\n-1,x\n");
    bucket.check("SELECT id, rare FROM '@t' WHERE year = 2024 AND month = 3 ORDER BY id");
}

#[test]
fn a_table_in_a_listed_branch_is_still_rejected() {
    let bucket = Bucket::with_days();
    bucket.put("t/year=2023/_delta_log/00000000000000000000.json", b"{}");
    for sql in ["FROM '@t' WHERE year = 2023 AND month = 3", "FROM '@t/*3/month=03/*/*'"] {
        let error = bucket.query(sql).expect_err("a table").to_string();
        assert!(error.contains("Delta Lake"), "{error}");
    }
}

#[test]
fn a_table_is_found_in_any_directory_of_a_list() {
    let bucket = Bucket::refusing(None);
    for n in 10..30 {
        bucket.put(&format!("t/{n}/a"), format!("id\n{n}\n").as_bytes());
    }
    let sql = "SELECT sum(id) FROM '@t/{10..29}/a'";
    bucket.check(sql);
    bucket.put("t/29/_delta_log/00000000000000000000.json", b"{}");
    let error = bucket.query(sql).expect_err("a table").to_string();
    assert!(error.contains("Delta Lake table s3://test/t/29"), "{error}");
}

#[test]
fn a_limit_reads_only_the_first_files() {
    let bucket = Bucket::with_days();
    bucket.query_locally("COPY (SELECT 7 AS id FROM range(2)) TO '@one.parquet'");
    let parquet = fs::read(bucket.path("one.parquet")).expect("read");
    for idx in 0..300 {
        bucket.put(&format!("p/{idx:03}.parquet"), &parquet);
    }
    bucket.put("t/year=2021/month=01/day=01/0.csv", b"id\n");
    for location in ["t", "p"] {
        for limit in some_of(["1", "7", "3 OFFSET 12"]) {
            bucket.check(&format!("FROM '@{location}' LIMIT {limit}"));
            assert!(bucket.requests_with("").len() <= 50, "{:#?}", bucket.requests_with(""));
        }
        bucket.check(&format!("SELECT count(*) FROM (FROM '@{location}' LIMIT 5000)"));
    }
    bucket.check("FROM '@t' WHERE year = 2023 LIMIT 3");
    bucket.check("FROM '@t' WHERE id = 500 LIMIT 1");
}

#[test]
fn a_small_parquet_file_is_fetched_once() {
    let bucket = Bucket::refusing(None);
    bucket.query_locally("COPY (FROM range(100) t(id)) TO '@one.parquet'");
    bucket.check("SELECT sum(id * id) FROM '@one.parquet'");
    assert_eq!(bucket.requests_with("GET /test/one.parquet").len(), 1);
}

#[test]
fn a_prefix_is_listed_if_its_lookup_is_denied() {
    let bucket = Bucket::refusing(Some("HEAD"));
    bucket.put("t/a.csv", b"id\n1\n");
    bucket.check("FROM '@t'");
    let error = bucket.query("FROM '@t/a.csv'").expect_err("refused");
    assert_eq!(error.code(), ErrorCode::InsufficientPrivilege);
}
