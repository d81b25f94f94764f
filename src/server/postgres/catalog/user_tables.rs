//! The client's tables, columns and settings, as the tables that the system views read.

use std::sync::Arc;

use arrow::array::{
    ArrayRef, BooleanArray, Int16Array, Int32Array, RecordBatch, StringArray, UInt32Array,
};

use super::objects::{Objects, Relation};
use crate::server::error::Result;
use crate::server::postgres::settings::Settings;
use crate::server::postgres::values::types::Column;

pub(super) const SCHEMAS: &str = "server_schemas";
pub(super) const RELATIONS: &str = "server_relations";
pub(super) const COLUMNS: &str = "server_columns";
pub(super) const SETTINGS: &str = "server_settings";

/// The tables that hold the result of a query in the client's session.
pub(super) const QUERIED: [(&str, &str); 2] = [
    ("server_defaults", "SELECT * FROM duckdb_columns() WHERE column_default IS NOT NULL"),
    (
        "server_keys",
        "SELECT *, constraint_column_names AS names FROM duckdb_constraints() \
         WHERE constraint_type IN ('PRIMARY KEY', 'UNIQUE')",
    ),
];

pub(super) fn schemas(Objects { schemas, .. }: &Objects) -> Result<RecordBatch> {
    Ok(RecordBatch::try_from_iter([
        ("oid", Arc::new(UInt32Array::from_iter_values(schemas.keys().copied())) as ArrayRef),
        ("name", Arc::new(StringArray::from_iter_values(schemas.values())) as ArrayRef),
    ])?)
}

pub(super) fn relations(Objects { relations, .. }: &Objects) -> Result<RecordBatch> {
    let strings = |value: fn(&Relation) -> Option<&str>| -> ArrayRef {
        Arc::new(relations.values().map(value).collect::<StringArray>())
    };
    Ok(RecordBatch::try_from_iter([
        ("oid", Arc::new(UInt32Array::from_iter_values(relations.keys().copied())) as ArrayRef),
        ("schema_name", strings(|relation| Some(&relation.schema))),
        ("name", strings(|relation| Some(&relation.name))),
        ("kind", strings(|relation| Some(relation.kind()))),
        ("definition", strings(Relation::query)),
        ("create_statement", strings(|relation| relation.table.view_definition.as_deref())),
    ])?)
}

pub(super) fn columns(Objects { relations, .. }: &Objects) -> Result<RecordBatch> {
    let mut rows = Vec::new();
    for (oid, relation) in relations {
        let fields = (1..=i16::MAX).zip(&relation.table.columns);
        rows.extend(fields.map(|(number, field)| (*oid, number, field, Column::new(field, false))));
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
                    .map(|(_, _, field, _)| Some(!field.is_nullable()))
                    .collect::<BooleanArray>(),
            ),
        ),
    ];
    Ok(RecordBatch::try_from_iter(columns)?)
}

pub(super) fn settings(settings: &Settings) -> Result<RecordBatch> {
    let (names, values): (Vec<&str>, Vec<&str>) = settings.all().unzip();
    let strings = |values: Vec<&str>| Arc::new(StringArray::from(values)) as ArrayRef;
    Ok(RecordBatch::try_from_iter([("name", strings(names)), ("setting", strings(values))])?)
}
