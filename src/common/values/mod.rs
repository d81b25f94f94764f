//! Single values: how they are parsed from text and displayed, in files and in casts alike.
//!
//! Nothing here knows a file or a plan.

pub mod blob_text;
pub mod canonical_nan;
pub mod dictionary_codes;
pub mod display;
pub mod json_number;
pub mod nested;
pub mod parse;
pub mod postgres;
pub mod rounding;
pub mod uuid_text;
