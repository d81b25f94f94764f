//! Equivalent forms of a query reach the same rule or operator, and return the same rows.

use swath::{Engine, NoteKind, Session};

use crate::rounds::some_of;
use crate::slt::rows;

const SETUP: [&str; 3] = [
    "CREATE TABLE t AS SELECT i AS id, i % 7 AS k, i * 37 % 101 AS a, (i % 13)::DECIMAL(9, 2) AS price,
        'user=u' || i % 5 || ' path=/' || i AS line FROM range(300) r(i)",
    "CREATE TABLE d AS SELECT i AS k, 'Area ' || i AS area FROM range(5) r(i)",
    "SET swath.trace = on",
];

const SUMS: &str = "SELECT k, sum(a) AS v FROM t GROUP BY k";

fn session() -> Session {
    let session = Engine::builder().threads(2).build().expect("an engine").session();
    for statement in SETUP {
        session.query(statement).expect(statement);
    }
    session
}

/// The sorted rows of a query, and whether its trace has a name.
fn run(session: &Session, sql: &str, name: &str) -> (Vec<Vec<String>>, bool) {
    let answer = session.query(sql).unwrap_or_else(|error| panic!("{sql}: {error}"));
    let mut traces = answer.notes().iter().filter(|note| note.kind == NoteKind::Trace);
    let is_traced = traces.any(|note| note.message.split([' ', ',']).any(|word| word == name));
    let mut rows = rows(&answer);
    rows.sort();
    (rows, is_traced)
}

/// Each query of a family uses `name` and has the rows of `reference`, which does not use it.
fn check(name: &str, reference: &str, family: &[&str]) {
    let session = session();
    let (expected, is_traced) = run(&session, reference, name);
    assert!(!is_traced && !expected.is_empty(), "{reference}");
    for sql in family {
        assert_eq!(run(&session, sql, name), (expected.clone(), true), "{sql}");
    }
}

#[test]
fn the_latest_row_of_each_key() {
    check(
        "PartitionedTopNExec",
        "SELECT k, arg_max(a, id) FROM t GROUP BY k",
        &[
            "SELECT DISTINCT ON (k) k, a FROM t ORDER BY k, id DESC",
            "SELECT DISTINCT ON (k) k, a FROM t ORDER BY id DESC",
            "SELECT k, a FROM t QUALIFY row_number() OVER (PARTITION BY k ORDER BY id DESC) = 1",
            "SELECT k, a FROM t ORDER BY k, id DESC LIMIT 1 BY k",
            "SELECT n, a FROM range(7) r(n), LATERAL (FROM t WHERE k = n ORDER BY id DESC LIMIT 1)",
            "SELECT n, (SELECT a FROM t WHERE k = n ORDER BY id DESC LIMIT 1) FROM range(7) r(n)",
        ],
    );
}

#[test]
fn conditional_sums() {
    // The last value overflows in every row that meets none of the conditions.
    for value in
        ["a", "nullif(a, a)", "price", "a * id", "price * 2", "(k // 5) * 9223372036854775807 + a"]
    {
        for (rest, group) in some_of([
            ("", "GROUP BY ALL"),
            ("ELSE 0", "GROUP BY a % 2"),
            ("ELSE 0", "GROUP BY k"),
            ("ELSE 0", ""),
        ]) {
            let sums = |format: &dyn Fn(usize) -> String| {
                let sums: Vec<_> = (0..5).map(format).collect();
                format!("SELECT {} FROM t {group}", sums.join(", "))
            };
            check(
                "case_to_filter",
                &sums(&|k| {
                    format!("sum(CASE WHEN k = {k} THEN {value} WHEN a < 0 THEN 1 {rest} END)")
                }),
                &[
                    &sums(&|k| format!("sum(CASE WHEN k = {k} THEN {value} {rest} END)")),
                    &sums(&|k| format!("sum(CASE k WHEN {k} THEN {value} {rest} END)")),
                    &sums(&|k| {
                        format!("sum(CASE WHEN {k} = k AND a >= 0 THEN {value} {rest} END)")
                    }),
                ],
            );
        }
    }
}

#[test]
fn a_filter_that_rejects_the_rows_that_an_outer_join_adds() {
    let join = |kind, filter| format!("SELECT id FROM t {kind} JOIN d USING (k) WHERE {filter}");
    let reference = join("", "area = 'Area 3'");
    for filter in ["upper(area) = 'AREA 3'", "coalesce(area, '') = 'Area 3'", "area[6] = '3'"] {
        check("outer_to_inner", &reference, &[&join("LEFT", filter), &join("FULL", filter)]);
    }
    for filter in ["coalesce(area, 'Area 3') = 'Area 3'", "concat(area, 'x') < 'y'"] {
        assert!(!run(&session(), &join("LEFT", filter), "outer_to_inner").1, "{filter}");
    }
}

