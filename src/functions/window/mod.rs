//! Window functions, and aggregates over sliding frames.

pub(crate) mod catalog;
pub(crate) mod general;
pub(crate) mod non_reversible;
pub(crate) mod shift;
pub(crate) mod sliding_aggregate;
