//! Every aggregate of the registry gives with DISTINCT what it gives for the distinct rows of its
//! arguments.

use swath::{Engine, Session};

use crate::slt::rows_of;

/// Each `y` has one `x`, so that no result depends on how ties are broken.
const ROWS: &str = "CREATE TABLE t AS SELECT 1 AS g, x, y, x > 2 AS b, x::VARCHAR AS s
    FROM (VALUES (1, 2), (1, 2), (1, 2), (1, 2), (3, 5), (3, 7), (4, 1), (9, 9), (9, 9), (20, 4),
                 (2, 10), (10, 3), (NULL, 6), (5, NULL)) v(x, y)";

/// These take no values as arguments, or return one that depends on the order of the rows.
const SKIPPED: [&str; 11] = [
    "any_value",
    "approx_top_k",
    "arbitrary",
    "count_star",
    "first",
    "grouping",
    "grouping_id",
    "last",
    "lttb",
    "mode",
    "percentile_disc",
];

/// With another DISTINCT argument beside it, a call is not rewritten as a GROUP BY.
const SHAPES: [&str; 5] = [
    "SELECT {call} FROM t",
    "SELECT {call} FROM t HAVING count(DISTINCT g) = 1",
    "SELECT {call} FROM t GROUP BY g HAVING count(DISTINCT g) = 1",
    "SELECT {call} FROM t GROUP BY ROLLUP (g) LIMIT 1",
    "SELECT {call} FILTER (WHERE g = 1) FROM t GROUP BY g",
];
const WINDOW: &str = "SELECT {call} OVER () FROM t LIMIT 1";

/// The arguments for the parameters in the syntax of a function, without and with optional ones.
fn list_arguments(syntax: &str) -> Vec<Vec<&'static str>> {
    let (_, rest) = syntax.split_once('(').expect("a call");
    let (parameters, after) = rest.split_once(')').expect("a call");
    let is_text = parameters.contains("separator");
    let mut lists = vec![Vec::from_iter(after.contains("WITHIN GROUP").then_some("x"))];
    for (idx, part) in parameters.split('[').enumerate() {
        if idx > 0 {
            lists.push(lists[idx - 1].clone());
        }
        let names = part.split(|it: char| !it.is_alphanumeric() && it != '_');
        for name in names.take_while(|name| *name != "ORDER").filter(|name| !name.is_empty()) {
            lists[idx].push(match name {
                "x" if is_text => "s",
                "x" | "value" => "x",
                "y" | "key" | "weight" => "y",
                "condition" => "b",
                "fraction" => "0.5",
                "n" => "3",
                "centroids" | "sample_size" => "100",
                "bins" | "values" => "[3, 9]",
                "separator" => "'-'",
                _ => panic!("{syntax} has a new kind of parameter: {name}"),
            });
        }
    }
    lists.dedup();
    lists
}

/// A collection of values is sorted, and a number is rounded.
fn result(session: &Session, sql: &str, is_collection: bool) -> Result<String, String> {
    let answer = session.query(sql).map_err(|error| error.to_string())?;
    let text = rows_of(answer.batches()).concat().concat();
    if is_collection {
        let mut characters = Vec::from_iter(text.chars());
        characters.sort_unstable();
        return Ok(String::from_iter(characters));
    }
    Ok(text.parse::<f64>().map_or(text, |number| format!("{number:.9}")))
}

#[test]
fn every_aggregate_honors_distinct() {
    let session = Engine::open().expect("an engine").session();
    session.query(ROWS).expect("a table");
    let mut functions = session.function_docs();
    functions.retain(|it| it.category == "Aggregate" && !SKIPPED.contains(&it.name.as_str()));
    assert!(functions.len() > 70);
    let mut failures = Vec::new();
    for function in functions {
        let name = &function.name;
        let is_collection =
            function.syntax.contains("separator") || function.syntax.contains("[ORDER");
        for arguments in list_arguments(&function.syntax) {
            let columns = arguments.iter().filter(|it| it.chars().all(char::is_alphabetic));
            let columns = Vec::from_iter(columns.copied()).join(", ");
            let arguments = arguments.join(", ");
            let plain =
                format!("SELECT {name}({arguments}) FROM (SELECT DISTINCT {columns} FROM t)");
            let expected = result(&session, &plain, is_collection);
            let has_window =
                session.query(&format!("SELECT {name}({arguments}) OVER () FROM t")).is_ok();
            for shape in SHAPES.into_iter().chain(has_window.then_some(WINDOW)) {
                let sql = shape.replace("{call}", &format!("{name}(DISTINCT {arguments})"));
                let found = result(&session, &sql, is_collection);
                if found != expected || found.is_err() {
                    failures.push(format!("{sql}: {found:?}, expected {expected:?}"));
                }
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn an_aggregate_of_a_program_honors_distinct() {
    let session = Engine::open().expect("an engine").session();
    session.query(ROWS).expect("a table");
    let add = |total: &mut i64, value: i64| *total += value;
    session
        .register_aggregate("total", || 0_i64, add, add, |total: &i64| *total)
        .expect("a function");
    for shape in SHAPES.into_iter().chain([WINDOW]) {
        let sql = shape.replace("{call}", "total(DISTINCT x)");
        assert_eq!(result(&session, &sql, false).as_deref(), Ok("54.000000000"), "{sql}");
    }
}
