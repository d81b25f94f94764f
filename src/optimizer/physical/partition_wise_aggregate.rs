//! Partition-wise aggregation: GROUP BY a Hive partition key needs no exchange.
//!
//! All rows of a file share its partition values. If a GROUP BY includes a partition key, the files
//! are assigned to tasks by that key and the scan declares hash partitioning, so DataFusion omits
//! the exchange and aggregates in a single phase. The assignment uses DataFusion's own hash
//! function, so that the declaration holds for every operator above, including a join on the same
//! key.
//!
//! The exchange stays if the data is so skewed that one task would get much more than its share.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::array::{RecordBatch, UInt32Array};
use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::config::ConfigOptions;
use datafusion::common::{Result, ScalarValue};
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::{FileGroup, FileScanConfig, FileScanConfigBuilder};
use datafusion::datasource::source::DataSourceExec;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::{Partitioning, PhysicalExpr};
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::execution_plan::replace_children_if_necessary;
use datafusion::physical_plan::metrics::Time;
use datafusion::physical_plan::repartition::BatchPartitioner;
use datafusion::physical_plan::union::{InterleaveExec, UnionExec};
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};

use crate::rule::OperatorRule;
use crate::thresholds::Threshold;

/// If a task would get more than this many times its share, an exchange is better.
const SKEW_MAX: f64 = 1.5;
/// Skew is ignored up to this total size, because no task waits long for another.
const SKEW_IGNORED_MAX_BYTES: Threshold = Threshold::new(16 * 1024 * 1024);

/// The rule.
pub(crate) const RULE: OperatorRule =
    OperatorRule { name: "partition_wise_aggregate", replacement };

fn replacement(
    plan: &Arc<dyn ExecutionPlan>,
    config: &ConfigOptions,
) -> Result<Option<Arc<dyn ExecutionPlan>>> {
    let task_count = config.execution.target_partitions;
    if task_count < 2 {
        return Ok(None);
    }
    let Some(aggregate) = plan.downcast_ref::<AggregateExec>() else { return Ok(None) };
    let input = partition_input(aggregate, task_count)?;
    input.map(|input| replace_children_if_necessary(Arc::clone(plan), vec![input])).transpose()
}

/// The input of an aggregate with its files partitioned by the group keys, if that avoids the
/// exchange.
fn partition_input(
    aggregate: &AggregateExec,
    task_count: usize,
) -> Result<Option<Arc<dyn ExecutionPlan>>> {
    if !aggregate.group_expr().is_single() {
        return Ok(None);
    }
    let keys: Vec<Arc<dyn PhysicalExpr>> =
        aggregate.group_expr().expr().iter().map(|(expr, _)| Arc::clone(expr)).collect();
    let names: Vec<String> = keys
        .iter()
        .filter_map(|key| key.downcast_ref::<Column>())
        .map(|column| column.name().to_string())
        .collect();
    let Some(input) = partition_scans(aggregate.input(), &names, task_count)? else {
        return Ok(None);
    };
    // The columns may have been renamed or computed on the way, so the partitioning that DataFusion
    // derives decides.
    let avoids_exchange = match input.output_partitioning() {
        Partitioning::Hash(exprs, _) => {
            !exprs.is_empty() && exprs.iter().all(|expr| keys.iter().any(|key| key.eq(expr)))
        }
        _ => false,
    };
    Ok(avoids_exchange.then_some(input))
}

/// Partitions the files of the scans below, through unions and operators with one input.
fn partition_scans(
    plan: &Arc<dyn ExecutionPlan>,
    names: &[String],
    task_count: usize,
) -> Result<Option<Arc<dyn ExecutionPlan>>> {
    if let Some(scan) = plan.downcast_ref::<DataSourceExec>() {
        return partition_scan(scan, names, task_count);
    }
    let children = plan.children();
    let is_union = plan.is::<UnionExec>();
    if children.is_empty() || (children.len() > 1 && !is_union) {
        return Ok(None);
    }
    let mut partitioned = Vec::with_capacity(children.len());
    for child in children {
        match partition_scans(child, names, task_count)? {
            Some(child) => partitioned.push(child),
            None => return Ok(None),
        }
    }
    if is_union {
        return Ok(InterleaveExec::try_new(partitioned).ok().map(|union| Arc::new(union) as _));
    }
    replace_children_if_necessary(Arc::clone(plan), partitioned).map(Some)
}

