//! Functions that a program registers.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use chrono::{Datelike, NaiveDate};
use datafusion::arrow::array::{ArrayRef, Int64Array, RecordBatch};
use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{PartitionEvaluator, Volatility, create_udwf};
use swath::{Engine, ErrorCode, NoteKind, Session};

use crate::slt::rows;

/// A window function that gives every row the size of its partition.
#[derive(Debug)]
struct PartitionSize;

impl PartitionEvaluator for PartitionSize {
    fn evaluate_all(&mut self, _: &[ArrayRef], len: usize) -> datafusion::common::Result<ArrayRef> {
        Ok(Arc::new(Int64Array::from(vec![len as i64; len])))
    }
}

fn with_functions(engine: &Engine) -> swath::Result<Session> {
    let session = engine.session();
    let counter = AtomicI64::new(0);
    session.register_function("next_id", move || counter.fetch_add(1, Ordering::Relaxed))?;
    session.register_function("Scaled", |a: i64, b: &str| a as f64 * b.len() as f64)?;
    session.register_function("or_none", |a: Option<&str>| a.unwrap_or("none").to_string())?;
    session.register_function("to_int", |a: String| a.parse::<i32>())?;
    session.register_function("year_of", |day: NaiveDate| Some(day.year()))?;
    session.register_function(
        "pick",
        |a: bool, b: u8, c: f64, d: &[u8]| {
            if a { f64::from(b) } else { c + d.len() as f64 }
        },
    )?;
    session.register_function("explode_now", |a: i64| -> i64 { panic!("bad {a}") })?;
    session.register_aggregate(
        "total_len",
        || 0_i64,
        |total: &mut i64, text: &str| *total += text.len() as i64,
        |total, other| *total += other,
        |total| *total,
    )?;
    let evaluator = Arc::new(|| Ok(Box::new(PartitionSize) as Box<dyn PartitionEvaluator>));
    let result = Arc::new(DataType::Int64);
    let window = create_udwf("PartSize", DataType::Int64, result, Volatility::Immutable, evaluator);
    session.register_udwf(window)?;
    let schema = Arc::new(Schema::new(vec![Field::new("Square", DataType::Int64, false)]));
    session.register_table_function("squares", Arc::clone(&schema), move |arguments| {
        let [ScalarValue::Int64(Some(count))] = arguments else { return Err("needs a count") };
        let squares = Arc::new(Int64Array::from_iter_values((1..=*count).map(|n| n * n)));
        Ok(vec![RecordBatch::try_new(Arc::clone(&schema), vec![squares]).expect("a batch")])
    })?;
    Ok(session)
}

fn session() -> Session {
    with_functions(&Engine::open().expect("opens")).expect("registers")
}

