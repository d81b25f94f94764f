//! File subsets: a read of chosen files of a location, such as those that a load has not seen.

use std::sync::Arc;

use swath_formats::source_file::SourceFile;

/// The files that are read in place of a location, which is then not listed. They are in path
/// order, and there is at least one.
pub type FileSubset = [Arc<SourceFile>];
