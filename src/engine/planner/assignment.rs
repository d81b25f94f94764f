//! Assignments: which columns of a table the results of a statement's queries are written to.
//!
//! The statement handlers describe this, and `column_use` derives from it how text files are read.

use datafusion::arrow::datatypes::DataType;
use datafusion::logical_expr::{DdlStatement, LogicalPlan};
use swath_formats::parquet::viewed;
use swath_functions::cast::table::decoded;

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
    /// Whether their conditions choose rows to update or delete.
    pub(crate) changes_rows: bool,
}

impl AssignedQuery {
    /// The query of a CREATE TABLE that declares its columns. The binder has put a
    /// projection on it that converts each of its columns.
    pub(super) fn from_statement(plan: &LogicalPlan) -> Option<Self> {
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
