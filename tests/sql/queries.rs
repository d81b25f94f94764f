//! The statements in `queries/`.

use std::fs;

use datafusion::arrow::util::display::{ArrayFormatter, FormatOptions};
use swath::Engine;

/// Every statement in queries/ runs and returns a result.
#[test]
fn example_queries_run_unmodified() {
    let engine = Engine::open().expect("opens");
    let mut count = 0;
    for dir in ["queries/classic", "queries/tour", "queries/graph", "queries/h2o", "queries/hits"] {
        for entry in fs::read_dir(dir).expect("a folder") {
            let path = entry.expect("an entry").path();
            if path.extension().is_none_or(|extension| extension != "sql") {
                continue;
            }
            let sql = fs::read_to_string(&path).expect("a query");
            let params = swath::params! { "key" => 2 };
            let answer = engine
                .query_with(&sql, &params)
                .unwrap_or_else(|error| panic!("{path:?}: {error}"));
            assert!(answer.row_count() > 0, "{path:?}");
            count += 1;
        }
    }
    assert!(count >= 58, "{count} queries");
}

/// The 22 TPC-H queries return the same results as DuckDB on the same files (scale factor 0.001).
/// Numbers are compared to four digits, because sums of DOUBLE depend on the order of additions.
#[test]
fn tpch_results_match_duckdb() {
    let engine = Engine::open().expect("opens");
    let mut found = String::new();
    for number in 1..=22 {
        let sql = fs::read_to_string(format!("queries/tpch/q{number:02}.sql")).expect("a query");
        let answer = engine.query(&sql).unwrap_or_else(|error| panic!("q{number:02}: {error}"));
        found += &format!("q{number:02}\n");
        for batch in answer.batches() {
            let columns: Vec<_> = batch
                .columns()
                .iter()
                .map(|column| ArrayFormatter::try_new(column, &FormatOptions::default()))
                .collect::<Result<_, _>>()
                .expect("printable");
            for row in 0..batch.num_rows() {
                let cells: Vec<String> = batch
                    .columns()
                    .iter()
                    .zip(&columns)
                    .map(|(column, shown)| {
                        let text = shown.value(row).to_string();
                        match text.parse::<f64>() {
                            Ok(number) if column.data_type().is_numeric() => format!("{number:.4}"),
                            _ => text,
                        }
                    })
                    .collect();
                found += &format!("{}\n", cells.join("|"));
            }
        }
    }
    assert_eq!(found, fs::read_to_string("testdata/tpch/answers.txt").expect("the answers"));
}

/// Ranks and components that can be checked by hand.
#[test]
fn graph_queries_run_to_completion() {
    let engine = Engine::open().expect("opens");
    let lines = |name: &str| {
        let sql = fs::read_to_string(format!("queries/graph/{name}.sql")).expect("a query");
        let answer = engine.query(&sql).expect("answers").to_string();
        let cells = |line: &str| line.split('│').map(str::trim).collect::<Vec<_>>().join(" ");
        answer.lines().skip(3).map(cells).collect::<Vec<_>>().join(", ")
    };
    assert_eq!(
        lines("connected_components"),
        "1 1, 2 1, 3 1, 4 1, 5 1, 6 6, 7 6, 8 6, 9 9, 9 rows"
    );
    assert_eq!(lines("shortest_path"), "1 0, 2 1, 3 2, 4 3, 5 4, 5 rows");
    assert!(lines("pagerank").starts_with("3 1.6241, 6 1.0, 7 1.0, 8 1.0, 9 1.0"));
}

#[test]
fn the_seed_reduces_by_key() {
    let engine = Engine::open().expect("opens");
    let sql = fs::read_to_string("queries/classic/reduce_by_key.sql").expect("the seed");
    insta::assert_snapshot!(engine.query(&sql).expect("answers"), @"
         id │  total
     bigint │ bigint
    ────────┼────────
          1 │     18
          2 │     22
          3 │     15
    3 rows
    ");
}
