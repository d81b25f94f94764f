//! Translation of DataFusion and Arrow errors into swath errors.
//!
//! Most DataFusion errors carry only a string, so this module matches on DataFusion's wording. It
//! turns what it recognizes into a code and details; no other code needs to read the message.

mod cast_hints;
mod execution;
mod memory;
mod planning;
mod type_names;

use datafusion::arrow::error::ArrowError;
use datafusion::common::{Column, SchemaError, TableReference};
use datafusion::error::DataFusionError;

use super::{Detail, Error, ErrorCode, ErrorKind, Place, nearest};
use crate::units::HIDDEN;

/// Recognizes one DataFusion message.
type Translation = fn(&str) -> Option<Error>;

impl From<ArrowError> for Error {
    fn from(error: ArrowError) -> Self {
        DataFusionError::from(error).into()
    }
}

impl From<DataFusionError> for Error {
    fn from(error: DataFusionError) -> Self {
        if let Some(swath_error) = find_swath_error(&error) {
            return swath_error;
        }
        let root = error.find_root();
        let text = first_paragraph(&root.strip_backtrace());
        let text = trim_prefixes(&text);
        let mut swath_error = match root {
            DataFusionError::ResourcesExhausted(_) => memory::out_of_memory(text),
            DataFusionError::SchemaError(error, _) => schema_error(error, text),
            DataFusionError::ArrowError(..)
            | DataFusionError::ParquetError(_)
            | DataFusionError::IoError(_)
            | DataFusionError::ObjectStore(_)
            | DataFusionError::Execution(_) => execution::translate(text),
            // DataFusion reports mismatched types in BETWEEN as an internal error.
            DataFusionError::Internal(_) if !text.contains("in BETWEEN expression") => {
                untranslated(ErrorKind::Internal, text)
                    .hint("this is a bug in swath or DataFusion; please report it")
            }
            DataFusionError::NotImplemented(_) => planning::translate(text).unwrap_or_else(|| {
                untranslated(ErrorKind::Sql, text).with_code(ErrorCode::FeatureNotSupported)
            }),
            _ => planning::translate(text).unwrap_or_else(|| untranslated(ErrorKind::Sql, text)),
        };
        if swath_error.kind() == ErrorKind::Sql && type_names::mentions_string(text) {
            swath_error = swath_error.with_detail(Detail::StringOperand);
        }
        match error.diagnostic().and_then(|diagnostic| diagnostic.span) {
            Some(span) => {
                swath_error.at(Place::Sql { line: span.start.line, column: span.start.column })
            }
            None => swath_error,
        }
    }
}

impl Error {
    /// [`Error::invalid_cast`], with the hints that suit the string.
    #[doc(hidden)]
    pub fn invalid_cast_with_hints(value: &str, sql_type: &str) -> Self {
        cast_hints::hint_cast(Error::invalid_cast(value, sql_type), value, sql_type)
    }

    /// The swath error among the causes of a DataFusion error, if there is one.
    #[doc(hidden)]
    pub fn found_in(error: &DataFusionError) -> Option<Self> {
        find_swath_error(error)
    }
}

/// DataFusion's message with SQL's names for types. A word such as `to_date` in it may be the
/// function that has failed, and so locates it.
fn untranslated(kind: ErrorKind, text: &str) -> Error {
    let error = Error::new(kind, type_names::in_sql(&lower_first(text)))
        .with_detail(Detail::FromDataFusion);
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    words.filter(|word| word.contains('_')).fold(error, Error::subject)
}

