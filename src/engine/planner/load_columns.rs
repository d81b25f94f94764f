//! Compares the columns of the new files of a load with those of its target, and names the file
//! that differs.

use datafusion::arrow::datatypes::Field;

use super::load_source::Selection;
use crate::common::error::{Error, ErrorCode, Place, Result};
use crate::common::notes::{NoteKind, Notes};
use crate::common::units::{format_counted, quote_literal};
use crate::formats::FileLayout;
use crate::sql::binder::identifiers::is_same_name;
use crate::sql::statement::table_names::quote_name;

impl Selection {
    fn layouts(&self) -> impl Iterator<Item = (&str, &FileLayout)> {
        self.files().filter_map(|it| Some((it.source.name.as_str(), it.layout.as_deref().ok()?)))
    }

    /// Refuses a CSV file whose first line has none of the names of the target, if the query passes
    /// on its columns under the names `given`.
    pub(in crate::engine) fn check_headers(
        &self,
        given: &[String],
        target: &[Field],
    ) -> Result<()> {
        let is_given = |name: &str| given.iter().any(|it| is_same_name(it, name));
        let is_stored = |name: &str| target.iter().any(|it| is_same_name(it.name(), name));
        for (file, layout) in self.layouts() {
            let mut names = layout.columns.iter().map(|column| column.name.as_str());
            let (Some(csv), Some(first)) = (layout.csv(), names.clone().next()) else { continue };
            if !names.all(|name| is_given(name) && !is_stored(name)) {
                continue;
            }
            let error = if first.starts_with('<') {
                Error::data("the file is an HTML or XML document, not a table")
                    .with_code(ErrorCode::BadFileFormat)
                    .hint("download it again, or remove it from the source")
            } else if !csv.dialect.header {
                let names: Vec<_> = target.iter().map(|it| quote_literal(it.name())).collect();
                Error::sql("the file has no header, so its columns cannot be matched by name")
                    .with_code(ErrorCode::DatatypeMismatch)
                    .hint(format!(
                        "add a header, or name its columns in their order: FROM read_csv({}, names => [{}])",
                        quote_literal(file),
                        names.join(", ")
                    ))
            } else {
                continue;
            };
            return Err(error.at(Place::File { path: file.into(), line: Some(1), column: None }));
        }
        Ok(())
    }

    /// Points an error about a column that the target lacks at the first file that has it.
    pub(in crate::engine) fn locate_column(&self, name: &str, error: Error) -> Error {
        match self.layouts().find(|(_, layout)| layout.position_of(name).is_some()) {
            Some((file, _)) => error.at(Place::file(file)),
            None => error,
        }
    }

    /// The subject and verb of a sentence about a column that the query does not return.
    pub(in crate::engine) fn describe_missing(&self, name: &str) -> String {
        let mut layouts = self.layouts();
        match (layouts.next(), layouts.count()) {
            (Some((file, layout)), other_count) if layout.position_of(name).is_none() => {
                let others = format_counted(other_count as u64, "other file");
                match other_count {
                    0 => format!("{file} has no column `{name}`"),
                    _ => format!("{file} and {others} have no column `{name}`"),
                }
            }
            _ => format!("the query has no column `{name}`"),
        }
    }

    pub(in crate::engine) fn report_missing(&self, name: &str, notes: &Notes) {
        let message = format!(
            "{}, so it is NULL; if that is expected, add it to the query: (SELECT *, NULL AS {} FROM ...)",
            self.describe_missing(name),
            quote_name(name)
        );
        notes.add(NoteKind::MissingColumn, message);
    }
}
