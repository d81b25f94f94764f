//! The Rust API.

mod cancellation;
mod embedding;
mod examples;
mod insert;
mod parameters;
mod results;
mod session_options;
mod udfs;
