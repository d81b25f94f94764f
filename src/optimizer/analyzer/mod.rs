//! Analyzer rules: they define what expressions mean, so they always run.

pub(crate) mod checked_arithmetic;
pub(crate) mod checked_casts;
pub(crate) mod clamp_timestamps;
pub(crate) mod coercion;
pub(crate) mod decorrelate;
pub(crate) mod interval_extract;
pub(crate) mod literal_precision;
pub(crate) mod nested_comparison;
pub(crate) mod normalize_intervals;
pub(crate) mod normalize_nan;
pub(crate) mod normalize_zero;
pub(crate) mod string_casts;
pub(crate) mod time_zones;
