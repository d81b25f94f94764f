//! Evaluates a window over the buffered input of a task.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, RecordBatch, RecordBatchOptions, StructArray,
};
use datafusion::arrow::compute::{cast, is_not_null};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::runtime::SpawnedTask;
use datafusion::common::{DataFusionError, Result, ScalarValue, internal_err};
use datafusion::logical_expr::EmitTo;
use datafusion::physical_expr::window::WindowExpr;
use datafusion::physical_expr::{PhysicalExpr, PhysicalSortExpr};
use datafusion::physical_expr_common::utils::evaluate_expressions_to_arrays;
use swath_common::gather::take;
use swath_common::parallel::split_rows;
use swath_common::string_view;
use swath_functions::bounds::Bounds;
use swath_functions::bounds::frames::{evaluate_partition, evaluate_within};
use swath_functions::window::general::GeneralWindow;

use super::aggregate::Aggregate;
use super::collected::{Collection, list_distances};
use super::function::{Function, find_call};
use super::input::{Input, concat, gather};
use super::output::{Output, Permutation, ResultColumn};
use super::sort::{Chunk, KeyPart, group_by_id, group_by_range};
use super::{OutputOrder, Window, kernels};
use crate::YieldTimer;
use crate::concat::concat_in_parallel;
use crate::expr::accelerate_all;
use crate::external_sort::permutation::sorted_rows;
use crate::hash_aggregate::group_ids::GroupIds;

/// A chunk has at least this many rows, unless it is the last one.
const CHUNK_ROWS: usize = 1 << 15;
/// DataFusion's evaluators cannot be interrupted, and some take quadratic time, so larger
/// partitions are streamed if possible.
const EVALUATOR_ROWS_MAX: u32 = 1 << 14;

/// Returns `None` if the input is better left to the streaming evaluators. If the rows are
/// in order, `sorted_peers` has the first row of each peer group, then the number of rows.
pub(super) async fn evaluate(
    window: &Arc<Window>,
    order: &OutputOrder,
    input: &Arc<Input>,
    sorted_peers: Option<Vec<u32>>,
    bounds: &Bounds,
) -> Result<Option<Output>> {
    let partitions = Partitions::new(window, input).await?;
    let is_sorted = matches!(order, OutputOrder::Sorted(_));
    let mut chunks = Vec::new();
    let mut arguments = Arguments::default();
    let is_presorted = sorted_peers.is_some();
    if let Some(peers) = sorted_peers {
        if is_too_large(window, input.row_count() as u32) {
            return Ok(None);
        }
        if has_range_offsets(window) {
            let key = &window.order_by()[0].expr;
            arguments.sort_key = Some(evaluate_column(key, input, window.thread_count()).await?);
        }
        chunks.push(Chunk::in_input_order(peers));
    } else if is_sorted || window.needs_sort() {
        let Some(sorted) = sort(window, order, input, &partitions).await? else { return Ok(None) };
        (chunks, arguments.sort_key) = sorted;
    }
    let mut sources = Vec::new();
    for function in &window.functions {
        let (argument, source) = prepare(function, input, window.thread_count()).await?;
        arguments.values.push(argument);
        sources.push(source);
    }

    let arguments = Arc::new(arguments);
    let mut tasks = Vec::new();
    for chunk in chunks {
        let (window, input) = (Arc::clone(window), Arc::clone(input));
        let (arguments, bounds) = (Arc::clone(&arguments), bounds.clone());
        tasks.push(SpawnedTask::spawn(async move {
            evaluate_within(&bounds, || evaluate_chunk(&window, &input, &arguments, &chunk))
                .map(|arrays| (chunk.rows, arrays))
        }));
    }
    drop(arguments);
    let mut sorted_rows = Vec::new();
    let mut results: Vec<Vec<ArrayRef>> = vec![Vec::new(); window.functions.len()];
    for task in tasks {
        let (rows, arrays) = join(task).await??;
        sorted_rows.push(rows);
        for (parts, array) in results.iter_mut().zip(arrays) {
            parts.extend(array);
        }
    }

    let Partitions { ids, aggregates, .. } = partitions;
    let mut columns = Vec::new();
    let outcomes = results.into_iter().zip(sources).zip(aggregates);
    for (function, ((parts, source), aggregate)) in window.functions.iter().zip(outcomes) {
        columns.push(match (function, aggregate, source) {
            (_, Some(values), _) => ResultColumn::ByPartition(values),
            (Function::Collected { collect, .. }, _, Some(source)) => {
                let values = concat_as_views(&source, window.thread_count())?;
                let rows = sorted_rows.iter().flat_map(|rows| rows.values()).copied().collect();
                let collection = Collection::new(collect, &concat(&parts)?, values, rows, input)?;
                ResultColumn::Collected(collection)
            }
            (_, None, Some(source)) => ResultColumn::Picked { rows: concat(&parts)?, source },
            (_, None, None) => ResultColumn::ByPosition(concat(&parts)?),
        });
    }
    let permutation = match is_presorted {
        true => Permutation::Identity,
        false => Permutation::new(&sorted_rows, is_sorted, window.thread_count()),
    };
    Ok(Some(Output::new(window.schema(), Arc::clone(input), columns, ids, permutation)))
}