#[test]
fn the_groups_of_a_pattern() {
    const PATTERN: &str = "'^user=(.*?) path=(.*?)0?$'";
    check(
        "regexp_groups",
        "SELECT 'u' || id % 5, regexp_replace('/' || id, '0$', '') FROM t",
        &[
            &format!(
                "SELECT regexp_extract(line, {PATTERN}, 1), regexp_extract(line, {PATTERN}, 2) FROM t"
            ),
            &format!(
                "SELECT r.u, r.p FROM (SELECT regexp_extract(line, {PATTERN}, ['u', 'p']) AS r FROM t)"
            ),
        ],
    );
}

#[test]
fn the_groups_of_a_pattern_above_a_filter() {
    let group = |n| format!("regexp_extract(line, '^user=(.*?) path=(.*?)0?$', {n})");
    let (user, path) = (group(1), group(2));
    check(
        "regexp_groups",
        "SELECT regexp_replace('/' || id, '0$', '') FROM t WHERE id > 5 AND id % 5 = 2 AND a > 9",
        &[&format!("SELECT {path} FROM t WHERE id > 5 AND {user} = 'u2' AND a > 9")],
    );
}

#[test]
fn several_quantiles_of_one_value() {
    const VALUES: &str = "(SELECT k, CASE WHEN k > 0 THEN a END AS x FROM t)";
    check(
        "shared_quantiles",
        &format!("SELECT median(x), quantile_cont(x + 0 * k, 0.9) FROM {VALUES} GROUP BY k"),
        &[
            &format!("SELECT median(x), quantile_cont(x, 0.9) FROM {VALUES} GROUP BY k"),
            &format!(
                "SELECT q[1], q[2] FROM (SELECT quantile_cont(x, [0.5, 0.9]) AS q FROM {VALUES} GROUP BY k)"
            ),
            &format!(
                "SELECT median(x), percentile_cont(0.9) WITHIN GROUP (ORDER BY x) FROM {VALUES} GROUP BY k"
            ),
        ],
    );
}

#[test]
fn a_view_or_subquery_with_several_references() {
    const USES: &str = "SELECT v FROM # WHERE k = 1 UNION ALL SELECT max(v) FROM #";
    let session = session();
    let run = |sql: &str| run(&session, sql, "shared_ctes");
    run(&format!("CREATE VIEW c AS {SUMS}"));
    run("CREATE VIEW drawn AS SELECT k, random() AS v FROM t GROUP BY k");
    let (expected, _) =
        run(&format!("WITH c AS NOT MATERIALIZED ({SUMS}) {}", USES.replace('#', "c")));
    for table in ["c", &format!("({SUMS})")] {
        assert_eq!(run(&USES.replace('#', table)), (expected.clone(), true), "{table}");
    }
    // The same SQL text returns different rows if its names resolve differently, or if it is
    // volatile.
    let (other, is_shared) =
        run(&format!("FROM ({SUMS}) EXCEPT (WITH t AS (SELECT k, k AS a FROM d) FROM ({SUMS}))"));
    assert_eq!((other.len(), is_shared), (7, false));
    assert_eq!(run("FROM drawn EXCEPT FROM drawn").0.len(), 7);
}

#[test]
fn a_cte_with_several_references() {
    for body in [
        SUMS,
        "SELECT k, a - min(a) OVER (ORDER BY id) AS v FROM t",
        "SELECT k, v FROM (VALUES (1, 5), (4, 6), (4, 7)) x(k, v) JOIN (VALUES (1), (4)) y(k) USING (k)",
        "SELECT DISTINCT k, a % 3 AS v FROM t",
    ] {
        for uses in some_of([
            "SELECT (SELECT count(DISTINCT k) FROM c), (SELECT max(v) FROM c)",
            "SELECT v FROM c WHERE k = 1 UNION ALL SELECT v FROM c WHERE k > 3 AND v > 0",
            "SELECT k, v FROM c x WHERE v = (SELECT max(v) FROM c WHERE k = x.k)",
        ]) {
            let with = |hint| format!("WITH c AS {hint} ({body}) {uses}");
            check("shared_ctes", &with("NOT MATERIALIZED"), &[&with(""), &with("MATERIALIZED")]);
        }
    }
}

