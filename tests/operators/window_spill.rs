//! Windows that exceed the memory limit spill in place, and give the results of the plain plan.

use swath::{Engine, EngineBuilder, Session};

use crate::slt::rows;

/// `k` is unique, and most rows have the same `skewed`.
const INPUT: &str = "(SELECT k, nullif(k % 1000, 7) AS many, k % 2 AS few,
        CASE WHEN k % 10 = 0 THEN k ELSE 20001 END AS skewed,
        arrow_cast(repeat('x', 600) || k, 'Utf8View') AS s
    FROM (SELECT value * 7919 % 40009 AS k FROM range(40000)))";

fn open(builder: EngineBuilder) -> Session {
    builder.threads(1).batch_rows(500).build().expect("opens").default_session().clone()
}

fn query(session: &Session, sql: &str) -> Vec<Vec<String>> {
    rows(&session.query(sql).unwrap_or_else(|error| panic!("{sql}: {error}")))
}

/// Returns the plan under the limit, with its metrics.
fn compare(sql: &str) -> String {
    let plain = open(Engine::builder().plain_plans(true));
    let small = open(Engine::builder().memory("20MB").expect("a size"));
    assert!(query(&small, sql) == query(&plain, sql), "{sql}");
    query(&small, &format!("EXPLAIN ANALYZE {sql}")).concat().concat()
}

fn check(sql: &str) {
    let plan = compare(sql);
    assert!(plan.contains("Hash window") && plan.contains("spilled"), "{plan}");
}

fn checksum(value: &str, window: &str) -> String {
    format!(
        "SELECT count(v), sum(v % 1009 * (k % 97)), max(s)
         FROM (SELECT k, s, {value} AS v FROM {INPUT} WINDOW w AS ({window}))"
    )
}

const STREAMABLE: &str = "rank() OVER w + octet_length(lead(s, 2) OVER w) + sum(k) OVER w";

#[test]
fn many_partitions() {
    check(&checksum("ntile(3) OVER w + lag(k) OVER w", "PARTITION BY many ORDER BY k"));
}

#[test]
fn skewed_partitions() {
    check(&checksum(STREAMABLE, "PARTITION BY skewed ORDER BY k DESC"));
}

#[test]
fn one_sorted_partition() {
    check(&checksum(STREAMABLE, "ORDER BY k"));
}

#[test]
fn aggregates_of_large_partitions() {
    for window in ["", "PARTITION BY few"] {
        check(&checksum("sum(k) OVER w + count(DISTINCT many) OVER w", window));
    }
}

#[test]
fn every_kind_of_function_in_one_large_partition() {
    let window = "ORDER BY k ROWS BETWEEN UNBOUNDED PRECEDING AND UNBOUNDED FOLLOWING";
    check(&checksum(
        "sum(k) OVER w + row_number() OVER w + ntile(7) OVER w + nth_value(k, 3) OVER w",
        window,
    ));
}

const RELATIVE_RANKS: &str = "(percent_rank() OVER w * 1e6 + cume_dist() OVER w * 1e7)::BIGINT";

#[test]
fn distribution_of_one_large_partition() {
    let value = format!("ntile(101) OVER w + ntile(50000) OVER w + {RELATIVE_RANKS}");
    check(&checksum(&value, "ORDER BY k DESC"));
}

#[test]
fn peer_groups_span_batches() {
    for window in ["ORDER BY skewed", "PARTITION BY few ORDER BY many"] {
        check(&checksum(RELATIVE_RANKS, window));
    }
}

#[test]
fn sorted_output_keeps_its_order() {
    check(&format!(
        "SELECT skewed, k, octet_length(lag(s) OVER (PARTITION BY skewed ORDER BY k))
         FROM {INPUT} ORDER BY skewed, k"
    ));
}

#[test]
fn nested_keys_are_streamed() {
    compare(&checksum(STREAMABLE, "PARTITION BY [many] ORDER BY k"));
}

#[test]
fn a_frame_that_ends_before_a_null_key_has_all_its_peers() {
    use super::join_spill::{open, run};

    let low_memory =
        open("1GB", false, "SET datafusion.execution.batch_size = 16; SET swath.frugal = on");
    let in_memory = open("1GB", false, "SELECT 1");
    for order in ["NULLS FIRST", "NULLS LAST", "DESC"] {
        let sql = format!(
            "SELECT i, sum(i) OVER w, last_value(k) OVER w FROM (SELECT i, nullif(i % 4, 0) AS k FROM range(200) t(i))
             WINDOW w AS (ORDER BY k {order} RANGE BETWEEN 2 PRECEDING AND 1 PRECEDING) ORDER BY i"
        );
        let rows = run(&low_memory, &sql);
        assert_eq!(rows[0][1], "4900", "{sql}");
        assert_eq!(rows, run(&in_memory, &sql), "{sql}");
    }
}
