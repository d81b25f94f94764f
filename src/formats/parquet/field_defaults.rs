//! The defaults of struct fields that a table has added after a file was written.
//!
//! A struct that lacks such fields is marked with them in the Arrow schema of the footer, and
//! [`super::raw_types`] appends them to its values.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use swath_storage::column_mapping::{ColumnMapping, FieldDefault};

use super::raw_types::map_children;

const MARK: &str = "swath:field_defaults";

/// Marks the structs in a column, whose fields have the names of the table.
pub(super) fn mark(field: &FieldRef, mapping: &ColumnMapping) -> FieldRef {
    match (mapping, field.data_type()) {
        (ColumnMapping::Struct(fields), DataType::Struct(stored)) => {
            let marked = map_children(field, &mut |child| {
                let mapped = fields.iter().find(|mapped| mapped.name == *child.name());
                mapped.map_or_else(|| Arc::clone(child), |mapped| mark(child, &mapped.mapping))
            });
            let missing = fields.iter().filter(|mapped| stored.find(&mapped.name).is_none());
            let mut defaults =
                Vec::from_iter(missing.filter_map(|it| Some(&*it.default.as_ref()?.0)));
            // A field is listed once for each of its stored names.
            defaults.dedup();
            let mut marked = Arc::unwrap_or_clone(marked);
            if !defaults.is_empty() {
                marked.metadata_mut().insert(MARK.to_string(), defaults.join(","));
            }
            Arc::new(marked)
        }
        (ColumnMapping::List(item), _) => map_children(field, &mut |child| mark(child, item)),
        (ColumnMapping::Map(parts), DataType::Map(..)) => map_children(field, &mut |entries| {
            let mut parts = parts.iter();
            map_children(entries, &mut |part| {
                mark(part, parts.next().unwrap_or(&ColumnMapping::Scalar))
            })
        }),
        _ => Arc::clone(field),
    }
}

pub(super) fn is_marked(field: &Field) -> bool {
    field.metadata().contains_key(MARK) && matches!(field.data_type(), DataType::Struct(_))
}

/// The fields that a struct lacks, each as a batch with its one value.
pub(super) fn find_defaults(field: &Field) -> Vec<RecordBatch> {
    let encoded = field.metadata().get(MARK).filter(|_| is_marked(field));
    encoded.into_iter().flat_map(|all| all.split(',')).filter_map(FieldDefault::decode).collect()
}
