//! Window functions, and aggregates over sliding frames.

pub(crate) mod catalog;
pub mod filtered;
pub mod general;
pub mod navigation;
pub(crate) mod sliding_aggregate;
