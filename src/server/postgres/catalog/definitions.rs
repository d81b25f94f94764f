//! The system tables, views and functions by name, and their dependencies.
//!
//! datafusion-pg-catalog supplies the columns of PostgreSQL's tables, and the rows of those that
//! describe built-in types. A table that `definitions.sql` does not define is empty.
//!
//! Nothing else of that crate is used: its parser replaces some subqueries by NULL, and its type
//! mapping is not the one that results are sent with.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use arrow::array::{AsArray, RecordBatch};
use arrow::datatypes::{DataType, Field, Int32Type, Schema};
use datafusion::catalog::{CatalogProviderList, MemoryCatalogProviderList};
use datafusion::error::Result;
use datafusion_pg_catalog::pg_catalog::context::EmptyContextProvider;
use datafusion_pg_catalog::pg_catalog::{
    ArrowTable, PG_CATALOG_TABLES, PgCatalogSchemaProvider, PgCatalogStaticTables,
};

use super::activity::BACKENDS;
use super::functions::PROVIDED;
use super::user_tables::{COLUMNS, DEFAULTS, KEYS, RELATIONS, SCHEMAS, SETTINGS};

pub(super) enum Definition {
    /// The statements that create a view or a macro.
    Sql(String),
    Table(RecordBatch),
    /// A table or function that the connection registers, and what it depends on.
    Provided(&'static str),
}

/// The tables that list keys, each with the name of an empty one that has its columns.
pub(super) const KEY_TABLES: [(&str, &str); 2] =
    [("pg_constraint", "server_no_constraints"), ("pg_index", "server_no_indexes")];

/// The metadata key with which the library marks `oid` columns.
const OID_METADATA: &str = "pg.oid_alias";

static LIBRARY: LazyLock<Arc<PgCatalogStaticTables>> = LazyLock::new(|| {
    Arc::new(PgCatalogStaticTables::try_new().expect("the embedded tables are valid"))
});

pub(super) static DEFINITIONS: LazyLock<BTreeMap<&'static str, Definition>> = LazyLock::new(|| {
    let mut definitions = library_tables().expect("the embedded tables are valid");
    let tables =
        [(SCHEMAS, ""), (RELATIONS, SCHEMAS), (COLUMNS, RELATIONS), (SETTINGS, ""), (BACKENDS, "")];
    let provided = tables.into_iter().chain([(KEYS, RELATIONS), (DEFAULTS.0, "")]).chain(PROVIDED);
    definitions.extend(provided.map(|(name, needs)| (name, Definition::Provided(needs))));
    let script = concat!(include_str!("definitions.sql"), include_str!("information_schema.sql"));
    for statement in script.split_inclusive(";\n") {
        let Some(start) = statement.find("CREATE OR REPLACE TEMP ") else { continue };
        let Some(name) = words(&statement[start..]).nth(5) else { continue };
        match definitions.get_mut(name) {
            Some(Definition::Sql(overloads)) => overloads.push_str(statement),
            _ => drop(definitions.insert(name, Definition::Sql(statement[start..].to_string()))),
        }
    }
    definitions
});

/// The definitions that a text names, each after those that it depends on.
pub(super) fn needed_by(sql: &str) -> Vec<&'static str> {
    fn add(sql: &str, seen: &mut Vec<&'static str>, needed: &mut Vec<&'static str>) {
        for word in words(&sql.to_lowercase()) {
            let Some((name, definition)) = DEFINITIONS.get_key_value(word) else { continue };
            if !seen.contains(name) {
                seen.push(name);
                match definition {
                    Definition::Sql(sql) => add(sql, seen, needed),
                    Definition::Provided(needs) => add(needs, seen, needed),
                    Definition::Table(_) => {}
                }
                needed.push(name);
            }
        }
    }
    let mut needed = Vec::new();
    add(sql, &mut Vec::new(), &mut needed);
    needed
}

pub(super) fn is_empty_table(name: &str) -> bool {
    matches!(DEFINITIONS.get(name), Some(Definition::Table(batch)) if batch.num_rows() == 0)
}

/// The OID that PostgreSQL gives one of its own tables, which the row type of the table records.
pub(super) fn system_table_oid(name: &str) -> Option<u32> {
    LIBRARY
        .pg_type
        .data()
        .iter()
        .find_map(|batch| {
            let mut names = batch.column_by_name("typname")?.as_string_opt::<i32>()?.iter();
            let row = names.position(|known| known == Some(name))?;
            batch
                .column_by_name("typrelid")?
                .as_primitive_opt::<Int32Type>()?
                .value(row)
                .try_into()
                .ok()
        })
        .filter(|oid| *oid != 0)
}

pub(super) fn words(sql: &str) -> impl Iterator<Item = &str> {
    sql.split(|c: char| !c.is_alphanumeric() && c != '_').filter(|word| !word.is_empty())
}

fn library_tables() -> Result<BTreeMap<&'static str, Definition>> {
    let no_tables: Arc<dyn CatalogProviderList> = Arc::new(MemoryCatalogProviderList::new());
    let provider =
        PgCatalogSchemaProvider::try_new(no_tables, Arc::clone(&LIBRARY), EmptyContextProvider)?;
    let mut tables = BTreeMap::new();
    for name in PG_CATALOG_TABLES {
        if let Some(table) = provider.build_table_by_name(name)? {
            tables.insert(*name, with_oid_columns(&RecordBatch::new_empty(table.schema()))?);
        }
    }
    for (name, empty) in KEY_TABLES {
        if let Some(table) = tables.remove(name) {
            tables.insert(empty, table);
        }
    }
    let with_rows: [(&str, &ArrowTable); 6] = [
        ("pg_am", &LIBRARY.pg_am),
        ("pg_get_keywords", &LIBRARY.pg_get_keywords),
        ("pg_range", &LIBRARY.pg_range),
        ("pg_tablespace", &LIBRARY.pg_tablespace),
        ("server_collations", &LIBRARY.pg_collation),
        ("server_types", &LIBRARY.pg_type),
    ];
    for (name, table) in with_rows {
        let batch = arrow::compute::concat_batches(&table.schema(), table.data())?;
        tables.insert(name, with_oid_columns(&batch)?);
    }
    Ok(tables)
}

fn with_oid_columns(batch: &RecordBatch) -> Result<Definition> {
    let (mut fields, mut columns) = (Vec::new(), Vec::new());
    for (field, column) in batch.schema().fields().iter().zip(batch.columns()) {
        let is_oid = field.metadata().contains_key(OID_METADATA) && field.data_type().is_integer();
        let data_type = if is_oid { &DataType::UInt32 } else { field.data_type() };
        fields.push(Field::new(field.name(), data_type.clone(), true));
        columns.push(arrow::compute::cast(column, data_type)?);
    }
    Ok(Definition::Table(RecordBatch::try_new(Arc::new(Schema::new(fields)), columns)?))
}
