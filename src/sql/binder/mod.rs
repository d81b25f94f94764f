//! The binder: resolves locations, views and identifiers.

pub(crate) mod ambiguous_columns;
pub(crate) mod identifiers;
pub(crate) mod tables;
