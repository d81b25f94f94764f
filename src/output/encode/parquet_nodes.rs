//! Changes to the nodes of a Parquet schema, which are immutable and so must be rebuilt.

use std::sync::Arc;

use parquet::basic::Repetition;
use parquet::errors::Result;
use parquet::file::FOOTER_SIZE;
use parquet::file::metadata::{
    FileMetaData, ParquetMetaData, ParquetMetaDataReader, ParquetMetaDataWriter,
};
use parquet::schema::types::{SchemaDescriptor, Type, TypePtr};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};

pub(crate) fn node_id(node: &Type) -> Option<i32> {
    let info = node.get_basic_info();
    info.has_id().then(|| info.id())
}

fn children(node: &Type) -> &[TypePtr] {
    if node.is_group() { node.get_fields() } else { &[] }
}

fn rebuild(
    node: &Type,
    repetition: Repetition,
    id: Option<i32>,
    fields: Vec<TypePtr>,
) -> Result<TypePtr> {
    let info = node.get_basic_info();
    let node = match node {
        Type::PrimitiveType { physical_type, type_length, scale, precision, .. } => {
            Type::primitive_type_builder(info.name(), *physical_type)
                .with_repetition(repetition)
                .with_converted_type(info.converted_type())
                .with_logical_type(info.logical_type_ref().cloned())
                .with_length(*type_length)
                .with_precision(*precision)
                .with_scale(*scale)
                .with_id(id)
                .build()
        }
        Type::GroupType { .. } => Type::group_type_builder(info.name())
            .with_repetition(repetition)
            .with_converted_type(info.converted_type())
            .with_logical_type(info.logical_type_ref().cloned())
            .with_fields(fields)
            .with_id(id)
            .build(),
    };
    node.map(Arc::new)
}

/// The same column, which may be NULL.
pub(crate) fn optional_node(node: &Type) -> Result<TypePtr> {
    rebuild(node, Repetition::OPTIONAL, node_id(node), children(node).to_vec())
}

/// The same column with the field IDs of its counterpart in another schema.
pub(crate) fn with_ids_of(node: &Type, counterpart: &Type) -> Result<TypePtr> {
    let child = |own: &TypePtr| {
        let named = children(counterpart).iter().find(|other| other.name() == own.name());
        // Writers have different names for the levels of a list.
        let only = match (children(node), children(counterpart)) {
            ([_], [only]) if node.get_basic_info().repetition() == Repetition::REPEATED => {
                Some(only)
            }
            ([_], [only]) if own.get_basic_info().repetition() == Repetition::REPEATED => {
                Some(only)
            }
            _ => None,
        };
        named.or(only).map_or_else(|| Ok(Arc::clone(own)), |other| with_ids_of(own, other))
    };
    let fields = children(node).iter().map(child).collect::<Result<_>>()?;
    let id = node_id(counterpart).or(node_id(node));
    rebuild(node, node.get_basic_info().repetition(), id, fields)
}

/// Serializes a node as the footer of a file that has this column and no rows.
pub(super) fn serialize_node<S: Serializer>(
    node: &TypePtr,
    serializer: S,
) -> std::result::Result<S::Ok, S::Error> {
    let encode = || -> Result<Vec<u8>> {
        let root =
            Type::group_type_builder("schema").with_fields(vec![Arc::clone(node)]).build()?;
        let schema = Arc::new(SchemaDescriptor::new(Arc::new(root)));
        let footer =
            ParquetMetaData::new(FileMetaData::new(1, 0, None, None, schema, None), vec![]);
        let mut bytes = Vec::new();
        ParquetMetaDataWriter::new(&mut bytes, &footer).finish()?;
        bytes.truncate(bytes.len() - FOOTER_SIZE);
        Ok(bytes)
    };
    encode().map_err(ser::Error::custom)?.serialize(serializer)
}

pub(super) fn deserialize_node<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> std::result::Result<TypePtr, D::Error> {
    let bytes = Vec::<u8>::deserialize(deserializer)?;
    let schema = ParquetMetaDataReader::decode_schema(&bytes).map_err(de::Error::custom)?;
    let node = schema.root_schema().get_fields().first().cloned();
    node.ok_or_else(|| de::Error::custom("expected a column"))
}
