//! Counts the files of a scan that DataFusion's source reads, for EXPLAIN.

use std::collections::HashSet;

use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::{FileScanConfig, ParquetSource};
use swath_formats::file_bundle::scanned_files;

use super::program::Program;
use super::read_ahead::has_bloom_filters;
use super::{SelectiveParquetSource, file_plan};

/// The metric for that count, in an operator that chooses its files while it runs.
pub(crate) const FALLBACK_FILES: &str = "fallback_files";

/// The number of files that DataFusion's Parquet source reads. It follows from their footers.
pub(crate) fn count_fallback_files(config: &FileScanConfig) -> usize {
    let (source, mut program) = (config.file_source(), None);
    let files = scanned_files(config).filter(|file| {
        match source.downcast_ref::<SelectiveParquetSource>() {
            Some(source) => !can_read(source, file, &mut program),
            None => source.is::<ParquetSource>(),
        }
    });
    files.map(|file| file.path().clone()).collect::<HashSet<_>>().len()
}

/// Whether [`super::reader::OpenFile::new`] accepts a file. `last` is the program of the one
/// before.
fn can_read(
    source: &SelectiveParquetSource,
    file: &PartitionedFile,
    last: &mut Option<Program>,
) -> bool {
    let Some((plan, _)) = file_plan(file) else { return false };
    let Ok(footer) = &source.footer(plan) else { return false };
    if !last.as_ref().is_some_and(|program| program.fits(footer)) {
        *last = Program::new(source, footer).ok().flatten();
    }
    last.as_ref().is_some_and(|program| {
        plan.file.as_object().is_none() || !has_bloom_filters(program, footer)
    })
}
