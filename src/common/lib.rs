//! What every layer uses: errors, notes, units, SQL type names, the parsing and display of single
//! [`values`], comparison keys, the commit point, and the calls of the operating system.

#![expect(missing_docs, reason = "most exports are for the other crates of swath")]

pub mod arrow_serde;
pub mod calendar;
pub mod carried_option;
pub mod command_line;
pub mod commit_point;
pub mod comparison_key;
pub mod cpu;
pub mod disk_sort;
#[warn(missing_docs, reason = "`swath` re-exports from it")]
pub mod error;
pub mod forward_scan;
pub mod gather;
pub mod hash_index;
pub mod interruption;
pub mod loaded_file;
pub mod logical_type;
pub mod lru_list;
pub mod nested_types;
pub mod nested_values;
pub mod normalized_key;
pub mod notes;
pub mod overlay;
pub mod parallel;
pub mod platform;
pub mod relabel;
pub mod replaced;
pub mod row_edits;
pub mod scan_budget;
pub mod secrets;
pub mod selection;
pub mod sql_type;
pub mod string_interner;
mod string_store;
pub mod string_view;
pub mod terminal;
pub mod time_zone;
#[cfg(feature = "tls")]
pub mod tls;
pub mod traverse;
pub mod units;
pub mod values;
pub mod window;
pub mod word_wrap;
pub mod zone;
pub mod zone_offsets;
