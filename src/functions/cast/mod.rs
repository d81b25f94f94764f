//! Functions that implement casts, or that convert or inspect types.

pub(crate) mod catalog;
pub(crate) mod common_type;
mod decimal_text;
pub(crate) mod enums;
pub(crate) mod epoch_check;
pub(crate) mod from_string;
pub(crate) mod implicit;
pub(crate) mod json_uuid;
pub(crate) mod lossless;
pub(crate) mod nested;
pub(crate) mod nested_to_string;
pub(crate) mod number_text;
pub(crate) mod opaque;
pub(crate) mod table;
pub(crate) mod timestamp_range;
