//! Statements that run with provisional or sampled layouts, which save the inspection of large
//! JSON files.
//!
//! Invariant: no row leaves such a statement before its scans have confirmed the provisional
//! layouts. If they do not, the attempt fails and the next one inspects the files completely.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::physical_plan::ExecutionPlan;
use futures::{FutureExt, StreamExt, TryFutureExt, TryStreamExt, stream};
use swath_common::error::{Error, Result};
use swath_dataset::file_selection::FileSelection;

use super::batches::Batches;
use super::executor::Executor;
use super::scanned_files::{Consumption, find_unfinished_inputs, is_sampled};

/// How much of a result is held back. A larger one is streamed, after a complete inspection.
const HELD_LEN_MAX_BYTES: usize = 16 << 20;

/// Records which sampled files a plan that is about to run reads to their end.
pub(super) fn announce_scans(plan: &Arc<dyn ExecutionPlan>, executor: &Executor) {
    let samples = executor.files.json_samples();
    if !samples.is_empty() {
        let inputs = find_unfinished_inputs(plan).into_iter();
        let whole = inputs.filter(|(_, consumption)| *consumption != Consumption::Limited);
        whole.for_each(|(input, _)| samples.expect_whole(&input.file));
    }
}

/// Prepares a plan whose rows leave the statement as they come, after which it cannot restart.
/// Returns the function through which its batches must pass.
pub(crate) fn prepare_delivery(
    plan: &Arc<dyn ExecutionPlan>,
    executor: &Executor,
) -> Box<dyn FnOnce(Batches) -> Batches + Send> {
    let files = executor.files.clone();
    let has_streams = executor.storage.streams.as_ref().is_some_and(|it| !it.is_empty());
    let inputs = match has_streams || !files.json_samples().is_empty() {
        true => find_unfinished_inputs(plan),
        false => Vec::new(),
    };
    let pipelined = inputs.iter().filter(|(_, consumption)| *consumption != Consumption::Blocking);
    let (streams, objects): (Vec<_>, Vec<_>) =
        pipelined.map(|(input, _)| &input.file).partition(|file| file.is_stream());
    for stream in &streams {
        if inputs.iter().filter(|(input, _)| input.file.name == stream.name).count() == 1 {
            stream.pass_through();
        }
    }
    let has_samples = inputs.iter().any(|(input, _)| is_sampled(input));
    let waits = streams.is_empty() && !objects.is_empty();
    Box::new(move |batches| {
        let batches = hold_until_confirmed(batches, files.clone());
        if has_samples { close_samples(batches, files, waits) } else { batches }
    })
}

/// The same batches, unless a scan asks for a longer sample before the first. If it `waits`, a
/// small result is held back until its end.
fn close_samples(batches: Batches, files: FileSelection, waits: bool) -> Batches {
    let mut batches = batches.fuse();
    let all = async move {
        let (mut held, mut len_bytes) = (Vec::<Result<RecordBatch>>::new(), 0);
        while let Some(batch) = batches.try_next().await? {
            len_bytes += batch.get_array_memory_size();
            held.push(Ok(batch));
            if !waits || len_bytes > HELD_LEN_MAX_BYTES {
                break;
            }
        }
        files.json_samples().close(waits && !batches.is_done())?;
        Ok::<_, Error>(stream::iter(held).chain(batches))
    };
    all.try_flatten_stream().boxed()
}

/// The same batches, of which the first comes only after the layouts are confirmed.
fn hold_until_confirmed(batches: Batches, files: FileSelection) -> Batches {
    if files.check_confirmed().is_ok() {
        return batches;
    }
    let mut batches = batches.fuse();
    let all = async move {
        let (mut held, mut len_bytes) = (Vec::<Result<RecordBatch>>::new(), 0);
        while let Err(unconfirmed) = files.check_confirmed() {
            if batches.is_done() || len_bytes > HELD_LEN_MAX_BYTES {
                return stream::iter([Err(unconfirmed)]).boxed();
            }
            match batches.next().await {
                Some(Ok(batch)) => {
                    len_bytes += batch.get_array_memory_size();
                    held.push(Ok(batch));
                }
                Some(Err(error)) => return stream::iter([Err(error)]).boxed(),
                None => {}
            }
        }
        stream::iter(held).chain(batches).boxed()
    };
    all.flatten_stream().boxed()
}

/// The same batches, followed by an error if the layouts are not confirmed at their end.
pub(crate) fn fail_unless_confirmed(batches: Batches, files: FileSelection) -> Batches {
    let end = std::iter::once_with(move || files.check_confirmed().err().map(Err));
    batches.chain(stream::iter(end.flatten())).boxed()
}
