//! Reproductions of the defects that the result of a statement cannot show.
//!
//! Each function returns whether its defect is still present.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use bytes::Bytes;
use datafusion::arrow::array::{ArrayRef, AsArray, Int64Array, RecordBatch, StringViewArray};
use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::error::Result;
use datafusion::execution::object_store::ObjectStoreUrl;
use datafusion::execution::runtime_env::RuntimeEnvBuilder;
use datafusion::functions_aggregate::array_agg::array_agg_udaf;
use datafusion::functions_aggregate::min_max::max_udaf;
use datafusion::logical_expr::EmitTo;
use datafusion::object_store::memory::InMemory;
use datafusion::physical_expr::aggregate::AggregateExprBuilder;
use datafusion::physical_expr::expressions::col;
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use datafusion::physical_plan::{ExecutionPlanProperties, common};
use datafusion::prelude::{SessionConfig, SessionContext};
use datafusion::sql::sqlparser::ast::Value;
use futures::FutureExt;
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;
use parquet::file::properties::WriterProperties;

use super::{PARTITIONS, block_on};

/// One partition of a `CollectLeft` join finishes alone only without dynamic filters.
pub(super) fn join_waits_for_unread_partitions() -> Result<bool> {
    assert!(block_on(one_join_partition_finishes(false))?, "the control run must finish");
    Ok(!block_on(one_join_partition_finishes(true))?)
}

async fn one_join_partition_finishes(has_dynamic_filter: bool) -> Result<bool> {
    /// All tasks run on this thread and read from memory, so counting turns replaces a timeout.
    const TURNS: usize = 1000;
    let mut config = SessionConfig::new().with_target_partitions(PARTITIONS);
    config.options_mut().optimizer.enable_join_dynamic_filter_pushdown = has_dynamic_filter;
    let context = SessionContext::new_with_config(config);
    let store = ObjectStoreUrl::parse("memory://")?;
    context.register_object_store(store.as_ref(), Arc::new(InMemory::new()));
    for statement in [
        "COPY (SELECT value AS k FROM range(10)) TO 'memory:///t/a.parquet'",
        "COPY (SELECT value AS k FROM range(10)) TO 'memory:///t/b.parquet'",
        "CREATE EXTERNAL TABLE t STORED AS PARQUET LOCATION 'memory:///t/'",
    ] {
        context.sql(statement).await?.collect().await?;
    }
    let frame = context.sql("SELECT * FROM (VALUES (1), (2)) v(k) JOIN t ON v.k = t.k").await?;
    let mut join = None;
    frame.create_physical_plan().await?.apply(|node| {
        if let Some(hash_join) = node.downcast_ref::<HashJoinExec>() {
            assert_eq!(*hash_join.partition_mode(), PartitionMode::CollectLeft);
            join = Some(Arc::clone(node));
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    let join = join.expect("a hash join");
    assert_eq!(join.output_partitioning().partition_count(), PARTITIONS);
    let mut rows = Box::pin(common::collect(join.execute(0, context.task_ctx())?));
    for _ in 0..TURNS {
        if let Some(batches) = rows.as_mut().now_or_never() {
            return batches.map(|_| true);
        }
        tokio::task::yield_now().await;
    }
    Ok(false)
}

/// A window that needs two rows holds the string buffers of all earlier batches.
pub(super) fn window_retains_string_buffers() -> Result<bool> {
    const BATCHES: usize = 50;
    const BATCH_ROWS: usize = 10;
    let config = SessionConfig::new().with_target_partitions(1).with_batch_size(BATCH_ROWS);
    let context = SessionContext::new_with_config(config);
    let sql = format!(
        "SELECT s, lead(value) OVER (ORDER BY value) FROM (SELECT value, \
         arrow_cast('longer than an inline view ' || value, 'Utf8View') AS s FROM range({}))",
        BATCHES * BATCH_ROWS
    );
    let batches = block_on(async { context.sql(&sql).await?.collect().await })?;
    let last = batches.last().expect("a batch");
    assert!(last.num_rows() <= 2 * BATCH_ROWS, "the window must stream");
    Ok(last.column(0).as_string_view().data_buffers().len() > BATCHES / 2)
}

/// A string with two quotes in a row is printed as the literal for a string with one.
pub(super) fn printer_drops_quotes() -> Result<bool> {
    Ok(Value::SingleQuotedString("it''s".to_string()).to_string() == "'it''s'")
}

/// A changed value in a page goes unnoticed, although the reader verifies the checksums it finds.
pub(super) fn writer_omits_page_checksums() -> Result<bool> {
    const VALUE: i64 = 0x0102_0304_0506_0708;
    let column: ArrayRef = Arc::new(Int64Array::from(vec![VALUE]));
    let batch = RecordBatch::try_from_iter([("x", column)])?;
    let properties = WriterProperties::builder().set_dictionary_enabled(false).build();
    let mut writer = ArrowWriter::try_new(Vec::new(), batch.schema(), Some(properties))?;
    writer.write(&batch)?;
    let metadata = writer.finish()?;
    let (start, length) = metadata.row_group(0).column(0).byte_range();
    let mut file = writer.inner().clone();
    // The column chunk is one uncompressed page, which ends with the value.
    file[(start + length - 1) as usize] ^= 1;
    let mut reader = ParquetRecordBatchReaderBuilder::try_new(Bytes::from(file))?.build()?;
    Ok(reader.next().is_some_and(|read| read.is_ok_and(|read| read != batch)))
}

/// DataFusion's aggregate never evaluates an accumulator without groups, but swath's does.
pub(super) fn struct_max_panics_without_groups() -> Result<bool> {
    let field = Field::new_struct("s", vec![Field::new("x", DataType::Int64, true)], true);
    let schema = Arc::new(Schema::new(vec![field]));
    let max = AggregateExprBuilder::new(max_udaf(), vec![col("s", &schema)?]);
    let mut accumulator = max.schema(schema).alias("m").build()?.create_groups_accumulator()?;
    Ok(catch_unwind(AssertUnwindSafe(|| accumulator.evaluate(EmitTo::All))).is_err())
}

/// An accumulator that holds one long string reports less than its length.
pub(super) fn array_agg_size_omits_string_buffers() -> Result<bool> {
    const LEN_BYTES: usize = 100_000;
    let schema = Arc::new(Schema::new(vec![Field::new("s", DataType::Utf8View, true)]));
    let list = AggregateExprBuilder::new(array_agg_udaf(), vec![col("s", &schema)?]);
    let mut accumulator = list.schema(schema).alias("l").build()?.create_groups_accumulator()?;
    let strings: ArrayRef = Arc::new(StringViewArray::from_iter_values(["x".repeat(LEN_BYTES)]));
    accumulator.update_batch(&[strings], &[0], None, 1)?;
    Ok(accumulator.size() < LEN_BYTES)
}

/// No row has a match, so each left row must appear once.
pub(super) fn spilled_loop_join_is_wrong() -> Result<bool> {
    let config = SessionConfig::new()
        .with_target_partitions(PARTITIONS)
        .set_bool("datafusion.optimizer.join_reordering", false);
    let runtime = RuntimeEnvBuilder::new().with_memory_limit(500_000, 1.0).build_arc()?;
    let context = SessionContext::new_with_config_rt(config, runtime);
    let sql = "SELECT x FROM range(200000) a(x) LEFT JOIN (SELECT 1 AS y UNION ALL SELECT 2) ON x + y < 0";
    let batches = block_on(async { context.sql(sql).await?.collect().await })?;
    Ok(batches.iter().map(RecordBatch::num_rows).sum::<usize>() != 200_000)
}
