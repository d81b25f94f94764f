//! Holds back the rows of statements whose layouts or types come from samples, so that they can
//! still restart.
//!
//! Invariant: no row leaves such a statement before its scans have confirmed the provisional
//! layouts. If they do not, the attempt fails and the next one inspects the files completely.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::physical_plan::ExecutionPlan;
use futures::stream::Fuse;
use futures::{FutureExt, StreamExt, TryFutureExt, TryStreamExt, stream};
use swath_common::error::{Error, Result};
use swath_dataset::inspect::file_selection::FileSelection;

use super::batches::Batches;
use super::executor::Executor;
use super::scanned_files::{Consumption, find_unfinished_inputs, has_unproven_types, is_sampled};

/// How much of a result is held back. A larger one is streamed, after a complete inspection.
const HELD_LEN_MAX_BYTES: usize = 16 << 20;

/// How much of a result waits for the end of scans that may find a value of another type.
/// Limit (Reading): Rows of a stream that are held back until the types of its text files are proven
const UNPROVEN_LEN_MAX_BYTES: usize = 64 << 20;
/// It is at most this part of the memory limit.
const UNPROVEN_MEMORY_DIVISOR: usize = 8;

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
    // A pipe that is passed through cannot be read again, and its reader expects rows at once.
    let is_unproven = streams.is_empty() && has_unproven_types(plan);
    let memory_share = executor.runtime.memory_limit_bytes() / UNPROVEN_MEMORY_DIVISOR;
    Box::new(move |mut batches| {
        batches = hold_until_confirmed(batches, files.clone());
        if has_samples {
            batches = close_samples(batches, files, waits);
        }
        if is_unproven {
            batches = hold_first(batches, UNPROVEN_LEN_MAX_BYTES.min(memory_share));
        }
        batches
    })
}

/// The same batches, unless there is an error before they exceed a length.
fn hold_first(batches: Batches, len_max_bytes: usize) -> Batches {
    let mut batches = batches.fuse();
    let all = async move {
        let held = take_first(&mut batches, len_max_bytes).await?;
        Ok::<_, Error>(stream::iter(held).map(Ok).chain(batches))
    };
    all.try_flatten_stream().boxed()
}

/// The batches until the end, or until the first that exceeds a total length.
async fn take_first(batches: &mut Fuse<Batches>, len_max_bytes: usize) -> Result<Vec<RecordBatch>> {
    let (mut held, mut len_bytes) = (Vec::new(), 0);
    while let Some(batch) = batches.try_next().await? {
        len_bytes += batch.get_array_memory_size();
        held.push(batch);
        if len_bytes >= len_max_bytes {
            break;
        }
    }
    Ok(held)
}

/// The same batches, unless a scan asks for a longer sample before the first. If it `waits`, a
/// small result is held back until its end.
fn close_samples(batches: Batches, files: FileSelection, waits: bool) -> Batches {
    let mut batches = batches.fuse();
    let all = async move {
        let held = take_first(&mut batches, if waits { HELD_LEN_MAX_BYTES } else { 0 }).await?;
        files.json_samples().close(waits && !batches.is_done())?;
        Ok::<_, Error>(stream::iter(held).map(Ok).chain(batches))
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
