//! Code shared by the text formats: character encodings and type inference.

pub(crate) mod encoding;
pub mod type_inference;
