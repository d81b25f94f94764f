//! The error for a value that the type guard refuses: where it is in the inputs, and what to do.
//!
//! Rows do not carry their positions, so the inputs are searched once a value has been refused.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field};
use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, ErrorCode, Place};
use swath_common::sql_type::sql_type_name;
use swath_common::units::quote_literal;
use swath_common::values::parse::Notation;
use swath_dataset::columns::stray_value::StrayValue;
use swath_formats::csv::decode::{ColumnBuilder, ColumnSpec};
use swath_formats::text::type_inference::Evidence;
use swath_output::commit::IfExists;
use swath_sql::statement::table_names::quote_name;
use swath_storage::object_store::shown;

use super::Target;
use super::type_guard::{is_string, widen_without_strings};
use crate::planner::column_use::has_options;
use crate::runtime::read_set::{ReadDataset, ReadSet};

/// In a larger input, only the columns that are likely to hold the value are searched.
const SEARCHED_LEN_MAX_BYTES: u64 = 16 << 20;

/// What is needed to explain the refusals of one write.
#[derive(Debug, Clone)]
pub(super) struct RefusedValues {
    /// The target, as messages show it.
    target: String,
    /// The options that rewrite the target, if the query can take part in that.
    rewrite_options: Option<String>,
    inputs: Vec<ReadDataset>,
}

/// A value in a VARCHAR column of an input.
#[derive(Debug, Clone)]
struct Origin {
    input: ReadDataset,
    column: ColumnSpec,
    value: StrayValue,
}

impl RefusedValues {
    pub(super) fn new(target: &Target, read_set: &ReadSet) -> Self {
        let is_plain_append = target.if_exists() == IfExists::Append
            && !target.is_insert
            && target.existing.as_ref().is_some_and(|it| it.directory == target.path);
        RefusedValues {
            target: shown(&target.path.to_string_lossy()),
            rewrite_options: is_plain_append
                .then(|| super::format_rewrite_options(target.partition_keys())),
            inputs: read_set.datasets(),
        }
    }

    /// The error for a value of the type `given`, which prints as `text`. Blocks on I/O.
    pub(super) fn explain(
        &self,
        stored: &Field,
        given: &DataType,
        text: String,
        commit_point: &CommitPoint,
    ) -> Error {
        let origin =
            is_string(given).then(|| self.find_origin(stored, &text, commit_point)).flatten();
        let value = match &origin {
            Some(origin) => origin.value.clone(),
            None => StrayValue { text, place: Place::file(&self.target) },
        };
        let cause = format!("the {} value {}", sql_type_name(given), value.quoted());
        let error = refusal_error(&self.target, &cause, stored).hint(suggest_conversion(
            stored,
            given,
            &value.text,
            origin.as_ref(),
        ));
        let rewrite = self.rewrite_options.iter().filter(|_| is_string(given)).map(|options| {
            let (name, target) = (quote_name(stored.name()), quote_literal(&self.target));
            format!(
                "to store strings instead: COPY (SELECT * REPLACE ({name}::VARCHAR AS {name}) FROM {target} UNION ALL BY NAME ...) TO {target} ({options})"
            )
        });
        let error = rewrite.fold(error, Error::hint);
        if origin.is_some() { error.at(value.place) } else { error }
    }

    /// Finds the value that made an input column VARCHAR. That is the refused one, unless this
    /// would have been read like the others of its column.
    fn find_origin(
        &self,
        stored: &Field,
        text: &str,
        commit_point: &CommitPoint,
    ) -> Option<Origin> {
        let is_usual = |column: &ColumnSpec| {
            column.majority.as_deref().is_some_and(|majority| {
                ColumnBuilder::new(majority.clone()).push(text.as_bytes(), true).is_ok()
            })
        };
        find_candidates(&self.inputs, stored).into_iter().find_map(|(input, column)| {
            let searched = with_majority(column, stored);
            let located = input.dataset.find_string(&searched, text, commit_point)?;
            let cause = is_usual(column).then(|| input.dataset.find_stray_value(column));
            Some(Origin::new(input, column, cause.flatten().unwrap_or(located)))
        })
    }
}

