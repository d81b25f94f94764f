//! `COPY table [(columns)] FROM 'file' (options)`, which is parsed as an INSERT.
//!
//! ```text
//! COPY t FROM 'a.csv' (HEADER, DELIMITER ';')
//!   INSERT INTO t SELECT * FROM read_csv('a.csv', header => true, delimiter => ';')
//! ```
//!
//! JSON keys are matched with columns by name, and the columns of other formats by position. Text is
//! read with the types of the table, so that no inferred type changes a value on its way.

use datafusion::arrow::datatypes::{Field, Schema};
use datafusion::sql::sqlparser::ast::{
    Expr, FunctionArg, FunctionArgExpr, FunctionArgOperator, Ident, Insert, ObjectName, Query,
    SelectItem, SetExpr, Statement, TableFactor, TableObject, Value,
};

use crate::common::error::{Error, ErrorCode, Result};
use crate::dataset::options::{OptionDoc, ReadOptions};
use crate::formats::compression::Compression;
use crate::formats::csv::sniff::declared::{DeclaredColumn, DeclaredValues};
use crate::formats::parquet::viewed;
use crate::formats::{FORMATS, InputFormat};
use crate::sql::ast::build;
use crate::sql::binder::identifiers::written_name;
use crate::sql::parser::location_parameters::key_of;
use crate::sql::parser::markers::BY_NAME;
use crate::sql::types::logical::{LogicalType, LogicalTypes};

/// The alias of the file, which marks an INSERT as a COPY.
const SOURCE: &str = "swath_copy_source";

/// The INSERT that a COPY FROM stands for. The names of the options are in lower case.
///
/// # Errors
/// When the format or an option does not exist.
pub(super) fn as_insert(
    table: ObjectName,
    columns: Vec<Ident>,
    location: String,
    mut options: Vec<(String, Value)>,
) -> Result<Statement> {
    let format = options.iter().position(|(name, _)| name == "format").map(|at| options.remove(at));
    let format = format.map(|(_, value)| value.into_string().unwrap_or_default().to_lowercase());
    let (format, function) = reader_for(format.as_deref(), &location)?;
    let mut args = vec![build::argument(build::text(location))];
    for (name, value) in options {
        args.push(read_option(name, value)?);
    }
    let alias = build::alias(Ident::new(SOURCE));
    let file = build::table(build::object_name(function), Some(args), Some(alias));
    let mut names: Vec<ObjectName> = columns.iter().cloned().map(ObjectName::from).collect();
    let mut items = vec![build::wildcard()];
    if format == InputFormat::Json && columns.is_empty() {
        names.push(build::object_name(BY_NAME));
    } else if format == InputFormat::Json {
        items = columns.into_iter().map(Expr::Identifier).map(SelectItem::UnnamedExpr).collect();
    }
    let source = Some(Box::new(build::select_from(items, file)));
    Ok(Statement::Insert(Insert { columns: names, source, ..build::insert(table) }))
}

/// The format and the table function for a FORMAT option, or else for the extension of a location.
fn reader_for(format: Option<&str>, location: &str) -> Result<(InputFormat, &'static str)> {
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
fn read_option(name: String, value: Value) -> Result<FunctionArg> {
    let is_flag = OptionDoc::find(&name)?.value == "BOOL";
    let value = match (value.to_string().trim_matches('\'').to_lowercase().as_str(), value) {
        ("true" | "on" | "1", _) if is_flag => build::boolean(true),
        ("false" | "off" | "0", _) if is_flag => build::boolean(false),
        (_, value) => Expr::Value(value.into()),
    };
    let (name, arg) = (Ident::new(name), FunctionArgExpr::Expr(value));
    Ok(FunctionArg::Named { name, arg, operator: FunctionArgOperator::RightArrow })
}

/// The target table and the listed columns of a statement, if it was written as a COPY FROM.
pub(crate) fn target_of(statement: &Statement) -> Option<(ObjectName, Vec<String>)> {
    let Statement::Insert(insert) = statement else { return None };
    let TableObject::TableName(table) = &insert.table else { return None };
    let columns = insert.columns.iter().map(written_name).filter(|name| name != BY_NAME);
    is_source(insert.source.as_ref()?).then(|| (table.clone(), columns.collect()))
}

/// Whether a query reads the file of a COPY FROM.
pub(crate) fn is_source(query: &Query) -> bool {
    let SetExpr::Select(select) = query.body.as_ref() else { return false };
    matches!(select.from.first().map(|from| &from.relation),
        Some(TableFactor::Table { alias: Some(alias), .. }) if alias.name.value == SOURCE)
}

/// Tells the header detection of a CSV file which columns it is read into.
pub(crate) fn declare_columns<'a>(
    options: &mut ReadOptions,
    columns: impl Iterator<Item = (&'a Field, Option<&'a LogicalType>)>,
) {
    let declare = |(field, logical_type): (&Field, Option<&LogicalType>)| {
        let values = match logical_type {
            Some(LogicalType::Enum(labels)) => DeclaredValues::Enum(labels.clone()),
            Some(LogicalType::Json) => DeclaredValues::Json,
            Some(LogicalType::Uuid) => DeclaredValues::Uuid,
            _ => DeclaredValues::Type(viewed(field.data_type())),
        };
        DeclaredColumn { name: field.name().clone(), values }
    };
    if options.format.format == Some(InputFormat::Csv) {
        options.format.csv.declared_columns = columns.map(declare).collect();
    }
}

/// Makes a file be read with the types of the listed columns of a table, or of all its columns.
pub(crate) fn use_table_types(
    options: &mut ReadOptions,
    table: &Schema,
    logical_types: &LogicalTypes,
    listed: &[String],
) {
    let all = || table.fields().iter().enumerate();
    let named = |name: &String| all().find(|(_, field)| field.name().eq_ignore_ascii_case(name));
    let columns: Vec<_> =
        if listed.is_empty() { all().collect() } else { listed.iter().map_while(named).collect() };
    let fields: Vec<&Field> = columns.iter().map(|&(_, field)| field.as_ref()).collect();
    let logical_types = columns.iter().map(|(idx, _)| logical_types.get(*idx)?.as_ref());
    declare_columns(options, fields.iter().copied().zip(logical_types.clone()));
    match options.format.format {
        Some(InputFormat::Csv | InputFormat::Excel) => {
            options.types_in_order = fields.iter().map(|field| viewed(field.data_type())).collect();
        }
        Some(InputFormat::Json) => {
            let scalars = fields.iter().filter(|field| !field.data_type().is_nested());
            let types =
                scalars.map(|field| (field.name().to_lowercase(), viewed(field.data_type())));
            options.types.extend(types);
            // A string keeps its quotes in a JSON column.
            let json = fields.iter().zip(logical_types);
            let json = json.filter(|(_, own)| *own == Some(&LogicalType::Json));
            let json = json.map(|(field, _)| (field.name().to_lowercase(), LogicalType::Json));
            options.logical_types.extend(json);
            options.allows_unused_types = true;
        }
        _ => {}
    }
}
