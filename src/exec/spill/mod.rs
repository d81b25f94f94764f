//! What the operators that spill have in common: when to spill, rows on disk, and hash
//! partitioning.

mod budget;
pub(super) mod files;
mod partitioner;
mod rows;
mod stream_source;

pub use self::budget::LowMemoryMode;
pub(super) use self::budget::MemoryBudget;
pub(super) use self::partitioner::{Partitioner, merge_partitions};
pub(super) use self::rows::{RowWriter, SpilledRows, with_columns};
pub(super) use self::stream_source::{Batches, sort_stream, stream_source};
