//! Partition pruning: what a statement does not need is not listed or inspected, and its result is
//! that of a table in memory.

use std::fs;

use swath::{Answer, Engine};

use crate::rounds::some_of;
use crate::slt::rows;

/// The days 1000 to 1269, with one row each, in `t/day=../part=0` and in the table `whole`.
struct Days {
    engine: Engine,
    dir: tempfile::TempDir,
}

impl Days {
    fn new() -> Self {
        let engine = Engine::builder().threads(2).build().expect("an engine");
        let days = Days { engine, dir: tempfile::tempdir().expect("a directory") };
        for day in 1000..1270 {
            days.put(&format!("day={day}/part=0/a.csv"), &format!("id,v\n{day},{}\n", day % 7));
        }
        days.query("CREATE TABLE whole AS FROM '@'");
        days.query(
            "CREATE TABLE few AS FROM (VALUES (1005, 1), (1007, 1), (NULL, 1), (9, 2)) t(d, k)",
        );
        days
    }

    /// Adds files outside the sample that give a note if they are listed, and make `v` a string if
    /// they are inspected.
    fn with_traps(self) -> Self {
        self.put("day=1100/part=0/empty.csv", "");
        self.put("day=1100/part=0/b.csv", "id,v\n1,word\n");
        self
    }

    fn put(&self, name: &str, text: &str) {
        let path = self.dir.path().join("t").join(name);
        fs::create_dir_all(path.parent().expect("a parent")).expect("created");
        fs::write(path, text).expect("written");
    }

    fn try_query(&self, sql: &str) -> swath::Result<Answer> {
        self.engine.query(&sql.replace('@', self.dir.path().join("t").to_str().expect("UTF-8")))
    }

    fn query(&self, sql: &str) -> Answer {
        self.try_query(sql).unwrap_or_else(|error| panic!("{sql}: {error}"))
    }

    /// Compares `count(*)` and `sum(v)` of the rows in a FROM clause, in which `$t` is the table.
    fn check(&self, table: &str, from: &str) {
        let sql = format!("SELECT count(*), sum(v) FROM {from}");
        let found = self.query(&sql.replace("$t", table));
        assert_eq!(rows(&found), rows(&self.query(&sql.replace("$t", "whole"))), "{table}: {sql}");
        assert!(found.notes().is_empty(), "{table}: {sql}: {:?}", found.notes());
    }
}

#[test]
fn a_filter_prunes_the_listing_of_every_kind_of_location() {
    let days = Days::new().with_traps();
    days.put("../other/day=5/part=0/a.csv", "id,v\n1,1\n");
    for table in some_of([
        "'@'",
        "'@/'",
        "'@/*'",
        "'@/**'",
        "'@/**/*.csv'",
        "'@/*/*/*.csv'",
        "'@/day=*/part=0'",
        "'@/day={1000..1269}'",
        "'@/day={10,11,12}*/*/*.csv'",
        "read_csv(['@', '@/../other'])",
        "read_csv('@', path_keys => 'day={day}/part={part}/*', hive_partitioning => false)",
        "(FROM '@')",
    ]) {
        days.check(table, "$t WHERE day IN (1005, 1269)");
        days.check(table, "$t WHERE day BETWEEN 1050 AND 1060 AND part = 0 AND v > 1");
    }
}

#[test]
fn subqueries_and_joins_prune_partitions() {
    let days = Days::new().with_traps();
    // The latest partitions have no rows, and NULL is not a maximum.
    for day in ["1270", "1271", "__HIVE_DEFAULT_PARTITION__"] {
        days.put(&format!("day={day}/part=0/a.csv"), "id,v\n");
    }
    for from in some_of([
        "$t WHERE day = (SELECT max(day) FROM $t)",
        "$t WHERE day = (SELECT min(day) FROM $t)",
        "$t WHERE day > (SELECT max(day) FROM $t) - 3",
        "$t WHERE day = (SELECT max(day) FROM $t WHERE v = 3)",
        "$t WHERE day = (SELECT max(day) FROM $t WHERE day < (SELECT max(day) FROM $t))",
        "$t WHERE day * 10 + part = (SELECT max(day * 10 + part) FROM $t)",
        "$t WHERE day = (SELECT day FROM $t ORDER BY day DESC LIMIT 1)",
        "$t WHERE day IN (SELECT DISTINCT day FROM $t ORDER BY day DESC LIMIT 3)",
        "$t WHERE day = (SELECT d FROM few WHERE k = 3)",
        "$t WHERE day IN (SELECT d FROM few)",
        "$t WHERE day IN (SELECT d FROM few WHERE k = 3)",
        "$t WHERE day IN (FROM range(1003, 1008))",
        "$t t WHERE EXISTS (FROM few WHERE few.d = t.day)",
        "$t JOIN few ON day = d WHERE k = 1",
        "$t JOIN few ON day BETWEEN d AND d + k",
        "few LEFT JOIN $t ON day = d",
        "(SELECT day, sum(v) AS v FROM $t GROUP BY day) JOIN few ON day = d",
        "(WITH m AS (SELECT max(day) AS d FROM $t) SELECT v FROM $t, m WHERE day = d)",
        "(WITH m AS (SELECT max(day) FROM $t)
          SELECT v FROM $t WHERE day BETWEEN (FROM m) - 1 AND (FROM m))",
    ]) {
        days.check("'@'", from);
    }
}

