//! Every function and operator with wrong types and a wrong number of arguments.

use std::sync::LazyLock;

use regex::Regex;
use swath::{Engine, Error, ErrorCode, Place, Session};

use crate::rounds::some_of;

/// A row of NULLs has few invalid values, so that mostly types fail.
const TABLE: &str = "CREATE TABLE t (s VARCHAR, f DOUBLE, d DATE, n BIGINT, l VARCHAR[], b BOOLEAN, \
                     r STRUCT(a BIGINT)); INSERT INTO t (s) VALUES (NULL)";
const ARGUMENTS: [&str; 12] = [
    "",
    "s",
    "d",
    "r",
    "l",
    "b",
    "s, s",
    "d, l",
    "r, r",
    "l, f",
    "s, r, n",
    "n, n, n, n, n, n, n, n",
];
const OPERATORS: [&str; 26] = [
    "+",
    "-",
    "*",
    "/",
    "//",
    "%",
    "^",
    "||",
    "&",
    "|",
    "<<",
    ">>",
    "=",
    "<",
    ">=",
    "~",
    "@>",
    "&&",
    "->",
    "->>",
    "AND",
    "OR",
    "LIKE",
    "ILIKE",
    "SIMILAR TO",
    "AT TIME ZONE",
];
const COLUMNS: [&str; 6] = ["s", "f", "d", "l", "b", "r"];

static INTERNAL_WORDS: LazyLock<Regex> = LazyLock::new(|| {
    let types = r"\b(U?Int\d+|Utf8\w*|Float\d+|Date32|MonthDayNano|DataType|Boolean)\b|\b(List|Struct|Timestamp)\(";
    let words =
        r"(?i:coerc|signature|during planning|invalid argument error|datafusion)|swath_|a bug";
    Regex::new(&format!("{types}|{words}")).expect("a pattern")
});

/// The errors about an argument that is NULL or not constant, which come from the running plan.
static ABOUT_VALUES: LazyLock<Regex> = LazyLock::new(|| {
    let nulls = "got NULL|cannot be (?i:null)|assertion failed|key must be a string";
    let constants = "not constant|a scalar|dynamically decided|a string literal";
    Regex::new(&format!("{nulls}|{constants}")).expect("a pattern")
});

fn session() -> Session {
    let session = Engine::open().expect("an engine").session();
    session.query(TABLE).expect("a table");
    session
}

/// What is wrong with the error of a statement, which should be at this column and have this name.
fn find_fault(error: &Error, name: &str, column: u64) -> Option<&'static str> {
    if INTERNAL_WORDS.is_match(&error.to_string()) {
        Some("has internal words")
    } else if ABOUT_VALUES.is_match(error.message()) {
        None
    } else if error.code() == ErrorCode::SyntaxError {
        error.place().is_none().then_some("has no position")
    } else if error.place() != Some(&Place::Sql { line: 1, column }) {
        Some("has the wrong position")
    } else if !error.to_string().to_lowercase().contains(name) {
        Some("lacks the name")
    } else {
        None
    }
}

#[test]
fn a_call_that_does_not_fit_is_named_and_located() {
    let session = session();
    let mut faults = Vec::new();
    for (name, _) in some_of(session.function_signatures()) {
        for arguments in ARGUMENTS {
            // A call that is an aggregate for some arguments and not for others has no other fault.
            let sql = format!("SELECT {name}({arguments}) FROM t GROUP BY s, f, d, n, l, b, r");
            if let Err(error) = session.query(&sql)
                && let Some(fault) = find_fault(&error, &name, 8)
            {
                faults.push(format!(
                    "{name}({arguments}) {fault}: {error:?}",
                    error = error.to_string()
                ));
            }
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
fn an_operator_that_does_not_fit_is_located() {
    let session = session();
    let mut faults = Vec::new();
    for operator in some_of(OPERATORS) {
        for (left, right) in COLUMNS.iter().flat_map(|left| COLUMNS.map(|right| (left, right))) {
            let operation = format!("{left} {operator} {right}");
            if let Err(error) = session.query(&format!("SELECT {operation} FROM t"))
                && let Some(fault) = find_fault(&error, "", 10)
            {
                faults.push(format!("{operation} {fault}: {:?}", error.to_string()));
            }
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
fn the_error_is_about_the_innermost_written_operation() {
    let session = session();
    session.query("CREATE MACRO twice(x) AS x * 2").expect("a macro");
    for (sql, column, expected) in [
        (
            "SELECT year(d) + year(r) FROM t",
            18,
            "`year` does not accept the argument types (STRUCT(a BIGINT))",
        ),
        ("SELECT corr(f) FROM t", 8, "`corr` does not accept the argument types (DOUBLE)\n"),
        ("SELECT corr(f) FROM t", 8, "hint: usage: corr("),
        ("SELECT abs(n * 2 * d) FROM t", 18, "operator does not exist: BIGINT * DATE"),
        ("SELECT twice(d) FROM t", 8, "`twice` does not accept the argument types (DATE)"),
        ("SELECT sum(s) OVER (ORDER BY d) FROM t", 8, "hint: add a cast: x::DOUBLE"),
        (
            "FROM t WHERE n IN (SELECT sqrt(d) FROM t)",
            27,
            "`sqrt` does not accept the argument types (DATE)",
        ),
        ("SELECT d::INTERVAL FROM t", 9, "cannot cast DATE to INTERVAL"),
        ("SELECT trim(d) FROM t", 8, "`trim` does not accept the argument types (DATE)"),
        ("UPDATE t SET n = n + l", 20, "operator does not exist: BIGINT + VARCHAR[]"),
        ("SELECT x::DECIMAL(9, 2) FROM (VALUES ('a')) v(x)", 8, "cannot cast 'a' to DECIMAL(9,2)"),
    ] {
        let error = session.query(sql).expect_err(sql);
        assert!(error.to_string().contains(expected), "{sql}: {error}");
        assert_eq!(error.place(), Some(&Place::Sql { line: 1, column }), "{sql}: {error}");
    }
}
