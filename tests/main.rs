//! The tests that need an engine or the program, by subject. They are one binary, because each
//! further one would link all of swath again.

mod allocator;
mod caches;
mod cli;
mod cluster;
mod datasets;
mod formats;
mod library;
/// COPY INTO.
mod loading;
mod operators;
mod planning;
mod project;
mod release;
mod rounds;
/// The server, with clients in Rust. `.ci/server-clients` runs those in other languages.
mod server;
/// The sqllogictest files, under several settings.
mod slt;
mod sql;
mod stores;
mod support;
mod tables;
mod workarounds;
mod writing;
