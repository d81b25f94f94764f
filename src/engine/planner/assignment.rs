//! Assignments: which columns of a table the results of a statement's queries are written to.
//!
//! `column_use` derives from this how text files are read.

use datafusion::arrow::datatypes::DataType;
use datafusion::logical_expr::{Expr, LogicalPlan};
use swath_common::logical_type::LogicalType;
use swath_common::values::rounding::may_round;
use swath_dataset::Dataset;
use swath_formats::parquet::viewed;
use swath_functions::cast::rounding_check::may_round_part;
use swath_functions::cast::table::decoded;
use swath_plan::field_text::{Reach, trace};

use super::lineage::find_column;

/// The column of a table that a value is assigned to.
#[derive(Debug, Clone)]
pub(crate) struct Target {
    pub(super) data_type: DataType,
    pub(super) logical_type: Option<LogicalType>,
    pub(super) conversion: Conversion,
}

/// How a value gets the type of its target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Conversion {
    /// By a cast, which may round it.
    Cast,
    /// A field is parsed with that type, exactly or not at all, as in COPY INTO.
    Parse,
    /// By the writer, which refuses to change it, because the type is only inferred.
    Lossless,
}

impl Target {
    pub(crate) fn new(arrow: &DataType, logical: Option<LogicalType>, how: Conversion) -> Self {
        Target { data_type: viewed(decoded(arrow)), logical_type: logical, conversion: how }
    }
}

/// A query whose result is written to a table.
#[derive(Debug)]
pub(crate) struct AssignedQuery {
    pub(crate) plan: LogicalPlan,
    /// One for each of its columns.
    pub(crate) targets: Vec<Option<Target>>,
}

impl AssignedQuery {
    /// The columns with values of text files or paths that their cast may round, unknown to the
    /// reader. Their assignment must report that.
    pub(crate) fn find_unreported_rounding(&self) -> Vec<usize> {
        let mut found = Vec::new();
        for (idx, (field, target)) in
            self.plan.schema().fields().iter().zip(&self.targets).enumerate()
        {
            let Some(Target { data_type: to, conversion: Conversion::Cast, .. }) = target else {
                continue;
            };
            if may_round_part(field.data_type(), to) {
                let value = Expr::from(self.plan.schema().qualified_field(idx));
                let sources = trace(&value, &[&self.plan], &[], Reach::Contents).sources;
                let mut columns = sources.iter().filter_map(find_column);
                let is_found =
                    columns.any(|(it, at)| is_unreported(&it, at, field.data_type(), to));
                found.extend(is_found.then_some(idx));
            }
        }
        found
    }
}

/// Whether a column is parsed from text, and its reader does not report what a cast rounds.
fn is_unreported(dataset: &Dataset, column: usize, given: &DataType, to: &DataType) -> bool {
    let Some(spec) = dataset.columns.get(column) else {
        return column < dataset.columns.len() + dataset.partitions.fields.len();
    };
    let known = dataset.options.counterparts.get(&spec.name.to_lowercase());
    let checked = known.filter(|it| it.is_assigned).map_or(&spec.data_type, |it| &it.data_type);
    match checked.is_nested() {
        true => spec.guessed || spec.is_typed_by_use,
        false => spec.guessed && (!may_round(given, to) || may_round(checked, to)),
    }
}
