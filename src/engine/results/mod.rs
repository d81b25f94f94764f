//! The results of statements: as batches, as rows of Rust values, and in an output format.

pub(super) mod answer;
pub(super) mod export;
pub(crate) mod restart;
pub(super) mod rows;
