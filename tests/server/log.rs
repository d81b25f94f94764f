//! The statement log.

use std::sync::mpsc;

use swath::Engine;

use super::{flight, postgres};

/// Each statement, and its text in the log.
const STATEMENTS: [(&str, &str); 7] = [
    ("SELECT 'hidden', 4711, $$hidden$$ /* hidden */ AS a", "SELECT ?, ?, ?   AS a"),
    ("SELECT 'hidden'::INTEGER", "SELECT ?::INTEGER"),
    ("FROM 'hidden.csv'", "FROM ?"),
    ("SET application_name = 'hidden'", "SET application_name = ?"),
    ("COPY (SELECT 'hidden'::INTEGER) TO STDOUT", "COPY (SELECT ?::INTEGER) TO STDOUT"),
    ("SELECT 'hidden", "?"),
    ("SELECT 'a'hidden'b' FROM", "?"),
];

#[test]
fn no_line_has_a_literal() {
    let (sender, lines) = mpsc::channel();
    let builder = super::configure(Engine::builder()).log(move |line| {
        let _ = sender.send(line.to_string());
    });
    let server = builder.start().expect("a server");
    let postgres = postgres::Client::connect(&server);
    let mut flight = flight::Client::connect(&server);
    let check_line = |expected: &str| {
        let line = lines.recv().expect("a line");
        assert!(line.ends_with(&format!(" sql={expected:?}")), "{line}");
        assert!(!line.contains("hidden"), "{line}");
    };
    for (sql, expected) in STATEMENTS {
        let _ = postgres.query(sql);
        check_line(expected);
        let _ = flight.query(sql);
        check_line(expected);
    }
    let _ = postgres.query(&format!("SELECT '{}'", "hidden ".repeat(10_000)));
    check_line("SELECT ...");
}
