//! Statements on a Ballista cluster.

#[cfg(target_os = "linux")]
mod faults;
mod functions;
mod in_process;
mod inspection;
mod keys;
mod operators;
pub(crate) mod statements;
mod status;
mod writes;
