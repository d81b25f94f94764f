//! Single values: how they are parsed from text and displayed, in files and in casts alike.
//!
//! Nothing here knows a file or a plan.

pub(crate) mod canonical_nan;
pub(crate) mod dictionary_codes;
pub(crate) mod display;
pub(crate) mod nested;
pub(crate) mod parse;
pub(crate) mod postgres;
pub(crate) mod rounding;
