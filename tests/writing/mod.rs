//! Writing and compacting files.

mod append_types;
mod bystanders;
mod compact;
mod copy_options;
mod parquet_templates;
mod parquet_units;
mod partition_spill;
pub(crate) mod writes;
