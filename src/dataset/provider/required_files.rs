//! The files that a scan reads, and its requests for those that are not yet listed or inspected.
//!
//! Invariant: a directory stays unlisted only if the filters are false for the keys in its path,
//! whatever is below it, or if earlier files have all the rows that a `LIMIT` needs.

use std::sync::Arc;

use datafusion::arrow::array::{AsArray, BooleanArray, RecordBatch, RecordBatchOptions};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Schema};
use datafusion::catalog::Session;
use datafusion::common::ToDFSchema;
use datafusion::error::Result;
use datafusion::logical_expr::expr_rewriter::unnormalize_col;
use datafusion::logical_expr::{Expr, Operator};
use datafusion::scalar::ScalarValue;
use swath_storage::object_store::Scope;

use super::DatasetTable;
use crate::DatasetFile;
use crate::unlisted::is_placeholder;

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
        let mut are_counted = true;
        if let Some(limit) = limit.filter(|_| filters.iter().all(|one| self.decides_by_path(one)))
            && let Some(counts) = self.dataset.selection.row_counts(self.dataset.id)
        {
            let names = needed.iter().map(|(file, _)| file.source.name.as_str());
            needed.truncate(counts.files_needed(names, limit));
            are_counted = needed.iter().all(|(file, _)| counts.contains(&file.source.name));
        }
        if are_counted && needed.iter().all(|(file, _)| file.is_seen) {
            return Ok(needed.into_iter().map(|(file, _)| file).collect());
        }
        let sources = needed.iter().map(|(file, scope)| (file.source.as_ref(), *scope));
        self.dataset.selection.request(sources)?;
        Ok(Vec::new())
    }

    /// The unlisted directories that may hold files for which the filters are true.
    fn needed_directories(&self, state: &dyn Session, filters: &[Expr]) -> Result<Vec<Needed<'_>>> {
        let directories: Vec<&DatasetFile> =
            self.dataset.files.iter().filter(|file| is_placeholder(&file.source)).collect();
        if directories.is_empty() {
            return Ok(Vec::new());
        }
        let fields = self.dataset.partitions.fields.clone();
        let values = |idx: usize| {
            ScalarValue::iter_to_array(
                directories.iter().map(|one| one.partition_values[idx].clone()),
            )
        };
        let arrays = (0..fields.len()).map(values).collect::<Result<Vec<_>>>()?;
        let options = RecordBatchOptions::new().with_row_count(Some(directories.len()));
        let keys =
            RecordBatch::try_new_with_options(Arc::new(Schema::new(fields)), arrays, &options)?;
        let mut verdicts = vec![Verdict::Included; directories.len()];
        for filter in filters {
            verdicts = combine(verdicts, self.judge(state, filter, &directories, &keys), Ord::min);
        }
        let needed =
            directories.into_iter().zip(verdicts).filter_map(|(one, verdict)| match verdict {
                Verdict::Excluded => None,
                Verdict::Undecided => Some((one, Scope::Children)),
                Verdict::Included => Some((one, Scope::Recursive)),
            });
        Ok(needed.collect())
    }

    /// The verdict of a filter on each directory. `keys` has their partition values.
    fn judge(
        &self,
        state: &dyn Session,
        filter: &Expr,
        directories: &[&DatasetFile],
        keys: &RecordBatch,
    ) -> Vec<Verdict> {
        if let Expr::BinaryExpr(both) = filter
            && matches!(both.op, Operator::And | Operator::Or)
        {
            let left = self.judge(state, &both.left, directories, keys);
            let right = self.judge(state, &both.right, directories, keys);
            let pick = if both.op == Operator::And { Verdict::min } else { Verdict::max };
            return combine(left, right, pick);
        }
        // A filter that fails here, such as one on `filename`, is left to the files.
        let holds = self.decides_by_path(filter).then(|| evaluate(state, filter, keys));
        let Some(Ok(holds)) = holds else { return vec![Verdict::Included; directories.len()] };
        let (columns, path_keys) = (filter.column_refs(), &self.dataset.partitions.path_keys);
        let verdict = |(directory, holds): (&&DatasetFile, Option<bool>)| {
            if !columns.iter().all(|column| path_keys.has_key(&directory.source.name, &column.name))
            {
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

fn evaluate(state: &dyn Session, filter: &Expr, batch: &RecordBatch) -> Result<BooleanArray> {
    let holds = state
        .create_physical_expr(unnormalize_col(filter.clone()), &batch.schema().to_dfschema()?)?
        .evaluate(batch)?
        .into_array(batch.num_rows())?;
    Ok(cast(&holds, &DataType::Boolean)?.as_boolean().clone())
}
