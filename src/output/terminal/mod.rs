//! Terminal output: results laid out for people to read.

pub(super) mod draw;
mod fold;
mod layout;
pub(super) mod line;
pub(super) mod table;
