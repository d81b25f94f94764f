//! A plan that is not repeatable runs once, and the filters of its readers still guard its casts.

use swath::{Engine, Session};

use crate::rounds::some_of;
use crate::slt::rows;

const SETUP: [&str; 4] = [
    "CREATE TABLE t AS SELECT i AS id, i % 4 AS k FROM range(8) r(i)",
    "CREATE VIEW tied AS SELECT i % 3 AS k, i % 3 + 1 AS x, i // 6 AS place FROM range(12) r(i)",
    "CREATE MACRO doubled(x) AS x + x",
    "CREATE TABLE facts AS FROM (VALUES ('n', 'm', '1'), ('n', 'm', '1'), ('d', 'day', '2024-05-06'),
        ('a', 'a', 'text')) v(kind, unit, v)",
];

fn session() -> Session {
    let session = Engine::builder().threads(2).build().expect("an engine").session();
    for statement in SETUP {
        session.query(statement).expect(statement);
    }
    session
}

fn run(session: &Session, sql: &str) -> Vec<Vec<String>> {
    let mut rows = rows(&session.query(sql).unwrap_or_else(|error| panic!("{sql}: {error}")));
    rows.sort();
    rows
}

/// Each query reads `tied` once, and has the same rows as with a subquery that is repeatable. `#`
/// stands for the subquery, whose ties have equal values, and `@` for one with two columns.
fn check_once(keys: &[&str], queries: &[&str]) {
    let session = session();
    for (key, query) in some_of(keys.iter().flat_map(|key| queries.iter().map(move |it| (key, it))))
    {
        let with = |select: &str, end: &str| {
            let subquery =
                |items: &str| format!("({select} {items} FROM tied WHERE tied.k = {key} {end})");
            query.replace('#', &subquery("x")).replace('@', &subquery("x, nullif(tied.k, 2)"))
        };
        let sql = with("SELECT", "ORDER BY place LIMIT 1");
        assert_eq!(run(&session, &sql), run(&session, &with("SELECT DISTINCT", "")), "{sql}");
        let plan = run(&session, &format!("EXPLAIN {sql}")).concat().concat();
        assert_eq!(plan.matches("end=12").count(), 1, "{sql}");
    }
}

#[test]
fn a_subquery_with_ties_runs_once_wherever_it_is_copied() {
    check_once(
        &["t.k", "1"],
        &[
            "SELECT id, # BETWEEN 2 AND id FROM t",
            "SELECT id FROM t WHERE # IN (1, id)",
            "SELECT coalesce(#, id) FROM t",
            "SELECT nullif(#, id) FROM t",
            "SELECT CASE # WHEN 1 THEN 'a' WHEN id THEN 'b' END FROM t",
            "SELECT doubled(#) FROM t",
            "SELECT (#, id) < (2, 3) FROM t",
            "SELECT # > ANY ([1, id]) FROM t",
            "SELECT # > ALL (SELECT u.k FROM t u WHERE u.id < 2) FROM t",
            "SELECT # IN (SELECT u.k * 2 FROM t u) FROM t",
            "SELECT (#, 2) IN (SELECT u.id, u.k FROM t u) FROM t",
            "SELECT id IN # FROM t",
            "SELECT id > ALL # FROM t",
            "SELECT id, (id % 3 + 1, k) IN @ FROM t",
            "SELECT id FROM t WHERE (id % 3 + 1, k) NOT IN @",
            "SELECT id, (id, k) < ANY @ FROM t",
            "SELECT # AS v, v / 2 FROM t ORDER BY -v",
            "SELECT # AS v FROM t WHERE v > 1.5 AND id > 1",
            "SELECT id + 1 IN # AS v FROM t WHERE v",
            "SELECT # AS v, count(*) FROM t WHERE v > 1 GROUP BY v",
            "SELECT # AS v FROM t QUALIFY rank() OVER (ORDER BY v) = 1",
            "SELECT # AS v, unnest([1, 2]) FROM t WHERE v > 1",
            "SELECT # AS v, (SELECT count(*) FROM t u WHERE u.id < v) FROM t",
        ],
    );
}

