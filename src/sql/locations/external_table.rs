//! `CREATE EXTERNAL TABLE`, in the syntax of DataFusion and Hive, lowered to a view over a table
//! function.
//!
//! ```text
//! CREATE EXTERNAL TABLE t (a INT) STORED AS CSV LOCATION 'd' OPTIONS (delim ';')
//!   ->  CREATE VIEW t AS SELECT a FROM read_csv(['d'], types => {'a': 'INT'}, delim => ';')
//! ```

use datafusion::sql::sqlparser::ast::{
    ColumnDef, DictionaryField, Expr, FunctionArg, FunctionArgExpr, FunctionArgOperator, Ident,
    ObjectName, SelectItem, Value,
};
use swath_common::error::{Error, ErrorCode, Result};
use swath_dataset::options::{OptionDoc, OptionValue};
use swath_formats::FORMATS;

use crate::ast::build;
use crate::statement::create::{CreateView, IfExists};

#[derive(Debug, Clone, PartialEq)]
pub struct ExternalTable {
    pub name: ObjectName,
    pub if_exists: IfExists,
    pub is_temporary: bool,
    /// Empty if they are inferred.
    pub columns: Vec<ColumnDef>,
    pub file_type: String,
    pub locations: Vec<String>,
    pub options: Vec<(String, Value)>,
}

/// The view that reads what the table describes.
///
/// # Errors
/// When its file type or one of its options does not exist.
pub fn as_view(table: &ExternalTable) -> Result<CreateView> {
    let file_type = match table.file_type.to_uppercase().as_str() {
        "TSV" => "CSV",
        "NDJSON" => "JSON",
        _ => &table.file_type,
    };
    let known = FORMATS.map(|(_, function, format)| (format.name().to_uppercase(), function));
    let Some(&(_, function)) = known.iter().find(|(name, _)| name.eq_ignore_ascii_case(file_type))
    else {
        return Err(Error::sql(format!("unknown file type `{}`", table.file_type))
            .with_code(ErrorCode::UndefinedObject)
            .hint(format!("valid file types: {}", known.map(|(name, _)| name).join(", "))));
    };
    let source = build::table(Ident::new(function).into(), Some(arguments(table, function)?), None);
    let item = |column: &ColumnDef| {
        let expr = Expr::Identifier(column.name.clone());
        match function {
            "read_csv" => SelectItem::UnnamedExpr(expr),
            // Other formats have their own types: the cast fails where a value does not fit.
            _ => build::item(build::cast(expr, column.data_type.clone()), column.name.clone()),
        }
    };
    let query = match table.columns.is_empty() {
        true => Box::new(build::select_all(source)),
        false => Box::new(build::select_from(table.columns.iter().map(item), source)),
    };
    let ExternalTable { if_exists, is_temporary, .. } = *table;
    let (name, is_materialized, columns) = (table.name.clone(), false, Vec::new());
    let mut view = CreateView { name, if_exists, is_temporary, is_materialized, columns, query };
    build::make_printable(&mut view);
    Ok(view)
}

/// The arguments of the table function: the locations, the options, and the declared columns.
fn arguments(table: &ExternalTable, function: &str) -> Result<Vec<FunctionArg>> {
    let options = table.options.iter().map(|(key, value)| option(key, value));
    let mut options = options.collect::<Result<Vec<_>>>()?;
    let names = || table.columns.iter().map(|column| column.name.value.clone());
    let is_headless =
        options.iter().any(|option| matches!(option, ("header", OptionValue::Flag(false))));
    if !table.columns.is_empty() && is_headless {
        options.push(("names", OptionValue::List(names().collect())));
    }
    if !table.columns.is_empty() && function == "read_csv" {
        let types = table.columns.iter().map(|column| column.data_type.to_string());
        options.push(("types", OptionValue::Map(names().zip(types).collect())));
    }
    let locations = literal(OptionValue::List(table.locations.clone()));
    let named = options.into_iter().map(|(name, value)| FunctionArg::Named {
        name: Ident::new(name),
        arg: FunctionArgExpr::Expr(literal(value)),
        operator: FunctionArgOperator::RightArrow,
    });
    Ok([FunctionArg::Unnamed(FunctionArgExpr::Expr(locations))].into_iter().chain(named).collect())
}

/// One option as an argument of a table function; `format.has_header` is `header`.
fn option(key: &str, value: &Value) -> Result<(&'static str, OptionValue)> {
    let lower = key.to_lowercase();
    let name = lower.rsplit('.').next().unwrap_or(&lower);
    let name = match name {
        "has_header" => "header",
        "null_value" | "null_regex" => "nullstr",
        "date_format" => "dateformat",
        "timestamp_format" => "timestampformat",
        name => name,
    };
    let doc = OptionDoc::find(name)?;
    let text = match value {
        Value::DoubleQuotedString(text) => text.clone(),
        other => build::text_of(other).map_or_else(|| other.to_string(), str::to_string),
    };
    Ok((doc.name, OptionValue::parse(doc, &text)?))
}

fn literal(value: OptionValue) -> Expr {
    match value {
        OptionValue::Text(text) => build::text(text),
        OptionValue::Number(number) => build::number(number),
        OptionValue::Flag(flag) => Expr::Value(Value::Boolean(flag).into()),
        OptionValue::List(items) => build::array(items.into_iter().map(build::text)),
        OptionValue::Map(pairs) => {
            let fields = pairs.into_iter().map(|(name, value)| DictionaryField {
                key: build::name(name),
                value: Box::new(build::text(value)),
            });
            Expr::Dictionary(fields.collect())
        }
        OptionValue::Null => Expr::Value(Value::Null.into()),
    }
}
