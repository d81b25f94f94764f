//! String and regular expression functions.

pub(crate) mod catalog;
pub(crate) mod format;
pub(crate) mod misc;
pub(crate) mod regexp;
pub(crate) mod regexp_catalog;
pub(crate) mod regexp_fast_path;
pub(crate) mod slice;
