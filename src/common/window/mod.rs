//! The algorithms that the window operator and the window functions share.

pub(crate) mod frames;
pub(crate) mod two_stacks;