fn partition_scan(
    scan: &DataSourceExec,
    names: &[String],
    task_count: usize,
) -> Result<Option<Arc<dyn ExecutionPlan>>> {
    let Some(config) = scan.data_source().downcast_ref::<FileScanConfig>() else {
        return Ok(None);
    };
    if config.output_partitioning.is_some() {
        return Ok(None);
    }
    let constants = config.table_partition_cols();
    // The columns keep the order of the GROUP BY, because the hash depends on their order.
    let mut used: Vec<usize> = names
        .iter()
        .filter_map(|name| constants.iter().position(|field| field.name() == name))
        .collect();
    let mut taken = HashSet::new();
    used.retain(|idx| taken.insert(*idx));
    // A bundle of files from several partitions has no values.
    let mut entries = config.file_groups.iter().flat_map(FileGroup::iter);
    if used.is_empty() || entries.any(|entry| entry.partition_values.len() < constants.len()) {
        return Ok(None);
    }
    let files: Vec<PartitionedFile> =
        config.file_groups.iter().flat_map(|group| group.files().to_vec()).collect();
    let fields: Vec<&Field> = used.iter().map(|&idx| constants[idx].as_ref()).collect();
    let Some(groups) = partition_files(files, &used, &fields, task_count)? else { return Ok(None) };
    let schema = config.file_source().table_schema().table_schema();
    let exprs = fields
        .iter()
        .map(|field| {
            Ok(Arc::new(Column::new(field.name(), schema.index_of(field.name())?))
                as Arc<dyn PhysicalExpr>)
        })
        .collect::<Result<Vec<_>>>()?;
    let config = FileScanConfigBuilder::from(config.clone())
        .with_file_groups(groups)
        .with_output_partitioning(Some(Partitioning::Hash(exprs, task_count)))
        .build();
    Ok(Some(DataSourceExec::from_data_source(config)))
}

/// Partitions files by the hash of their values in `used`; `None` if the result is too skewed.
fn partition_files(
    files: Vec<PartitionedFile>,
    used: &[usize],
    fields: &[&Field],
    task_count: usize,
) -> Result<Option<Vec<FileGroup>>> {
    let tasks = assign_tasks(&files, used, fields, task_count)?;
    let mut groups: Vec<Vec<PartitionedFile>> = vec![Vec::new(); task_count];
    let mut sizes = vec![0_u64; task_count];
    for (file, task) in files.into_iter().zip(tasks) {
        sizes[task] += file.object_meta.size;
        groups[task].push(file);
    }
    let total = sizes.iter().sum::<u64>();
    let share = total as f64 / task_count as f64;
    let largest = sizes.iter().max().copied().unwrap_or(0) as f64;
    if total > SKEW_IGNORED_MAX_BYTES.get() as u64 && largest > share * SKEW_MAX {
        return Ok(None);
    }
    Ok(Some(groups.into_iter().map(FileGroup::new).collect()))
}

/// The task of each file, according to DataFusion's hash partitioner.
fn assign_tasks(
    files: &[PartitionedFile],
    used: &[usize],
    fields: &[&Field],
    task_count: usize,
) -> Result<Vec<usize>> {
    let mut arrays = Vec::with_capacity(used.len() + 1);
    let mut batch_fields = Vec::with_capacity(used.len() + 1);
    let mut exprs: Vec<Arc<dyn PhysicalExpr>> = Vec::with_capacity(used.len());
    for (position, (&idx, field)) in used.iter().zip(fields).enumerate() {
        arrays.push(ScalarValue::iter_to_array(
            files.iter().map(|file| file.partition_values[idx].clone()),
        )?);
        batch_fields.push((*field).clone().with_nullable(true));
        exprs.push(Arc::new(Column::new(field.name(), position)));
    }
    let row = batch_fields.len();
    arrays.push(Arc::new(UInt32Array::from_iter_values(0..files.len() as u32)));
    batch_fields.push(Field::new("file", DataType::UInt32, false));
    let batch = RecordBatch::try_new(Arc::new(Schema::new(batch_fields)), arrays)?;
    let mut tasks = vec![0; files.len()];
    let mut partitioner = BatchPartitioner::new_hash_partitioner(exprs, task_count, Time::new())?;
    partitioner.partition(batch, |task, part| {
        let rows = part.column(row);
        if let Some(rows) = rows.as_any().downcast_ref::<UInt32Array>() {
            rows.values().iter().for_each(|&file| tasks[file as usize] = task);
        }
        Ok(())
    })?;
    Ok(tasks)
}
