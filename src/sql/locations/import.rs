//! The scripts that `EXPORT DATABASE` writes here or in DuckDB, as `IMPORT DATABASE` reads them.
//!
//! ```text
//! COPY t FROM 'old/place/t.csv' (FORMAT 'csv', delimiter ',', header 1)
//!   INSERT INTO t SELECT * FROM read_csv('directory/t.csv', delim => ',', header => true, ...)
//! ```
//!
//! Invariant: nothing about a data file is detected. The rules for the files of other programs would
//! skip a row that looks like a footer, and read the string `\N` as NULL.

use std::collections::{BTreeMap, HashMap};

use datafusion::sql::sqlparser::ast::{
    ColumnDef, DataType, Expr, FunctionArg, Ident, ObjectName, Query,
};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::tokenizer::Tokenizer;
use swath_common::error::{Error, ErrorCode, Result};
use swath_dataset::options::OptionDoc;
use swath_formats::InputFormat;

use super::copy_from::{insert_from_file, named_argument, read_option, reader_for};
use super::sources::stem;
use crate::ast::build;
use crate::binder::identifiers::view_key;
use crate::parser::dialect::SwathDialect;
use crate::parser::grammar::parse_exported_copy;
use crate::parser::{parse, parse_with, split_statements};
use crate::statement::Statement;
use crate::statement::copy::CopyValue;
use crate::statement::create::{CreateTable, is_generated};
use crate::statement::table_names::location_name;

/// How DuckDB writes a CSV file unless an option says otherwise.
const CSV_DEFAULTS: [(&str, &str); 6] = [
    ("comment", ""),
    ("delim", ","),
    ("encoding", "utf-8"),
    ("escape", "\""),
    ("new_line", r"\n"),
    ("quote", "\""),
];

/// The options that keep DuckDB from reading an empty string as NULL. DuckDB writes such a string in
/// quotes, so it is never NULL here.
const IMPLIED_OPTIONS: [&str; 2] = ["allow_quoted_nulls", "force_not_null"];

/// A statement of `load.sql`, as it is written.
pub(crate) struct ExportedCopy {
    pub(crate) table: ObjectName,
    pub(crate) columns: Vec<Ident>,
    pub(crate) location: String,
    pub(crate) options: Vec<(String, CopyValue)>,
}

impl ExportedCopy {
    fn file_name(&self) -> &str {
        self.location.rsplit(['/', '\\']).next().unwrap_or_default()
    }
}

/// The tables that `schema.sql` creates.
#[derive(Default)]
pub struct ExportedTables {
    /// The columns in the data file, by the key of the table.
    columns: HashMap<String, Vec<ColumnDef>>,
}

impl ExportedTables {
    pub fn add(&mut self, table: &CreateTable) {
        let stored = table.columns.iter().filter(|column| !is_generated(column));
        self.columns.insert(view_key(&table.name), stored.cloned().collect());
    }

    /// The INSERT for a statement of `load.sql`. It reads the file of the same name in `directory`.
    ///
    /// # Errors
    /// When it is not a COPY into one of these tables, or its file cannot be read exactly.
    pub fn parse_load(&self, sql: &str, directory: &str) -> Result<Statement> {
        let copy = parse_with(sql, parse_exported_copy)?;
        let (reader, args) = self.find_reader(&copy, directory)?;
        let insert = insert_from_file(copy.table, copy.columns, reader, args, true);
        let mut statement = Statement::Change(Box::new(insert));
        build::make_printable(&mut statement);
        Ok(statement)
    }

    /// The rows of an exported file with the types of its table.
    fn select_typed(&self, copy: &ExportedCopy, directory: &str) -> Option<Query> {
        let ((format, function), mut args) = self.find_reader(copy, directory).ok()?;
        let columns = self.columns.get(&view_key(&copy.table))?;
        let needs_cast = |it: &ColumnDef| format == InputFormat::Csv || !is_kept(&it.data_type);
        if !columns.iter().any(needs_cast) {
            let location = format!("{directory}/{}", copy.file_name());
            return Some(build::select_table(location_name(location)));
        }
        if format == InputFormat::Csv {
            args.push(named_argument("all_varchar", build::boolean(true)));
        }
        let names = columns.iter().map(|column| build::name(&column.name.value));
        let alias = build::alias_with_columns(build::name("exported"), names.clone());
        let items = columns.iter().zip(names).map(|(column, name)| {
            let value = Expr::Identifier(name.clone());
            build::item(build::cast(value, column.data_type.clone()), name)
        });
        let file = build::table(build::object_name(function), Some(args), Some(alias));
        Some(build::select_from(items, file))
    }

