//! Physical expressions that wrap other expressions to evaluate them faster.

pub(crate) mod adaptive_filter;
pub(crate) mod conjunction;
pub(crate) mod date_cast;
pub(crate) mod memoize;
