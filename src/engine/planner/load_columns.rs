//! Compares the columns of the new files of a load with those of its target, names the file
//! that differs, and says how to widen a column.

use datafusion::arrow::datatypes::Field;
use swath_common::error::{Detail, Error, ErrorCode, Place, Result};
use swath_common::notes::{NoteKind, Notes};
use swath_common::units::{format_counted, quote_literal};
use swath_formats::FileLayout;
use swath_sql::binder::identifiers::is_same_name;
use swath_sql::statement::table_names::quote_name;

use super::load_source::{LoadSource, Selection};

/// How a column of the target gets another type.
#[derive(Clone)]
pub(crate) enum Widening {
    /// By ALTER TABLE, except for these partition keys of a directory.
    Alter { fixed_keys: Vec<String> },
    /// By a new file of that type, because the types of the target are inferred.
    Append,
}

impl LoadSource {
    /// The statement that gives a column of the target the type that a value needs.
    pub(crate) fn suggest_widening(&self, error: &Error, columns: &[Field]) -> Option<String> {
        let ((source_name, sql_type), table) = (error.wider_type()?, &self.target);
        let mut name = source_name.to_string();
        // A reader knows a column by its name in the file.
        if error.has_detail(&Detail::RejectableRow) {
            for (old, new) in self.selection.lock().renamed.iter().rev() {
                if is_same_name(old, &name) {
                    name.clone_from(new);
                }
            }
        }
        let column = columns.iter().find(|column| is_same_name(column.name(), &name))?;
        let quoted = quote_name(column.name());
        let statement = match &self.widening {
            Widening::Alter { fixed_keys }
                if fixed_keys.iter().any(|key| is_same_name(key, &name)) =>
            {
                let keys: Vec<String> = fixed_keys.iter().map(|key| quote_name(key)).collect();
                format!(
                    "COPY (SELECT * REPLACE ({quoted}::{sql_type} AS {quoted}) FROM {table}) TO {table} (OVERWRITE, PARTITION_BY ({}))",
                    keys.join(", ")
                )
            }
            Widening::Alter { .. } => {
                format!("ALTER TABLE {table} ALTER COLUMN {quoted} TYPE {sql_type}")
            }
            Widening::Append => {
                format!(
                    "FROM read_csv(..., types => {{{}: '{sql_type}'}})",
                    quote_literal(source_name)
                )
            }
        };
        Some(format!("to widen the column: {statement}"))
    }
}

impl Selection {
    fn layouts(&self) -> impl Iterator<Item = (&str, &FileLayout)> {
        self.files().filter_map(|it| Some((it.source.name.as_str(), it.layout.as_deref().ok()?)))
    }

    /// Rejects a CSV file whose first line has none of the names of the target, if the query passes
    /// on its columns under the names `given`.
    pub(crate) fn check_headers(&self, given: &[String], target: &[Field]) -> Result<()> {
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
    pub(crate) fn locate_column(&self, name: &str, error: Error) -> Error {
        match self.layouts().find(|(_, layout)| layout.position_of(name).is_some()) {
            Some((file, _)) => error.at(Place::file(file)),
            None => error,
        }
    }

    /// The subject and verb of a sentence about a column that the query does not return.
    pub(crate) fn describe_missing(&self, name: &str) -> String {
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

    pub(crate) fn report_missing(&self, name: &str, notes: &Notes) {
        let message = format!(
            "{}, so it is NULL; if that is expected, add it to the query: (SELECT *, NULL AS {} FROM ...)",
            self.describe_missing(name),
            quote_name(name)
        );
        notes.add(NoteKind::MissingColumn, message);
    }
}
