//! The columns that CREATE TABLE AS and a load define from the fields of text files.
//!
//! Invariant: such a column has the type that a plain listing of the files shows, whatever else the
//! statement does with the field.

use datafusion::logical_expr::{Expr, LogicalPlan};
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_dataset::Dataset;
use swath_plan::field_text::{ValueSource, find_sources};

use super::{Inference, Inputs, cast_to_text};
use crate::planner::assignment::Target;
use crate::planner::lineage::{Origin, find_column};
use crate::planner::needs::Planning;

impl Inputs {
    /// The rows as a table stores them. The columns that have none of the `targets` are new.
    pub(super) fn define_columns(
        &self,
        rows: &LogicalPlan,
        targets: &[Option<Target>],
    ) -> Planning<LogicalPlan> {
        let mut assumed = Vec::new();
        let mut untyped = Vec::new();
        for (idx, field) in rows.schema().fields().iter().enumerate() {
            if targets.get(idx).is_some_and(Option::is_some) {
                continue;
            }
            let value = Expr::from(rows.schema().qualified_field(idx));
            let sources = find_sources(&value, &[rows], &[]);
            for (dataset, column) in sources.iter().filter_map(find_column) {
                check_date_order(&dataset, column)?;
            }
            let inferences: Option<Vec<_>> =
                sources.iter().map(|it| self.inference_of(it)).collect();
            let Some(inferences) = inferences.filter(|all| !all.is_empty()) else { continue };
            if inferences.iter().all(|(it, _)| matches!(it, Inference::Assumed(_))) {
                assumed.push(idx);
            }
            if inferences.iter().all(|(_, has_no_values)| *has_no_values) {
                untyped.push(field.name().clone());
            }
        }
        self.untyped_columns.get_or_init(|| untyped);
        // The statement has given these VARCHAR fields another type for its own operations.
        cast_to_text(rows, |idx, _| assumed.contains(&idx))
    }

    /// The inference of a field, and whether it has no values.
    fn inference_of(&self, source: &ValueSource<'_>) -> Option<(&Inference, bool)> {
        let (dataset, column) = find_column(source)?;
        let origin = Origin { dataset: dataset.id, column };
        let found = self.columns.iter().find(|it| it.origin == origin)?;
        Some((&found.inference, found.spec().is_some_and(|spec| spec.has_no_values)))
    }

    /// The names of the new columns that are VARCHAR only for lack of values.
    pub(crate) fn untyped_columns(&self) -> &[String] {
        self.untyped_columns.get().map_or(&[], Vec::as_slice)
    }
}

/// Fails for dates that stayed VARCHAR, which a table would order as strings from then on.
fn check_date_order(dataset: &Dataset, column: usize) -> Result<()> {
    let Some(spec) = dataset.columns.get(column).filter(|it| !it.date_order_options.is_empty())
    else {
        return Ok(());
    };
    let message = format!("cannot determine the order of day and month in `{}`", spec.name);
    let error = Error::data(message)
        .with_code(ErrorCode::AmbiguousInput)
        .hint(format!("add {} to the read function", spec.date_order_options.join(" or ")))
        .hint("to store the dates as they are written, cast the column to VARCHAR");
    let has_column = |layout: &swath_formats::FileLayout| layout.position_of_column(spec).is_some();
    match dataset.files.iter().find(|file| file.layout.as_deref().is_ok_and(has_column)) {
        Some(file) => Err(error.at(Place::file(&file.source.name))),
        None => Err(error),
    }
}