#[test]
fn rows_without_a_match_are_kept_where_they_count() {
    let days = Days::new();
    days.put("day=__HIVE_DEFAULT_PARTITION__/part=0/a.csv", "id,v\n1,100\n");
    days.query("CREATE OR REPLACE TABLE whole AS FROM '@'");
    for from in some_of([
        "$t LEFT JOIN few ON day = d",
        "$t FULL JOIN few ON day = d",
        "$t ANTI JOIN few ON day = d",
        "$t JOIN few ON day IS NOT DISTINCT FROM d",
        "$t WHERE day NOT IN (SELECT d FROM few WHERE d > 0)",
        "(SELECT k AS v FROM few WHERE d NOT IN (SELECT day FROM $t))",
        "$t WHERE day = (SELECT max(day) FROM $t) OR v = 1",
        "$t WHERE day IS NOT DISTINCT FROM (SELECT day FROM $t ORDER BY day NULLS FIRST LIMIT 1)",
        "$t WHERE day = (SELECT max(day) FROM $t WHERE id = 1001)",
        "(SELECT day, v FROM $t ORDER BY id LIMIT 7) JOIN few ON day = d",
        "(SELECT day, sum(v) OVER () AS v FROM $t) JOIN few ON day = d",
        "(SELECT day, sum(v) AS v FROM $t GROUP BY ROLLUP (day)) JOIN few ON coalesce(day, 9) = d",
    ]) {
        days.check("'@'", from);
    }
    let error = days.try_query("SELECT v FROM '@' WHERE day = (SELECT d FROM few)");
    assert_eq!(error.expect_err("several rows").code().sqlstate(), "21000");
    days.query("CREATE SEQUENCE s START 1005");
    assert_eq!(
        rows(&days.query("SELECT id FROM '@' WHERE day = (SELECT nextval('s'))")),
        [["1005"]]
    );
}

#[test]
fn columns_and_key_types_do_not_depend_on_the_filter() {
    let days = Days::new();
    days.put("day=1100/part=x/b.csv", "id,v,rare\n1,2,3\n");
    days.query("CREATE OR REPLACE TABLE whole AS FROM '@'");
    for sql in [
        "FROM $t WHERE day = 1005",
        "SELECT * EXCLUDE (v) FROM (FROM $t) WHERE day = 1005",
        "SELECT * LIKE '%a%' FROM $t WHERE day = 1005",
        "SELECT COLUMNS('id|rare') FROM $t WHERE day = 1005",
        "SELECT t FROM $t t WHERE day = 1005",
        "SELECT #3 FROM $t WHERE day = 1005",
        "SELECT id AS rare FROM $t WHERE day = 1005 AND rare > 0",
        "SELECT id AS rare, rare + 1 FROM $t WHERE day = 1005",
        "SELECT (SELECT count(*) FROM $t WHERE day = 1005 AND v < rare) FROM (SELECT 9 AS rare)",
        "SELECT typeof(part) FROM $t WHERE day = 1005",
    ] {
        let [found, expected] = ["'@'", "whole"].map(|table| days.query(&sql.replace("$t", table)));
        assert_eq!(rows(&found), rows(&expected), "{sql}");
    }
}

#[test]
fn aliases_that_no_column_can_hide_need_no_other_files() {
    let days = Days::new().with_traps();
    days.check(
        "'@'",
        "(SELECT id % 2 AS odd, sum(v) AS v, count(*) AS n FROM $t WHERE day < 1009
          GROUP BY odd HAVING n > 1 ORDER BY n) WHERE odd = 1",
    );
}
