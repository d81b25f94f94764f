//! Window functions, and aggregates over sliding frames.

pub(crate) mod catalog;
pub(crate) mod filtered;
pub(crate) mod general;
pub(crate) mod navigation;
pub(crate) mod sliding_aggregate;
