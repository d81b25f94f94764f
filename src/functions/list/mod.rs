//! List (array) functions, including those that take a lambda.

pub mod aggregate;
pub(crate) mod append;
pub(crate) mod catalog;
pub(crate) mod flatten;
pub mod higher_order;
pub(crate) mod length;
pub mod lookup;
pub mod push_front;
pub(crate) mod range;
pub(crate) mod select;
pub(crate) mod set_ops;
pub(crate) mod slice;
mod totals;
pub(crate) mod vector;
