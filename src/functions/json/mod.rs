//! JSON functions.

pub(crate) mod contains;
pub(crate) mod strict;
