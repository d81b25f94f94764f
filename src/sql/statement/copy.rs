//! COPY ... TO, COPY INTO, EXPORT DATABASE, and the CREATE TABLE of a location, which is a COPY.

use std::path::is_separator;

use datafusion::sql::sqlparser::ast::{ObjectName, Query};
use swath_common::error::{Error, ErrorCode, Result};

use super::create::{CreateTable, DELTA_HINT, IfExists};
use super::table_names::as_location;
use crate::ast::build;
use crate::locations::has_file_extension;

/// The option of a COPY of several queries, each of which has become a column of structs.
pub const SHEET_PER_COLUMN: &str = "__swath_sheet_per_column";
/// Each of its pairs is an option whose name is this one, a period and the key.
pub const KV_METADATA: &str = "kv_metadata";

#[derive(Debug, Clone, PartialEq)]
pub struct CopyTo {
    pub query: Box<Query>,
    /// A location.
    pub target: String,
    pub options: WrittenOptions,
}

#[derive(Debug, Clone, PartialEq)]
pub struct CopyInto {
    /// A table, a view, or a location in single quotes.
    pub table: ObjectName,
    pub query: Box<Query>,
    pub options: WrittenOptions,
}

#[derive(Debug, Clone, PartialEq)]
pub struct ExportDatabase {
    /// An attached database, or `None` for that of the session.
    pub database: Option<String>,
    /// A directory.
    pub target: String,
    pub options: WrittenOptions,
}

/// The options of a COPY, before it is known which of them apply.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct WrittenOptions {
    pub partition_by: Vec<String>,
    /// By lower-case name, in the order of the text.
    pub values: Vec<(String, CopyValue)>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum CopyValue {
    /// The option has no value, which means true.
    Omitted,
    Number(String),
    /// A word, a string, or a list whose items are joined by commas.
    Text(String),
}

impl CopyInto {
    /// Whether it has the option DRY_RUN, so that it returns a row for each file.
    pub fn is_dry_run(&self) -> bool {
        let given = self.options.values.iter().rfind(|(name, _)| name == "dry_run");
        given.is_some_and(|(_, value)| value.as_flag() != Some(false))
    }
}

impl WrittenOptions {
    pub fn has(&self, name: &str) -> bool {
        self.values.iter().any(|(written, _)| written.trim_start_matches("format.") == name)
    }
}

impl CopyValue {
    /// `None` if it is neither true nor false.
    pub fn as_flag(&self) -> Option<bool> {
        match self.text().to_lowercase().as_str() {
            "true" | "1" | "on" => Some(true),
            "false" | "0" | "off" => Some(false),
            _ => None,
        }
    }

    pub fn text(&self) -> &str {
        match self {
            CopyValue::Omitted => "true",
            CopyValue::Number(text) | CopyValue::Text(text) => text,
        }
    }
}

impl CreateTable {
    /// `CREATE TABLE 'file.parquet' AS SELECT ...` or `CREATE TABLE 'directory/' (columns)` as a
    /// COPY.
    ///
    /// # Errors
    /// When the statement has clauses that a location cannot store.
    pub fn as_copy(&self) -> Result<Option<CopyTo>> {
        let is_delta = self.delta_keys.is_some();
        let has_columns = self.query.is_some() || !self.columns.is_empty();
        if is_delta && (self.is_temporary || !has_columns || as_location(&self.name).is_none()) {
            let message = "a Delta table needs a location in single quotes and columns, and cannot be temporary";
            return Err(Error::sql(message).hint(DELTA_HINT));
        }
        let Some(location) = as_location(&self.name).filter(|_| !self.is_select_into) else {
            return Ok(None);
        };
        let is_plain = !self.is_temporary && (is_delta || self.if_exists != IfExists::Keep);
        let query = match &self.query {
            Some(query) if is_plain && self.columns.is_empty() && self.comment.is_none() => {
                Query::clone(query)
            }
            Some(_) => {
                return Err(Error::sql(
                    "CREATE TABLE for a file does not accept a column list, IF NOT EXISTS or other clauses",
                )
                .with_code(ErrorCode::FeatureNotSupported)
                .hint("to name the columns: CREATE TABLE 'file.parquet' AS SELECT a AS x, ...")
                .hint("to set options: COPY (SELECT ...) TO 'directory' (PARTITION_BY (day))"));
            }
            None if is_delta => self.select_no_rows(),
            // As in SQLite, a name may be in single quotes.
            None if !looks_like_location(location) => return Ok(None),
            None if is_plain && !self.columns.is_empty() && location.ends_with(is_separator) => {
                self.select_no_rows()
            }
            None => return Err(empty_location_error(location)),
        };
        let (query, target) = (Box::new(query), location.to_string());
        let mut options = WrittenOptions::default();
        if let Some(keys) = &self.delta_keys {
            options.partition_by.clone_from(keys);
            options.values.push(("format".to_string(), CopyValue::Text("delta".to_string())));
        }
        Ok(Some(CopyTo { query, target, options }))
    }
}

fn looks_like_location(name: &str) -> bool {
    name.contains(is_separator) || has_file_extension(name)
}

fn empty_location_error(location: &str) -> Error {
    Error::sql(format!(
        "cannot create '{location}' without a query: that needs a directory that ends with /, and only a list of columns"
    ))
    .with_code(ErrorCode::FeatureNotSupported)
    .hint("to create an empty directory for INSERT: CREATE TABLE 'directory/' (a INTEGER, b VARCHAR)")
    .hint(DELTA_HINT)
    .hint("to create a directory if it is missing: COPY (SELECT ...) TO 'directory/' (APPEND)")
    .hint(format!("to create a table of this name, use double quotes: {}", build::name(location)))
}
