//! The tables and views of a session, for the catalog listings of both protocols.

use std::collections::BTreeMap;

use arrow::array::{AsArray, RecordBatch};
use arrow::datatypes::{DataType, Field};

use super::error::Result;
use super::execution::Execution;
use crate::Session;

#[derive(Debug, Default)]
pub(super) struct Table {
    /// The statement that creates it, if it is a view.
    pub view_definition: Option<String>,
    pub columns: Vec<Field>,
}

/// The tables of `public` by name. Listing their columns inspects files, so it is optional.
pub(super) async fn list(
    execution: &mut Execution,
    session: &Session,
    with_columns: bool,
) -> Result<BTreeMap<String, Table>> {
    let mut tables = list_all(execution, session, with_columns).await?;
    tables.retain(|(schema, _), _| schema == "public");
    Ok(tables.into_iter().map(|((_, name), table)| (name, table)).collect())
}

/// The tables by schema and name. A view of another schema is `s.v` in `public`.
pub(super) async fn list_all(
    execution: &mut Execution,
    session: &Session,
    with_columns: bool,
) -> Result<BTreeMap<(String, String), Table>> {
    let mut query = async |columns: &str, table: &str, order: &str| {
        let sql = format!(
            "SELECT table_schema, {columns} FROM information_schema.{table} \
             WHERE table_schema = 'public' \
             OR table_catalog = 'datafusion' AND table_schema <> 'information_schema' {order}"
        );
        execution.query(session, &sql).await
    };
    let mut tables = BTreeMap::new();
    for [schema, name] in string_rows(&query("table_name", "tables", "").await?)? {
        tables.insert((schema, name), Table::default());
    }
    for [schema, name, sql] in string_rows(&query("table_name, definition", "views", "").await?)? {
        // DataFusion also lists the tables in memory here, without a definition.
        if schema == "public" || !sql.is_empty() {
            tables.entry((schema, name)).or_default().view_definition = Some(sql);
        }
    }
    if with_columns {
        let columns = "table_name, column_name, data_type, is_nullable";
        let batches = query(columns, "columns", "ORDER BY ordinal_position").await?;
        for [schema, table, name, data_type, is_nullable] in string_rows(&batches)? {
            let data_type = data_type.parse().unwrap_or(DataType::Utf8);
            let column = Field::new(name, data_type, is_nullable != "NO");
            tables.entry((schema, table)).or_default().columns.push(column);
        }
    }
    Ok(tables)
}

/// The names of the schemas of a session.
pub(super) async fn list_schemas(
    execution: &mut Execution,
    session: &Session,
) -> Result<Vec<String>> {
    let sql =
        "SELECT schema_name FROM information_schema.schemata WHERE catalog_name = 'datafusion'";
    Ok(string_rows::<1>(&execution.query(session, sql).await?)?.into_iter().flatten().collect())
}

fn string_rows<const N: usize>(batches: &[RecordBatch]) -> Result<Vec<[String; N]>> {
    let mut rows = Vec::new();
    for batch in batches {
        let cast = |column| arrow::compute::cast(column, &DataType::Utf8);
        let columns = batch.columns().iter().map(|column| cast(column.as_ref()));
        let columns = columns.collect::<Result<Vec<_>, _>>()?;
        let value = |row, idx: usize| columns[idx].as_string::<i32>().value(row).to_string();
        rows.extend((0..batch.num_rows()).map(|row| std::array::from_fn(|idx| value(row, idx))));
    }
    Ok(rows)
}
