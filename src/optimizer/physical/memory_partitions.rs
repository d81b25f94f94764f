//! Divides a table in memory into partitions of consecutive batches. DataFusion would sort the
//! batches by size first, after which their order cannot be restored.

use datafusion::arrow::array::RecordBatch;
use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::datasource::memory::MemorySourceConfig;
use datafusion::datasource::source::DataSourceExec;

use crate::rule::OperatorRule;
use crate::tree::Plan;

/// The rule. It runs just before exchanges are inserted.
pub(crate) const RULE: OperatorRule = OperatorRule { name: "memory_partitions", replacement };

fn replacement(plan: &Plan, config: &ConfigOptions) -> Result<Option<Plan>> {
    let scan = plan.downcast_ref::<DataSourceExec>();
    let table = scan.and_then(|scan| scan.data_source().downcast_ref::<MemorySourceConfig>());
    let Some(table) = table else { return Ok(None) };
    let (batches, count) =
        (table.partitions().iter().flatten(), config.execution.target_partitions);
    let row_count: usize = batches.clone().map(RecordBatch::num_rows).sum();
    // DataFusion does not reorder these.
    if table.partitions().len() >= count
        || batches.clone().count() < count
        || row_count <= config.execution.batch_size.get()
        || !table.sort_information().is_empty()
    {
        return Ok(None);
    }
    let (mut partitions, mut before) = (vec![Vec::new(); count], 0);
    for batch in batches.filter(|batch| batch.num_rows() > 0) {
        partitions[(before + batch.num_rows() / 2) * count / row_count].push(batch.clone());
        before += batch.num_rows();
    }
    let (schema, projection) = (table.original_schema(), table.projection().clone());
    let divided = MemorySourceConfig::try_new(&partitions, schema, projection)?;
    Ok(Some(DataSourceExec::from_data_source(divided.with_limit(plan.fetch()))))
}
