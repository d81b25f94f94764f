//! Building and traversing syntax trees.

pub(crate) mod build;
pub(crate) mod call_sites;
pub(crate) mod visit;
