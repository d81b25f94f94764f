//! Detects input that needs no sort: batches that are each in order and do not overlap, as those of
//! files that were written in the order of time.

use datafusion::arrow::array::RecordBatch;
use datafusion::common::Result;
use swath_common::normalized_key::{self, normalize};

use super::Window;
use crate::YieldTimer;

/// What is known of the keys of a sorted batch.
struct Run {
    batch: usize,
    first: u64,
    last: u64,
    /// The rows that start a peer group, except the first. `None` if all do.
    peers: Option<Vec<u32>>,
}

/// Reorders the batches if that sorts all rows for a window without partitions, with ties in input
/// order. Returns the first row of each peer group then, followed by the number of rows.
pub(super) async fn arrange(
    window: &Window,
    batches: &mut Vec<RecordBatch>,
) -> Result<Option<Vec<u32>>> {
    if !window.has_keys() {
        let row_count: usize = batches.iter().map(RecordBatch::num_rows).sum();
        return Ok(Some(vec![0, row_count as u32]));
    }
    let ([], [key]) = (window.partition_by(), window.order_by()) else { return Ok(None) };
    if !normalized_key::is_supported(&key.expr.data_type(batches[0].schema_ref())?) {
        return Ok(None);
    }
    let mut runs = Vec::with_capacity(batches.len());
    let mut timer = YieldTimer::new();
    for (index, batch) in batches.iter().enumerate() {
        let values = key.expr.evaluate(batch)?.into_array(batch.num_rows())?;
        let columns = normalize(values.as_ref(), key.options)?;
        let [words] = columns.as_slice() else { return Ok(None) };
        let peers = if words.is_sorted_by(|left, right| left < right) {
            None
        } else if words.is_sorted() {
            let starts = (1..words.len()).filter(|row| words[*row - 1] != words[*row]);
            Some(starts.map(|row| row as u32).collect())
        } else {
            return Ok(None);
        };
        runs.push(Run { batch: index, first: words[0], last: words[words.len() - 1], peers });
        timer.rest().await;
    }
    runs.sort_by_key(|run| run.first);
    let are_in_order =
        |pair: &[Run]| (pair[0].last, pair[0].batch) < (pair[1].first, pair[1].batch);
    if !runs.windows(2).all(are_in_order) {
        return Ok(None);
    }
    *batches = runs.iter().map(|run| batches[run.batch].clone()).collect();
    let mut peers =
        Vec::with_capacity(batches.iter().map(RecordBatch::num_rows).sum::<usize>() + 1);
    let (mut start, mut previous) = (0, None);
    for (run, batch) in runs.iter().zip(batches.iter()) {
        let end = start + batch.num_rows() as u32;
        peers.extend((previous != Some(run.first)).then_some(start));
        match &run.peers {
            Some(rows) => peers.extend(rows.iter().map(|row| start + row)),
            None => peers.extend(start + 1..end),
        }
        (start, previous) = (end, Some(run.last));
    }
    peers.push(start);
    Ok(Some(peers))
}
