//! Utility functions that fit no other category. They are DataFusion's, macros or rewrites, so
//! there is only a catalog.

pub(crate) mod catalog;
