//! Building and traversing syntax trees.

pub(crate) mod build;
pub(crate) mod visit;
