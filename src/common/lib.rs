//! Types that every layer uses: errors, notes, units, SQL type names and the commit point.

pub(crate) mod calendar;
pub(crate) mod command_line;
pub(crate) mod commit_point;
pub(crate) mod comparison_key;
pub(crate) mod cpu;
pub(crate) mod disk_sort;
pub(crate) mod error;
pub(crate) mod forward_scan;
#[cfg(test)]
pub(crate) mod generated_docs;
pub(crate) mod hash_index;
pub(crate) mod logical_type;
#[cfg(test)]
pub(crate) mod mutations;
pub(crate) mod nested_types;
pub(crate) mod nested_values;
pub(crate) mod normalized_key;
pub(crate) mod notes;
pub(crate) mod overlay;
pub(crate) mod parallel;
pub(crate) mod platform;
pub(crate) mod replaced;
pub(crate) mod row_edits;
pub(crate) mod scan_budget;
pub(crate) mod secrets;
pub(crate) mod sql_type;
pub(crate) mod string_store;
pub(crate) mod string_view;
pub(crate) mod table_words;
pub(crate) mod terminal;
pub(crate) mod time_zone;
pub(crate) mod traverse;
pub(crate) mod units;
pub(crate) mod window;
pub(crate) mod zone;
pub(crate) mod zone_offsets;