    /// The format and the function that read an exported file, and its arguments.
    fn find_reader(
        &self,
        copy: &ExportedCopy,
        directory: &str,
    ) -> Result<((InputFormat, &'static str), Vec<FunctionArg>)> {
        let ExportedCopy { table, columns, location, options } = copy;
        let mut options = options.clone();
        let Some(stored_count) = self.columns.get(&view_key(table)).map(Vec::len) else {
            return Err(Error::sql(format!("schema.sql does not create the table {table}"))
                .with_code(ErrorCode::UndefinedTable));
        };
        let column_count = if columns.is_empty() { stored_count } else { columns.len() };
        let written = options.extract_if(.., |(name, _)| name == "format").last();
        let written = written.map(|(_, value)| value.text().to_lowercase());
        let is_delta = written.as_deref() == Some("delta");
        let (format, function) = if is_delta {
            (InputFormat::Parquet, "delta_scan")
        } else {
            reader_for(written.as_deref(), location)?
        };
        let file_name = copy.file_name();
        let mut args = vec![build::argument(build::text(format!("{directory}/{file_name}")))];
        if !is_delta {
            args.push(named_argument("hive_partitioning", build::boolean(false)));
        }
        match format {
            InputFormat::Csv => args.extend(csv_arguments(options, column_count)?),
            // Its options say only how the file was written.
            InputFormat::Parquet => {}
            _ => return Err(unsupported_export(&format!("in the format {format}"))),
        }
        Ok(((format, function), args))
    }
}

/// A query for each table of an export, under both its lower-case name and that of its file. It
/// restores the types that the file lacks, such as enums. What cannot be parsed is left out.
pub fn find_exported_views(schema: &str, load: &str, directory: &str) -> BTreeMap<String, Query> {
    let mut tables = ExportedTables::default();
    for statement in split_statements(schema).into_iter().filter_map(|sql| parse(sql).ok()?.pop()) {
        if let Statement::CreateTable(table) = statement {
            tables.add(&table);
        }
    }
    let mut views = BTreeMap::new();
    for sql in split_statements(load) {
        let Ok(copy) = parse_with(sql, parse_exported_copy) else { continue };
        let Some(query) = tables.select_typed(&copy, directory) else { continue };
        if copy.table.0.len() == 1 {
            views.entry(view_key(&copy.table)).or_insert_with(|| query.clone());
        }
        views.insert(stem(copy.file_name()), query);
    }
    views
}

/// Whether Parquet and Delta store a type as it is.
fn is_kept(data_type: &DataType) -> bool {
    const KEPT: &str = "BIGINT BLOB BOOLEAN DATE DECIMAL DOUBLE FLOAT INTEGER SMALLINT TIMESTAMP \
        TIMESTAMPTZ TINYINT VARCHAR";
    let name = data_type.to_string();
    let name = name.split_once('(').map_or(name.as_str(), |(name, _)| name);
    KEPT.split(' ').any(|kept| kept == name)
}

fn csv_arguments(
    written: Vec<(String, CopyValue)>,
    column_count: usize,
) -> Result<Vec<FunctionArg>> {
    let defaults = CSV_DEFAULTS.map(|(name, text)| (name, CopyValue::Text(text.to_string())));
    let mut options = BTreeMap::from(defaults);
    for (name, value) in written {
        if !IMPLIED_OPTIONS.contains(&name.as_str()) {
            options.insert(OptionDoc::find(&name)?.name, value);
        }
    }
    // The reader would take an empty field for NULL too, and also this string in quotes.
    if options.remove("nullstr").is_some_and(|value| !value.text().is_empty()) {
        return Err(unsupported_export("with the option `nullstr`"));
    }
    // Only without a delimiter is every blank line a row.
    if column_count == 1 {
        options.insert("delim", CopyValue::Text(String::new()));
    }
    let mut args = vec![
        named_argument("nullstr", build::array([])),
        named_argument("skip", build::number(0)),
        named_argument("skip_footer", build::number(0)),
    ];
    for (name, value) in options {
        args.push(read_option(name.to_string(), value)?);
    }
    Ok(args)
}

fn unsupported_export(what: &str) -> Error {
    Error::unsupported(format!("an export {what}"))
        .hint("export the database again in DuckDB: EXPORT DATABASE 'exported' (FORMAT parquet)")
}

/// `SELECT content FROM read_text(location)`
pub fn select_script(location: &str) -> Query {
    let args = vec![build::argument(build::text(location))];
    let file = build::table(build::object_name("read_text"), Some(args), None);
    build::select_columns([build::identifier("content")], file)
}

/// The statements of a script, each with the number of its first line.
///
/// # Errors
/// When a quote or a comment is not closed.
pub fn split_script(text: &str) -> Result<Vec<(u64, &str)>> {
    // `split_statements` would find no statement in such a text.
    if let Err(error) = Tokenizer::new(&SwathDialect::default(), text).tokenize() {
        return Err(Error::sql(error.to_string()).with_code(ErrorCode::SyntaxError));
    }
    let mut statements = Vec::new();
    let mut line = 1;
    let mut previous_start = 0;
    for sql in split_statements(text) {
        let start = sql.as_ptr().addr() - text.as_ptr().addr();
        line += text[previous_start..start].matches('\n').count() as u64;
        previous_start = start;
        statements.push((line, sql));
    }
    Ok(statements)
}

/// The name of the type that a statement creates, if it has a schema. No type has one in swath.
pub fn find_qualified_type(sql: &str) -> Option<ObjectName> {
    let name = parse_with(sql, |parser| {
        parser.expect_keywords(&[Keyword::CREATE, Keyword::TYPE])?;
        parser.parse_object_name(false)
    });
    name.ok().filter(|name| name.0.len() > 1)
}
