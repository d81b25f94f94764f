//! Range joins and ASOF joins give the same rows as joins that filter all pairs.

use swath::{Engine, Session};

use crate::rounds::some_of;
use crate::slt::rows;

/// Pseudo-random rows with NULLs, ties, a few long intervals, and extreme values.
fn create_table(session: &Session, name: &str, row_count: usize, seed: u64) {
    let random = |salt: u64, range: u64| {
        format!("((value + {seed}) * (value + {salt}) * 7919 % 10007 % {range})")
    };
    let (x, length, key, y) = (random(1, 400), random(2, 9), random(3, 4), random(5, 50));
    let sql = format!(
        "CREATE TABLE {name} AS SELECT *, k::VARCHAR || ' is a key of some length' AS long_key,
             'a common prefix ' || x AS s, 'a common prefix ' || z AS t, x::INTEGER AS i,
             CASE WHEN x = 7 THEN 'NaN'::DOUBLE WHEN x = 8 THEN -0.0::DOUBLE ELSE x / 4 - 20 END AS f,
             x::DECIMAL(20, 2) AS d, x::DECIMAL(38, 20) AS wide, DATE '2024-01-01' + x::INTEGER AS day,
             CASE WHEN y < 9 THEN -9223372036854775807 - 1 WHEN y > 40 THEN 9223372036854775807 ELSE x END AS e
         FROM (SELECT value AS id, nullif({key}, 3) AS k, {y} AS y,
                   CASE WHEN value % 23 > 0 THEN {x} END AS x,
                   CASE WHEN value % 41 = 5 THEN {x} + 300 WHEN value % 29 > 0 THEN {x} + {length} - 1 END AS z
               FROM range({row_count}))"
    );
    session.query(&sql).expect("a table");
}

/// A plain session, then sessions with range joins: broadcast, partitioned and spilling.
fn sessions() -> Vec<Session> {
    let partitioned = [
        "SET datafusion.optimizer.hash_join_single_partition_threshold = 0",
        "SET datafusion.optimizer.hash_join_single_partition_threshold_rows = 0",
    ];
    let settings: [(bool, usize, &[&str]); 4] = [
        (true, 8192, &[]),
        (false, 8192, &[]),
        (false, 100, &partitioned),
        (false, 500, &["SET swath.frugal = on"]),
    ];
    let open = |(is_plain, batch_rows, statements): (bool, usize, &[&str])| {
        let builder = Engine::builder().threads(3).plain_plans(is_plain).batch_rows(batch_rows);
        let session = builder.build().expect("opens").default_session().clone();
        create_table(&session, "large", 400, 11);
        create_table(&session, "small", 90, 4242);
        for statement in statements {
            session.query(statement).expect("a setting");
        }
        session
    };
    settings.map(open).into()
}

fn run(session: &Session, sql: &str) -> Vec<Vec<String>> {
    rows(&session.query(sql).unwrap_or_else(|error| panic!("{sql}: {error}")))
}

/// Compares the plain session with one of the others, chosen by the text of the query.
fn check(sessions: &[Session], sql: &str) {
    let number = 1 + sql.bytes().map(usize::from).sum::<usize>() % (sessions.len() - 1);
    assert_eq!(run(&sessions[number], sql), run(&sessions[0], sql), "session {number}: {sql}");
}

const CHECKSUM: &str = "count(*), count(a.id), count(b.id), sum(a.id), sum(b.id), sum(a.id * b.id)";

const CONDITIONS: &[&str] = &[
    "a.x BETWEEN b.x AND b.z",
    "a.x > b.x AND a.x < b.z AND a.k = b.k",
    "a.x <= b.z AND b.x <= a.z AND a.long_key = b.long_key AND a.y % 2 = b.y % 2",
    "a.x BETWEEN b.x - 2 AND b.x + 2 AND (a.id + b.id) % 3 = 0",
    "a.i > b.i",
    "a.x < b.x AND a.y < b.y AND a.id % 7 = b.id % 5 + a.y % 2",
    "a.f >= b.f AND a.f <= b.f + 1 AND a.k IS NOT DISTINCT FROM b.k",
    "a.s >= b.s AND a.s < b.t",
    "a.d > b.d AND a.wide <= b.wide + 3",
    "a.e > b.e AND a.day <= b.day",
    "(b.x IS NULL OR a.x >= b.x) AND (a.e < b.z OR b.z IS NULL)",
    "a.k = b.k AND a.id = b.id AND a.x >= b.x",
    "abs(a.x - b.i) < 3",
    "0.5 >= abs(b.f - a.f) AND a.k = b.k",
    "abs(a.d - b.d) <= 2 AND a.id < b.id",
    "abs(a.day - b.day) <= 1",
    "abs(a.x - b.x) < a.y - 10",
    "abs(a.f - b.f) <= b.f AND a.k = b.k",
    "abs(a.d - b.d) <= a.d * 0.01",
    // These use the secondary indexes of the hash join.
    "a.long_key = b.long_key",
    "a.k = b.k AND a.long_key <> b.long_key",
    "a.k IS NOT DISTINCT FROM b.k AND a.y + b.y = 70",
    "a.x = b.x OR a.s = b.t OR a.f = b.f",
    "a.k = b.k AND a.id < b.id AND (a.y = b.y OR a.s = b.s)",
    "a.x = b.z OR a.x IS NULL AND b.y > 30",
    "(a.x = b.x AND a.long_key = b.long_key) IS NULL",
    "(a.y = b.y AND a.s = b.s AND a.z = b.z AND a.k = b.k) IS NULL",
];

