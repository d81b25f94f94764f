//! The plans of whole statements.

mod constant_rows;
mod plans;
mod tpch_plans;
