//! Compatibility with released versions. These tests record promises: extend them, but do not
//! change or remove what they assert.
//!
//! The files here cover release 8141e1e. Each later release has a directory for what it added.

use std::path::Path;
use std::process::{Command, Output, Stdio};

use crate::support::{isolated_swath, scratch_copy};

mod api;
mod cli;
mod e084418;
#[path = "761c8a5f/mod.rs"]
mod r761c8a5f;
#[path = "9045b2f4/mod.rs"]
mod r9045b2f4;
mod stored;

/// What commit 8141e1e wrote.
const FIXTURES: &str = "testdata/release/8141e1e";

/// A scratch copy of the fixtures.
fn fixtures() -> tempfile::TempDir {
    scratch_copy(FIXTURES)
}

fn command(dir: &Path, args: &[&str]) -> Command {
    let mut command = isolated_swath();
    command.args(args).current_dir(dir).stdin(Stdio::null());
    command.env("XDG_CACHE_HOME", dir.join("cache"));
    command
}

fn run(dir: &Path, args: &[&str]) -> Output {
    command(dir, args).output().expect("swath runs")
}

/// The standard output of a command that must succeed.
fn stdout(dir: &Path, args: &[&str]) -> String {
    let output = run(dir, args);
    assert!(output.status.success(), "{args:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).trim_end().to_string()
}
