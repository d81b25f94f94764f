//! The hash window and the per-group top-N give the results of DataFusion's operators.

use swath::{Engine, EngineBuilder, Session};

use crate::formats::oracle::{Random, rounds, seed};
use crate::rounds::some_of;
use crate::slt::rows;

/// `id` is unique. All other columns have NULLs and ties, and some have extreme values.
const TABLE: &str = "CREATE TABLE t AS SELECT id,
        nullif(h % 7, 0) AS few,
        nullif(h % 131, 5) AS many,
        nullif(h % 41, 3) - 20 AS n,
        CASE h % 13 WHEN 0 THEN 9223372036854775807 WHEN 1 THEN -9223372036854775807 - 1
            WHEN 2 THEN NULL ELSE h END AS wide,
        CASE h % 53 WHEN 0 THEN 'NaN' WHEN 1 THEN 'inf' WHEN 2 THEN NULL WHEN 3 THEN NULL
            ELSE (h % 59 / 4 - 5)::VARCHAR END::DOUBLE AS x,
        (nullif(h % 37, 1) / 4)::DECIMAL(9, 2) AS price,
        nullif(h % 11, 1)::DECIMAL(30, 0) * 4000000000000000000 AS huge,
        repeat('prefix ', h % 4) || left(md5(nullif(h % 29, 2)::VARCHAR), h % 3 * 4) AS s,
        DATE '2024-01-20' + nullif(h % 83, 4)::INTEGER AS day,
        TIMESTAMP '2024-01-20' + to_hours(nullif(h % 1009, 4)) AS ts,
        nullif(h % 3, 0) = 1 AS flag
    FROM (SELECT value AS id, (value * value * 31 + value * 7919) % 100003 AS h FROM range({rows}))";

const PARTITIONS: &[&str] = &["", "few", "many", "s", "flag, few", "x", "id", "day, huge"];
const SORT_KEYS: &[&str] = &["n", "wide", "x", "price", "huge", "s", "day", "ts", "flag"];
const DIRECTIONS: &[&str] = &["", "DESC", "NULLS FIRST", "DESC NULLS FIRST"];
/// Sort keys with distances for RANGE frames.
const RANGES: &[(&str, &str)] = &[
    ("n", "3"),
    ("x", "1.5"),
    ("price", "0.75"),
    ("day", "INTERVAL 9 DAY"),
    ("day", "INTERVAL 1 MONTH"),
    ("ts", "INTERVAL 30 HOUR"),
];
const FRAMES: &[&str] = &[
    "UNBOUNDED PRECEDING AND CURRENT ROW",
    "UNBOUNDED PRECEDING AND UNBOUNDED FOLLOWING",
    "UNBOUNDED PRECEDING AND {} FOLLOWING",
    "{} PRECEDING AND CURRENT ROW",
    "{} PRECEDING AND {} FOLLOWING",
    "{} PRECEDING AND {} PRECEDING",
    "{} FOLLOWING AND UNBOUNDED FOLLOWING",
    "CURRENT ROW AND {} FOLLOWING",
];
/// Functions whose results do not depend on the order of ties, except in a ROWS frame.
const OF_PEERS: &[&str] = &[
    "rank()",
    "dense_rank()",
    "percent_rank()",
    "cume_dist()",
    "count(*)",
    "count(s)",
    "sum(n)",
    "sum(x)",
    "sum(huge)",
    "avg(n)",
    "avg(price)",
    "avg(ts)",
    "min(x)",
    "max(x)",
    "max(wide)",
    "min(huge)",
    "min(s)",
    "max(s)",
    "max(day)",
    "stddev(n)",
    "var_pop(n)",
    "bit_xor(n)",
    "sum(n) FILTER (WHERE flag)",
    "count(*) FILTER (WHERE x > 2)",
];
const OF_ROWS: &[&str] = &[
    "row_number()",
    "ntile(4)",
    "lag(s)",
    "lag(n, 2, -99)",
    "lag(n, -1)",
    "lead(x, 3)",
    "lead([n, id])",
    "lag(flag IGNORE NULLS)",
    "lead(few, 2 IGNORE NULLS)",
    "first_value(ts)",
    "last_value(s)",
    "nth_value(price, 3)",
    "first_value(flag IGNORE NULLS)",
    "last_value(flag IGNORE NULLS)",
];

