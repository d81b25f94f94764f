//! The tables and views of a session, for the catalog listings of both protocols.

use std::collections::BTreeMap;

use arrow::array::{AsArray, RecordBatch};
use arrow::datatypes::{DataType, Field};
use swath_engine::Session;

use super::error::Result;
use super::execution::Execution;

#[derive(Debug, Default)]
pub(super) struct Table {
    /// The statement that creates it, if it is a view.
    pub view_definition: Option<String>,
    pub columns: Vec<Field>,
}

/// A primary key or a unique one.
#[derive(Debug)]
pub(super) struct Key {
    pub schema: String,
    pub table: String,
    pub name: String,
    pub is_primary: bool,
    pub columns: Vec<String>,
}

/// The tables by schema and name. Listing their columns inspects files, so it is optional.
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
        tables.entry((schema, name)).or_default().view_definition = Some(sql);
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
    // The engine lists a view of another schema as `s.v` in `public`.
    let schemas = list_schemas(execution, session).await?;
    let relocate = |((schema, name), table): ((String, String), Table)| {
        let of_view = schemas.iter().find_map(|schema| {
            let name = name.strip_prefix(&schema.to_lowercase())?.strip_prefix('.')?;
            table.view_definition.is_some().then(|| (schema.clone(), name.to_string()))
        });
        (of_view.unwrap_or((schema, name)), table)
    };
    Ok(tables.into_iter().map(relocate).collect())
}

/// The keys of all tables. One without a name gets the one that PostgreSQL would give it.
pub(super) async fn list_keys(execution: &mut Execution, session: &Session) -> Result<Vec<Key>> {
    let sql = "SELECT schema_name, table_name, coalesce(constraint_name, ''), constraint_type, \
               to_json(constraint_column_names) FROM duckdb_constraints() \
               WHERE constraint_type IN ('PRIMARY KEY', 'UNIQUE')";
    let key = |[schema, table, name, kind, columns]: [String; 5]| {
        let columns: Vec<String> = serde_json::from_str(&columns).unwrap_or_default();
        let is_primary = kind != "UNIQUE";
        let name = match (name.is_empty(), is_primary) {
            (false, _) => name,
            (true, true) => format!("{table}_pkey"),
            (true, false) => format!("{table}_{}_key", columns.join("_")),
        };
        Key { schema, table, name, is_primary, columns }
    };
    Ok(string_rows(&execution.query(session, sql).await?)?.into_iter().map(key).collect())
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
