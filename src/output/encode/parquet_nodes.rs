//! Changes to the nodes of a Parquet schema, which are immutable and so must be rebuilt.

use std::sync::Arc;

use parquet::basic::Repetition;
use parquet::errors::Result;
use parquet::schema::types::{Type, TypePtr};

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
