//! JSON functions, which extend those of `datafusion-functions-json`.

pub(crate) mod catalog;
pub(crate) mod contains;
pub(crate) mod strict;
