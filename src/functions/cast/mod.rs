//! Functions that implement casts.

pub(crate) mod json_uuid;
pub(crate) mod lossless;
pub(crate) mod nested_to_string;
