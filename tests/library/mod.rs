//! The Rust API.

mod cancellation;
mod embedding;
mod examples;
mod guest;
mod insert;
mod parameters;
mod restarts;
mod results;
mod session_options;
mod sharing;
mod udfs;
