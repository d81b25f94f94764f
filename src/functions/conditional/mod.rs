//! Conditional functions such as `coalesce` and `if`. They are DataFusion's, macros or rewrites, so
//! there is only a catalog.

pub(crate) mod catalog;
