//! A seeded property test: the same rows give the same results, whichever statistics their files
//! lack, and whatever is in the min/max statistics that a reader must ignore.

use std::io::Write;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use datafusion::arrow::array::{
    ArrayRef, BooleanArray, Decimal128Array, Float64Array, Int64Array, RecordBatch, StringArray,
    UInt32Array,
};
use parquet::arrow::ArrowWriter;
use parquet::basic::SortOrder;
use parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaDataReader, ParquetMetaDataWriter};
use parquet::file::properties::{EnabledStatistics, WriterProperties};
use parquet::file::statistics::{Statistics, ValueStatistics};
use parquet::file::writer::TrackedWrite;
use swath::{Engine, EngineBuilder};

use crate::rounds::some_of;
use crate::slt::rows;

const GROUP_ROWS: i64 = 12;
/// The last row group has a single row.
const FILE_ROWS: i64 = 4 * GROUP_ROWS + 1;

const QUERIES: [&str; 20] = [
    "SELECT count(*), count(i), count(s), count(c) FROM t",
    "SELECT min(i), max(i) FROM t",
    "SELECT min(s), max(s) FROM t",
    "SELECT min(u), max(u) FROM t",
    "SELECT min(d), max(d) FROM t",
    "SELECT min(c), max(c), min(b), max(b) FROM t",
    "SELECT id, c FROM t ORDER BY id",
    "SELECT id FROM t WHERE i IS NULL ORDER BY id",
    "SELECT id FROM t WHERE s IS NOT NULL AND c IS NULL ORDER BY id",
    "SELECT id FROM t WHERE i > 300 OR i < -300 ORDER BY id",
    "SELECT id FROM t WHERE c IS DISTINCT FROM 7 ORDER BY id",
    "SELECT id FROM t WHERE s >= 'é' ORDER BY id",
    "SELECT id FROM t WHERE u > 2147483648 ORDER BY id",
    "SELECT id FROM t WHERE d < 0 ORDER BY id",
    "SELECT id FROM t WHERE f < 0 AND NOT b ORDER BY id",
    "SELECT count(*), count(i) FROM (SELECT i FROM t WHERE i > -1000 LIMIT 20)",
    "SELECT i FROM t ORDER BY i DESC NULLS LAST LIMIT 3",
    "SELECT i FROM t ORDER BY i NULLS FIRST LIMIT 30",
    "SELECT s FROM t ORDER BY s DESC NULLS LAST LIMIT 3",
    "SELECT id FROM t JOIN (SELECT max(d) AS d FROM t WHERE id % 2 = 0) USING (d) ORDER BY id",
];

/// SplitMix64.
struct Random(u64);

impl Random {
    fn below(&mut self, end: i64) -> i64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) % end.unsigned_abs()) as i64
    }
}

/// A column whose row groups each have their own value range, and no, some or only NULLs.
fn values(random: &mut Random) -> impl Iterator<Item = Option<i64>> + use<> {
    let (mut base, mut null_quarters) = (0, 0);
    let values = (0..FILE_ROWS).map(|row| {
        if row % GROUP_ROWS == 0 {
            base = random.below(1000) - 500;
            null_quarters = [0, 0, 1, 1, 4][random.below(5) as usize];
        }
        (random.below(4) >= null_quarters).then(|| base + random.below(100))
    });
    values.collect::<Vec<_>>().into_iter()
}

fn batch(first_id: i64, random: &mut Random) -> RecordBatch {
    let string = |n: i64| format!("{}{n:04}", if n > 0 { "é" } else { "a" });
    let decimals: Decimal128Array = values(random).map(|n| n.map(i128::from)).collect();
    let columns: [(&str, ArrayRef); 8] = [
        ("id", Arc::new(Int64Array::from_iter_values(first_id..first_id + FILE_ROWS))),
        ("i", Arc::new(values(random).collect::<Int64Array>())),
        ("c", Arc::new(values(random).map(|n| n.map(|_| 7)).collect::<Int64Array>())),
        ("s", Arc::new(values(random).map(|n| n.map(string)).collect::<StringArray>())),
        ("u", Arc::new(values(random).map(|n| n.map(|n| n as u32)).collect::<UInt32Array>())),
        ("d", Arc::new(decimals.with_precision_and_scale(25, 2).expect("a valid scale"))),
        ("f", Arc::new(values(random).map(|n| n.map(|n| n as f64)).collect::<Float64Array>())),
        ("b", Arc::new(values(random).map(|n| n.map(|n| n > 0)).collect::<BooleanArray>())),
    ];
    RecordBatch::try_from_iter(columns).expect("a batch")
}

