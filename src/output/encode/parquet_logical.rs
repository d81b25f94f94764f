//! The logical types of the columns of a new Parquet file.
//!
//! JSON gets its annotation, and a UUID column is written as 16 bytes with its annotation. A nested
//! UUID is written as a string and a VARIANT as JSON, and the key-value metadata has their types.
//!
//! Invariant: an annotated value is valid. Other readers reject a whole file for one that is not.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, FixedSizeBinaryBuilder};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use parquet::basic::{LogicalType as Annotation, Type as PhysicalType};
use parquet::errors::Result;
use parquet::schema::types::{SchemaDescriptor, Type, TypePtr};
use serde::de::IgnoredAny;
use swath_common::error::{Error, ErrorCode};
use swath_common::logical_type::{LOGICAL_TYPE_MARK, LogicalType, marked_type};
use swath_common::nested_values::map_values_at;
use swath_common::units::quote_literal;
use swath_common::values::uuid_text::parse_uuid;
use swath_formats::parquet::LOGICAL_TYPES_KEY;

use super::parquet_nodes::node_id;
use super::parquet_template::ParquetTemplate;

const UUID_LEN_BYTES: i32 = 16;
/// How many characters of an invalid value an error shows.
const SHOWN_LEN_MAX: usize = 40;

/// The schema with which the Parquet or Arrow writer keeps the logical types of its columns.
pub fn mark_logical_types(schema: &Schema, types: &[Option<LogicalType>]) -> SchemaRef {
    let mut fields = schema.fields().to_vec();
    for (field, logical_type) in fields.iter_mut().zip(types) {
        if let Some(logical_type) = logical_type {
            let encoded = serde_json::json!(logical_type).to_string();
            Arc::make_mut(field).metadata_mut().insert(LOGICAL_TYPE_MARK.to_string(), encoded);
        }
    }
    Arc::new(Schema::new_with_metadata(fields, schema.metadata().clone()))
}

pub(crate) struct LogicalColumns {
    columns: Vec<(String, Option<LogicalType>)>,
    /// One for each leaf column.
    annotations: Vec<Option<Annotation>>,
}

impl LogicalColumns {
    /// Removes the marks from the fields, and gives UUID columns their stored type. The template
    /// takes precedence, so that the files of a directory agree.
    pub(crate) fn take(fields: &mut [Field], template: Option<&ParquetTemplate>) -> Self {
        let (mut columns, mut annotations) = (Vec::new(), Vec::new());
        for field in fields {
            let wanted = template.and_then(|template| template.find_logical_type(field));
            let wanted = wanted.unwrap_or_else(|| marked_type(field));
            field.metadata_mut().remove(LOGICAL_TYPE_MARK);
            let kept = LogicalType::kept_in_files(wanted, field.data_type(), &mut |leaf| {
                annotations
                    .push(leaf.is_some_and(LogicalType::is_document).then_some(Annotation::Json));
            });
            if let (Some(LogicalType::Uuid), Some(annotation)) = (&kept, annotations.last_mut()) {
                field.set_data_type(DataType::FixedSizeBinary(UUID_LEN_BYTES));
                *annotation = Some(Annotation::Uuid);
            }
            columns.push((field.name().clone(), kept));
        }
        LogicalColumns { columns, annotations }
    }

    /// Records the types that the annotations do not describe.
    pub(super) fn record(&self, metadata: &mut HashMap<String, String>) {
        let types = self.columns.iter().filter_map(|(name, kept)| Some((name, kept.as_ref()?)));
        let recorded = BTreeMap::from_iter(types.filter(|(_, kept)| {
            **kept != LogicalType::Uuid
                && kept.leaves().iter().any(|(_, leaf)| **leaf != LogicalType::Json)
        }));
        metadata.remove(LOGICAL_TYPES_KEY);
        if !recorded.is_empty() {
            metadata.insert(LOGICAL_TYPES_KEY.into(), serde_json::json!(recorded).to_string());
        }
    }

    pub(crate) fn annotate(&self, plain: &SchemaDescriptor) -> Result<SchemaDescriptor> {
        if self.annotations.iter().all(Option::is_none) {
            return Ok(plain.clone());
        }
        let root = annotate_node(&plain.root_schema_ptr(), &mut self.annotations.iter())?;
        Ok(SchemaDescriptor::new(root))
    }

    /// Validates the values of a column, and converts them to its stored type.
    pub(super) fn encode(&self, position: usize, values: ArrayRef) -> Result<ArrayRef, Error> {
        let (name, Some(logical_type)) = &self.columns[position] else { return Ok(values) };
        if *logical_type == LogicalType::Uuid {
            return encode_uuids(&values, name);
        }
        let check = |leaves: &ArrayRef| -> datafusion::common::Result<ArrayRef> {
            let strings = cast(leaves, &DataType::Utf8View)?;
            for text in strings.as_string_view().iter().flatten() {
                serde_json::from_str::<IgnoredAny>(text)
                    .map_err(|_| invalid_value(text, name, "JSON"))?;
            }
            Ok(Arc::clone(leaves))
        };
        for (path, _) in logical_type.leaves().into_iter().filter(|(_, leaf)| leaf.is_document()) {
            map_values_at(&values, &Vec::from_iter(path.into_iter().map(String::from)), &check)?;
        }
        Ok(values)
    }
}

fn annotate_node(
    node: &TypePtr,
    annotations: &mut std::slice::Iter<'_, Option<Annotation>>,
) -> Result<TypePtr> {
    if let Type::GroupType { basic_info, fields } = node.as_ref() {
        let fields = fields.iter().map(|field| annotate_node(field, annotations));
        let fields = fields.collect::<Result<_>>()?;
        return Ok(Arc::new(Type::GroupType { basic_info: basic_info.clone(), fields }));
    }
    let Some(Some(annotation)) = annotations.next() else { return Ok(Arc::clone(node)) };
    let is_uuid = node.get_physical_type() == PhysicalType::FIXED_LEN_BYTE_ARRAY;
    Type::primitive_type_builder(node.name(), node.get_physical_type())
        .with_repetition(node.get_basic_info().repetition())
        .with_logical_type(Some(annotation.clone()))
        .with_length(if is_uuid { UUID_LEN_BYTES } else { -1 })
        .with_id(node_id(node))
        .build()
        .map(Arc::new)
}

fn encode_uuids(values: &ArrayRef, column: &str) -> Result<ArrayRef, Error> {
    let mut uuids = FixedSizeBinaryBuilder::with_capacity(values.len(), UUID_LEN_BYTES);
    let strings = cast(values, &DataType::Utf8View)?;
    for text in strings.as_string_view() {
        let Some(text) = text else {
            uuids.append_null();
            continue;
        };
        let uuid = parse_uuid(text).ok_or_else(|| invalid_value(text, column, "UUID"))?;
        uuids.append_value(uuid.as_bytes())?;
    }
    Ok(Arc::new(uuids.finish()))
}

fn invalid_value(text: &str, column: &str, type_name: &str) -> Error {
    let shown = quote_literal(&text.chars().take(SHOWN_LEN_MAX).collect::<String>());
    Error::data(format!("cannot write {shown} to the {type_name} column `{column}`"))
        .with_code(ErrorCode::InvalidTextRepresentation)
        .hint(format!("to write NULL for such values: TRY_CAST(x AS {type_name})"))
        .hint("to write strings to a new location: x::VARCHAR")
}
