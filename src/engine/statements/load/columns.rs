//! The one comparison of the columns of a load with those of its target, at every depth.
//!
//! Invariant: a column or a field that the target lacks is added to it, or stops the load.

use datafusion::arrow::datatypes::{Field, FieldRef, Fields};
use swath_common::error::{Detail, Error, ErrorCode, Place, Result, nearest};
use swath_common::nested_types::{find_new_field, with_new_fields};
use swath_common::notes::{NoteKind, Notes};
use swath_common::sql_type::sql_type_name;
use swath_common::units::{format_counted, quote_literal};
use swath_formats::FileLayout;
use swath_sql::binder::identifiers::is_same_name;
use swath_sql::statement::table_names::quote_name;

use super::query::Selection;
use crate::planner::assignment::format_widening_hint;

const ALLOW_HINT: &str = "to add new columns and fields to it, add the option ALLOW_NEW_COLUMNS";
const SELECT_HINT: &str = "to load only some columns: COPY INTO ... FROM (SELECT a, b FROM ...)";

/// Where the types of a target come from, which decides how they change.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum TargetKind {
    /// A table in memory or in the catalog.
    Declared,
    Delta,
    /// Its readers merge the types of its files.
    ParquetDirectory,
    /// The same, and they infer the types of each file.
    OtherDirectory,
}

/// The columns of the target of a load.
pub(super) struct TargetColumns {
    /// The name of the target in hints.
    pub(super) shown: String,
    pub(super) kind: TargetKind,
    /// Those with a known type: the columns that it has, and those that a view of it declares.
    pub(super) stored: Vec<Field>,
    /// How many of them it has. None if it is new.
    pub(super) existing_count: usize,
    pub(super) partition_keys: Vec<String>,
    pub(super) allows_new: bool,
}

impl TargetColumns {
    pub(super) fn existing(&self) -> &[Field] {
        &self.stored[..self.existing_count]
    }

    fn find_existing(&self, name: &str) -> Option<&Field> {
        let exact = self.existing().iter().find(|it| it.name() == name);
        exact.or_else(|| self.existing().iter().find(|it| is_same_name(it.name(), name)))
    }

    /// What the columns of a query add to an existing target: each new column, and each column
    /// with new fields, whose type then has both the old and the new ones.
    pub(super) fn find_additions(&self, names: &[String], given: &Fields) -> Vec<Field> {
        let find = |(name, given): (&String, &FieldRef)| {
            let Some(stored) = self.find_existing(name) else {
                return Some(Field::new(name, given.data_type().clone(), true));
            };
            let grown = with_new_fields(stored.data_type(), given.data_type())?;
            Some(stored.clone().with_data_type(grown))
        };
        if self.existing().is_empty() {
            return Vec::new();
        }
        names.iter().zip(given).filter_map(find).collect()
    }

    /// Fails unless the target takes rows with the columns `names`, which make these `additions`.
    /// Warns of each column that they lack, unless it `is_filled` by a default or computed.
    pub(super) fn check(
        &self,
        (names, additions): (&[String], &[Field]),
        is_filled: impl Fn(&str) -> bool,
        selection: &Selection,
        notes: &Notes,
    ) -> Result<()> {
        if !self.existing().is_empty() {
            selection.check_headers(names, self.existing())?;
        }
        if let Some((name, error)) =
            additions.iter().find_map(|it| Some((it.name(), self.refuse(it)?)))
        {
            return Err(selection.locate_column(name, error));
        }
        let is_missing =
            |name: &&String| !names.iter().any(|it| is_same_name(it, name)) && !is_filled(name);
        if let Some(key) = self.partition_keys.iter().find(is_missing) {
            let message = format!("{}, which is a partition key", selection.describe_missing(key));
            return Err(Error::sql(message)
                .with_code(ErrorCode::UndefinedColumn)
                .hint(format!("available columns: {}", names.join(", "))));
        }
        for name in self.existing().iter().map(Field::name).filter(is_missing) {
            selection.report_missing(name, notes);
        }
        Ok(())
    }

