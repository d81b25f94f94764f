//! Aggregates that spill give the results of plain plans.

use swath::Engine;

use super::join_spill::{open, run, run_spilling};
use crate::rounds::some_of;
use crate::slt::rows;

#[test]
fn spilled_aggregates_agree_with_plain_plans() {
    let table = "CREATE TABLE t AS SELECT value AS id, value % 7 AS k, nullif(value % 501, 3) AS x,
        'a string of some length ' || (value % 307) AS s FROM range(3000)";
    for threads in [1, 3] {
        let sessions = [true, false].map(|is_plain| {
            let builder = Engine::builder().threads(threads).plain_plans(is_plain).batch_rows(200);
            let session = builder.build().expect("opens").default_session().clone();
            session.query(table).expect("a table");
            session
        });
        sessions[1].query("SET swath.frugal = on").expect("a setting");
        for sql in some_of([
            "SELECT count(DISTINCT x), count(DISTINCT s), median(x), sum(x) FROM t",
            "SELECT count(DISTINCT x), count(DISTINCT s), median(x) FROM t WHERE x < 0",
            "SELECT k, count(DISTINCT x), count(DISTINCT s), mode(x) FROM t GROUP BY k ORDER BY k",
            "SELECT k, count(DISTINCT x::VARCHAR), sum(DISTINCT x) FROM t GROUP BY k ORDER BY k",
            "SELECT x, list(id), string_agg(s, ',') FROM t GROUP BY x ORDER BY x",
            "SELECT [k, x], min(id), median(id) FROM t GROUP BY 1 ORDER BY 2",
            "SELECT k, x, grouping(k, x), count(DISTINCT s), median(id), sum(k) FILTER (id > 9) FROM t GROUP BY CUBE (k, x) ORDER BY ALL",
            "SELECT k, s, mode(x) FROM t GROUP BY GROUPING SETS ((k), (s), (k), (), ()) ORDER BY ALL",
            "SELECT [k] AS l, list(id ORDER BY id) FROM t GROUP BY ROLLUP (l) ORDER BY l",
            "SELECT id, count(DISTINCT x) FROM t GROUP BY ROLLUP (id) ORDER BY id NULLS FIRST LIMIT 3",
            // Without input, only grand totals have a row.
            "SELECT k, count(*), count(DISTINCT s), median(x), sum(x), min(s) FROM t WHERE x < 0 GROUP BY GROUPING SETS ((), (k), ())",
            "SELECT k FROM t WHERE x < 0 GROUP BY ROLLUP (k)",
            "SELECT k, s, count(*) FROM t WHERE x < 0 GROUP BY k, ROLLUP (s)",
        ]) {
            let [plain, spilled] = sessions.each_ref().map(|one| rows(&one.query(sql).expect(sql)));
            assert_eq!(spilled, plain, "{sql}");
        }
    }
}

#[test]
fn aggregates_spill_under_a_limit() {
    let setup = "CREATE VIEW t AS SELECT id, id * 7919 % 200003 AS k FROM range(400000) t(id)";
    let (small, plain) = (open("10MB", false, setup), open("1GB", true, setup));
    for sql in some_of([
        // Grouping barely reduces these rows, so they are spilled without partial aggregation.
        "SELECT count(*), sum(n * k), sum(s) FROM (SELECT k, count(*) AS n, sum(id) FILTER (id % 3 = 0) AS s FROM t GROUP BY k)",
        // Each group exceeds the memory budget of a partition.
        "SELECT id % 2, count(DISTINCT id), count(DISTINCT k), median(k) FROM t GROUP BY 1 ORDER BY 1",
        "SELECT count(DISTINCT id), count(DISTINCT k), median(k) FROM t",
        "SELECT sum(DISTINCT k), avg(DISTINCT id / 2), median(DISTINCT k) FROM t",
        "SELECT id % 2, sum(DISTINCT k), quantile_cont(DISTINCT k, 0.1) FROM t GROUP BY 1 ORDER BY 1",
    ]) {
        assert_eq!(run_spilling(&small, sql), run(&plain, sql), "{sql}");
        let plan = run(&small, &format!("EXPLAIN {sql}")).concat().concat();
        assert!(!plan.contains("[fallback]"), "{plan}");
    }
}

#[test]
fn a_constant_key_needs_no_fallback() {
    let table = "CREATE TABLE t AS SELECT n, n % 3 AS y, n % 50 AS k FROM range(100000) r(n)";
    let sql = "SELECT y, k, sum(n) FROM t WHERE y = 1 GROUP BY y, k ORDER BY y, k";
    let (fast, plain) = (open("1GB", false, table), open("1GB", true, table));
    // With one partition, and with several.
    for small_plan_bytes in ["1GB", "0"] {
        run(&fast, &format!("SET swath.small_plan_bytes = '{small_plan_bytes}'"));
        assert_eq!(run(&fast, sql), run(&plain, sql));
        let plan = run(&fast, &format!("EXPLAIN {sql}")).concat().concat();
        assert!(!plan.contains("[fallback]"), "{plan}");
    }
}

#[test]
fn grouping_sets_spill_under_a_limit() {
    let sql = "SELECT id % 2 AS k, count(DISTINCT id), median(id) FROM range(300000) t(id) GROUP BY ROLLUP (k) ORDER BY k";
    let (small, plain) = (open("10MB", false, "SELECT 1"), open("1GB", true, "SELECT 1"));
    assert_eq!(run_spilling(&small, sql), run(&plain, sql));
    let plan = run(&small, &format!("EXPLAIN {sql}")).concat().concat();
    assert!(!plan.contains("[fallback]"), "{plan}");
}

#[test]
fn strings_in_a_list_count_toward_its_memory_usage() {
    let sql = "SELECT sum(len(l)) FROM (SELECT list(repeat(n::VARCHAR, 200)::VARCHAR) AS l FROM range(40000) t(n) GROUP BY n % 5000)";
    assert_eq!(
        run_spilling(&open("30MB", false, "SET datafusion.execution.batch_size = 500"), sql),
        [["40000"]]
    );
}
