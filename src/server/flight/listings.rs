//! The results of the metadata calls: catalogs, schemas, tables and the server's capabilities.

use std::sync::Arc;

use arrow::array::{ArrayRef, Int32Array, RecordBatch, StringArray};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use arrow_flight::error::FlightError;
use arrow_flight::sql::metadata::SqlInfoDataBuilder;
use arrow_flight::sql::{
    CommandGetCatalogs, CommandGetDbSchemas, CommandGetPrimaryKeys, CommandGetSqlInfo,
    CommandGetTableTypes, CommandGetTables, SqlInfo, SqlSupportedTransaction,
};

use super::portable::portable_field;
use super::session::FlightSession;
use crate::error::{ClientError, Result, sqlstate};
use crate::tables;

/// The name of the database in the engine.
const CATALOG: &str = "datafusion";

const TABLE: &str = "TABLE";
const VIEW: &str = "VIEW";

pub(super) fn catalogs(command: CommandGetCatalogs) -> Result<RecordBatch> {
    let mut builder = command.into_builder();
    builder.append(CATALOG);
    builder.build().map_err(invalid)
}

pub(super) async fn schemas(
    command: CommandGetDbSchemas,
    session: &FlightSession,
) -> Result<RecordBatch> {
    let mut builder = command.into_builder();
    let (mut execution, _turn) = session.new_execution().await?;
    for name in tables::list_schemas(&mut execution, &session.client.session).await? {
        builder.append(CATALOG, name);
    }
    builder.build().map_err(invalid)
}

pub(super) fn table_types(command: CommandGetTableTypes) -> Result<RecordBatch> {
    let mut builder = command.into_builder();
    [TABLE, VIEW].into_iter().for_each(|kind| builder.append(kind));
    builder.build().map_err(invalid)
}

pub(super) async fn tables(
    command: CommandGetTables,
    session: &FlightSession,
) -> Result<RecordBatch> {
    let mut builder = command.into_builder();
    let (mut execution, _turn) = session.new_execution().await?;
    for ((schema_name, name), table) in
        tables::list_all(&mut execution, &session.client.session, builder.include_schema()).await?
    {
        let kind = if table.view_definition.is_some() { VIEW } else { TABLE };
        let schema = Schema::new(table.columns.iter().map(portable_field).collect::<Vec<_>>());
        builder.append(CATALOG, schema_name, name, kind, &schema).map_err(invalid)?;
    }
    builder.build().map_err(invalid)
}

pub(super) fn capabilities(
    command: CommandGetSqlInfo,
    session: &FlightSession,
) -> Result<RecordBatch> {
    let mut info = SqlInfoDataBuilder::new();
    info.append(SqlInfo::FlightSqlServerName, "swath");
    info.append(SqlInfo::FlightSqlServerVersion, env!("CARGO_PKG_VERSION"));
    info.append(SqlInfo::FlightSqlServerArrowVersion, arrow::ARROW_VERSION);
    info.append(SqlInfo::FlightSqlServerReadOnly, !session.client.may_write);
    info.append(SqlInfo::FlightSqlServerSql, true);
    info.append(SqlInfo::FlightSqlServerSubstrait, false);
    info.append(SqlInfo::FlightSqlServerTransaction, SqlSupportedTransaction::Transaction as i32);
    info.append(SqlInfo::FlightSqlServerCancel, true);
    info.append(SqlInfo::SqlIdentifierQuoteChar, "\"");
    command.into_builder(&info.build().map_err(invalid)?).build().map_err(invalid)
}

pub(super) async fn primary_keys(
    command: CommandGetPrimaryKeys,
    session: &FlightSession,
) -> Result<RecordBatch> {
    let (mut execution, _turn) = session.new_execution().await?;
    let mut keys = tables::list_keys(&mut execution, &session.client.session).await?;
    keys.retain(|key| {
        key.is_primary
            && key.table == command.table
            && command.db_schema.as_ref().is_none_or(|schema| *schema == key.schema)
            && command.catalog.as_deref().is_none_or(|catalog| catalog == CATALOG)
    });
    keys.sort_by(|left, right| left.schema.cmp(&right.schema));
    let rows = || keys.iter().flat_map(|key| (1..).zip(&key.columns).map(move |it| (key, it)));
    let strings = |values: Vec<&str>| Arc::new(StringArray::from(values)) as ArrayRef;
    let columns = vec![
        strings(rows().map(|_| CATALOG).collect()),
        strings(rows().map(|(key, _)| key.schema.as_str()).collect()),
        strings(rows().map(|(key, _)| key.table.as_str()).collect()),
        strings(rows().map(|(_, (_, column))| column.as_str()).collect()),
        strings(rows().map(|(key, _)| key.name.as_str()).collect()),
        Arc::new(Int32Array::from_iter_values(rows().map(|(_, (number, _))| number))),
    ];
    Ok(RecordBatch::try_new(primary_keys_schema(), columns)?)
}

pub(super) fn primary_keys_schema() -> SchemaRef {
    let names = ["catalog_name", "db_schema_name", "table_name", "column_name", "key_name"];
    let mut fields: Vec<Field> = names.into_iter().map(name_field).collect();
    fields.push(Field::new("key_sequence", DataType::Int32, false));
    Arc::new(Schema::new(fields))
}

/// No table has a foreign key.
pub(super) fn foreign_keys() -> RecordBatch {
    let names = ["catalog_name", "db_schema_name", "table_name", "column_name"];
    let side = |prefix: &'static str| names.map(|name| name_field(&format!("{prefix}_{name}")));
    let mut fields = [side("pk"), side("fk")].concat();
    fields.push(Field::new("key_sequence", DataType::Int32, false));
    fields.extend(["fk_key_name", "pk_key_name"].map(name_field));
    fields.extend(
        ["update_rule", "delete_rule"].map(|name| Field::new(name, DataType::UInt8, false)),
    );
    RecordBatch::new_empty(Arc::new(Schema::new(fields)))
}

fn name_field(name: &str) -> Field {
    let is_required = name.ends_with("table_name") || name.ends_with("column_name");
    Field::new(name, DataType::Utf8, !is_required)
}

pub(super) fn invalid(error: FlightError) -> ClientError {
    ClientError::new(sqlstate::INVALID_VALUE, error.to_string())
}
