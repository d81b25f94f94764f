//! The client's tables, columns and settings, as the tables that the system views read.

use std::collections::HashSet;
use std::sync::Arc;

use arrow::array::{
    ArrayRef, BooleanArray, Int16Array, Int32Array, ListBuilder, RecordBatch, StringArray,
    StringBuilder, UInt32Array,
};

use super::objects::{Objects, Relation};
use crate::error::Result;
use crate::postgres::settings::Settings;
use crate::postgres::values::types::Column;
use crate::tables::Key;

pub(super) const SCHEMAS: &str = "server_schemas";
pub(super) const RELATIONS: &str = "server_relations";
pub(super) const COLUMNS: &str = "server_columns";
pub(super) const SETTINGS: &str = "server_settings";
pub(super) const KEYS: &str = "server_keys";

/// The table that holds the result of a query in the client's session, and that query.
pub(super) const DEFAULTS: (&str, &str) =
    ("server_defaults", "SELECT * FROM duckdb_columns() WHERE column_default IS NOT NULL");

pub(super) fn schemas(Objects { schemas, .. }: &Objects) -> Result<RecordBatch> {
    Ok(RecordBatch::try_from_iter([
        ("oid", Arc::new(UInt32Array::from_iter_values(schemas.keys().copied())) as ArrayRef),
        ("name", Arc::new(StringArray::from_iter_values(schemas.values())) as ArrayRef),
    ])?)
}

pub(super) fn relations(Objects { relations, keys, .. }: &Objects) -> Result<RecordBatch> {
    let indexed: HashSet<_> = keys.values().map(|key| (&key.schema, &key.table)).collect();
    let has_index = relations.values().map(|it| Some(indexed.contains(&(&it.schema, &it.name))));
    let strings = |value: fn(&Relation) -> Option<&str>| -> ArrayRef {
        Arc::new(relations.values().map(value).collect::<StringArray>())
    };
    Ok(RecordBatch::try_from_iter([
        ("oid", Arc::new(UInt32Array::from_iter_values(relations.keys().copied())) as ArrayRef),
        ("schema_name", strings(|relation| Some(&relation.schema))),
        ("name", strings(|relation| Some(&relation.name))),
        ("kind", strings(|relation| Some(relation.kind()))),
        ("has_index", Arc::new(has_index.collect::<BooleanArray>())),
        ("definition", strings(Relation::query)),
        ("create_statement", strings(|relation| relation.table.view_definition.as_deref())),
    ])?)
}

/// The columns of tables and views, and those of the indexes of keys.
pub(super) fn columns(objects: &Objects) -> Result<RecordBatch> {
    let mut rows = Vec::new();
    for (oid, relation) in &objects.relations {
        for (number, field) in (1..=i16::MAX).zip(&relation.table.columns) {
            rows.push((*oid, number, !field.is_nullable(), Column::new(field, false)));
        }
    }
    for (oid, key) in &objects.keys {
        let table = objects.find(&key.schema, &key.table);
        let Some(relation) = table.and_then(|it| objects.relations.get(&it)) else { continue };
        for (number, name) in (1..=i16::MAX).zip(&key.columns) {
            if let Some(field) = relation.table.columns.iter().find(|field| field.name() == name) {
                rows.push((*oid, number, false, Column::new(field, false)));
            }
        }
    }
    let described = || rows.iter().map(|(.., column)| column);
    let columns: [(&str, ArrayRef); 7] = [
        ("relation", Arc::new(rows.iter().map(|(oid, ..)| *oid).collect::<UInt32Array>())),
        ("number", Arc::new(rows.iter().map(|(_, number, ..)| *number).collect::<Int16Array>())),
        ("name", Arc::new(StringArray::from_iter_values(described().map(|column| &column.name)))),
        (
            "type",
            Arc::new(described().map(|column| column.wire_type.oid()).collect::<UInt32Array>()),
        ),
        ("size", Arc::new(described().map(Column::size).collect::<Int16Array>())),
        ("modifier", Arc::new(described().map(|column| column.modifier).collect::<Int32Array>())),
        (
            "is_not_null",
            Arc::new(
                rows.iter()
                    .map(|(_, _, is_not_null, _)| Some(*is_not_null))
                    .collect::<BooleanArray>(),
            ),
        ),
    ];
    Ok(RecordBatch::try_from_iter(columns)?)
}

pub(super) fn keys(objects: &Objects) -> Result<RecordBatch> {
    let keys = || objects.keys.values();
    let strings = |value: fn(&Key) -> &str| -> ArrayRef {
        Arc::new(StringArray::from_iter_values(keys().map(value)))
    };
    let mut names = ListBuilder::new(StringBuilder::new());
    keys().for_each(|key| names.append_value(key.columns.iter().map(Some)));
    let relations: UInt32Array = keys().map(|key| objects.find(&key.schema, &key.table)).collect();
    Ok(RecordBatch::try_from_iter([
        ("oid", Arc::new(UInt32Array::from_iter_values(objects.keys.keys().copied())) as ArrayRef),
        ("relation", Arc::new(relations)),
        ("schema_name", strings(|key| &key.schema)),
        ("table_name", strings(|key| &key.table)),
        ("name", strings(|key| &key.name)),
        ("is_primary", Arc::new(keys().map(|key| Some(key.is_primary)).collect::<BooleanArray>())),
        ("names", Arc::new(names.finish())),
    ])?)
}

pub(super) fn settings(settings: &Settings) -> Result<RecordBatch> {
    let (names, values): (Vec<&str>, Vec<&str>) = settings.all().unzip();
    let strings = |values: Vec<&str>| Arc::new(StringArray::from(values)) as ArrayRef;
    Ok(RecordBatch::try_from_iter([("name", strings(names)), ("setting", strings(values))])?)
}
