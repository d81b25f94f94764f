//! The plans of the TPC-H queries over Parquet, so that a change to the optimizer shows as a diff.
//! `INSTA_UPDATE=always` accepts new plans.

use swath::Engine;

use crate::slt::rows;

const TABLES: [&str; 8] =
    ["customer", "lineitem", "nation", "orders", "part", "partsupp", "region", "supplier"];

#[test]
fn plans_match_their_snapshots() {
    let dir = tempfile::tempdir().expect("a directory");
    let directory = format!("{}/", dir.path().display());
    let engine = Engine::builder().threads(2).build().expect("an engine");
    for table in TABLES {
        engine
            .query(&format!(
                "COPY (FROM 'testdata/tpch/{table}.csv') TO '{directory}{table}.parquet'"
            ))
            .expect("written");
    }
    let size = regex::Regex::new(r": 1 of 1 file, [\d.]+ k?B").expect("a pattern");
    for name in (1..=22).map(|number| format!("q{number:02}")) {
        let sql = std::fs::read_to_string(format!("queries/tpch/{name}.sql")).expect("a query");
        let sql = sql.replace("testdata/tpch/", &directory).replace(".csv'", ".parquet'");
        let plan =
            rows(&engine.query(&format!("EXPLAIN {sql}")).expect("a plan")).concat().join("\n");
        let plan = size.replace_all(&plan, "").replace(&directory, "");
        insta::assert_snapshot!(name, plan);
    }
}
