//! A top-N by count gives the results of plain plans, whether or not it skips groups.

use swath::Engine;

use super::join_spill::{open, run, run_spilling};
use crate::rounds::some_of;

/// Among unique keys, 50 recur throughout with equal counts. A few others, one of them NULL, are
/// frequent only at the start or only at the end.
const SKEWED: &str = "CREATE VIEW t AS SELECT id, CASE
        WHEN id % 40 = 0 THEN -(id % 2000)
        WHEN id % 40 = 1 AND id < 30000 THEN -1 - id % 3
        WHEN id % 40 = 1 AND id > 290000 THEN nullif(-5 - id % 3, -5)
        ELSE id END AS k
    FROM range(320000) t(id)";

const TOP: &str = "SELECT k, count(*) AS n FROM t GROUP BY k ORDER BY n DESC, k LIMIT 10";

#[test]
fn top_groups_agree_with_plain_plans() {
    let plain = open("1GB", true, SKEWED);
    let sessions = [1, 2].map(|threads| {
        let engine = Engine::builder().threads(threads).build().expect("opens");
        let session = engine.default_session().clone();
        session.query("SET swath.single_task_bytes = 0").expect("a setting");
        session.query(SKEWED).expect("a view");
        session
    });
    for sql in some_of([
        TOP,
        "SELECT avg(id), k::VARCHAR AS s, k % 2 AS r, count(*) AS n, max(id) FROM t GROUP BY s, r ORDER BY n DESC, s DESC LIMIT 4 OFFSET 5",
        // The last groups tie with all unique keys.
        "SELECT k, count(*) AS n FROM t GROUP BY k ORDER BY n DESC, k DESC LIMIT 60",
        // The fullest buckets have none of the top groups.
        "SELECT k, count(*) FILTER (k > 319000) AS n FROM t GROUP BY k ORDER BY n DESC, k LIMIT 3",
        // These rows are too wide to be deferred.
        "SELECT repeat('x', 80) || k AS s, count(k) AS n FROM t GROUP BY s ORDER BY n DESC, s LIMIT 9",
        // These need all groups.
        "SELECT k, count(*) AS n FROM t GROUP BY k ORDER BY n, k DESC LIMIT 3",
        "SELECT k, count(*) AS n FROM t GROUP BY k HAVING n < 9 ORDER BY n DESC, k DESC LIMIT 3",
        "SELECT k, count(*), max(id) AS n FROM t GROUP BY k ORDER BY n DESC LIMIT 3",
    ]) {
        let expected = run(&plain, sql);
        sessions.iter().for_each(|session| assert_eq!(run(session, sql), expected, "{sql}"));
    }
}

#[test]
fn top_groups_survive_a_lack_of_memory() {
    let expected = run(&open("1GB", true, SKEWED), TOP);
    assert_eq!(run_spilling(&open("10MB", false, SKEWED), TOP), expected);
    for limit in some_of(["20MB", "26MB", "32MB"]) {
        assert_eq!(run(&open(limit, false, SKEWED), TOP), expected, "{limit}");
    }
}

#[test]
fn only_a_top_n_by_descending_count_skips_groups() {
    let session = open("1GB", false, SKEWED);
    let skips = |sql: &str| {
        run(&session, &format!("EXPLAIN {sql}")).concat().concat().contains("top 10 by count")
    };
    assert!(skips(TOP));
    for (old, new) in [
        ("n DESC", "n"),
        ("count(*)", "sum(id)"),
        ("AS n", "AS n, sum(count(*)) OVER ()"),
        ("AS n", "AS n, first(id ORDER BY id % 7)"),
        ("BY k", "BY k HAVING n < 9"),
        ("BY k", "BY ROLLUP (k)"),
    ] {
        assert!(!skips(&TOP.replace(old, new)), "{new}");
    }
}
