//! Evaluates expressions on the paths of files, to plan with what is known before any is opened.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, AsArray, BooleanArray, RecordBatch, RecordBatchOptions, StringViewArray,
};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Schema};
use datafusion::catalog::Session;
use datafusion::common::{Column, ToDFSchema};
use datafusion::error::Result;
use datafusion::logical_expr::Expr;
use datafusion::logical_expr::expr_rewriter::unnormalize_col;
use datafusion::scalar::ScalarValue;

use super::DatasetTable;
use crate::DatasetFile;
use crate::unlisted::is_placeholder;

impl DatasetTable {
    /// The value of an expression for each file. The keys that a placeholder lacks are NULL.
    pub fn evaluate_on_paths(&self, state: &dyn Session, expr: &Expr) -> Result<ArrayRef> {
        self.evaluate_for(state, expr, &Vec::from_iter(&self.dataset.files))
    }

    /// For each file, whether the filters that can be evaluated on its path hold.
    pub fn match_paths(&self, state: &dyn Session, filters: &[Expr]) -> Vec<bool> {
        let files = Vec::from_iter(&self.dataset.files);
        let mut kept = vec![true; files.len()];
        for filter in filters.iter().filter(|filter| self.decides_by_path(filter)) {
            let Ok(holds) = self.test_paths(state, filter, &files) else { continue };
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

    pub(super) fn test_paths(
        &self,
        state: &dyn Session,
        filter: &Expr,
        files: &[&DatasetFile],
    ) -> Result<BooleanArray> {
        let holds = self.evaluate_for(state, filter, files)?;
        Ok(cast(&holds, &DataType::Boolean)?.as_boolean().clone())
    }

    fn evaluate_for(
        &self,
        state: &dyn Session,
        expr: &Expr,
        files: &[&DatasetFile],
    ) -> Result<ArrayRef> {
        let (used, mut fields, mut arrays) = (expr.column_refs(), Vec::new(), Vec::new());
        for (idx, field) in self.file_constants().into_iter().enumerate() {
            if !used.iter().any(|column| column.name == *field.name()) {
                continue;
            }
            let array: ArrayRef = if idx < self.dataset.partitions.fields.len() {
                ScalarValue::iter_to_array(files.iter().map(|it| it.partition_values[idx].clone()))?
            } else {
                Arc::new(StringViewArray::from_iter_values(files.iter().map(|it| &it.source.name)))
            };
            arrays.push(array);
            fields.push(field);
        }
        let options = RecordBatchOptions::new().with_row_count(Some(files.len()));
        let batch =
            RecordBatch::try_new_with_options(Arc::new(Schema::new(fields)), arrays, &options)?;
        state
            .create_physical_expr(unnormalize_col(expr.clone()), &batch.schema().to_dfschema()?)?
            .evaluate(&batch)?
            .into_array(files.len())
    }
}
