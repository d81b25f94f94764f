//! What release 6fb09ae0 stores. `testdata/release/6fb09ae0/README.md` describes the fixtures.

use super::{check_scripts, outcome, run};

mod directories;
mod load_records;

/// What commit 6fb09ae0 wrote.
const FIXTURES: &str = "testdata/release/6fb09ae0";

/// A scratch copy of the fixtures.
fn fixtures() -> tempfile::TempDir {
    super::scratch_copy(FIXTURES)
}
