//! The answers to the metadata calls: catalogs, schemas, tables and the server's capabilities.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::{DataType, Field, Schema};
use arrow_flight::error::FlightError;
use arrow_flight::sql::metadata::SqlInfoDataBuilder;
use arrow_flight::sql::{
    CommandGetCatalogs, CommandGetDbSchemas, CommandGetSqlInfo, CommandGetTableTypes,
    CommandGetTables, SqlInfo, SqlSupportedTransaction,
};

use super::portable::portable_field;
use super::session::FlightSession;
use crate::server::error::{ClientError, Result, sqlstate};
use crate::server::tables;

/// The names under which the engine finds a table.
const CATALOG: &str = "datafusion";
const SCHEMA: &str = "public";

const TABLE: &str = "TABLE";
const VIEW: &str = "VIEW";

pub(super) fn catalogs(command: CommandGetCatalogs) -> Result<RecordBatch> {
    let mut builder = command.into_builder();
    builder.append(CATALOG);
    builder.build().map_err(invalid)
}

pub(super) fn schemas(command: CommandGetDbSchemas) -> Result<RecordBatch> {
    let mut builder = command.into_builder();
    builder.append(CATALOG, SCHEMA);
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
    for (name, table) in
        tables::list(&mut execution, &session.client.session, builder.include_schema()).await?
    {
        let kind = if table.view_definition.is_some() { VIEW } else { TABLE };
        let schema = Schema::new(table.columns.iter().map(portable_field).collect::<Vec<_>>());
        builder.append(CATALOG, SCHEMA, name, kind, &schema).map_err(invalid)?;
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
    info.append(SqlInfo::FlightSqlServerTransaction, SqlSupportedTransaction::None as i32);
    info.append(SqlInfo::FlightSqlServerCancel, true);
    info.append(SqlInfo::SqlIdentifierQuoteChar, "\"");
    command.into_builder(&info.build().map_err(invalid)?).build().map_err(invalid)
}

/// No table has a primary key.
pub(super) fn primary_keys() -> RecordBatch {
    let names = ["catalog_name", "db_schema_name", "table_name", "column_name", "key_name"];
    let mut fields: Vec<Field> = names.into_iter().map(name_field).collect();
    fields.push(Field::new("key_sequence", DataType::Int32, false));
    RecordBatch::new_empty(Arc::new(Schema::new(fields)))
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