/// Searches the chain of causes for a swath error.
fn find_swath_error(error: &DataFusionError) -> Option<Error> {
    let mut cause: Option<&(dyn std::error::Error + 'static)> = Some(error);
    while let Some(current) = cause {
        if let Some(swath_error) = current.downcast_ref::<Error>() {
            return Some(swath_error.clone());
        }
        if let Some(DataFusionError::Shared(inner)) = current.downcast_ref::<DataFusionError>() {
            return find_swath_error(inner);
        }
        if let Some(io) = current.downcast_ref::<std::io::Error>()
            && let Some(inner) = io.get_ref()
        {
            cause = Some(inner);
            continue;
        }
        cause = current.source();
    }
    None
}

fn schema_error(error: &SchemaError, text: &str) -> Error {
    match error {
        SchemaError::FieldNotFound { field, valid_fields } => {
            let column_exists = valid_fields.iter().any(|valid| valid.name == field.name);
            match field.relation.as_ref().filter(|_| column_exists) {
                Some(table) => missing_from_entry(table, valid_fields),
                None => undefined_column(&field.name, valid_fields),
            }
        }
        SchemaError::AmbiguousReference { field } if field.relation.is_none() => {
            Error::ambiguous(&field.name)
        }
        _ => Error::sql(lower_first(text)).with_code(ErrorCode::AmbiguousColumn),
    }
}

/// A column exists, but its qualifier is not a table of the FROM clause.
fn missing_from_entry(table: &TableReference, valid: &[Column]) -> Error {
    let mut names: Vec<&str> =
        valid.iter().filter_map(|column| Some(column.relation.as_ref()?.table())).collect();
    names.dedup();
    let error = Error::sql(format!("table `{}` is not in the FROM clause", table.table()))
        .with_code(ErrorCode::UndefinedTable);
    match names.is_empty() {
        true => error,
        false => error.hint(format!("available tables: {}", names.join(", "))),
    }
}

fn undefined_column(name: &str, valid: &[Column]) -> Error {
    const NAMES_SHOWN_MAX: usize = 12;
    let is_shown = |name: &&str| !name.starts_with(HIDDEN) && !name.contains("Int64(");
    let mut valid: Vec<&str> = valid.iter().map(Column::name).filter(is_shown).collect();
    valid.dedup();
    let error = Error::undefined_column(name);
    match nearest(name, valid.iter().copied()) {
        Some(nearest) => error.hint(format!("did you mean `{nearest}`?")),
        None if valid.is_empty() => error,
        None => {
            let more = if valid.len() > NAMES_SHOWN_MAX { ", ..." } else { "" };
            let shown = &valid[..valid.len().min(NAMES_SHOWN_MAX)];
            error.hint(format!("available columns: {}{more}", shown.join(", ")))
        }
    }
}

fn between<'a>(text: &'a str, before: &str, after: &str) -> Option<&'a str> {
    let (_, rest) = text.split_once(before)?;
    Some(rest.split_once(after)?.0)
}

/// Cuts what DataFusion appends after its message (backtraces, "this was likely caused by").
fn first_paragraph(text: &str) -> String {
    let text = text.split("\nbacktrace:").next().unwrap_or(text);
    let text = text.split(".\nThis issue was likely caused by").next().unwrap_or(text);
    text.trim_end().replace("Overflow happened on: ", "")
}

/// Drops the class names that DataFusion puts in front of its messages.
fn trim_prefixes(text: &str) -> &str {
    const PREFIXES: [&str; 13] = [
        "Error during planning: ",
        "SQL error: ",
        "Schema error: ",
        "Execution error: ",
        "Arrow error: ",
        "Parquet error: ",
        "Optimizer rule failed: ",
        "Compute error: ",
        "External error: ",
        "Invalid argument error: ",
        "IO error: ",
        "Object Store error: ",
        "Internal error: ",
    ];
    let mut text = text;
    while let Some(rest) = PREFIXES.iter().find_map(|prefix| text.strip_prefix(prefix)) {
        text = rest;
    }
    text
}

fn lower_first(text: &str) -> String {
    let mut chars = text.chars();
    match (chars.next(), chars.clone().next()) {
        // `SUM(...)`, `CSV` and other upper-case words keep their case.
        (Some(first), second) if second.is_none_or(|second| !second.is_uppercase()) => {
            first.to_lowercase().chain(chars).collect()
        }
        _ => text.to_string(),
    }
}