impl Origin {
    fn new(input: &ReadDataset, column: &ColumnSpec, value: StrayValue) -> Self {
        Origin { input: input.clone(), column: column.clone(), value }
    }
}

/// The error for a write in which `cause` would turn a stored column into strings.
pub(super) fn refusal_error(target: &str, cause: &str, stored: &Field) -> Error {
    let (name, stored) = (stored.name(), sql_type_name(stored.data_type()));
    Error::data(format!(
        "cannot append to {target}: {cause} would turn the {stored} column `{name}` into strings"
    ))
    .with_code(ErrorCode::DatatypeMismatch)
}

/// The VARCHAR columns from which the values of a stored column may come, the most likely first.
fn find_candidates<'a>(
    inputs: &'a [ReadDataset],
    stored: &Field,
) -> Vec<(&'a ReadDataset, &'a ColumnSpec)> {
    let has_name = |column: &ColumnSpec| column.name.eq_ignore_ascii_case(stored.name());
    let mut candidates = Vec::new();
    for input in inputs {
        let files = input.dataset.files.iter().filter_map(|file| file.source.receive(0).ok());
        let len: u64 = files.map(|(file, _)| file.identity.len).sum();
        let is_small = len <= SEARCHED_LEN_MAX_BYTES;
        for column in input.dataset.columns.iter().filter(|column| is_string(&column.data_type)) {
            if is_small || has_name(column) || column.majority.is_some() {
                candidates.push((input, column));
            }
        }
    }
    candidates.sort_by_key(|(_, column)| (!has_name(column), column.majority.is_none()));
    candidates
}

/// The column with a type for its other values: their own, or else the stored one.
fn with_majority(column: &ColumnSpec, stored: &Field) -> ColumnSpec {
    let of_stored = || Arc::new(ColumnSpec::new(&column.name, stored.data_type().clone()));
    ColumnSpec {
        majority: Some(column.majority.clone().unwrap_or_else(of_stored)),
        ..column.clone()
    }
}

fn suggest_conversion(
    stored: &Field,
    given: &DataType,
    text: &str,
    origin: Option<&Origin>,
) -> String {
    let (name, stored) = (quote_name(stored.name()), stored.data_type());
    if !is_string(given) {
        return format!(
            "give the column the type and notation of the stored {}, or rename it",
            sql_type_name(stored)
        );
    }
    if let Some(Origin { input, column, .. }) = origin.filter(|origin| origin.column.guessed) {
        // The other values may be wider than the stored ones, and must not become NULL.
        let others = column.majority.as_ref().map(|majority| majority.data_type.clone());
        let wanted = others.or_else(|| infer_type(text));
        let wanted = wanted.and_then(|wanted| widen_without_strings(stored, &wanted));
        let wanted = wanted.as_ref().unwrap_or(stored);
        let call = input.dataset.format_read_call(
            &input.locations,
            has_options(&input.dataset.options),
            &column.name,
            wanted,
            ", on_error => 'null'",
        );
        return format!("correct the value, or read values that do not fit as NULL: {call}");
    }
    match infer_type(text).and_then(|inferred| widen_without_strings(stored, &inferred)) {
        Some(wider) if wider != *stored => {
            format!("to widen the column: CAST({name} AS {})", sql_type_name(&wider))
        }
        _ => {
            format!("to write NULL for such values: TRY_CAST({name} AS {})", sql_type_name(stored))
        }
    }
}

/// The type that a value has on its own, unless it is a string or stands for NULL.
fn infer_type(text: &str) -> Option<DataType> {
    let mut evidence = Evidence::default();
    evidence.observe(text, &Notation::default());
    Some(evidence.decide().data_type).filter(|data_type| !data_type.is_string())
}
