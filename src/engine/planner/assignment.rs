//! Assignments: which columns of a table the results of a statement's queries are written to.
//!
//! `column_use` derives from this how text files are read.

use datafusion::arrow::datatypes::DataType;
use datafusion::logical_expr::LogicalPlan;
use swath_common::logical_type::LogicalType;
use swath_common::values::rounding::may_round;
use swath_formats::parquet::viewed;
use swath_functions::cast::rounding_check::may_round_part;
use swath_functions::cast::table::decoded;

use super::lineage::TextSource;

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
        let (mut sources, mut found) = (None, Vec::new());
        for (idx, (field, target)) in
            self.plan.schema().fields().iter().zip(&self.targets).enumerate()
        {
            let Some(Target { data_type: to, conversion: Conversion::Cast, .. }) = target else {
                continue;
            };
            let is_unreported = may_round_part(field.data_type(), to)
                && match sources.get_or_insert_with(|| TextSource::trace(&self.plan))[idx] {
                    TextSource::None => false,
                    TextSource::Field => !may_round(field.data_type(), to),
                    TextSource::Part => true,
                };
            found.extend(is_unreported.then_some(idx));
        }
        found
    }
}
