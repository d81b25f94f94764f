//! Code shared by the text formats: character encodings, value parsing and type inference.

pub(crate) mod encoding;
pub(crate) mod nested;
pub(crate) mod parse;
pub(crate) mod postgres;
pub(crate) mod rounding;
pub(crate) mod type_inference;
