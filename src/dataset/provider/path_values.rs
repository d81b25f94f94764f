//! Evaluates expressions on the paths of files, to plan with what is known before any is opened.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, StringViewArray};
use datafusion::catalog::Session;
use datafusion::common::Column;
use datafusion::error::Result;
use datafusion::logical_expr::Expr;
use datafusion::scalar::ScalarValue;

use super::DatasetTable;
use super::partition_filter::Constants;
use crate::DatasetFile;
use crate::inspect::unlisted::is_placeholder;

impl DatasetTable {
    /// The value of an expression for each file. The keys that a placeholder lacks are NULL.
    pub fn evaluate_on_paths(&self, state: &dyn Session, expr: &Expr) -> Result<ArrayRef> {
        self.constants(&Vec::from_iter(&self.dataset.files)).evaluate(state, expr)
    }

    /// For each file, whether the filters that can be evaluated on its path hold.
    pub fn match_paths(&self, state: &dyn Session, filters: &[Expr]) -> Vec<bool> {
        let files = Vec::from_iter(&self.dataset.files);
        let mut kept = vec![true; files.len()];
        for filter in filters.iter().filter(|filter| self.decides_by_path(filter)) {
            let Ok(holds) = self.constants(&files).test(state, filter) else { continue };
            kept.iter_mut().zip(&holds).for_each(|(kept, holds)| *kept &= holds == Some(true));
        }
        kept
    }

    /// About how many files and bytes a scan with these filters reads. `None` for a stream.
    pub fn estimate_scan(&self, state: &dyn Session, filters: &[Expr]) -> Option<(usize, u64)> {
        let files = self.dataset.files.iter().map(|file| file.source.as_ref());
        let listed = files.clone().filter(|file| !is_placeholder(file));
        if listed.clone().any(|file| file.is_stream()) {
            return None;
        }
        let listed_count = listed.clone().count().max(1) as u64;
        let mean_len: u64 = listed.map(|file| file.identity.len / listed_count).sum();
        let kept = files.zip(self.match_paths(state, filters)).filter(|(_, is_kept)| *is_kept);
        Some(kept.fold((0, 0_u64), |(count, len), (file, _)| {
            let own_len = if is_placeholder(file) { mean_len } else { file.identity.len };
            (count + 1, len.saturating_add(own_len))
        }))
    }

    /// A table of the inspected files. `None` if that is all of them, or if the paths of the others
    /// do not show all values that `key` has in a scan with these filters.
    pub fn inspected_part(&self, key: &Expr, filters: &[Expr]) -> Option<Self> {
        let files = &self.dataset.files;
        let exprs = filters.iter().filter(|filter| self.decides_by_path(filter)).chain([key]);
        let columns = exprs.flat_map(Expr::column_refs).collect();
        let are_known = files.iter().all(|file| self.fixes_columns(file, &columns));
        (are_known && files.iter().any(|file| !file.is_seen)).then(|| {
            let seen = files.iter().filter(|file| file.is_seen);
            let names = seen.map(|file| file.source.name.clone()).collect();
            DatasetTable::with_files(&self.dataset, &names)
        })
    }

    /// Whether columns from paths have one value for a file, or for all below a placeholder.
    pub(super) fn fixes_columns(&self, file: &DatasetFile, columns: &HashSet<&Column>) -> bool {
        let partitions = &self.dataset.partitions;
        let is_fixed = |column: &&Column| {
            let mut keys = partitions.fields.iter().zip(file.partition_values.iter());
            // Only for NULL must the path tell a missing key from a missing value.
            keys.any(|(key, value)| *key.name() == column.name && !value.is_null())
                || partitions.path_keys.has_key(&file.source.name, &column.name)
        };
        !is_placeholder(&file.source) || columns.iter().all(is_fixed)
    }

    /// The partition keys and the names of some files.
    pub(super) fn constants<'a>(&self, files: &'a [&'a DatasetFile]) -> Constants<'a> {
        let key_count = self.dataset.partitions.fields.len();
        let column = move |idx: usize| -> Result<ArrayRef> {
            if idx < key_count {
                return ScalarValue::iter_to_array(
                    files.iter().map(|it| it.partition_values[idx].clone()),
                );
            }
            Ok(Arc::new(StringViewArray::from_iter_values(files.iter().map(|it| &it.source.name))))
        };
        let fields = self.file_constants().into();
        Constants { fields, file_count: files.len(), column: Box::new(column) }
    }
}
