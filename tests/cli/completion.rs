//! Tab completion in the shell.

use std::sync::Arc;

use swath::Engine;
use swath::object_store::ObjectStoreExt;
use swath::object_store::memory::InMemory;
use swath::parts::shell::{KEYWORDS, completions};

/// The candidates for a cursor at `|`.
fn offered(line: &str) -> Vec<String> {
    let engine = Engine::open().expect("opens");
    let session = engine.default_session();
    session.register("zeros", "testdata/traps/zeros.csv").expect("a view");
    let bucket = Arc::new(InMemory::new());
    for key in ["sales/year=2023/a.csv", "sales/year=2024/a.csv", "salt.csv"] {
        pollster::block_on(bucket.put(&key.into(), "id\n1\n".into())).expect("stored");
    }
    session.objects().register("s3://b", bucket);
    completions(session, &line.replace('|', ""), line.find('|').expect("a cursor"))
}

#[test]
fn object_store_paths_are_completed() {
    assert_eq!(offered("FROM 's3://b/sal|"), ["s3://b/sales/", "s3://b/salt.csv'"]);
    assert_eq!(offered("FROM 's3://b/sales/year=2024/|"), ["s3://b/sales/year=2024/a.csv'"]);
    assert_eq!(offered("FROM 's3://b/sales' WHERE year = |"), ["2023", "2024"]);
    assert!(offered("FROM 's3://|").is_empty());
}

#[test]
fn candidates_depend_on_the_cursor_position() {
    assert_eq!(offered(".ti|"), [".timer"]);
    assert_eq!(offered(r"\ti|"), [r"\timer"]);
    assert_eq!(offered(".mode js|"), ["json", "jsonl"]);
    assert_eq!(offered("SELECT 1 FROM testdata/traps/zer|"), ["'testdata/traps/zeros.csv'"]);
    assert_eq!(offered("SELECT 1 FROM zeros a, zeros b WHERE b.n|"), ["n"]);
    assert_eq!(offered(r"\mode js|"), ["json", "jsonl"]);
    assert_eq!(offered(".read testdata/traps/zer|"), ["testdata/traps/zeros.csv"]);
    assert_eq!(offered("SELECT * FROM 'testdata/traps/zer|"), ["testdata/traps/zeros.csv'"]);
    assert_eq!(offered("SELECT * FROM 'testdata/tra|"), ["testdata/traps/"]);
    assert_eq!(offered("SELECT * FROM ze|"), ["zeros"]);
    assert_eq!(offered("SELECT i|")[0], "id");
    assert_eq!(offered("SELECT * FROM read_c|"), ["read_csv('"]);
    assert_eq!(offered("SELECT l_sh| FROM 'testdata/tpch/lineitem.csv'").len(), 3);
    // Functions are not offered when a column matches.
    assert_eq!(offered("SELECT * FROM 'testdata/sales' WHERE re|"), ["region"]);
    let functions = offered("SELECT * FROM 'testdata/sales' WHERE rege|");
    assert!(functions.contains(&"regexp_like(".to_string()), "{functions:?}");
    assert!(offered("SELECT n_d_s|").is_empty());
    assert_eq!(offered("FROM read_csv('testdata/traps/zeros.csv', deli|"), ["delim => "]);
    assert_eq!(offered("SELECT 1 from zeros wh|"), ["where"]);
    assert_eq!(offered("SELECT 1 FROM zeros WHER|"), ["WHERE"]);
    assert_eq!(offered("SELECT CAST(n AS dec|"), ["decimal"]);
    assert_eq!(offered("SELECT n::VARC| FROM zeros"), ["VARCHAR"]);
    assert_eq!(offered("SELECT 1 FROM zeros ORDER |"), ["BY", "BY ALL"]);
    assert_eq!(offered("SELECT 1 FROM zeros LEFT j|"), ["JOIN"]);
    assert!(offered("|").is_empty());
    assert!(offered("SELECT x FROM 'no/such' WHERE zzz|").is_empty());
    assert_eq!(offered("SELECT 1; SELECT * FROM ze|; SELECT 2"), ["zeros"]);
    assert_eq!(offered("UPDATE 'testdata/sales' SET re|"), ["region"]);
    assert_eq!(
        offered("INSERT INTO zeros (|"),
        offered("SELECT * FROM zeros a JOIN zeros b USING (|")
    );
    assert_eq!(offered("PIVOT 'testdata/sales' ON re|"), ["region"]);
    assert_eq!(offered("SELECT count(*) AS films FROM zeros ORDER BY fil|"), ["films"]);
    assert_eq!(offered("SELECT date_trunc('mo|"), ["month'"]);
    assert_eq!(offered("COPY zeros TO 'a/' (PART|"), ["PARTITION_BY"]);
    assert_eq!(offered("COPY 'testdata/sales' TO 'a/' (partition_by (re|"), ["region"]);
    let copied = "COPY (FROM zeros) TO 'a/' (PARTITION_BY (n), append, format |";
    assert!(offered(copied).contains(&"parquet".to_string()), "{:?}", offered(copied));
    assert_eq!(offered("COPY zeros TO 'a.csv' (compression gz|"), ["gzip"]);
}

