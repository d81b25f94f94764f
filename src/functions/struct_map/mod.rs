//! Struct, map and union functions.

pub(crate) mod catalog;
pub mod field;
pub mod lookup;
pub(crate) mod maps;
pub(crate) mod structs;
