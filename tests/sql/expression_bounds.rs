//! Expressions that would exceed the limits of memory or time.

use swath::{Engine, ErrorCode, SessionOptions};

use crate::rounds::some_of;
use crate::slt::rows;

fn engine() -> Engine {
    Engine::builder().threads(1).memory("16MB").expect("a size").build().expect("an engine")
}

fn check_rejected(engine: &Engine, sql: &str) {
    let error = engine.query(sql).map(|answer| answer.row_count()).expect_err(sql);
    assert_eq!(error.code(), ErrorCode::OutOfMemory, "{sql}: {error}");
    assert!(error.message().contains("memory limit of 16.0 MB"), "{sql}: {error}");
}

#[test]
fn a_huge_value_is_rejected_before_it_is_built() {
    let engine = engine();
    for value in some_of([
        "repeat('x', N * N)",
        "TRY(repeat('x', N * N))",
        "lpad('x', N * N, 'y')",
        "rpad('x', N * N, 'y')",
        "replace(repeat('x', N), 'x', repeat('y', N))",
        "regexp_replace(repeat('x', N), 'x', repeat('y', N), 'g')",
        r"regexp_replace(repeat('x', N), '(x+)', repeat('\1', N))",
        "format(repeat('{0}', N), repeat('y', N))",
        "range(N * N)",
        "generate_series(N * N, 1, -2)",
        "range(TIMESTAMP '2000-01-01', TIMESTAMP '2010-01-01', interval '1 second')",
        "list_resize([1], N * N)",
        "array_repeat(range(N), N)",
        "array_to_string(range(N), repeat('y', N))",
        "array_replace_all(array_repeat([1], N), [1], range(N))",
        "list_select([range(N)], array_repeat(1, N))",
        "list_transform([N], x -> repeat('x', x * x))",
        "list_reduce(range(N // 700), (total, x) -> total || total, 'x')",
    ]) {
        for size in ["20000", "n"] {
            let value = value.replace('N', size);
            check_rejected(&engine, &format!("SELECT {value} FROM range(20000, 20001) t(n)"));
        }
    }
}

#[test]
fn copies_of_a_large_value_are_counted() {
    let engine = engine();
    for sql in some_of([
        "SELECT range(5000) FROM range(8000)",
        "SELECT [range(5000), [i]] FROM range(8000) t(i)",
        "SELECT repeat('x', 40000) || i FROM range(8000) t(i)",
        "SELECT concat(repeat('x', 40000), i) FROM range(8000) t(i)",
        "SELECT list_filter(range(5000), x -> x = i) FROM range(8000) t(i)",
        "SELECT list_transform([range(i)], l -> list_transform(l, x -> l)) FROM range(6000, 6001) t(i)",
        "SELECT list(i) OVER () FROM range(8000) t(i)",
        "SELECT list(i) OVER (PARTITION BY i % 2) FROM range(16000) t(i)",
        "SELECT string_agg(repeat('x', 500), '') OVER (ORDER BY i) FROM range(1000) t(i)",
        "SELECT list(i) OVER (ORDER BY i ROWS 7000 PRECEDING) FROM range(8000) t(i)",
        "SELECT l, unnest(l) FROM (SELECT list(i) AS l FROM range(8000) t(i))",
    ]) {
        check_rejected(&engine, sql);
    }
}

#[test]
fn lists_of_narrow_frames_are_accepted() {
    let sql = "SELECT sum(length(l)) FROM \
               (SELECT list(i) OVER (ORDER BY i ROWS 2 PRECEDING) AS l FROM range(20000) t(i))";
    assert_eq!(rows(&engine().query(sql).expect(sql)), [["59997"]]);
}

#[test]
fn large_arguments_with_a_small_result_are_accepted() {
    let engine = engine();
    for (value, total) in [
        ("length(repeat('x', CASE WHEN i = 0 THEN 20000000 END))", "20000000"),
        ("length(replace(i::VARCHAR, 'x', repeat('y', 40000)))", "30890"),
        ("length(split_part(repeat('ab,', 10000), ',', i % 2 + 1))", "16000"),
        ("length(CASE WHEN i < 0 THEN repeat('x', 400000000) ELSE 'y' END)", "8000"),
        ("length(range(i, 4000000000, -1))", "0"),
    ] {
        let sql = format!("SELECT sum({value}) FROM range(8000) t(i)");
        assert_eq!(rows(&engine.query(&sql).expect(&sql)), [[total]], "{sql}");
    }
}

#[test]
fn a_session_has_its_own_limit() {
    let session = engine().session_with(SessionOptions::default().memory_bytes(8_000_000));
    let error = session.query("SELECT length(repeat('x', 400000000))").expect_err("too long");
    assert!(error.message().contains("memory limit of 8.00 MB"), "{error}");
}

/// Each value would take hours, so the only thread is free again only if its kernel stops.
#[test]
fn a_long_computation_stops_with_its_statement() {
    let timeout = std::time::Duration::from_millis(300);
    let engine = Engine::builder().threads(1).timeout(timeout).build().expect("an engine");
    for value in some_of([
        "levenshtein(repeat('a', n), repeat('b', n))",
        "levenshtein(repeat('a', 1000000), repeat('b', 1000000))",
        "TRY(damerau_levenshtein(repeat('a', n), repeat('b', n)))",
        "(SELECT sum(x + y) FROM range(1000000) a(x), range(1000000) b(y))",
        "(SELECT count(*) FROM range(1000000) a(x) JOIN range(1000000) b(y) ON x * y % 7 = 9)",
        "jaro_winkler_similarity(repeat('a', n), repeat('b', n))",
        "list_reduce(range(n), (a, x) -> list_reduce(range(n), (b, y) -> greatest(a, b, y)))",
    ]) {
        let sql = format!("SELECT {value} FROM range(1000000, 1000001) t(n)");
        let error = engine.query(&sql).expect_err(&sql);
        assert_eq!(error.code(), ErrorCode::QueryCanceled, "{sql}: {error}");
        assert!((0..100).any(|_| engine.query("SELECT 1").is_ok()), "{sql} still runs");
    }
}

#[test]
fn a_nested_loop_join_of_long_lists_works_in_small_batches() {
    let join =
        "FROM (SELECT range(20000 + y) l FROM range(2) t(y)), range(300) t(x) WHERE l[x] >= 5";
    let answer = engine().query(&format!("SELECT count(*), sum(len(l)) {join}")).expect("joins");
    assert_eq!(rows(&answer), [["588", "11760294"]]);
}
