//! The command line and the shell.

mod agent;
mod arguments;
mod charts;
mod completion;
mod diagnostics;
mod duckdb_habits;
mod first_steps;
mod job_log;
pub(crate) mod one_shot;
mod opened_directories;
mod runner;
#[cfg(unix)]
mod screens;
mod scripts;
#[cfg(unix)]
mod shell;