async fn join<T: Send + 'static>(task: SpawnedTask<T>) -> Result<T> {
    task.join_unwind().await.map_err(|error| DataFusionError::ExecutionJoin(Box::new(error)))
}

/// The partitions of the input.
struct Partitions {
    /// The partition of each row; empty if nothing needs it.
    ids: Vec<u32>,
    count: usize,
    /// For each function that aggregates whole partitions, its value in each of them.
    aggregates: Vec<Option<ArrayRef>>,
}

impl Partitions {
    async fn new(window: &Window, input: &Input) -> Result<Partitions> {
        let schema = input.batches()[0].schema();
        // For each function that aggregates whole partitions, its arguments and its accumulator.
        let mut accumulators = Vec::new();
        for function in &window.functions {
            accumulators.push(match function {
                Function::WholePartition(call) => Some((
                    accelerate_all(&call.expressions(), &schema)?,
                    call.create_groups_accumulator()?,
                )),
                _ => None,
            });
        }
        let (mut ids, mut count) = (Vec::new(), 1);
        if !window.partition_by().is_empty() || accumulators.iter().any(Option::is_some) {
            ids.reserve_exact(input.row_count());
            let mut groups = GroupIds::new(window.partition_by(), &schema)?;
            let mut timer = YieldTimer::new();
            for batch in input.batches() {
                let (batch_ids, group_count) = groups.assign(batch)?;
                count = group_count;
                ids.extend(batch_ids.iter().map(|id| *id as u32));
                for (arguments, accumulator) in accumulators.iter_mut().flatten() {
                    let values = evaluate_expressions_to_arrays(&*arguments, batch)?;
                    accumulator.update_batch(&values, batch_ids, None, count)?;
                }
                timer.rest().await;
            }
        }
        let mut aggregates = Vec::new();
        for accumulator in accumulators {
            aggregates.push(accumulator.map(|(_, mut all)| all.evaluate(EmitTo::All)).transpose()?);
        }
        Ok(Partitions { ids, count, aggregates })
    }

    /// For each row, the rank of its partition in the order of some partition keys.
    async fn ranks(&self, keys: &[PhysicalSortExpr], input: &Input) -> Result<Vec<u32>> {
        let mut samples = vec![0; self.count];
        for (row, id) in self.ids.iter().enumerate() {
            samples[*id as usize] = row as u32;
        }
        let locations = input.locate(&samples);
        let mut columns = Vec::new();
        for key in keys {
            let arrays = input.evaluate(&key.expr).await?;
            columns.push(("key", gather(arrays.len(), |batch| &arrays[batch], &locations)?));
        }
        let keys = Vec::from_iter(keys.iter().map(|key| key.options).enumerate());
        let sorted = sorted_rows(&[RecordBatch::try_from_iter(columns)?], &keys, usize::MAX)?;
        let mut ranks = samples;
        for (rank, id) in sorted.iter().enumerate() {
            ranks[*id as usize] = rank as u32;
        }
        Ok(self.ids.iter().map(|id| ranks[*id as usize]).collect())
    }
}

