//! Plans show the names that the user wrote, and stages fit the terminal.

use std::fs;
use std::sync::LazyLock;

use regex::Regex;
use swath::{AnswerStream, Engine, Handle, Params, Session};
use swath_testing::outside_data;

use crate::slt::rows;

const WIDTH: usize = 80;

/// The forms of the names that the binder, our rules and DataFusion's generate.
static GENERATED: LazyLock<Regex> = LazyLock::new(|| {
    let forms = [
        r"__[a-z]+_\w+",
        r"\beager (state|result|key)",
        r"\b(alias|outer|group_alias_)\d+",
        r"\w@\d+\b",
        r"\b(U?Int\d+|Float\d+|Utf8(View)?|Boolean|Decimal128|Date32|Timestamp[A-Z]\w+)\(",
        r"\w+Exec\b",
    ];
    Regex::new(&forms.join("|")).expect("a pattern")
});

/// What is wrong with the plans of a query. A query that cannot be planned has no faults.
pub(crate) fn find_fault(session: &Session, sql: &str) -> Option<String> {
    ["EXPLAIN", "EXPLAIN STAGES"].into_iter().find_map(|explain| {
        let handle = Handle::default();
        handle.set_text_width(WIDTH);
        let stream = session.query_stream(&format!("{explain} {sql}"), &Params::new(), &handle);
        let plan = rows(&stream.and_then(AnswerStream::collect_all).ok()?).concat().join("\n");
        let mut names = GENERATED.find_iter(&plan).map(|found| found.as_str());
        if let Some(name) = names.find(|name| !sql.contains(name)) {
            return Some(format!("`{name}` is a generated name in\n{plan}"));
        }
        let is_too_wide = plan.lines().any(|line| line.chars().count() > WIDTH);
        (is_too_wide && explain != "EXPLAIN").then(|| format!("a line is too wide in\n{plan}"))
    })
}

/// Checks each `.sql` file of a directory.
fn check_queries(session: &Session, directory: &std::path::Path, expected_count: usize) {
    let paths = fs::read_dir(directory).expect("queries").map(|it| it.expect("an entry").path());
    let paths = Vec::from_iter(paths.filter(|path| path.extension().is_some_and(|it| it == "sql")));
    assert_eq!(paths.len(), expected_count);
    let faults = paths.iter().filter_map(|path| {
        let sql = fs::read_to_string(path).expect("a query");
        session.query(&format!("EXPLAIN {sql}")).expect("a plan");
        Some(format!("{}: {}", path.display(), find_fault(session, &sql)?))
    });
    let faults = Vec::from_iter(faults);
    assert!(faults.is_empty(), "{}", faults.join("\n\n"));
}

fn session() -> Session {
    Engine::builder().threads(2).build().expect("an engine").session()
}

#[test]
fn tpch_plans_are_readable() {
    check_queries(&session(), "queries/tpch".as_ref(), 22);
}

/// `python3 benches/compare/tpcds.py DIR` writes the queries and small tables.
#[test]
#[ignore = "plans 99 large queries: `.ci/run sql-settings` runs it"]
fn tpcds_plans_are_readable() {
    let Some(directory) = outside_data("corpora/tpcds") else { return };
    let session = session();
    for entry in fs::read_dir(&directory).expect("tables") {
        let path = entry.expect("an entry").path();
        if path.extension().is_some_and(|it| it == "parquet") {
            let name = path.file_stem().expect("a name").to_string_lossy();
            session.register(&name, &path.to_string_lossy()).expect("a table");
        }
    }
    check_queries(&session, &directory, 99);
}
