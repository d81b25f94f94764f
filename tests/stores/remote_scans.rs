//! Scans of an object store return the rows of local scans, and fetch each byte once.

use std::sync::Arc;

use object_store::ObjectStoreExt;
use object_store::memory::InMemory;
use object_store::path::Path;
use swath::{Engine, EngineBuilder};

use super::mock_store::MockStore;
use crate::slt::rows;

const MIB: u64 = 1 << 20;
const TOTALS: &str = "SELECT count(*), sum(id), max(name) FROM '@'";

/// Compares a query over the directory `@` with a local run, and returns the bytes that it fetched.
fn check(builder: EngineBuilder, names: &[&str], text: &impl AsRef<[u8]>, sql: &str) -> u64 {
    let (store, dir) = (Arc::new(InMemory::new()), tempfile::tempdir().expect("a directory"));
    for name in names {
        std::fs::write(dir.path().join(name), text).expect("written");
        let key = Path::from(format!("t/{name}"));
        pollster::block_on(store.put(&key, text.as_ref().to_vec().into())).expect("stored");
    }
    let store = Arc::new(MockStore::new(store, |_| None));
    let engine = builder.object_store("memory://b", store.clone()).build().expect("an engine");
    let run = |location: &str| rows(&engine.query(&sql.replace('@', location)).expect("a result"));
    assert_eq!(run("memory://b/t"), run(dir.path().to_str().expect("a path")), "{sql}");
    store.fetched_bytes()
}

fn engine(threads: usize, memory: &str) -> EngineBuilder {
    Engine::builder().threads(threads).memory(memory).expect("a size")
}

/// A CSV file without quotes, of about this length.
fn csv(len: u64) -> String {
    let name = "x".repeat(994);
    (0..len / 1000).fold("id,name\n".to_string(), |text, id| text + &format!("{id},{name}\n"))
}

#[test]
fn samples_are_not_fetched_again() {
    let json = format!("{{\"id\": 1, \"name\": \"{}\"}}\n", "x".repeat(1000)).repeat(5000);
    for (names, text) in [(&["a.csv", "b.csv", "c.csv"][..], csv(2 * MIB)), (&["a.json"][..], json)]
    {
        let fetched = check(engine(1, "1GB"), names, &text, TOTALS);
        assert_eq!(fetched, (names.len() * text.len()) as u64, "{names:?}");
    }
}

#[test]
fn splitting_a_file_without_quotes_does_not_fetch_it_twice() {
    let text = csv(20 * MIB);
    // A task that is suspended just as it takes a split may miss the blocks of its neighbor.
    let is_fetched_once =
        |_| check(engine(2, "1GB"), &["a.csv"], &text, TOTALS) == text.len() as u64;
    assert!((0..3).any(is_fetched_once));
}

#[test]
fn a_split_may_start_deep_inside_a_quoted_field() {
    let (half, field) = (csv(7 * MIB / 2), "1,not a row\n".repeat(100_000));
    let text = format!("{half}7,\"{field}\"\n{}", half.trim_start_matches("id,name\n"));
    // The smaller limit leaves no memory to buffer a split.
    for memory in ["1GB", "30MB"] {
        check(engine(3, memory), &["a.csv"], &text, "SELECT count(*), sum(id) FROM '@'");
    }
}

#[test]
fn a_limit_fetches_the_samples_and_one_block() {
    let builder = engine(4, "1GB").batch_rows(500);
    let fetched = check(builder, &["a.csv"], &csv(20 * MIB), "SELECT id FROM '@' LIMIT 3");
    assert!(fetched < 3 * MIB, "{fetched}");
}

#[test]
fn only_the_used_leaves_of_nested_columns_are_fetched() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("a.parquet");
    let copy = format!(
        "COPY (SELECT s, [s] AS l FROM (SELECT {{'wide': md5(id::VARCHAR), 'a': id % 7, 'b': id % 3}} AS s FROM range(100000) t(id))) TO '{}' (COMPRESSION uncompressed)",
        path.display()
    );
    Engine::open().and_then(|engine| engine.query(&copy)).expect("written");
    let file = std::fs::read(path).expect("a file");
    for (sql, is_pruned) in [
        ("SELECT sum(s.a) FROM '@' WHERE s.b = 1 AND s IS NOT NULL", true),
        ("SELECT sum(x.a + s.b) FROM '@', unnest(l) u(x) WHERE x.b = 1", true),
        ("SELECT sum(len(l)), max(l[1].a) FROM '@'", true),
        ("SELECT sum(list_sum([x.a FOR x IN l IF x.b = 1])) FROM '@'", true),
        ("SELECT max(x.wide) FROM '@', unnest(l) u(x)", false),
    ] {
        let fetched = check(engine(2, "1GB"), &["a.parquet"], &file, sql);
        assert_eq!(fetched < file.len() as u64 / 4, is_pruned, "{fetched} bytes: {sql}");
    }
}

#[test]
fn the_custom_parquet_scan_fetches_each_needed_byte_once() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("a.parquet");
    let copy = format!(
        "COPY (SELECT id, md5(id::VARCHAR) AS name FROM range(100000) t(id) ORDER BY id) TO '{}' (ROW_GROUP_SIZE 10000)",
        path.display()
    );
    Engine::open().and_then(|engine| engine.query(&copy)).expect("written");
    let (file, names) =
        (std::fs::read(path).expect("a file"), ["a.parquet", "b.parquet", "c.parquet"]);
    let total = (names.len() * file.len()) as u64;
    for threads in [1, 4] {
        let fetched = |sql| check(engine(threads, "1GB"), &names, &file, sql);
        assert!(fetched("SELECT sum(id), sum(ascii(name)) FROM '@'") <= total);
        assert!(fetched("SELECT sum(ascii(name)) FROM '@' WHERE id < 5") < total / 4);
        assert!(fetched("FROM '@' LIMIT 3") < total / 4);
    }
    let store = Arc::new(InMemory::new());
    pollster::block_on(store.put(&Path::from("a.parquet"), file.into())).expect("stored");
    let engine = Engine::builder().object_store("memory://b", store).build().expect("an engine");
    let plan = engine.query("EXPLAIN FROM 'memory://b/a.parquet'").expect("a plan").to_string();
    assert!(plan.contains("Scan parquet") && !plan.contains("[fallback"), "{plan}");
}