#[test]
fn a_subquery_with_ties_runs_once_in_a_join_condition() {
    for join in ["INNER", "LEFT", "RIGHT", "FULL"] {
        for condition in ["u.id = #", "u.id IN #", "# BETWEEN u.id AND 2"] {
            let query = format!("SELECT t.id, u.id FROM t {join} JOIN t u ON {condition}");
            check_once(&["t.k", "u.k", "t.k + u.k", "1"], &[&query]);
        }
    }
}

#[test]
fn a_limit_in_percent_counts_the_rows_that_it_returns() {
    const DRAWN: &str =
        "SELECT i, count(*) OVER () AS n FROM range(1000) r(i) WHERE random() < 0.5";
    let session = session();
    for (end, expected) in [
        ("LIMIT 100%", "n"),
        ("ORDER BY i DESC LIMIT 50%", "n // 2"),
        ("ORDER BY i % 3 LIMIT 100% OFFSET 7", "n - 7"),
    ] {
        let sql = format!("SELECT count(*) = max({expected}) FROM ({DRAWN} {end})");
        assert_eq!(run(&session, &sql), [["true"]], "{sql}");
    }
    for end in ["LIMIT 40%", "LIMIT 40% OFFSET 2", "ORDER BY -id LIMIT 30% OFFSET 1", "LIMIT 0%"] {
        let query = |filter: &str| {
            rows(&session.query(&format!("SELECT id FROM t WHERE {filter} {end}")).expect(end))
        };
        assert_eq!(query("random() < 2"), query("true"), "{end}");
    }
}

#[test]
fn the_filters_of_its_readers_guard_a_shared_plan() {
    const CASTS: &str =
        "(SELECT kind, unit, v, v::INT AS n, v::DATE AS d, v::INT > 0 AS b FROM facts)";
    const NUMBER: &str = "row_number() OVER (PARTITION BY kind, unit) AS r";
    let session = session();
    for body in [
        format!("SELECT *, {NUMBER} FROM {CASTS}"),
        format!("SELECT *, {NUMBER} FROM (FROM {CASTS} UNION ALL FROM {CASTS} WHERE v <> '')"),
        format!("SELECT *, {NUMBER} FROM {CASTS} LEFT JOIN t ON id = length(v)"),
        "SELECT kind, unit, first(v::INT) AS n, first(v::DATE) AS d, first(v::INT > 0) AS b,
            sum(1::DOUBLE) AS r FROM facts GROUP BY ALL"
            .to_string(),
        format!(
            "SELECT kind, unit, max(v::INT) OVER w AS n, max(v::DATE) OVER w AS d, true AS b, {NUMBER}
             FROM facts WINDOW w AS (PARTITION BY kind, unit)"
        ),
    ] {
        for guard in [
            "kind = 'n'",
            "upper(kind || unit) LIKE 'N%' AND b",
            "n > 0 AND kind = 'n'",
            "kind = (SELECT max(kind) FROM facts)",
            "kind = (SELECT max(kind) FROM c)",
        ] {
            for (other, expected) in some_of([
                ("max(n) FROM c WHERE unit = 'm' AND r > 0", "1"),
                ("max(d) FROM c WHERE unit = 'day' AND r > 0", "2024-05-06"),
                ("count(DISTINCT kind) FROM c WHERE r > 0", "3"),
                ("count(DISTINCT kind) FROM c", "3"),
                // This reader must not see the NULLs of the rows that it rejects.
                ("count(r) FROM c WHERE unit = 'day' AND d IS NULL", "0"),
            ]) {
                let sql = format!(
                    "WITH c AS ({body}) SELECT (SELECT max(n) FROM c WHERE {guard} AND r > 0), (SELECT {other})"
                );
                assert_eq!(run(&session, &sql), [["1", expected]], "{sql}");
            }
        }
        let unguarded = format!("WITH c AS ({body}) SELECT n, r FROM c WHERE kind = 'n' UNION SELECT n, r FROM c");
        assert!(session.query(&unguarded).is_err(), "{unguarded}");
    }
}
