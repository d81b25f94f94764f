//! Adapts the plan of a query to the columns of a target directory.

use datafusion::logical_expr::LogicalPlan;
use datafusion::prelude::SessionConfig;

use super::Target;
use crate::common::error::{Error, ErrorCode, Result};
use crate::common::notes::{NoteKind, Notes};
use crate::engine::statements::append_check::{are_reordered, cast_to};

impl Target {
    /// The plan with the directory's columns.
    pub(super) fn shape(
        &self,
        logical: LogicalPlan,
        into: &[String],
        headers: Option<&[Option<String>]>,
        notes: &Notes,
        config: &SessionConfig,
    ) -> Result<LogicalPlan> {
        let Some(folder) = &self.folder else { return Ok(logical) };
        let own = names(&logical, headers);
        // Partition keys come last in a directory, wherever they were in the query that wrote it.
        let is_reordered = into.is_empty()
            && folder.columns.as_ref().is_some_and(|columns| are_reordered(columns, &own));
        if is_reordered {
            let message = "the query has the columns of the directory in a different order; matched them by name";
            notes.add(NoteKind::Layout, message.to_string());
        }
        let by_name = is_reordered
            || matches!(into, [only] if only == crate::sql::parser::token_rewrite::BY_NAME);
        let into = if by_name { &own[..] } else { into };
        match &folder.columns {
            Some(columns) => cast_to(logical, columns, into, config),
            None => Ok(logical),
        }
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
