//! The statements and the names of files that EXPORT DATABASE makes. [`super::import`] reads them.
//!
//! ```text
//! schema.sql   CREATE TABLE sales.orders (...);
//! load.sql     COPY sales.orders FROM 'sales_orders' (FORMAT 'parquet');
//! sales_orders/
//! ```

use std::collections::HashSet;

use datafusion::arrow::datatypes::DataType;
use datafusion::sql::sqlparser::ast::{self, ArrayElemTypeDef, Expr, ObjectName, Query};
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::nested_types::list_item;

use crate::ast::build;
use crate::parser::grammar::parse_exported_copy;
use crate::parser::parse_with;
use crate::statement::Statement;
use crate::statement::copy::{CopyTo, CopyValue, ExportDatabase, WrittenOptions};

pub const SCHEMA_SCRIPT: &str = "schema.sql";
pub const LOAD_SCRIPT: &str = "load.sql";
/// Leaves room for a number, within the 255 bytes of a file name.
const NAME_CHARS_MAX: usize = 60;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExportFormat {
    Csv,
    Delta,
    Parquet,
}

impl ExportFormat {
    pub fn name(self) -> &'static str {
        match self {
            ExportFormat::Csv => "csv",
            ExportFormat::Delta => "delta",
            ExportFormat::Parquet => "parquet",
        }
    }

    /// The last FORMAT among some options.
    fn find(options: &[(String, CopyValue)]) -> Result<Option<Self>> {
        let Some((_, value)) = options.iter().rfind(|(name, _)| name == "format") else {
            return Ok(None);
        };
        let mut all = [ExportFormat::Csv, ExportFormat::Delta, ExportFormat::Parquet].into_iter();
        let found = all.find(|format| value.text().eq_ignore_ascii_case(format.name()));
        found.map(Some).ok_or_else(|| {
            Error::sql(format!("cannot export a database in the format `{}`", value.text()))
                .with_code(ErrorCode::InvalidParameterValue)
                .hint("use parquet, delta or csv")
        })
    }
}

impl ExportDatabase {
    /// The format that the statement names.
    ///
    /// # Errors
    /// When it is unknown, or an option could keep the import from reading all rows back.
    pub fn format(&self) -> Result<Option<ExportFormat>> {
        const OPTIONS: [&str; 4] = ["format", "compression", "compression_level", "row_group_size"];
        let mut names = self.options.values.iter().map(|(name, _)| name.as_str());
        let partitions = (!self.options.partition_by.is_empty()).then_some("partition_by");
        if let Some(name) = partitions.or_else(|| names.find(|name| !OPTIONS.contains(name))) {
            return Err(Error::sql(format!("EXPORT DATABASE does not take the option `{name}`"))
                .with_code(ErrorCode::InvalidParameterValue)
                .hint(format!("valid options: {}", OPTIONS.join(", ").to_uppercase())));
        }
        ExportFormat::find(&self.options.values)
    }

    /// The COPY that replaces one directory of the export.
    pub fn copy_to(&self, query: Query, directory: &str, format: ExportFormat) -> Statement {
        let mut values = self.options.values.clone();
        values.retain(|(name, _)| name != "format");
        values.push(("format".into(), CopyValue::Text(format.name().into())));
        values.push(("overwrite".into(), CopyValue::Omitted));
        let target = format!("{}/", self.locate(directory));
        let options = WrittenOptions { partition_by: Vec::new(), values };
        Statement::CopyTo(Box::new(CopyTo { query: Box::new(query), target, options }))
    }

    /// The location of an entry of the export.
    pub fn locate(&self, name: &str) -> String {
        format!("{}/{name}", self.target.trim_end_matches(std::path::is_separator))
    }
}

/// A column that is exported.
pub struct ExportedColumn {
    pub name: String,
    pub data_type: DataType,
    /// Whether the format lacks its type.
    pub is_text: bool,
}

/// `SELECT a, b::VARCHAR AS b FROM table`
pub fn select_columns(table: &ObjectName, columns: &[ExportedColumn]) -> Query {
    let items = columns.iter().map(|column| {
        let name = build::name(&column.name);
        let mut value = Expr::Identifier(name.clone());
        if column.is_text {
            value = build::cast(value, text_type(&column.data_type));
        }
        build::item(value, name)
    });
    build::select_from(items, build::table(table.clone(), None, None))
}

fn text_type(data_type: &DataType) -> ast::DataType {
    let Some(item) = list_item(data_type) else { return ast::DataType::Varchar(None) };
    let item = Box::new(text_type(item.data_type()));
    ast::DataType::Array(ArrayElemTypeDef::SquareBracket(item, None))
}

/// The query with `LIMIT 0`.
pub fn without_rows(mut query: Query) -> Query {
    let limit = Some(build::number(0));
    query.limit_clause =
        Some(ast::LimitClause::LimitOffset { limit, offset: None, limit_by: vec![] });
    query
}

/// The statement of `load.sql` for a table.
pub fn format_load(table: &str, directory: &str, format: ExportFormat) -> String {
    let header = if format == ExportFormat::Csv { ", HEADER true" } else { "" };
    format!("COPY {table} FROM '{directory}' (FORMAT '{}'{header})", format.name())
}

/// The directory and the format in a statement that [`format_load`] has made; `None` for another.
pub fn parse_load(sql: &str) -> Option<(String, ExportFormat)> {
    let copy = parse_with(sql, parse_exported_copy).ok()?;
    let format = ExportFormat::find(&copy.options).ok()??;
    let is_own = copy.location.starts_with(char::is_alphanumeric)
        && copy.location.chars().all(|letter| letter.is_alphanumeric() || letter == '_');
    is_own.then_some((copy.location, format))
}

/// A name for the directory of each table, which is also easy to type as the name of a table. Each
/// is distinct on any file system, and is not hidden.
pub fn name_directories(tables: &[String]) -> Vec<String> {
    let plain = Vec::from_iter(tables.iter().map(|table| {
        let name = table.to_lowercase().replace(|letter: char| !letter.is_alphanumeric(), "_");
        let name = String::from_iter(name.trim_start_matches('_').chars().take(NAME_CHARS_MAX));
        if name.is_empty() { "table".to_string() } else { name }
    }));
    // A table whose name needs no change keeps it.
    let mut order = Vec::from_iter(0..tables.len());
    order.sort_by_key(|position| plain[*position] != tables[*position]);
    let mut taken = HashSet::new();
    let mut names = plain.clone();
    for position in order {
        let mut number = 1;
        while !taken.insert(names[position].clone()) {
            number += 1;
            names[position] = format!("{}_{number}", plain[position]);
        }
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directories_are_distinct_and_read_back() {
        let tables = ["Orders", "orders", "_migrations", "../a b", "%", "größe"].map(String::from);
        let names = name_directories(&tables);
        assert_eq!(names, ["orders_2", "orders", "migrations", "a_b", "table", "größe"]);
        for name in names {
            let sql = format_load("t", &name, ExportFormat::Delta);
            assert_eq!(parse_load(&sql), Some((name, ExportFormat::Delta)));
        }
        assert_eq!(parse_load("COPY t FROM '../t' (FORMAT 'parquet')"), None);
    }
}
