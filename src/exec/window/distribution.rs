//! `ntile`, `percent_rank` and `cume_dist` of one sorted partition of known length, batch by batch.
//!
//! `cume_dist` needs the end of each peer group, which may be any number of batches ahead. A first
//! pass records one position per batch for that, so no rows are held back.

use std::iter::repeat_n;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, Float64Array, RecordBatch, UInt64Array};
use datafusion::arrow::datatypes::Schema;
use datafusion::common::Result;
use datafusion::physical_expr::window::WindowExpr;
use futures::TryStreamExt;

use super::Batches;
use super::boundaries::Boundaries;
use super::function::{Function, window_function};
use super::kernels::{Ranking, tile};
use crate::YieldTimer;

enum Kind {
    Ntile(u32),
    PercentRank,
    /// The position of the first peer group that starts in a batch, for each batch that has one.
    CumeDist(Vec<usize>),
}

pub(super) struct Distribution {
    kind: Kind,
    peers: Boundaries,
    row_count: usize,
    /// The position of the next batch in the partition.
    position: usize,
    /// The position of the last peer group so far.
    peer_start: usize,
}

impl Distribution {
    /// Returns `None` for any other function. `rows` must have the batches that will be evaluated.
    pub(super) async fn new(
        expr: &dyn WindowExpr,
        schema: &Schema,
        rows: Batches,
        row_count: usize,
    ) -> Result<Option<Self>> {
        let Some(Function::Ranking(ranking)) = window_function(expr, schema) else {
            return Ok(None);
        };
        let kind = match ranking {
            Ranking::Ntile(count) => Kind::Ntile(count),
            Ranking::PercentRank => Kind::PercentRank,
            Ranking::CumeDist => {
                Kind::CumeDist(find_first_starts(Boundaries::for_peers(expr), rows).await?)
            }
            Ranking::RowNumber | Ranking::Rank | Ranking::DenseRank => return Ok(None),
        };
        let peers = Boundaries::for_peers(expr);
        Ok(Some(Distribution { kind, peers, row_count, position: 0, peer_start: 0 }))
    }

    /// The results for the next batch of the partition.
    pub(super) fn evaluate(&mut self, batch: &RecordBatch) -> Result<ArrayRef> {
        let (first, len, row_count) = (self.position, batch.num_rows(), self.row_count);
        self.position += len;
        let mut values: Vec<f64> = Vec::new();
        let mut fill_until = |end: usize, rank: usize, total: usize| {
            let count = end - values.len();
            values.extend(repeat_n(rank as f64 / total as f64, count));
        };
        match &self.kind {
            Kind::Ntile(count) => {
                let tiles =
                    (first..first + len).map(|row| tile(row as u64, row_count as u64, *count));
                return Ok(Arc::new(UInt64Array::from_iter_values(tiles)));
            }
            Kind::PercentRank => {
                let last_row = row_count.max(2) - 1;
                for start in self.peers.find_starts(batch)? {
                    fill_until(start, self.peer_start, last_row);
                    self.peer_start = first + start;
                }
                fill_until(len, self.peer_start, last_row);
            }
            Kind::CumeDist(first_starts) => {
                for start in self.peers.find_starts(batch)? {
                    fill_until(start, first + start, row_count);
                }
                let next = first_starts.partition_point(|start| *start < first + len);
                fill_until(len, first_starts.get(next).copied().unwrap_or(row_count), row_count);
            }
        }
        Ok(Arc::new(Float64Array::from(values)))
    }
}

async fn find_first_starts(mut peers: Boundaries, mut rows: Batches) -> Result<Vec<usize>> {
    let (mut starts, mut position, mut timer) = (Vec::new(), 0_usize, YieldTimer::new());
    while let Some(batch) = rows.try_next().await? {
        starts.extend(peers.find_starts(&batch)?.first().map(|start| position + *start));
        position += batch.num_rows();
        timer.rest().await;
    }
    Ok(starts)
}