fn session(builder: EngineBuilder, row_count: usize) -> Session {
    let session = builder.build().expect("opens").default_session().clone();
    session.query(&TABLE.replace("{rows}", &row_count.to_string())).expect("created");
    session
}

fn query(session: &Session, sql: &str) -> Vec<Vec<String>> {
    rows(&session.query(sql).unwrap_or_else(|error| panic!("{sql}: {error}")))
}

fn check(plain: &Session, others: &[Session], sql: &str) {
    let expected = query(plain, sql);
    for session in others {
        let found = query(session, sql);
        assert_eq!(found.len(), expected.len(), "{sql}");
        for (found, expected) in found.iter().zip(&expected) {
            assert_eq!(found, expected, "{sql}");
        }
    }
}

fn pick<T: Copy>(random: &mut Random, choices: &[T]) -> T {
    choices[random.below(choices.len())]
}

fn random_call(random: &mut Random) -> String {
    let partition = match pick(random, PARTITIONS) {
        "" => String::new(),
        keys => format!("PARTITION BY {keys}"),
    };
    let (key, direction) = (pick(random, SORT_KEYS), pick(random, DIRECTIONS));
    let (function, key, further, unit, distance) = match random.below(4) {
        0 => (pick(random, OF_ROWS), key, ", id", "ROWS", "2"),
        1 => (pick(random, OF_PEERS), key, ", id DESC", "ROWS", "3"),
        2 => (pick(random, OF_PEERS), key, pick(random, &["", ", few"]), "GROUPS", "1"),
        _ => {
            let (key, distance) = pick(random, RANGES);
            (pick(random, OF_PEERS), key, "", "RANGE", distance)
        }
    };
    let frame = pick(random, FRAMES).replace("{}", distance);
    format!(
        "{function} OVER ({partition} ORDER BY {key} {direction}{further} {unit} BETWEEN {frame})"
    )
}

#[test]
fn random_windows_match_the_plain_plan() {
    let plain = session(Engine::builder().threads(1).plain_plans(true), 300);
    let others = [session(Engine::builder().threads(3).batch_rows(37), 300)];
    let mut random = Random(seed(41));
    for _ in 0..rounds() / 4 {
        let (first, second) = (random_call(&mut random), random_call(&mut random));
        check(
            &plain,
            &others,
            &format!("SELECT id, {first} AS a, {second} AS b FROM t ORDER BY id"),
        );
    }
}

/// Queries whose row order is defined, or which rely on the order of a window's output.
const ORDERED: &[&str] = &[
    "SELECT id, sum(n) OVER (ORDER BY s DESC, id) FROM t",
    "SELECT id, lag(s) OVER (ORDER BY id), lead(n) OVER (ORDER BY id DESC) FROM t ORDER BY id",
    "SELECT id, few, rank() OVER (PARTITION BY few ORDER BY id) FROM t ORDER BY few DESC, id",
    "SELECT id, count(*) OVER (PARTITION BY s), lag(n) OVER (PARTITION BY s ORDER BY id)
     FROM t ORDER BY s, id",
    "SELECT many, max(r) FROM (SELECT many, rank() OVER (PARTITION BY many ORDER BY x) AS r FROM t)
     GROUP BY many ORDER BY many",
    "SELECT id, sum(n) OVER (PARTITION BY few, flag ORDER BY id) FROM t WHERE few = 2 AND n > -9
     ORDER BY flag, id LIMIT 50",
];

#[test]
fn sorted_output_matches_the_plain_plan() {
    let plain = session(Engine::builder().threads(1).plain_plans(true), 500);
    let others = [1, 3].map(|threads| session(Engine::builder().threads(threads), 500));
    ORDERED.iter().for_each(|sql| check(&plain, &others, sql));
}

