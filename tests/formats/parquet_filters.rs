//! Filters on encoded Parquet data select the same rows as filters on a table in memory.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, Int64Array, RecordBatch, StringArray};
use parquet::arrow::ArrowWriter;
use parquet::file::properties::WriterProperties;
use swath::Engine;

use crate::rounds::some_of;
use crate::slt::rows;

const ROW_COUNT: i64 = 6000;

/// The dictionaries of `late` and `s` overflow in the middle of the row group.
fn encode() -> Vec<u8> {
    let numbers = |value: fn(i64) -> i64| -> Int64Array {
        (0..ROW_COUNT).map(|row| (row % 23 != 5).then(|| value(row))).collect()
    };
    let late = numbers(|row| if row < 2500 { row % 9 } else { row % 2000 });
    let strings: StringArray = late.iter().map(|n| n.map(|n| n.to_string())).collect();
    let columns: [(&str, ArrayRef); 5] = [
        ("id", Arc::new(Int64Array::from_iter_values(0..ROW_COUNT))),
        ("runs", Arc::new(numbers(|row| row / 20 % 50))),
        ("wide", Arc::new(numbers(|row| row * 7 % 400))),
        ("late", Arc::new(late)),
        ("s", Arc::new(strings)),
    ];
    let batch = RecordBatch::try_from_iter(columns).expect("a batch");
    let properties = WriterProperties::builder()
        .set_dictionary_page_size_limit(4000)
        .set_data_page_row_count_limit(700)
        .set_write_batch_size(70)
        .build();
    let writer = ArrowWriter::try_new(Vec::new(), batch.schema(), Some(properties));
    let mut writer = writer.expect("a writer");
    writer.write(&batch).expect("written");
    writer.into_inner().expect("a file")
}

#[test]
fn filters_on_codes_agree_with_filters_on_values() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("t.parquet");
    std::fs::write(&path, encode()).expect("written");
    let file = format!("'{}'", path.display());
    for batch_rows in [100, 8192] {
        let engine = Engine::builder().batch_rows(batch_rows).build().expect("an engine");
        let run =
            |sql: &str| rows(&engine.query(sql).unwrap_or_else(|error| panic!("{sql}: {error}")));
        run(&format!("CREATE TABLE t AS FROM {file}"));
        for column in ["runs", "wide", "late", "s"] {
            for filter in [
                format!("{column} = '3'"),
                format!("{column} IS DISTINCT FROM '3'"),
                format!("{column} IS NULL"),
                format!("{column} > '3' AND runs + wide > 100"),
                format!("runs IS DISTINCT FROM 49 AND {column} < '7'"),
                format!("{column} IN (SELECT {column} FROM t WHERE id % 500 = 1)"),
            ] {
                for outputs in
                    some_of(["count(*), sum(id)", "sum(id * late), sum(runs * wide), max(s)"])
                {
                    let query =
                        |table: &str| format!("SELECT {outputs} FROM {table} WHERE {filter}");
                    let found = run(&query(file.as_str()));
                    assert_eq!(found, run(&query("t")), "{filter}");
                }
            }
        }
    }
}
