//! Partitioned writes: divide rows among the files of `key=value` directories.

pub(super) mod buffer;
pub(crate) mod existing;
pub mod names;
pub mod tasks;
pub mod writer;
