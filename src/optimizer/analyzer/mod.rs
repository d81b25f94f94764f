//! Analyzer rules: they define what expressions mean, so they always run.
//!
//! | Rule | Effect |
//! |---|---|
//! | `bounded_calls` | String and list functions obey the memory limit and cancellation |
//! | `checked_arithmetic` | Integer overflow is an error |
//! | `checked_casts` | Overflow of decimal sums and of casts to REAL and TIME is an error |
//! | `clamp_timestamps` | Values outside the nanosecond range can be compared |
//! | `comparison_keys` | Values are equal and ordered in the same way wherever they are compared |
//! | `decorrelate` | Correlated subqueries become joins; IN and EXISTS work anywhere |
//! | `interval_extract` | Fields of intervals and timestamp differences are those of SQL |
//! | `range_frames` | The offsets of RANGE frames are applied exactly |
//! | `resolve_grouping_function` | `grouping` reads the ID of the grouping set |
//! | `string_casts` | Casts from and to strings use the SQL formats |
//! | `time_zones` | TIMESTAMPTZ uses the session time zone, and casts apply its offset |
//! | `varying_subqueries` | The copies of a subquery with ties have one value |
//! | `volatile_calls` | Each written `random()` is evaluated once per row |

pub(crate) mod bounded_calls;
pub(crate) mod checked_arithmetic;
pub(crate) mod checked_casts;
pub(crate) mod clamp_timestamps;
pub(crate) mod comparison_keys;
pub(crate) mod decorrelate;
pub(crate) mod interval_extract;
pub(crate) mod range_frames;
pub(crate) mod resolve_grouping_function;
pub(crate) mod string_casts;
pub(crate) mod time_zones;
pub(crate) mod varying_subqueries;
pub(crate) mod volatile_calls;
