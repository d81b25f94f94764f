//! Partition keys: how they are found in paths, and which types and values they have.

pub mod hive_partitions;
pub mod key_text;
pub(crate) mod partition_types;
pub mod path_keys;
pub(crate) mod stored_keys;