/// Sorts the rows into chunks, in parallel. Also returns the sort key if a frame needs its values.
async fn sort(
    window: &Window,
    order: &OutputOrder,
    input: &Input,
    partitions: &Partitions,
) -> Result<Option<(Vec<Chunk>, Option<ArrayRef>)>> {
    let thread_count = split_rows(input.row_count(), window.thread_count()).len();
    let (mut key, mut range_key) = (Vec::new(), None);
    for PhysicalSortExpr { expr, options } in window.order_by() {
        let values = evaluate_column(expr, input, thread_count).await?;
        key.extend(KeyPart::from_array_in_parallel(&values, *options, thread_count)?);
        if has_range_offsets(window) {
            range_key = Some(values);
        }
    }
    let is_partitioned = !window.partition_by().is_empty();
    let (rows, starts) = match order {
        _ if !is_partitioned => {
            group_by_range(&key[0], input.row_count(), CHUNK_ROWS, thread_count)
        }
        OutputOrder::Sorted(keys) if !keys.is_empty() => {
            let ranks = partitions.ranks(keys, input).await?;
            group_by_id(&ranks, partitions.count)
        }
        _ => group_by_id(&partitions.ids, partitions.count),
    };
    let largest = match is_partitioned {
        true => starts.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or(0),
        false => rows.len() as u32,
    };
    if is_too_large(window, largest) {
        return Ok(None);
    }
    let mut chunks = Vec::new();
    for task in spawn_sorts(rows, starts, key) {
        chunks.push(join(task).await?);
    }
    Ok(Some((
        if is_partitioned { chunks } else { vec![Chunk::join(chunks, thread_count)] },
        range_key,
    )))
}

/// Whether a partition of this size is better left to the streaming evaluators.
fn is_too_large(window: &Window, row_count: u32) -> bool {
    row_count > EVALUATOR_ROWS_MAX && window.is_streamable && uses_evaluators(window)
}

fn has_range_offsets(window: &Window) -> bool {
    window.functions.iter().filter_map(Function::frame).any(|frame| frame.has_range_offset())
}

fn uses_evaluators(window: &Window) -> bool {
    window.functions.iter().any(|function| matches!(function, Function::Other(_)))
}

/// Starts a task for each chunk. `starts` has the first position of each run to sort, then the end.
fn spawn_sorts(rows: Vec<u32>, starts: Vec<u32>, key: Vec<KeyPart>) -> Vec<SpawnedTask<Chunk>> {
    let shared = Arc::new((rows, key));
    let mut tasks = Vec::new();
    let mut rest = starts.as_slice();
    while let [start, _, ..] = *rest {
        let small_count = rest.partition_point(|end| ((*end - start) as usize) < CHUNK_ROWS);
        let last = small_count.min(rest.len() - 1);
        let positions = start as usize..rest[last] as usize;
        let runs: Vec<u32> = rest[..=last].iter().map(|position| *position - start).collect();
        let shared = Arc::clone(&shared);
        tasks.push(SpawnedTask::spawn(async move {
            Chunk::sort(shared.0[positions].to_vec(), runs, &shared.1)
        }));
        rest = &rest[last..];
    }
    tasks
}

/// What the kernels read, in input order.
#[derive(Default)]
struct Arguments {
    sort_key: Option<ArrayRef>,
    /// For each function, its argument, the validity of that, or a struct of its arguments.
    values: Vec<Option<ArrayRef>>,
}

/// Returns the argument of a function's kernel, and the values that the kernel picks rows from.
async fn prepare(
    function: &Function,
    input: &Input,
    thread_count: usize,
) -> Result<(Option<ArrayRef>, Option<Vec<ArrayRef>>)> {
    Ok(match function {
        Function::NthValue { value, ignores_nulls, default, .. } => {
            let mut source = input.evaluate(value).await?;
            let argument = if *ignores_nulls { validity(&source)? } else { None };
            source.push(default.to_array()?);
            (argument, Some(source))
        }
        Function::Aggregate { aggregate, value, .. } => {
            let mut source = input.evaluate(value).await?;
            match aggregate {
                Aggregate::Count => (validity(&source)?, None),
                Aggregate::Extreme { .. } => {
                    let argument = concat_as_views(&source, thread_count)?;
                    source.push(ScalarValue::try_from(source[0].data_type())?.to_array()?);
                    (Some(argument), Some(source))
                }
                _ => (Some(concat_as_views(&source, thread_count)?), None),
            }
        }
        Function::Moving { args, .. } => {
            let mut columns: Vec<(&str, ArrayRef)> = Vec::new();
            for arg in args {
                columns.push(("", evaluate_column(arg, input, thread_count).await?));
            }
            (Some(Arc::new(StructArray::try_from(columns)?) as ArrayRef), None)
        }
        Function::Collected { value, .. } => (None, Some(input.evaluate(value).await?)),
        Function::Ranking(_) | Function::WholePartition(_) | Function::Other(_) => (None, None),
    })
}

async fn evaluate_column(
    expr: &Arc<dyn PhysicalExpr>,
    input: &Input,
    thread_count: usize,
) -> Result<ArrayRef> {
    concat_as_views(&input.evaluate(expr).await?, thread_count)
}

