//! Catalogs, Delta tables, changes of rows and transactions.

mod assignments;
mod catalog;
mod change_files;
mod copy_from;
mod delta_aging;
mod delta_create;
mod delta_maintenance;
mod delta_read;
mod delta_writes;
mod export_database;
mod file_transactions;
mod import_database;
mod isolation;
mod stored_values;
mod table_kinds;
pub(crate) mod transactions;
