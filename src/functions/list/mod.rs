//! List functions.

pub(crate) mod aggregate;
pub(crate) mod compare;
pub(crate) mod higher_order;
pub(crate) mod range;
