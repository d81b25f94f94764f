//! DESCRIBE, `PRAGMA table_info` and `information_schema` with DuckDB's columns and names of types.
//! `swath_sql::duckdb_names` rewrites a statement to ask for them.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, Int32Array, RecordBatch};
use datafusion::arrow::datatypes::{DataType, Schema};
use swath_common::error::Result;
use swath_common::logical_type::LogicalType;
use swath_common::notes::NoteKind;
use swath_sql::ast::{ObjectName, Query};
use swath_sql::binder::identifiers::{name_parts, table_reference, view_key};
use swath_sql::duckdb_names::{Description, INFORMATION_TABLES, SYSTEM, described_table};
use swath_sql::parser::markers::as_written;
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::statement::declarations::Declarations;
use swath_sql::statement::table_names::{MAIN_SCHEMA, Replacement, replace_tables};

use super::definitions::create_statement;
use super::information_schema::typed_columns_of;
use super::metadata_functions::{Columns, booleans, memory_table, optional_strings, strings};
use super::{Planned, Planner};
use crate::catalog::memory_tables::table_declarations;
use crate::catalog::names::{DATABASE, DEFAULT_SCHEMA, RelationName};
use crate::catalog::temporary_tables::HIDING_SCHEMA;

struct Column {
    name: String,
    data_type: DataType,
    type_name: String,
    is_nullable: bool,
    key: Option<&'static str>,
    default: Option<String>,
}

fn list_columns(
    schema: &Schema,
    types: &[Option<LogicalType>],
    declared: &Declarations,
) -> Vec<Column> {
    let columns = schema.fields().iter().enumerate().map(|(idx, field)| {
        let keys = declared.keys.iter().filter(|key| key.columns.contains(&idx));
        let (is_primary, own) = (keys.map(|key| key.is_primary).max(), declared.columns.get(idx));
        let logical = types.get(idx).and_then(Option::as_ref);
        Column {
            name: field.name().clone(),
            data_type: field.data_type().clone(),
            type_name: rename_type(LogicalType::column_type_name(logical, field.data_type())),
            is_nullable: is_primary != Some(true) && !own.is_some_and(|it| it.is_not_null),
            key: is_primary.map(|is_primary| if is_primary { "PRI" } else { "UNI" }),
            default: own.and_then(|it| Some(as_written(&it.default.as_ref()?.text))),
        }
    });
    columns.collect()
}

/// DuckDB's name for a scalar type or a list of one.
fn rename_type(name: String) -> String {
    let item = name.trim_end_matches("[]");
    let renamed = match item {
        "REAL" => "FLOAT",
        "TIMESTAMPTZ" | "TIMESTAMPTZ(9)" => "TIMESTAMP WITH TIME ZONE",
        _ => return name,
    };
    name.replacen(item, renamed, 1)
}

fn yes_or_no(is_true: bool) -> &'static str {
    if is_true { "YES" } else { "NO" }
}

fn numbers(values: impl Iterator<Item = Option<i32>>) -> ArrayRef {
    Arc::new(values.collect::<Int32Array>())
}

/// The description of a query that has these columns.
pub(crate) async fn describe_columns(
    planner: &Planner<'_>,
    (form, query): (Description, &Query),
    schema: &Schema,
    types: &[Option<LogicalType>],
) -> Result<Planned> {
    let declared = match described_table(query).map(table_reference) {
        Some(Ok(table)) => table_declarations(planner.catalog, &table).await?,
        _ => Declarations::default(),
    };
    let all = list_columns(schema, types, &declared);
    let names = strings(all.iter().map(|it| &it.name));
    let types = strings(all.iter().map(|it| &it.type_name));
    let defaults = optional_strings(all.iter().map(|it| it.default.as_deref()));
    let columns = match form {
        Description::Describe => [
            ("column_name", names),
            ("column_type", types),
            ("null", strings(all.iter().map(|it| yes_or_no(it.is_nullable)))),
            ("key", optional_strings(all.iter().map(|it| it.key))),
            ("default", defaults),
            ("extra", optional_strings(all.iter().map(|_| None))),
        ],
        Description::TableInfo => [
            ("cid", numbers((0..all.len() as i32).map(Some))),
            ("name", names),
            ("type", types),
            ("notnull", booleans(all.iter().map(|it| !it.is_nullable))),
            ("dflt_value", defaults),
            ("pk", booleans(all.iter().map(|it| it.key == Some("PRI")))),
        ],
    };
    let columns = columns.map(|(name, values)| (name, values, true));
    Ok(Planned::from_batch(RecordBatch::try_from_iter_with_nullable(columns)?))
}

/// Replaces the tables of `system.information_schema` by hidden tables.
pub(super) async fn bind_standard_tables(
    planner: &mut Planner<'_>,
    statement: &mut SqlStatement,
) -> Result<()> {
    let find = |name: &ObjectName| {
        let key = Some(name).filter(|name| name.0.len() == 3).map(view_key)?;
        let table = key.strip_prefix(SYSTEM)?.strip_prefix(".information_schema.")?;
        INFORMATION_TABLES.into_iter().find(|known| *known == table)
    };
    let mut used = BTreeSet::new();
    replace_tables(statement, &mut |table| {
        used.extend(find(table.name));
        None
    });
    for name in used {
        let columns = match name {
            "schemata" => list_schemas(planner),
            _ => list_relations(planner, name).await,
        };
        let hidden = planner.add_hidden_table(Arc::new(memory_table(columns)?));
        replace_tables(statement, &mut |table| {
            (find(table.name) == Some(name)).then(|| Replacement::Table(hidden.clone()))
        });
    }
    Ok(())
}

