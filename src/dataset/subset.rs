//! File subsets: a read of chosen files of a location, such as those that a load has not seen.

use std::sync::Arc;

use crate::formats::source_file::SourceFile;

/// The files that are read in place of a location, which is then not listed. They are in path
/// order, and there is at least one.
pub(crate) type FileSubset = [Arc<SourceFile>];
