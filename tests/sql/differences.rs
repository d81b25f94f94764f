//! Remarks on SQL that has another value in DuckDB.

use swath::{Engine, NoteKind};

use crate::slt::rows;
use crate::support::{isolated_swath, with_slashes};

/// A query with a remark, the same query after following the hint, and the result of that one.
const REMARKED: &[(&str, &str, &str)] = &[
    (
        "sum(column1) FROM '{dir}/bare.csv'",
        "sum(b) FROM read_csv('{dir}/bare.csv', names => ['a', 'b'])",
        "30",
    ),
    ("[1.0, 0] <=> [0.0, 1]", "list_cosine_distance([1.0, 0], [0.0, 1])", "1.0"),
    ("listagg(a) FROM t", "listagg(a, ',' ORDER BY a) FROM t", "1,2"),
    ("a FROM t WHERE (a, b) <> (1, 1)", "count(*) FROM t WHERE row(a, b) <> row(1, 1)", "2"),
    ("(a, b) = (a, b) FROM t", "bool_and(row(a, b) = row(a, b)) FROM t", "true"),
    ("(1, NULL) IN ((1, NULL))", "row(1, NULL) IN (row(1, NULL))", "true"),
    (r"regexp_matches('a cat', '\<cat\>')", r"regexp_matches('a cat', '\bcat\b')", "true"),
    (r"'a cat' ~ ('\<' || 'cat')", r"'a cat' ~ ('\b' || 'cat')", "true"),
    ("'5 kg' SIMILAR TO '[0-9]+%'", "regexp_full_match('5 kg', '[0-9]+%')", "false"),
    ("'5 kg' SIMILAR TO '5%'", r"'5 kg' SIMILAR TO '5%' ESCAPE '\'", "true"),
    ("* LIKE 'a%' FROM u", "COLUMNS(c -> c LIKE 'a%') FROM u", "1"),
    ("* SIMILAR TO '.b' FROM u", "* SIMILAR TO '^(.b)$' FROM u", "1"),
    ("strftime(DATE '2024-03-07', '%x')", "strftime(DATE '2024-03-07', '%F')", "2024-03-07"),
    ("format('{:.2}', 0.000456)", "format('{:.2g}', 0.000456)", "0.00046"),
];

const UNAFFECTED: &[&str] = &[
    "* FROM '{dir}/bare.csv'",
    "column1 FROM '{dir}/named.csv'",
    "column1 FROM (VALUES (1, 2))",
    "a <=> b FROM t",
    "(a, a) <> (1, 1) FROM t",
    "a FROM t WHERE (a, b) IN ((1, 2), (2, 2))",
    r"regexp_matches('a', '\\<'), replace('a', '\<', ''), 'a' ~ '(?x) \< a'",
    "'a' SIMILAR TO 'a+'",
    "* ILIKE 'a%', * LIKE '%c', * SIMILAR TO '.b.?' FROM u",
    "strftime(DATE '2024-03-07', '%%x')",
    "format('{:.2} {:.2f}', 0.5::DOUBLE, 0.5)",
];

#[test]
fn only_affected_queries_have_a_remark_and_its_hint_works() {
    let dir = tempfile::tempdir().expect("a directory");
    std::fs::write(dir.path().join("bare.csv"), "1,10\n2,20\n").expect("a file");
    std::fs::write(dir.path().join("named.csv"), "column1,column2\n1,10\n").expect("a file");
    let session = Engine::open().expect("an engine").session();
    for sql in [
        "CREATE TABLE t (a INT NOT NULL, b INT)",
        "INSERT INTO t VALUES (1, NULL), (2, 2)",
        r#"CREATE TABLE u AS SELECT 1 AS ab, 2 AS "Abc""#,
    ] {
        session.query(sql).expect(sql);
    }
    let check = |query: &str, remark_count: usize| {
        let sql = format!("SELECT {}", query.replace("{dir}", &with_slashes(dir.path())));
        let answer = session.query(&sql).unwrap_or_else(|error| panic!("{sql}: {error}"));
        let remarks = answer.notes().iter().filter(|note| note.kind == NoteKind::Difference);
        assert_eq!(remarks.count(), remark_count, "{sql}");
        rows(&answer).concat().join(" ")
    };
    for (written, hinted, expected) in REMARKED {
        check(written, 1);
        assert_eq!(check(hinted, 0), *expected, "{hinted}");
    }
    for query in UNAFFECTED {
        check(query, 0);
    }
}

#[test]
fn a_remark_is_not_fatal() {
    let output = isolated_swath().args(["--fatal-notes", "SELECT listagg('a')"]).output();
    let output = output.expect("the program runs");
    let notes = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && notes.contains("no separator"), "{notes}");
}