fn schema_name(name: &str) -> &str {
    if [DEFAULT_SCHEMA, HIDING_SCHEMA].contains(&name) { MAIN_SCHEMA } else { name }
}

fn list_schemas(planner: &Planner<'_>) -> Columns {
    let mut names = planner.catalog.schema_names();
    names.retain(|name| name != HIDING_SCHEMA);
    vec![
        ("catalog_name", strings(names.iter().map(|_| DATABASE))),
        ("schema_name", strings(names.iter().map(|name| schema_name(name)))),
    ]
}

struct Relation {
    name: RelationName,
    is_temporary: bool,
    /// Set for a view.
    definition: Option<String>,
    columns: Vec<Column>,
}

/// Only `columns` opens the files of views.
async fn find_relations(planner: &Planner<'_>, has_columns: bool) -> Vec<Relation> {
    let (catalog, mut found) = (planner.catalog, Vec::new());
    // A view over these tables would describe itself without end.
    for mut name in
        catalog.relation_names().into_iter().filter(|_| !planner.destination.is_column_list())
    {
        let key = name.key();
        if name.is_internal() {
            continue;
        }
        let declared = table_declarations(catalog, &name.reference()).await.unwrap_or_default();
        let mut columns = Vec::new();
        if has_columns {
            match typed_columns_of(planner, &name.schema, &name.name).await {
                Ok((schema, types)) => columns = list_columns(&schema, &types, &declared),
                Err(error) => {
                    let message = format!("skipped the columns of `{key}`: {}", error.message());
                    planner.executor.notes.add(NoteKind::Skipped, message);
                }
            }
        }
        let mut definition = None;
        if catalog.is_view(&key) {
            let sql = create_statement(catalog, &key).await.ok().flatten().unwrap_or_default();
            name.name = find_written_name(&sql)
                .filter(|it| it.to_lowercase() == name.name)
                .unwrap_or(name.name);
            definition = Some(sql);
        }
        let is_temporary = catalog.is_temporary(&key);
        found.push(Relation { name, is_temporary, definition, columns });
    }
    found
}

/// Views are kept under their names in lower case.
fn find_written_name(definition: &str) -> Option<String> {
    let mut statement = swath_sql::parser::parse(definition).ok()?.pop()?;
    Some(name_parts(statement.created_name_mut()?).pop()?.value)
}

async fn list_relations(planner: &Planner<'_>, table: &str) -> Columns {
    let relations = find_relations(planner, table == "columns").await;
    let copy_count = |it: &Relation| match table {
        "columns" => it.columns.len(),
        "views" => usize::from(it.definition.is_some()),
        _ => 1,
    };
    let rows = || relations.iter().flat_map(|it| std::iter::repeat_n(it, copy_count(it)));
    let mut result = vec![
        (
            "table_catalog",
            strings(rows().map(|it| if it.is_temporary { "temp" } else { DATABASE })),
        ),
        ("table_schema", strings(rows().map(|it| schema_name(&it.name.schema)))),
        ("table_name", strings(rows().map(|it| &it.name.name))),
    ];
    let columns = || relations.iter().flat_map(|it| &it.columns);
    let digits = || columns().map(|it| numeric_digits(&it.data_type));
    let positions = relations.iter().flat_map(|it| (1..=it.columns.len() as i32).map(Some));
    let kind = |it: &Relation| match it.definition {
        Some(_) => "VIEW",
        None if it.is_temporary => "LOCAL TEMPORARY",
        None => "BASE TABLE",
    };
    result.extend(match table {
        "columns" => vec![
            ("column_name", strings(columns().map(|it| &it.name))),
            ("ordinal_position", numbers(positions)),
            ("column_default", optional_strings(columns().map(|it| it.default.as_deref()))),
            ("is_nullable", strings(columns().map(|it| yes_or_no(it.is_nullable)))),
            ("data_type", strings(columns().map(|it| &it.type_name))),
            ("character_maximum_length", numbers(columns().map(|_| None))),
            ("character_octet_length", numbers(columns().map(|_| None))),
            ("numeric_precision", numbers(digits().map(|it| Some(it?[0])))),
            ("numeric_precision_radix", numbers(digits().map(|it| Some(it?[1])))),
            ("numeric_scale", numbers(digits().map(|it| Some(it?[2])))),
        ],
        "views" => {
            vec![("view_definition", optional_strings(rows().map(|it| it.definition.as_deref())))]
        }
        _ => vec![("table_type", strings(rows().map(kind)))],
    });
    result
}

/// The precision, its radix and the scale.
fn numeric_digits(data_type: &DataType) -> Option<[i32; 3]> {
    Some(match data_type {
        DataType::Decimal128(precision, scale) => [(*precision).into(), 10, (*scale).into()],
        DataType::Float32 => [24, 2, 0],
        DataType::Float64 => [53, 2, 0],
        _ if data_type.is_integer() => [data_type.primitive_width()? as i32 * 8, 2, 0],
        _ => return None,
    })
}
