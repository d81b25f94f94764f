//! Struct, map and union functions.

pub(crate) mod catalog;
pub(crate) mod field;
pub(crate) mod lookup;
pub(crate) mod maps;
pub(crate) mod structs;
