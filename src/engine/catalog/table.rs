//! The definition of a catalog table: its columns as SQL, and the types that Parquet can hold.
//!
//! A type is written by its SQL name if that means exactly the same type, and otherwise by its
//! Arrow name, as in `ARROW('Timestamp(ms)')`. In this format, a TIME or a TIMESTAMPTZ without a
//! precision has nanoseconds.

use std::collections::HashSet;
use std::sync::{Arc, LazyLock, OnceLock};

use datafusion::arrow::datatypes::{DataType, Field, FieldRef, IntervalUnit, Schema, SchemaRef};
use datafusion::common::TableReference;
use datafusion::execution::session_state::{SessionState, SessionStateBuilder};
use datafusion::prelude::SessionConfig;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::notes::Notes;
use swath_common::sql_type::sql_type_name;
use swath_common::units::quote_literal;
use swath_formats::parquet::viewed;
use swath_sql::ast::DataType as SqlType;
use swath_sql::binder::identifiers::written_name;
use swath_sql::statement::create::CreateTable;
use swath_sql::statement::declarations::Declarations;
use swath_sql::statement::table_names::quote_name;
use swath_sql::types::logical::{LogicalType, LogicalTypes};
use swath_sql::types::type_names::{self, SqlTypePlanner, UTC};
use swath_storage::catalog::listed_data_files;

const ARROW_TYPE: &str = "ARROW";
/// Begins a comment after the definition that has a part of the load record.
const LOADED_LINE: &str = "-- loaded: ";

/// One version of a table.
#[derive(Debug)]
pub(crate) struct StoredTable {
    /// With its schema, unless that is the default one.
    pub(crate) name: String,
    pub(super) is_qualified: bool,
    /// The text of its file without the list of data files.
    pub(crate) definition: String,
    columns: Vec<(String, SqlType)>,
    pub(crate) declared: Declarations,
    /// In the order of their rows.
    pub(crate) files: Vec<String>,
    schema: OnceLock<Result<SchemaRef>>,
}

impl StoredTable {
    pub(super) fn new(table: &CreateTable, text: &str) -> Result<Self> {
        if table.query.is_some() || table.columns.is_empty() {
            return Err(Error::data("expected a list of columns and no query"));
        }
        let (definition, files) = listed_data_files(text)
            .map_err(|name| Error::data(format!("`{name}` is not the name of a data file")))?;
        let name = written_name(&table.name);
        let is_qualified = table.name.0.len() == 2;
        Ok(StoredTable {
            name,
            is_qualified,
            definition,
            declared: Declarations::from_sql(table, &Notes::default())?,
            columns: table
                .columns
                .iter()
                .map(|it| (it.name.value.clone(), it.data_type.clone()))
                .collect(),
            files,
            schema: OnceLock::new(),
        })
    }

    /// The columns as they are stored. They are not nullable where the definition says NOT NULL.
    pub(crate) fn schema(&self) -> Result<SchemaRef> {
        let field = |(name, sql_type): &(String, SqlType)| -> Result<Field> {
            let data_type = match type_names::argument_of(sql_type, ARROW_TYPE) {
                Some(arrow) => arrow.parse().ok().as_ref().and_then(stored_type),
                None => plan_type(sql_type.clone()),
            };
            let unknown = || Error::data(format!("column `{name}` has an unsupported type"));
            Ok(Field::new(name, data_type.ok_or_else(unknown)?, true))
        };
        let parse = || {
            let fields = self.columns.iter().map(field).collect::<Result<Vec<_>>>()?;
            check_names(&fields)?;
            Ok(Arc::new(self.declared.with_nullability(&Schema::new(fields))))
        };
        self.schema.get_or_init(parse).clone()
    }

    pub(crate) fn logical_types(&self) -> LogicalTypes {
        self.columns.iter().map(|(_, sql_type)| LogicalType::from_sql(sql_type)).collect()
    }

    /// Whether the definitions are equal apart from their load records.
    pub(super) fn is_defined_as(&self, other: &StoredTable) -> bool {
        let [one, other] = [self, other].map(|it| it.definition.trim_end().lines());
        let is_kept = |line: &&str| !line.starts_with(LOADED_LINE);
        one.filter(is_kept).eq(other.filter(is_kept))
    }

    /// The parts of the record of the files that COPY INTO has loaded.
    pub(crate) fn load_record(&self) -> HashSet<String> {
        let lines = self.definition.lines().rev().map(str::trim);
        let comments = lines.take_while(|line| line.is_empty() || line.starts_with("--"));
        comments.filter_map(|line| line.strip_prefix(LOADED_LINE)).map(String::from).collect()
    }
}

/// A definition with more parts of the load record.
pub(crate) fn with_load_record<'a>(
    definition: &str,
    parts: impl IntoIterator<Item = &'a String>,
) -> String {
    let mut lines: Vec<String> =
        parts.into_iter().map(|part| format!("\n{LOADED_LINE}{part}")).collect();
    lines.sort();
    format!("{}{}", definition.trim_end(), lines.concat())
}

/// The schema in which rows of this one are stored.
pub(crate) fn stored_schema(schema: &Schema, declared: &Declarations) -> Result<SchemaRef> {
    let field = |field: &FieldRef| -> Result<Field> {
        let data_type = stored_type(field.data_type()).ok_or_else(|| unsupported_type(field))?;
        Ok(Field::new(field.name(), data_type, true))
    };
    let fields = schema.fields().iter().map(field).collect::<Result<Vec<_>>>()?;
    check_names(&fields)?;
    Ok(Arc::new(declared.with_nullability(&Schema::new(fields))))
}

