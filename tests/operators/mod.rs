//! Operators within whole statements, in memory and spilling.

mod aggregate_spill;
mod join_spill;
mod long_values;
mod many_threads;
mod nested_scans;
mod range_joins;
mod row_order;
mod selective_scans;
mod sorts;
mod top_counts;
mod window_spill;
mod windows;
