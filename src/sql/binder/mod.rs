//! The binder: resolves locations and views to tables, and identifiers to columns.

pub(crate) mod ambiguous_columns;
mod derived_tables;
pub(crate) mod identifiers;
pub(crate) mod locations;
pub(crate) mod references;
pub(crate) mod result_names;
pub(crate) mod tables;
