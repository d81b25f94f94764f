//! What release e084418 added.

mod api;
mod cli;
mod stored;

/// What commit e084418 wrote.
const FIXTURES: &str = "testdata/release/e084418";

/// A scratch copy of the fixtures.
fn fixtures() -> tempfile::TempDir {
    super::scratch_copy(FIXTURES)
}
