//! The client's tables, columns and settings, as the tables that the system views read.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{
    ArrayRef, BooleanArray, Int16Array, Int32Array, RecordBatch, StringArray, UInt32Array,
};

use crate::server::error::Result;
use crate::server::postgres::settings::Settings;
use crate::server::postgres::values::types::Column;
use crate::server::tables::Table;

pub(super) const RELATIONS: &str = "server_relations";
pub(super) const COLUMNS: &str = "server_columns";
pub(super) const SETTINGS: &str = "server_settings";

/// Lower OIDs belong to PostgreSQL's own objects.
const FIRST_USER_OID: u32 = 16_384;

pub(super) struct Relation {
    pub name: String,
    table: Table,
}

pub(super) type RelationsByOid = BTreeMap<u32, Relation>;

impl Relation {
    /// The query of a view, without the CREATE VIEW before it.
    pub(super) fn query(&self) -> Option<&str> {
        let definition = self.table.view_definition.as_deref()?;
        let upper = definition.to_ascii_uppercase();
        let is_keyword = |(at, _): &(usize, &str)| {
            upper[..*at].ends_with(char::is_whitespace)
                && upper[at + 2..].starts_with(|next: char| next.is_whitespace() || next == '(')
                && upper[..*at].matches('"').count().is_multiple_of(2)
        };
        let start = upper.match_indices("AS").find(is_keyword).map_or(0, |(at, _)| at + 2);
        Some(definition[start..].trim())
    }

    fn kind(&self) -> &'static str {
        let Some(definition) = &self.table.view_definition else { return "r" };
        let mut words =
            definition.split_whitespace().take_while(|word| !word.eq_ignore_ascii_case("view"));
        if words.any(|word| word.eq_ignore_ascii_case("materialized")) { "m" } else { "v" }
    }
}

/// An OID is a hash of the name, so that it is the same in every query and connection.
pub(super) fn assign_oids(tables: BTreeMap<String, Table>) -> RelationsByOid {
    let mut relations = RelationsByOid::new();
    for (name, table) in tables {
        // Some drivers hold an OID in a signed integer.
        let mut oid = FIRST_USER_OID + (crc32fast::hash(name.as_bytes()) >> 2);
        while relations.contains_key(&oid) {
            oid += 1;
        }
        relations.insert(oid, Relation { name, table });
    }
    relations
}

pub(super) fn relations(relations: &RelationsByOid) -> Result<RecordBatch> {
    let strings = |value: fn(&Relation) -> Option<&str>| -> ArrayRef {
        Arc::new(relations.values().map(value).collect::<StringArray>())
    };
    Ok(RecordBatch::try_from_iter([
        ("oid", Arc::new(UInt32Array::from_iter_values(relations.keys().copied())) as ArrayRef),
        ("name", strings(|relation| Some(&relation.name))),
        ("kind", strings(|relation| Some(relation.kind()))),
        ("definition", strings(Relation::query)),
    ])?)
}

pub(super) fn columns(relations: &RelationsByOid) -> Result<RecordBatch> {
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
