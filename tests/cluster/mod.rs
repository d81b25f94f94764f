//! Statements on a Ballista cluster.

mod operators;
pub(crate) mod statements;