/// Strings become views, which have no limit on their total length.
fn concat_as_views(arrays: &[ArrayRef], thread_count: usize) -> Result<ArrayRef> {
    if !arrays[0].data_type().is_string() {
        return concat_in_parallel(&Vec::from_iter(arrays.iter().map(AsRef::as_ref)), thread_count);
    }
    let views = arrays.iter().map(|array| cast(array, &DataType::Utf8View));
    concat(&views.collect::<Result<Vec<_>, _>>()?)
}

/// Whether each value is valid, or `None` if all are.
fn validity(arrays: &[ArrayRef]) -> Result<Option<ArrayRef>> {
    if arrays.iter().all(|array| array.logical_null_count() == 0) {
        return Ok(None);
    }
    let mut parts: Vec<ArrayRef> = Vec::with_capacity(arrays.len());
    for array in arrays {
        let part: BooleanArray = is_not_null(array.as_ref())?;
        parts.push(Arc::new(part));
    }
    concat(&parts).map(Some)
}

/// The results of each function at the positions of a chunk, except whole-partition aggregates.
fn evaluate_chunk(
    window: &Window,
    input: &Input,
    arguments: &Arguments,
    chunk: &Chunk,
) -> Result<Vec<Option<ArrayRef>>> {
    let in_order = |array: &Option<ArrayRef>| match array {
        Some(array) if !chunk.is_in_input_order => take(array, &chunk.rows).map(Some),
        _ => Ok(array.clone()),
    };
    let sort_key = in_order(&arguments.sort_key)?;
    let batch = uses_evaluators(window).then(|| sorted_batch(input, chunk)).transpose()?;
    // The row after the last one holds the default of a function that picks rows.
    let missing = input.row_count() as u32;
    let mut results = Vec::with_capacity(window.functions.len());
    for (function, argument) in window.functions.iter().zip(&arguments.values) {
        let argument = in_order(argument)?;
        results.push(match function {
            Function::WholePartition(_) => None,
            Function::Ranking(ranking) => Some(ranking.evaluate(chunk, window.thread_count())),
            Function::NthValue { frame, n, .. } => {
                let frames = frame.evaluate(chunk, sort_key.as_ref())?;
                let validity = argument.as_ref().map(|array| array.as_boolean().values());
                Some(kernels::nth_row(chunk, &frames, *n, validity, missing))
            }
            Function::Aggregate { aggregate, frame, .. } => {
                let frames = frame.evaluate(chunk, sort_key.as_ref())?;
                Some(aggregate.evaluate(chunk, &frames, argument.as_ref(), missing)?)
            }
            Function::Moving { aggregate, frame, .. } => {
                let Some(args) = argument else {
                    return internal_err!("a moving aggregate requires its arguments");
                };
                let frames = frame.evaluate(chunk, sort_key.as_ref())?;
                let frames = frames.iter().map(|(start, end)| start..end).map(|rows| [rows]);
                let values = aggregate.evaluate(args.as_struct().columns(), frames)?;
                // Strings were read as views.
                let field = window.exprs[results.len()].field()?;
                Some(string_view::compact(&cast(&values, field.data_type())?, 2.0))
            }
            Function::Collected { frame, .. } => {
                Some(list_distances(&frame.evaluate(chunk, sort_key.as_ref())?))
            }
            Function::Other(expr) => match &batch {
                Some(batch) => Some(evaluate_partitions(expr.as_ref(), batch, chunk)?),
                None => return internal_err!("a window evaluator requires the sorted rows"),
            },
        });
    }
    Ok(results)
}

fn sorted_batch(input: &Input, chunk: &Chunk) -> Result<RecordBatch> {
    let columns = input.gather_columns(chunk.rows.values())?;
    let options = RecordBatchOptions::new().with_row_count(Some(chunk.len()));
    Ok(RecordBatch::try_new_with_options(input.batches()[0].schema(), columns, &options)?)
}

fn evaluate_partitions(
    expr: &dyn WindowExpr,
    batch: &RecordBatch,
    chunk: &Chunk,
) -> Result<ArrayRef> {
    if let Some(call) = find_call(expr)
        && let Some(general) = GeneralWindow::downcast(call.fun())
    {
        return general.evaluate_partitions(call.args(), batch, chunk.partition_starts());
    }
    let parts = chunk.partitions().map(|partition| {
        let (start, end) = (partition.start as usize, partition.end as usize);
        evaluate_partition(expr, &batch.slice(start, end - start))
    });
    concat(&parts.collect::<Result<Vec<_>>>()?)
}
