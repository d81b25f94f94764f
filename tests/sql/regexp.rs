//! Every pattern means the same in every function and operator, however it is given.

use swath::{Engine, Session};

use crate::rounds::some_of;
use crate::slt::rows;

/// A pattern, a string that it matches as a whole, and one in which it matches nowhere.
const PATTERNS: &[(&str, &str, &str)] = &[
    // Both syntaxes accept these, with different meanings.
    (r"\<a\>", "<a>", "a"),
    (r"[\<-\>]", "=", "a"),
    (r"[a&&b]", "&", "c"),
    (r"[a~~b]", "~", "c"),
    (r"[+--0]", ",", "."),
    (r"[a[b]]", "[]", "ab"),
    (r"a{1, 2}", "a{1, 2}", "aa"),
    (r"a{02}", "a{02}", "aa"),
    (r"a\b{end}", "a{end}", "a"),
    (r"(?i)\<\p{Greek}+?\>", "<α>", "α"),
    // Only RE2 accepts these.
    (r"a{,2}", "a{,2}", "aa"),
    (r"{a{2}}", "{aa}", "aa"),
    (r"[[\]]", "[", "a"),
    (r"[\w-.]", "-", ","),
    (r"[[:digit:][]", "[", "a"),
    (r"\Qa.\E+", "a..", "ab"),
    (r"\Q(a", "(a", "a"),
    (r"\101[\60-\62]", "A1", "A3"),
    (r"\p{^L}\P{^L}", "1a", "a1"),
    (r"(?P<1st>a)", "a", "b"),
    // Only the `regex` crate accepts these.
    (r"(?x) \< a \>", "a", "ab"),
    (r"\<\u0061\u{62}", "ab", "cab"),
    (r"[\p{Alphabetic}&&\p{ASCII}]", "a", "é"),
    (r"[\w--\d]", "a", "1"),
    (r"\<a++", "aa", "ba"),
    // These mean the same in both, and DataFusion simplifies them.
    (r"a\\b", r"a\b", "ab"),
    (r"^a\\$", r"a\", "a"),
    (r"x|\x5c", r"\", "y"),
    (r"a\.b", "a.b", "a-b"),
    // Above the default size limit of the `regex` crate.
    (r"^\w{1,255}$", "café", "a-b"),
];

/// Conditions that hold for the first string of a pattern, and not for the second.
const CONDITIONS: &[&str] = &[
    "s ~ {p}",
    "s ~* {p}",
    "NOT (s !~ {p})",
    "NOT (s !~* {p})",
    "s SIMILAR TO {p}",
    "regexp_count(s, {p}) = 1",
    "regexp_extract(s, {p}) = s",
    "regexp_extract_all(s, {p}) = [s]",
    "regexp_full_match(s, {p})",
    "regexp_instr(s, {p}) = 1",
    "regexp_like(s, {p})",
    "regexp_like(s, {p}, 'i')",
    "regexp_match(s, {p}) IS NOT NULL",
    "regexp_matches(s, {p})",
    "regexp_replace(s, {p}, '') = ''",
    "regexp_replace(s, {p}, '', 'g') = ''",
    "regexp_split_to_array(s, {p}) = ['', '']",
    "(SELECT count(*) FROM (SELECT regexp_split_to_table(s, {p}))) = 2",
    "str_split_regex(s, {p}) = ['', '']",
    "string_split_regex(s, {p}) = ['', '']",
];

fn query(session: &Session, sql: &str) -> Vec<Vec<String>> {
    rows(&session.query(sql).unwrap_or_else(|error| panic!("{sql}: {error}")))
}

#[test]
fn every_function_has_a_condition() {
    for (name, _) in Engine::open().expect("an engine").session().function_signatures() {
        let is_tested = CONDITIONS.iter().any(|condition| condition.contains(&format!("{name}(")));
        assert!(is_tested || !name.contains("regex") || name == "regexp_escape", "{name}");
    }
}

#[test]
fn patterns_mean_the_same_in_every_function() {
    let session = Engine::open().expect("an engine").session();
    let check = |given: &str, cases: &[(&str, &str, &str)]| {
        let values = cases.iter().map(|(pattern, matching, other)| {
            format!("('{pattern}', '{matching}', true), ('{pattern}', '{other}', false)")
        });
        let values = values.collect::<Vec<_>>().join(", ");
        let items = CONDITIONS.join(", ").replace("{p}", given);
        let sql = format!("SELECT p, expected, {items} FROM (VALUES {values}) t(p, s, expected)");
        for row in query(&session, &sql) {
            for (found, condition) in row[2..].iter().zip(CONDITIONS) {
                assert_eq!(*found, row[1], "{condition} with {} as {given}", row[0]);
            }
        }
    };
    check("p", PATTERNS);
    check("arrow_cast(p, 'Dictionary(Int32, Utf8)')", PATTERNS);
    for case in some_of(PATTERNS) {
        check(&format!("'{}'", case.0), &[*case]);
        check(&format!("('{}' || '')", case.0), &[*case]);
    }
}

#[test]
fn patterns_mean_the_same_for_column_names() {
    let session = Engine::open().expect("an engine").session();
    for (pattern, matching, other) in some_of(PATTERNS) {
        for (item, expected) in [
            (format!("COLUMNS('{pattern}')"), "1"),
            (format!("* SIMILAR TO '{pattern}'"), "1"),
            (format!("* NOT SIMILAR TO '{pattern}'"), "2"),
        ] {
            let sql = format!(r#"SELECT {item} FROM (SELECT 1 AS "{matching}", 2 AS "{other}")"#);
            assert_eq!(query(&session, &sql), [[expected]], "{sql}");
        }
    }
}

#[test]
fn the_size_of_a_pattern_has_a_stated_limit() {
    let session = Engine::open().expect("an engine").session();
    assert_eq!(query(&session, r"SELECT repeat('é', 1000) ~ '^\w{1000}'"), [["true"]]);
    let error = session.query(r"SELECT 'a' ~ '(\w{1000}){9}'").expect_err("too large");
    assert!(error.message().contains("the limit of 64 MiB"), "{error}");
    assert_eq!(query(&session, "SELECT 'a' ~ '([[:word:]]{1000}){9}'"), [["false"]]);
}