#[test]
fn every_join_type_matches_the_plain_plan() {
    let sessions = sessions();
    for condition in CONDITIONS {
        for (a, b) in some_of([("large", "small"), ("small", "large")]) {
            for kind in some_of(["INNER", "LEFT", "FULL"]) {
                let join = format!("{a} a {kind} JOIN {b} b ON {condition}");
                check(&sessions, &format!("SELECT {CHECKSUM} FROM {join}"));
            }
            let exists = format!("EXISTS (SELECT 1 FROM {b} b WHERE {condition})");
            for filter in
                some_of([exists.clone(), format!("NOT {exists}"), format!("a.y = 1 OR {exists}")])
            {
                check(&sessions, &format!("SELECT count(*), sum(id) FROM {a} a WHERE {filter}"));
            }
        }
    }
}

#[test]
fn asof_joins_match_the_plain_plan() {
    let sessions = sessions();
    for (op, column) in [(">=", "x"), (">", "f"), ("<=", "s"), ("<", "e"), (">=", "wide")] {
        for (a, b) in [("large", "small"), ("small", "large")] {
            for (kind, key) in some_of([("", ""), ("LEFT", ""), ("LEFT", "a.k = b.k AND")]) {
                // Any row of a tie may be chosen, so only the matched value is compared.
                let sql = format!(
                    "SELECT a.id, b.{column}::VARCHAR IN ('0.0', '-0.0') OR b.{column} = a.{column},
                         nullif(nullif(b.{column}::VARCHAR, '-0.0'), '0.0')
                     FROM {a} a ASOF {kind} JOIN {b} b ON {key} a.{column} {op} b.{column} ORDER BY 1"
                );
                check(&sessions, &sql);
            }
        }
    }
}

#[test]
fn plans_show_the_range_join() {
    let sessions = sessions();
    let sql = "EXPLAIN SELECT a.id FROM large a ASOF JOIN small b ON a.k = b.k AND a.x >= b.x";
    let names = ["Hash join", "Range join", "Range join", "Range join"];
    for (session, name) in sessions.iter().zip(names) {
        let plan = run(session, sql).concat().concat();
        assert!(plan.contains(name), "{plan}");
    }
}

#[test]
fn plans_index_bands_and_alternatives() {
    let sessions = sessions();
    for (join, name) in [
        ("small b ON abs(a.x - b.x) < 3", "Range join"),
        ("small b ON abs(a.f - b.f) <= 0.5", "Range join"),
        ("small b ON abs(a.d - b.d) <= 0.5", "Range join"),
        ("small b ON abs(a.x - b.x) < a.y", "Range join"),
        ("small b ON abs(a.f - b.f) <= b.f * 0.1 AND a.k = b.k", "Range join"),
        ("small b ON abs(a.x - b.x) < a.y + b.y", "Nested loop join"),
        ("small b ON abs(a.x - b.x) > 3", "Nested loop join"),
        ("small b ON a.id < b.id AND (a.x = b.x OR a.s = b.t)", "Hash join"),
        ("small b ON a.x = b.x OR a.s <> b.t", "Nested loop join"),
        (
            "LATERAL (SELECT y FROM small b WHERE a.k = b.k ORDER BY y LIMIT 2) ON true",
            "Partitioned top-N",
        ),
    ] {
        let sql = format!("EXPLAIN SELECT * FROM large a JOIN {join}");
        let plan = run(&sessions[1], &sql).concat().concat();
        assert!(plan.contains(name), "{plan}");
    }
}

/// Listing all pairs with equal keys would not finish.
#[test]
fn subqueries_with_frequent_keys_finish() {
    let session = Engine::builder().threads(2).build().expect("opens").default_session().clone();
    for (name, row_count) in [("few", 80_000), ("many", 100_000)] {
        let columns = "value AS id, value % 2 AS k, 'v' || value % 2 AS s, nullif(value, 5) AS n";
        session
            .query(&format!("CREATE TABLE {name} AS SELECT {columns} FROM range({row_count})"))
            .expect("a table");
    }
    for (a, b) in [("few", "many"), ("many", "few")] {
        for condition in [
            format!("s NOT IN (SELECT s FROM {b})"),
            format!("NOT EXISTS (FROM {b} b WHERE a.s = b.s AND a.id <> b.id)"),
            format!("EXISTS (FROM {b} b WHERE a.k = b.k AND a.s <> b.s)"),
            format!("(k * 0, n) NOT IN (SELECT k * 0, -n FROM {b})"),
        ] {
            let sql = format!("SELECT count(*) FROM {a} a WHERE {condition}");
            assert_eq!(run(&session, &sql)[0][0], "0", "{sql}");
        }
    }
}

/// Neither side fits in memory, and filtering all pairs would not finish.
#[test]
fn large_inputs_are_joined_within_a_memory_limit() {
    let builder = Engine::builder().threads(2).memory("16MB").expect("a size");
    let session = builder.build().expect("opens").default_session().clone();
    let table =
        |step: u32| format!("(SELECT value % 2 AS k, value * {step} AS x FROM range(300000))");
    let (a, b) = (table(3), table(2));
    for (join, expected) in some_of([
        (format!("{a} a ASOF LEFT JOIN {b} b ON a.k = b.k AND a.x > b.x"), "300000|299999"),
        (
            format!("{a} a ASOF LEFT JOIN {b} b ON [a.k, NULL] = [b.k, NULL] AND a.x > b.x"),
            "300000|299999",
        ),
        (
            format!("{a} a ASOF LEFT JOIN {b} b ON {{f: a.k / 2}} = {{f: b.k / 2}} AND a.x > b.x"),
            "300000|299999",
        ),
        (format!("{a} a FULL JOIN {b} b ON a.x >= b.x AND a.x < b.x + 2"), "400000|300000"),
    ]) {
        let found = run(&session, &format!("SELECT count(*), count(b.x) FROM {join}"));
        assert_eq!(found[0].join("|"), expected, "{join}");
    }
}
