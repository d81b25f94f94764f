//! Statements that run with provisional layouts, which save the inspection of large JSON files.
//!
//! Invariant: no row leaves such a statement before its scans have confirmed the layouts. If they
//! do not, the attempt fails and the next one inspects the files completely.

use datafusion::arrow::array::RecordBatch;
use futures::{FutureExt, StreamExt, stream};
use swath_common::error::Result;
use swath_dataset::file_selection::FileSelection;

use super::batches::Batches;

/// How much of a result is held back. A larger one is streamed, after a complete inspection.
const HELD_LEN_MAX_BYTES: usize = 16 << 20;

/// The same batches, of which the first comes only after the layouts are confirmed.
pub(crate) fn hold_until_confirmed(batches: Batches, files: FileSelection) -> Batches {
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
