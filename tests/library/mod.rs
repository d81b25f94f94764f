//! The Rust API.

mod embedding;
mod examples;
mod parameters;
mod results;
mod session_options;
mod udfs;
