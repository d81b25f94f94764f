//! Struct, map and union functions. They are DataFusion's, macros or rewrites, so there is only a
//! catalog.

pub(crate) mod catalog;
pub(crate) mod lookup;
