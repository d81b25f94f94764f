//! Statements on a Ballista cluster.

mod in_process;
mod inspection;
mod operators;
pub(crate) mod statements;
mod writes;
