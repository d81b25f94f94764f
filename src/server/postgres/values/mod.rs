//! Conversion between Arrow values and the text and binary formats of PostgreSQL.

pub(super) mod decode;
pub(super) mod encode;
mod numeric;
pub(super) mod reader;
mod temporal;
pub(super) mod types;
