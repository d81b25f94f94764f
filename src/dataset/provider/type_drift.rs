//! The checks of a scan on columns whose type differs between files. Only here is it known whether
//! such a column is read, and from which files.

use std::collections::HashMap;
use std::slice::from_ref;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, make_array};
use datafusion::arrow::datatypes::{DataType, Field, Float64Type};
use datafusion::catalog::Session;
use datafusion::common::stats::Precision;
use datafusion::error::Result;
use datafusion::logical_expr::Expr;
use datafusion::scalar::ScalarValue;
use swath_common::error::Suits;
use swath_common::notes::{Doubt, Doubted, FileNote, NoteKind};
use swath_common::sql_type::sql_type_name;
use swath_common::units::quote_literal;
use swath_formats::convert::Drift;
use swath_formats::csv::decode::ColumnSpec;

use super::DatasetTable;
use crate::DatasetFile;
use crate::inspect::file_rows::read_rows;
use crate::schema_merge::conflict::{holds, stored_field};
use crate::schema_merge::widen::{Loss, find_loss};

/// DOUBLE holds every integer up to this magnitude.
const EXACT_INTEGER_MAX: u64 = 1 << f64::MANTISSA_DIGITS;

impl DatasetTable {
    /// The files that a scan must read of those given.
    ///
    /// If they agree on another type than a conflicting column has, it requests that type and
    /// returns none. The planner then discards the plan.
    pub(super) fn check_type_drift<'a>(
        &self,
        state: &dyn Session,
        mut files: Vec<&'a DatasetFile>,
        projection: &[usize],
        filters: &[Expr],
    ) -> Result<Vec<&'a DatasetFile>> {
        let columns = projection.iter().filter_map(|idx| self.dataset.columns.get(*idx));
        let with = |drift: Drift| columns.clone().filter(move |column| column.drift == drift);
        let conflicting: Vec<&ColumnSpec> = with(Drift::Conflict).collect();
        if !conflicting.is_empty() {
            files = self.prune_by_other_columns(state, files, &conflicting, filters)?;
        }
        for column in conflicting {
            let (agreeing, others): (Vec<_>, Vec<_>) = stored_fields(&files, column)
                .partition(|(_, stored)| holds(&column.data_type, stored.data_type()));
            for (file, stored) in others {
                let Err(error) = self.dataset.check_values(file, column, &stored) else { continue };
                let selection = &self.dataset.selection;
                if agreeing.is_empty() && selection.request_type(&column.name, stored.data_type()) {
                    return Ok(Vec::new());
                }
                return Err(error.into());
            }
        }
        with(Drift::LargeIntegers).for_each(|column| self.report_large_integers(&files, column));
        Ok(files)
    }

    /// Removes the files that statistics exclude. Those of conflicting columns cannot be compared.
    fn prune_by_other_columns<'a>(
        &self,
        state: &dyn Session,
        files: Vec<&'a DatasetFile>,
        conflicting: &[&ColumnSpec],
        filters: &[Expr],
    ) -> Result<Vec<&'a DatasetFile>> {
        let is_other = |name: &String| conflicting.iter().all(|column| column.name != *name);
        let mut filters = filters.to_vec();
        filters.retain(|filter| filter.column_refs().iter().all(|column| is_other(&column.name)));
        let Some(pruner) = self.build_pruner(state, &filters)? else { return Ok(files) };
        let (parquet, mut kept): (Vec<_>, Vec<_>) =
            files.into_iter().partition(|it| it.is_parquet());
        let described = self.fields_at(&self.described_columns(&[], 0, Some(&pruner)));
        let parts = self.parquet_parts(&parquet, &described, Some(&pruner), None)?;
        kept.extend(parts.into_iter().flat_map(|part| part.files));
        Ok(kept)
    }

    /// Doubts a column if a file has integers that DOUBLE does not hold.
    fn report_large_integers(&self, files: &[&DatasetFile], column: &ColumnSpec) {
        let found = stored_fields(files, column).find(|(file, stored)| {
            find_loss(stored.data_type(), &column.data_type) == Loss::LargeIntegers
                && has_exact_bounds(file, stored) != Some(true)
                && has_small_values(file, column) != Some(true)
        });
        if let Some((file, _)) = found {
            let message = format!(
                "`{}` is DOUBLE in some files, but has integers beyond 2^53 in {}",
                column.name, file.source.name
            );
            let [rounded, exact] = [&column.data_type, &DataType::Utf8View].map(|data_type| {
                let type_name = quote_literal(&sql_type_name(data_type));
                format!("{{{}: {type_name}}}", quote_literal(&column.name))
            });
            let doubt = Doubt::new(Doubted::Contents)
                .with_options("to round them", &[("types", rounded.as_str())], Suits::AllFiles)
                .with_options("to keep all digits", &[("types", exact.as_str())], Suits::AllFiles);
            let note = FileNote::doubting(NoteKind::Widened, doubt, message);
            self.dataset.notes.add_file_note(&note.about([column.name.as_str()]));
        }
    }
}

/// The files that give a column a type, each with its own form of the column.
fn stored_fields<'a>(
    files: &[&'a DatasetFile],
    column: &ColumnSpec,
) -> impl Iterator<Item = (&'a DatasetFile, Arc<Field>)> {
    let mut by_layout = HashMap::new();
    files.iter().filter_map(move |file| {
        let layout = file.layout.as_ref().ok()?;
        let find = || stored_field(layout, column).map(Arc::new);
        Some((*file, by_layout.entry(Arc::as_ptr(layout)).or_insert_with(find).clone()?))
    })
}

fn has_exact_bounds(file: &DatasetFile, stored: &Arc<Field>) -> Option<bool> {
    let footer = file.footer(from_ref(stored.name())).ok()?;
    let statistics = footer.statistics(from_ref(stored));
    let bounds = statistics.column_statistics.first()?;
    let is_exact = |bound: &Precision<ScalarValue>| match bound.get_value() {
        Some(ScalarValue::Int64(Some(value))) => value.unsigned_abs() <= EXACT_INTEGER_MAX,
        Some(ScalarValue::UInt64(Some(value))) => *value <= EXACT_INTEGER_MAX,
        _ => false,
    };
    Some(
        is_exact(&bounds.min_value) && is_exact(&bounds.max_value)
            || bounds.null_count == statistics.num_rows,
    )
}

/// Reads a column whose statistics do not settle it. `None` if that fails.
fn has_small_values(file: &DatasetFile, column: &ColumnSpec) -> Option<bool> {
    if file.source.is_stream() {
        return None;
    }
    let layout = file.layout.as_ref().ok()?;
    for batch in read_rows(&file.source, layout, from_ref(column)).ok()? {
        if has_large_double(batch.ok()?.column(0)) {
            return Some(false);
        }
    }
    Some(true)
}

/// Whether a DOUBLE at any depth is too large to show which integer it was.
fn has_large_double(array: &ArrayRef) -> bool {
    if let Some(doubles) = array.as_primitive_opt::<Float64Type>() {
        return doubles.iter().flatten().any(|value| value.abs() >= EXACT_INTEGER_MAX as f64);
    }
    array.to_data().child_data().iter().any(|child| has_large_double(&make_array(child.clone())))
}