#[test]
fn keywords_are_those_that_may_follow() {
    for (line, keywords) in [
        ("SEL|", "SELECT"),
        ("SELECT 1 F|", "FROM"),
        ("SELECT no|", "NOT"),
        ("SELECT a, nul|", "NULL"),
        ("SELECT 1 AS a FROM zeros g|", "GROUP BY,GROUP BY ALL"),
        ("SELECT 1 FROM zeros WHERE n b|", "BETWEEN"),
        ("SELECT 1 FROM zeros WHERE n BETWEEN 1 a|", "AND"),
        ("SELECT 1 FROM zeros WHERE n i|", "ILIKE,IN,INTERSECT,IS NOT NULL,IS NULL"),
        ("SELECT 1 FROM zeros ORDER BY n d|", "DESC"),
        ("SELECT 1 FROM zeros ORDER BY n DESC n|", "NULLS FIRST,NULLS LAST"),
        ("SELECT 1 FROM zeros LEFT JOIN zeros b u|", "UNION,UNION ALL,UNPIVOT,USING,USING SAMPLE"),
        ("SELECT sum(1) OVER (p|", "PARTITION BY"),
        ("SELECT sum(1) OVER (ORDER BY n d|", "DESC"),
        ("FROM (SELECT 1 FROM zeros wh|", "WHERE"),
        ("SELECT * ex|", "EXCEPT,EXCLUDE"),
        ("SELECT 1 FROM zeros as|", "AS,ASOF JOIN"),
        ("SELECT 1 FROM zeros pos|", "POSITIONAL JOIN"),
        ("SELECT 1 FROM zeros us|", "USING SAMPLE"),
        ("SELECT 1 FROM zeros fet|", "FETCH FIRST"),
        ("EXPLAIN s|", "SELECT,SET,SHOW TABLES"),
        (
            "SELECT 1 FROM zeros ORDER BY n DESC NULLS FIRST |",
            "FETCH FIRST,LIMIT,OFFSET,USING SAMPLE",
        ),
        // The parser backtracks over a whole CASE, so all keywords are offered inside one.
        ("SELECT CASE WHEN true THEN 1 el|", "ELSE"),
    ] {
        let mut found = offered(line);
        found
            .retain(|word| !word.contains('(') && KEYWORDS.contains(&word.to_uppercase().as_str()));
        let found: Vec<String> = found.iter().map(|word| word.to_uppercase()).collect();
        assert_eq!(found.join(","), keywords, "{line}");
    }
}

#[test]
fn names_defined_by_the_statement_are_offered() {
    assert_eq!(
        offered("SELECT s.re| FROM 'testdata/sales' AS s, 'testdata/tpch/region.csv'"),
        ["region"]
    );
    assert_eq!(offered("WITH totals AS (SELECT 1 AS amount) SELECT am| FROM totals"), ["amount"]);
    assert_eq!(offered("WITH totals AS (SELECT 1 AS amount) SELECT * FROM to|"), ["totals"]);
    assert_eq!(
        offered("SELECT l_ordk| FROM read_csv('testdata/tpch/lineitem.csv', header => true) l"),
        ["l_orderkey"]
    );
}

#[test]
fn struct_fields_and_names_that_need_quotes_are_offered() {
    let from = r#"FROM (SELECT {'status': 1, 'peer': {'ip v4': 2}} AS http, 3 AS "Car Make") t"#;
    for (typed, expected) in [
        ("http.st", "status"),
        ("t.HTTP.p", "peer"),
        ("http.peer.", r#""ip v4""#),
        ("Car", r#""Car Make""#),
        (r#""Car M"#, r#""Car Make""#),
    ] {
        assert_eq!(offered(&format!("SELECT {typed}| {from}")), [expected], "{typed}");
    }
    assert!(offered(&format!("SELECT http.status.| {from}")).is_empty());
}

#[test]
fn partition_values_are_offered() {
    let years = offered("SELECT * FROM 'testdata/sales' WHERE year = |");
    assert!(years.len() > 1 && years.iter().all(|year| year.parse::<u32>().is_ok()), "{years:?}");
    assert_eq!(offered("SELECT * FROM 'testdata/sales' WHERE year IN (2023, |"), years);
    assert_ne!(offered("SELECT * FROM 'testdata/sales' WHERE amount = |"), years);
}

#[test]
fn fuzzy_matches_are_offered_without_prefix_matches() {
    assert_eq!(offered("SELECT l_rtf| FROM 'testdata/tpch/lineitem.csv'"), ["l_returnflag"]);
    assert!(offered("SET swath.re|").contains(&"swath.reuse".to_string()));
}
