//! Aggregate functions.

pub(crate) mod avg;
mod avg_interval;
pub(crate) mod binned_histogram;
pub(crate) mod catalog;
mod collector;
pub(crate) mod compensated_sum;
pub(crate) mod distribution;
mod few_groups;
pub(crate) mod frame_quantile;
pub(crate) mod grouped;
mod higher_moments;
pub(crate) mod lttb;
pub(crate) mod mad;
pub(crate) mod min_max;
pub(crate) mod mode_histogram;
pub(crate) mod moving;
pub(crate) mod order_statistics;
pub(crate) mod partial_state;
pub(crate) mod percentile;
pub(crate) mod percentile_external;
pub(crate) mod quantile_cont;
pub(crate) mod quantile_disc;
pub(crate) mod statistical;
pub(crate) mod string_agg;
pub(crate) mod sum;
pub(crate) mod sum_wide;
pub(crate) mod top_count;