#[test]
fn a_cte_that_depends_on_ties_is_shared_with_any_hint() {
    const BODY: &str = "SELECT k, a - lag(a) OVER (ORDER BY id) AS v FROM t";
    const USES: &str = "SELECT (SELECT count(DISTINCT k) FROM c), (SELECT max(v) FROM c)";
    let once = format!("SELECT count(DISTINCT k), max(v) FROM ({BODY})");
    for hint in ["", "MATERIALIZED", "NOT MATERIALIZED"] {
        check("shared_ctes", &once, &[&format!("WITH c AS {hint} ({BODY}) {USES}")]);
    }
}

#[test]
fn a_cte_is_copied_where_sharing_would_cost_time_or_fail() {
    const JOINED: &str = "FROM t JOIN d USING (k)";
    const NUMBERS: &str = "SELECT 1 AS n UNION ALL SELECT n + 1 FROM r";
    for sql in [
        "WITH c AS (FROM t) FROM c WHERE k = 1 UNION ALL FROM c".to_string(),
        format!("WITH c AS ({JOINED}) FROM c"),
        format!(
            "WITH c AS (SELECT k, (CASE k WHEN 1 THEN '1' ELSE area END)::INT AS n {JOINED})
             SELECT sum(n) FROM c WHERE k = 1 UNION ALL SELECT count(*) FROM c"
        ),
        format!(
            "WITH RECURSIVE r AS MATERIALIZED ({NUMBERS}) (FROM r LIMIT 3) UNION ALL (FROM r LIMIT 1)"
        ),
        format!(
            "WITH RECURSIVE r AS ({NUMBERS}), c AS (SELECT n FROM d JOIN r ON k = n % 5)
             (FROM c LIMIT 0) UNION ALL (FROM c LIMIT 0)"
        ),
    ] {
        assert!(!run(&session(), &sql, "shared_ctes").1, "{sql}");
    }
}

/// Each of these would be exponential if every use got a copy.
#[test]
fn chains_have_small_plans() {
    let chain = |count: usize, step: &str| {
        let step = |n: usize| format!("c{} AS ({})", n + 1, step.replace('#', &n.to_string()));
        let steps: Vec<_> = (0..count).map(step).collect();
        format!("WITH c0 AS (SELECT k FROM d), {} FROM c{count} WHERE k > 1", steps.join(", "))
    };
    let joins: String = (0..20).map(|n| format!(" FULL JOIN d d{n} USING (k)")).collect();
    let session = session();
    for (sql, expected) in [
        (chain(10, "SELECT x.k FROM c# x LEFT JOIN c# y ON y.k = x.k - 1"), 3),
        (chain(30, "SELECT CASE WHEN k > # + 2 THEN k - 1 ELSE k END AS k FROM c#"), 3),
        (format!("SELECT k FROM d{joins}"), 5),
    ] {
        assert_eq!(run(&session, &sql, "").0.len(), expected, "{sql}");
        let plan = run(&session, &format!("EXPLAIN {sql}"), "").0.concat().concat();
        assert!(plan.len() < 200_000, "{} bytes for {sql}", plan.len());
    }
}

#[test]
fn long_lists_and_chains_equal_their_short_forms() {
    let list = |count: usize, item: &str, separator: &str| {
        let item = |n: usize| item.replace('#', &n.to_string()).replace('@', &(n + 1).to_string());
        Vec::from_iter((0..count).map(item)).join(separator)
    };
    let session = session();
    for (long, short) in [
        (
            format!(
                "SELECT t0.id, t24.a FROM t t0 {} ORDER BY t0.id DESC LIMIT 9",
                list(24, "LEFT JOIN t t@ ON t@.id = t#.id - 1", " ")
            ),
            "SELECT id + 24, a FROM t WHERE id BETWEEN 267 AND 275",
        ),
        (
            format!(
                "SELECT x20, x60 FROM (SELECT a AS x0, {} FROM t)",
                list(60, "x# + k AS x@", ", ")
            ),
            "SELECT a + 20 * k, a + 60 * k FROM t",
        ),
        (
            format!(
                "SELECT id FROM t WHERE (nullif(k, 3), a) NOT IN ({})",
                list(50, "(2, #)", ", ")
            ),
            "SELECT id FROM t WHERE NOT (nullif(k, 3) = 2 AND a < 50)",
        ),
        (
            format!(
                "SELECT x40 FROM (SELECT CASE WHEN a <> 3 THEN a END AS x0, {} FROM t)",
                list(40, "coalesce(x#, 0) + 1 AS x@", ", ")
            ),
            "SELECT coalesce(nullif(a, 3), 0) + 40 FROM t",
        ),
        (
            list(40, "SELECT # % 7", " UNION ") + " UNION ALL SELECT 1",
            "FROM range(7) UNION ALL SELECT 1",
        ),
    ] {
        assert_eq!(run(&session, &long, "").0, run(&session, short, "").0, "{long}");
    }
}
