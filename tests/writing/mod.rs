//! Writing and compacting files.

mod append_types;
mod compact;
mod parquet_templates;
mod parquet_units;
mod partition_spill;
pub(crate) mod writes;
