//! One handler per statement kind.

pub(crate) mod append_check;
pub(crate) mod copy;
pub(crate) mod dml;
pub(crate) mod insert;