    /// The error for an addition, if the target does not take it.
    fn refuse(&self, addition: &Field) -> Option<Error> {
        if self.allows_new {
            return None;
        }
        let (name, table) = (addition.name(), &self.shown);
        let Some(stored) = self.find_existing(name) else {
            return Some(self.refuse_column(name).hint(SELECT_HINT));
        };
        let hint = match self.kind {
            // A new field only widens the type that its readers find, as a wider number does.
            TargetKind::ParquetDirectory | TargetKind::OtherDirectory => return None,
            TargetKind::Delta => ALLOW_HINT.to_string(),
            TargetKind::Declared => format!(
                "to add it: ALTER TABLE {table} ALTER COLUMN {} TYPE {}",
                quote_name(name),
                sql_type_name(addition.data_type())
            ),
        };
        let path = find_new_field(stored.data_type(), addition.data_type())?;
        let cast = format!("{}::{}", quote_name(name), sql_type_name(stored.data_type()));
        Some(
            Error::sql(format!("the target has no field `{name}.{path}`"))
                .with_code(ErrorCode::DatatypeMismatch)
                .hint(hint)
                .hint(format!("to load only the fields that it has, select {cast}")),
        )
    }

    fn refuse_column(&self, name: &str) -> Error {
        if self.kind != TargetKind::Declared {
            return Error::sql(format!("the target has no column `{name}`"))
                .with_code(ErrorCode::DatatypeMismatch)
                .hint(ALLOW_HINT);
        }
        let table = &self.shown;
        let hint = match nearest(name, self.existing().iter().map(|it| it.name().as_str())) {
            Some(nearest) => format!("did you mean {nearest}?"),
            None => format!("DESCRIBE {table} lists the columns"),
        };
        Error::undefined_column(name)
            .hint(hint)
            .hint(format!("to add a column: ALTER TABLE {table} ADD COLUMN ..."))
    }

    /// The statement that gives a column of the target the type that a value needs.
    pub(super) fn suggest_widening(&self, error: &Error, selection: &Selection) -> Option<String> {
        let ((source_name, sql_type), table) = (error.wider_type()?, &self.shown);
        let mut name = source_name.to_string();
        // A reader knows a column by its name in the file.
        if error.has_detail(&Detail::RejectableRow) {
            for (old, new) in selection.renamed.iter().rev() {
                if is_same_name(old, &name) {
                    name.clone_from(new);
                }
            }
        }
        let column = self.stored.iter().find(|column| is_same_name(column.name(), &name))?;
        let quoted = quote_name(column.name());
        let statement = match self.kind {
            TargetKind::ParquetDirectory
                if self.partition_keys.iter().any(|key| is_same_name(key, &name)) =>
            {
                let keys = Vec::from_iter(self.partition_keys.iter().map(|key| quote_name(key)));
                format!(
                    "COPY (SELECT * REPLACE ({quoted}::{sql_type} AS {quoted}) FROM {table}) TO {table} (OVERWRITE, PARTITION_BY ({}))",
                    keys.join(", ")
                )
            }
            TargetKind::Declared | TargetKind::Delta | TargetKind::ParquetDirectory => {
                return Some(format_widening_hint(table, column.name(), sql_type));
            }
            TargetKind::OtherDirectory => {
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
    fn check_headers(&self, given: &[String], target: &[Field]) -> Result<()> {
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
    fn locate_column(&self, name: &str, error: Error) -> Error {
        match self.layouts().find(|(_, layout)| layout.position_of(name).is_some()) {
            Some((file, _)) => error.at(Place::file(file)),
            None => error,
        }
    }

    /// The subject and verb of a sentence about a column that the query does not return.
    fn describe_missing(&self, name: &str) -> String {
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

    fn report_missing(&self, name: &str, notes: &Notes) {
        let message = format!(
            "{}, so it is NULL; if that is expected, add it to the query: (SELECT *, NULL AS {} FROM ...)",
            self.describe_missing(name),
            quote_name(name)
        );
        notes.add(NoteKind::MissingColumn, message);
    }
}
