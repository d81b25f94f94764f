//! Window functions.

pub(crate) mod non_reversible;
pub(crate) mod sliding_aggregate;
