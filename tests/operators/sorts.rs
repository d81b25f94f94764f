//! Sorts and top-Ns agree with plain plans, in memory and on disk.

use swath::{Engine, Session};

use crate::rounds::some_of;
use crate::slt::rows;

fn session(memory: &str, threads: usize, is_plain: bool) -> Session {
    let builder = Engine::builder().threads(threads).batch_rows(200).plain_plans(is_plain);
    builder.memory(memory).expect("a size").build().expect("opens").default_session().clone()
}

fn run(session: &Session, sql: &str) -> Vec<Vec<String>> {
    rows(&session.query(sql).unwrap_or_else(|error| panic!("{sql}: {error}")))
}

/// Pseudo-random rows with ties, NULLs, and strings that are prefixes of each other.
fn table(row_count: usize) -> String {
    format!(
        "(SELECT value AS id, nullif(x % 7, 3) AS k, x / 4 - 99 AS f, x::DECIMAL(38, 20) AS d,
             CASE WHEN x % 11 > 0 THEN repeat('a', x % 19) || repeat('é', x % 3) END AS s,
             [x % 3, x % 5] AS l, repeat('x', 1000) || value AS wide
          FROM (SELECT value, value * value * 7919 % 10007 AS x FROM range({row_count})))"
    )
}

#[test]
fn keys_of_every_kind_are_sorted() {
    let (plain, own) = (session("1GB", 1, true), session("1GB", 3, false));
    for order in ["k DESC NULLS FIRST, s", "s DESC, f", "s NULLS FIRST", "d DESC", "l, k", "id % 5"]
    {
        for limit in some_of(["", "LIMIT 7", "LIMIT 20 OFFSET 600"]) {
            let sql = format!("SELECT id FROM {} ORDER BY {order}, id {limit}", table(2000));
            let expected = run(&plain, &sql);
            for frugal in ["off", "on"] {
                own.query(&format!("SET swath.frugal = {frugal}")).expect("a setting");
                assert_eq!(run(&own, &sql), expected, "{order} {limit}, frugal {frugal}");
            }
        }
    }
}

#[test]
fn rows_that_do_not_fit_are_spilled() {
    let (plain, own) = (session("1GB", 1, true), session("8MB", 2, false));
    for limit in some_of(["", "LIMIT 10 OFFSET 9000", "LIMIT 10 OFFSET 15000"]) {
        let sql = format!("SELECT id, wide FROM {} ORDER BY k, s DESC, id {limit}", table(20_000));
        assert!(run(&own, &sql) == run(&plain, &sql), "{limit}");
        let plan = run(&own, &format!("EXPLAIN ANALYZE {sql}")).concat().join("\n");
        assert!(plan.contains("spilled"), "{plan}");
    }
}

#[test]
fn ties_keep_their_order_through_several_merge_passes() {
    let (plain, own) = (session("1GB", 1, true), session("2MB", 1, false));
    let sql = format!("SELECT id, wide FROM {} ORDER BY k", table(30_000));
    assert!(run(&own, &sql) == run(&plain, &format!("{sql}, id")));
}

#[test]
fn a_volatile_key_loses_no_rows() {
    let sql = format!("SELECT id, wide FROM {}", table(10_000));
    let own = session("8MB", 2, false);
    let mut shuffled = run(&own, &format!("{sql} ORDER BY random()"));
    let mut expected = run(&own, &sql);
    shuffled.sort();
    expected.sort();
    assert!(shuffled == expected);
}
