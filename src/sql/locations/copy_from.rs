//! `COPY table [(columns)] FROM 'file' (options)`, which is parsed as an INSERT.
//!
//! ```text
//! COPY t FROM 'a.csv' (HEADER, DELIMITER ';')
//!   INSERT INTO t SELECT * FROM read_csv('a.csv', header => true, delimiter => ';')
//! ```
//!
//! JSON keys are matched with columns by name, and the columns of other formats as in an INSERT.
//! Text is read with the types of the table, so that no inferred type changes a value on its way.

use datafusion::arrow::datatypes::Field;
use datafusion::sql::sqlparser::ast::{
    Expr, FunctionArg, FunctionArgExpr, FunctionArgOperator, Ident, ObjectName,
};
use swath_common::error::{Error, ErrorCode, Result};
use swath_dataset::options::{OptionDoc, ReadOptions};
use swath_formats::compression::Compression;
use swath_formats::csv::sniff::declared::{DeclaredColumn, DeclaredValues};
use swath_formats::parquet::viewed;
use swath_formats::{FORMATS, InputFormat};

use crate::ast::build;
use crate::binder::identifiers::normalize;
use crate::parser::location_parameters::key_of;
use crate::statement::change::{Change, ChangeKind, Insert, InsertColumns};
use crate::statement::copy::CopyValue;
use crate::types::logical::LogicalType;

/// The INSERT that a COPY FROM stands for. The names of the options are in lower case.
///
/// # Errors
/// When the format or an option does not exist.
pub(crate) fn as_insert(
    table: ObjectName,
    columns: Vec<Ident>,
    location: String,
    mut options: Vec<(String, CopyValue)>,
) -> Result<Change> {
    let format = options.iter().position(|(name, _)| name == "format").map(|at| options.remove(at));
    let format = format.map(|(_, value)| value.text().to_lowercase());
    let (format, function) = reader_for(format.as_deref(), &location)?;
    let mut args = vec![build::argument(build::text(location))];
    for (name, value) in options {
        args.push(read_option(name, value)?);
    }
    Ok(insert_from_file(table, columns, (format, function), args, false))
}

/// The INSERT of all rows that a table function returns for these arguments.
pub(super) fn insert_from_file(
    table: ObjectName,
    columns: Vec<Ident>,
    (format, function): (InputFormat, &str),
    args: Vec<FunctionArg>,
    is_import: bool,
) -> Change {
    let file = build::table(build::object_name(function), Some(args), None);
    let names = InsertColumns::Listed(columns.iter().map(normalize).collect());
    let (columns, query) = match (format == InputFormat::Json, columns.is_empty()) {
        (true, true) => (InsertColumns::ByName, build::select_all(file)),
        (true, false) => {
            (names, build::select_columns(columns.into_iter().map(Expr::Identifier), file))
        }
        (false, true) => (InsertColumns::All, build::select_all(file)),
        (false, false) => (names, build::select_all(file)),
    };
    let insert = Insert {
        columns,
        source: Some(Box::new(query)),
        on_conflict: None,
        is_copy: true,
        is_import,
    };
    Change::new(table, ChangeKind::Insert(insert))
}

/// The format and the table function for a FORMAT option, or else for the extension of a location.
pub(super) fn reader_for(
    format: Option<&str>,
    location: &str,
) -> Result<(InputFormat, &'static str)> {
    let find = |extension: &str| {
        let found = FORMATS.iter().find(|(.., reader)| reader.extensions().contains(&extension));
        found.map(|(format, function, _)| (*format, *function))
    };
    let Some(format) = format else {
        if let Some(key) = key_of(location) {
            return Err(Error::sql(format!("COPY ... FROM ${key} requires a format"))
                .hint("add an option such as (FORMAT csv)"));
        }
        let location = location.to_lowercase();
        let extension = Compression::strip_extension(&location).rsplit('.').next();
        return Ok(extension.and_then(find).unwrap_or((InputFormat::Csv, "read_csv")));
    };
    find(format).ok_or_else(|| {
        Error::sql(format!("COPY ... FROM cannot read the format `{format}`"))
            .with_code(ErrorCode::InvalidParameterValue)
            .hint("use FORMAT csv, json, parquet, arrow or xlsx")
    })
}

/// An option as a named argument. COPY also takes words and numbers for booleans.
pub(super) fn read_option(name: String, value: CopyValue) -> Result<FunctionArg> {
    let is_flag = OptionDoc::find(&name)?.value == "BOOL";
    let value = match (value.text().to_lowercase().as_str(), value) {
        ("true" | "on" | "1", _) if is_flag => build::boolean(true),
        ("false" | "off" | "0", _) if is_flag => build::boolean(false),
        (_, CopyValue::Omitted) => build::boolean(true),
        (_, CopyValue::Number(digits)) => build::number(digits),
        (_, CopyValue::Text(text)) => build::text(text),
    };
    Ok(named_argument(&name, value))
}

/// `name => value`
pub(super) fn named_argument(name: &str, value: Expr) -> FunctionArg {
    let arg = FunctionArgExpr::Expr(value);
    FunctionArg::Named { name: Ident::new(name), arg, operator: FunctionArgOperator::RightArrow }
}

/// The columns of the table that the fields of the file are assigned to, in order.
#[derive(Debug, Clone)]
pub struct CopiedColumns {
    pub columns: Vec<(Field, Option<LogicalType>)>,
}

impl CopiedColumns {
    /// Lets the reader tell a header from a first row by them.
    pub fn apply(&self, options: &mut ReadOptions) {
        let declare = |(field, logical_type): &(Field, Option<LogicalType>)| {
            let values = match logical_type {
                Some(LogicalType::Enum(labels)) => DeclaredValues::Enum(labels.clone()),
                Some(LogicalType::Json) => DeclaredValues::Json,
                Some(LogicalType::Uuid) => DeclaredValues::Uuid,
                _ => DeclaredValues::Type(viewed(field.data_type())),
            };
            DeclaredColumn { name: field.name().clone(), values }
        };
        if matches!(options.format.format, Some(InputFormat::Csv | InputFormat::Excel)) {
            options.format.csv.declared_columns = self.columns.iter().map(declare).collect();
        }
    }
}
