//! Constant statements are evaluated without the optimizer, and must behave the same as with it.

use swath::{Engine, Session};

use crate::rounds::some_of;
use crate::slt::rows;

#[rustfmt::skip]
const VALUES: &[&str] = &[
    "NULL", "true", "0", "-129", "20240105", "9223372036854775807", "0.5", "-2.675", "1e300", "''", "' 7 '", "'1.5'",
    "'yes'", "'nan'", "'2024-03-31'", "'2024-03-31 02:30:00'", "'2024-03-31 02:30:00+05'", "'9999-12-31'", "'10:30'",
    "'1 day'", "'[1, NULL]'", "DATE '2024-02-29'", "TIMESTAMPTZ '2024-10-27 02:30:00'", "1 + 1", "upper('a')",
];
#[rustfmt::skip]
const TYPES: &[&str] = &[
    "BOOLEAN", "TINYINT", "UBIGINT", "DECIMAL(5, 2)", "REAL", "VARCHAR", "BLOB", "DATE", "TIME", "TIMESTAMP",
    "TIMESTAMP_NS", "TIMESTAMPTZ", "INTERVAL", "INT[]",
];

/// A session with the fast path, and one without.
fn sessions() -> [Session; 2] {
    [false, true].map(|is_plain| {
        let session = Engine::builder().plain_plans(is_plain).build().expect("an engine").session();
        session.query("SET TimeZone = 'Europe/Berlin'").expect("a zone");
        session
    })
}

/// The types, rows and notes of a statement, or its error.
fn outcome(session: &Session, sql: &str) -> String {
    match session.query(sql) {
        Ok(answer) => {
            let notes: Vec<_> = answer.notes().iter().map(|note| &note.message).collect();
            format!("{:?} {:?} {notes:?}", answer.schema().fields(), rows(&answer))
        }
        Err(error) => error.to_string(),
    }
}

fn check([short, plain]: &[Session; 2], sql: &str) {
    assert_eq!(outcome(short, sql), outcome(plain, sql), "{sql}");
}

#[test]
fn every_cast_of_a_literal() {
    let sessions = sessions();
    for value in VALUES {
        check(&sessions, &format!("SELECT {value}"));
        for target in some_of(TYPES) {
            check(&sessions, &format!("SELECT ({value})::{target} AS x"));
        }
    }
}

#[test]
fn long_lists_with_mixed_literals() {
    let sessions = sessions();
    let row = |n: usize| {
        let [number, time] = [
            ["1", "2.50", "NULL", "-0.125"],
            ["'2024-03-31'", "NULL", "'2024-01-01 10:00'", "DATE '2000-01-01'"],
        ];
        format!("({n}, {}, {}, 'row {n}')", number[n % 4], time[n / 2 % 4])
    };
    let values = Vec::from_iter((0..300).map(row)).join(", ");
    for sql in [
        "CREATE TABLE t (id SMALLINT NOT NULL, x DECIMAL(6, 2), at_time TIMESTAMPTZ, s VARCHAR)"
            .to_string(),
        format!("INSERT INTO t VALUES {values}"),
        format!("INSERT INTO t VALUES {values}, (40000, 0, NULL, '')"),
        format!("INSERT INTO t VALUES {values}, (1, 'x', NULL, '')"),
        format!("INSERT INTO t VALUES {values}, (NULL, 0, NULL, '')"),
        "FROM t".to_string(),
        format!("VALUES {values}"),
        format!(
            "SELECT id, v.b FROM (VALUES {values}) v(a, b, c, d) JOIN t ON s = d WHERE a > 9 ORDER BY id"
        ),
    ] {
        check(&sessions, &sql);
    }
}

#[test]
fn each_statement_sees_the_current_functions_and_settings() {
    let [session, _] = sessions();
    let value = |sql: &str| rows(&session.query(sql).expect(sql)).concat().concat();
    for factor in [2_i64, 3] {
        session.register_function("scaled", move |x: i64| x * factor).expect("a free name");
        assert_eq!(value("SELECT scaled(5)"), (5 * factor).to_string());
        session.deregister_function("scaled").expect("a function");
        assert!(session.query("SELECT scaled(5)").is_err());
    }
    let before = value("SELECT epoch_us(now())");
    for (zone, expected) in [("UTC", "0"), ("Asia/Tokyo", "9")] {
        value(&format!("SET TimeZone = '{zone}'"));
        assert_eq!(value("SELECT hour(to_timestamp(0))"), expected);
    }
    assert_ne!(value("SELECT epoch_us(now())"), before);
}