fn encode(batch: &RecordBatch, statistics: EnabledStatistics, truncated_len: usize) -> Vec<u8> {
    let properties = WriterProperties::builder()
        .set_max_row_group_row_count(Some(GROUP_ROWS as usize))
        .set_data_page_row_count_limit(4)
        .set_write_batch_size(4)
        .set_statistics_enabled(statistics)
        .set_statistics_truncate_length(Some(truncated_len))
        .set_column_index_truncate_length(Some(truncated_len))
        .build();
    let writer = ArrowWriter::try_new(Vec::new(), batch.schema(), Some(properties));
    let mut writer = writer.expect("a writer");
    writer.write(batch).expect("written");
    writer.into_inner().expect("a file")
}

/// Drops any of the three statistics. Min/max values that must be ignored are also swapped.
fn damage_values<T: Clone>(
    known: &ValueStatistics<T>,
    is_misordered: bool,
    is_legacy: bool,
    random: &mut Random,
) -> ValueStatistics<T> {
    let (min, max) = (known.min_opt().cloned(), known.max_opt().cloned());
    let (min, max) = if is_misordered { (max, min) } else { (min, max) };
    let (min, max) = (min.filter(|_| random.below(8) > 0), max.filter(|_| random.below(8) > 0));
    let null_count = known.null_count_opt().filter(|_| random.below(3) > 0);
    ValueStatistics::new(min, max, None, null_count, is_legacy)
        .with_min_is_exact(known.min_is_exact())
        .with_max_is_exact(known.max_is_exact())
}

fn damage_statistics(
    chunk: &ColumnChunkMetaData,
    has_orders: bool,
    random: &mut Random,
) -> Option<Statistics> {
    let known = chunk.statistics().filter(|_| random.below(8) > 0)?;
    let is_legacy = random.below(8) == 0;
    let is_signed_only = is_legacy || !has_orders;
    Some(match known {
        Statistics::Int64(known) if !is_legacy && random.below(4) == 0 => {
            let (min, max) = (known.min_opt().map(|n| n - 900), known.max_opt().map(|n| n + 900));
            let loose = ValueStatistics::new(min, max, None, known.null_count_opt(), false);
            Statistics::Int64(loose.with_min_is_exact(false).with_max_is_exact(false))
        }
        Statistics::Int64(known) => {
            Statistics::Int64(damage_values(known, false, is_legacy, random))
        }
        // Swapped min/max values, in a file that declares the sort order of the type.
        Statistics::Int32(known) if !is_signed_only && random.below(4) == 0 => {
            let (min, max) = (known.max_opt().copied(), known.min_opt().copied());
            Statistics::Int32(ValueStatistics::new(min, max, None, known.null_count_opt(), false))
        }
        Statistics::Int32(known) => {
            assert_eq!(chunk.column_descr().sort_order(), SortOrder::UNSIGNED);
            Statistics::Int32(damage_values(known, is_signed_only, is_legacy, random))
        }
        Statistics::ByteArray(known) => {
            Statistics::ByteArray(damage_values(known, is_signed_only, is_legacy, random))
        }
        Statistics::FixedLenByteArray(known) => {
            Statistics::FixedLenByteArray(damage_values(known, is_signed_only, is_legacy, random))
        }
        Statistics::Double(known) => {
            Statistics::Double(damage_values(known, false, is_legacy, random))
        }
        Statistics::Boolean(known) => {
            Statistics::Boolean(damage_values(known, false, is_legacy, random))
        }
        other => other.clone(),
    })
}

/// Ends a column index before its null counts. In the Thrift compact protocol, it starts with
/// three short lists (null pages, minimums, maximums) and an enum, each after a one-byte header.
fn drop_page_null_counts(index: &mut [u8]) {
    let page_count = usize::from(index[1] >> 4);
    let mut end = 2 + page_count;
    for _ in 0..2 {
        end = (0..page_count).fold(end + 2, |start, _| start + 1 + usize::from(index[start]));
    }
    assert_eq!((index[end], index[end + 2]), (0x15, 0x19), "the enum, then the null counts");
    index[end + 2] = 0;
}