/// The CREATE TABLE statement for a stored schema.
pub(super) fn format_table(
    name: &TableReference,
    schema: &Schema,
    types: &[Option<LogicalType>],
    declared: &Declarations,
) -> Result<String> {
    let column = |(idx, field): (usize, &FieldRef)| -> Result<String> {
        let logical = types
            .get(idx)
            .and_then(Option::as_ref)
            .map(|logical_type| logical_type.sql_name(field.data_type()));
        let data_type = logical
            .and_then(|name| to_exact_name(name, field.data_type()))
            .or_else(|| format_type(field.data_type()))
            .ok_or_else(|| unsupported_type(field))?;
        Ok(format!("{} {data_type}", quote_name(field.name())))
    };
    let columns = schema.fields().iter().enumerate().map(column).collect::<Result<Vec<_>>>()?;
    let parts: Vec<String> = name.to_vec().iter().map(|part| quote_name(part)).collect();
    let items = declared.format_items(columns, schema).join(",\n    ");
    Ok(format!("CREATE TABLE {} (\n    {items}\n){};", parts.join("."), declared.format_options()))
}

fn check_names(fields: &[Field]) -> Result<()> {
    let mut seen = HashSet::new();
    match fields.iter().find(|field| !seen.insert(field.name().to_lowercase())) {
        Some(field) => Err(Error::sql(format!("column `{}` is specified twice", field.name()))
            .with_code(ErrorCode::DuplicateObject)
            .hint("the column names of a catalog table must differ by more than case")),
        None => Ok(()),
    }
}

/// The same SQL type in the representation that scans produce, if Parquet can hold it.
fn stored_type(data_type: &DataType) -> Option<DataType> {
    let named = |name: &str, field: &FieldRef, is_nullable: bool| {
        Some(Arc::new(Field::new(name, stored_type(field.data_type())?, is_nullable)))
    };
    let item = |field: &FieldRef| named(Field::LIST_FIELD_DEFAULT_NAME, field, true);
    Some(match data_type {
        DataType::Union(..) => return None,
        DataType::Interval(_) => DataType::Interval(IntervalUnit::MonthDayNano),
        DataType::Struct(fields) if fields.is_empty() => return None,
        DataType::Null => DataType::Int32,
        DataType::Timestamp(unit, Some(_)) => DataType::Timestamp(*unit, Some(UTC.into())),
        DataType::Dictionary(_, values) => stored_type(values)?,
        DataType::RunEndEncoded(_, values) => stored_type(values.data_type())?,
        DataType::List(field) | DataType::ListView(field) => DataType::List(item(field)?),
        DataType::LargeList(field) | DataType::LargeListView(field) => {
            DataType::LargeList(item(field)?)
        }
        DataType::FixedSizeList(field, len) => DataType::FixedSizeList(item(field)?, *len),
        DataType::Struct(fields) => {
            let fields = fields.iter().map(|field| named(field.name(), field, true));
            DataType::Struct(fields.collect::<Option<Vec<_>>>()?.into())
        }
        DataType::Map(entries, is_sorted) => {
            let DataType::Struct(pair) = entries.data_type() else { return None };
            let pair =
                vec![named("key", pair.first()?, false)?, named("value", pair.get(1)?, true)?];
            DataType::Map(Arc::new(Field::new_struct("entries", pair, false)), *is_sorted)
        }
        scalar => viewed(scalar),
    })
}

fn format_type(data_type: &DataType) -> Option<String> {
    if let Some(sql) = to_exact_name(sql_type_name(data_type), data_type) {
        return Some(sql);
    }
    let arrow = data_type.to_string();
    let is_exact = arrow.parse::<DataType>().is_ok_and(|parsed| parsed == *data_type);
    is_exact.then(|| format!("{ARROW_TYPE}({})", quote_literal(&arrow)))
}

/// The settings of a session must not change what a stored type means.
static PLANNER: LazyLock<SessionState> = LazyLock::new(|| {
    let mut config = SessionConfig::new();
    config.options_mut().execution.time_zone = Some(UTC.to_string());
    let builder = SessionStateBuilder::new().with_config(config);
    builder.with_type_planner(Arc::new(SqlTypePlanner)).build()
});

fn plan_type(mut sql_type: SqlType) -> Option<DataType> {
    type_names::set_open_precisions(&mut sql_type, 9);
    stored_type(&type_names::plan_type(sql_type, &PLANNER).ok()?)
}

/// The SQL name of a type as this format needs it, if that means exactly the same type.
fn to_exact_name(mut name: String, data_type: &DataType) -> Option<String> {
    let parse = |name: &str| type_names::parse_sql_type(name, &PLANNER, |_| {});
    let mut sql_type = parse(&name)?;
    if type_names::has_open_precision(&sql_type) {
        type_names::set_open_precisions(&mut sql_type, 6);
        name = sql_type.to_string();
        sql_type = parse(&name)?;
    }
    (plan_type(sql_type).as_ref() == Some(data_type)).then_some(name)
}

fn unsupported_type(field: &Field) -> Error {
    let (name, data_type) = (field.name(), sql_type_name(field.data_type()));
    Error::sql(format!("cannot store column `{name}` of type {data_type} in a catalog"))
        .with_code(ErrorCode::FeatureNotSupported)
        .hint("cast it to VARCHAR, or keep the table in memory with CREATE TEMP TABLE")
}
