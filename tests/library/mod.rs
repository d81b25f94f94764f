//! The Rust API.

mod cancellation;
mod direct_path;
mod embedding;
mod examples;
mod guest;
mod insert;
mod parameters;
mod plan_cache;
mod restarts;
mod results;
mod session_options;
mod sharing;
mod udfs;
