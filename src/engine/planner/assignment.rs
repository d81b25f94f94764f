//! Assignments: which columns of a table the results of a statement's queries are written to.
//!
//! The statement handlers describe this, and `column_use` derives from it how text files are read.

use datafusion::arrow::datatypes::DataType;
use datafusion::logical_expr::{DdlStatement, LogicalPlan};
use swath_common::values::rounding::may_round;
use swath_formats::parquet::viewed;
use swath_functions::cast::rounding_check::may_round_part;
use swath_functions::cast::table::decoded;

use super::lineage::TextSource;

/// The column of a table that a value is assigned to.
#[derive(Debug, Clone)]
pub(crate) struct Target {
    pub(super) data_type: DataType,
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
    pub(crate) fn new(data_type: &DataType, conversion: Conversion) -> Self {
        Target { data_type: viewed(decoded(data_type)), conversion }
    }
}

/// A query whose result is written to a table.
#[derive(Debug)]
pub(crate) struct AssignedQuery {
    pub(crate) plan: LogicalPlan,
    /// One for each of its columns.
    pub(crate) targets: Vec<Option<Target>>,
}

/// What a statement does with the rows of a plan.
#[derive(Debug, Default)]
pub(crate) struct Writes {
    /// The plan itself, or queries that contain it.
    pub(crate) queries: Vec<AssignedQuery>,
}

impl AssignedQuery {
    /// The columns with values of text files or paths that their cast may round, unknown to the
    /// reader. Their assignment must report that.
    pub(crate) fn find_unreported_rounding(&self) -> Vec<usize> {
        let (mut sources, mut found) = (None, Vec::new());
        for (idx, (field, target)) in
            self.plan.schema().fields().iter().zip(&self.targets).enumerate()
        {
            let Some(Target { data_type: to, conversion: Conversion::Cast }) = target else {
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

    /// The query of a CREATE TABLE that declares its columns. The binder has put a
    /// projection on it that converts each of its columns.
    pub(crate) fn from_statement(plan: &LogicalPlan) -> Option<Self> {
        let LogicalPlan::Ddl(DdlStatement::CreateMemoryTable(create)) = plan else { return None };
        let LogicalPlan::Projection(projection) = create.input.as_ref() else { return None };
        let given = projection.input.schema();
        let mut targets = vec![None; given.fields().len()];
        for (value, field) in projection.expr.iter().zip(projection.schema.fields()) {
            for idx in
                value.column_refs().into_iter().filter_map(|it| given.maybe_index_of_column(it))
            {
                targets[idx] = Some(Target::new(field.data_type(), Conversion::Cast));
            }
        }
        Some(AssignedQuery { plan: projection.input.as_ref().clone(), targets })
    }
}
