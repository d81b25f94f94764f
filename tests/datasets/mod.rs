//! Locations, and many files as one table.

mod file_options;
mod file_splits;
#[cfg(unix)]
mod hidden_files;
mod layouts;
mod many_files;
mod partition_keys;
mod partition_pruning;
mod renames;
#[cfg(unix)]
mod roots;
mod siblings;
mod streams;
pub(crate) mod table_formats;
mod trust;
mod type_drift;
mod windows_paths;