#[test]
fn registered_functions_compute() {
    let session = session();
    let mut failures = Vec::new();
    for (sql, expected) in [
        ("SELECT SCALED(2, 'abc'), scaled(NULL, 'a'), Scaled(2::TINYINT, NULL)", "6.0 NULL NULL"),
        ("SELECT count(DISTINCT next_id()) FROM range(5)", "5"),
        ("SELECT or_none(NULL), or_none('a'), to_int('7'), year_of('2024-02-29')", "none a 7 2024"),
        ("SELECT pick(true, 1, 0.5, X'00'), pick(false, 1, 0.5, X'00')", "1.0 1.5"),
        ("SELECT scaled(sum(range), 'a') FROM range(4)", "6.0"),
        ("SELECT TOTAL_LEN(range::VARCHAR) FROM range(100000)", "488890"),
        ("SELECT total_len('ab') FROM range(50000) GROUP BY range % 2", "50000; 50000"),
        ("SELECT total_len(DISTINCT s) FROM (VALUES ('ab'), ('ab'), (NULL)) t(s)", "2"),
        ("SELECT total_len('ab') OVER (ORDER BY range) FROM range(2)", "2; 4"),
        ("SELECT partsize(range) OVER () FROM range(2)", "2; 2"),
        ("SELECT sum(square) FROM SQUARES(1 + 2)", "14"),
        ("SELECT count(*) FROM squares(3)", "3"),
        ("FROM (SELECT sum(Square) FROM squares(2)), (SELECT sum(Square) FROM squares(3))", "5 14"),
    ] {
        let found = session.query(sql).map(|answer| {
            rows(&answer).iter().map(|row| row.join(" ")).collect::<Vec<_>>().join("; ")
        });
        if found.as_deref().ok() != Some(expected) {
            failures.push(format!("{sql}: {found:?}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn failures_name_the_function() {
    let session = session();
    let mut failures = Vec::new();
    for (sql, code, expected) in [
        ("SELECT to_int('x')", ErrorCode::FunctionFailed, "`to_int` failed: invalid digit"),
        ("SELECT explode_now(range) FROM range(1)", ErrorCode::FunctionFailed, "panicked: bad 0"),
        ("FROM squares('a')", ErrorCode::FunctionFailed, "needs a count"),
        ("SELECT scaled(1.5, 'a')", ErrorCode::UndefinedFunction, "`scaled` does not accept"),
        (
            "SELECT total_len('a') OVER (ORDER BY range ROWS 1 PRECEDING) FROM range(3)",
            ErrorCode::FeatureNotSupported,
            "sliding",
        ),
        ("SELECT scaled(1)", ErrorCode::UndefinedFunction, "scaled"),
        ("SELECT scaledd(1, 'a')", ErrorCode::UndefinedFunction, "mean scaled"),
        ("FROM squaress(1)", ErrorCode::UndefinedFunction, "did you mean squares?"),
        ("SELECT squares(1)", ErrorCode::UndefinedFunction, "is a table function"),
    ] {
        let error = session.query(sql).expect_err(sql);
        if error.code() != code || !error.to_string().contains(expected) {
            failures.push(format!("{sql}: {:?} {error}", error.code()));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn names_are_listed_replaced_and_reserved() {
    let session = session();
    let signature = ("scaled".to_string(), "scaled(BIGINT, VARCHAR)".to_string());
    assert!(session.function_signatures().contains(&signature));
    session.register_function("total_len", |a: i64| a + 1).expect("replaces");
    assert_eq!(rows(&session.query("SELECT total_len(1)").expect("runs")), [["2"]]);
    for name in ["SUBSTRING", "cast", "swath_by_type"] {
        let error = session.register_function(name, |a: i64| a).expect_err(name);
        assert_eq!(error.code(), ErrorCode::DuplicateObject);
    }
}

#[test]
fn a_function_hides_the_built_in_one_of_its_name_and_changes_no_other() {
    let session = session();
    let run = |sql: &str| rows(&session.query(sql).expect(sql)).concat();
    let built_in = "SELECT year(DATE '2024-03-15'), 2 ^ 3, [7, 8][2], avg(n) FROM range(3) t(n)";
    let expected = run(built_in);
    for name in ["abs", "array_element", "date_part", "isodow", "power", "SUM"] {
        session.register_function(name, |n: i64| n + 100).expect(name);
        assert_eq!(run(&format!("SELECT {name}(n) FROM range(2) t(n)")), ["100", "101"], "{name}");
        assert_eq!(run(built_in), expected, "{name}");
        session.deregister_function(name).expect(name);
    }
    assert_eq!(run("SELECT abs(-1), sum(2)"), ["1", "2"]);

    let add = |total: &mut i64, n: i64| *total += n;
    session.register_aggregate("max", || 0_i64, add, add, |total| *total).expect("registers");
    assert_eq!(run("SELECT max(n), arg_max(n, n) FROM range(5) t(n)"), ["10", "4"]);
}

#[test]
fn a_cluster_session_runs_registered_functions_locally() {
    let engine = crate::cluster::statements::on_cluster(Engine::builder()).expect("an address");
    let (remote, local) = (with_functions(&engine.build().expect("builds")), session());
    let remote = remote.expect("registers");
    for call in [
        "max(scaled(1, region))",
        "total_len(region)",
        "DISTINCT total_len(region) OVER ()",
        "DISTINCT partsize(1) OVER ()",
        "count(*) + (SELECT count(*) FROM squares(2))",
    ] {
        let sql = format!("SELECT {call} FROM 'testdata/sales'");
        let answer = remote.query(&sql).expect(call);
        assert_eq!(rows(&answer), rows(&local.query(&sql).expect(call)));
        assert!(answer.notes().iter().any(|note| note.kind == NoteKind::RanHere), "{call}");
    }
}
