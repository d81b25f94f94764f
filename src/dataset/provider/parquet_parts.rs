//! The Parquet files and row groups that a scan reads, after pruning by footer statistics.
//!
//! Footers are read in parallel and dropped at once. What remains is statistics of the columns that
//! the plan may ask about, merged for each bundle.

use std::sync::Arc;

use datafusion::arrow::datatypes::{FieldRef, Schema, SchemaRef};
use datafusion::common::Statistics;
use datafusion::common::stats::Precision;
use datafusion::datasource::listing::FileRange;
use datafusion::error::Result;
use swath_formats::file_source::SkippedRanges;
use swath_formats::parquet::Footer;

use super::DatasetTable;
use super::bundles::Bundler;
use super::pruning::FilePruner;
use crate::DatasetFile;

/// The statistics of about this many columns of files are held before they are merged.
const BLOCK_COLUMNS: usize = 16 * 1024;

/// A Parquet file that was not pruned entirely, or several that become a bundle.
pub(super) struct ParquetPart<'a> {
    pub(super) files: Vec<&'a DatasetFile>,
    /// Of the whole files, over the described columns and the constants.
    pub(super) statistics: Arc<Statistics>,
    /// Set for a single file, if some of its row groups are pruned.
    pub(super) survivors: Option<Survivors>,
}

/// The row groups that may have matching rows.
pub(super) struct Survivors {
    pub(super) flags: Vec<bool>,
    /// Work is distributed over tasks by its length.
    pub(super) range: FileRange,
    row_count: usize,
}

impl Survivors {
    /// `None` if all survive.
    fn new(footer: &Footer, pruner: &FilePruner) -> Option<Self> {
        let flags = Some(pruner.surviving_row_groups(footer)).filter(|all| all.contains(&false))?;
        let (mut range, mut row_count) = (FileRange { start: i64::MAX, end: 0 }, 0);
        for (idx, span) in footer.spans.iter().enumerate().filter(|(idx, _)| flags[*idx]) {
            range.start = range.start.min(span.start.cast_signed());
            range.end = range.end.max(span.end.cast_signed());
            row_count += footer.metadata.row_group(idx).num_rows() as usize;
        }
        Some(Survivors { flags, range, row_count })
    }

    pub(super) fn skipped(&self) -> SkippedRanges {
        let count = self.flags.iter().filter(|survives| !**survives).count();
        SkippedRanges { count, total: self.flags.len() }
    }

    /// Estimates their statistics from those of the file.
    pub(super) fn statistics(&self, whole: &Statistics) -> Statistics {
        Statistics { num_rows: Precision::Inexact(self.row_count), ..whole.clone().to_inexact() }
    }
}

impl DatasetTable {
    /// The schema of the statistics of a part.
    pub(super) fn described_schema(&self, described: &[FieldRef]) -> SchemaRef {
        Arc::new(Schema::new([described, &self.file_constants()].concat()))
    }

    /// `described` must include the columns of the pruner.
    pub(super) fn parquet_parts<'a>(
        &self,
        files: &[&'a DatasetFile],
        described: &[FieldRef],
        pruner: Option<&FilePruner>,
        mut bundler: Option<Bundler<'a>>,
    ) -> Result<Vec<ParquetPart<'a>>> {
        let names = Vec::from_iter(described.iter().map(|field| field.name().clone()));
        let schema = self.described_schema(described);
        let mut parts: Vec<ParquetPart<'a>> = Vec::new();
        for block in files.chunks((BLOCK_COLUMNS / (schema.fields().len() + 1)).max(64)) {
            let found = self.dataset.read_each(block, |file| {
                let footer = file.footer(&names)?;
                let survivors = pruner.filter(|_| footer.spans.len() > 1);
                let survivors = survivors.and_then(|pruner| Survivors::new(&footer, pruner));
                Ok((Arc::new(self.with_constants(file, footer.statistics(described))), survivors))
            })?;
            let known = found.iter().map(|(statistics, _)| Arc::clone(statistics));
            let kept = pruner.map(|pruner| pruner.surviving_files(known.collect(), &schema));
            for (idx, (&file, (statistics, survivors))) in block.iter().zip(found).enumerate() {
                if kept.as_ref().is_some_and(|kept| !kept[idx])
                    || survivors.as_ref().is_some_and(|it| !it.flags.contains(&true))
                {
                    continue;
                }
                let joins = bundler.as_mut().is_some_and(|bundler| bundler.joins(file, true));
                let Some(last) = parts.last_mut().filter(|_| joins) else {
                    parts.push(ParquetPart { files: vec![file], statistics, survivors });
                    continue;
                };
                // The scan prunes the row groups of a bundle again.
                last.survivors = None;
                last.files.push(file);
                let both = [last.statistics.as_ref(), statistics.as_ref()];
                last.statistics = Arc::new(Statistics::try_merge_iter(both, &schema)?);
            }
        }
        Ok(parts)
    }
}

/// The first files that have `limit` rows together.
pub(super) fn files_for_limit<'a, 'b>(
    files: &'a [&'b DatasetFile],
    limit: usize,
) -> Result<&'a [&'b DatasetFile]> {
    let mut row_count = 0_u64;
    for (idx, file) in files.iter().enumerate() {
        row_count = row_count.saturating_add(file.parquet_row_count()?);
        if row_count >= limit as u64 {
            return Ok(&files[..=idx]);
        }
    }
    Ok(files)
}
