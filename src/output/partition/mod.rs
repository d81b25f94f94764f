//! Partitioned writes: divide rows among the files of `key=value` directories.

pub(super) mod buffer;
pub(crate) mod names;
pub(crate) mod writer;
