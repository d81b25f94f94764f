//! Window functions, and aggregates over sliding frames.

pub(crate) mod catalog;
pub mod filtered;
pub mod general;
mod last_valid;
pub mod navigation;
pub(crate) mod sliding_aggregate;