#[test]
fn groups_above_a_window_are_sorted_in_place_of_its_rows() {
    let plain = session(Engine::builder().threads(1).plain_plans(true), 3000);
    let steps = "(SELECT many, s, n - lag(n) OVER (PARTITION BY many ORDER BY id) AS step FROM t)";
    for thread_count in [1, 3] {
        let fast = session(Engine::builder().threads(thread_count), 3000);
        query(&fast, "SET swath.small_plan_bytes = 0");
        for sql in [
            "SELECT many, max(step) FROM # GROUP BY many ORDER BY many",
            "SELECT many, s, count(step) FROM # WHERE step > 3 GROUP BY ALL ORDER BY many, s",
            "SELECT many, sum(step) FROM # GROUP BY many ORDER BY many LIMIT 5 OFFSET 2",
            "SELECT many, lag(max(step)) OVER (ORDER BY many) FROM # GROUP BY many ORDER BY many",
        ] {
            let sql = sql.replace('#', steps);
            assert_eq!(query(&fast, &sql), query(&plain, &sql), "{sql}");
            let plan = query(&fast, &format!("EXPLAIN {sql}")).concat().join("\n");
            let mut aggregates = plan.lines().filter(|line| line.contains("Aggregate"));
            assert!(!aggregates.any(|line| line.contains("[fallback]")), "{plan}");
        }
    }
}

#[test]
fn first_rows_of_groups_match_the_plain_plan() {
    let plain = session(Engine::builder().threads(1).plain_plans(true), 500);
    let others = [session(Engine::builder().threads(3).batch_rows(37), 500)];
    let mut random = Random(seed(42));
    for key in SORT_KEYS {
        for (function, further) in
            some_of([("row_number", ""), ("row_number", ", id"), ("rank", "")])
        {
            let (direction, count) = (pick(&mut random, DIRECTIONS), 1 + random.below(4));
            let sql = format!(
                "SELECT many, {key} AS k,
                     {function}() OVER (PARTITION BY many ORDER BY {key} {direction}{further}) AS r
                 FROM t QUALIFY r <= {count} ORDER BY many, r"
            );
            check(&plain, &others, &sql);
        }
    }
}

/// Enough rows for several chunks, and for a partition to exceed a small memory limit.
#[test]
fn large_inputs_give_the_same_results_in_memory_and_spilled() {
    let open = |builder: EngineBuilder| builder.build().expect("opens").default_session().clone();
    let plain = open(Engine::builder().threads(2).plain_plans(true));
    let small = Engine::builder().threads(2).memory("16MB").expect("a size");
    let others = [open(Engine::builder().threads(2)), open(small)];
    for window in ["ORDER BY k", "PARTITION BY k % 1000 ORDER BY k DESC"] {
        let sql = format!(
            "SELECT sum(r * (k % 97)), sum(previous % 89 * (k % 83)) FROM
                 (SELECT k, row_number() OVER w AS r, lag(k) OVER w AS previous
                  FROM (SELECT value * 7919 % 200003 AS k FROM range(150000)) WINDOW w AS ({window}))"
        );
        check(&plain, &others, &sql);
    }
}

/// A result that is not fixed-width is computed by the hash window only if it has a kernel.
#[test]
fn kernels_are_recognized() {
    let session = session(Engine::builder().threads(2), 10);
    for call in ["lag(s IGNORE NULLS)", "min(s)", "max(s) FILTER (WHERE flag)"] {
        let sql = format!("EXPLAIN SELECT {call} OVER (PARTITION BY few ORDER BY n) FROM t");
        let plan = query(&session, &sql).concat().concat();
        assert!(plan.contains("Hash window") && !plan.contains("Sort"), "{plan}");
    }
}

#[test]
fn gaps_are_filled_in_stored_order_as_in_sorted_order() {
    let frames = [
        "UNBOUNDED PRECEDING AND CURRENT ROW",
        "UNBOUNDED PRECEDING AND 9 PRECEDING",
        "UNBOUNDED PRECEDING AND 9 FOLLOWING",
        "20 PRECEDING AND 2 PRECEDING",
        "3 PRECEDING AND UNBOUNDED FOLLOWING",
    ];
    let engine = Engine::builder().batch_rows(7).build().expect("opens");
    let session = engine.default_session();
    for gap in [1, 3, 50, 1000] {
        for frame in frames {
            let filled = |order: &str| {
                let sql = format!(
                    "SELECT last_value(CASE WHEN i % {gap} = 2 % {gap} THEN 'v' || i END IGNORE NULLS)
                         OVER ({order} ROWS BETWEEN {frame}) FROM range(200) t(i) ORDER BY i"
                );
                rows(&session.query(&sql).expect("rows"))
            };
            assert_eq!(filled(""), filled("ORDER BY i::VARCHAR::INT"), "{gap}, {frame}");
        }
    }
}
