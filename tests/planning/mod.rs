//! The plans of whole statements.

mod constant_rows;
mod plans;
pub(crate) mod readable;
mod tpch_plans;
