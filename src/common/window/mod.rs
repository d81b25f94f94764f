//! The algorithms that the window operator and the window functions share.

pub mod frames;
pub mod two_stacks;