/// Removes the last field of a footer, a list with three bytes for each column.
fn drop_column_orders(file: &mut Vec<u8>, column_count: usize) {
    let (end, len) = (file.len() - 9, 2 + 3 * column_count);
    assert_eq!(file[end - len], 0x19, "the header of the list");
    file.drain(end - len..end);
    let at = file.len() - 8;
    let footer_len = u32::from_le_bytes(file[at..at + 4].try_into().expect("four bytes"));
    file[at..at + 4].copy_from_slice(&(footer_len - len as u32).to_le_bytes());
}

/// The file with a second footer, which readers use instead of the first.
fn damage(mut file: Vec<u8>, random: &mut Random) -> Vec<u8> {
    let footer = ParquetMetaDataReader::new().parse_and_finish(&Bytes::from(file.clone()));
    let mut footer = footer.expect("a footer").into_builder();
    let has_orders = random.below(4) > 0;
    let mut groups = footer.take_row_groups();
    for chunk in groups.iter_mut().flat_map(|group| group.columns_mut()) {
        let mut builder = chunk.clone().into_builder().clear_statistics();
        if let Some(statistics) = damage_statistics(chunk, has_orders, random) {
            builder = builder.set_statistics(statistics);
        }
        match (random.below(3), chunk.column_index_offset()) {
            (0, _) => builder = builder.set_column_index_offset(None).set_column_index_length(None),
            (1, Some(start)) => drop_page_null_counts(&mut file[start as usize..]),
            _ => {}
        }
        *chunk = builder.build().expect("a column chunk");
    }
    let footer = footer.set_row_groups(groups).build();
    let mut damaged = Vec::new();
    let mut out = TrackedWrite::new(&mut damaged);
    out.write_all(&file).expect("copied");
    ParquetMetaDataWriter::new_with_tracked(out, &footer).finish().expect("written");
    if !has_orders {
        drop_column_orders(&mut damaged, footer.file_metadata().schema_descr().num_columns());
    }
    damaged
}

fn check(builder: EngineBuilder, seeds: std::ops::Range<u64>) {
    let (engine, reference) = (builder.build().expect("opens"), Engine::open().expect("opens"));
    let run = |engine: &Engine, sql: &str, directory: &Path| {
        let sql = format!("WITH t AS (FROM '{}') {sql}", directory.display());
        rows(&engine.query(&sql).unwrap_or_else(|error| panic!("{sql}: {error}")))
    };
    for seed in some_of(seeds) {
        let mut random = Random(seed);
        let directories = [(); 2].map(|()| tempfile::tempdir().expect("a directory"));
        let [plain, damaged] = [directories[0].path(), directories[1].path()];
        for file in 0..1 + random.below(2) {
            let (batch, name) = (batch(file * FILE_ROWS, &mut random), format!("{file}.parquet"));
            let truncated_len = [3, 64][random.below(2) as usize];
            let without = encode(&batch, EnabledStatistics::None, truncated_len);
            let with = encode(&batch, EnabledStatistics::Page, truncated_len);
            std::fs::write(plain.join(&name), without).expect("written");
            std::fs::write(damaged.join(&name), damage(with, &mut random)).expect("written");
        }
        for sql in QUERIES {
            assert_eq!(
                run(&engine, sql, damaged),
                run(&reference, sql, plain),
                "seed {seed}: {sql}"
            );
        }
    }
}

#[test]
fn missing_statistics_change_no_result() {
    check(Engine::builder().threads(1), 0..6);
    check(Engine::builder().threads(4).batch_rows(5), 6..12);
}

#[test]
fn missing_statistics_change_no_result_on_a_cluster() {
    check(crate::cluster::statements::on_cluster(Engine::builder()).expect("an address"), 12..14);
}

#[test]
#[ignore = "slow: fuzz/all runs it"]
fn missing_statistics_change_no_result_for_many_seeds() {
    check(Engine::builder().threads(2).batch_rows(5), 14..200);
}
