//! Warns if values of a fitting type would still turn a stored column into strings.
//!
//! Text files and paths do not record types, so readers infer them from old and new values
//! together. This gives the new values that are in doubt to the same inference: the string for
//! NULL, embedded JSON, extreme numbers and dates, and fractions in partition keys. A write that
//! has none of them does not open the stored files.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::{Field, SchemaRef};
use swath_common::notes::{NoteKind, Notes};
use swath_common::sql_type::sql_type_name;
use swath_dataset::partitions::hive_partitions::keys_in;
use swath_dataset::{Dataset, is_string_key};
use swath_formats::Found;
use swath_formats::csv::decode::ColumnSpec;
use swath_formats::json::Shape;
use swath_output::WrittenFile;
use swath_output::value_shapes::ValueShapes;
use swath_sql::binder::identifiers::is_same_name;

use super::Target;
use super::type_guard::becomes_string;
use crate::planner::Planner;

/// The values of one write that are in doubt.
pub(super) struct ReadBack {
    target: Target,
    schema: SchemaRef,
    pub(super) shapes: ValueShapes,
}

pub(super) fn report_strings(notes: &Notes, stored: &Field) {
    let (name, stored) = (stored.name(), sql_type_name(stored.data_type()));
    let message = format!(
        "the new rows turn the {stored} column `{name}` of the existing files into strings"
    );
    notes.add(NoteKind::Widened, message);
}

impl ReadBack {
    /// `None` if the rows join no files.
    pub(super) fn new(target: &Target, schema: &SchemaRef) -> Option<Self> {
        target.joined()?;
        let options = target.stored.as_ref().map(|stored| stored.options.format.csv.clone());
        // An INSERT takes its string for NULL from the options with which the files are read.
        let null_text = target.file.null_text.clone().filter(|_| !target.is_insert);
        let shapes = ValueShapes::new(target.format, null_text, options.unwrap_or_default());
        Some(ReadBack { target: target.clone(), schema: Arc::clone(schema), shapes })
    }

    /// Compares the values, and the partitions of the new `files`, with the stored ones.
    pub(super) async fn report(&self, planner: &Planner<'_>, files: &[WrittenFile]) {
        let mut keys: BTreeSet<_> =
            files.iter().flat_map(|it| keys_in(&format!("{}/", it.partition))).collect();
        let is_fraction = |value: &str| value.contains('.') && value.parse::<f64>().is_ok();
        let has_fractions = keys.iter().filter_map(|(_, value)| value.as_deref()).any(is_fraction)
            || self
                .target
                .joined()
                .is_some_and(|it| it.first_keys().any(|(_, it)| is_fraction(&it)));
        if !has_fractions && self.shapes.is_empty() {
            return;
        }
        let Some(stored) = self.target.open_joined(planner).await else { return };
        let options = &self.target.stored.as_ref().unwrap_or(&stored).options;
        if has_fractions {
            keys.extend(stored.files.iter().flat_map(|file| keys_in(&file.source.name)));
        }
        for (idx, field) in stored.schema.fields().iter().enumerate() {
            let name = field.name();
            if field.data_type().is_string() || options.types.contains_key(&name.to_lowercase()) {
                continue;
            }
            let is_lost = match stored.columns.get(idx) {
                Some(column) => self.turns_into_strings(&stored, column),
                None => {
                    let values = keys.iter().filter(|(key, _)| is_same_name(key, name));
                    let values: Vec<&str> = values.filter_map(|(_, it)| it.as_deref()).collect();
                    has_fractions && is_string_key(&values)
                }
            };
            if is_lost {
                report_strings(&planner.executor.notes, field);
            }
        }
    }

    fn turns_into_strings(&self, stored: &Dataset, column: &ColumnSpec) -> bool {
        let given =
            self.schema.fields().iter().position(|it| is_same_name(it.name(), &column.name));
        let Some(added) = given.and_then(|idx| self.shapes.get(idx)) else { return false };
        let mut shape = Shape::default();
        for layout in stored.distinct_layouts() {
            let Some(idx) = layout.position_of_column(column) else { continue };
            match (layout.json().and_then(|json| json.members.get(idx)), &layout.columns[idx].found)
            {
                (Some(member), _) => shape.merge(&member.shape),
                (None, Found::Sniffed(evidence)) => shape.merge(&Shape::scalar(evidence.clone())),
                (None, Found::Typed(_)) => {}
            }
        }
        let infer = |shape: &Shape| match shape.is_nested() {
            true => shape.data_type(),
            false => shape.column_evidence().decide().data_type,
        };
        let before = infer(&shape);
        shape.merge(added);
        becomes_string(&before, &infer(&shape))
    }
}
