//! Assignments: which columns of a table the results of a statement's queries are written to.
//!
//! `column_use` derives from this how text files are read.

use datafusion::arrow::datatypes::DataType;
use datafusion::logical_expr::{Expr, LogicalPlan};
use swath_common::logical_type::LogicalType;
use swath_formats::parquet::viewed;
use swath_functions::cast::table::decoded;
use swath_plan::field_text::{Reach, ValueSource, trace};
use swath_sql::statement::table_names::quote_name;
use swath_sql::types::assignment::TargetColumn;

use super::Planner;
use super::column_use::AssignedField;

/// The column of a table that a value is assigned to.
#[derive(Debug, Clone)]
pub(crate) struct Target {
    pub(super) name: String,
    pub(super) data_type: DataType,
    pub(super) logical_type: Option<LogicalType>,
    pub(super) conversion: Conversion,
}

/// How a field of a text file gets the type of its target. None of them changes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Conversion {
    /// By a cast, or by the reader if nothing else in the statement can tell the difference.
    Cast,
    /// It is parsed with that type, as in COPY INTO and COPY FROM.
    Parse,
    /// By a cast only, because the type is inferred.
    Lossless,
}

impl Target {
    pub(crate) fn new(column: &TargetColumn, conversion: Conversion) -> Self {
        Target {
            name: column.field.name().clone(),
            data_type: viewed(decoded(column.field.data_type())),
            logical_type: column.logical_type.clone(),
            conversion: if column.is_inferred { Conversion::Lossless } else { conversion },
        }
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
    /// The columns that must be stored unchanged: all of a load, and otherwise those that pass on
    /// the values of a file.
    pub(crate) fn find_exact_columns(&self, planner: &Planner<'_>) -> Vec<usize> {
        let is_in_file = |source: &ValueSource<'_>| match source {
            ValueSource::Column(scan, _) | ValueSource::Part(scan, ..) => {
                planner.find_scanned_source(&scan.table_name).is_some()
            }
            _ => false,
        };
        let is_exact = |idx: &usize| match &self.targets[*idx] {
            None => false,
            Some(target) if target.conversion == Conversion::Parse => true,
            Some(_) if planner.inputs.sources.is_empty() => false,
            Some(_) => {
                let value = Expr::from(self.plan.schema().qualified_field(*idx));
                trace(&value, &[&self.plan], &[], Reach::Contents).sources.iter().any(is_in_file)
            }
        };
        (0..self.targets.len()).filter(is_exact).collect()
    }

    /// The values of other types that are assigned to VARCHAR columns.
    pub(super) fn list_conversions_to_string(&self) -> impl Iterator<Item = AssignedField> {
        self.plan.schema().fields().iter().zip(&self.targets).filter_map(|(field, target)| {
            let target = target.as_ref().filter(|it| it.data_type.is_string())?;
            let given = decoded(field.data_type());
            (!given.is_string() && !given.is_null()).then(|| AssignedField {
                field: field.name().clone(),
                inferred: given.clone(),
                column: target.name.clone(),
                column_type: target.data_type.clone(),
            })
        })
    }
}

/// The hint that gives a column of a table a type that holds a refused value.
pub(crate) fn format_widening_hint(table: &str, column: &str, sql_type: &str) -> String {
    let column = quote_name(column);
    format!("to widen the column: ALTER TABLE {table} ALTER COLUMN {column} TYPE {sql_type}")
}
