//! Statements on a Ballista cluster.

mod functions;
mod in_process;
mod inspection;
mod operators;
pub(crate) mod statements;
mod status;
mod writes;
