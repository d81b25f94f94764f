//! The requests that refresh a materialized view of a Delta table.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use swath::Engine;

use super::{Bucket, MockStore};

#[test]
fn an_unchanged_file_costs_no_request() {
    let (bucket, catalog) = (Bucket::default(), tempfile::tempdir().expect("a directory"));
    let run = |sql: &str| {
        let store = Arc::new(MockStore::new(Arc::clone(&bucket.0), |_| None));
        let builder = Engine::builder().object_store("s3://b", Arc::<MockStore>::clone(&store));
        let engine = builder.catalog(catalog.path()).build().expect("an engine");
        let rows = crate::slt::rows(&engine.query(sql).expect(sql));
        (rows.concat().join(" "), store.read_count.load(Ordering::Relaxed))
    };
    run(
        "COPY (SELECT range AS n, range AS k FROM range(30)) TO 's3://b/t' (FORMAT delta, PARTITION_BY (k))",
    );
    let create = "CREATE MATERIALIZED VIEW IF NOT EXISTS v AS SELECT k, sum(n) AS n FROM 's3://b/t' GROUP BY k";
    run(create);
    assert!(run(create).1 < 15);
    run("UPDATE 's3://b/t' SET n = 1000 WHERE k = 0");
    let (total, read_count) = run("SELECT sum(n) FROM v");
    assert_eq!(total, "1435");
    assert!(read_count < 15, "{read_count}");
}
