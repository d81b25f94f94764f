//! Conditional functions such as `coalesce` and `if`. They are DataFusion's, macros or rewrites.

pub(crate) mod catalog;
