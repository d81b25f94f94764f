//! Finds the columns of a query that hold values of text files or of partition keys, unchanged.

use std::collections::BTreeSet;

use datafusion::logical_expr::LogicalPlan;
use swath_dataset::Dataset;

use super::Tracer;

/// The kind of text that values were parsed from.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::planner) enum TextSource {
    /// They are computed, or have a declared type.
    #[default]
    None,
    /// A whole field, whose reader can be given the column that it is assigned to.
    Field,
    /// A part of a path or of a nested value.
    Part,
}

impl TextSource {
    pub(super) fn from_column(dataset: &Dataset, column: usize) -> Self {
        let key_end = dataset.columns.len() + dataset.partitions.fields.len();
        match dataset.columns.get(column) {
            Some(spec) if (spec.guessed || spec.is_typed_by_use) && spec.data_type.is_nested() => {
                TextSource::Part
            }
            Some(spec) if spec.guessed => TextSource::Field,
            None if column < key_end => TextSource::Part,
            _ => TextSource::None,
        }
    }

    /// The source of values that are taken out of a nested value, or put into one.
    pub(super) fn into_part(self) -> Self {
        if self == TextSource::None { self } else { TextSource::Part }
    }

    /// One for each column of a plan.
    pub(in crate::planner) fn trace(plan: &LogicalPlan) -> Vec<Self> {
        let traced = BTreeSet::new();
        let mut tracer = Tracer { finds_text_sources: true, ..Tracer::new(&traced) };
        tracer.trace_plan(plan).into_iter().map(|flow| flow.text_source).collect()
    }
}
