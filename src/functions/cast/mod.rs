//! Functions that implement casts, or that convert or inspect types.

pub(crate) mod catalog;
pub mod common_type;
mod decimal_text;
pub mod enums;
mod exact_values;
pub mod from_string;
pub mod implicit;
pub mod json_uuid;
pub mod lossless;
pub(crate) mod nested;
pub mod nested_to_string;
pub mod number_text;
pub mod opaque;
pub mod table;
mod time_text;
pub(crate) mod timestamp_range;
