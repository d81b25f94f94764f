//! Selected footers against the `parquet` crate's, and which files share a layout.

use std::sync::Arc;

use bytes::Bytes;
use datafusion::arrow::array::{ArrayRef, Int64Array, RecordBatch, StructArray};
use datafusion::arrow::compute::cast;
use datafusion::execution::memory_pool::{GreedyMemoryPool, MemoryPool};
use parquet::arrow::ArrowWriter;
use parquet::file::metadata::{KeyValue, ParquetMetaDataReader};
use parquet::file::properties::WriterProperties;

use super::{FooterCache, SharedLayouts};
use crate::csv::Depth;
use crate::source_file::SourceFile;
use crate::{FileLayout, FormatOptions};

const NAMES: [&str; 4] = ["a", "s", "b", "c"];

/// `a` has the type `first`, and `s` is a struct of two leaves.
fn write(row_count: i64, first: &str, pair: (&str, &str)) -> Bytes {
    let numbers: ArrayRef = Arc::new(Int64Array::from_iter_values(0..row_count));
    let typed = |name: &str| cast(&numbers, &name.parse().expect("a type")).expect("casts");
    let nested = StructArray::try_from(vec![("x", typed("Int32")), ("y", typed("Utf8"))]);
    let columns =
        [typed(first), Arc::new(nested.expect("a struct")), typed("Float64"), typed("Utf8")];
    let batch = RecordBatch::try_from_iter(NAMES.into_iter().zip(columns)).expect("a batch");
    let properties = WriterProperties::builder()
        .set_max_row_group_row_count(Some(2))
        .set_key_value_metadata(Some(vec![KeyValue::new(pair.0.into(), pair.1.to_string())]));
    let mut writer =
        ArrowWriter::try_new(Vec::new(), batch.schema(), Some(properties.build())).expect("opens");
    writer.write(&batch).expect("writes");
    writer.into_inner().expect("closes").into()
}

fn inspect(shared: &SharedLayouts, name: &str, bytes: Bytes) -> (Arc<SourceFile>, Arc<FileLayout>) {
    let (file, options) = (SourceFile::from_bytes(name.into(), bytes), FormatOptions::default());
    let inspect = || crate::inspect(&file, &options, Depth::Head).map(Arc::new);
    let layout = shared.get_or_inspect(&file, &options, inspect).expect("a layout");
    (file, layout)
}

#[test]
fn each_selection_has_the_chunks_of_the_whole_footer() {
    let shared = SharedLayouts::new(FooterCache::default());
    for row_count in [1, 0, 5, 40] {
        let bytes = write(row_count, "Int64", ("k", "v"));
        let whole = ParquetMetaDataReader::new().parse_and_finish(&bytes).expect("a footer");
        let (file, layout) = inspect(&shared, "t.parquet", bytes);
        for mask in 0..1 << NAMES.len() {
            let chosen = (0..NAMES.len()).filter(|idx| mask >> idx & 1 == 1);
            let names = Vec::from_iter(chosen.map(|idx| NAMES[idx].to_string()));
            let footer =
                layout.parquet().expect("Parquet").select(&names).footer(&file).expect("a footer");
            assert_eq!(footer.row_count(), row_count as u64);
            for (idx, group) in whole.row_groups().iter().enumerate() {
                let chunks = group.columns().iter();
                let expected = chunks.filter(|it| names.contains(&it.column_path().parts()[0]));
                assert!(footer.metadata.row_group(idx).columns().iter().eq(expected), "{names:?}");
                let start = group.column(0).byte_range().0;
                assert_eq!(footer.spans[idx], start..start + group.compressed_size() as u64);
            }
        }
    }
}

#[test]
fn files_share_a_layout_if_only_their_rows_differ() {
    let range = r#"{"index_columns": [{"kind": "range", "name": null, "start": 0, "stop": $n, "step": 1}]}"#;
    let named_range = range.replace("null", "\"year\"");
    for (second_type, key, value, is_shared) in [
        ("Int64", "k", "v", true),
        ("Int64", "k", "$n", false),
        ("Int32", "k", "v", false),
        ("Duration(ms)", "k", "v", false),
        ("Int64", "pandas", range, true),
        ("Duration(ms)", "pandas", range, false),
        ("Int64", "pandas", named_range.as_str(), false),
        ("Int64", "pandas", named_range.replace("$n", "3").as_str(), false),
        ("Int64", "geo", r#"{"columns": {"c": {"bbox": [$n]}}}"#, true),
        ("Int64", "geo", r#"{"columns": {"c": {"crs": $n}}}"#, false),
    ] {
        for extension in [".parquet", ""] {
            let shared = SharedLayouts::new(FooterCache::default());
            let [one, other] = [(3, "Int64"), (70, second_type)].map(|(count, first)| {
                let bytes = write(count, first, (key, &value.replace("$n", &count.to_string())));
                inspect(&shared, &format!("{count}{extension}"), bytes).1
            });
            assert_eq!(Arc::ptr_eq(&one, &other), is_shared, "{second_type} {value} {extension}");
        }
    }
}

#[test]
fn the_cache_is_bounded_and_counted() {
    const LIMIT_BYTES: usize = 400_000;
    let pool: Arc<dyn MemoryPool> = Arc::new(GreedyMemoryPool::new(100 * LIMIT_BYTES));
    let cache = FooterCache::new(LIMIT_BYTES, &pool);
    let (shared, bytes) = (SharedLayouts::new(cache.clone()), write(8, "Int64", ("k", "v")));
    for idx in 0..100 {
        let (file, layout) = inspect(&shared, &format!("{idx}.parquet"), bytes.clone());
        let read = || layout.parquet().expect("Parquet").footer(&file).expect("a footer");
        assert!(Arc::ptr_eq(&read().metadata, &read().metadata));
        assert!((1..LIMIT_BYTES).contains(&pool.reserved()));
    }
    assert!(cache.release_memory());
    assert_eq!(pool.reserved(), 0);
}
