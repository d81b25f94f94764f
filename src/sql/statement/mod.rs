//! Conversion of statements into queries or other statements.

pub(crate) mod copy;
pub(crate) mod dml;
pub(crate) mod external_table;
pub(crate) mod prepare;
pub(crate) mod summarize;
