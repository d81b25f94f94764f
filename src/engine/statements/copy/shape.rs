//! Adapts the plan of a query to the columns of a target directory.

use datafusion::arrow::datatypes::Field;
use datafusion::logical_expr::LogicalPlan;
use datafusion::prelude::SessionConfig;

use super::Target;
use crate::common::error::{Error, ErrorCode, Result};
use crate::common::logical_type::LogicalTypes;
use crate::common::notes::{NoteKind, Notes};
use crate::engine::planner::assignment::{self, AssignedQuery, Conversion, Writes};
use crate::engine::statements::append_check::{DirectoryColumn, are_reordered, cast_to};
use crate::sql::parser::markers::BY_NAME;

impl Target {
    /// For rows with the columns of the directory, the logical types that its view declares.
    pub(super) fn declared_logical_types(&self, rows: &LogicalPlan) -> LogicalTypes {
        let declared = self.stored.as_ref().map(|stored| &stored.options.logical_types);
        let fields = rows.schema().fields().iter();
        fields.map(|field| declared?.get(&field.name().to_lowercase()).cloned()).collect()
    }

    /// The columns that a query with these names is written to. `loaded` has those of a COPY INTO.
    pub(super) fn assign(
        &self,
        query: &LogicalPlan,
        own: &[String],
        into: &[String],
        loaded: &[Field],
    ) -> Writes {
        let targets = match self.folder.as_ref().and_then(|folder| folder.columns.as_ref()) {
            Some(columns) => {
                let named = |name: &String| {
                    let found = columns.iter().find(|it| it.name().eq_ignore_ascii_case(name));
                    found.map(DirectoryColumn::as_target)
                };
                match target_names(columns, own, into) {
                    [] => columns.iter().map(|column| Some(column.as_target())).collect(),
                    names => names.iter().map(named).collect(),
                }
            }
            None if self.load.is_some() => {
                let named = |name: &String| {
                    let found = loaded.iter().find(|it| it.name().eq_ignore_ascii_case(name));
                    found.map(|it| assignment::Target::new(it.data_type(), Conversion::Parse))
                };
                own.iter().map(named).collect()
            }
            None => return Writes::default(),
        };
        let queries = vec![AssignedQuery { plan: query.clone(), targets }];
        Writes { queries, changes_rows: false }
    }

    /// The plan with the directory's columns.
    pub(super) fn shape(
        &self,
        logical: LogicalPlan,
        into: &[String],
        headers: Option<&[Option<String>]>,
        notes: &Notes,
        config: &SessionConfig,
    ) -> Result<LogicalPlan> {
        let columns = self.folder.as_ref().and_then(|folder| folder.columns.as_ref());
        let Some(columns) = columns else { return Ok(logical) };
        let own = names(&logical, headers);
        if into.is_empty() && are_reordered(columns, &own) {
            let message = "the query has the columns of the directory in a different order; matched them by name";
            notes.add(NoteKind::Layout, message.to_string());
        }
        cast_to(logical, columns, target_names(columns, &own, into), config)
    }
}

/// The names of the columns that a query with the names `own` fills; empty if it fills all in order.
fn target_names<'a>(
    columns: &[DirectoryColumn],
    own: &'a [String],
    into: &'a [String],
) -> &'a [String] {
    match into {
        // Partition keys come last in a directory, wherever they were in the query that wrote it.
        [] if are_reordered(columns, own) => own,
        [only] if only == BY_NAME => own,
        _ => into,
    }
}

/// The column names of a plan as the user knows them.
pub(super) fn names(logical: &LogicalPlan, headers: Option<&[Option<String>]>) -> Vec<String> {
    let fields = logical.schema().fields();
    let header = |at: usize| headers.filter(|headers| headers.len() == fields.len())?[at].clone();
    (0..fields.len()).map(|at| header(at).unwrap_or_else(|| fields[at].name().clone())).collect()
}

/// The positions of columns, matched without regard to case.
pub(super) fn positions(wanted: &[String], names: &[String]) -> Result<Vec<usize>> {
    let position = |wanted: &String| {
        names.iter().position(|name| name.eq_ignore_ascii_case(wanted)).ok_or_else(|| {
            Error::sql(format!("partition column `{wanted}` does not exist"))
                .with_code(ErrorCode::UndefinedColumn)
                .hint(format!("available columns: {}", names.join(", ")))
        })
    };
    wanted.iter().map(position).collect()
}
