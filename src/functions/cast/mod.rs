//! Functions that implement casts, or that convert or inspect types.

pub(crate) mod catalog;
pub(crate) mod json_uuid;
pub(crate) mod lossless;
pub(crate) mod nested_to_string;
