//! The files that a scan reads, and its requests for those that are not yet listed or inspected.
//!
//! Invariant: a directory stays unlisted only if the filters are false for the keys in its path,
//! whatever is below it, or if earlier files have all the rows that a `LIMIT` needs.

use datafusion::catalog::Session;
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, Operator};
use swath_storage::object_store::Scope;

use super::{DatasetTable, depends_only_on};
use crate::DatasetFile;
use crate::inspect::unlisted::is_placeholder;

/// What a filter says about the files below a directory. AND is the minimum and OR the maximum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Verdict {
    Excluded,
    /// It depends on keys further down.
    Undecided,
    /// No directory name can exclude them.
    Included,
}

/// A file or a placeholder that a scan needs, and how to list the latter.
type Needed<'a> = (&'a DatasetFile, Scope);

impl DatasetTable {
    /// The files to read, given those that partition pruning has kept.
    ///
    /// If some must be listed or inspected first, it requests them and returns none. The planner
    /// then discards the plan.
    pub(super) fn required_files<'a>(
        &'a self,
        state: &dyn Session,
        kept: Vec<&'a DatasetFile>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> Result<Vec<&'a DatasetFile>> {
        if self.dataset.files.iter().all(|file| file.is_seen) {
            return Ok(kept);
        }
        // Partition pruning takes the keys that a placeholder lacks for NULL.
        let files = kept.into_iter().filter(|file| !is_placeholder(&file.source));
        let mut needed: Vec<Needed<'_>> = files.map(|file| (file, Scope::Recursive)).collect();
        needed.extend(self.needed_directories(state, filters)?);
        needed.sort_by(|(a, _), (b, _)| a.source.name.cmp(&b.source.name));
        let (mut are_counted, mut reads_whole_directories) = (true, !self.dataset.options.filename);
        if let Some(limit) = limit.filter(|_| filters.iter().all(|one| self.decides_by_path(one)))
            && let Some(counts) = self.dataset.selection.row_counts(self.dataset.id)
        {
            let names = needed.iter().map(|(file, _)| file.source.name.as_str());
            reads_whole_directories = false;
            needed.truncate(counts.files_needed(names, limit));
            are_counted = needed.iter().all(|(file, _)| counts.contains(&file.source.name));
        }
        if are_counted && needed.iter().all(|(file, _)| file.is_seen) {
            return Ok(needed.into_iter().map(|(file, _)| file).collect());
        }
        let sources = needed.iter().map(|(file, scope)| (file.source.as_ref(), *scope));
        self.dataset.selection.request(sources, reads_whole_directories)?;
        Ok(Vec::new())
    }

    /// The unlisted directories that may hold files for which the filters are true.
    fn needed_directories(&self, state: &dyn Session, filters: &[Expr]) -> Result<Vec<Needed<'_>>> {
        let directories: Vec<&DatasetFile> =
            self.dataset.files.iter().filter(|file| is_placeholder(&file.source)).collect();
        if directories.is_empty() {
            return Ok(Vec::new());
        }
        let mut verdicts = vec![Verdict::Included; directories.len()];
        for filter in filters {
            verdicts = combine(verdicts, self.judge(state, filter, &directories), Ord::min);
        }
        let needed =
            directories.into_iter().zip(verdicts).filter_map(|(one, verdict)| match verdict {
                Verdict::Excluded => None,
                Verdict::Undecided => Some((one, Scope::Children)),
                Verdict::Included => Some((one, Scope::Recursive)),
            });
        Ok(needed.collect())
    }

    /// The verdict of a filter on each directory.
    fn judge(
        &self,
        state: &dyn Session,
        filter: &Expr,
        directories: &[&DatasetFile],
    ) -> Vec<Verdict> {
        if let Expr::BinaryExpr(both) = filter
            && matches!(both.op, Operator::And | Operator::Or)
        {
            let left = self.judge(state, &both.left, directories);
            let right = self.judge(state, &both.right, directories);
            let pick = if both.op == Operator::And { Verdict::min } else { Verdict::max };
            return combine(left, right, pick);
        }
        // A filter that fails here, or that is on `filename`, is left to the files.
        let keys = &self.dataset.partitions.fields;
        let holds = depends_only_on(filter, |name| keys.iter().any(|key| key.name() == name))
            .then(|| self.constants(directories).test(state, filter));
        let Some(Ok(holds)) = holds else { return vec![Verdict::Included; directories.len()] };
        let columns = filter.column_refs();
        let verdict = |(directory, holds): (&&DatasetFile, Option<bool>)| {
            if !self.fixes_columns(directory, &columns) {
                Verdict::Undecided
            } else if holds == Some(true) {
                Verdict::Included
            } else {
                Verdict::Excluded
            }
        };
        directories.iter().zip(holds.iter()).map(verdict).collect()
    }
}

fn combine(
    left: Vec<Verdict>,
    right: Vec<Verdict>,
    pick: impl Fn(Verdict, Verdict) -> Verdict,
) -> Vec<Verdict> {
    left.into_iter().zip(right).map(|(left, right)| pick(left, right)).collect()
}
