//! Micro-benchmarks of kernels of our own: `cargo bench`, or `cargo bench groups` for some of them.

use std::fmt::Write;

use criterion::{BatchSize, Criterion, Throughput, criterion_group, criterion_main};
use swath::Engine;

const CSV_ROWS: u64 = 400_000;
const TABLE_ROWS: u64 = 2_000_000;

/// Cutting records, and decoding one column of them, for the first time.
fn csv(criterion: &mut Criterion) {
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("rows.csv");
    let mut text = String::from("whole,decimal,text,quoted\n");
    for row in 0..CSV_ROWS {
        let (whole, cents) = (row * 7_919 % 1_000_003, row % 100);
        writeln!(text, "{whole},{whole}.{cents:02},item {whole},\"{cents}, {whole}\"")
            .expect("it goes into memory");
    }
    std::fs::write(&path, &text).expect("written");
    let mut group = criterion.benchmark_group("csv");
    group.throughput(Throughput::Bytes(text.len() as u64)).sample_size(20);
    for asked in ["count(*)", "sum(whole)", "sum(decimal)", "max(text)", "max(quoted)"] {
        let sql = format!("SELECT {asked} FROM '{}'", path.display());
        // An engine that has read a column twice has it in memory.
        let open = || Engine::open().expect("opens");
        group.bench_function(asked, |bencher| {
            bencher.iter_batched(
                open,
                |engine| engine.query(&sql).expect("answers"),
                BatchSize::PerIteration,
            );
        });
    }
}

/// Finding the groups of rows that are in memory.
fn groups(criterion: &mut Criterion) {
    let engine = Engine::open().expect("opens");
    let table = format!(
        "CREATE TABLE t AS SELECT value AS own, value % 100 AS few, value * 7919 % 1000003 AS many, \
         'k' || value % 100 AS short, 'a text that is longer than its view ' || value % 5000 AS long \
         FROM generate_series(1, {TABLE_ROWS}) t(value)"
    );
    engine.query(&table).expect("makes a table");
    let mut group = criterion.benchmark_group("groups");
    group.throughput(Throughput::Elements(TABLE_ROWS)).sample_size(20);
    for keys in ["few", "many", "own", "short", "long", "few, short", "many, long"] {
        let sql = format!("SELECT max(n) FROM (SELECT count(*) AS n FROM t GROUP BY {keys}) g");
        group.bench_function(keys, |bencher| {
            bencher.iter(|| engine.query(&sql).expect("answers"));
        });
    }
}

/// Inserting the structs of a program into each kind of table.
fn insert(criterion: &mut Criterion) {
    #[derive(serde::Serialize)]
    struct Order {
        id: u64,
        item: &'static str,
        amount: f64,
        day: &'static str,
    }
    const COLUMNS: &str = "(id BIGINT, item VARCHAR, amount DOUBLE, day DATE)";
    let order = |id| Order { id, item: "a desk lamp", amount: id as f64 / 4.0, day: "2024-01-05" };
    let mut group = criterion.benchmark_group("insert");
    group.throughput(Throughput::Elements(TABLE_ROWS)).sample_size(10);
    for kind in ["memory", "catalog", "parquet", "delta"] {
        let create = || {
            let dir = tempfile::tempdir().expect("a folder");
            let engine =
                Engine::builder().catalog(dir.path().join("catalog")).build().expect("opens");
            let files = format!("{}/t/", dir.path().display());
            let (table, sql) = match kind {
                "memory" => ("t".into(), format!("CREATE TEMP TABLE t {COLUMNS}")),
                "catalog" => ("t".into(), format!("CREATE TABLE t {COLUMNS}")),
                format => {
                    let row = "INSERT INTO t (id) VALUES (0)";
                    let copy = format!("COPY t TO '{files}' (FORMAT {format})");
                    (files, format!("CREATE TEMP TABLE t {COLUMNS}; {row}; {copy}"))
                }
            };
            engine.query(&sql).expect("makes a table");
            (engine, table, dir)
        };
        group.bench_function(kind, |bencher| {
            bencher.iter_batched_ref(
                create,
                |(engine, table, _)| {
                    engine.insert(table, (0..TABLE_ROWS).map(order)).expect("inserts")
                },
                BatchSize::PerIteration,
            );
        });
    }
}

criterion_group!(kernels, csv, groups, insert);
criterion_main!(kernels);
